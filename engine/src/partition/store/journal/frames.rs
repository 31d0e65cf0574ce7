//! Packs the small groups of a shard's partitions into journal frames, so that they share one
//! synchronous write, and triggers their write-back. The write route decides which groups come
//! here.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use super::backlog::JournaledGroup;
use crate::format::{FrameSequence, GROUP_HEADER_BYTES, JournalMark};
use crate::io::arena::{Extent, SharedExtent};
use crate::io::disk::{Disk, DiskError};
use crate::journal::{
    FRAME_BYTES_LARGE, FrameBuilder, FrameChunk, FrameHold, FrameNumber, shorter_frame,
};
use crate::partition::log::{LogContext, LogState, PartitionLog};
use crate::partition::store::segments::open_segment::WritableSegment;
use crate::partition::store::write::group_commit::{
    GROUP_BYTES_TARGET, GatheredBytes, GroupsInFlight,
};
use crate::partition::store::write::route::{DIRECT_BYTES_MIN, Situation, Way, choose};
use crate::partition::store::write::work::{FrameWrite, WriteWork};
use crate::partition::write::pipeline::AckAt;
use crate::replica::LogPoint;
use crate::resources::{FrameContent, FrameEntry};

/// How long a frame waits for memory before it tries again.
const MEMORY_RETRY_AFTER: Duration = Duration::from_millis(1);

/// The result of copying one partition's groups into a frame.
enum FillOutcome {
    /// The frame has no space for the partition's next group.
    FrameFull,
    /// The partition has nothing more for the journal. Any remaining groups take another route.
    Done,
}

impl<D: Disk> PartitionLog<D> {
    /// Returns the route that the write buffer takes now.
    fn route(&self, state: &LogState<D>) -> Way {
        choose(self.route_inputs(state))
    }

    pub(in crate::partition::store) fn route_inputs(&self, state: &LogState<D>) -> Situation {
        let context = &self.context;
        let journal = context.store.journal.borrow();
        let own_small = state.store.in_flight.iter().filter(|end| end.is_small).count();
        let others_wait = match self.files.frame_wait_bytes() {
            Some(_) => journal.waiting() > 1,
            None => journal.waiting() > 0,
        };
        Situation {
            gathered: GatheredBytes(state.store.buffer.bytes()),
            in_flight: GroupsInFlight(state.store.in_flight.writing()),
            has_journaled: state.store.journaled.has_journal_only(),
            must_be_direct: state.lifecycle.is_paused() || state.sequencer.is_beginning_epoch(),
            is_crowded: others_wait
                || context.run_queue.has_other_than(self)
                || context.store.small_writes.get() > own_small
                || journal.frames_in_flight() > 0,
            // Skip the lookup when it cannot change the route: with many partitions it is a CPU
            // cache miss.
            is_allocated: !state.store.journaled.has_journal_only()
                && state.store.segments.active().is_some_and(WritableSegment::is_allocated),
            has_journal: journal.is_ready(),
            is_expecting: state.pipeline.wants_linger(|| context.clock.now().boottime),
        }
    }

    /// Queues the partition, with `bytes` buffered, for the journal's next frame.
    pub(in crate::partition::store) fn wait_for_frame(self: &Rc<Self>, bytes: usize) {
        let mut journal = self.context.store.journal.borrow_mut();
        match self.files.set_frame_wait(Some(bytes)) {
            // Nothing has changed. Marking the journal dirty again would keep the shard from
            // parking.
            Some(before) if before == bytes => return,
            Some(before) => journal.resize_waiting(before, bytes),
            None => journal.wait(Rc::downgrade(self), bytes),
        }
        drop(journal);
        self.context.run_queue.push_journal();
    }

    /// The first journal frame that may hold groups missing from the segments.
    pub(in crate::partition::store) fn journal_mark(&self, state: &LogState<D>) -> JournalMark {
        let journal = self.context.store.journal.borrow();
        let from = state.store.journaled.first().unwrap_or(journal.next_sequence());
        JournalMark { journal: journal.id(), from }
    }

    /// Copies the buffered groups into a frame, as long as they are routed to the journal.
    fn fill(
        self: &Rc<Self>,
        frame: &mut FrameBuilder<FrameContent<PartitionLog<D>>>,
    ) -> FillOutcome {
        let mut state = self.state.borrow_mut();
        if !state.lifecycle.is_running() {
            return FillOutcome::Done;
        }
        while self.route(&state) == Way::Journal {
            let Some(bytes) = state.store.buffer.oldest_bytes() else { return FillOutcome::Done };
            if !frame.fits(bytes - GROUP_HEADER_BYTES) {
                return FillOutcome::FrameFull;
            }
            let group = state.store.buffer.take_oldest().expect("the write buffer is not empty");
            let batches = &group.extent.as_slice()[GROUP_HEADER_BYTES..group.filled_bytes];
            let base_offset = group.base_offset;
            let entry =
                FrameEntry { base_offset, next_offset: group.next_offset, epoch: group.epoch };
            frame.push(self.id, base_offset, batches, (Rc::downgrade(self), entry));
        }
        FillOutcome::Done
    }

    fn record_journaled(
        self: &Rc<Self>,
        entry: FrameEntry,
        batches: SharedExtent,
        frame: FrameHold,
    ) {
        let FrameEntry { base_offset, next_offset, epoch } = entry;
        let mut state = self.state.borrow_mut();
        state.store.tail.push(base_offset, LogPoint::new(epoch, next_offset), batches.clone());
        if state.role.is_leader() {
            self.context.schedule_send(self);
        }
        state.store.journaled.push(JournaledGroup {
            base_offset,
            next_offset,
            epoch,
            batches,
            frame,
        });
    }

    /// Returns whether this log has a journal-only group in a frame up to `sequence`.
    pub(super) fn has_journal_only_up_to(&self, sequence: FrameSequence) -> bool {
        let state = self.state.borrow();
        state.store.journaled.first_journal_only().is_some_and(|first| first <= sequence)
    }

    /// Starts write-back of this log's journaled groups. Returns whether it has started for all of
    /// them.
    pub(in crate::partition::store) fn start_write_back(self: &Rc<Self>) -> bool {
        self.state.borrow_mut().store.journaled.want_write_back();
        self.submit();
        let state = self.state.borrow();
        state.lifecycle.is_stopped() || !state.store.journaled.has_journal_only()
    }
}

impl<D: Disk> LogState<D> {
    /// Returns whether the log has nothing to submit: all its pending groups are in the journal,
    /// and no write-back is due.
    pub(in crate::partition::store) fn has_nothing_to_submit(&self) -> bool {
        self.store.buffer.is_empty()
            && self.store.in_flight.is_empty()
            && self.pipeline.acks(AckAt::Accepted) == 0
            && !self.wants_write_back()
    }

    /// Returns whether the journaled groups should be written back now.
    pub(in crate::partition::store) fn wants_write_back(&self) -> bool {
        self.store.journaled.is_write_back_due() || self.lifecycle.is_paused() || self.has_waiting()
    }
}

impl<D: Disk> LogContext<D> {
    /// Starts any write-back that is due and submits the frames that are ready. Called at the end
    /// of a loop iteration.
    pub(crate) fn pump_journal(self: &Rc<Self>) {
        if !self.run_queue.pop_journal() {
            return;
        }
        self.store.journal.borrow_mut().reclaim();
        self.write_back_if_due();
        if self.sync_write_back_if_due() {
            self.write_back_if_due();
        }
        while self.submit_frame() {}
        let memory = self.store.journal.borrow().memory_bytes();
        self.counters.journal_memory_bytes.set(memory as u64);
    }

    /// Schedules the journal if partitions wait for a frame or it needs write-back.
    pub(crate) fn resume_store(&self) {
        let journal = self.store.journal.borrow();
        if journal.waiting() > 0 || journal.needs_write_back() {
            self.run_queue.push_journal();
        }
    }

    /// Fills and submits one frame, if one is due. Returns whether it did.
    fn submit_frame(self: &Rc<Self>) -> bool {
        let is_frozen = {
            let journal = self.store.journal.borrow();
            journal.waiting() > 0 && !journal.is_ready()
        };
        if is_frozen {
            self.reroute_waiting();
            return false;
        }
        let Some(buffer_bytes) = self.store.journal.borrow().next_frame_bytes() else {
            return false;
        };
        if self.store.journal.lingers(GROUP_BYTES_TARGET, || self.clock.now().boottime) {
            self.run_queue.linger_journal();
            return false;
        }
        let Some(extent) = self.allocate_for_frame(buffer_bytes) else {
            self.retry_journal_later();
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
                FillOutcome::FrameFull => {
                    let bytes = log.state.borrow().store.buffer.bytes();
                    log.files.set_frame_wait(Some(bytes));
                    self.store.journal.borrow_mut().put_back(owner, bytes);
                    // The partition has buffered more since it was queued. The next frame is sized
                    // for that.
                    self.run_queue.push_journal();
                    break;
                }
                FillOutcome::Done => elsewhere.push(log),
            }
        }
        let is_filled = !frame.is_empty();
        if is_filled {
            self.write_frame(frame);
        }
        for log in elsewhere.drain(..) {
            // New groups may need another route, or a change may be waiting for the log to drain.
            let has_more = !log.state.borrow().store.buffer.is_empty();
            if has_more {
                log.submit();
            }
        }
        self.store.journal.reuse_visited(elsewhere);
        is_filled
    }

    /// Allocates a frame buffer. If the arena is fragmented, falls back to a smaller frame and
    /// leaves the rest for the next one.
    fn allocate_for_frame(&self, mut buffer_bytes: usize) -> Option<Extent> {
        loop {
            let buffer = self.memory.allocate(buffer_bytes);
            if buffer.is_some() || buffer_bytes <= FRAME_BYTES_LARGE {
                return buffer;
            }
            buffer_bytes = shorter_frame(buffer_bytes);
        }
    }

    fn write_frame(self: &Rc<Self>, frame: FrameBuilder<FrameContent<PartitionLog<D>>>) {
        let now = self.clock.now().boottime;
        let sealed = self.store.journal.borrow_mut().seal(frame, now);
        self.read_queue.note_append(now, sealed.bytes.len());
        if sealed.bytes.len() < DIRECT_BYTES_MIN {
            self.note_short_write();
        }
        let counters = &self.counters;
        counters.journal_frames.add(1);
        counters.journal_groups.add(sealed.chunks.len() as u64);
        counters.journal_bytes.add(sealed.bytes.len() as u64);
        let mut chunks = sealed.chunks;
        for FrameChunk { owner: (owner, entry), range, .. } in chunks.drain(..) {
            let log = owner.upgrade().expect("the shard keeps its partitions");
            log.record_journaled(entry, sealed.bytes.slice(range), sealed.hold.clone());
        }
        self.store.journal.reuse_chunks(chunks);
        let (file, bytes, position) = (sealed.file, sealed.bytes, sealed.position);
        let write = FrameWrite { file, bytes, position, number: sealed.number };
        self.run_write(WriteWork::Frame(write));
    }

    /// Handles the completion of a frame's write: commits and acknowledges in each partition that
    /// has a group in it.
    pub(in crate::partition::store) fn complete_frame(
        self: &Rc<Self>,
        number: FrameNumber,
        written: Result<(), DiskError>,
    ) {
        if let Err(error) = written {
            // The journal is shared, so its failure stops every partition of the shard.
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
            PartitionLog::complete_journal_frame,
        );
        self.run_queue.push_journal();
    }

    /// Sends the partitions that are queued for a frame to their own segments, because the journal
    /// is no longer usable.
    fn reroute_waiting(&self) {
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

    /// Schedules a retry after a failed frame allocation.
    fn retry_journal_later(self: &Rc<Self>) {
        let context = self.clone();
        self.runtime.spawn(Box::pin(async move {
            context.runtime.sleep(MEMORY_RETRY_AFTER).await;
            context.run_queue.push_journal();
        }));
    }
}
