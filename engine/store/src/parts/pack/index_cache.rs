//! The summaries and index blocks that searches have read most recently. Without them, every run
//! costs three reads.

use std::collections::{HashMap, VecDeque};
use std::rc::Rc;

use palisade_engine_format::pack::{PackId, PackSummary, Run};

/// The most cached blocks, which take about 5 KiB each.
const BLOCKS_MAX: usize = 2048;

/// The most memory for summaries, which take about two bytes for each partition in a pack.
const SUMMARY_BYTES_MAX: usize = 32 << 20;

/// A pack, and the number of a block in its index.
type Key = (PackId, u64);

/// Evicts the block that was added first. Packs never change, so no block is ever stale.
#[derive(Debug, Default)]
pub(super) struct IndexCache {
    blocks: HashMap<Key, Rc<[Run]>>,
    order: VecDeque<Key>,
    summaries: VecDeque<Rc<PackSummary>>,
    summary_bytes: usize,
}

impl IndexCache {
    /// Keeps a summary alive. Its pack refers to it weakly.
    pub(super) fn keep_summary(&mut self, summary: Rc<PackSummary>) {
        self.summary_bytes += summary.memory_bytes();
        self.summaries.push_back(summary);
        // The summaries of deleted packs go too.
        while let Some(oldest) = self
            .summaries
            .pop_front_if(|it| self.summary_bytes > SUMMARY_BYTES_MAX || Rc::weak_count(it) == 0)
        {
            self.summary_bytes -= oldest.memory_bytes();
        }
    }

    pub(super) fn get(&self, key: Key) -> Option<Rc<[Run]>> {
        self.blocks.get(&key).cloned()
    }

    pub(super) fn insert(&mut self, key: Key, runs: Rc<[Run]>) {
        if self.blocks.insert(key, runs).is_none() {
            self.order.push_back(key);
        }
        if self.order.len() > BLOCKS_MAX {
            self.blocks.remove(&self.order.pop_front().expect("the cache is not empty"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_cache_drops_its_oldest_block() {
        let mut cache = IndexCache::default();

        for block in [0].into_iter().chain(0..=BLOCKS_MAX as u64) {
            cache.insert((PackId(1), block), Rc::new([]));
        }

        assert_eq!([0, 1].map(|block| cache.get((PackId(1), block)).is_some()), [false, true]);
        assert_eq!(cache.blocks.len(), BLOCKS_MAX);
    }
}
