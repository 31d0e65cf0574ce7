//! The path of an append through its partition. It is admitted, queued or rejected; gets its
//! offset; is copied once into the store; and is acknowledged when it is durable enough.
//!
//! The gate is checked before the offset, and again with a fresh clock reading before the
//! acknowledgement. Nothing here locks or, in steady state, allocates.

use std::cell::RefMut;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::rules::Rule;
use palisade_engine_format::{
    BATCH_BYTES_MAX, BATCH_HEADER_BYTES, BatchStamp, GROUP_HEADER_BYTES, LogPoint, ProducerEntry,
    Watermarks,
};
use palisade_engine_io::disk::{Disk, DiskError};
use palisade_engine_protocol::{AppendTerms, Durability, GateError};
use palisade_engine_store::{
    Activity, AppendBatch, LIMIT_RETRY_AFTER, NoSpace, Reserved, Space, batch_bytes_fitting,
    buffer_bytes_min,
};

use super::api::append::{AppendError, Appended, UnknownReason};
use super::api::append_reply::AppendReply;
use super::api::reply::Reply;
use super::log::{LogState, PartitionLog};
use super::schedule::task_flags::Task;
use super::state::pipeline::{AckAt, PendingAck, QueuedAppend};
use super::transactions::Replayer;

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

/// The reply channel of a reservation request.
pub(crate) type ReserveReply = Reply<Result<Reserved, AppendError>>;

impl PartitionLog {
    /// Handles an append. A rejection is sent at once; the acknowledgement is sent when the batch
    /// has the requested durability.
    pub(crate) fn append(
        self: &Rc<Self>,
        batch: AppendBatch,
        terms: AppendTerms,
        reply: AppendReply,
    ) {
        match self.check_admission(&batch, &reply) {
            Err(error) => self.reject(reply, error),
            Ok(Admission::Now) => _ = self.admit_or_retry(batch, terms, reply),
            Ok(Admission::Queued) => {
                self.want_space(batch.bytes(), reply.may_use_reserve());
                if reply.may_use_reserve() {
                    self.stored.open_reserve(batch.bytes());
                }
                let append = QueuedAppend { batch, terms, reply };
                self.state
                    .borrow_mut()
                    .pipeline
                    .push_waiting(append, &self.context.load.spare_queues);

                self.add_appends_in_flight(1);
                self.start_if_idle();
                // The store may have to write buffered data or allocate a segment first.
                self.stored.schedule_submit();
            }
        }
    }

    /// Admits the append that is next in order. If the arena is full, a waiting append becomes the
    /// first in the queue, and the result is `false`.
    #[inline]
    pub(super) fn admit_or_retry(
        self: &Rc<Self>,
        batch: AppendBatch,
        terms: AppendTerms,
        reply: AppendReply,
    ) -> bool {
        match self.stored.reserve(&batch) {
            Some(space) => self.admit(space, batch, terms, reply),
            None if reply.waits() => {
                self.stored.want_memory(batch.bytes());
                let append = QueuedAppend { batch, terms, reply };
                self.state.borrow_mut().pipeline.put_back(append, &self.context.load.spare_queues);
                self.add_appends_in_flight(1);
                return false;
            }
            None => self.reject(reply, AppendError::Busy { retry_after: LIMIT_RETRY_AFTER }),
        }
        true
    }

    fn reject(&self, reply: AppendReply, error: AppendError) {
        match error {
            AppendError::Busy { .. } => self.context.counters.busy.add(1),
            AppendError::DiskFull { .. } => self.context.counters.disk_full.add(1),
            AppendError::TooManyProducers => {
                let counter = &self.context.counters.too_many_producers;
                counter.add(1);
                if counter.get().is_power_of_two() {
                    tracing::warn!(partition = %self.name(), count = counter.get(), "{error}");
                }
            }
            _ => self.context.counters.refused.add(1),
        }
        reply.send(Err(error));
    }

    /// Assigns the batch its offset and adds it to the write buffer. An `Accepted` append is
    /// acknowledged here, unless backpressure delays it; all others are queued for acknowledgement.
    #[inline]
    fn admit(
        self: &Rc<Self>,
        space: Space,
        mut batch: AppendBatch,
        terms: AppendTerms,
        reply: AppendReply,
    ) {
        let mut state = self.state.borrow_mut();
        let records = batch.records();
        let bytes = batch.bytes();
        let options = terms.options;
        let time = self.context.clock.wall().min(terms.append_time_max);
        let checked = reply
            .check_order()
            .and_then(|()| self.check_gate(&state))
            .and_then(|owned| check_epoch(terms.epoch, owned))
            .and_then(|epoch| Ok((epoch, state.sequencer.check_batch(records, &terms, time)?)));
        let epoch = match checked {
            Ok((epoch, None)) => epoch,
            Ok((_, Some(first))) => {
                return self.acknowledge_duplicate(&mut state, &first, options.durability, reply);
            }
            Err(error) => return self.reject(reply, error),
        };

        let role = terms.transaction.map(|it| state.sequencer.check_role(it, &options));
        let role = match role.transpose() {
            Ok(role) => role,
            Err(error) => {
                drop(state);
                Replayer(self).start_if_due();
                return self.reject(reply, error.into());
            }
        };

        let mut stamp = state.sequencer.assign(epoch, records, &options, time);
        if let Some(role) = role {
            stamp.producer = batch.summary_mut().set_role(role, stamp.producer);
            state.sequencer.note_role(stamp.base_offset, role);
        }
        drop(state);
        self.stored.push(space, batch, &stamp);
        let mut state = self.state.borrow_mut();
        let BatchStamp { base_offset, append_time, .. } = stamp;
        let appended = Appended { base_offset, records, epoch, append_time };
        let end = state.sequencer.watermarks().log_end;
        self.status.watermarks.publish(state.sequencer.watermarks());
        let counters = &self.context.counters;
        counters.appends.add(1);
        counters.records.add(u64::from(records));
        counters.append_bytes.add(bytes as u64);
        let is_accepted = options.durability == Durability::Accepted;
        if is_accepted && !self.is_backpressured() {
            counters.acknowledged.add(1);
            reply.send(Ok(appended));
        } else {
            let at = AckAt::of(options.durability, state.role.is_leader());
            let ack = PendingAck { appended, end, reply };
            state.pipeline.push_ack(at, ack, &self.context.load.spare_queues);
            self.add_appends_in_flight(1);
        }
    }

    /// Checks the log's state, the batch size, the gate and the backpressure limits. A waiting
    /// append is queued at a limit.
    pub(crate) fn check_admission(
        &self,
        batch: &AppendBatch,
        reply: &AppendReply,
    ) -> Result<Admission, AppendError> {
        let waits = reply.waits();
        let state = self.state.borrow();
        let limits = &self.context.limits;
        self.stored.lifecycle().check_open()?;
        if batch.is_empty() {
            return Err(AppendError::EmptyBatch);
        }
        if !self.stored.usage().takes_records() && !reply.is_from_state() {
            return Err(AppendError::HoldsState);
        }
        if self.stored.needs_keys() && batch.summary().lacks_key {
            return Err(AppendError::MissingKey);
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
        if self.activity() == Activity::Admitting
            && state.pipeline.waiting() == 0
            && self.has_space(batch.bytes(), || reply.may_use_reserve())
            && (self.context.load.appends.get() < limits.appends_in_flight_max || waits)
            && self.stored.buffered_bytes() < limits.gathered_bytes_max
        {
            return Ok(Admission::Now);
        }
        if let Some(no_space) = self.stored.lifecycle().no_space()
            && !(reply.may_use_reserve() && self.stored.has_reserve())
        {
            return Err(disk_full(no_space));
        }
        if self.tasks.is_scheduled(Task::AdmitBeforeClose) {
            return Err(AppendError::Closed);
        }
        if waits {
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

    /// Returns whether the store can take an entry now.
    #[inline]
    pub(super) fn has_space(&self, bytes: usize, may_use_reserve: impl FnOnce() -> bool) -> bool {
        self.stored.has_space(bytes) || (may_use_reserve() && self.stored.take_from_reserve(bytes))
    }

    pub(super) fn want_space(&self, bytes: usize, may_use_reserve: bool) {
        if may_use_reserve {
            self.stored.want_reserve(bytes)
        } else {
            self.stored.want_space(bytes)
        }
    }

    /// The largest batch that this partition accepts: at most a quarter of the arena, which also
    /// has to hold the read caches.
    pub(crate) fn batch_bytes_max(&self) -> usize {
        let arena = self.context.store.env.disk.arena().capacity_bytes() / 4;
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
            GateError::NotOwner => AppendError::NotOwner,
            GateError::Fenced { promised } => AppendError::Fenced { promised },
            GateError::LeaseExpired { epoch } => AppendError::LeaseExpired { epoch },
        });
        // An elected owner serves only once its marker is committed (`PROTOCOL.md` 10).
        if state.role.reconciliation().is_some() || (admitted.is_ok() && state.role.awaits_quorum())
        {
            Err(AppendError::NotReady { retry_after: READY_RETRY_AFTER })
        } else {
            admitted
        }
    }

    /// Returns whether the write buffer is so full that `Accepted` acknowledgements are delayed.
    pub(crate) fn is_backpressured(&self) -> bool {
        let arena = self.context.store.env.disk.arena().capacity_bytes();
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
                let Some(next) = state.pipeline.next_waiting() else { return };
                let bytes = next.batch.bytes();
                let may_use_reserve = next.reply.may_use_reserve();
                let is_full =
                    self.stored.buffered_bytes() >= self.context.limits.gathered_bytes_max;
                if self.activity() != Activity::Admitting || is_full {
                    return;
                }
                if !self.has_space(bytes, || may_use_reserve) {
                    drop(state);
                    self.want_space(bytes, may_use_reserve);
                    return;
                }
                state.pipeline.pop_waiting().expect("an append is waiting")
            };
            self.sub_appends_in_flight(1);
            if !self.admit_or_retry(append.batch, append.terms, append.reply) {
                return;
            }
            self.note_dequeued();
        }
    }

    /// Fails all queued appends with `error`.
    pub(crate) fn reject_queued(&self, error: &AppendError) {
        let waiting = self.state.borrow_mut().pipeline.take_waiting();
        self.sub_appends_in_flight(waiting.len());
        for append in waiting {
            append.reply.send(Err(error.clone()));
        }
        self.note_dequeued();
    }

    /// Returns whether an append has no offset yet.
    pub(crate) fn has_queued(&self) -> bool {
        self.state.borrow().pipeline.waiting() > 0
    }

    /// Waits until each queued append has its offset or has failed.
    pub(crate) async fn queue_emptied(&self) {
        while self.has_queued() {
            self.stored.progress().notified().await;
        }
    }

    fn note_dequeued(&self) {
        if !self.has_queued() {
            self.stored.progress().notify_waiters();
        }
    }

    /// Rejects the queued appends, and opens the reserve for the entries that may use it.
    #[cold]
    pub(crate) fn reject_for_disk_full(&self, no_space: &NoSpace) {
        self.status.set_disk_full(true);
        let waiting = self.state.borrow_mut().pipeline.take_waiting();
        for append in waiting {
            if append.reply.may_use_reserve() {
                self.stored.open_reserve(append.batch.bytes());
                let spare = &self.context.load.spare_queues;
                self.state.borrow_mut().pipeline.push_waiting(append, spare);
            } else {
                self.sub_appends_in_flight(1);
                self.reject(append.reply, disk_full(no_space.clone()));
            }
        }
        self.note_dequeued();
        self.open_reserve_for_backlog();
    }

    #[cold]
    pub(crate) fn reject_all_for_disk_full(&self, no_space: &NoSpace) {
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

    /// Records that the store has made the log durable up to `point`. A sole replica commits it at
    /// once.
    pub(crate) fn note_durable(self: &Rc<Self>, point: LogPoint) {
        let mut state = self.state.borrow_mut();
        let committed_before = state.sequencer.watermarks().committed;
        state.sequencer.mark_durable(point);
        // A sole replica commits what is durable, but only in its current epoch. A group from an
        // ended epoch is committed by the next epoch's marker.
        let is_current = state.fence.promised() <= point.epoch && state.role.owns(point.epoch);
        if is_current && state.role.is_sole() {
            state.sequencer.commit(point);
            state.fence.confirm_committed();
        }
        self.commit_and_acknowledge(state, committed_before);
    }

    /// Advances the high watermark according to the replica's role, acknowledges appends and wakes
    /// tail readers.
    pub(crate) fn commit_and_acknowledge(
        self: &Rc<Self>,
        mut state: RefMut<'_, LogState>,
        committed_before: Offset,
    ) {
        if state.role.is_leader() {
            self.commit_by_quorum(&mut state);
        } else if state.role.follower().is_some() {
            self.commit_and_report(&mut state);
        }

        // Publish first, so that a caller with an acknowledgement sees its batch in the watermarks.
        self.publish_watermarks(&state);
        self.acknowledge(&mut state);
        let has_moved = state.sequencer.watermarks().committed > committed_before;
        drop(state);
        if has_moved {
            self.tail_moved.notify_waiters();
            Replayer(self).start_if_due();
        }
    }

    /// Acknowledges every append that has reached its requested durability.
    ///
    /// The gate is checked again with a fresh clock reading. If this node has been fenced or its
    /// lease has expired, the append fails with [`AppendError::Unknown`] instead.
    fn acknowledge(&self, state: &mut LogState) {
        let Watermarks { durable, committed, .. } = state.sequencer.watermarks();
        let promised = state.fence.promised();
        let mut check_gate = self.cached_gate_check(state);
        while let Some(ack) = state.pipeline.pop_ack(AckAt::Durable, durable) {
            self.send_ack(ack, &mut check_gate, promised);
        }
        while let Some(ack) = state.pipeline.pop_ack(AckAt::Quorum, committed) {
            self.send_ack(ack, &mut check_gate, promised);
        }
        state.pipeline.release_if_idle(&self.context.load.spare_queues);
    }

    /// Acknowledges the `Accepted` appends that backpressure delayed, once the write buffer has
    /// shrunk. The gate is checked again.
    pub(crate) fn acknowledge_accepted(&self) {
        let mut state = self.state.borrow_mut();
        if state.pipeline.acks(AckAt::Accepted) == 0 || self.is_backpressured() {
            return;
        }
        let mut check_gate = self.cached_gate_check(&state);
        let promised = state.fence.promised();
        while let Some(ack) = state.pipeline.pop_ack(AckAt::Accepted, Offset(u64::MAX)) {
            self.send_ack(ack, &mut check_gate, promised);
        }
    }

    /// Returns a gate check for acknowledgements that caches its result per epoch.
    fn cached_gate_check<'a>(
        &'a self,
        state: &LogState,
    ) -> impl FnMut(Epoch) -> Result<(), GateError> + use<'a> {
        let standing = self.standing(state);
        let context = &self.context;
        let mut cached: Option<(Epoch, Result<(), GateError>)> = None;
        move |epoch| match cached {
            Some((cached_epoch, verdict)) if cached_epoch == epoch => verdict,
            _ => {
                let lease = || context.gate.lease.state_at(context.clock.now());
                let verdict = if context.gate.rules.keeps(Rule::LateWritesIgnored) {
                    standing.acknowledge(epoch, lease)
                } else {
                    Ok(())
                };
                cached = Some((epoch, verdict));
                verdict
            }
        }
    }

    fn send_ack(
        &self,
        ack: PendingAck,
        check_gate: &mut impl FnMut(Epoch) -> Result<(), GateError>,
        promised: Epoch,
    ) {
        self.sub_appends_in_flight(1);
        let answer = match check_gate(ack.appended.epoch) {
            Ok(()) => {
                // A sync has no records, and is no append.
                self.context.counters.acknowledged.add(u64::from(ack.appended.records > 0));
                Ok(ack.appended)
            }
            Err(shut) => {
                self.context.counters.withheld.add(1);
                Err(unknown(&ack, reason(shut, promised)))
            }
        };
        ack.reply.send(answer);
    }

    /// Fails the appends in these queues with an unknown outcome: they have offsets and may
    /// survive.
    pub(crate) fn fail_acks(&self, queues: &[AckAt], reason: &UnknownReason) {
        for at in queues {
            let acks = self.state.borrow_mut().pipeline.take_acks(*at);
            self.sub_appends_in_flight(acks.len());
            for ack in acks {
                let error = unknown(&ack, reason.clone());
                ack.reply.send(Err(error));
            }
        }
    }

    /// Acknowledges an append of no records at the log end, once that end is committed. `bound` is
    /// the epoch of the caller's handle, if any.
    pub(crate) fn sync(self: &Rc<Self>, bound: Epoch, reply: AppendReply) {
        let mut state = self.state.borrow_mut();
        let watermarks = state.sequencer.watermarks();
        let epoch = match self.epoch_to_sync(&state, bound) {
            Ok(epoch) => epoch,
            Err(error) => return reply.send(Err(error)),
        };
        let end = watermarks.log_end;
        let append_time = state.sequencer.last_time();
        let appended = Appended { base_offset: end, records: 0, epoch, append_time };
        if watermarks.committed == end {
            return reply.send(Ok(appended));
        }
        let at = AckAt::of(Durability::Committed, state.role.is_leader());
        let ack = PendingAck { appended, end, reply };
        state.pipeline.push_ack(at, ack, &self.context.load.spare_queues);
        self.add_appends_in_flight(1);
        if state.role.is_leader() {
            self.context.schedule_send(self);
        }
        self.stored.schedule_submit();
    }

    fn epoch_to_sync(&self, state: &LogState, bound: Epoch) -> Result<Epoch, AppendError> {
        self.stored.lifecycle().check_open()?;
        let watermarks = state.sequencer.watermarks();
        // A standalone log has no epoch before its first append.
        let is_committed = watermarks.committed == watermarks.log_end;
        if self.context.is_standalone() && is_committed && bound == Epoch::NONE {
            Ok(state.sequencer.durable_point().epoch)
        } else {
            check_epoch(bound, self.check_gate(state)?)
        }
    }

    /// Reserves memory for a batch with `payload_bytes`.
    pub(crate) fn reserve(self: &Rc<Self>, payload_bytes: usize, reply: ReserveReply) {
        let reserved = self.try_reserve(payload_bytes);
        if let Err(AppendError::Busy { .. }) = &reserved {
            self.context.counters.busy.add(1);
        }
        reply.send(reserved);
    }

    fn try_reserve(&self, payload_bytes: usize) -> Result<Reserved, AppendError> {
        self.stored.lifecycle().check_open()?;
        let reserved_max = self.context.store.memory.reserved_bytes_max();
        let bytes = BATCH_HEADER_BYTES.saturating_add(payload_bytes);
        // A request above the whole reservation budget can never succeed, so it is not `Busy`.
        let bytes_max = self.batch_bytes_max().min(batch_bytes_fitting(reserved_max));
        if bytes > bytes_max {
            return Err(AppendError::BatchTooLarge { bytes, bytes_max });
        }
        let busy = AppendError::Busy { retry_after: LIMIT_RETRY_AFTER };
        let (extent, claim) =
            self.context.store.memory.reserve(buffer_bytes_min(bytes)).ok_or(busy)?;
        Ok(Reserved::new(extent, payload_bytes, claim))
    }
}

fn disk_full(NoSpace { path, available_bytes, needed_bytes }: NoSpace) -> AppendError {
    AppendError::DiskFull { path, available_bytes, needed_bytes }
}

fn unknown(ack: &PendingAck, reason: UnknownReason) -> AppendError {
    AppendError::Unknown { base_offset: Some(ack.appended.base_offset), reason }
}

fn reason(shut: GateError, promised: Epoch) -> UnknownReason {
    match shut {
        GateError::LeaseExpired { .. } => UnknownReason::LeaseExpired,
        GateError::NotOwner | GateError::Fenced { .. } => UnknownReason::EpochEnded { promised },
    }
}

/// Fails if an append names another epoch than the `owned` one.
#[inline]
pub(super) fn check_epoch(named: Epoch, owned: Epoch) -> Result<Epoch, AppendError> {
    if named == Epoch::NONE || named == owned {
        Ok(owned)
    } else if named < owned {
        Err(AppendError::Fenced { promised: owned })
    } else {
        Err(AppendError::NotOwner)
    }
}
