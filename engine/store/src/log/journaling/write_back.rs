//! Write-back: copies journaled groups to their segments, a few at a time, with one fsync for many.
//!
//! The groups are already durable in the journal, so write-back only frees journal space.
//! Synchronous writes would flush the device's cache constantly and delay the journal's frames
//! (`docs/STORAGE.md#the-journal`). The markers of a large failover share fsyncs in the same way
//! (`docs/STORAGE.md#many-partitions`).

use std::rc::Rc;
use std::sync::Arc;

use palisade_engine_format::GROUP_HEADER_BYTES;
use palisade_engine_format::id::BLOCK_BYTES;
use palisade_engine_io::AnyFile;
use palisade_engine_io::arena::Extent;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, DiskOperation, WriteMode};

use crate::log::StoredLog;
use crate::log::journaling::backlog::{WRITE_BACK_BYTES, WriteBackPlan};
use crate::log::journaling::write_back_queue::SyncBatch;
use crate::log::state::StoredState;
use crate::log::write::group::{GroupKind, GroupWrite};
use crate::log::write::in_flight::GroupNumber;
use crate::log::write::work::WriteWork;
use crate::parts::journal::EntryId;
use crate::store::Store;

impl StoredLog {
    /// Merges the oldest journal-only entries into one group, and frames it for the active segment.
    ///
    /// If `is_awaited`, something is blocked on it, so it is written synchronously. Otherwise it
    /// takes only durable entries, because the others would then wait for a shared fsync.
    pub(crate) fn frame_write_back(
        self: &Rc<Self>,
        state: &mut StoredState,
        is_awaited: bool,
    ) -> Option<GroupWrite> {
        let journal = &self.store.journal;
        if is_awaited && state.journaled.is_in_open_frame(&journal.borrow().frames) {
            // A truncation may follow. Its checkpoint excludes only sealed frames from replay.
            self.store.submit_open_frame();
        }
        let (plan, mut extent) = self.plan_write_back(state, is_awaited)?;
        let bytes = GROUP_HEADER_BYTES + plan.bytes;
        let target = &mut extent.as_mut_slice()[GROUP_HEADER_BYTES..bytes];
        let epoch =
            state.journaled.begin_write_back(&mut journal.borrow_mut().frames, plan, target);
        self.store.env.counters.written_back_groups.add(1);
        let active = state.segments.active().expect("a running log has an active segment");
        let mode = if is_awaited || !self.store.may_sync_later() {
            WriteMode::Durable
        } else {
            active.shared_sync_mode(bytes)
        };
        let kind =
            GroupKind { mode, is_small: false, was_journaled: true, may_share_sync: true, epoch };
        Some(self.frame(state, extent, bytes, kind))
    }

    /// Chooses the entries of the next write-back and allocates its buffer. Rolls the segment if it
    /// is full.
    fn plan_write_back(
        self: &Rc<Self>,
        state: &mut StoredState,
        is_awaited: bool,
    ) -> Option<(WriteBackPlan, Extent)> {
        let frames = &self.store.journal.borrow().frames;
        let is_eligible = |id| is_awaited || frames.is_durable(id);
        let active = state.segments.active()?;
        let left = active.writer.file_bytes().saturating_sub(active.writer.point().position.0);
        let left = usize::try_from(left).unwrap_or(usize::MAX).saturating_sub(GROUP_HEADER_BYTES);
        let first_bytes = state.journaled.first_bytes(frames, is_eligible)?;
        if !active.writer.fits(GROUP_HEADER_BYTES + first_bytes) && !self.roll_now(state) {
            return None;
        }
        let mut bytes_max =
            if left < first_bytes { WRITE_BACK_BYTES } else { left.min(WRITE_BACK_BYTES) };
        loop {
            let plan = state.journaled.plan_write_back(frames, bytes_max, is_eligible)?;
            let buffer_bytes = (GROUP_HEADER_BYTES + plan.bytes).next_multiple_of(BLOCK_BYTES);
            if let Some(extent) = self.store.memory.allocate_for_write_back(buffer_bytes) {
                return Some((plan, extent));
            }
            if plan.bytes == first_bytes {
                self.want_write_back_memory(buffer_bytes);
                return None;
            }
            // If the arena is fragmented, try a smaller group.
            bytes_max /= 4;
        }
    }

    /// Handles the completion of a write that may share an fsync. An unsynced group waits for that
    /// fsync before it completes.
    pub(crate) fn complete_write_back(
        self: &Rc<Self>,
        file: AnyFile,
        number: GroupNumber,
        kind: GroupKind,
        written: Result<(), DiskError>,
    ) {
        let write_back = &self.store.write_back;
        write_back.end();
        if written.is_err() || kind.mode == WriteMode::Durable {
            self.complete(number, kind, written);
        } else {
            write_back.push_written(file, Rc::downgrade(self), number, kind);
        }
        // Other groups may have been waiting for this write before their shared fsync.
        self.store.schedule_shared_sync();
    }
}

impl Store {
    /// Starts write-back of the oldest journaled groups while the journal needs space.
    pub(super) fn write_back_if_due(self: &Rc<Self>) {
        while self.write_back.may_begin() {
            let Some((id, log)) = self.next_write_back() else { return };
            if log.state.borrow().segments.is_packed() {
                return self.flusher.flush_if_idle(self);
            }
            log.state.borrow_mut().journaled.want_write_back();
            log.submit();
            if self.journal.borrow_mut().frames.next_write_back() == Some(id) {
                // The log is waiting for a segment or for memory, and resumes by itself.
                return;
            }
        }
    }

    fn next_write_back(&self) -> Option<(EntryId, Rc<StoredLog>)> {
        let mut journal = self.journal.borrow_mut();
        // With entries pending, a flush would end the bulk file before it is worth keeping.
        let is_awaited = |bytes| journal.pending() == 0 && journal.is_full_for(bytes);
        let is_due =
            journal.needs_write_back() || self.journal.queue.first_bytes().is_some_and(is_awaited);
        let id = is_due.then(|| journal.frames.next_write_back())??;
        Some((id, journal.frames.owner(id)?.upgrade()?))
    }

    /// Schedules the fsync check for the end of the loop iteration, when all completions are known.
    /// A closing shard has left its loop, so it checks at once.
    fn schedule_shared_sync(self: &Rc<Self>) {
        if self.env.is_closing() {
            self.sync_write_back_if_due();
        } else {
            self.run_queue.push_journal();
        }
    }

    /// Starts the shared fsync if it is due. Returns whether it did, in which case more write-backs
    /// may start.
    pub(super) fn sync_write_back_if_due(self: &Rc<Self>) -> bool {
        let Some(batch) = self.write_back.take_due() else { return false };
        self.env.counters.group_syncs.add(1);
        self.run_write(WriteWork::WriteBackSync(batch));
        true
    }

    pub(crate) async fn sync_write_back(self: &Rc<Self>, batch: SyncBatch) {
        let synced = self.env.disk.sync_in_place(batch.files()).await;
        let failed = self.sync_failure(synced).await;
        self.write_back.finish_sync(batch, |file, log, number, kind| match (log, &failed) {
            (Some(log), None) => log.complete(number, kind, Ok(())),
            (Some(log), Some(error)) => {
                log.complete(number, kind, Err(shared_sync_error(error, file)))
            }
            // The partition had stopped, and was deleted in the meantime.
            (None, _) => self.sub_group_in_flight(kind),
        });
        self.schedule_shared_sync();
    }
}

/// Copies the error of a shared fsync for one of its files. Which file failed is unknown.
fn shared_sync_error<F: DiskFile>(error: &Arc<DiskError>, file: &F) -> DiskError {
    let source = std::io::Error::new(error.source.kind(), error.clone());
    DiskError::new(DiskOperation::Sync, file.path(), None, source)
}
