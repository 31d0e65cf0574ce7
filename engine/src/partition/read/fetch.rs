//! Answers reads: from the groups in memory, from the segments on disk, or when there is more to read.
//!
//! Never above `committed`. A group leaves memory only once it is durable on disk, so between the two there is
//! no gap at any instant (SCENARIOS L11).

use std::pin::pin;
use std::rc::Rc;

use futures_util::future::{Either, select};
use tokio::sync::oneshot;

use super::read_index::ROUND_RETRY_AFTER;
use crate::format::StoredBatch;
use crate::id::Offset;
use crate::io::disk::Disk;
use crate::partition::api::read::{Freshness, Read, ReadAnswer, ReadError, UncheckedAnswer, Wait};
use crate::partition::log::{LogState, PartitionLog};
use crate::resources::LIMIT_RETRY_AFTER;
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
        let committed = state.sequencer.watermarks().committed;
        if read.from == committed {
            self.context.memory.want_tail();
            return match read.wait {
                Wait::No => Ok(Some(checked_answer(&state, Vec::new(), read.from))),
                Wait::UpTo(_) | Wait::Forever => Ok(None),
            };
        }
        if state.store.cache().start().is_none_or(|start| start > read.from) {
            return Ok(None);
        }
        self.context.memory.want_tail();
        let sharing = |bytes| self.context.memory.sharing(bytes);
        let cached = state.store.cache().read(read.from, committed, read.bytes_max, sharing);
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
        if self.state.borrow().sequencer.watermarks().committed == read.from {
            self.wait_for_more(&read).await?;
            if let Some(answer) = self.read_now(&Read { wait: Wait::No, ..read })? {
                return Ok(answer);
            }
        }
        let counted =
            self.context.load.disk_reads.try_enter(self.context.limits.reads_in_flight_max);
        let _counted = counted.ok_or(ReadError::Busy { retry_after: LIMIT_RETRY_AFTER })?;
        self.context.counters.cold_reads.add(1);
        self.read_cold(&read, payloads).await
    }

    /// Waits, woken and not polling, until there is something behind `from` or the time is over.
    async fn wait_for_more(&self, read: &Read) -> Result<(), ReadError> {
        let counted =
            self.context.load.waiting_readers.try_enter(self.context.limits.readers_waiting_max);
        let _counted = counted.ok_or(ReadError::Busy { retry_after: LIMIT_RETRY_AFTER })?;
        let was_owner = !self.context.is_standalone() && {
            let state = self.state.borrow();
            // Also of an epoch that was taken back before this shard came to it.
            state.role.owned().is_some_and(|owned| owned.epoch >= state.fence.promised())
        };
        let more = async {
            loop {
                let moved = self.tail_moved.notified();
                {
                    let state = self.state.borrow();
                    self.check_read(&state, read.from)?;
                    if state.sequencer.watermarks().committed > read.from {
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

    pub(crate) fn check_read(&self, state: &LogState<D>, from: Offset) -> Result<(), ReadError> {
        if state.lifecycle.is_closed() {
            return Err(ReadError::Closed);
        }
        let lease = || self.context.gate.lease.state_at(self.context.clock.now());
        if self.standing(state).read(lease).is_err() {
            return Err(ReadError::LeaseExpired);
        }
        let (log_start, committed) =
            (state.sequencer.watermarks().log_start, state.sequencer.watermarks().committed);
        if from < log_start {
            return Err(ReadError::BelowLogStart { from, log_start });
        }
        if from > committed {
            // An owner learns what was committed before it with its own first entry.
            return Err(match state.role.leader() {
                Some(leading)
                    if !leading.is_ready() && from <= state.sequencer.watermarks().log_end =>
                {
                    ReadError::Busy { retry_after: ROUND_RETRY_AFTER }
                }
                _ => ReadError::BeyondEnd { from, committed },
            });
        }
        Ok(())
    }
}

/// An answer from memory: this process made its payloads.
fn checked_answer<D: Disk>(
    state: &LogState<D>,
    batches: Vec<StoredBatch>,
    next_offset: Offset,
) -> UncheckedAnswer {
    let answer = ReadAnswer { batches, next_offset, watermarks: state.sequencer.watermarks() };
    UncheckedAnswer { answer, unchecked: 0 }
}
