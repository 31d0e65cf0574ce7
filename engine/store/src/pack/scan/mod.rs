//! Reads many packed partitions at once, pack by pack, because partitions that were written together
//! are usually read together. This file decides which pack comes next.
//!
//! A scan reports no errors. A partition that it cannot serve well is told to read alone.

mod cursors;
mod pipeline;
mod plan;

use std::rc::{Rc, Weak};
use std::task::{Context, Poll};

use futures_util::FutureExt;
use palisade_engine_format::id::Offset;
use palisade_engine_format::pack::Run;
use palisade_engine_format::{StoredBatch, WallTime};
use tokio::sync::oneshot;

use self::cursors::Cursors;
use self::pipeline::Pipeline;
use self::plan::Plan;
use super::Pack;
use crate::log::StoredLog;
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
    /// The next batch. Its payload has not been verified.
    Batch(StoredBatch),
    /// The partition has left the scan, because its next record is not in a pack.
    Ended,
    /// The partition has left the scan, and must read up to this many bytes before it returns.
    ReadAlone(usize),
}

enum Index {
    Loaded {
        pack: Weak<Pack>,
        sequence: u64,
        data_bytes: u64,
        runs: Vec<Run>,
    },
    /// Searching it for each partition takes fewer reads.
    TooLarge,
    Unavailable,
}

/// The committed records of many logs, each of which has a small number as its key.
pub struct PackScan {
    store: Rc<Store>,
    cursors: Cursors,
    pipeline: Pipeline,
    /// The index that is being read, and the cursor for which its pack was chosen.
    loading: Option<(oneshot::Receiver<Index>, Option<usize>)>,
    /// The sequence of the last pack, if it was worth reading.
    last_sequence: Option<u64>,
    jumps: u32,
    sparse_packs: u32,
}

impl PackScan {
    pub fn new(store: Rc<Store>) -> PackScan {
        let (cursors, pipeline) = Default::default();
        PackScan {
            store,
            cursors,
            pipeline,
            loading: None,
            last_sequence: None,
            jumps: 0,
            sparse_packs: 0,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.cursors.is_empty()
    }

    /// Adds a log. Returns `false` if the scan cannot read its record at `from`.
    pub fn insert(&mut self, key: usize, log: &Rc<StoredLog>, from: Offset) -> bool {
        self.cursors.insert(key, log, from)
    }

    pub fn remove(&mut self, key: usize) {
        self.cursors.remove(key);
    }

    /// Reports about `bytes_max` of batches. Returns `true` if it should be called again at once;
    /// otherwise it wakes `task` when it has more.
    pub fn poll(
        &mut self,
        task: &mut Context<'_>,
        bytes_max: usize,
        emit: &mut dyn FnMut(usize, ScanEvent),
    ) -> bool {
        if self.is_empty() {
            (self.pipeline, self.loading, self.last_sequence) = Default::default();
            return false;
        }
        let mut bytes = 0;
        while bytes < bytes_max
            && let Poll::Ready(Some((wanted, run_bytes))) =
                self.pipeline.poll_run(&self.store, task)
        {
            bytes += wanted.run.bytes as usize;
            self.cursors.deliver(&wanted, &run_bytes, emit);
        }
        let has_planned = self.poll_plan(task);
        self.pipeline.request(&self.store);
        self.cursors.report_closed(emit);
        has_planned || bytes >= bytes_max
    }

    /// Returns whether an index has arrived.
    fn poll_plan(&mut self, task: &mut Context<'_>) -> bool {
        if self.loading.is_none() && self.pipeline.wants_plan() {
            if self.cursors.open_count() < CURSORS_MIN {
                self.close_all();
            } else {
                let target = self.last_sequence.map_or_else(|| self.cursors.next_open(), |_| None);
                self.load_index(target);
            }
        }
        let Some((index, target)) = &mut self.loading else { return false };
        let (Poll::Ready(index), target) = (index.poll_unpin(task), *target) else { return false };
        (self.loading, self.last_sequence) = (None, None);
        match index.unwrap_or(Index::Unavailable) {
            Index::Loaded { pack, sequence, data_bytes, runs } => {
                if let Some(behind) = self.cursors.furthest_behind(&runs)
                    && self.jumps < JUMPS_MAX
                {
                    self.jumps += 1;
                    self.load_index(Some(behind));
                } else if self.plan(&pack, data_bytes, &runs, target) {
                    self.last_sequence = Some(sequence);
                }
            }
            Index::TooLarge => self.close_all(),
            Index::Unavailable => {
                target.into_iter().for_each(|key| self.cursors.close(key, usize::MAX))
            }
        }
        true
    }

    fn close_all(&mut self) {
        while let Some(key) = self.cursors.next_open() {
            self.cursors.close(key, usize::MAX);
        }
    }

    /// Reads the index of the pack with the next run of `target`, or else of the next pack. That has
    /// a task of its own, because a future that is not polled would keep the pack from being deleted.
    fn load_index(&mut self, target: Option<usize>) {
        let search = target.and_then(|key| self.cursors.search_of(key));
        let (store, after) = (self.store.clone(), self.last_sequence);
        let (blocks_max, (sender, index)) = (self.cursors.open_count() as u64, oneshot::channel());
        self.loading = Some((index, target));
        let load = async move {
            let pack = match search {
                Some(search) => search.locate(&store.shared, WallTime::UNKNOWN).await?.0,
                None => {
                    let state = store.shared.table.state();
                    state.packs().get(state.packs().index_after(after?))?.clone()
                }
            };
            if pack.entry.index_blocks() > blocks_max {
                // The next pack may belong to other partitions altogether.
                return target.map(|_| Index::TooLarge);
            }
            let mut runs = Vec::new();
            store.shared.reader.for_each_run(&pack, |run| runs.push(run)).await.ok()?;
            let (sequence, data_bytes) = (pack.entry.sequence, pack.entry.data_bytes());
            Some(Index::Loaded { pack: Rc::downgrade(&pack), sequence, data_bytes, runs })
        };
        let send = |index: Option<Index>| drop(sender.send(index.unwrap_or(Index::Unavailable)));
        self.store.runtime.spawn(Box::pin(load.map(send)));
    }

    /// Plans the reads of one pack. Returns whether the scan should go on with the next one.
    fn plan(
        &mut self,
        pack: &Weak<Pack>,
        data_bytes: u64,
        runs: &[Run],
        target: Option<usize>,
    ) -> bool {
        self.jumps = 0;
        let wanted = self.cursors.select(runs);
        if wanted.is_empty() {
            target.into_iter().for_each(|key| self.cursors.close(key, usize::MAX));
            return false;
        }
        self.pipeline.push(pack, Plan::new(&wanted, self.store.read_queue.piece_bytes()));
        if let Some(key) = self.cursors.next_starved() {
            self.cursors.close(key, STARVED_READ_BYTES);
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
