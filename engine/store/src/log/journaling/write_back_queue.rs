//! Counts the write-back operations of a shard, and collects the written groups that share the next
//! sync.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use palisade_engine_io::AnyFile;

use crate::log::StoredLog;
use crate::log::write::group::GroupKind;
use crate::log::write::in_flight::GroupNumber;

/// The most write-backs that a shard has in flight.
///
/// One measured device did 60,000 synchronous 4 KiB writes a second at depth 32. This limit keeps
/// the device busy but leaves capacity for journal frames.
const WRITING_MAX: usize = 16;

/// The number of completed writes that triggers an fsync while more are in flight. Synchronous
/// writes count too, or a steady flow of them would starve the others.
const WRITES_PER_SYNC: usize = 64;

/// The most written groups that may wait for an fsync. They hold memory and journal space.
const UNSYNCED_MAX: usize = 192;

/// A shard's write-back queue.
#[derive(Default)]
pub(crate) struct WriteBack {
    writing: Cell<usize>,
    /// The number of writes that have completed since the last fsync began.
    ended: Cell<usize>,
    written: RefCell<SyncBatch>,
    is_syncing: Cell<bool>,
    /// The vectors of the last fsync, reused so that steady state allocates nothing.
    spare: Cell<Option<SyncBatch>>,
}

/// Written groups that share one fsync, each with its file.
#[derive(Default)]
pub(crate) struct SyncBatch {
    files: Vec<AnyFile>,
    groups: Vec<Written>,
}

struct Written {
    log: Weak<StoredLog>,
    number: GroupNumber,
    kind: GroupKind,
}

impl WriteBack {
    /// Counts a write that is about to be submitted.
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
        file: AnyFile,
        log: Weak<StoredLog>,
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
        mut batch: SyncBatch,
        complete: impl Fn(&AnyFile, Option<Rc<StoredLog>>, GroupNumber, GroupKind),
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

    /// Takes the written groups if an fsync is due: no more writes are in flight, or enough have
    /// completed.
    pub(crate) fn take_due(&self) -> Option<SyncBatch> {
        let mut written = self.written.borrow_mut();
        let is_worth_it = self.writing.get() == 0 || self.ended.get() >= WRITES_PER_SYNC;
        if written.files.is_empty() || !is_worth_it || self.is_syncing.replace(true) {
            return None;
        }
        self.ended.set(0);
        Some(std::mem::replace(&mut written, self.spare.take().unwrap_or_default()))
    }
}

impl SyncBatch {
    pub(crate) fn files(&self) -> &[AnyFile] {
        &self.files
    }
}
