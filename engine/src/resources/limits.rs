//! The limits of a shard, each with its default.

use std::time::Duration;

use crate::format::BATCH_BYTES_MAX;

/// The sequential readers of one partition that get read-ahead at the same time.
pub(crate) const SEQUENTIAL_READERS_MAX: usize = 8;

/// The limits of one shard. Reaching one is `Busy`, never growth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardLimits {
    /// Requests waiting in the mailbox.
    pub mailbox_slots: usize,
    /// Appends admitted and not acknowledged.
    pub appends_in_flight_max: usize,
    /// Bytes one partition may have gathered and not submitted.
    pub gathered_bytes_max: usize,
    /// Bytes of written groups kept in memory for tail readers, over all partitions of the shard. While nobody reads there
    /// it is 1 MiB at most.
    pub tail_bytes_max: usize,
    /// The length of the journal's file, made when a second partition takes appends; 0 for none.
    pub journal_bytes: u64,
    /// The bytes of removed segments' files kept to be written again, over all partitions; 0 for none.
    pub recycled_bytes_max: u64,
    /// Reads that wait for the disk, the ones in flight included.
    pub reads_in_flight_max: usize,
    /// Operations of reads in flight on the disk.
    pub cold_reads_in_flight_max: usize,
    /// Their bytes, at most an eighth of the arena.
    pub cold_bytes_in_flight_max: usize,
    /// Their bytes while there are appends: what is in flight stands before an append at the device. Where the appends
    /// have more than this in flight themselves, reads may have as much.
    pub cold_bytes_beside_appends_max: usize,
    /// Bytes a second by which a replica that catches up from the segments gains on the log, while there are appends.
    pub catch_up_bytes_per_second: usize,
    /// Bytes a second read of closed segments that nobody reads, to find damage while other copies have what is lost; 0 for
    /// none.
    pub scrub_bytes_per_second: usize,
    /// How long a round of that takes at least, so that little data is not read all the time.
    pub scrub_every: Duration,
    /// Bytes read ahead of readers that read in order, over all partitions; at most an eighth of the arena.
    pub read_ahead_bytes_max: usize,
    /// The share of the arena that readers may hold, in percent. Beyond it they are given copies.
    pub lent_percent_max: usize,
    /// The share of the arena that reservations may hold, in percent. Beyond it none is given.
    pub reserved_percent_max: usize,
    /// The share of the arena that appends leave to work in the background: one part in this many, at least 2. What they
    /// gather waits for segments to be closed, made and checkpointed, so it may not take the memory for that.
    pub background_share: usize,
    /// Producers of one partition whose last batches are remembered; the one silent for longest is forgotten.
    pub producers_max: usize,
    /// Readers waiting at the tail.
    pub readers_waiting_max: usize,
    /// Closed segments of one partition held open for reading. Readers that take turns in more than these open a file for each read.
    pub open_segments_max: usize,
}

impl Default for ShardLimits {
    fn default() -> Self {
        ShardLimits {
            mailbox_slots: 4096,
            appends_in_flight_max: 65_536,
            gathered_bytes_max: 2 * BATCH_BYTES_MAX,
            tail_bytes_max: 24 << 20,
            journal_bytes: 64 << 20,
            recycled_bytes_max: 256 << 20,
            reads_in_flight_max: 64,
            cold_reads_in_flight_max: 32,
            cold_bytes_in_flight_max: 4 << 20,
            cold_bytes_beside_appends_max: 128 << 10,
            catch_up_bytes_per_second: 128 << 20,
            scrub_bytes_per_second: 0,
            scrub_every: Duration::from_secs(24 * 3600),
            read_ahead_bytes_max: 8 << 20,
            lent_percent_max: 60,
            reserved_percent_max: 25,
            background_share: 16,
            producers_max: 256,
            readers_waiting_max: 16_384,
            open_segments_max: SEQUENTIAL_READERS_MAX,
        }
    }
}

/// How long a caller that met a limit should wait: a few durable writes.
pub(crate) const LIMIT_RETRY_AFTER: Duration = Duration::from_millis(1);
