//! Sums up a node's disk for the voters, which must know whether a new replica fits. No I/O.

use std::cmp::Reverse;

use palisade_engine::id::PartitionId as EngineId;
use palisade_sidecar_metadata::state::PartitionId;
use palisade_sidecar_metadata::wire::session::health::{DiskUsage, LISTED_SIZES_MAX, ReplicaSize};
use uuid::Uuid;

/// A disk with less free space is nearly full.
pub(crate) const FREE_PERCENT_MIN: u64 = 5;

/// The engine refuses appends once only this fraction (1/n) of the disk is free, or the next
/// constant if that is less. Source: `docs/RECOVERY.md`.
const RESERVE_SHARE: u64 = 8;
const RESERVE_BYTES_MAX: u64 = 512 << 20;

/// Converts the engine's id of a partition to that of the metadata.
pub(crate) fn id_of(id: EngineId) -> PartitionId {
    PartitionId { stream: Uuid::from_u128(id.stream.0), index: id.index.0 }
}

/// New replicas must leave a disk neither nearly full, nor so full that appends are refused.
pub(crate) fn summarize(
    disk_bytes: u64,
    available_bytes: u64,
    mut replicas: Vec<ReplicaSize>,
) -> DiskUsage {
    let reserve_bytes = (disk_bytes / RESERVE_SHARE).min(RESERVE_BYTES_MAX);
    let kept_bytes = reserve_bytes.max(disk_bytes / 100 * FREE_PERCENT_MIN);
    let mut unlisted_bytes_max = 0;
    if replicas.len() > LISTED_SIZES_MAX {
        let (_, next, _) =
            replicas.select_nth_unstable_by_key(LISTED_SIZES_MAX, |it| Reverse(it.bytes));
        unlisted_bytes_max = next.bytes;
    }
    DiskUsage {
        room_bytes: available_bytes.saturating_sub(kept_bytes),
        largest: replicas.into_iter().filter(|it| it.bytes > unlisted_bytes_max).collect(),
        unlisted_bytes_max,
        file_system: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_lists_the_largest_replicas_and_bounds_the_others() {
        let replica = |index: u32| {
            let partition = PartitionId { stream: Uuid::nil(), index };
            ReplicaSize { partition, bytes: index.into() }
        };

        let usage = summarize(800, 300, (0..1_000).map(replica).collect());

        assert_eq!(usage.room_bytes, 200);
        assert_eq!(usage.largest.len(), LISTED_SIZES_MAX);
        assert_eq!(usage.unlisted_bytes_max, 999 - LISTED_SIZES_MAX as u64);
    }

    #[test]
    fn large_disk_keeps_a_twentieth_free() {
        assert_eq!(summarize(100 << 30, 6 << 30, Vec::new()).room_bytes, 1 << 30);
    }
}
