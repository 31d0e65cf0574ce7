//! The limits of a shard, each with its default.

use std::time::Duration;

use palisade_engine_format::BATCH_BYTES_MAX;
use palisade_engine_format::producers::PRODUCERS_MAX;

/// The sequential readers of one partition that get read-ahead at the same time.
pub(crate) const SEQUENTIAL_READERS_MAX: usize = 8;

/// The resource limits of one shard. Each shard of an engine gets these limits for itself.
///
/// At a limit, a call waits for its turn. `try_append` and `try_read` fail with `Busy` instead.
/// The *arena* is the shard's fixed pool of I/O memory
/// (`EngineConfig::arena_bytes`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardLimits {
    /// The capacity of the queue that carries requests from other threads to the shard. Default:
    /// 4,096.
    pub mailbox_slots: usize,
    /// The most appends that are queued or waiting for their acknowledgement. Default: 65,536.
    pub appends_in_flight_max: usize,
    /// The most bytes in one partition's write buffer, admitted but not yet submitted to the
    /// device. Default: 8 MiB.
    pub gathered_bytes_max: usize,
    /// The size of the tail cache, which keeps recently written groups of all partitions in memory.
    /// It is capped at half of the arena, and shrinks to at most 1 MiB while there are no tail
    /// readers or followers. Default: 24 MiB.
    pub tail_bytes_max: usize,
    /// The size of the shard's journal, a write-ahead log in which small appends to different
    /// partitions share one synchronous write. It is created when a second partition starts
    /// appending, and is smaller if the disk is nearly full. 0 turns it off, and then every
    /// partition needs segment files. Default: 64 MiB.
    pub journal_bytes: u64,
    /// The total size of the files of deleted segments that are kept for reuse, which avoids
    /// zero-filling new ones. 0 turns recycling off, also that of packs. Default: 256 MiB.
    pub recycled_bytes_max: u64,
    /// The most read requests that are queued for the disk or being served from it. Default: 64.
    pub reads_in_flight_max: usize,
    /// The most disk read operations in flight, including read-ahead. Default: 32.
    pub cold_reads_in_flight_max: usize,
    /// The most bytes of disk reads in flight, capped at an eighth of the arena. Default: 4 MiB.
    pub cold_bytes_in_flight_max: usize,
    /// The most bytes of disk reads in flight while they delay appends. The shard allows more for
    /// as long as its writes take less than 1.5 times their usual time. Default: 128 KiB.
    pub cold_bytes_beside_appends_max: usize,
    /// The rate at which a lagging replica gains on the log while the shard has appends. Newly
    /// appended records are sent on top of this rate. It also throttles segment repair. Default:
    /// 128 MiB/s.
    pub catch_up_bytes_per_second: usize,
    /// The rate at which the scrubber reads closed segments, to find damage while other replicas
    /// can still repair it. Default: 0, which turns scrubbing off.
    pub scrub_bytes_per_second: usize,
    /// The minimum time between the starts of two scrub rounds, so that a small data set is not
    /// read continuously. Default: 24 hours.
    pub scrub_every: Duration,
    /// The read-ahead budget for the sequential readers of all partitions, capped at an eighth of
    /// the arena. Default: 8 MiB.
    pub read_ahead_bytes_max: usize,
    /// The percentage of the arena that readers may pin by keeping zero-copy batches. Beyond it,
    /// reads return copies. They also do if the largest batch would no longer fit. Default: 60.
    pub lent_percent_max: usize,
    /// The percentage of the arena that reservations may hold. Beyond it, a reservation fails with
    /// `Busy`. Default: 25.
    pub reserved_percent_max: usize,
    /// The fraction (1/n, with n at least 2) of the arena that appends leave free for background
    /// work. Buffered appends wait for rolls and checkpoints, so they must not use up the memory
    /// that those need. Default: 16.
    pub background_share: usize,
    /// The most producers per partition whose last batches are remembered for deduplication. Each
    /// stays for 15 minutes after its last batch, and while it has an open transaction. The 16,384
    /// most recent ones stay for a day, and 2,048 for good. At the limit, new producers get
    /// `TooManyProducers`. 0 turns deduplication off. Default and maximum: 131,072, which is a
    /// [memory budget](Self::with_producer_bytes) of 128 MiB.
    pub producers_max: usize,
    /// The most reads that are waiting for new records. A `Reader` or a subscription waits even
    /// beyond it, because it has only one read at a time. Default: 16,384.
    pub readers_waiting_max: usize,
    /// The most closed segments per partition that are kept open for reading. Readers that
    /// alternate among more segments open a file for each read. Default: 8.
    pub open_segments_max: usize,
}

/// The most memory that one producer takes in a partition's table.
const PRODUCER_BYTES: usize = 1 << 10;

impl ShardLimits {
    /// Sizes each partition's producer table by the memory that it may grow to: from 1 KiB, which
    /// holds one producer, to 128 MiB. Give all replicas the same budget.
    #[must_use]
    pub fn with_producer_bytes(self, table_bytes: usize) -> ShardLimits {
        ShardLimits {
            producers_max: (table_bytes / PRODUCER_BYTES).clamp(1, PRODUCERS_MAX),
            ..self
        }
    }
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
            producers_max: PRODUCERS_MAX,
            readers_waiting_max: 16_384,
            open_segments_max: SEQUENTIAL_READERS_MAX,
        }
    }
}

/// The retry delay for a caller that hit a limit: the time of a few durable writes.
pub const LIMIT_RETRY_AFTER: Duration = Duration::from_millis(1);
