//! Whether an append is admitted, waits or is refused: the gate, the limits and its producer, all before it gets an offset.

use std::rc::Rc;
use std::time::Duration;

use super::reservation::AppendBatch;
use crate::format::{BATCH_BYTES_MAX, GROUP_HEADER_BYTES, ProducerEntry};
use crate::id::Epoch;
use crate::io::disk::Disk;
use crate::partition::api::append::{AppendError, AppendOptions, Appended, Durability};
use crate::partition::fencing::authority::Shut;
use crate::partition::log::{
    AppendReply, LogState, PartitionLog, PendingAck, Phase, WaitingAppend,
};
use crate::partition::sequencing::producers::Verdict;
use crate::partition::store::segments::fit::has_room;

/// How long a caller that met a limit should wait: a few durable writes.
pub(crate) const LIMIT_RETRY_AFTER: Duration = Duration::from_millis(1);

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

/// Where a batch belongs.
pub(crate) enum Place {
    AtTheEnd {
        epoch: Epoch,
    },
    /// It was appended before.
    Taken(ProducerEntry),
}

/// What a producer is told whose batch is not the next one.
fn refusal(verdict: Verdict, got: u64) -> AppendError {
    match verdict {
        Verdict::Gap { expected } => AppendError::OutOfOrder { expected, got },
        Verdict::Fenced { epoch } => AppendError::ProducerFenced { epoch },
        Verdict::Forgotten { oldest } => AppendError::AlreadyAppended { oldest, got },
        Verdict::New | Verdict::Repeated(_) => unreachable!("these are not refused"),
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Checks everything that can refuse a batch before it gets an offset.
    pub(crate) fn judge(&self, batch: &AppendBatch) -> Result<Admission, AppendError> {
        let state = self.state.borrow();
        let limits = &self.context.limits;
        if let Some(error) = &state.stopped {
            return Err(AppendError::Stopped { error: error.clone() });
        }
        if state.phase == Phase::Closed {
            return Err(AppendError::Closed);
        }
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
        if state.phase == Phase::Running
            && !state.is_paused
            && state.waiting.is_empty()
            && has_room(&state, batch.bytes())
            && self.context.appends_in_flight.get() < limits.appends_in_flight_max
            && state.gather.bytes() < limits.gathered_bytes_max
        {
            return Ok(Admission::Now);
        }
        if let Some(no_room) = &state.no_room {
            return Err(AppendError::DiskFull {
                path: no_room.path.clone(),
                available_bytes: no_room.available_bytes,
                needed_bytes: no_room.needed_bytes,
            });
        }
        let gathered = state.gather.bytes() + state.waiting_bytes;
        if (gathered > 0 && gathered + batch.bytes() > limits.gathered_bytes_max)
            || self.context.appends_in_flight.get() >= limits.appends_in_flight_max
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
        let is_beginning = state.taking_over.is_some()
            || state.leading.as_ref().is_some_and(|leading| !leading.is_ready);
        match is_beginning && admitted.is_ok() | state.taking_over.is_some() {
            true => Err(AppendError::NotReady { retry_after: READY_RETRY_AFTER }),
            false => admitted,
        }
    }

    /// Tells whether so much has been gathered that answers to accepted appends wait for the device.
    pub(crate) fn is_ahead(&self, state: &LogState<D>) -> bool {
        let arena = self.context.disk.arena().capacity_bytes();
        let limit = self.context.limits.gathered_bytes_max / 4;
        state.gather.bytes() > ACCEPTED_AHEAD_BYTES.min(limit).min(arena / ACCEPTED_ARENA_SHARE)
    }

    /// Finds whether the batch may go to the end of the log, or lies in it already.
    pub(crate) fn find_place(
        &self,
        state: &LogState<D>,
        batch: &AppendBatch,
        options: AppendOptions,
    ) -> Result<Place, AppendError> {
        let epoch = self.check_gate(state)?;
        match state.producers.judge(options.producer) {
            Verdict::New => {
                let forgotten = state.producers.may_have_forgotten(options.producer);
                if let Some(below) = forgotten.filter(|_| !options.is_first_try) {
                    return Err(AppendError::ProducerForgotten { below });
                }
            }
            Verdict::Repeated(first) if first.records != batch.records() => {
                let (sequence, records) = (first.producer.sequence, first.records);
                return Err(AppendError::SequenceReused { sequence, records });
            }
            Verdict::Repeated(first) => return Ok(Place::Taken(first)),
            refused => return Err(refusal(refused, options.producer.sequence)),
        }
        let log_end = state.watermarks.log_end;
        if let Some(expected) = options.expected_offset
            && expected != log_end
        {
            return Err(AppendError::OffsetMismatch { expected, log_end });
        }
        if log_end.checked_add(u64::from(batch.records())).is_none() {
            return Err(AppendError::OffsetsExhausted { log_end });
        }
        Ok(Place::AtTheEnd { epoch })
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
            Durability::Local => end <= state.watermarks.durable,
            Durability::Committed => end <= state.watermarks.committed,
        };
        if is_answered {
            reply.send(Ok(appended));
            return;
        }
        let acks = state.acks_of(durability);
        let place = acks.partition_point(|ack| ack.end <= end);
        acks.insert(place, PendingAck { appended, end, reply });
        self.count_append(1);
    }

    /// Admits what waited, in order, as far as there is room.
    pub(crate) fn admit_waiting(self: &Rc<Self>) {
        loop {
            let append = {
                let mut state = self.state.borrow_mut();
                let Some(first) = state.waiting.front() else { return };
                let bytes = first.batch.bytes();
                let is_admitting = state.phase == Phase::Running
                    && !state.is_paused
                    && state.gather.bytes() < self.context.limits.gathered_bytes_max;
                if !is_admitting {
                    return;
                }
                if !has_room(&state, bytes) {
                    state.wanted_bytes = state.wanted_bytes.max(bytes);
                    return;
                }
                state.waiting_bytes -= bytes;
                state.waiting.pop_front().expect("the front was just seen")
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
        let waiting = {
            let mut state = self.state.borrow_mut();
            state.waiting_bytes = 0;
            std::mem::take(&mut state.waiting)
        };
        self.uncount_appends(waiting.len());
        for append in waiting {
            append.reply.send(Err(error.clone()));
        }
    }

    pub(crate) fn count_append(&self, count: usize) {
        let in_flight = self.context.appends_in_flight.get() + count;
        self.context.appends_in_flight.set(in_flight);
        self.context.counters.appends_in_flight.set(in_flight as u64);
    }

    pub(crate) fn uncount_appends(&self, count: usize) {
        let in_flight = self.context.appends_in_flight.get() - count;
        self.context.appends_in_flight.set(in_flight);
        self.context.counters.appends_in_flight.set(in_flight as u64);
    }
}
