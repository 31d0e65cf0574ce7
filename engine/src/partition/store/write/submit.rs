//! Submits the buffered groups of a partition at the end of a loop iteration: to its active
//! segment, or to the queue for the next journal frame.

use std::rc::Rc;

use super::group::{GroupEnd, GroupKind, GroupWrite};
use super::group_commit::{GROUPS_IN_FLIGHT_MAX, GroupToWrite, write_mode};
use super::route::{DIRECT_BYTES_MIN, Way, choose};
use super::work::WriteWork;
use crate::format::GROUP_HEADER_BYTES;
use crate::io::arena::Extent;
use crate::io::disk::DiskFile;
use crate::io::disk::WriteMode;
use crate::partition::lifecycle::task_flags::Task;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::store::segments::segment_set::Promotion;
use crate::replica::LogPoint;

/// With this many small groups in flight on the shard, epoch markers share an fsync. A failover
/// writes thousands of markers at once (`PROTOCOL.md` 16).
const UNSHARED_MARKERS_MAX: usize = 8;

impl PartitionLog {
    /// Submits every group that is due, and starts any fsync or segment work that is due. Runs at
    /// the end of a loop iteration, after appends and completions.
    pub(crate) fn submit(self: &Rc<Self>) {
        self.tasks.finish(Task::Submit);
        self.note_changed();
        loop {
            let write = self.next_write(&mut self.state.borrow_mut());
            let Some(write) = write else { break };
            self.context.run_write(WriteWork::Group { log: self.clone(), write });
        }
        self.acknowledge_accepted();
        self.sync_if_due();
        self.allocate_if_due();
        self.close_full_segment_if_due();
    }

    /// Frames the next group for a segment, if one is due and a segment has space for it.
    fn next_write(self: &Rc<Self>, state: &mut LogState) -> Option<GroupWrite> {
        if !state.lifecycle.is_running() {
            return None;
        }
        if state.store.segments.is_packed() {
            if !state.store.buffer.is_empty() && self.context.store.journal.borrow().is_ready() {
                self.wait_for_frame(state);
            }
            return None;
        }
        if state.store.segments.promotion() == Promotion::Switching {
            return None;
        }
        let route_inputs = self.route_inputs(state, state.store.buffer.bytes());
        if route_inputs.wants_journal() {
            self.context.create_journal_if_wanted();
        }
        let route = choose(route_inputs);
        let has_journal_only = state.store.journaled.has_journal_only();
        state.store.journaled.end_write_back_if_done(&self.context.store.journal.borrow().frames);
        let wants_write_back = state.wants_write_back() || route == Way::Direct;
        if has_journal_only
            && wants_write_back
            && state.store.in_flight.writing() < GROUPS_IN_FLIGHT_MAX
        {
            let is_awaited =
                state.lifecycle.is_paused() || state.has_waiting() || route == Way::Direct;
            return self.frame_write_back(state, is_awaited);
        }
        match route {
            Way::Direct if self.is_sync_behind(state) => None,
            Way::Direct if !has_journal_only => self.frame_buffered(state),
            Way::Journal => {
                self.wait_for_frame(state);
                None
            }
            Way::Expect => {
                state.pipeline.note_linger_iteration();
                self.context.run_queue.linger(self);
                None
            }
            Way::Direct | Way::Gather => None,
        }
    }

    /// Frames the oldest group in the write buffer.
    fn frame_buffered(self: &Rc<Self>, state: &mut LogState) -> Option<GroupWrite> {
        let filled_bytes = state.store.buffer.oldest_bytes()?;
        let fits =
            state.store.segments.active().is_some_and(|active| active.writer.fits(filled_bytes));
        if !fits && !self.roll_now(state) {
            return None;
        }
        let group = state.store.buffer.take_oldest()?;
        state.store.journaled.end_journaling();
        let is_awaited =
            state.awaits_durable() || group.has_marker || !self.context.may_sync_later();
        let may_share_sync = group.has_marker
            && self.context.store.small_writes.get() >= UNSHARED_MARKERS_MAX
            && self.context.may_sync_later();
        let mode = match state.store.segments.active().filter(|_| may_share_sync) {
            Some(active) => active.shared_sync_mode(filled_bytes),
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

    /// Assigns a group its position in the active segment and records it as in flight. The caller
    /// has checked that it fits.
    pub(in crate::partition::store) fn frame(
        self: &Rc<Self>,
        state: &mut LogState,
        mut extent: Extent,
        filled_bytes: usize,
        kind: GroupKind,
    ) -> GroupWrite {
        let expected = "a running log has an active segment";
        let base_offset = state.store.segments.active().expect(expected).writer.point().offset;
        let reserved = state.store.frame(&mut extent, filled_bytes);
        let active = state.store.segments.active().expect(expected);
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
            self.context.store.write_back.begin();
        }
        let mode = if kind.may_share_sync { WriteMode::Durable } else { kind.mode };
        let number = state.store.in_flight.submit(end, reserved.bytes, mode);
        let extent = extent.freeze();
        let batches = extent.slice(GROUP_HEADER_BYTES..filled_bytes);
        match kind.was_journaled {
            true => state.store.tail.get_mut().replace(base_offset, after, batches),
            false => state.store.tail.get_mut().push(base_offset, after, batches),
        }
        if state.role.is_leader() {
            self.context.schedule_send(self);
        }
        if kind.is_small {
            self.context.store.small_writes.add(1);
            self.context.note_short_write();
        }
        let counters = &self.context.counters;
        counters.groups.add(1);
        counters.group_bytes.add(reserved.bytes as u64);
        counters.groups_in_flight.add(1);
        // Estimates the bytes in flight by assuming that all groups have this size.
        let groups = usize::try_from(counters.groups_in_flight.get())
            .expect("memory bounds the groups in flight");
        self.context.read_queue.note_append(end.submitted, groups.saturating_mul(reserved.bytes));
        GroupWrite { file, extent, position: reserved.position, number, kind }
    }

    /// Writes a group and handles its completion. Runs on one of the shard's write tasks.
    pub(in crate::partition::store) async fn write(self: &Rc<Self>, write: GroupWrite) {
        let GroupWrite { file, extent, position, number, kind } = write;
        let written = file.write(extent, position, kind.mode).await;
        match kind.may_share_sync {
            true => self.complete_write_back(file, number, kind, written),
            false => self.complete(number, kind, written),
        }
    }
}
