//! Puts a partition's batches into the open journal frame. The write route decides which do.
//!
//! A slow partition's small batch is written straight into the frame. Everything else collects in
//! the write buffer first, because it may grow into a group that goes directly to its segment.

use std::rc::Rc;

use palisade_engine_format::id::BLOCK_BYTES;
use palisade_engine_format::{GROUP_HEADER_BYTES, JournalMark};

use crate::listener::{Demand, StoreEvent};
use crate::log::StoredLog;
use crate::log::segment_set::open_segment::WritableSegment;
use crate::log::state::StoredState;
use crate::log::waits::Wait;
use crate::log::write::buffer::BufferedGroup;
use crate::log::write::group_commit::{GatheredBytes, GroupsInFlight};
use crate::log::write::route::{DIRECT_BYTES_MIN, Route, RouteInputs, choose};
use crate::parts::journal::{EntrySpan, LONG_ENTRY_BYTES_MIN};

/// The largest batch that skips the write buffer. A few larger ones make a direct group.
const UNBUFFERED_BYTES_MAX: usize = 4 << 10;

/// The result of copying one partition's write buffer into the open frame.
pub(super) enum FillOutcome {
    /// The frame has no space for the partition's next group.
    FrameFull,
    /// The partition has nothing more for the journal. Any remaining groups take another route.
    Done,
}

impl StoredLog {
    /// The inputs of the write route for a group of `bytes`.
    pub(crate) fn route_inputs(&self, state: &StoredState, bytes: usize) -> RouteInputs {
        let store = &self.store;
        let journal = store.journal.borrow();
        let has_journaled = state.journaled.has_journal_only();
        let own_small = || state.in_flight.iter().filter(|end| end.is_small).count();
        let is_crowded = journal.frames.in_flight() > 0
            || journal.pending() > usize::from(state.journaled.queued_bytes().is_some())
            || store.run_queue.has_other_than(self)
            || store.small_writes.get() > own_small();
        // With many partitions these lookups miss the CPU cache, and cannot change the route.
        let is_alone = !has_journaled && !is_crowded;
        let is_unjournaled = bytes == 0 || bytes >= DIRECT_BYTES_MIN;
        RouteInputs {
            gathered: GatheredBytes(bytes),
            in_flight: GroupsInFlight(state.in_flight.writing()),
            has_journaled,
            must_be_direct: self.lifecycle.is_paused() || self.offsets.is_beginning_epoch(),
            is_crowded,
            is_allocated: is_alone
                && state.segments.active().is_some_and(WritableSegment::is_allocated),
            has_journal: journal.is_ready()
                && (is_unjournaled
                    || (store.journal.queue.is_open() && journal.has_space_for(bytes))),
            is_expecting: is_alone
                && state.linger.should_linger(
                    || self.demand().durable_waiters,
                    || store.env.clock.now().boottime,
                ),
        }
    }

    /// Makes room in the open frame for a batch that may skip the write buffer: the first one of
    /// this frame, in a partition whose last group was journaled, or any batch of a packed
    /// partition. Returns whether it may.
    #[inline]
    pub(crate) fn reserve_in_frame(&self, state: &StoredState, batch_bytes: usize) -> bool {
        let store = &self.store;
        if state.segments.is_packed() {
            return state.buffer.is_empty() && store.make_room_in_frame(batch_bytes);
        }
        state.journaled.is_journaling()
            && batch_bytes <= UNBUFFERED_BYTES_MAX
            && state.buffer.is_empty()
            && !state.journaled.is_write_back_due()
            && !state.journaled.is_in_open_frame(&store.journal.borrow().frames)
            && !store.env.is_closing()
            && choose(self.route_inputs(state, batch_bytes)) == Route::Journal
            && store.make_room_in_frame(batch_bytes)
    }

    /// Adds a batch after [`reserve_in_frame`](Self::reserve_in_frame), which `write` fills in.
    #[inline]
    pub(crate) fn push_to_frame(
        self: &Rc<Self>,
        state: &mut StoredState,
        span: EntrySpan,
        bytes: usize,
        write: impl FnOnce(&mut [u8]),
    ) {
        let before = state.journaled.journal_only_bytes();
        let is_packed = state.segments.is_packed();
        self.push_entry(state, span, bytes, write);
        self.store.run_queue.push_journal();
        // Segments are planned in blocks, so nothing new is due before a block has filled.
        let has_filled_block = before / BLOCK_BYTES != (before + bytes) / BLOCK_BYTES;
        if has_filled_block && !is_packed {
            self.schedule_submit();
        } else if has_filled_block || before == 0 {
            self.notify(if is_packed { StoreEvent::Grown } else { StoreEvent::Changed });
        }
    }

    fn push_entry(
        self: &Rc<Self>,
        state: &mut StoredState,
        span: EntrySpan,
        bytes: usize,
        write: impl FnOnce(&mut [u8]),
    ) {
        let journal = &self.store.journal;
        let owner = (self.id, Rc::downgrade(self));
        state.journaled.push(&mut journal.borrow_mut().frames, owner, span, bytes, write);
        if bytes >= LONG_ENTRY_BYTES_MIN && state.segments.is_packed() {
            journal.borrow_mut().bulk.note_long_entry(bytes);
        }
        if self.is_replicating.get() {
            journal.add_leader(self);
        }
    }

    /// Asks the store for space for a batch that has to wait.
    pub fn want_space(self: &Rc<Self>, batch_bytes: usize) {
        self.want_space_given(batch_bytes, self.store.has_pack_space());
    }

    /// Like [`want_space`](Self::want_space), for a batch that may or may not be packed.
    pub(crate) fn want_space_given(self: &Rc<Self>, batch_bytes: usize, has_pack_space: bool) {
        self.state.borrow_mut().segments.want_space(batch_bytes);
        let state = self.state.borrow();
        let store = &self.store;
        if !state.is_packed() || !store.fits_in_journal(batch_bytes) {
            return;
        }
        if !has_pack_space {
            // Without a journal, the log needs space for a segment file instead.
            if self.lifecycle.is_running() && store.journal.borrow().is_ready() {
                self.reject_until_packs_have_space();
            }
            return;
        }
        if self.needs_packed_roll(&state) {
            self.waits.begin(Wait::PackedRoll);
            return self.request_flush_if_durable(&state);
        }
        let journal = store.journal.borrow();
        if journal.is_ready() && !store.can_journal(batch_bytes) {
            self.queue_for_journal(batch_bytes);
        }
    }

    /// Has the log resumed when the journal has space for the batch and for all that came earlier.
    pub(crate) fn queue_for_journal(self: &Rc<Self>, batch_bytes: usize) {
        if self.waits.begin(Wait::Journal) {
            self.store.journal.queue.push(self, batch_bytes);
            self.store.run_queue.push_journal();
        }
    }

    /// Continues a log that has left the journal's queue.
    pub(crate) fn end_journal_wait(self: &Rc<Self>) {
        self.waits.end(Wait::Journal);
        self.resume();
    }

    /// Counts the write buffer of a packed partition against the journal's space, before the next
    /// batch of any partition is admitted.
    pub(crate) fn claim_journal_space(self: &Rc<Self>, state: &mut StoredState) {
        if state.is_packed() && !state.buffer.is_empty() {
            self.wait_for_frame(state);
        }
    }

    /// Queues the partition's write buffer for the journal's next frame.
    pub(crate) fn wait_for_frame(self: &Rc<Self>, state: &mut StoredState) {
        let bytes = state.buffer.bytes();
        let mut journal = self.store.journal.borrow_mut();
        match state.journaled.set_queued(bytes) {
            // Nothing has changed. Marking the journal dirty again would keep the shard from
            // parking.
            Some(before) if before == bytes => return,
            Some(before) => journal.resize_waiting(before, bytes),
            None => journal.wait(Rc::downgrade(self), bytes),
        }
        drop(journal);
        self.store.run_queue.push_journal();
    }

    /// Copies the buffered groups into the open frame, as long as they are routed to the journal.
    pub(super) fn fill_frame(self: &Rc<Self>) -> FillOutcome {
        let state = &mut *self.state.borrow_mut();
        let journal = &self.store.journal;
        // Only the frame's room counts here. The journal's space was checked when the partition was
        // queued, and the partitions queued since then must not take it away.
        let is_routed_here = |state: &StoredState| {
            let inputs = self.route_inputs(state, state.buffer.bytes());
            choose(RouteInputs { has_journal: true, ..inputs }) == Route::Journal
        };
        while let Some(bytes) = state.buffer.oldest_bytes()
            && self.lifecycle.is_running()
            && (state.segments.is_packed() || is_routed_here(state))
        {
            if !journal.borrow().frames.has_room(bytes - GROUP_HEADER_BYTES) {
                let bytes = state.buffer.bytes();
                state.journaled.set_queued(bytes);
                journal.borrow_mut().put_back(Rc::downgrade(self), bytes);
                return FillOutcome::FrameFull;
            }
            let group = state.buffer.take_oldest().expect("the write buffer is not empty");
            let batches = &group.extent.as_slice()[GROUP_HEADER_BYTES..group.filled_bytes];
            let base_offset = group.base_offset;
            let next_offset = group.next_offset;
            let span = EntrySpan { base_offset, next_offset, epoch: group.epoch };
            self.push_entry(state, span, batches.len(), |target| target.copy_from_slice(batches));
        }
        FillOutcome::Done
    }

    /// The size of the oldest buffered group, if it can become a frame of its own.
    pub(super) fn packed_group_bytes(&self) -> Option<usize> {
        let state = self.state.borrow();
        let may_write = state.is_packed() && self.lifecycle.is_running();
        state.buffer.oldest_bytes().filter(|_| may_write)
    }

    /// Makes the buffer of the oldest group the open frame, which must be empty.
    pub(super) fn open_own_frame(self: &Rc<Self>) {
        let state = &mut *self.state.borrow_mut();
        let BufferedGroup { extent, filled_bytes, base_offset, next_offset, epoch, .. } =
            state.buffer.take_oldest().expect("the log has a group");
        self.store.journal.borrow_mut().frames.open.adopt(extent, filled_bytes);
        let span = EntrySpan { base_offset, next_offset, epoch };
        self.push_entry(state, span, filled_bytes - GROUP_HEADER_BYTES, |_| {});
        self.claim_journal_space(state);
    }

    /// The first journal frame that may hold batches missing from the segments.
    pub(crate) fn journal_mark(&self, state: &StoredState) -> JournalMark {
        self.store.journal.borrow().mark(state.journaled.first())
    }

    /// Returns whether the log has nothing to submit: all its pending batches are in the journal,
    /// and no write-back is due.
    pub(crate) fn has_nothing_to_submit(&self, state: &StoredState, demand: &Demand) -> bool {
        state.buffer.is_empty()
            && state.in_flight.is_empty()
            && !demand.awaits_submit
            && !self.wants_write_back(state, demand)
    }

    /// Returns whether the journal-only entries should be written back now.
    pub(crate) fn wants_write_back(&self, state: &StoredState, demand: &Demand) -> bool {
        let is_due = state.journaled.is_write_back_due() || self.lifecycle.is_paused();
        (is_due && !state.segments.is_packed()) || demand.has_waiting
    }
}
