//! Admission control: decides whether an append is admitted, queued or rejected.
//!
//! All checks run before the batch gets an offset: the gate (which rejects a stale owner), the
//! backpressure limits, producer idempotence and the expected offset. `admit` in `append.rs` asks
//! the sequencer for the last two.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use super::append_reply::AppendReply;
use super::batch::AppendBatch;
use super::pipeline::{AckAt, PendingAck};
use crate::format::{BATCH_BYTES_MAX, GROUP_HEADER_BYTES, ProducerEntry};
use crate::id::Epoch;
use crate::io::disk::{Disk, DiskError};
use crate::partition::api::append::{AppendError, Appended, Durability, UnknownReason};
use crate::partition::fencing::authority::Shut;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::store::lifecycle::NoSpace;
use crate::resources::LIMIT_RETRY_AFTER;

/// The retry delay while an epoch is starting: the time of a few writes and round trips.
const READY_RETRY_AFTER: Duration = Duration::from_millis(5);

/// The write buffer size above which [`Durability::Accepted`] appends are acknowledged late, once
/// the buffer has shrunk. This backpressure slows a caller with a bounded window to the speed of
/// the device, instead of rejecting it at the limit.
///
/// The value keeps the device busy while an acknowledgement travels to its caller. Source:
/// `docs/STORAGE.md#the-journal`.
const ACCEPTED_BACKPRESSURE_BYTES: usize = 2 << 20;

/// Caps that threshold at this fraction (1/n) of the shard's arena.
const ACCEPTED_ARENA_SHARE: usize = 16;

/// When an acceptable batch gets its offset.
pub(crate) enum Admission {
    Now,
    /// The batch is queued until the log has started, a pause has ended, or a segment has space for
    /// it.
    Queued,
}

impl PartitionLog {
    /// Checks the log's state, the batch size, the gate and the backpressure limits. An ordered
    /// append is queued at a limit.
    pub(crate) fn check_admission(
        &self,
        batch: &AppendBatch,
        is_ordered: bool,
    ) -> Result<Admission, AppendError> {
        let state = self.state.borrow();
        let limits = &self.context.limits;
        self.stored.lifecycle.check_open()?;
        if batch.is_empty() {
            return Err(AppendError::EmptyBatch);
        }
        let bytes_max = self.batch_bytes_max();
        if batch.bytes() > bytes_max {
            return Err(AppendError::BatchTooLarge { bytes: batch.bytes(), bytes_max });
        }
        // A standalone log activates its epoch when it starts, so there may be no epoch to check
        // yet.
        if !self.context.is_standalone() {
            self.check_gate(&state)?;
        }
        if self.stored.lifecycle.is_admitting()
            && state.pipeline.waiting() == 0
            && self.stored.has_space(batch.bytes())
            && (self.context.load.appends.get() < limits.appends_in_flight_max || is_ordered)
            && self.stored.buffered_bytes() < limits.gathered_bytes_max
        {
            return Ok(Admission::Now);
        }
        if let Some(no_space) = self.stored.lifecycle.no_space() {
            return Err(disk_full(no_space));
        }
        if is_ordered {
            return Ok(Admission::Queued);
        }
        let buffered = self.stored.buffered_bytes() + state.pipeline.waiting_bytes();
        if (buffered > 0 && buffered + batch.bytes() > limits.gathered_bytes_max)
            || self.context.load.appends.get() >= limits.appends_in_flight_max
        {
            return Err(AppendError::Busy { retry_after: LIMIT_RETRY_AFTER });
        }
        Ok(Admission::Queued)
    }

    /// The largest batch that this partition accepts: at most a quarter of the arena, which also
    /// has to hold the read caches.
    pub(crate) fn batch_bytes_max(&self) -> usize {
        let arena = self.context.store.disk.arena().capacity_bytes() / 4;
        BATCH_BYTES_MAX.min(arena.saturating_sub(GROUP_HEADER_BYTES))
    }

    /// Checks that this node owns the partition, and returns the epoch to append in.
    ///
    /// This is where a stale owner's appends are rejected: when a higher epoch has been promised,
    /// or the lease has expired under `fail-closed`. The gate is checked again before the
    /// acknowledgement.
    pub(crate) fn check_gate(&self, state: &LogState) -> Result<Epoch, AppendError> {
        let lease = || self.context.gate.lease.state_at(self.context.admission_clock.now());
        let admitted = self.standing(state).admit(lease).map_err(|shut| match shut {
            Shut::NotOwner => AppendError::NotOwner,
            Shut::Fenced { promised } => AppendError::Fenced { promised },
            Shut::LeaseExpired { epoch } => AppendError::LeaseExpired { epoch },
        });
        // An elected owner serves only once its marker is committed (`PROTOCOL.md` 10).
        match state.role.reconciliation().is_some()
            || (admitted.is_ok() && state.role.awaits_quorum())
        {
            true => Err(AppendError::NotReady { retry_after: READY_RETRY_AFTER }),
            false => admitted,
        }
    }

    /// Returns whether the write buffer is so full that `Accepted` acknowledgements are delayed.
    pub(crate) fn is_backpressured(&self) -> bool {
        let arena = self.context.store.disk.arena().capacity_bytes();
        let limit = self.context.limits.gathered_bytes_max / 4;
        self.stored.buffered_bytes()
            > ACCEPTED_BACKPRESSURE_BYTES.min(limit).min(arena / ACCEPTED_ARENA_SHARE)
    }

    /// Acknowledges a duplicate append with the result of the original, once the original has the
    /// requested durability.
    pub(crate) fn acknowledge_duplicate(
        &self,
        state: &mut LogState,
        first: &ProducerEntry,
        durability: Durability,
        reply: AppendReply,
    ) {
        let ProducerEntry { base_offset, records, epoch, append_time, .. } = *first;
        let appended = Appended { base_offset, records, epoch, append_time };
        let end = base_offset
            .checked_add(u64::from(records))
            .expect("the offset range was checked at admission");
        self.context.counters.repeated.add(1);
        let is_answered = match durability {
            Durability::Accepted => true,
            Durability::Local => end <= state.sequencer.watermarks().durable,
            Durability::Committed => end <= state.sequencer.watermarks().committed,
        };
        if is_answered {
            reply.send(Ok(appended));
            return;
        }
        let at = AckAt::of(durability, state.role.is_leader());
        let ack = PendingAck { appended, end, reply };
        state.pipeline.insert_ack(at, ack, &self.context.load.spare_queues);
        self.add_appends_in_flight(1);
    }

    /// Continues the appends and the follower's backlog, which have waited for the store.
    pub(crate) fn continue_waiting(self: &Rc<Self>) {
        self.admit_queued();
        self.stored.schedule_submit();
        let (is_wanted, is_following) = {
            let state = self.state.borrow();
            (state.has_waiting(), state.role.follower().is_some())
        };
        // A change may have left the log idle while appends were queued behind it.
        if is_wanted {
            self.start_if_idle();
        }
        if is_following {
            self.process_backlog();
        }
    }

    /// Admits queued appends in order, as long as the write buffer and the segments have space.
    pub(crate) fn admit_queued(self: &Rc<Self>) {
        loop {
            let append = {
                let mut state = self.state.borrow_mut();
                let Some(bytes) = state.pipeline.next_waiting_bytes() else { return };
                let is_full =
                    self.stored.buffered_bytes() >= self.context.limits.gathered_bytes_max;
                if !self.stored.lifecycle.is_admitting() || is_full {
                    return;
                }
                if !self.stored.has_space(bytes) {
                    drop(state);
                    self.stored.want_space(bytes);
                    return;
                }
                state.pipeline.pop_waiting().expect("an append is waiting")
            };
            self.sub_appends_in_flight(1);
            if !self.admit_or_retry(append.batch, append.terms, append.reply) {
                return;
            }
        }
    }

    /// Fails all queued appends with `error`.
    pub(crate) fn reject_queued(&self, error: &AppendError) {
        let waiting = self.state.borrow_mut().pipeline.take_waiting();
        self.sub_appends_in_flight(waiting.len());
        for append in waiting {
            append.reply.send(Err(error.clone()));
        }
    }

    #[cold]
    pub(crate) fn reject_for_disk_full(&self, no_space: &NoSpace) {
        self.context.counters.disk_full.add(self.state.borrow().pipeline.waiting() as u64);
        self.status.set_disk_full(true);
        self.reject_queued(&disk_full(no_space.clone()));
    }

    #[cold]
    pub(crate) fn reject_for_files(&self, error: &Arc<DiskError>, is_stalled: bool) {
        self.reject_queued(&AppendError::TooFewFiles { error: error.clone() });
        if is_stalled {
            // These batches have offsets and are written later, so their outcome is unknown.
            let reason = UnknownReason::TooFewFiles(error.clone());
            self.fail_acks(&[AckAt::Accepted, AckAt::Durable, AckAt::Quorum], &reason);
        }
    }

    pub(crate) fn add_appends_in_flight(&self, count: usize) {
        let appends = &self.context.load.appends;
        appends.add(count);
        self.context.counters.appends_in_flight.set(appends.get() as u64);
    }

    pub(crate) fn sub_appends_in_flight(&self, count: usize) {
        let appends = &self.context.load.appends;
        appends.subtract(count);
        self.context.counters.appends_in_flight.set(appends.get() as u64);
    }
}

fn disk_full(NoSpace { path, available_bytes, needed_bytes }: NoSpace) -> AppendError {
    AppendError::DiskFull { path, available_bytes, needed_bytes }
}
