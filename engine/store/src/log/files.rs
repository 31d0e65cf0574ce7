//! The open files of one partition, and the known state of its files on disk.

use std::cell::{Cell, LazyCell, RefCell};
use std::sync::Arc;

use palisade_engine_format::Checkpoint;
use palisade_engine_io::disk::DiskError;
use tokio::sync::Mutex;

use crate::log::read::open_segments::ReadSegments;
use crate::log::repairs::Repairs;
use crate::log::row_writer::RowWriter;
use crate::log::segment_set::allocator::Preallocated;
use crate::log::segment_set::recycled_files::RecycledFiles;
use crate::parts::files::budget::{FileBudget, FilePermit};

/// The per-partition state of the store that lives across awaits. Only the store uses its fields.
#[derive(Debug)]
pub(crate) struct StoreFiles {
    pub(crate) checkpoints: Mutex<RowWriter>,
    /// These three are allocated on first use, because a packed partition never needs them.
    pub(crate) read_segments: LazyCell<Box<ReadSegments>>,
    pub(crate) recycled: LazyCell<Box<RecycledFiles>>,
    pub(crate) repairs: LazyCell<Box<Repairs>>,
    /// The partition's share of the shard's preallocated space.
    pub(crate) preallocated: Cell<Preallocated>,
    /// The checkpoint on disk is marked clean, so the next open reads no segment.
    is_clean: Cell<bool>,
    has_directory: Cell<bool>,
    /// The row lacks runs of a pack.
    is_unsaved: Cell<bool>,
    /// The partition is in the shard's list of hot partitions.
    is_hot: Cell<bool>,
    /// Records were dropped since the erasure last looked at the files.
    has_dropped: Cell<bool>,
    permit: RefCell<Option<FilePermit>>,
    /// Why background work last gave up waiting for a file descriptor.
    shortage: RefCell<Option<Arc<DiskError>>>,
}

impl StoreFiles {
    pub(crate) fn new(checkpoints: RowWriter, is_clean: bool, has_directory: bool) -> StoreFiles {
        StoreFiles {
            checkpoints: Mutex::new(checkpoints),
            read_segments: LazyCell::new(|| Box::new(ReadSegments::new())),
            recycled: LazyCell::default(),
            repairs: LazyCell::default(),
            preallocated: Cell::default(),
            is_clean: Cell::new(is_clean),
            has_directory: Cell::new(has_directory),
            is_unsaved: Cell::new(false),
            is_hot: Cell::new(false),
            has_dropped: Cell::new(false),
            permit: RefCell::default(),
            shortage: RefCell::default(),
        }
    }

    /// Returns whether the state on disk is complete and marked clean, so that a close has nothing
    /// to write.
    pub(crate) fn is_clean(&self) -> bool {
        self.is_clean.get()
    }

    /// Closes the files that are open for reading, and drops the read-ahead.
    pub(crate) fn close_readers(&self) {
        LazyCell::get(&self.read_segments).inspect(|segments| segments.clear());
    }

    /// The state of repairs, unless there has never been damage.
    pub(crate) fn known_repairs(&self) -> Option<&Repairs> {
        LazyCell::get(&self.repairs).map(Box::as_ref)
    }

    /// Returns whether records are unreadable because a file is missing or too short.
    pub(crate) fn has_loss(&self) -> bool {
        self.known_repairs().is_some_and(Repairs::has_loss)
    }

    pub(crate) fn has_recycled(&self) -> bool {
        LazyCell::get(&self.recycled).is_some_and(|recycled| recycled.has_files())
    }

    /// Returns the last shortage of file descriptors since the previous call, if any.
    pub(crate) fn take_shortage(&self) -> Option<Arc<DiskError>> {
        self.shortage.take()
    }

    pub(crate) fn note_shortage(&self, error: Arc<DiskError>) {
        self.shortage.replace(Some(error));
    }

    /// Records that a checkpoint write starts. Until it completes, the next open may find either
    /// checkpoint.
    pub(crate) fn begin_checkpoint(&self) {
        self.is_clean.set(false);
    }

    pub(crate) fn end_checkpoint(&self, written: &Checkpoint) {
        self.is_clean.set(written.clean);
    }

    /// Records that a reopened log has taken over the files, so this one has nothing left to write.
    pub(crate) fn abandon(&self) {
        self.is_clean.set(true);
    }

    pub(crate) fn has_directory(&self) -> bool {
        self.has_directory.get()
    }

    pub(crate) fn note_directory(&self) {
        self.has_directory.set(true);
    }

    /// Records that the row lacks runs of a pack. Returns `false` if that was known.
    pub(crate) fn mark_unsaved(&self) -> bool {
        !self.is_unsaved.replace(true)
    }

    pub(crate) fn is_unsaved(&self) -> bool {
        self.is_unsaved.get()
    }

    /// Records that a row with all runs is being written. Returns whether the last one lacks some.
    pub(crate) fn take_unsaved(&self) -> bool {
        self.is_unsaved.take()
    }

    pub(crate) fn note_dropped(&self) {
        self.has_dropped.set(true);
    }

    pub(crate) fn take_dropped(&self) -> bool {
        self.has_dropped.take()
    }

    pub(crate) fn is_hot(&self) -> bool {
        self.is_hot.get()
    }

    pub(crate) fn set_hot(&self, is_hot: bool) {
        self.is_hot.set(is_hot);
    }

    /// Takes a permit to keep a segment open, unless the partition has one. Returns `false` if none
    /// is left.
    pub(crate) fn acquire_permit(&self, budget: FileBudget) -> bool {
        let mut permit = self.permit.borrow_mut();
        *permit = permit.take().or_else(|| budget.take_permit());
        permit.is_some()
    }

    pub(crate) fn release_permit(&self) {
        self.permit.take();
    }
}
