//! A shard's table and packs, with the state of the tasks that write them.

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use palisade_engine_format::id::Offset;
use palisade_engine_io::disk::{Disk, DiskError};
use tokio::sync::Mutex;

use super::garbage::CollectionSchedule;
use super::reader::PackReader;
use super::traffic_share::TrafficShares;
use super::write_space::WriteSpace;
use crate::files::file_io::FileIo;
use crate::files::layout::ShardDirectory;
use crate::log::StoredLog;
use crate::table::state::TableChange;
use crate::table::writer::Table;

/// A background task that runs at most once at a time, and again if it was requested meanwhile.
#[derive(Debug, Default)]
pub(super) struct Job {
    is_running: Cell<bool>,
    is_requested: Cell<bool>,
    /// Held during one run.
    pub(super) lock: Mutex<()>,
}

impl Job {
    /// Requests a run. Returns `true` if the caller must start the task.
    pub(super) fn request(&self) -> bool {
        self.is_requested.set(true);
        !self.is_running.replace(true)
    }

    /// Returns whether the task has another run to do. If not, it must end.
    pub(super) fn next_run(&self) -> bool {
        self.is_running.set(self.is_requested.take());
        self.is_running.get()
    }

    pub(super) fn is_running(&self) -> bool {
        self.is_running.get()
    }
}

/// The storage that the partitions of one shard share.
pub(crate) struct SharedStore {
    pub(crate) table: Rc<Table>,
    pub(crate) reader: PackReader,
    pub(super) space: WriteSpace,
    pub(super) flush: Job,
    pub(super) collection: Job,
    pub(super) bulk_files: Job,
    pub(super) collection_schedule: CollectionSchedule,
    pub(super) shares: RefCell<TrafficShares>,
    pub(super) is_maintained: Cell<bool>,
    pub(super) is_collection_failing: Cell<bool>,
    pub(crate) lacked_packs_at_open: Cell<bool>,
    next_sequence: Cell<u64>,
    /// The number of flushes that have failed for lack of space or descriptors, and the last error
    /// unless a flush has succeeded since.
    pub(super) flush_failure: RefCell<(u64, Option<Arc<DiskError>>)>,
    /// The partitions whose rows may lack runs of a pack.
    pub(super) unsaved: RefCell<Vec<Weak<StoredLog>>>,
    /// The partitions whose rows may not name their current packed segment.
    pub(super) unnamed: RefCell<Vec<Weak<StoredLog>>>,
    /// The partitions that have, or are getting, a segment file. Each comes with its log
    /// end at the last check for idleness.
    pub(super) hot: RefCell<Vec<(Weak<StoredLog>, Option<Offset>)>>,
    /// An offline partition still needs the uncovered packs.
    has_unrecovered: Cell<bool>,
    /// Pack files that the table in memory does not name, but the one on disk might.
    orphans: RefCell<Vec<PathBuf>>,
}

impl SharedStore {
    pub(crate) fn new(io: FileIo, directory: ShardDirectory, table: u64) -> SharedStore {
        SharedStore {
            table: Table::new(io.clone(), directory, table),
            reader: PackReader::new(io),
            space: WriteSpace::default(),
            flush: Job::default(),
            collection: Job::default(),
            bulk_files: Job::default(),
            collection_schedule: CollectionSchedule::default(),
            shares: RefCell::default(),
            is_maintained: Cell::new(false),
            is_collection_failing: Cell::new(false),
            lacked_packs_at_open: Cell::new(false),
            next_sequence: Cell::new(1),
            flush_failure: RefCell::default(),
            unsaved: RefCell::default(),
            unnamed: RefCell::default(),
            hot: RefCell::default(),
            has_unrecovered: Cell::new(false),
            orphans: RefCell::default(),
        }
    }

    pub(crate) fn close_cached_files(&self) {
        self.reader.close_all();
    }

    /// Makes the next collection remove every dropped record from the packs.
    pub(crate) fn request_erasure(&self) {
        self.collection_schedule.request_erasure();
    }

    /// The partitions that have, or are getting, an open segment file.
    pub(crate) fn hot_partitions(&self) -> Vec<Weak<StoredLog>> {
        self.hot.borrow().iter().map(|(log, _)| log.clone()).collect()
    }

    /// Returns whether the reserve was free at the last measurement.
    pub(crate) fn has_space(&self) -> bool {
        self.space.is_enough()
    }

    /// The sequence of the next pack.
    pub(crate) fn next_sequence(&self) -> u64 {
        self.next_sequence.get()
    }

    /// Records that a pack or a row has used `sequence`.
    pub(crate) fn use_sequence(&self, sequence: u64) {
        self.next_sequence.set(self.next_sequence.get().max(sequence.saturating_add(1)));
    }

    /// Keeps other tasks from adding a pack with new records.
    pub(crate) async fn lock_flush(&self) -> impl Drop {
        self.flush.lock.lock().await
    }

    pub(crate) fn note_unrecovered(&self) {
        self.has_unrecovered.set(true);
    }

    pub(crate) fn has_unrecovered(&self) -> bool {
        self.has_unrecovered.get()
    }

    pub(crate) fn add_orphan(&self, path: PathBuf) {
        self.orphans.borrow_mut().push(path);
    }

    pub(crate) fn take_orphans(&self) -> Vec<PathBuf> {
        self.orphans.take()
    }

    /// Commits changes to the list of packs. `new` is the file of a pack that they add.
    pub(crate) async fn commit_packs(
        &self,
        changes: Vec<TableChange>,
        new: Option<PathBuf>,
    ) -> Result<(), DiskError> {
        // Only a commit that begins after a failed one proves that the failed one is gone.
        let orphans = self.take_orphans();
        if let Err(error) = self.table.commit(changes).await {
            self.orphans.borrow_mut().extend(orphans.into_iter().chain(new));
            return Err(error);
        }
        self.remove_files(orphans).await;
        Ok(())
    }

    /// Deletes pack files that no table on disk names.
    pub(crate) async fn remove_files(&self, paths: Vec<PathBuf>) {
        let io = &self.reader.io;
        for path in &paths {
            if let Err(error) = io.remove(path).await {
                tracing::warn!(%error, "cannot delete an obsolete pack; the next open will retry");
            }
        }
        // The file system frees the space only once the unlinks are durable.
        if !paths.is_empty()
            && let Err(error) = io.disk.sync_directory(&self.table.directory().path).await
        {
            tracing::warn!(%error, "the space of deleted packs may be freed late");
        }
    }

    /// Waits for the background tasks of a closing shard, and closes its files.
    pub(crate) async fn close(&self) {
        let _collection = self.collection.lock.lock().await;
        let _flush = self.flush.lock.lock().await;
        let _bulk_files = self.bulk_files.lock.lock().await;
        self.table.close().await;
        self.reader.close_all();
    }
}
