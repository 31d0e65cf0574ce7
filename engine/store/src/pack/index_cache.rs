//! The index blocks that searches have read most recently. Without them, every run costs two reads.

use std::collections::{HashMap, VecDeque};
use std::rc::Rc;

use palisade_engine_format::pack::{PackId, Run};

/// The most cached blocks, which take about 5 KiB each.
const BLOCKS_MAX: usize = 2048;

/// A pack, and the number of a block in its index.
type Key = (PackId, u64);

/// Evicts the block that was added first. Packs never change, so no block is ever stale.
#[derive(Debug, Default)]
pub(super) struct IndexCache {
    blocks: HashMap<Key, Rc<[Run]>>,
    order: VecDeque<Key>,
}

impl IndexCache {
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
