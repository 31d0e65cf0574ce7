//! Counts the write-back operations of a shard, and collects the written groups that share the next sync.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use crate::io::disk::Disk;
use crate::partition::store::write::group::GroupKind;
use crate::partition::store::write::in_flight::GroupNumber;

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
pub(crate) struct Storing<D: Disk, L> {
    writing: Cell<usize>,
    /// Writes that ended since the last sync began.
    ended: Cell<usize>,
    written: RefCell<Batch<D, L>>,
    is_syncing: Cell<bool>,
    /// The lists of the last sync, for the next one: in steady state none is allocated.
    spare: Cell<Option<Batch<D, L>>>,
}

/// Groups that are written, each with the file it is in.
pub(crate) struct Batch<D: Disk, L> {
    files: Vec<D::File>,
    groups: Vec<Written<L>>,
}

struct Written<L> {
    log: Weak<L>,
    number: GroupNumber,
    kind: GroupKind,
}

impl<D: Disk, L> Default for Batch<D, L> {
    fn default() -> Self {
        Batch { files: Vec::new(), groups: Vec::new() }
    }
}

impl<D: Disk, L> Default for Storing<D, L> {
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

impl<D: Disk, L> Storing<D, L> {
    /// Notes that a group has its place in a segment and is about to be written there.
    pub(crate) fn begin(&self) {
        self.writing.set(self.writing.get() + 1);
    }

    /// Records that a write has completed.
    pub(crate) fn end(&self) {
        self.writing.set(self.writing.get().checked_sub(1).expect("the write was counted"));
        self.ended.set(self.ended.get() + 1);
    }

    /// Adds a written group to the next sync.
    pub(crate) fn push_written(
        &self,
        file: D::File,
        log: Weak<L>,
        number: GroupNumber,
        kind: GroupKind,
    ) {
        let mut batch = self.written.borrow_mut();
        batch.files.push(file);
        batch.groups.push(Written { log, number, kind });
    }

    /// Ends the sync of `batch`, and passes each of its groups to `complete`.
    pub(crate) fn finish_sync(
        &self,
        mut batch: Batch<D, L>,
        complete: impl Fn(&D::File, Option<Rc<L>>, GroupNumber, GroupKind),
    ) {
        assert!(self.is_syncing.get(), "no sync is in flight");
        for (file, group) in batch.files.drain(..).zip(batch.groups.drain(..)) {
            complete(&file, group.log.upgrade(), group.number, group.kind);
        }
        self.spare.set(Some(batch));
        self.is_syncing.set(false);
    }

    pub(crate) fn may_begin(&self) -> bool {
        self.writing.get() < WRITING_MAX && self.written.borrow().files.len() < UNSYNCED_MAX
    }

    /// Takes what is written, if a sync is due: nothing more is on its way, or it is many already.
    pub(crate) fn take_due(&self) -> Option<Batch<D, L>> {
        let mut written = self.written.borrow_mut();
        let is_worth_it = self.writing.get() == 0 || self.ended.get() >= SYNCED_TOGETHER;
        if written.files.is_empty() || !is_worth_it || self.is_syncing.replace(true) {
            return None;
        }
        self.ended.set(0);
        Some(std::mem::replace(&mut written, self.spare.take().unwrap_or_default()))
    }
}

impl<D: Disk, L> Batch<D, L> {
    pub(crate) fn files(&self) -> &[D::File] {
        &self.files
    }
}
