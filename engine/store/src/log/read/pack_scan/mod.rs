//! Reads many packed partitions at once, pack by pack, because partitions that were written
//! together are usually read together. This file decides which pack comes next.
//!
//! A scan reports no errors. A partition that it cannot serve well is told to read alone. The
//! consumer must drop what a scan has read of a log that was truncated below its high watermark.
//!
//! A cache of chunks would not do: one read of 1 MiB touches hundreds of packs, and would evict
//! them before the next partition asks. A partition that has had nothing for 64 packs of ordinary
//! size gets a read of its own, so that an old backlog does not starve it.

mod cursors;
mod indexes;
mod pipeline;
mod plan;
mod scanned_run;

use std::rc::{Rc, Weak};
use std::task::{Context, Poll};

use palisade_engine_format::id::Offset;

use self::cursors::{Cursors, Match};
use self::indexes::{Index, Indexes};
use self::pipeline::Pipeline;
use self::plan::Plan;
pub use self::scanned_run::ScannedRun;
use crate::log::StoredLog;
use crate::parts::pack::Pack;
use crate::store::Store;

/// Fewer partitions have too little to share.
const CURSORS_MIN: usize = 4;

/// How often a scan goes back to an earlier pack before it reads one.
const JUMPS_MAX: u32 = 8;

/// A pack is sparse if less than this, and less than an eighth of it, is wanted. After a few in a
/// row, their partitions read alone, which asks many packs at a time.
const SPARSE_BYTES_MAX: u64 = 256 << 10;
const SPARSE_PACKS_MAX: u32 = 3;

/// What a partition reads alone while the scan is busy with much older packs.
const STARVED_READ_BYTES: usize = 32 << 10;

/// What a scan has for one partition.
#[derive(Debug)]
pub enum ScanEvent {
    /// The next batches. If some are damaged, the consumer must remove the partition.
    Run(ScannedRun),
    /// The partition has left the scan, at the end of what the packs had of it.
    Ended,
    /// The partition has left the scan, and must read up to this many bytes before it returns.
    ReadAlone(usize),
}

/// The committed records of many logs, each of which has a small number as its key.
pub struct PackScan {
    store: Rc<Store>,
    cursors: Cursors,
    pipeline: Pipeline,
    indexes: Indexes,
    /// The cursor for which the next pack was chosen, unless it simply follows the last one.
    target: Option<usize>,
    jumps: u32,
    sparse_packs: u32,
}

impl PackScan {
    pub fn new(store: Rc<Store>) -> PackScan {
        let (cursors, pipeline, indexes) = Default::default();
        PackScan { store, cursors, pipeline, indexes, target: None, jumps: 0, sparse_packs: 0 }
    }

    pub fn is_empty(&self) -> bool {
        self.cursors.is_empty()
    }

    /// Adds a log. Returns `false` if the scan cannot read its record at `from`.
    pub fn insert(&mut self, key: usize, log: &Rc<StoredLog>, from: Offset) -> bool {
        self.cursors.insert(key, log, from)
    }

    /// Returns whether a scan could read `log` at `offset`.
    pub fn covers(log: &StoredLog, offset: Offset) -> bool {
        log.state.borrow().segments.packed_at(offset).is_some()
    }

    pub fn remove(&mut self, key: usize) {
        self.cursors.remove(key);
    }

    /// Loads the first indexes while more logs are being added.
    pub fn prepare(&mut self, task: &mut Context<'_>) {
        if self.indexes.is_empty()
            && self.cursors.open_count() >= CURSORS_MIN
            && let Some(key) = self.cursors.next_open()
        {
            self.seek(key);
        }
        _ = self.indexes.poll_rewind(&self.store, task, &self.cursors, false);
    }

    /// Reports about `bytes_max` of batches. Returns `true` if it should be called again at once;
    /// otherwise it wakes `task` when it has more.
    pub fn poll(
        &mut self,
        task: &mut Context<'_>,
        bytes_max: usize,
        events: &mut Vec<(usize, ScanEvent)>,
    ) -> bool {
        if self.is_empty() {
            (self.pipeline, self.indexes) = Default::default();
            return false;
        }
        let mut bytes = 0;
        while bytes < bytes_max
            && let Poll::Ready(Some((wanted, run_bytes))) =
                self.pipeline.poll_run(&self.store, task)
        {
            self.pipeline.key_ahead().inspect(|key| self.cursors.prefetch(*key));
            bytes += wanted.run.bytes as usize;
            self.cursors.deliver(&wanted, run_bytes, events);
        }
        // Planning would hold up the batches and the next reads, so it waits for a pause if it can.
        let has_planned = (bytes == 0 || self.pipeline.has_requested_all()) && self.poll_plan(task);
        self.pipeline.request(&self.store);
        self.cursors.report_closed(events);
        has_planned || bytes > 0
    }

    /// Returns whether an index has arrived.
    fn poll_plan(&mut self, task: &mut Context<'_>) -> bool {
        if !self.pipeline.wants_plan() {
            return false;
        }
        if self.indexes.is_empty() {
            if self.cursors.open_count() < CURSORS_MIN {
                self.close_all();
            }
            let Some(key) = self.cursors.next_open() else { return false };
            self.seek(key);
        }
        if self.indexes.poll_rewind(&self.store, task, &self.cursors, true).is_pending() {
            return false;
        }
        let Poll::Ready(index) = self.indexes.poll_next(task) else { return false };
        match (index, self.target.take()) {
            (Index::Loaded { pack, sequence, data_bytes, weight, runs }, target) => {
                let matches = self.cursors.matches(&runs);
                if let Some(behind) = self.cursors.furthest_behind(&matches)
                    && self.jumps < JUMPS_MAX
                {
                    self.jumps += 1;
                    self.seek(behind);
                } else if self.plan(&pack, data_bytes, weight, &matches, target) {
                    self.indexes.continue_after(&self.store, sequence, self.cursors.open_count());
                } else {
                    self.indexes.clear();
                }
            }
            // More partitions have come since it was requested.
            (Index::TooLarge(blocks), _) if blocks <= self.cursors.open_count() as u64 => {
                self.indexes.clear()
            }
            // Searching the index for each partition takes fewer reads.
            (Index::TooLarge(_), Some(_)) => self.close_all(),
            (Index::Unavailable, Some(key)) => self.cursors.close(key, usize::MAX),
            (_, None) => self.indexes.clear(),
        }
        true
    }

    fn seek(&mut self, key: usize) {
        self.target = Some(key);
        self.indexes.seek(&self.store, self.cursors.search_of(key), self.cursors.open_count());
    }

    fn close_all(&mut self) {
        while let Some(key) = self.cursors.next_open() {
            self.cursors.close(key, usize::MAX);
        }
    }

    /// Plans the reads of one pack. Returns whether the scan should go on with the next one.
    fn plan(
        &mut self,
        pack: &Weak<Pack>,
        data_bytes: u64,
        weight: u64,
        matches: &[Match<'_>],
        target: Option<usize>,
    ) -> bool {
        self.jumps = 0;
        let wanted = self.cursors.select(matches, weight);
        if wanted.is_empty() {
            target.into_iter().for_each(|key| self.cursors.close(key, usize::MAX));
            return false;
        }
        self.pipeline.push(pack, Plan::new(&wanted, self.store.env.gate.piece_bytes()));
        for _ in 0..weight {
            if let Some(key) = self.cursors.next_starved() {
                self.cursors.close(key, STARVED_READ_BYTES);
            }
        }
        let wanted_bytes: u64 = wanted.iter().map(|it| u64::from(it.run.bytes)).sum();
        let is_sparse = wanted_bytes < SPARSE_BYTES_MAX.min(data_bytes / 8);
        self.sparse_packs = if is_sparse { self.sparse_packs.saturating_add(1) } else { 0 };
        if self.sparse_packs >= SPARSE_PACKS_MAX {
            wanted.iter().for_each(|it| self.cursors.close(it.key, usize::MAX));
        }
        self.sparse_packs < SPARSE_PACKS_MAX
    }
}
