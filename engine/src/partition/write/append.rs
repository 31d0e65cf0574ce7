//! The path of an append through its partition: an offset, the one copy, and at the end of the turn a group for the device.
//!
//! Nothing here locks or, in steady state, allocates. What may be refused is decided in `admission.rs`, which way a group takes
//! in `way.rs`; the answer comes from `completion.rs`.

use std::rc::Rc;

use super::admission::{Admission, LIMIT_RETRY_AFTER, Place};
use super::reservation::AppendBatch;
use crate::format::{BatchStamp, DurableMark, GROUP_HEADER_BYTES, ProducerEntry};
use crate::id::{Epoch, Position};
use crate::io::arena::{Extent, SharedExtent};
use crate::io::disk::{Disk, DiskFile, WriteMode};
use crate::partition::api::append::{AppendError, AppendOptions, Appended, Durability};
use crate::partition::log::{
    AppendReply, GroupEnd, LogState, PartitionLog, PendingAck, Phase, WaitingAppend,
};
use crate::partition::store::write::buffer::Gather;
use crate::partition::store::write::group_commit::{
    GROUPS_IN_FLIGHT_MAX, GroupToWrite, write_mode,
};
use crate::partition::store::write::in_flight::GroupNumber;
use crate::partition::store::write::route::{DIRECT_BYTES_MIN, Way, choose};
use crate::partition::store::write::tasks::Work;
use crate::replica::LogPoint;

/// Small groups in flight on a shard from which on markers share syncs: an election has thousands written (`PROTOCOL.md` 16).
const MARKERS_ALONE_MAX: usize = 8;

/// A framed group on its way to the device.
pub(crate) struct GroupWrite<D: Disk> {
    file: D::File,
    extent: SharedExtent,
    position: Position,
    number: GroupNumber,
    kind: GroupKind,
}

/// How a group is written, and what the shard counts it as while it is on its way.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupKind {
    pub(crate) mode: WriteMode,
    pub(crate) is_small: bool,
    pub(crate) was_journaled: bool,
    /// Whether it goes the way of `storing.rs`: it completes when it is durable, by whichever sync.
    pub(crate) may_share_sync: bool,
    /// Of its last entry.
    pub(crate) epoch: Epoch,
}

/// Where a batch is gathered.
enum Room {
    /// In the group that gathers.
    Gathering,
    /// In a new group.
    Lent(Extent),
    /// Where it lies: that becomes a group.
    Own,
}

impl<D: Disk> PartitionLog<D> {
    /// Takes an append. Its answer comes now or when it is as durable as asked.
    pub(crate) fn append(
        self: &Rc<Self>,
        batch: AppendBatch,
        options: AppendOptions,
        reply: AppendReply,
    ) {
        let refused = match self.admit_or_wait(batch, options, reply) {
            Ok(()) => return,
            Err(refused) => refused,
        };
        let (error, reply) = refused;
        match error {
            AppendError::Busy { .. } => self.context.counters.busy.add(1),
            AppendError::DiskFull { .. } => self.context.counters.disk_full.add(1),
            _ => self.context.counters.refused.add(1),
        }
        reply.send(Err(error));
    }

    fn admit_or_wait(
        self: &Rc<Self>,
        batch: AppendBatch,
        options: AppendOptions,
        reply: AppendReply,
    ) -> Result<(), (AppendError, AppendReply)> {
        match self.judge(&batch) {
            Err(error) => Err((error, reply)),
            Ok(Admission::Now) => self.admit(batch, options, reply),
            Ok(Admission::Waits) => {
                let mut state = self.state.borrow_mut();
                state.waiting_bytes += batch.bytes();
                state.wanted_bytes = state.wanted_bytes.max(batch.bytes());
                state.waiting.push_back(WaitingAppend { batch, options, reply });
                drop(state);
                self.count_append(1);
                self.start_if_idle();
                // What is in the journal may have to move on before there is room.
                self.mark_dirty();
                self.make_next_if_due();
                Ok(())
            }
        }
    }

    /// Finds where a batch is gathered; `None` if there is no memory now.
    fn find_room(&self, batch: &AppendBatch) -> Option<Room> {
        if batch.is_in_place() {
            return Some(Room::Own);
        }
        let Some(bytes) = self.state.borrow().gather.room_needed(batch.bytes()) else {
            return Some(Room::Gathering);
        };
        // Where memory lies in pieces, a small one will do.
        let context = &self.context;
        let least = Gather::room_least(batch.bytes());
        let lent = context.allocate_for_append(bytes);
        let lent = lent.or_else(|| context.allocate_for_append(least));
        match (lent, batch) {
            (Some(extent), _) => Some(Room::Lent(extent)),
            (None, AppendBatch::Reserved(_)) => Some(Room::Own),
            (None, AppendBatch::Callers(_)) => None,
        }
    }

    /// Gives the batch its offset and copies it into the group that gathers, or makes it one where it lies.
    pub(crate) fn admit(
        self: &Rc<Self>,
        batch: AppendBatch,
        options: AppendOptions,
        reply: AppendReply,
    ) -> Result<(), (AppendError, AppendReply)> {
        let Some(room) = self.find_room(&batch) else {
            return Err((AppendError::Busy { retry_after: LIMIT_RETRY_AFTER }, reply));
        };
        let mut state = self.state.borrow_mut();
        let epoch = match self.find_place(&state, &batch, options) {
            Ok(Place::AtTheEnd { epoch }) => epoch,
            Ok(Place::Taken(first)) => {
                self.answer_repeated(&mut state, &first, options.durability, reply);
                return Ok(());
            }
            Err(error) => return Err((error, reply)),
        };
        let log_end = state.watermarks.log_end;
        let append_time = state.last_time.max(self.context.clock.wall());
        state.last_time = append_time;
        let stamp = BatchStamp {
            base_offset: log_end,
            epoch,
            append_time,
            client_time: options.client_time,
            producer: options.producer,
        };
        state.epochs.begin(epoch, log_end);
        let (records, bytes) = (batch.records(), batch.bytes());
        match (room, batch) {
            (Room::Own, AppendBatch::Reserved(batch)) => state.gather.take_in(batch, &stamp),
            (Room::Lent(extent), batch) => {
                state.gather.open(extent, log_end);
                state.gather.push(&batch, &stamp);
            }
            (_, batch) => state.gather.push(&batch, &stamp),
        }
        let producer = options.producer;
        let entry = ProducerEntry { producer, base_offset: log_end, records, append_time, epoch };
        state.producers.note(entry);
        state.watermarks.admit(u64::from(records));
        let appended = Appended { base_offset: log_end, records, epoch, append_time };
        let end = state.watermarks.log_end;
        self.status.watermarks.publish(state.watermarks);
        let counters = &self.context.counters;
        counters.appends.add(1);
        counters.records.add(u64::from(records));
        counters.append_bytes.add(bytes as u64);
        let is_accepted = options.durability == Durability::Accepted;
        if is_accepted && !self.is_ahead(&state) {
            counters.acknowledged.add(1);
            reply.send(Ok(appended));
        } else {
            let ack = PendingAck { appended, end, reply };
            state.acks_of(options.durability).push_back(ack);
            self.count_append(1);
        }
        drop(state);
        self.mark_dirty();
        Ok(())
    }

    /// Submits what may go now. Called at the end of a turn and after each completion.
    pub(crate) fn submit(self: &Rc<Self>) {
        self.is_dirty.set(false);
        loop {
            let write = self.next_write(&mut self.state.borrow_mut());
            let Some(write) = write else { break };
            self.context.carry_out(Work::Group { log: self.clone(), write });
        }
        self.acknowledge_accepted();
        self.sync_if_due();
        self.make_next_if_due();
        self.retire_if_due();
    }

    /// Frames the next group for a segment if one may go now and there is room for it.
    fn next_write(self: &Rc<Self>, state: &mut LogState<D>) -> Option<GroupWrite<D>> {
        if state.phase != Phase::Running || state.stopped.is_some() {
            return None;
        }
        let situation = self.situation(state);
        if situation.wants_journal() {
            self.context.make_journal_if_wanted();
        }
        let way = choose(situation);
        let has_unstored = state.journaled.has_unstored();
        state.must_store &= has_unstored;
        let wants_store = state.wants_store() || way == Way::Direct;
        if has_unstored && wants_store && state.in_flight.writing() < GROUPS_IN_FLIGHT_MAX {
            let is_awaited = state.is_paused || state.has_waiting() || way == Way::Direct;
            return self.frame_journaled(state, is_awaited);
        }
        match way {
            Way::Direct if self.is_sync_behind(state) => None,
            Way::Direct if !has_unstored => self.frame_gathered(state),
            Way::Journal => {
                self.wait_for_frame(state.gather.bytes());
                None
            }
            Way::Expect => {
                state.callers.note_turn();
                self.context.look_again(self.clone());
                None
            }
            Way::Direct | Way::Gather => None,
        }
    }

    /// Frames the oldest gathered group.
    fn frame_gathered(self: &Rc<Self>, state: &mut LogState<D>) -> Option<GroupWrite<D>> {
        let filled_bytes = state.gather.oldest_bytes()?;
        let fits = state.active.as_ref().is_some_and(|active| active.writer.fits(filled_bytes));
        if !fits && !self.roll_now(state) {
            return None;
        }
        let group = state.gather.take_oldest()?;
        let is_awaited =
            state.awaits_durable() || group.has_marker || !self.context.may_sync_later();
        let may_share_sync = group.has_marker
            && self.context.small_in_flight.get() >= MARKERS_ALONE_MAX
            && self.context.may_sync_later();
        let mode = match state.active.as_ref().filter(|_| may_share_sync) {
            Some(active) => self.context.storing.mode(active, filled_bytes),
            None => write_mode(GroupToWrite { bytes: filled_bytes, is_awaited }),
        };
        let kind = GroupKind {
            mode,
            may_share_sync,
            is_small: filled_bytes < DIRECT_BYTES_MIN,
            was_journaled: false,
            epoch: group.epoch,
        };
        Some(self.frame(state, group.extent, filled_bytes, kind))
    }

    /// Gives a group its place in the active segment, where it fits.
    pub(crate) fn frame(
        self: &Rc<Self>,
        state: &mut LogState<D>,
        mut extent: Extent,
        filled_bytes: usize,
        kind: GroupKind,
    ) -> GroupWrite<D> {
        let stored = state.stored;
        let active = state.active.as_mut().expect("a running log has an active segment");
        let base_offset = active.writer.point().offset;
        // While nothing of this segment is durable its marks say 0.
        let position = match active.durable.group {
            0 => Position::ZERO,
            _ => active.durable.position,
        };
        // What is durable by the journal alone does not count: the walk finds it elsewhere.
        let durable = DurableMark { offset: stored, position };
        let reserved = active
            .writer
            .frame(&mut extent, filled_bytes, durable)
            .expect("a group that fits, or the first of its segment");
        let file = active.file.clone().expect("a running log has opened its segment");
        let end = GroupEnd {
            segment: active.writer.segment(),
            after: reserved.after,
            epoch: kind.epoch,
            submitted: self.context.clock.now().boottime,
            bytes: reserved.bytes,
            is_small: kind.is_small,
        };
        let after = LogPoint::new(kind.epoch, reserved.after.offset);
        if kind.may_share_sync {
            self.context.storing.begin();
        }
        let mode = if kind.may_share_sync { WriteMode::Durable } else { kind.mode };
        let number = state.in_flight.submit(end, reserved.bytes, mode);
        let extent = extent.freeze();
        let batches = extent.slice(GROUP_HEADER_BYTES..filled_bytes);
        match kind.was_journaled {
            true => state.tail.replace(base_offset, after, batches),
            false => state.tail.push(base_offset, after, batches),
        }
        if state.leading.is_some() {
            self.context.note_news(self);
        }
        if kind.is_small {
            self.context.small_in_flight.set(self.context.small_in_flight.get() + 1);
            self.context.note_short_write();
        }
        let counters = &self.context.counters;
        counters.groups.add(1);
        counters.group_bytes.add(reserved.bytes as u64);
        counters.groups_in_flight.add(1);
        // As if the others were as long as this one.
        let groups = usize::try_from(counters.groups_in_flight.get()).expect("each holds memory");
        self.context.cold_lane.note_append(end.submitted, groups.saturating_mul(reserved.bytes));
        GroupWrite { file, extent, position: reserved.position, number, kind }
    }

    /// Writes a group, on one of the shard's tasks that wait for the device.
    pub(crate) async fn write(self: &Rc<Self>, write: GroupWrite<D>) {
        let GroupWrite { file, extent, position, number, kind } = write;
        let written = file.write(extent, position, kind.mode).await;
        match kind.may_share_sync {
            true => self.complete_store(file, number, kind, written),
            false => self.complete(number, kind, written),
        }
    }
}
