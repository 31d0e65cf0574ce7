//! Submits the buffered groups of a partition at the end of a loop iteration: to its active
//! segment, or to the queue for the next journal frame.

use std::rc::Rc;

use palisade_engine_format::{GROUP_HEADER_BYTES, LogPoint};
use palisade_engine_io::arena::Extent;
use palisade_engine_io::disk::{DiskFile, WriteMode};

use super::group::{GroupEnd, GroupKind, GroupWrite};
use super::group_commit::{GROUPS_IN_FLIGHT_MAX, GroupToWrite, write_mode};
use super::route::{DIRECT_BYTES_MIN, Route, choose};
use super::work::WriteWork;
use crate::listener::{Demand, StoreEvent};
use crate::log::StoredLog;
use crate::log::segment_set::state::Promotion;
use crate::log::state::StoredState;

/// With this many small groups in flight on the shard, epoch markers share an fsync. A failover
/// writes thousands of markers at once (`PROTOCOL.md` 16).
const UNSHARED_MARKERS_MAX: usize = 8;

impl StoredLog {
    /// Schedules a submit for the end of this loop iteration.
    #[inline]
    pub fn schedule_submit(self: &Rc<Self>) {
        if !self.is_submit_scheduled.replace(true) {
            self.store.run_queue.push(self);
        }
    }

    /// Submits every group that is due, and starts any fsync or segment work that is due. Runs at
    /// the end of a loop iteration, after appends and completions.
    pub(crate) fn submit(self: &Rc<Self>) {
        self.is_submit_scheduled.set(false);
        let demand = &self.demand();
        loop {
            let write = self.next_write(&mut self.state.borrow_mut(), demand);
            let Some(write) = write else { break };
            self.store.run_write(WriteWork::Group { log: self.clone(), write });
        }
        self.notify(StoreEvent::Submitted);
        self.sync_if_due(demand);
        self.allocate_if_due(demand);
        self.close_full_segment_if_due();
    }

    /// Frames the next group for a segment, if one is due and a segment has space for it.
    fn next_write(self: &Rc<Self>, state: &mut StoredState, demand: &Demand) -> Option<GroupWrite> {
        if !self.lifecycle.is_running() {
            return None;
        }
        if state.segments.is_packed() {
            if !state.buffer.is_empty() && self.store.journal.borrow().is_ready() {
                self.wait_for_frame(state);
            }
            return None;
        }
        if state.segments.promotion() == Promotion::Switching {
            return None;
        }
        let route_inputs = self.route_inputs(state, state.buffer.bytes());
        if route_inputs.wants_journal() {
            self.store.create_journal_if_wanted();
        }
        let route = choose(route_inputs);
        let has_journal_only = state.journaled.has_journal_only();
        state.journaled.end_write_back_if_done(&self.store.journal.borrow().frames);
        let wants_write_back = self.wants_write_back(state, demand) || route == Route::Direct;
        if has_journal_only && wants_write_back && state.in_flight.writing() < GROUPS_IN_FLIGHT_MAX
        {
            let is_awaited =
                self.lifecycle.is_paused() || demand.has_waiting || route == Route::Direct;
            return self.frame_write_back(state, is_awaited);
        }
        match route {
            Route::Direct if self.is_sync_behind(state) => None,
            Route::Direct if !has_journal_only => self.frame_buffered(state, demand),
            Route::Journal => {
                self.wait_for_frame(state);
                None
            }
            Route::Expect => {
                state.linger.note_iteration();
                self.store.run_queue.linger(self);
                None
            }
            Route::Direct | Route::Gather => None,
        }
    }

    /// Frames the oldest group in the write buffer.
    fn frame_buffered(
        self: &Rc<Self>,
        state: &mut StoredState,
        demand: &Demand,
    ) -> Option<GroupWrite> {
        let filled_bytes = state.buffer.oldest_bytes()?;
        let fits = state.segments.active().is_some_and(|active| active.writer.fits(filled_bytes));
        if !fits && !self.roll_now(state) {
            return None;
        }
        let group = state.buffer.take_oldest()?;
        state.journaled.end_journaling();
        let is_awaited =
            self.awaits_durable(state, demand) || group.has_marker || !self.store.may_sync_later();
        let may_share_sync = group.has_marker
            && self.store.small_writes.get() >= UNSHARED_MARKERS_MAX
            && self.store.may_sync_later();
        let mode = match state.segments.active().filter(|_| may_share_sync) {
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
    pub(crate) fn frame(
        self: &Rc<Self>,
        state: &mut StoredState,
        mut extent: Extent,
        filled_bytes: usize,
        kind: GroupKind,
    ) -> GroupWrite {
        let expected = "a running log has an active segment";
        let base_offset = state.segments.active().expect(expected).writer.point().offset;
        let reserved = state.frame(&mut extent, filled_bytes);
        let active = state.segments.active().expect(expected);
        let file = active.file.clone().expect("a running log has opened its segment");
        let end = GroupEnd {
            segment: active.writer.segment(),
            after: reserved.after,
            epoch: kind.epoch,
            submitted: self.store.env.clock.now().boottime,
            bytes: reserved.bytes,
            is_small: kind.is_small,
        };
        let after = LogPoint::new(kind.epoch, reserved.after.offset);
        if kind.may_share_sync {
            self.store.write_back.begin();
        }
        let mode = if kind.may_share_sync { WriteMode::Durable } else { kind.mode };
        let number = state.in_flight.submit(end, reserved.bytes, mode);
        let extent = extent.freeze();
        let batches = extent.slice(GROUP_HEADER_BYTES..filled_bytes);
        if kind.was_journaled {
            state.tail.get_mut().replace(base_offset, after, batches)
        } else {
            state.tail.get_mut().push(base_offset, after, batches)
        }
        if self.is_replicating.get() {
            self.notify(StoreEvent::Cached);
        }
        if kind.is_small {
            self.store.small_writes.add(1);
            self.store.note_short_write(end.submitted);
        }
        let counters = &self.store.env.counters;
        counters.groups.add(1);
        counters.group_bytes.add(reserved.bytes as u64);
        counters.groups_in_flight.add(1);
        self.store.env.gate.note_append(end.submitted);
        GroupWrite { file, extent, position: reserved.position, number, kind }
    }

    /// Writes a group and handles its completion. Runs on one of the shard's write tasks.
    pub(crate) async fn write(self: &Rc<Self>, write: GroupWrite) {
        let GroupWrite { file, extent, position, number, kind } = write;
        let written = file.write(extent, position, kind.mode).await;
        if kind.may_share_sync {
            self.complete_write_back(file, number, kind, written)
        } else {
            self.complete(number, kind, written)
        }
    }
}
