//! The counters of a shard's partitions. Only the shard's thread writes them; any thread may read
//! them.

use std::sync::atomic::{AtomicU64, Ordering};

/// A counter or gauge that only its shard writes.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds `amount`. With a single writer, a load and a store suffice and avoid a locked
    /// instruction.
    #[inline]
    pub fn add(&self, amount: u64) {
        self.set(self.get().wrapping_add(amount));
    }

    #[inline]
    pub fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }

    pub fn raise_to(&self, value: u64) {
        if value > self.get() {
            self.set(value);
        }
    }

    #[inline]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The counters of one shard's partitions.
#[derive(Debug, Default)]
pub struct LogCounters {
    pub appends: Counter,
    pub records: Counter,
    pub append_bytes: Counter,
    pub groups: Counter,
    pub group_bytes: Counter,
    /// Deferred fsyncs of groups that were written without one.
    pub group_syncs: Counter,
    pub busy: Counter,
    pub refused: Counter,
    pub acknowledged: Counter,
    /// Duplicate appends that were acknowledged with the original's result.
    pub repeated: Counter,
    pub withheld: Counter,
    pub appends_in_flight: Counter,
    pub groups_in_flight: Counter,
    /// Journal frames written. The next fields count their groups, their bytes, and the bytes still
    /// in memory.
    pub journal_frames: Counter,
    pub journal_groups: Counter,
    pub journal_bytes: Counter,
    pub journal_memory_bytes: Counter,
    /// Groups written back from the journal to segments.
    pub written_back_groups: Counter,
    pub rolls: Counter,
    /// The packs that exist, and the bytes of their batches.
    pub packs: Counter,
    pub pack_bytes: Counter,
    pub pack_garbage_bytes: Counter,
    /// Packs written from the journal. The next field counts the bytes that merges and garbage
    /// collection have copied.
    pub packs_written: Counter,
    pub pack_bytes_rewritten: Counter,
    /// The bytes of batches that flushes have left in their frames.
    pub pack_bytes_in_place: Counter,
    /// Packed partitions that have moved to segment files.
    pub promotions: Counter,
    /// Preallocated bytes without records in active segments. The next fields count next segments
    /// and the journal file.
    pub unfilled_bytes: Counter,
    pub next_segment_bytes: Counter,
    pub journal_file_bytes: Counter,
    /// The space for more frames in the journal's bulk files.
    pub unused_bulk_bytes: Counter,
    /// Segments created from recycled files. The next field counts the bytes in the recycling pool.
    pub recycled_segments: Counter,
    pub recycled_bytes: Counter,
    pub checkpoints: Counter,
    pub tail_reads: Counter,
    pub cold_reads: Counter,
    /// Reads served from read-ahead.
    pub ahead_reads: Counter,
    /// Reads served with copies, because readers pin their whole share of the arena.
    pub copied_reads: Counter,
    pub tail_bytes: Counter,
    pub stopped: Counter,
    pub disk_full: Counter,
    pub too_many_producers: Counter,
    /// Segments created smaller than planned, because disk space is low.
    pub shortened_segments: Counter,
    /// Segments allocated without zero-fill, because large groups outpaced it.
    pub allocated_segments: Counter,
    /// Segments found damaged while the shard ran. The next fields count the repaired segments, and
    /// the records fetched from other replicas for them.
    pub damaged_segments: Counter,
    /// 1 once a file of the journal was found deleted or truncated.
    pub lost_journals: Counter,
    pub repaired_segments: Counter,
    pub repaired_records: Counter,
    /// Bytes read by the scrubber.
    pub scrubbed_bytes: Counter,
    /// When the oldest write still in flight was submitted, in microseconds of CLOCK_BOOTTIME; 0
    /// for none.
    pub oldest_write_us: Counter,
}
