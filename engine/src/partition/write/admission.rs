//! Whether an append is admitted, waits or is refused: the gate, the limits and its producer, all before it gets an offset.

use std::rc::Rc;
use std::time::Duration;

use super::batch::AppendBatch;
use super::pipeline::{AckAt, AppendReply, PendingAck, WaitingAppend};
use crate::format::{BATCH_BYTES_MAX, GROUP_HEADER_BYTES, ProducerEntry};
use crate::id::Epoch;
use crate::io::disk::Disk;
use crate::partition::api::append::{AppendError, Appended, Durability};
use crate::partition::fencing::authority::Shut;
use crate::partition::log::{LogState, PartitionLog};
use crate::resources::LIMIT_RETRY_AFTER;

/// How long a caller that met an epoch about to begin should wait: a few writes and messages.
const READY_RETRY_AFTER: Duration = Duration::from_millis(5);

/// Bytes gathered and not submitted from which an append that needs not be durable is answered later, when less waits:
/// whoever keeps some appends in flight is then slowed to what the device takes, and not refused at the limit.
///
/// Enough to keep the device busy while an answer finds its caller. Source: docs/BENCHMARKS.md, "not synced".
const ACCEPTED_AHEAD_BYTES: usize = 2 << 20;

/// The share of a shard's memory that may be gathered so, where that is less.
const ACCEPTED_ARENA_SHARE: usize = 16;

/// When a batch that may be appended gets its offset.
pub(crate) enum Admission {
    Now,
    /// Once the log has started, a change is done, or there is a segment for it.
    Waits,
}

impl<D: Disk> PartitionLog<D> {
    /// Checks everything that can refuse a batch before it gets an offset.
    pub(crate) fn judge(&self, batch: &AppendBatch) -> Result<Admission, AppendError> {
        let state = self.state.borrow();
        let limits = &self.context.limits;
        state.lifecycle.check_open()?;
        if batch.is_empty() {
            return Err(AppendError::EmptyBatch);
        }
        let bytes_max = self.batch_bytes_max();
        if batch.bytes() > bytes_max {
            return Err(AppendError::BatchTooLarge { bytes: batch.bytes(), bytes_max });
        }
        // A standalone log takes up its epoch by its start, so before that there is none to ask about.
        if !self.context.is_standalone() {
            self.check_gate(&state)?;
        }
        if state.lifecycle.is_admitting()
            && state.pipeline.waiting() == 0
            && state.store.has_room(batch.bytes())
            && self.context.load.appends.get() < limits.appends_in_flight_max
            && state.store.buffered_bytes() < limits.gathered_bytes_max
        {
            return Ok(Admission::Now);
        }
        if let Some(no_room) = state.lifecycle.no_room() {
            return Err(AppendError::DiskFull {
                path: no_room.path.clone(),
                available_bytes: no_room.available_bytes,
                needed_bytes: no_room.needed_bytes,
            });
        }
        let gathered = state.store.buffered_bytes() + state.pipeline.waiting_bytes();
        if (gathered > 0 && gathered + batch.bytes() > limits.gathered_bytes_max)
            || self.context.load.appends.get() >= limits.appends_in_flight_max
        {
            return Err(AppendError::Busy { retry_after: LIMIT_RETRY_AFTER });
        }
        Ok(Admission::Waits)
    }

    /// The longest batch this partition can take: it must fit into memory beside what serves readers.
    pub(crate) fn batch_bytes_max(&self) -> usize {
        let arena = self.context.disk.arena().capacity_bytes() / 4;
        BATCH_BYTES_MAX.min(arena.saturating_sub(GROUP_HEADER_BYTES))
    }

    /// Asks the gate; a partition without an epoch of this run may still become one by its start.
    pub(crate) fn check_gate(&self, state: &LogState<D>) -> Result<Epoch, AppendError> {
        let lease = || self.context.gate.lease.state_at(self.context.admission_clock.now());
        let admitted = self.standing(state).admit(lease).map_err(|shut| match shut {
            Shut::NotOwner => AppendError::NotOwner,
            Shut::Fenced { promised } => AppendError::Fenced { promised },
            Shut::LeaseExpired { epoch } => AppendError::LeaseExpired { epoch },
        });
        // Elected is not ready (`PROTOCOL.md` 10).
        match state.role.reconciliation().is_some()
            || (admitted.is_ok() && state.role.awaits_quorum())
        {
            true => Err(AppendError::NotReady { retry_after: READY_RETRY_AFTER }),
            false => admitted,
        }
    }

    /// Tells whether so much has been gathered that answers to accepted appends wait for the device.
    pub(crate) fn is_ahead(&self, state: &LogState<D>) -> bool {
        let arena = self.context.disk.arena().capacity_bytes();
        let limit = self.context.limits.gathered_bytes_max / 4;
        state.store.buffered_bytes()
            > ACCEPTED_AHEAD_BYTES.min(limit).min(arena / ACCEPTED_ARENA_SHARE)
    }

    /// Answers a repeated append what its first try was answered, or will be: never earlier.
    pub(crate) fn answer_repeated(
        &self,
        state: &mut LogState<D>,
        first: &ProducerEntry,
        durability: Durability,
        reply: AppendReply,
    ) {
        let ProducerEntry { base_offset, records, epoch, append_time, .. } = *first;
        let appended = Appended { base_offset, records, epoch, append_time };
        let end = base_offset.checked_add(u64::from(records)).expect("it was admitted");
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
        state.pipeline.insert_ack(at, PendingAck { appended, end, reply });
        self.count_append(1);
    }

    /// Admits what waited, in order, as far as there is room.
    pub(crate) fn admit_waiting(self: &Rc<Self>) {
        loop {
            let append = {
                let mut state = self.state.borrow_mut();
                let Some(bytes) = state.pipeline.next_waiting_bytes() else { return };
                let is_full =
                    state.store.buffered_bytes() >= self.context.limits.gathered_bytes_max;
                if !state.lifecycle.is_admitting() || is_full {
                    return;
                }
                if !state.store.has_room(bytes) {
                    state.store.want_room(bytes);
                    return;
                }
                state.pipeline.pop_waiting().expect("an append is waiting")
            };
            self.uncount_appends(1);
            let WaitingAppend { batch, options, reply } = append;
            if let Err((error, reply)) = self.admit(batch, options, reply) {
                reply.send(Err(error));
            }
        }
    }

    /// Refuses what waited.
    pub(crate) fn refuse_waiting(&self, error: &AppendError) {
        let waiting = self.state.borrow_mut().pipeline.take_waiting();
        self.uncount_appends(waiting.len());
        for append in waiting {
            append.reply.send(Err(error.clone()));
        }
    }

    pub(crate) fn count_append(&self, count: usize) {
        let appends = &self.context.load.appends;
        appends.add(count);
        self.context.counters.appends_in_flight.set(appends.get() as u64);
    }

    pub(crate) fn uncount_appends(&self, count: usize) {
        let appends = &self.context.load.appends;
        appends.subtract(count);
        self.context.counters.appends_in_flight.set(appends.get() as u64);
    }
}
