//! Packs: the files that hold the records of all slow partitions of a shard. Source:
//! `docs/STORAGE.md#shared-storage`.

pub(crate) mod collector;
#[cfg(test)]
mod collector_tests;
mod data_writer;
pub(crate) mod garbage;
pub(crate) mod index_cache;
pub(crate) mod list;
pub(crate) mod merge_policy;
pub(crate) mod packs;
pub(crate) mod reader;
pub(crate) mod replay;
pub(crate) mod rewrite;
pub(crate) mod run_parts;
pub(crate) mod run_reader;
pub(crate) mod search;
#[cfg(test)]
mod search_tests;
pub(crate) mod writer;

use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::rc::{Rc, Weak};

use palisade_engine_format::pack::{PackEntry, PackSummary};
use palisade_engine_io::runtime::Runtime;
use tokio::sync::oneshot;

use self::garbage::PackUsage;
use crate::parts::files::layout::ShardDirectory;

/// A pack that a table names. Its file stays for as long as someone holds this value.
#[derive(Debug)]
pub struct Pack {
    pub(crate) entry: PackEntry,
    pub path: PathBuf,
    /// The reader's cache owns it.
    summary: RefCell<Weak<PackSummary>>,
    is_covered: Cell<bool>,
    /// A rewrite could not read the pack, so it is left as it is.
    is_damaged: Cell<bool>,
    /// The length to which the file had shrunk when its partitions were last told, 0 if it was
    /// gone.
    pub(crate) reported_bytes: Cell<Option<u64>>,
    /// As the last collection that visited the pack has measured it.
    usage: Cell<PackUsage>,
    /// The estimated bytes of dropped records that a rewrite had to keep, because their batches
    /// also have live ones.
    pub(crate) inseparable_bytes: Cell<u64>,
    /// Wakes the collector when it is dropped with the pack.
    last_use: RefCell<Option<oneshot::Sender<()>>>,
}

impl Pack {
    pub fn new(directory: &ShardDirectory, entry: PackEntry) -> Pack {
        Pack {
            path: directory.pack_path(entry.id),
            summary: RefCell::default(),
            is_covered: Cell::new(entry.is_covered),
            is_damaged: Cell::new(false),
            reported_bytes: Cell::new(None),
            usage: Cell::default(),
            inseparable_bytes: Cell::new(0),
            last_use: RefCell::default(),
            entry,
        }
    }

    /// Waits until no one holds a pack that has left the table.
    async fn wait_for_readers(self: Rc<Self>) {
        let (sender, dropped) = oneshot::channel();
        self.last_use.replace(Some(sender));
        drop(self);
        _ = dropped.await;
    }

    fn cached_summary(&self) -> Option<Rc<PackSummary>> {
        self.summary.borrow().upgrade()
    }

    /// Returns whether the table's rows include the pack's runs.
    pub(crate) fn is_covered(&self) -> bool {
        self.is_covered.get()
    }

    pub(super) fn cover(&self) {
        self.is_covered.set(true);
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.is_damaged.get()
    }

    pub(crate) fn note_damage(&self) {
        self.is_damaged.set(true);
    }
}

/// The runs that background work handles before it lets appends run: a few dozen microseconds.
const RUNS_PER_TURN: usize = 256;

/// Makes a long loop yield to the shard's other tasks.
pub(crate) struct Pacer<'a> {
    runtime: &'a dyn Runtime,
    runs: usize,
}

impl<'a> Pacer<'a> {
    pub(crate) fn new(runtime: &'a dyn Runtime) -> Pacer<'a> {
        Pacer { runtime, runs: 0 }
    }

    /// Counts the work on `runs` runs, and yields if enough has been done.
    pub(crate) async fn step(&mut self, runs: usize) {
        self.runs += runs;
        if self.runs >= RUNS_PER_TURN {
            self.runs = 0;
            self.runtime.busy_turn().await;
        }
    }
}
