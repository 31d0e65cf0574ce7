//! Takes groups out of the journal to their segments: a few are written at a time, and many share the sync that makes them
//! durable there.
//!
//! Nobody waits for them but the journal's room: they are durable in it. Were each write durable by itself, the device would
//! empty its cache for every few of them, and the journal's frames would wait behind that (ADR-0033). The markers of a large
//! election share syncs the same way (ADR-0039).

use std::rc::Rc;
use std::sync::Arc;

use super::backlog::STORE_BYTES;
use super::write_back_queue::Batch;
use crate::format::GROUP_HEADER_BYTES;
use crate::id::{BLOCK_BYTES, Epoch};
use crate::io::disk::{Disk, DiskError, DiskFile, DiskOperation, WriteMode};
use crate::partition::log::{LogContext, LogState, PartitionLog};
use crate::partition::store::write::group::{GroupKind, GroupWrite};
use crate::partition::store::write::in_flight::GroupNumber;
use crate::partition::store::write::work::Work;

impl<D: Disk> PartitionLog<D> {
    /// Frames the oldest groups in the journal as one group of a segment. With `is_awaited` something goes on when that is durable.
    pub(in crate::partition::store) fn frame_journaled(
        self: &Rc<Self>,
        state: &mut LogState<D>,
        is_awaited: bool,
    ) -> Option<GroupWrite<D>> {
        let active = state.store.segments.active()?;
        let left = active.writer.file_bytes().saturating_sub(active.writer.point().position.0);
        let left = usize::try_from(left).unwrap_or(usize::MAX).saturating_sub(GROUP_HEADER_BYTES);
        let first_bytes = state.store.journaled.next_to_store(0).next()?.batches.len();
        if !active.writer.fits(GROUP_HEADER_BYTES + first_bytes) && !self.roll_now(state) {
            return None;
        }
        let mut bytes_max = if left < first_bytes { STORE_BYTES } else { left.min(STORE_BYTES) };
        let (mut extent, count, bytes) = loop {
            let (mut count, mut bytes) = (0, GROUP_HEADER_BYTES);
            for group in state.store.journaled.next_to_store(bytes_max) {
                count += 1;
                bytes += group.batches.len();
            }
            let room = bytes.next_multiple_of(BLOCK_BYTES);
            if let Some(extent) = self.context.memory.allocate_to_store(room) {
                break (extent, count, bytes);
            }
            if count == 1 {
                self.resume_later();
                return None;
            }
            // Where memory lies in pieces, a shorter group will do.
            bytes_max /= 4;
        };
        let mut at = GROUP_HEADER_BYTES;
        let mut epoch = Epoch::NONE;
        for group in state.store.journaled.next_to_store(bytes_max) {
            epoch = group.epoch;
            let batches = group.batches.as_slice();
            extent.as_mut_slice()[at..][..batches.len()].copy_from_slice(batches);
            at += batches.len();
        }
        state.store.journaled.begin_storing(count);
        self.context.store.journal.borrow_mut().note_stored(bytes - GROUP_HEADER_BYTES);
        self.context.counters.stored_groups.add(1);
        let active = state.store.segments.active().expect("a running log has an active segment");
        let mode = match is_awaited || !self.context.may_sync_later() {
            true => WriteMode::Durable,
            false => active.shared_sync_mode(bytes),
        };
        let kind =
            GroupKind { mode, is_small: false, was_journaled: true, may_share_sync: true, epoch };
        Some(self.frame(state, extent, bytes, kind))
    }

    /// Takes the end of a write that took a group to its segment.
    pub(in crate::partition::store) fn complete_store(
        self: &Rc<Self>,
        file: D::File,
        number: GroupNumber,
        kind: GroupKind,
        written: Result<(), DiskError>,
    ) {
        let storing = &self.context.store.storing;
        storing.end();
        if written.is_err() || kind.mode == WriteMode::Durable {
            self.complete(number, kind, written);
        } else {
            storing.push_written(file, Rc::downgrade(self), number, kind);
        }
        // Others may have waited for this write to share their sync with.
        self.context.look_after_stored();
    }
}

impl<D: Disk> LogContext<D> {
    /// Has the oldest groups in the journal written to segments while it wants room.
    pub(super) fn store_if_due(&self) {
        while self.store.storing.may_begin() {
            let next = {
                let mut journal = self.store.journal.borrow_mut();
                if !journal.wants_room() {
                    return;
                }
                journal.next_to_store()
            };
            let Some((owner, sequence)) = next else { return };
            let Some(log) = owner.upgrade() else { continue };
            if log.has_unstored_up_to(sequence) && !log.store() {
                // It waits for a segment or for memory, and comes back by itself when it has that.
                self.store.journal.borrow_mut().store_later(owner, sequence);
                return;
            }
        }
    }

    /// Has the shard's loop see whether a sync is due, when it knows what else is written. A shard that closes takes no turns any more.
    fn look_after_stored(self: &Rc<Self>) {
        if self.is_closing() {
            self.sync_stored_if_due();
        } else {
            self.run_queue.push_journal();
        }
    }

    /// Has what is written made durable, if that is due. Returns whether it was: then there is room for more.
    pub(super) fn sync_stored_if_due(self: &Rc<Self>) -> bool {
        let Some(batch) = self.store.storing.take_due() else { return false };
        self.counters.group_syncs.add(1);
        self.carry_out(Work::StoredSync(batch));
        true
    }

    pub(in crate::partition::store) async fn sync_stored(
        self: &Rc<Self>,
        batch: Batch<D, PartitionLog<D>>,
    ) {
        let failed = self.failure_of(self.disk.sync_in_place(batch.files()).await);
        self.store.storing.finish_sync(batch, |file, log, number, kind| match (log, &failed) {
            (Some(log), None) => log.complete(number, kind, Ok(())),
            (Some(log), Some(error)) => log.complete(number, kind, Err(of_all(error, file))),
            // The partition had stopped, and was deleted in the meantime.
            (None, _) => self.uncount_group(kind),
        });
        self.look_after_stored();
    }
}

/// The error of a sync that was for many files, as each of them has it: which one it was about is unknown.
fn of_all<F: DiskFile>(error: &Arc<DiskError>, file: &F) -> DiskError {
    let source = std::io::Error::new(error.source.kind(), error.clone());
    DiskError::new(DiskOperation::Sync, file.path(), None, source)
}
