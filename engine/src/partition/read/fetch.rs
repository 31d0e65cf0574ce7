//! Answers reads: from the groups in memory, from the segments on disk, or when there is more to read.
//!
//! Never above `committed`. A group leaves memory only once it is durable on disk, so between the two there is
//! no gap at any instant (SCENARIOS L11).

use std::pin::pin;
use std::rc::Rc;

use futures_util::future::{Either, select};
use tokio::sync::oneshot;

use super::read_index::ROUND_RETRY_AFTER;
use crate::format::{ClosedSegment, StoredBatch};
use crate::id::Offset;
use crate::io::clock::WallTime;
use crate::io::disk::Disk;
use crate::partition::api::read::{Freshness, Read, ReadAnswer, ReadError, UncheckedAnswer, Wait};
use crate::partition::log::{LogState, PartitionLog, Phase};
use crate::partition::write::admission::LIMIT_RETRY_AFTER;
use crate::segment::PayloadCheck;

/// Where the answer to a read goes.
pub(crate) type ReadReply = oneshot::Sender<Result<UncheckedAnswer, ReadError>>;

impl<D: Disk> PartitionLog<D> {
    /// Takes a read. What lies in memory is answered at once.
    pub(crate) fn read(self: &Rc<Self>, read: Read, payloads: PayloadCheck, reply: ReadReply) {
        // A standalone log has no other owner, whether or not it has taken up an epoch yet.
        let freshness =
            if self.context.is_standalone() { Freshness::Known } else { read.freshness };
        let read = Read { freshness, ..read };
        let now = match read.freshness {
            Freshness::Known => self.read_now(&read),
            Freshness::Latest => Ok(None),
        };
        match now {
            Ok(Some(answer)) => drop(reply.send(Ok(answer))),
            Err(error) => drop(reply.send(Err(error))),
            Ok(None) => {
                let log = self.clone();
                self.context.runtime.spawn(Box::pin(async move {
                    let mut reply = reply;
                    let mut read_on = pin!(log.read_later(read, payloads));
                    // A caller that has gone away must not leave a waiter behind.
                    let answer = match select(read_on.as_mut(), pin!(reply.closed())).await {
                        Either::Left((answer, _)) => answer,
                        Either::Right(_) => return,
                    };
                    drop(reply.send(answer));
                }));
            }
        }
    }

    /// Answers from memory alone; `None` when the read must wait or go to the disk.
    fn read_now(&self, read: &Read) -> Result<Option<UncheckedAnswer>, ReadError> {
        let state = self.state.borrow();
        self.check_read(&state, read.from)?;
        let committed = state.watermarks.committed;
        if read.from == committed {
            self.context.want_tail();
            return match read.wait {
                Wait::No => Ok(Some(checked_answer(&state, Vec::new(), read.from))),
                Wait::UpTo(_) | Wait::Forever => Ok(None),
            };
        }
        if state.tail.start().is_none_or(|start| start > read.from) {
            return Ok(None);
        }
        self.context.want_tail();
        let sharing = |bytes| self.context.sharing(bytes);
        let cached = state.tail.read(read.from, committed, read.bytes_max, sharing);
        let next = cached.batches.last().map_or(read.from, StoredBatch::next_offset);
        self.context.counters.tail_reads.add(1);
        Ok(Some(checked_answer(&state, cached.batches, next)))
    }

    async fn read_later(
        self: &Rc<Self>,
        read: Read,
        payloads: PayloadCheck,
    ) -> Result<UncheckedAnswer, ReadError> {
        if read.freshness == Freshness::Latest {
            self.confirm_ownership().await?;
            let answer = self.read_now(&read)?;
            // The lease or the epoch may have ended since the end of the log was looked at (`PROTOCOL.md` 25).
            self.owned_epoch(&self.state.borrow())?;
            if let Some(answer) = answer {
                return Ok(answer);
            }
        }
        if self.state.borrow().watermarks.committed == read.from {
            self.wait_for_more(&read).await?;
            if let Some(answer) = self.read_now(&Read { wait: Wait::No, ..read })? {
                return Ok(answer);
            }
        }
        let limits = &self.context.limits;
        let in_flight = &self.context.reads_in_flight;
        if in_flight.get() >= limits.reads_in_flight_max {
            return Err(ReadError::Busy { retry_after: LIMIT_RETRY_AFTER });
        }
        in_flight.set(in_flight.get() + 1);
        let _done = CountDown(in_flight);
        self.context.counters.cold_reads.add(1);
        self.read_cold(&read, payloads).await
    }

    /// Waits, woken and not polling, until there is something behind `from` or the time is over.
    async fn wait_for_more(&self, read: &Read) -> Result<(), ReadError> {
        let waiting = &self.context.readers_waiting;
        if waiting.get() >= self.context.limits.readers_waiting_max {
            return Err(ReadError::Busy { retry_after: LIMIT_RETRY_AFTER });
        }
        waiting.set(waiting.get() + 1);
        let _done = CountDown(waiting);
        let was_owner = !self.context.is_standalone() && {
            let state = self.state.borrow();
            // Also of an epoch that was taken back before this shard came to it.
            state.owned.is_some_and(|owned| owned.epoch >= state.promised)
        };
        let more = async {
            loop {
                let moved = self.tail_moved.notified();
                {
                    let state = self.state.borrow();
                    self.check_read(&state, read.from)?;
                    if state.watermarks.committed > read.from {
                        return Ok(());
                    }
                }
                // What the next owner appends may never come here.
                if was_owner && self.status.owned().is_none() {
                    return Err(ReadError::NotOwner);
                }
                moved.await;
            }
        };
        match read.wait {
            Wait::UpTo(duration) => {
                let over = self.context.runtime.sleep(duration);
                match select(pin!(more), over).await {
                    Either::Left((more, _)) => more,
                    Either::Right(_) => Ok(()),
                }
            }
            Wait::No | Wait::Forever => more.await,
        }
    }

    /// Returns the offset of the first record appended at or after `time`.
    pub(crate) async fn offset_at(self: &Rc<Self>, time: WallTime) -> Result<Offset, ReadError> {
        let mut offset = {
            let state = self.state.borrow();
            self.check_read(&state, state.watermarks.log_start)?;
            let is_before = |closed: &ClosedSegment| closed.last_time < time;
            let skipped = state.closed.iter().rev().find(|closed| is_before(closed));
            let start = skipped.map_or(Offset::ZERO, |closed| closed.end_offset);
            start.max(state.watermarks.log_start)
        };
        loop {
            {
                let state = self.state.borrow();
                let committed = state.watermarks.committed;
                // A trim may have passed the search while it waited for the disk.
                offset = offset.max(state.watermarks.log_start);
                if offset >= committed {
                    return Ok(committed);
                }
                // What only the journal has is in memory, and in no segment.
                if state.tail.start().is_some_and(|start| start <= offset) {
                    let found = state.tail.find_time(offset, time);
                    return Ok(found.map_or(committed, |found| found.max(offset).min(committed)));
                }
            }
            let source = match self.source_of(offset).await {
                Ok(source) => source,
                Err(ReadError::Corrupt { offsets, .. }) if offsets.end > offset => {
                    offset = offsets.end;
                    continue;
                }
                Err(_) if offset < self.state.borrow().watermarks.log_start => continue,
                Err(error) => return Err(error),
            };
            match self.find_time(&source, time).await? {
                // The walk may have begun at a group in front of the log start.
                Some(found) => {
                    let marks = self.state.borrow().watermarks;
                    return Ok(found.max(offset).max(marks.log_start).min(marks.committed));
                }
                None => offset = source.end.offset.max(Offset(offset.0 + 1)),
            }
        }
    }

    pub(crate) fn check_read(&self, state: &LogState<D>, from: Offset) -> Result<(), ReadError> {
        if state.phase == Phase::Closed {
            return Err(ReadError::Closed);
        }
        let lease = || self.context.gate.lease.state_at(self.context.clock.now());
        if self.standing(state).read(lease).is_err() {
            return Err(ReadError::LeaseExpired);
        }
        let (log_start, committed) = (state.watermarks.log_start, state.watermarks.committed);
        if from < log_start {
            return Err(ReadError::BelowLogStart { from, log_start });
        }
        if from > committed {
            // An owner learns what was committed before it with its own first entry.
            return Err(match &state.leading {
                Some(leading) if !leading.is_ready && from <= state.watermarks.log_end => {
                    ReadError::Busy { retry_after: ROUND_RETRY_AFTER }
                }
                _ => ReadError::BeyondEnd { from, committed },
            });
        }
        Ok(())
    }
}

/// Counts one less when dropped.
pub(crate) struct CountDown<'a>(pub(crate) &'a std::cell::Cell<usize>);

impl Drop for CountDown<'_> {
    fn drop(&mut self) {
        self.0.set(self.0.get() - 1);
    }
}

/// An answer from memory: this process made its payloads.
fn checked_answer<D: Disk>(
    state: &LogState<D>,
    batches: Vec<StoredBatch>,
    next_offset: Offset,
) -> UncheckedAnswer {
    let answer = ReadAnswer { batches, next_offset, watermarks: state.watermarks };
    UncheckedAnswer { answer, unchecked: 0 }
}
