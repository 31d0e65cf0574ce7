//! Decides from a shard's flushes which packed partitions should get segment files. No I/O.

use palisade_engine_format::id::PartitionId;

/// With this much in one flush, a partition's write-backs are large enough to be cheap, and its
/// records need no merge.
const HOT_BYTES_MIN: u32 = 128 << 10;

/// The flush of a large bulk file covers a longer time, and needs this fraction (1/n) of its size.
const HOT_SHARE_OF_BULK_FILE: u64 = 128;

/// A bulk file takes long entries without a second write, so only a partition with this fraction
/// (1/n) of a flush gains from a file of its own. Without bulk files, many more do.
const SHARE_WITH_BULK_FILES: u64 = 2;
const SHARE_WITHOUT: u64 = 16;

/// A partition must keep its share for this many entries. One large batch can fill half a flush.
const ENTRIES_MIN: u32 = 32;

/// What one flush has of one partition.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traffic {
    pub(super) short_bytes: u32,
    pub(super) long_bytes: u32,
    pub(super) long_entries: u32,
}

/// The partitions with a large share of the latest flushes, each with its long entries in them.
#[derive(Debug, Default)]
pub(super) struct TrafficShares {
    previous: Vec<(PartitionId, u32)>,
    current: Vec<(PartitionId, u32)>,
    share_bytes: u64,
    hot_bytes: u64,
}

impl TrafficShares {
    pub(super) fn begin_flush(
        &mut self,
        flush_bytes: u64,
        in_place_bytes: u64,
        has_bulk_files: bool,
    ) {
        let share = if has_bulk_files { SHARE_WITH_BULK_FILES } else { SHARE_WITHOUT };
        self.share_bytes = (flush_bytes / share).max(HOT_BYTES_MIN.into());
        self.hot_bytes = (in_place_bytes / HOT_SHARE_OF_BULK_FILE).max(HOT_BYTES_MIN.into());
        self.previous = std::mem::take(&mut self.current);
    }

    /// Records a partition's part of the flush, and returns whether the partition is hot.
    pub(super) fn record(&mut self, partition: PartitionId, traffic: Traffic) -> bool {
        let mut entries = 0;
        if u64::from(traffic.short_bytes + traffic.long_bytes) >= self.share_bytes {
            let earlier = self.previous.iter().find(|(id, _)| *id == partition);
            entries = traffic.long_entries.saturating_add(earlier.map_or(0, |(_, count)| *count));
            self.current.push((partition, entries));
        }
        u64::from(traffic.short_bytes) >= self.hot_bytes || entries >= ENTRIES_MIN
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::{PartitionIndex, StreamId};

    use super::*;

    /// The first flush of 8 MiB after which a partition with these batches of 1 MiB is hot.
    fn first_hot(batches: &[u32], has_bulk_files: bool) -> Option<usize> {
        let partition = PartitionId { stream: StreamId(1), index: PartitionIndex(0) };
        let mut shares = TrafficShares::default();
        batches.iter().cycle().take(100).position(|&long_entries| {
            shares.begin_flush(8 << 20, 0, has_bulk_files);
            let long_bytes = long_entries << 20;
            shares.record(partition, Traffic { short_bytes: 0, long_bytes, long_entries })
        })
    }

    #[test]
    fn only_a_lasting_share_is_hot() {
        assert_eq!(first_hot(&[4], true), Some(7));
        assert_eq!(first_hot(&[3], true), None);
        assert_eq!(first_hot(&[8, 8, 1], true), None);
        assert_eq!(first_hot(&[1], false), Some(31));
    }
}
