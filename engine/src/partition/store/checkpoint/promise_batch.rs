//! Promises that many partitions give at once: one durable file for all of them (`PROTOCOL.md` 16). Each partition's own
//! checkpoint takes its promise over later, and then the file goes.

use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::time::Duration;

use tokio::sync::oneshot;

use super::file::{OpenLogError, replace_file};
use super::promise_queue::{Ledger, Waiting};
use super::snapshot::Intent;
use crate::format::{Descriptor, LedgerEntry, decode_ledger, encode_ledger};
use crate::id::Epoch;
use crate::io::disk::{Disk, DiskError, DiskFile, OpenMode};
use crate::partition::log::{LogContext, PartitionLog};

/// The directory, in the data directory, of what partitions have promised together.
const PROMISES: &str = "promises";
const EXTENSION: &str = "ledger";
/// What a file ends in until it is whole.
const UNFINISHED: &str = "new";

/// From so many promises asked for together on they share a write.
pub(crate) const SHARED_PROMISES_MIN: usize = 8;

/// The most promises of one file.
const ENTRIES_MAX: usize = 16_384;

/// How long the partitions' own checkpoints are left to what an election has them write anyway.
const SETTLE_AFTER: Duration = Duration::from_secs(10);

/// Others come within so long, and each file costs several syncs.
const GATHER_FOR: Duration = Duration::from_millis(2);

impl<D: Disk> LogContext<D> {
    /// Makes a promise durable together with all others that come meanwhile. Returns `false` if that failed: nobody may
    /// rely on it.
    pub(super) async fn share_promise(
        self: &Rc<Self>,
        log: &Rc<PartitionLog<D>>,
        epoch: Epoch,
        descriptor: &Descriptor,
    ) -> bool {
        let (written, answer) = oneshot::channel();
        let entry = LedgerEntry { partition: log.id(), epoch, descriptor: descriptor.clone() };
        let log = Rc::downgrade(log);
        if self.store.ledgers.push(Waiting { entry, log, written }) {
            let context = self.clone();
            self.runtime.spawn(Box::pin(async move { context.write_ledgers().await }));
        }
        answer.await.unwrap_or(false)
    }

    /// Writes what waits, file by file, until nothing does.
    async fn write_ledgers(self: &Rc<Self>) {
        loop {
            if self.store.ledgers.has_waiting() {
                self.runtime.sleep(GATHER_FOR).await;
            }
            let waiting = self.store.ledgers.take_waiting(ENTRIES_MAX);
            if waiting.is_empty() {
                return;
            }
            let parts = waiting.into_iter().map(|one| (one.entry, (one.log, one.written)));
            let (entries, waiting): (Vec<_>, Vec<_>) = parts.unzip();
            let path = self.write_ledger(&entries).await;
            tracing::debug!(entries = entries.len(), "promises share a file");
            let is_written = path.is_ok();
            let told = waiting.into_iter().map(|(log, written)| {
                // Who does not wait any more has promised nothing to anybody.
                let _ = written.send(is_written);
                log
            });
            let logs = told.collect();
            match path {
                Ok(path) => {
                    if self.store.ledgers.push_written(Ledger { path, logs }) {
                        self.settle_ledgers_later();
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "partitions write their promises one by one");
                }
            }
        }
    }

    async fn write_ledger(&self, entries: &[LedgerEntry]) -> Result<PathBuf, DiskError> {
        let directory = self.directory.join(PROMISES);
        self.disk.create_directory(&directory).await?;
        self.disk.sync_directory(&self.directory).await?;
        let path = directory.join(format!("{:016x}.{EXTENSION}", self.new_segment_id().0));
        replace_file(self, &path, &encode_ledger(entries)).await?;
        Ok(path)
    }

    /// Has the partitions of each file write a checkpoint, those that have written none since, and removes it.
    fn settle_ledgers_later(self: &Rc<Self>) {
        let (runtime, context) = (self.runtime.clone(), Rc::downgrade(self));
        self.runtime.spawn(Box::pin(async move {
            loop {
                runtime.sleep(SETTLE_AFTER).await;
                let Some(context) = context.upgrade() else { return };
                let ledgers = context.store.ledgers.take_written();
                if ledgers.is_empty() {
                    return;
                }
                for ledger in ledgers {
                    context.settle_ledger(ledger).await;
                }
            }
        }));
    }

    async fn settle_ledger(&self, ledger: Ledger<PartitionLog<D>>) {
        let mut is_settled = true;
        // One that was deleted has nothing to keep.
        for log in ledger.logs.iter().filter_map(Weak::upgrade) {
            is_settled &= log.take_over_promise().await;
        }
        // Else the next open finds it.
        if is_settled {
            self.remove_ledgers(&[ledger.path]).await;
        }
    }

    /// Removes files whose promises are all in checkpoints. One that stays says nothing new to the next open.
    pub(crate) async fn remove_ledgers(&self, paths: &[PathBuf]) {
        for path in paths {
            match self.disk.remove(path).await {
                Err(error) if !error.is_missing() => {
                    tracing::warn!(%error, "promises that are kept elsewhere, too, stay where they are");
                }
                _ => {}
            }
        }
    }

    /// Removes the files of this run: every partition has been closed, with its promise.
    pub(crate) async fn remove_own_ledgers(&self) {
        let ledgers = self.store.ledgers.take_written();
        let paths: Vec<_> = ledgers.into_iter().map(|ledger| ledger.path).collect();
        self.remove_ledgers(&paths).await;
    }

    /// Reads what partitions promised together in earlier runs. Returns the files: once all partitions have opened,
    /// nobody needs them.
    pub(crate) async fn read_ledgers(&self) -> Result<Vec<PathBuf>, OpenLogError> {
        let directory = self.directory.join(PROMISES);
        let entries = match self.disk.list(&directory).await {
            Err(error) if error.is_missing() => return Ok(Vec::new()),
            entries => entries?,
        };
        let paths: Vec<_> = entries.iter().map(|entry| directory.join(&entry.name)).collect();
        let has_extension = |path: &&PathBuf, expected| {
            path.extension().is_some_and(|extension| extension == expected)
        };
        let unfinished = paths.iter().filter(|path| has_extension(path, UNFINISHED));
        self.remove_ledgers(&unfinished.cloned().collect::<Vec<_>>()).await;
        let whole: Vec<_> =
            paths.iter().filter(|path| has_extension(path, EXTENSION)).cloned().collect();
        for path in &whole {
            self.read_ledger(path).await?;
        }
        Ok(whole)
    }

    async fn read_ledger(&self, path: &Path) -> Result<(), OpenLogError> {
        // A killed process may not have made it durable, and a promise must not be forgotten again once it was acted upon.
        self.disk.open(path, OpenMode::Read).await?.sync().await?;
        let bytes = self.disk.read_file(path).await?;
        let entries = decode_ledger(&bytes)
            .map_err(|source| OpenLogError::Promises { path: path.to_owned(), source })?;
        entries.into_iter().for_each(|entry| self.store.ledgers.note_found(entry));
        Ok(())
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Makes the promise of an epoch that this node takes up durable together with those of other partitions, if many are at it.
    /// Returns `false` if this one has to write its own.
    pub(super) async fn take_up_with_others(
        self: &Rc<Self>,
        epoch: Epoch,
        descriptor: &Descriptor,
    ) -> bool {
        let are_many = self.context.store.ledgers.activating().get() >= SHARED_PROMISES_MIN;
        let is_shared = are_many && self.share_promise(epoch, descriptor).await;
        if is_shared {
            self.files.note_shared_promise(epoch);
            self.note_promise(epoch, descriptor.clone());
        }
        is_shared
    }

    /// Makes a promise durable with others. One that accepts a loss changes more than that.
    pub(super) async fn share_promise(
        self: &Rc<Self>,
        epoch: Epoch,
        descriptor: &Descriptor,
    ) -> bool {
        let accepts_loss = descriptor.loss_generation > self.state.borrow().fence.loss_generation();
        !accepts_loss && self.context.share_promise(self, epoch, descriptor).await
    }

    /// Writes a promise that was made durable with others into the partition's own checkpoint, unless one has it already.
    async fn take_over_promise(self: &Rc<Self>) -> bool {
        let _changing = self.changing.lock().await;
        {
            let state = self.state.borrow();
            if !self.files.has_shared_promise() {
                return true;
            }
            // Closing it should have taken the promise over, and could not.
            if state.lifecycle.has_ended() {
                return false;
            }
        }
        self.checkpoint_change(Intent::default()).await.is_ok()
    }
}
