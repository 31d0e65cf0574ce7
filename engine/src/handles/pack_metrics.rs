//! The metrics of a shard's packs.

use super::Engine;

/// A snapshot of one shard's packs: the files that its slow partitions share.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PackMetrics {
    /// The packs that exist.
    pub packs: u64,
    /// The bytes of batches in them, including garbage that has not been collected.
    pub pack_bytes: u64,
    /// The garbage that the last collection has left in them. It is freed when space is short.
    pub reclaimable_bytes: u64,
    /// Packs written from the journal since the engine opened.
    pub flushes: u64,
    /// Bytes of batches that flushes did not copy, because their frames became part of a pack.
    pub in_place_bytes: u64,
    /// Bytes that are allocated for the journal's bulk files, and hold no frames yet.
    pub unused_bulk_bytes: u64,
    /// Bytes that merges and garbage collection have copied.
    pub rewritten_bytes: u64,
    /// Partitions that have moved from the packs to segment files of their own.
    pub promotions: u64,
    /// Whether a file of the shard's journal was deleted or truncated while in use. Its partitions
    /// then write to segment files instead of packs until the engine is opened again.
    pub has_lost_journal: bool,
}

impl Engine {
    /// Returns the metrics of each shard's packs, without waiting for the shards.
    #[must_use]
    pub fn pack_metrics(&self) -> Vec<PackMetrics> {
        let of_shards = self.shared.counters.iter().map(|counters| PackMetrics {
            packs: counters.log.packs.get(),
            pack_bytes: counters.log.pack_bytes.get(),
            reclaimable_bytes: counters.log.pack_garbage_bytes.get(),
            flushes: counters.log.packs_written.get(),
            in_place_bytes: counters.log.pack_bytes_in_place.get(),
            unused_bulk_bytes: counters.log.unused_bulk_bytes.get(),
            rewritten_bytes: counters.log.pack_bytes_rewritten.get(),
            promotions: counters.log.promotions.get(),
            has_lost_journal: counters.log.lost_journals.get() > 0,
        });
        of_shards.collect()
    }
}
