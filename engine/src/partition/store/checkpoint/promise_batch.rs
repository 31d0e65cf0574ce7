//! Promise batches: one durable file holds the promises of many partitions (`PROTOCOL.md` 16). Each
//! promise is later folded into its partition's checkpoint, and then the file is deleted.

use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::time::Duration;

use tokio::sync::oneshot;

use super::file::{OpenLogError, replace_file};
use super::promise_queue::{PromiseBatch, Waiting};
use super::snapshot::CheckpointIntent;
use crate::format::{Descriptor, LedgerEntry, decode_ledger, encode_ledger};
use crate::id::Epoch;
use crate::io::disk::{Disk, DiskError, DiskFile, OpenMode};
use crate::partition::log::{LogContext, PartitionLog};

/// The subdirectory of the data directory that holds the promise batches.
const PROMISES: &str = "promises";
const EXTENSION: &str = "ledger";
/// The extension of a file that is still being written.
const UNFINISHED: &str = "new";

/// The number of concurrent promises from which they are batched.
pub(crate) const BATCHED_PROMISES_MIN: usize = 8;

/// The most promises in one file.
const ENTRIES_MAX: usize = 16_384;

/// The delay before a batch is folded into checkpoints. The election usually writes those
/// checkpoints sooner anyway.
const FOLD_AFTER: Duration = Duration::from_secs(10);

/// How long to wait for more promises before writing a batch, because each file costs several
/// fsyncs.
const BATCH_LINGER: Duration = Duration::from_millis(2);

impl<D: Disk> LogContext<D> {
    /// Makes a promise durable in a batch with concurrent promises. Returns `false` if the write
    /// failed, in which case the promise must not be relied on.
    pub(super) async fn batch_promise(
        self: &Rc<Self>,
        log: &Rc<PartitionLog<D>>,
        epoch: Epoch,
        descriptor: &Descriptor,
    ) -> bool {
        let (written, answer) = oneshot::channel();
        let entry = LedgerEntry { partition: log.id(), epoch, descriptor: descriptor.clone() };
        let log = Rc::downgrade(log);
        if self.store.promise_batches.push(Waiting { entry, log, written }) {
            let context = self.clone();
            self.runtime.spawn(Box::pin(async move { context.write_promise_batches().await }));
        }
        answer.await.unwrap_or(false)
    }

    /// Writes the waiting promises, one file at a time, until none is left.
    async fn write_promise_batches(self: &Rc<Self>) {
        loop {
            if self.store.promise_batches.has_waiting() {
                self.runtime.sleep(BATCH_LINGER).await;
            }
            let waiting = self.store.promise_batches.take_waiting(ENTRIES_MAX);
            if waiting.is_empty() {
                return;
            }
            let parts = waiting.into_iter().map(|one| (one.entry, (one.log, one.written)));
            let (entries, waiting): (Vec<_>, Vec<_>) = parts.unzip();
            let path = self.write_promise_batch(&entries).await;
            tracing::debug!(entries = entries.len(), "writing a promise batch");
            let is_written = path.is_ok();
            let notified = waiting.into_iter().map(|(log, written)| {
                // A caller that was cancelled has not reported its promise to anyone.
                let _ = written.send(is_written);
                log
            });
            let logs = notified.collect();
            match path {
                Ok(path) => {
                    if self.store.promise_batches.push_written(PromiseBatch { path, logs }) {
                        self.fold_promise_batches_later();
                    }
                }
                Err(error) => {
                    tracing::warn!(%error,
                        "cannot write a promise batch; each partition checkpoints its own promise");
                }
            }
        }
    }

    async fn write_promise_batch(&self, entries: &[LedgerEntry]) -> Result<PathBuf, DiskError> {
        let directory = self.directory.join(PROMISES);
        self.disk.create_directory(&directory).await?;
        self.disk.sync_directory(&self.directory).await?;
        let path = directory.join(format!("{:016x}.{EXTENSION}", self.new_segment_id().0));
        replace_file(self, &path, &encode_ledger(entries)).await?;
        Ok(path)
    }

    /// Starts the background task that folds each batch into its partitions' checkpoints and
    /// deletes the file.
    fn fold_promise_batches_later(self: &Rc<Self>) {
        let (runtime, context) = (self.runtime.clone(), Rc::downgrade(self));
        self.runtime.spawn(Box::pin(async move {
            loop {
                runtime.sleep(FOLD_AFTER).await;
                let Some(context) = context.upgrade() else { return };
                let promise_batches = context.store.promise_batches.take_written();
                if promise_batches.is_empty() {
                    return;
                }
                for batch in promise_batches {
                    context.fold_promise_batch(batch).await;
                }
            }
        }));
    }

    async fn fold_promise_batch(&self, batch: PromiseBatch<PartitionLog<D>>) {
        let mut is_folded = true;
        // A deleted partition needs no checkpoint.
        for log in batch.logs.iter().filter_map(Weak::upgrade) {
            is_folded &= log.checkpoint_batched_promise().await;
        }
        // Otherwise the file stays for the next open.
        if is_folded {
            self.remove_promise_batches(&[batch.path]).await;
        }
    }

    /// Deletes batch files whose promises are all in checkpoints. A file that stays behind is
    /// harmless.
    pub(crate) async fn remove_promise_batches(&self, paths: &[PathBuf]) {
        for path in paths {
            match self.disk.remove(path).await {
                Err(error) if !error.is_missing() => {
                    tracing::warn!(%error, "cannot delete an obsolete promise batch");
                }
                _ => {}
            }
        }
    }

    /// Deletes this incarnation's batch files, after every partition has checkpointed its promise
    /// on close.
    pub(crate) async fn remove_own_promise_batches(&self) {
        let promise_batches = self.store.promise_batches.take_written();
        let paths: Vec<_> = promise_batches.into_iter().map(|batch| batch.path).collect();
        self.remove_promise_batches(&paths).await;
    }

    /// Reads the promise batches of earlier incarnations. Returns their paths, which can be deleted
    /// once all partitions have opened.
    pub(crate) async fn read_promise_batches(&self) -> Result<Vec<PathBuf>, OpenLogError> {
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
        self.remove_promise_batches(&unfinished.cloned().collect::<Vec<_>>()).await;
        let whole: Vec<_> =
            paths.iter().filter(|path| has_extension(path, EXTENSION)).cloned().collect();
        for path in &whole {
            self.read_promise_batch(path).await?;
        }
        Ok(whole)
    }

    async fn read_promise_batch(&self, path: &Path) -> Result<(), OpenLogError> {
        // A killed process may not have fsynced the file, and a promise that has been acted on must
        // never be lost.
        self.disk.open(path, OpenMode::Read).await?.sync().await?;
        let bytes = self.disk.read_file(path).await?;
        let entries = decode_ledger(&bytes)
            .map_err(|source| OpenLogError::Promises { path: path.to_owned(), source })?;
        entries.into_iter().for_each(|entry| self.store.promise_batches.note_found(entry));
        Ok(())
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Makes the promise for an epoch activation durable in a batch, if many partitions are
    /// activating at once. Returns `false` if the partition must write its own checkpoint.
    pub(super) async fn batch_activation_promise(
        self: &Rc<Self>,
        epoch: Epoch,
        descriptor: &Descriptor,
    ) -> bool {
        let are_many =
            self.context.store.promise_batches.activating().get() >= BATCHED_PROMISES_MIN;
        let is_shared = are_many && self.batch_promise(epoch, descriptor).await;
        if is_shared {
            self.files.note_batched_promise(epoch);
            self.apply_promise(epoch, descriptor.clone());
        }
        is_shared
    }

    /// Makes a promise durable in a promise batch. Returns `false` if that fails, or for an unclean
    /// election, which changes more state and needs a checkpoint.
    pub(super) async fn batch_promise(
        self: &Rc<Self>,
        epoch: Epoch,
        descriptor: &Descriptor,
    ) -> bool {
        let accepts_loss = descriptor.loss_generation > self.state.borrow().fence.loss_generation();
        !accepts_loss && self.context.batch_promise(self, epoch, descriptor).await
    }

    /// Folds a batched promise into the partition's checkpoint. Returns whether the checkpoint now
    /// has it.
    async fn checkpoint_batched_promise(self: &Rc<Self>) -> bool {
        let _changing = self.changing.lock().await;
        {
            let state = self.state.borrow();
            if !self.files.has_batched_promise() {
                return true;
            }
            // Closing the log should have checkpointed the promise, but failed.
            if state.lifecycle.has_ended() {
                return false;
            }
        }
        self.checkpoint_change(CheckpointIntent::default()).await.is_ok()
    }
}
