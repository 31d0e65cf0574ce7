//! Promises that many partitions give at once: one durable file for all of them (`PROTOCOL.md` 16). Each partition's own
//! checkpoint takes its promise over later, and then the file goes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::time::Duration;

use tokio::sync::oneshot;

use super::file::{OpenLogError, replace_file};
use super::snapshot::Intent;
use crate::format::{Checkpoint, Descriptor, LedgerEntry, decode_ledger, encode_ledger};
use crate::id::{Epoch, PartitionId};
use crate::io::disk::{Disk, DiskError, DiskFile, OpenMode};
use crate::partition::context::LogContext;
use crate::partition::log::{PartitionLog, Phase};
use crate::partition::read::fetch::CountDown;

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

/// A promise on its way to the disk.
struct Waiting<D: Disk> {
    entry: LedgerEntry,
    log: Weak<PartitionLog<D>>,
    /// Told whether it is durable.
    written: oneshot::Sender<bool>,
}

/// A file of promises, and whose.
struct Ledger<D: Disk> {
    path: PathBuf,
    logs: Vec<Weak<PartitionLog<D>>>,
}

/// The promises that partitions of a shard share.
pub(crate) struct Ledgers<D: Disk> {
    waiting: RefCell<Vec<Waiting<D>>>,
    is_writing: Cell<bool>,
    written: RefCell<Vec<Ledger<D>>>,
    is_settling: Cell<bool>,
    /// Partitions whose node is taking up an epoch now.
    taking_up: Cell<usize>,
    /// What earlier runs left, while partitions are being opened.
    found: RefCell<BTreeMap<PartitionId, LedgerEntry>>,
}

impl<D: Disk> Default for Ledgers<D> {
    fn default() -> Ledgers<D> {
        Ledgers {
            waiting: RefCell::default(),
            is_writing: Cell::new(false),
            written: RefCell::default(),
            is_settling: Cell::new(false),
            taking_up: Cell::new(0),
            found: RefCell::default(),
        }
    }
}

impl<D: Disk> Ledgers<D> {
    /// Tells whether epochs are being promised or taken up.
    pub(crate) fn is_busy(&self) -> bool {
        self.is_writing.get() || self.taking_up.get() > 0
    }

    /// Counts a partition that takes up an epoch, until the guard drops.
    pub(crate) fn count_taking_up(&self) -> CountDown<'_> {
        self.taking_up.set(self.taking_up.get() + 1);
        CountDown(&self.taking_up)
    }
}

impl<D: Disk> LogContext<D> {
    /// Makes a promise durable together with all others that come meanwhile. Returns `false` if that failed: nobody may
    /// rely on it.
    pub(crate) async fn share_promise(
        self: &Rc<Self>,
        log: &Rc<PartitionLog<D>>,
        epoch: Epoch,
        descriptor: &Descriptor,
    ) -> bool {
        let (written, answer) = oneshot::channel();
        let entry = LedgerEntry { partition: log.id(), epoch, descriptor: descriptor.clone() };
        let log = Rc::downgrade(log);
        self.ledgers.waiting.borrow_mut().push(Waiting { entry, log, written });
        if !self.ledgers.is_writing.replace(true) {
            let context = self.clone();
            self.runtime.spawn(Box::pin(async move { context.write_ledgers().await }));
        }
        answer.await.unwrap_or(false)
    }

    /// Writes what waits, file by file, until nothing does.
    async fn write_ledgers(self: &Rc<Self>) {
        loop {
            if !self.ledgers.waiting.borrow().is_empty() {
                self.runtime.sleep(GATHER_FOR).await;
            }
            let waiting: Vec<_> = {
                let mut waiting = self.ledgers.waiting.borrow_mut();
                let count = waiting.len().min(ENTRIES_MAX);
                waiting.drain(..count).collect()
            };
            if waiting.is_empty() {
                self.ledgers.is_writing.set(false);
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
                    self.ledgers.written.borrow_mut().push(Ledger { path, logs });
                    self.settle_ledgers_later();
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
        if self.ledgers.is_settling.replace(true) {
            return;
        }
        let (runtime, context) = (self.runtime.clone(), Rc::downgrade(self));
        self.runtime.spawn(Box::pin(async move {
            loop {
                runtime.sleep(SETTLE_AFTER).await;
                let Some(context) = context.upgrade() else { return };
                let ledgers = std::mem::take(&mut *context.ledgers.written.borrow_mut());
                if ledgers.is_empty() {
                    context.ledgers.is_settling.set(false);
                    return;
                }
                for ledger in ledgers {
                    context.settle_ledger(ledger).await;
                }
            }
        }));
    }

    async fn settle_ledger(&self, ledger: Ledger<D>) {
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
        let ledgers = std::mem::take(&mut *self.ledgers.written.borrow_mut());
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
        let mut found = self.ledgers.found.borrow_mut();
        for entry in entries {
            let known = found.get(&entry.partition);
            if known.is_none_or(|known| known.epoch < entry.epoch) {
                found.insert(entry.partition, entry);
            }
        }
        Ok(())
    }

    /// Gives a checkpoint the promise that its partition gave with others after it was written. Returns whether there was
    /// one.
    pub(crate) fn raise_promise(&self, checkpoint: &mut Checkpoint) -> bool {
        let found = self.ledgers.found.borrow();
        let entry = found.get(&checkpoint.partition);
        let Some(entry) = entry.filter(|entry| entry.epoch > checkpoint.promise) else {
            return false;
        };
        checkpoint.promise = entry.epoch;
        checkpoint.descriptor = Some(entry.descriptor.clone());
        true
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Makes the promise of an epoch that this node takes up durable together with those of other partitions, if many are at it.
    /// Returns `false` if this one has to write its own.
    pub(crate) async fn take_up_with_others(
        self: &Rc<Self>,
        epoch: Epoch,
        descriptor: &Descriptor,
    ) -> bool {
        let are_many = self.context.ledgers.taking_up.get() >= SHARED_PROMISES_MIN;
        let is_shared = are_many && self.share_promise(epoch, descriptor).await;
        if is_shared {
            self.state.borrow_mut().shared_promise = Some(epoch);
            self.note_promise(epoch, descriptor.clone());
        }
        is_shared
    }

    /// Writes a promise that was made durable with others into the partition's own checkpoint, unless one has it already.
    async fn take_over_promise(self: &Rc<Self>) -> bool {
        let _changing = self.changing.lock().await;
        {
            let state = self.state.borrow();
            if !state.has_shared_promise() {
                return true;
            }
            // Closing it should have taken the promise over, and could not.
            if state.stopped.is_some() || state.phase == Phase::Closed {
                return false;
            }
        }
        self.checkpoint_change(Intent::default()).await.is_ok()
    }
}
