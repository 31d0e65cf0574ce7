//! The counters of a shard's partitions. Only the shard's thread writes them; any thread may read
//! them.

use std::sync::atomic::{AtomicU64, Ordering};

/// A counter or gauge that only its shard writes.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    /// Adds `amount`. With a single writer, a load and a store suffice and avoid a locked
    /// instruction.
    pub(crate) fn add(&self, amount: u64) {
        self.set(self.get().wrapping_add(amount));
    }

    pub(crate) fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }

    pub(crate) fn raise_to(&self, value: u64) {
        if value > self.get() {
            self.set(value);
        }
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The counters of one shard's partitions.
#[derive(Debug, Default)]
pub(crate) struct LogCounters {
    pub(crate) appends: Counter,
    pub(crate) records: Counter,
    pub(crate) append_bytes: Counter,
    pub(crate) groups: Counter,
    pub(crate) group_bytes: Counter,
    /// Deferred fsyncs of groups that were written without one.
    pub(crate) group_syncs: Counter,
    pub(crate) busy: Counter,
    pub(crate) refused: Counter,
    pub(crate) acknowledged: Counter,
    /// Duplicate appends that were acknowledged with the original's result.
    pub(crate) repeated: Counter,
    pub(crate) withheld: Counter,
    pub(crate) appends_in_flight: Counter,
    pub(crate) groups_in_flight: Counter,
    /// Journal frames written. The next fields count their groups, their bytes, and the bytes still
    /// in memory.
    pub(crate) journal_frames: Counter,
    pub(crate) journal_groups: Counter,
    pub(crate) journal_bytes: Counter,
    pub(crate) journal_memory_bytes: Counter,
    /// Groups written back from the journal to segments.
    pub(crate) written_back_groups: Counter,
    pub(crate) rolls: Counter,
    /// The packs that exist, and the bytes of their batches.
    pub(crate) packs: Counter,
    pub(crate) pack_bytes: Counter,
    pub(crate) pack_garbage_bytes: Counter,
    /// Packs written from the journal. The next field counts the bytes that merges and garbage
    /// collection have copied.
    pub(crate) packs_written: Counter,
    pub(crate) pack_bytes_rewritten: Counter,
    /// The bytes of batches that flushes have left in their frames.
    pub(crate) pack_bytes_in_place: Counter,
    /// Packed partitions that have moved to segment files.
    pub(crate) promotions: Counter,
    /// Preallocated bytes without records in active segments. The next fields count next segments
    /// and the journal file.
    pub(crate) unfilled_bytes: Counter,
    pub(crate) next_segment_bytes: Counter,
    pub(crate) journal_file_bytes: Counter,
    /// Segments created from recycled files. The next field counts the bytes in the recycling pool.
    pub(crate) recycled_segments: Counter,
    pub(crate) recycled_bytes: Counter,
    pub(crate) checkpoints: Counter,
    pub(crate) tail_reads: Counter,
    pub(crate) cold_reads: Counter,
    /// Reads served from read-ahead.
    pub(crate) ahead_reads: Counter,
    /// Reads served with copies, because readers pin their whole share of the arena.
    pub(crate) copied_reads: Counter,
    pub(crate) tail_bytes: Counter,
    pub(crate) stopped: Counter,
    pub(crate) disk_full: Counter,
    /// Segments created smaller than planned, because disk space is low.
    pub(crate) shortened_segments: Counter,
    /// Segments allocated without zero-fill, because large groups outpaced it.
    pub(crate) allocated_segments: Counter,
    /// Bytes of entries received from owners. The next field counts the bytes sent to followers
    /// from disk.
    pub(crate) followed_bytes: Counter,
    pub(crate) caught_up_bytes: Counter,
    /// Segments found damaged while the shard ran. The next fields count the repaired segments, and
    /// the records fetched from other replicas for them.
    pub(crate) damaged_segments: Counter,
    /// 1 once a file of the journal was found deleted or truncated.
    pub(crate) lost_journals: Counter,
    pub(crate) repaired_segments: Counter,
    pub(crate) repaired_records: Counter,
    /// Bytes read by the scrubber.
    pub(crate) scrubbed_bytes: Counter,
    /// When the oldest write still in flight was submitted, in microseconds of CLOCK_BOOTTIME; 0
    /// for none.
    pub(crate) oldest_write_us: Counter,
}
