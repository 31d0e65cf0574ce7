//! Takes groups out of the journal to their segments: a few are written at a time, and many share the sync that makes them
//! durable there.
//!
//! Nobody waits for them but the journal's room: they are durable in it. Were each write durable by itself, the device would
//! empty its cache for every few of them, and the journal's frames would wait behind that (ADR-0033). The markers of a large
//! election share syncs the same way (ADR-0039).

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::sync::Arc;

use super::frames::STORE_BYTES;
use crate::format::GROUP_HEADER_BYTES;
use crate::id::{BLOCK_BYTES, Epoch};
use crate::io::disk::{Disk, DiskError, DiskFile, DiskOperation, WriteMode};
use crate::partition::context::LogContext;
use crate::partition::log::{LogState, PartitionLog, WrittenSegment};
use crate::partition::store::write::in_flight::GroupNumber;
use crate::partition::store::write::tasks::Work;
use crate::partition::write::append::{GroupKind, GroupWrite};

/// Groups being written to segments at a time, over all partitions of a shard.
///
/// A device measured took 60,000 durable writes of 4 KiB a second at depth 32: enough to keep the device busy, few enough that
/// frames find it free.
const WRITING_MAX: usize = 16;

/// Writes that have ended for which a sync is worth while more are on their way. Those that were durable by themselves count, too, or
/// their going on would keep the others waiting.
const SYNCED_TOGETHER: usize = 64;

/// Written groups that may wait for a sync: they hold memory and the journal's room.
const UNSYNCED_MAX: usize = 192;

/// The groups of a shard on their way from the journal to segments.
pub(crate) struct Storing<D: Disk> {
    writing: Cell<usize>,
    /// Writes that ended since the last sync began.
    ended: Cell<usize>,
    written: RefCell<Batch<D>>,
    is_syncing: Cell<bool>,
    /// The lists of the last sync, for the next one: in steady state none is allocated.
    spare: Cell<Option<Batch<D>>>,
}

/// Groups that are written, each with the file it is in.
pub(crate) struct Batch<D: Disk> {
    files: Vec<D::File>,
    groups: Vec<Written<D>>,
}

struct Written<D: Disk> {
    log: Weak<PartitionLog<D>>,
    number: GroupNumber,
    kind: GroupKind,
}

impl<D: Disk> Default for Batch<D> {
    fn default() -> Self {
        Batch { files: Vec::new(), groups: Vec::new() }
    }
}

impl<D: Disk> Default for Storing<D> {
    fn default() -> Self {
        Storing {
            writing: Cell::new(0),
            ended: Cell::new(0),
            written: RefCell::default(),
            is_syncing: Cell::new(false),
            spare: Cell::default(),
        }
    }
}

impl<D: Disk> Storing<D> {
    /// Notes that a group has its place in a segment and is about to be written there.
    pub(crate) fn begin(&self) {
        self.writing.set(self.writing.get() + 1);
    }

    /// How the next group of a segment is written, of `bytes`, that may share a sync. One that makes
    /// the file longer, as the first of a segment may, is no write in place.
    pub(crate) fn mode(&self, active: &WrittenSegment<D>, bytes: usize) -> WriteMode {
        let file = active.file.as_ref().expect("a running log has opened its segment");
        let end = active.writer.point().position.plus(bytes.next_multiple_of(BLOCK_BYTES) as u64);
        match end <= active.room_end && file.shares_syncs() {
            true => WriteMode::Written,
            false => WriteMode::Durable,
        }
    }

    fn may_begin(&self) -> bool {
        self.writing.get() < WRITING_MAX && self.written.borrow().files.len() < UNSYNCED_MAX
    }

    /// Takes what is written, if a sync is due: nothing more is on its way, or it is many already.
    fn take_due(&self) -> Option<Batch<D>> {
        let mut written = self.written.borrow_mut();
        let is_worth_it = self.writing.get() == 0 || self.ended.get() >= SYNCED_TOGETHER;
        if written.files.is_empty() || !is_worth_it || self.is_syncing.replace(true) {
            return None;
        }
        self.ended.set(0);
        Some(std::mem::replace(&mut written, self.spare.take().unwrap_or_default()))
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Frames the oldest groups in the journal as one group of a segment. With `is_awaited` something goes on when that is durable.
    pub(crate) fn frame_journaled(
        self: &Rc<Self>,
        state: &mut LogState<D>,
        is_awaited: bool,
    ) -> Option<GroupWrite<D>> {
        let active = state.active.as_ref()?;
        let left = active.writer.file_bytes().saturating_sub(active.writer.point().position.0);
        let left = usize::try_from(left).unwrap_or(usize::MAX).saturating_sub(GROUP_HEADER_BYTES);
        let first_bytes = state.journaled.next_to_store(0).next()?.batches.len();
        if !active.writer.fits(GROUP_HEADER_BYTES + first_bytes) && !self.roll_now(state) {
            return None;
        }
        let mut bytes_max = if left < first_bytes { STORE_BYTES } else { left.min(STORE_BYTES) };
        let (mut extent, count, bytes) = loop {
            let (mut count, mut bytes) = (0, GROUP_HEADER_BYTES);
            for group in state.journaled.next_to_store(bytes_max) {
                count += 1;
                bytes += group.batches.len();
            }
            let room = bytes.next_multiple_of(BLOCK_BYTES);
            if let Some(extent) = self.context.allocate_to_store(room) {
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
        for group in state.journaled.next_to_store(bytes_max) {
            epoch = group.epoch;
            let batches = group.batches.as_slice();
            extent.as_mut_slice()[at..][..batches.len()].copy_from_slice(batches);
            at += batches.len();
        }
        state.journaled.begin_storing(count);
        self.context.journal.borrow_mut().note_stored(bytes - GROUP_HEADER_BYTES);
        self.context.counters.stored_groups.add(1);
        let active = state.active.as_ref().expect("a running log has an active segment");
        let mode = match is_awaited || !self.context.may_sync_later() {
            true => WriteMode::Durable,
            false => self.context.storing.mode(active, bytes),
        };
        let kind =
            GroupKind { mode, is_small: false, was_journaled: true, may_share_sync: true, epoch };
        Some(self.frame(state, extent, bytes, kind))
    }

    /// Takes the end of a write that took a group to its segment.
    pub(crate) fn complete_store(
        self: &Rc<Self>,
        file: D::File,
        number: GroupNumber,
        kind: GroupKind,
        written: Result<(), DiskError>,
    ) {
        let storing = &self.context.storing;
        storing.writing.set(storing.writing.get() - 1);
        storing.ended.set(storing.ended.get() + 1);
        if written.is_err() || kind.mode == WriteMode::Durable {
            self.complete(number, kind, written);
        } else {
            let mut batch = storing.written.borrow_mut();
            batch.files.push(file);
            batch.groups.push(Written { log: Rc::downgrade(self), number, kind });
        }
        // Others may have waited for this write to share their sync with.
        self.context.look_after_stored();
    }
}

impl<D: Disk> LogContext<D> {
    /// Has the oldest groups in the journal written to segments while it wants room.
    pub(crate) fn store_if_due(&self) {
        while self.storing.may_begin() {
            let next = {
                let mut journal = self.journal.borrow_mut();
                if !journal.wants_room() {
                    return;
                }
                journal.next_to_store()
            };
            let Some((owner, sequence)) = next else { return };
            let Some(log) = owner.upgrade() else { continue };
            if log.has_unstored_up_to(sequence) && !log.store() {
                // It waits for a segment or for memory, and comes back by itself when it has that.
                self.journal.borrow_mut().store_later(owner, sequence);
                return;
            }
        }
    }

    /// Has the shard's loop see whether a sync is due, when it knows what else is written. A shard that closes takes no turns any more.
    fn look_after_stored(self: &Rc<Self>) {
        if self.is_closing() {
            self.sync_stored_if_due();
        } else {
            self.mark_journal_dirty();
        }
    }

    /// Has what is written made durable, if that is due. Returns whether it was: then there is room for more.
    pub(crate) fn sync_stored_if_due(self: &Rc<Self>) -> bool {
        let Some(batch) = self.storing.take_due() else { return false };
        self.counters.group_syncs.add(1);
        self.carry_out(Work::StoredSync { context: self.clone(), batch });
        true
    }

    pub(crate) async fn sync_stored(self: &Rc<Self>, mut batch: Batch<D>) {
        let failed = self.failure_of(self.disk.sync_in_place(&batch.files).await);
        for (file, group) in batch.files.drain(..).zip(batch.groups.drain(..)) {
            let Some(log) = group.log.upgrade() else {
                // It had stopped, and was deleted meanwhile.
                self.uncount_group(group.kind);
                continue;
            };
            let synced = match &failed {
                None => Ok(()),
                Some(error) => Err(of_all(error, &file)),
            };
            log.complete(group.number, group.kind, synced);
        }
        self.storing.spare.set(Some(batch));
        self.storing.is_syncing.set(false);
        self.look_after_stored();
    }
}

/// The error of a sync that was for many files, as each of them has it: which one it was about is unknown.
fn of_all<F: DiskFile>(error: &Arc<DiskError>, file: &F) -> DiskError {
    let source = std::io::Error::new(error.source.kind(), error.clone());
    DiskError::new(DiskOperation::Sync, file.path(), None, source)
}
