//! Snapshots of partition state and shard counters, as plain values for display or export.

use std::sync::Arc;
use std::time::Duration;

use palisade_engine_format::Watermarks;
use palisade_engine_format::id::{Epoch, NodeId, PartitionId, PartitionName};
use palisade_engine_io::disk::DiskError;

use super::shards::ShardIndex;
use crate::shard::{PartitionRecord, ShardCounters, shard_of};

/// A snapshot of one partition's state.
#[derive(Clone, Debug)]
pub struct PartitionStatus {
    /// The partition's id.
    pub id: PartitionId,
    /// The partition's name.
    pub name: PartitionName,
    /// The shard that runs the partition.
    pub shard: ShardIndex,
    /// The partition's watermarks.
    pub watermarks: Watermarks,
    /// The highest epoch that this replica has promised.
    pub promised: Epoch,
    /// The epoch in which this node owns the partition, if it does.
    pub owned: Option<Epoch>,
    /// The nodes that may elect themselves, in order, when both the metadata majority and the owner
    /// are lost. Empty unless the policy is `self-elect`.
    pub successors: Vec<NodeId>,
    /// The number of segments on disk, including the active one.
    pub segments: u64,
    /// Their total size in bytes.
    pub segment_bytes: u64,
    /// Preallocated bytes of the active and the next segment that hold no records yet. Updated
    /// every 100 ms.
    pub preallocated_bytes: u64,
    /// The number of segments with unreadable records. They are repaired if other replicas exist.
    pub damaged_segments: u64,
    /// Whether appends are rejected because the disk is full.
    pub is_disk_full: bool,
    /// Whether this node owns the partition but reaches too few replicas to commit. Either it lost
    /// them at least two seconds ago, or they do not have the epoch's marker yet, as happens
    /// briefly after each election.
    pub is_cut_off: bool,
    /// Whether the partition has been closed.
    pub is_closed: bool,
    /// The I/O error that stopped the partition, if any.
    pub stopped: Option<Arc<DiskError>>,
}

/// Counts the open partitions in each state of [`PartitionStatus`].
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionCounts {
    /// The partitions that the caller has selected.
    pub selected: usize,
    pub owned: usize,
    pub stopped: usize,
    pub disk_full: usize,
    pub cut_off: usize,
    pub damaged_segments: u64,
}

impl PartitionCounts {
    pub(super) fn add(&mut self, record: &PartitionRecord, is_selected: bool) {
        let status = &record.status;
        self.selected += usize::from(is_selected);
        self.owned += usize::from(status.owned().is_some());
        self.stopped += usize::from(status.stopped().is_some());
        self.disk_full += usize::from(status.is_disk_full());
        self.cut_off += usize::from(status.has_lost_quorum());
        self.damaged_segments += status.damaged_segments();
    }
}

impl PartitionStatus {
    pub(super) fn of(record: &PartitionRecord, shards: usize) -> PartitionStatus {
        let status = &record.status;
        PartitionStatus {
            id: record.id,
            name: record.name.clone(),
            shard: ShardIndex(shard_of(&record.id, shards)),
            watermarks: status.watermarks.load(),
            promised: status.promised(),
            owned: status.owned(),
            successors: status.successors(),
            segments: status.segments(),
            segment_bytes: status.segment_bytes(),
            preallocated_bytes: status.preallocated_bytes(),
            damaged_segments: status.damaged_segments(),
            is_disk_full: status.is_disk_full(),
            is_cut_off: status.has_lost_quorum(),
            is_closed: status.is_closed(),
            stopped: status.stopped().cloned(),
        }
    }
}

/// A snapshot of the metrics of all shards.
#[derive(Clone, Debug, Default)]
pub struct EngineMetrics {
    /// The metrics of each shard, by shard index.
    pub shards: Vec<ShardMetrics>,
}

/// A snapshot of one shard's metrics.
///
/// Fields that describe what is currently in flight, in memory or on disk are gauges. The other
/// counts only grow. A *group* is the set of batches that one write stores (group commit).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShardMetrics {
    /// Batches that were assigned an offset.
    pub appends: u64,
    /// Records in those batches.
    pub records: u64,
    /// Their total size in bytes.
    pub append_bytes: u64,
    /// Groups submitted to the device.
    pub groups: u64,
    /// Bytes of those groups, including padding.
    pub group_bytes: u64,
    /// Deferred fsyncs. Each one covers many groups that were written while no caller waited for
    /// durability.
    pub group_syncs: u64,
    /// Appends rejected with `Busy` (backpressure).
    pub busy: u64,
    /// Appends rejected for another reason.
    pub refused: u64,
    /// Appends acknowledged.
    pub acknowledged: u64,
    /// Retried appends that were deduplicated and got the result of their first attempt.
    pub repeated: u64,
    /// Durable appends that were not acknowledged because the lease or the epoch had ended.
    pub withheld: u64,
    /// Segments started because the previous one was full.
    pub rolls: u64,
    /// Segments that reuse a recycled file.
    pub recycled_segments: u64,
    /// Frames submitted to the journal, the shard's shared write-ahead log.
    pub journal_frames: u64,
    /// Groups in those frames.
    pub journal_groups: u64,
    /// Bytes of those frames, including padding.
    pub journal_bytes: u64,
    /// Bytes of frames that are held in memory until their groups are durable in segments.
    pub journal_memory_bytes: u64,
    /// Groups written back from the journal to segments.
    pub stored_groups: u64,
    /// Checkpoints written.
    pub checkpoints: u64,
    /// Reads served entirely from memory.
    pub tail_reads: u64,
    /// Reads that went to the disk.
    pub cold_reads: u64,
    /// Replies served from read-ahead buffers. One read may count several times.
    pub ahead_reads: u64,
    /// Replies that were copied because readers already pin their share of the arena.
    pub copied_reads: u64,
    /// Partitions stopped by an I/O error.
    pub stopped: u64,
    /// Appends rejected because the disk was full.
    pub disk_full: u64,
    /// Appends of new producers that were rejected because a partition remembers too many.
    pub too_many_producers: u64,
    /// Segments created smaller than planned because the disk is filling up: fewer than eight of the
    /// planned size would fit beside the reserve.
    pub shortened_segments: u64,
    /// Segments that were allocated instead of zero-filled, because large groups arrived faster
    /// than zeros could be written.
    pub allocated_segments: u64,
    /// Damaged segments found by reads and scrubbing.
    pub damaged_segments: u64,
    /// Damaged segments that have been repaired.
    pub repaired_segments: u64,
    /// Records that other replicas supplied for those repairs.
    pub repaired_records: u64,
    /// Bytes of segments read by scrubbing.
    pub scrubbed_bytes: u64,
    /// Iterations of the shard's loop, at least ten a second. If the count stops, the shard is
    /// stalled.
    pub turns: u64,
    /// Appends waiting for their acknowledgement.
    pub appends_in_flight: u64,
    /// Groups submitted to the device and not yet completed.
    pub groups_in_flight: u64,
    /// Bytes of active segments that are not filled yet. Updated every 100 ms.
    pub unfilled_bytes: u64,
    /// Bytes of next segments that are preallocated or being preallocated. Updated every 100 ms.
    pub next_segment_bytes: u64,
    /// The size of the journal file, or 0 if there is none.
    pub journal_file_bytes: u64,
    /// Bytes of removed segment files and packs that are kept for reuse.
    pub recycled_bytes: u64,
    /// Bytes in the tail cache.
    pub tail_bytes: u64,
    /// The packs, which are the files that slow partitions share.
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
    /// The latest round-trip time of a no-op through the ring.
    pub turn_latency: Duration,
    /// The longest such round-trip time so far.
    pub turn_latency_longest: Duration,
    /// When the oldest write in flight was submitted, on CLOCK_BOOTTIME.
    pub oldest_write: Option<Duration>,
    /// The core that the shard is pinned to, if any. Keep your own busy threads off it.
    pub core: Option<usize>,
}

impl ShardMetrics {
    /// Returns the disk space that is allocated but holds no records yet.
    #[must_use]
    pub fn preallocated_bytes(&self) -> u64 {
        let ahead = self.unfilled_bytes + self.next_segment_bytes;
        ahead + self.recycled_bytes + self.journal_file_bytes + self.unused_bulk_bytes
    }
}

impl EngineMetrics {
    pub(super) fn of(counters: &[Arc<ShardCounters>]) -> EngineMetrics {
        EngineMetrics { shards: counters.iter().map(|counters| metrics_of(counters)).collect() }
    }
}

fn metrics_of(counters: &ShardCounters) -> ShardMetrics {
    let log = &counters.log;
    let oldest_write = log.oldest_write_us.get();
    ShardMetrics {
        appends: log.appends.get(),
        records: log.records.get(),
        append_bytes: log.append_bytes.get(),
        groups: log.groups.get(),
        group_bytes: log.group_bytes.get(),
        group_syncs: log.group_syncs.get(),
        busy: log.busy.get(),
        refused: log.refused.get(),
        acknowledged: log.acknowledged.get(),
        repeated: log.repeated.get(),
        withheld: log.withheld.get(),
        rolls: log.rolls.get(),
        recycled_segments: log.recycled_segments.get(),
        journal_frames: log.journal_frames.get(),
        journal_groups: log.journal_groups.get(),
        journal_bytes: log.journal_bytes.get(),
        journal_memory_bytes: log.journal_memory_bytes.get(),
        stored_groups: log.written_back_groups.get(),
        checkpoints: log.checkpoints.get(),
        tail_reads: log.tail_reads.get(),
        cold_reads: log.cold_reads.get(),
        ahead_reads: log.ahead_reads.get(),
        copied_reads: log.copied_reads.get(),
        stopped: log.stopped.get(),
        disk_full: log.disk_full.get(),
        too_many_producers: log.too_many_producers.get(),
        shortened_segments: log.shortened_segments.get(),
        allocated_segments: log.allocated_segments.get(),
        damaged_segments: log.damaged_segments.get(),
        repaired_segments: log.repaired_segments.get(),
        repaired_records: log.repaired_records.get(),
        scrubbed_bytes: log.scrubbed_bytes.get(),
        turns: counters.turns.get(),
        appends_in_flight: log.appends_in_flight.get(),
        groups_in_flight: log.groups_in_flight.get(),
        unfilled_bytes: log.unfilled_bytes.get(),
        next_segment_bytes: log.next_segment_bytes.get(),
        journal_file_bytes: log.journal_file_bytes.get(),
        recycled_bytes: log.recycled_bytes.get(),
        tail_bytes: log.tail_bytes.get(),
        packs: log.packs.get(),
        pack_bytes: log.pack_bytes.get(),
        reclaimable_bytes: log.pack_garbage_bytes.get(),
        flushes: log.packs_written.get(),
        in_place_bytes: log.pack_bytes_in_place.get(),
        unused_bulk_bytes: log.unused_bulk_bytes.get(),
        rewritten_bytes: log.pack_bytes_rewritten.get(),
        promotions: log.promotions.get(),
        has_lost_journal: log.lost_journals.get() > 0,
        turn_latency: Duration::from_micros(counters.turn_last_us.get()),
        turn_latency_longest: Duration::from_micros(counters.turn_longest_us.get()),
        oldest_write: (oldest_write != 0).then(|| Duration::from_micros(oldest_write)),
        core: counters.core(),
    }
}
