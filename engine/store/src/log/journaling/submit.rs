//! Submits the shard's journal frames, in which the small batches of many partitions share one
//! synchronous write, and delivers their completions.

use std::rc::{Rc, Weak};
use std::sync::Arc;

use palisade_engine_format::FrameSequence;
use palisade_engine_format::id::BLOCK_BYTES;
use palisade_engine_io::disk::DiskError;

use crate::listener::StoreEvent;
use crate::log::StoredLog;
use crate::log::journaling::append::FillOutcome;
use crate::log::journaling::eviction::evict_durable_frames;
use crate::log::write::group_commit::GROUP_BYTES_TARGET;
use crate::log::write::route::DIRECT_BYTES_MIN;
use crate::log::write::work::WriteWork;
use crate::store::Store;

/// The most waiting partitions that one loop iteration resumes. The device would idle while
/// thousands copied their batches.
const RESUMED_AT_ONCE: usize = 256;

impl Store {
    /// Starts any write-back that is due and submits the frames that are ready. Called at the end
    /// of a loop iteration.
    pub(crate) fn pump_journal(self: &Rc<Self>) {
        if !self.run_queue.pop_journal() {
            return;
        }
        self.journal.borrow_mut().reclaim();
        if self.memory.take_fragmented() {
            self.journal.borrow_mut().free_sealed_frames();
        }
        self.resume_waiting_for_space();
        self.write_back_if_due();
        if self.sync_write_back_if_due() {
            self.write_back_if_due();
        }
        while self.submit_frame_if_due() {}
        self.bulk_files.maintain(self);
        // The steps above can free space without a write, whose completion would come here again.
        if self.has_space_for_first_waiter() {
            self.run_queue.linger_journal();
        }
        let memory = self.journal.borrow().frames.memory_bytes();
        self.env.counters.journal_memory_bytes.set(memory as u64);
    }

    fn has_space_for_first_waiter(&self) -> bool {
        let first_bytes = self.journal.queue.first_bytes();
        first_bytes.is_some_and(|bytes| !self.journal.borrow().is_full_for(bytes))
    }

    /// Resumes the partitions that wait for space, in order and while their batches fit.
    fn resume_waiting_for_space(&self) {
        let queue = &self.journal.queue;
        for resumed in 1.. {
            if !self.has_space_for_first_waiter() {
                return;
            }
            let is_starting = queue.serve_first(|log| {
                log.end_journal_wait();
                log.lifecycle.is_starting()
            });
            // A starting log takes its space in a task of its own, which has to run first.
            if is_starting == Some(true)
                || resumed == RESUMED_AT_ONCE
                || self.journal.borrow().has_full_frame()
            {
                return self.run_queue.linger_journal();
            }
        }
    }

    /// Resumes all partitions that wait for space, because the flush that they wait for has failed.
    pub(crate) fn release_journal_queue(&self) {
        for _ in 0..self.journal.queue.len() {
            self.journal.queue.serve_first(StoredLog::end_journal_wait);
        }
    }

    /// Schedules the journal if it has pending entries or needs write-back.
    pub(crate) fn resume_store(&self) {
        let journal = self.journal.borrow();
        if journal.pending() > 0 || journal.needs_write_back() {
            self.run_queue.push_journal();
        }
    }

    /// Schedules write-back if fragmentation has failed an allocation. Frames fill the gaps beside
    /// large buffers and outlive them, and they cannot be evicted.
    pub(crate) fn defragment_arena(&self) {
        if self.memory.is_fragmented() {
            self.run_queue.push_journal();
        }
    }

    /// Schedules a frame without batches. It never takes space that an append or a write-back waits
    /// for.
    pub(crate) fn write_empty_frame_if_idle(&self) {
        let is_idle = self.journal.borrow().is_idle();
        if is_idle && self.make_room_in_frame(0) {
            self.journal.borrow_mut().push_filler();
        }
        self.run_queue.push_journal();
    }

    /// Returns whether the open frame has room for one more batch, after growing it if necessary.
    #[inline]
    pub(crate) fn make_room_in_frame(&self, batch_bytes: usize) -> bool {
        let has_room = self.journal.borrow().frames.has_room(batch_bytes);
        has_room || self.grow_frame_for_batch(batch_bytes).is_some()
    }

    fn grow_frame_for_batch(&self, batch_bytes: usize) -> Option<()> {
        let bytes = self.journal.borrow().size_for_batch(batch_bytes)?;
        let buffer = self.memory.allocate_for_append(bytes)?;
        self.journal.borrow_mut().grow_frame(buffer);
        // This frees the buffer again if the batch is rejected.
        self.run_queue.push_journal();
        Some(())
    }

    /// Adds the queued write buffers to the open frame and submits it, if it is due. Returns
    /// whether it did.
    fn submit_frame_if_due(self: &Rc<Self>) -> bool {
        let journal = &self.journal;
        journal.borrow_mut().free_unused_frame();
        if !journal.borrow().is_ready() {
            self.submit_open_frame();
            // The queued partitions write to their own segments instead.
            while let Some(log) = self.take_queued() {
                log.submit();
                log.progress.notify_waiters();
            }
            return false;
        }
        if !journal.borrow().is_frame_due() {
            return false;
        }
        if journal.lingers(GROUP_BYTES_TARGET, || self.env.clock.now().boottime) {
            self.run_queue.linger_journal();
            return false;
        }
        let first = journal.borrow().first_waiting().and_then(Weak::upgrade);
        let packed_bytes = first.and_then(|log| log.packed_group_bytes());
        if let Some(group_bytes) = packed_bytes.filter(|it| journal.borrow().is_large(*it)) {
            return self.submit_group_alone(group_bytes);
        }
        if !self.make_room_for_queued() {
            return self.submit_open_frame() || self.submit_without_memory();
        }
        let mut visited = journal.take_visited();
        self.fill_frame(&mut visited);
        let is_submitted = self.submit_open_frame();
        for log in visited.drain(..) {
            // New groups may need another route, or a change may be waiting for the log to drain.
            let has_more = !log.state.borrow().buffer.is_empty();
            if has_more {
                log.submit();
            }
        }
        journal.reuse_visited(visited);
        is_submitted
    }

    /// Submits the open frame, and then the first queued group as a frame of its own. Without space
    /// for it, the end of a write-back schedules the journal again.
    fn submit_group_alone(self: &Rc<Self>, group_bytes: usize) -> bool {
        self.submit_open_frame();
        if !self.journal.borrow().fits(group_bytes.next_multiple_of(BLOCK_BYTES)) {
            return false;
        }
        self.take_queued().expect("the group's log is queued").open_own_frame();
        self.submit_open_frame()
    }

    /// Grows the open frame for the queued partitions. If space or memory is short, it makes room
    /// for only some of them. Returns `false` if it has room for none.
    fn make_room_for_queued(self: &Rc<Self>) -> bool {
        let mut journal = self.journal.borrow_mut();
        if journal.has_room_for_pending() {
            return true;
        }
        let buffer = journal.sizes_for_pending().find_map(|bytes| self.memory.allocate(bytes));
        buffer.map(|buffer| journal.grow_frame(buffer)).is_some()
    }

    /// The queued buffers may fill or fragment the arena themselves, and only frames free them. So
    /// a packed group is written from its own buffer.
    fn submit_without_memory(self: &Rc<Self>) -> bool {
        // Without space, the end of a write-back schedules the journal again.
        let Some(frame_bytes) = self.journal.borrow().sizes_for_pending().last() else {
            return false;
        };
        let packed_bytes = |log: &Weak<StoredLog>| log.upgrade()?.packed_group_bytes();
        let group_bytes = self.journal.borrow_mut().rotate_waiting(packed_bytes);
        if let Some(group_bytes) = group_bytes {
            return self.submit_group_alone(group_bytes);
        }
        self.want_frame_memory(frame_bytes);
        false
    }

    fn fill_frame(&self, visited: &mut Vec<Rc<StoredLog>>) {
        while let Some(log) = self.take_queued() {
            match log.fill_frame() {
                // The partition may have buffered more since it was queued. The next frame is sized
                // for that.
                FillOutcome::FrameFull => return self.run_queue.push_journal(),
                FillOutcome::Done => visited.push(log),
            }
        }
    }

    /// Dequeues the partition that has waited longest for a frame.
    fn take_queued(&self) -> Option<Rc<StoredLog>> {
        loop {
            let mut journal = self.journal.borrow_mut();
            let log = journal.take_waiting(|log| {
                let queued = |log: Rc<StoredLog>| log.state.borrow_mut().journaled.take_queued();
                log.upgrade().and_then(queued).unwrap_or(0)
            })?;
            if let Some(log) = log.upgrade() {
                return Some(log);
            }
        }
    }

    /// Seals and writes the open frame, unless it is empty. Returns whether it did.
    pub(crate) fn submit_open_frame(self: &Rc<Self>) -> bool {
        let now = self.env.clock.now().boottime;
        let entries = self.journal.borrow().frames.open_entries();
        let Some(write) = self.journal.borrow_mut().seal(now) else { return false };
        self.env.gate.note_append(now);
        if write.bytes.len() < DIRECT_BYTES_MIN {
            self.note_short_write(now);
        }
        let counters = &self.env.counters;
        counters.journal_frames.add(1);
        counters.journal_groups.add(entries as u64);
        counters.journal_bytes.add(write.bytes.len() as u64);
        self.journal.take_leaders(|log| log.notify(StoreEvent::Cached));
        self.run_write(WriteWork::Frame(write));
        true
    }

    /// Handles the completion of a frame's write: commits and acknowledges in each partition that
    /// has an entry in it.
    pub(crate) fn complete_frame(
        self: &Rc<Self>,
        sequence: FrameSequence,
        written: Result<(), DiskError>,
    ) {
        self.journal.frame_completed.notify_waiters();
        self.env.gate.note_write_ended();
        if let Err(error) = written {
            // The journal is shared, so its failure stops every partition of the shard.
            let error = Arc::new(error);
            tracing::error!(%error, "the journal has failed: all partitions of its shard stop");
            self.journal.borrow_mut().fail();
            for log in self.members.all() {
                log.stop(error.clone());
            }
            return self.run_queue.push_journal();
        }
        let now = self.env.clock.now().boottime;
        let (submitted, bytes) = self.journal.borrow().frames.write_of(sequence);
        self.note_written(bytes, submitted, now);
        self.journal.complete(sequence, now, StoredLog::complete_journal_entry);
        evict_durable_frames(self);
        self.run_queue.push_journal();
    }

    /// Schedules the journal once the arena has memory for a frame of `bytes`.
    fn want_frame_memory(self: &Rc<Self>, bytes: usize) {
        if self.journal.awaits_memory.replace(true) {
            return;
        }
        let store = self.clone();
        self.env.runtime.spawn(Box::pin(async move {
            store.memory.wait_for_memory(bytes).await;
            store.journal.awaits_memory.set(false);
            store.run_queue.push_journal();
        }));
    }
}
