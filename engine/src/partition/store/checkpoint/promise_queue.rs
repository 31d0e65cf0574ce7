//! The promises of a shard that wait for a shared write, and the files that hold them afterwards.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Weak;

use tokio::sync::oneshot;

use crate::format::{Checkpoint, LedgerEntry};
use crate::id::PartitionId;
use crate::resources::Gauge;

/// A promise that is waiting for the next batch.
pub(crate) struct Waiting<L> {
    pub(crate) entry: LedgerEntry,
    pub(crate) log: Weak<L>,
    /// Receives whether the promise is durable.
    pub(crate) written: oneshot::Sender<bool>,
}

/// A written promise batch, and the partitions in it.
pub(crate) struct PromiseBatch<L> {
    pub(crate) path: PathBuf,
    pub(crate) logs: Vec<Weak<L>>,
}

/// A shard's promise batches.
pub(crate) struct PromiseBatches<L> {
    waiting: RefCell<Vec<Waiting<L>>>,
    is_writing: Cell<bool>,
    written: RefCell<Vec<PromiseBatch<L>>>,
    is_folding: Cell<bool>,
    /// The number of partitions that are activating an epoch.
    activating: Gauge,
    /// The batched promises of earlier incarnations, used while partitions are being opened.
    found: RefCell<BTreeMap<PartitionId, LedgerEntry>>,
}

impl<L> Default for PromiseBatches<L> {
    fn default() -> PromiseBatches<L> {
        PromiseBatches {
            waiting: RefCell::default(),
            is_writing: Cell::new(false),
            written: RefCell::default(),
            is_folding: Cell::new(false),
            activating: Gauge::default(),
            found: RefCell::default(),
        }
    }
}

impl<L> PromiseBatches<L> {
    /// Returns whether epochs are being promised or activated.
    pub(crate) fn is_busy(&self) -> bool {
        self.is_writing.get() || self.activating.get() > 0
    }

    /// Counts the partitions that are activating an epoch.
    pub(crate) fn activating(&self) -> &Gauge {
        &self.activating
    }

    /// Queues a promise. Returns `true` if the caller must start the task that writes the queue.
    pub(crate) fn push(&self, promise: Waiting<L>) -> bool {
        self.waiting.borrow_mut().push(promise);
        !self.is_writing.replace(true)
    }

    pub(crate) fn has_waiting(&self) -> bool {
        !self.waiting.borrow().is_empty()
    }

    /// Takes the promises of the next file. The writing task must end if there are none.
    pub(crate) fn take_waiting(&self, count_max: usize) -> Vec<Waiting<L>> {
        let mut waiting = self.waiting.borrow_mut();
        let count = waiting.len().min(count_max);
        self.is_writing.set(count > 0);
        waiting.drain(..count).collect()
    }

    /// Records a written file. Returns `true` if the caller must start the task that folds files
    /// into checkpoints.
    pub(crate) fn push_written(&self, file: PromiseBatch<L>) -> bool {
        self.written.borrow_mut().push(file);
        !self.is_folding.replace(true)
    }

    /// Takes the written files. The folding task must end if there are none.
    pub(crate) fn take_written(&self) -> Vec<PromiseBatch<L>> {
        let written = self.written.take();
        if written.is_empty() {
            self.is_folding.set(false);
        }
        written
    }

    /// Records a promise that an earlier incarnation left, unless the partition has a higher one.
    pub(crate) fn note_found(&self, entry: LedgerEntry) {
        let mut found = self.found.borrow_mut();
        if found.get(&entry.partition).is_none_or(|known| known.epoch < entry.epoch) {
            found.insert(entry.partition, entry);
        }
    }

    /// Raises a checkpoint's promise to a higher one from a promise batch. Returns whether there
    /// was one.
    pub(crate) fn raise_promise(&self, checkpoint: &mut Checkpoint) -> bool {
        let found = self.found.borrow();
        let entry = found.get(&checkpoint.partition);
        let Some(entry) = entry.filter(|entry| entry.epoch > checkpoint.promise) else {
            return false;
        };
        checkpoint.promise = entry.epoch;
        checkpoint.descriptor = Some(entry.descriptor.clone());
        true
    }
}
