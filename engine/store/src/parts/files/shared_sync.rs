//! Makes new files and directory entries durable: a few with their own fsyncs, many with one shared
//! sync of the file system.
//!
//! Each fsync commits the file system's journal and flushes the device's cache. With separate
//! fsyncs, creating or failing over 10,000 partitions would take a minute. Source:
//! `docs/STORAGE.md#many-partitions`.

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};

use futures_util::future::LocalBoxFuture;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile};
use palisade_engine_io::{AnyDisk, AnyFile};
use tokio::sync::Mutex;

use crate::gauge::Gauge;

/// The most files that are fsynced individually at once. Further files wait for a shared sync. That
/// one also waits for other programs' dirty data, so it is avoided for a few files.
const INDIVIDUAL_SYNCS_MAX: usize = 8;

/// A shard's syncs of new files.
#[derive(Debug)]
pub(crate) struct SharedSyncs {
    disk: AnyDisk,
    alone: Gauge,
    /// The files waiting for a shared sync, including the sync in flight.
    waiting: RefCell<Vec<PathBuf>>,
    /// The number of files that have ever joined a shared sync.
    joined: Cell<u64>,
    /// How many of those files the last shared sync covered, and whether it succeeded.
    last: Cell<(u64, bool)>,
    /// Held during a shared sync. The lock is fair, so every covered file sees the result before
    /// the next sync starts.
    running: Mutex<()>,
    /// A shared sync has failed at the device. Every further failure would make all files that are
    /// being written start again, so files are synced individually from then on.
    has_failed: Cell<bool>,
}

impl SharedSyncs {
    pub(crate) fn new(disk: AnyDisk) -> SharedSyncs {
        SharedSyncs {
            disk,
            alone: Gauge::default(),
            waiting: RefCell::default(),
            joined: Cell::new(0),
            last: Cell::default(),
            running: Mutex::default(),
            has_failed: Cell::new(false),
        }
    }

    fn is_quiet(&self) -> bool {
        self.alone.get() < INDIVIDUAL_SYNCS_MAX && self.waiting.borrow().is_empty()
    }

    /// Makes `file` or its directory entries durable, as the closure `alone` would. Under load one
    /// shared sync replaces many such calls. If that sync fails, each caller runs its own closure,
    /// which attributes the error to the right file.
    pub(crate) async fn sync_new(
        &self,
        file: &Path,
        alone: impl AsyncFnOnce() -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        if !self.has_failed.get() && !self.is_quiet() && self.join_shared_sync(file).await {
            return Ok(());
        }
        let _counted = self.alone.enter();
        alone().await
    }

    /// Fsyncs a file through [`sync_new`](Self::sync_new).
    pub(crate) async fn sync_file(&self, file: &AnyFile) -> Result<(), DiskError> {
        self.sync_new(file.path(), async || file.sync().await).await
    }

    /// Waits for a shared sync that starts after this call, and runs it if no other task has.
    /// Returns whether it succeeded.
    fn join_shared_sync<'a>(&'a self, file: &'a Path) -> LocalBoxFuture<'a, bool> {
        Box::pin(async move {
            let own = self.joined.get() + 1;
            self.joined.set(own);
            self.waiting.borrow_mut().push(file.to_owned());
            let _running = self.running.lock().await;
            let (until, is_synced) = self.last.get();
            if own <= until {
                return is_synced;
            }
            // The files stay listed until the sync ends, so that the next caller covers them if
            // this one is cancelled.
            let files = self.waiting.borrow().clone();
            let count = files.len();
            let until = self.joined.get();
            let is_synced = !self.has_failed.get() && self.sync_all(files).await;
            self.waiting.borrow_mut().drain(..count);
            self.last.set((until, is_synced));
            is_synced
        })
    }

    async fn sync_all(&self, files: Vec<PathBuf>) -> bool {
        let count = files.len();
        let failures = self.disk.failed_syncs().count();
        let Err(error) = self.disk.sync_all(files).await else { return true };
        self.has_failed.set(self.disk.failed_syncs().count() != failures);
        if !error.is_declined_sync() {
            tracing::warn!(%error, count, "the shared sync failed; syncing new files individually");
        }
        false
    }
}
