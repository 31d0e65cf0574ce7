//! How new files and names become durable: a few each by syncs of its own, many by one sync of the file system.
//!
//! Each sync commits the file system's journal and empties the device's cache: ten thousand partitions that are made, or take
//! up an epoch, would wait a minute for theirs (ADR-0030).

use std::cell::{Cell, RefCell};
use std::path::{Path, PathBuf};

use tokio::sync::Mutex;

use super::gauge::Gauge;
use crate::io::disk::{Disk, DiskError, DiskFile};

/// Files that are synced at a time, each by itself. Who comes then waits for a sync with others: that one waits for what other
/// programs have written there, too, so a few do without.
const ALONE_MAX: usize = 8;

/// The syncs of new files of a shard.
#[derive(Debug)]
pub(crate) struct SharedSyncs<D> {
    disk: D,
    alone: Gauge,
    /// Files that wait for a joint sync, the one under way included.
    waiting: RefCell<Vec<PathBuf>>,
    /// How many have ever waited for one.
    joined: Cell<u64>,
    /// How many of them the last one was for, and whether it did what they waited for.
    last: Cell<(u64, bool)>,
    /// Held during a joint sync. Fair, so all it was for learn how it ended before the next one begins.
    turn: Mutex<()>,
}

impl<D: Disk> SharedSyncs<D> {
    pub(crate) fn new(disk: D) -> SharedSyncs<D> {
        SharedSyncs {
            disk,
            alone: Gauge::default(),
            waiting: RefCell::default(),
            joined: Cell::new(0),
            last: Cell::default(),
            turn: Mutex::default(),
        }
    }

    fn is_quiet(&self) -> bool {
        self.alone.get() < ALONE_MAX && self.waiting.borrow().is_empty()
    }

    /// Makes durable what `alone` would: `file`, its name or those above it. With many others one sync does for all; where that
    /// fails, each is synced by itself, which tells whose fault it is.
    pub(crate) async fn sync_new(
        &self,
        file: &Path,
        alone: impl AsyncFnOnce() -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        if !self.is_quiet() && self.sync_with_others(file).await {
            return Ok(());
        }
        let _counted = self.alone.enter();
        alone().await
    }

    /// Makes a file durable as [`sync_new`](Self::sync_new) does.
    pub(crate) async fn sync_file(&self, file: &D::File) -> Result<(), DiskError> {
        self.sync_new(file.path(), async || file.sync().await).await
    }

    /// Waits for a sync that begins after this call, and makes it if nobody else has.
    async fn sync_with_others(&self, file: &Path) -> bool {
        let own = self.joined.get() + 1;
        self.joined.set(own);
        self.waiting.borrow_mut().push(file.to_owned());
        let _turn = self.turn.lock().await;
        let (until, is_synced) = self.last.get();
        if own <= until {
            return is_synced;
        }
        // They stay until it is over: if this caller goes away meanwhile, the next one syncs for them.
        let files = self.waiting.borrow().clone();
        let (count, until) = (files.len(), self.joined.get());
        let synced = self.disk.sync_all(files).await;
        if let Err(error) = &synced
            && !error.is_declined_sync()
        {
            tracing::warn!(%error, count, "new files are synced one by one");
        }
        self.waiting.borrow_mut().drain(..count);
        self.last.set((until, synced.is_ok()));
        synced.is_ok()
    }
}
