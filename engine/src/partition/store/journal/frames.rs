//! Takes the small groups of a shard's partitions into the journal's next frame, and out of the journal to their
//! segments. What goes where is decided in `way.rs`.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use super::backlog::JournaledGroup;
use crate::format::{FrameSequence, GROUP_HEADER_BYTES, JournalMark};
use crate::io::arena::{Extent, SharedExtent};
use crate::io::disk::{Disk, DiskError};
use crate::journal::{
    FRAME_ROOM_LARGE, FrameBuilder, FrameHold, FrameNumber, FramePiece, shorter_frame,
};
use crate::partition::log::{LogContext, LogState, PartitionLog};
use crate::partition::store::segments::open_segment::WrittenSegment;
use crate::partition::store::write::group_commit::{
    GROUP_BYTES_TARGET, GatheredBytes, GroupsInFlight,
};
use crate::partition::store::write::route::{DIRECT_BYTES_MIN, Situation, Way, choose};
use crate::partition::store::write::work::{FrameWrite, Work};
use crate::partition::write::pipeline::AckAt;
use crate::replica::LogPoint;
use crate::resources::{FrameContent, FrameEntry};

/// How long a frame waits for memory before it tries again.
const MEMORY_RETRY_AFTER: Duration = Duration::from_millis(1);

/// What became of a partition's turn to fill the frame.
enum Taken {
    /// The frame has no room for all of it.
    FrameFull,
    /// It has nothing more for the journal; what it has gathered goes another way.
    Done,
}

impl<D: Disk> PartitionLog<D> {
    /// Which way what was gathered goes now.
    fn way(&self, state: &LogState<D>) -> Way {
        choose(self.situation(state))
    }

    pub(in crate::partition::store) fn situation(&self, state: &LogState<D>) -> Situation {
        let context = &self.context;
        let journal = context.store.journal.borrow();
        let own_small = state.store.in_flight.iter().filter(|end| end.is_small).count();
        let others_wait = match self.files.frame_wait_bytes() {
            Some(_) => journal.waiting() > 1,
            None => journal.waiting() > 0,
        };
        Situation {
            gathered: GatheredBytes(state.store.gather.bytes()),
            in_flight: GroupsInFlight(state.store.in_flight.writing()),
            has_journaled: state.store.journaled.has_unstored(),
            must_be_direct: state.lifecycle.is_paused() || state.sequencer.is_beginning_epoch(),
            is_crowded: others_wait
                || context.run_queue.has_other_than(self)
                || context.store.small_writes.get() > own_small
                || journal.frames_in_flight() > 0,
            // Not looked up where it decides nothing: with many partitions that is a miss of the cache.
            is_allocated: !state.store.journaled.has_unstored()
                && state.store.segments.active().is_some_and(WrittenSegment::is_allocated),
            has_journal: journal.is_made(),
            is_expecting: state.pipeline.wants_linger(|| context.clock.now().boottime),
        }
    }

    /// Has the journal's next frame take what was gathered.
    pub(in crate::partition::store) fn wait_for_frame(self: &Rc<Self>, bytes: usize) {
        let mut journal = self.context.store.journal.borrow_mut();
        match self.files.set_frame_wait(Some(bytes)) {
            // Nothing new to look at: who asks again and again would keep the shard awake.
            Some(before) if before == bytes => return,
            Some(before) => journal.wait_on(before, bytes),
            None => journal.wait(Rc::downgrade(self), bytes),
        }
        drop(journal);
        self.context.run_queue.push_journal();
    }

    /// From which frame on the journal may hold what the segments do not.
    pub(in crate::partition::store) fn journal_mark(&self, state: &LogState<D>) -> JournalMark {
        let journal = self.context.store.journal.borrow();
        let from = state.store.journaled.first().unwrap_or(journal.next_sequence());
        JournalMark { journal: journal.id(), from }
    }

    /// Copies what was gathered into a frame, group by group.
    fn fill(self: &Rc<Self>, frame: &mut FrameBuilder<FrameContent<PartitionLog<D>>>) -> Taken {
        let mut state = self.state.borrow_mut();
        if !state.lifecycle.is_running() {
            return Taken::Done;
        }
        while self.way(&state) == Way::Journal {
            let Some(bytes) = state.store.gather.oldest_bytes() else { return Taken::Done };
            if !frame.fits(bytes - GROUP_HEADER_BYTES) {
                return Taken::FrameFull;
            }
            let group = state.store.gather.take_oldest().expect("it has bytes");
            let batches = &group.extent.as_slice()[GROUP_HEADER_BYTES..group.filled_bytes];
            let base_offset = group.base_offset;
            let piece =
                FrameEntry { base_offset, next_offset: group.next_offset, epoch: group.epoch };
            frame.push(self.id, base_offset, batches, (Rc::downgrade(self), piece));
        }
        Taken::Done
    }

    fn note_journaled(self: &Rc<Self>, piece: FrameEntry, batches: SharedExtent, frame: FrameHold) {
        let FrameEntry { base_offset, next_offset, epoch } = piece;
        let mut state = self.state.borrow_mut();
        state.store.tail.push(base_offset, LogPoint::new(epoch, next_offset), batches.clone());
        if state.role.is_leader() {
            self.context.note_news(self);
        }
        state.store.journaled.push(JournaledGroup {
            base_offset,
            next_offset,
            epoch,
            batches,
            frame,
        });
    }

    /// Tells whether a frame up to `sequence` has something of this log that is in no segment and not on its way there.
    pub(super) fn has_unstored_up_to(&self, sequence: FrameSequence) -> bool {
        let state = self.state.borrow();
        state.store.journaled.first_unstored().is_some_and(|first| first <= sequence)
    }

    /// Has the groups in the journal written to segments. Returns whether all of them are on their way.
    pub(in crate::partition::store) fn store(self: &Rc<Self>) -> bool {
        self.state.borrow_mut().store.journaled.want_write_back();
        self.submit();
        let state = self.state.borrow();
        state.lifecycle.is_stopped() || !state.store.journaled.has_unstored()
    }
}

impl<D: Disk> LogState<D> {
    /// Tells whether all that the log was given is in the journal and may stay there: then it has nothing to submit.
    pub(in crate::partition::store) fn is_at_rest(&self) -> bool {
        self.store.gather.is_empty()
            && self.store.in_flight.is_empty()
            && self.pipeline.acks(AckAt::Accepted) == 0
            && !self.wants_store()
    }

    /// Tells whether its groups in the journal are to go to a segment now.
    pub(in crate::partition::store) fn wants_store(&self) -> bool {
        self.store.journaled.is_write_back_due() || self.lifecycle.is_paused() || self.has_waiting()
    }
}

impl<D: Disk> LogContext<D> {
    /// Submits the frames that may go now, and has old ones written to segments. Called at the end of a turn.
    pub(crate) fn pump_journal(self: &Rc<Self>) {
        if !self.run_queue.pop_journal() {
            return;
        }
        self.store.journal.borrow_mut().reclaim();
        self.store_if_due();
        if self.sync_stored_if_due() {
            self.store_if_due();
        }
        while self.submit_frame() {}
        let memory = self.store.journal.borrow().memory_bytes();
        self.counters.journal_memory_bytes.set(memory as u64);
    }

    /// Schedules the journal if partitions wait for a frame or it needs write-back.
    pub(crate) fn resume_store(&self) {
        let journal = self.store.journal.borrow();
        if journal.waiting() > 0 || journal.wants_room() {
            self.run_queue.push_journal();
        }
    }

    /// Fills and submits one frame if it may go.
    fn submit_frame(self: &Rc<Self>) -> bool {
        let is_frozen = {
            let journal = self.store.journal.borrow();
            journal.waiting() > 0 && !journal.is_made()
        };
        if is_frozen {
            self.send_waiting_elsewhere();
            return false;
        }
        let Some(room) = self.store.journal.borrow().frame_room_due() else { return false };
        if self.store.journal.lingers(GROUP_BYTES_TARGET, || self.clock.now().boottime) {
            self.run_queue.linger_journal();
            return false;
        }
        let Some(extent) = self.allocate_for_frame(room) else {
            self.pump_later();
            return false;
        };
        let (mut frame, mut elsewhere) = self.store.journal.begin_frame(extent);
        loop {
            let waiting = self.store.journal.borrow_mut().take_waiting(|owner| {
                owner.upgrade().and_then(|log| log.files.frame_wait_bytes()).unwrap_or(0)
            });
            let Some(owner) = waiting else { break };
            let Some(log) = owner.upgrade() else { continue };
            log.files.set_frame_wait(None);
            match log.fill(&mut frame) {
                Taken::FrameFull => {
                    let bytes = log.state.borrow().store.gather.bytes();
                    log.files.set_frame_wait(Some(bytes));
                    self.store.journal.borrow_mut().put_back(owner, bytes);
                    // It has more than it was noted with; the next frame has room for that.
                    self.run_queue.push_journal();
                    break;
                }
                Taken::Done => elsewhere.push(log),
            }
        }
        let is_filled = !frame.is_empty();
        if is_filled {
            self.write_frame(frame);
        }
        for log in elsewhere.drain(..) {
            // Something may have come that goes another way, or a change may wait for the log to be empty.
            let has_more = !log.state.borrow().store.gather.is_empty();
            if has_more {
                log.submit();
            }
        }
        self.store.journal.reuse_visited(elsewhere);
        is_filled
    }

    /// Lends memory for a frame. Where it lies in pieces, a shorter frame will do: the rest waits for the next one.
    fn allocate_for_frame(&self, mut room: usize) -> Option<Extent> {
        loop {
            let lent = self.memory.allocate(room);
            if lent.is_some() || room <= FRAME_ROOM_LARGE {
                return lent;
            }
            room = shorter_frame(room);
        }
    }

    fn write_frame(self: &Rc<Self>, frame: FrameBuilder<FrameContent<PartitionLog<D>>>) {
        let now = self.clock.now().boottime;
        let sealed = self.store.journal.borrow_mut().seal(frame, now);
        self.cold_lane.note_append(now, sealed.bytes.len());
        if sealed.bytes.len() < DIRECT_BYTES_MIN {
            self.note_short_write();
        }
        let counters = &self.counters;
        counters.journal_frames.add(1);
        counters.journal_groups.add(sealed.pieces.len() as u64);
        counters.journal_bytes.add(sealed.bytes.len() as u64);
        let mut pieces = sealed.pieces;
        for FramePiece { owner: (owner, piece), range, .. } in pieces.drain(..) {
            let log = owner.upgrade().expect("the shard keeps its partitions");
            log.note_journaled(piece, sealed.bytes.slice(range), sealed.hold.clone());
        }
        self.store.journal.reuse_pieces(pieces);
        let (file, bytes, position) = (sealed.file, sealed.bytes, sealed.position);
        let write = FrameWrite { file, bytes, position, number: sealed.number };
        self.carry_out(Work::Frame(write));
    }

    /// Takes the completion of a frame.
    pub(in crate::partition::store) fn complete_frame(
        self: &Rc<Self>,
        number: FrameNumber,
        written: Result<(), DiskError>,
    ) {
        if let Err(error) = written {
            // What is in the journal concerns every partition of the shard.
            let error = Arc::new(error);
            tracing::error!(%error, "the journal has failed: all partitions of its shard stop");
            self.store.journal.borrow_mut().fail();
            for log in self.members.all() {
                log.stop(error.clone());
            }
            return;
        }
        self.store.journal.complete(
            number,
            self.clock.now().boottime,
            PartitionLog::advance_by_journal,
        );
        self.run_queue.push_journal();
    }

    /// Has those who wait for a frame write to their segments: there is no journal any more.
    fn send_waiting_elsewhere(&self) {
        loop {
            let waiting = self.store.journal.borrow_mut().take_waiting(|owner| {
                owner.upgrade().and_then(|log| log.files.frame_wait_bytes()).unwrap_or(0)
            });
            let Some(owner) = waiting else { return };
            if let Some(log) = owner.upgrade() {
                log.files.set_frame_wait(None);
                log.submit();
            }
        }
    }

    /// Looks after the journal again when memory may have come back.
    fn pump_later(self: &Rc<Self>) {
        let context = self.clone();
        self.runtime.spawn(Box::pin(async move {
            context.runtime.sleep(MEMORY_RETRY_AFTER).await;
            context.run_queue.push_journal();
        }));
    }
}
