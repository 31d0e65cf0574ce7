//! The read path: serves reads from the tail cache or the segments, and parks readers at the high
//! watermark until it moves.
//!
//! Reads never go above the high watermark. A group leaves the tail cache only when it is durable
//! in a segment, so every offset is always in one of the two (scenario L11 in `docs/TESTING.md`).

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

/// The reply channel of a read.
pub(crate) type ReadReply = oneshot::Sender<Result<UncheckedAnswer, ReadError>>;

impl<D: Disk> PartitionLog<D> {
    /// Handles a read. A tail cache hit is answered at once; any other read runs on its own task.
    pub(crate) fn read(self: &Rc<Self>, read: Read, payloads: PayloadCheck, reply: ReadReply) {
        // A standalone log has no other owner, so its reads are always linearizable, even before it
        // has an epoch.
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
                    // Cancel the read when the caller drops its future, so that no waiter is left
                    // behind.
                    let answer = match select(read_on.as_mut(), pin!(reply.closed())).await {
                        Either::Left((answer, _)) => answer,
                        Either::Right(_) => return,
                    };
                    drop(reply.send(answer));
                }));
            }
        }
    }

    /// Serves a read from memory. Returns `None` if the read has to wait or go to disk.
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
        let cache = self.cache(&state);
        if cache.start().is_none_or(|start| start > read.from) {
            return Ok(None);
        }
        self.context.memory.want_tail();
        let sharing = |bytes| self.context.memory.sharing(bytes);
        let cached = cache.read(read.from, committed, read.bytes_max, sharing);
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
            // The lease or the epoch may have ended since the high watermark was read
            // (`PROTOCOL.md` 25).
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
        self.read_from_disk(&read, payloads).await
    }

    /// Waits, without polling, until the high watermark passes `from` or the read times out.
    async fn wait_for_more(&self, read: &Read) -> Result<(), ReadError> {
        let counted =
            self.context.load.waiting_readers.try_enter(self.context.limits.readers_waiting_max);
        let _counted = counted.ok_or(ReadError::Busy { retry_after: LIMIT_RETRY_AFTER })?;
        let was_owner = !self.context.is_standalone() && {
            let state = self.state.borrow();
            // This includes an epoch that another thread has revoked before the shard has processed
            // the revocation.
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
                // The next owner's appends may never reach this replica.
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
            // A new owner learns the true high watermark only when its marker is committed.
            return Err(match state.role.leader() {
                Some(leader)
                    if !leader.is_ready() && from <= state.sequencer.watermarks().log_end =>
                {
                    ReadError::Busy { retry_after: ROUND_RETRY_AFTER }
                }
                _ => ReadError::BeyondEnd { from, committed },
            });
        }
        Ok(())
    }
}

/// Builds a reply from the tail cache, whose payloads need no verification.
fn checked_answer<D: Disk>(
    state: &LogState<D>,
    batches: Vec<StoredBatch>,
    next_offset: Offset,
) -> UncheckedAnswer {
    let answer = ReadAnswer { batches, next_offset, watermarks: state.sequencer.watermarks() };
    UncheckedAnswer { answer, unchecked: 0 }
}
