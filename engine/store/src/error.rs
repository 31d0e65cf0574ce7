//! The errors of reads and of changes. The engine passes them on, and adds the causes that only the
//! log knows.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use palisade_engine_format::id::{Epoch, Offset, Position};
use palisade_engine_format::{BatchError, FormatError};
use palisade_engine_io::disk::DiskError;

/// Why a trim, truncation, roll or other change to a partition failed. The log is unchanged unless
/// the variant says otherwise.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ChangeError {
    /// The offset is outside the range that this operation allows.
    ///
    /// If `offset` is between `start` and `end`, a truncation would split a batch, and those two
    /// offsets are the batch's boundaries. Truncate to one of them.
    #[error(
        "offset {offset} is {} {start} to {end}",
        if start < offset && offset < end { "inside the batch from" } else { "outside" }
    )]
    OutOfRange {
        /// The value that the caller requested.
        offset: Offset,
        /// The lowest offset allowed.
        start: Offset,
        /// The highest offset allowed.
        end: Offset,
    },
    /// Compaction may have removed older values because of the records that a truncation would
    /// drop. Truncate to `horizon` or later.
    #[error("the log was compacted up to offset {horizon}, and cannot be truncated below it")]
    Compacted {
        /// The lowest offset allowed.
        horizon: Offset,
    },
    /// The truncation would drop a part of a transaction, whose other parts would stay.
    #[error("the log has transactions up to offset {end}, and cannot be truncated below it")]
    HasTransactions {
        /// The lowest offset that the log can be truncated to.
        end: Offset,
    },
    /// The trim would delete records that an open transaction still hides from readers. Trim to
    /// `stable` at most, or repeat the trim when that transaction has ended.
    #[error(
        "an open transaction hides the records from offset {stable} on, so nobody has read them; \
         trim up to that offset, or wait for the transaction's end"
    )]
    OpenTransaction {
        /// The stable offset, which is the highest offset allowed.
        stable: Offset,
    },
    /// The partition holds a queue, consumer groups, keyed state or transactions, which the change
    /// would damage. To give that state up, delete its stream.
    #[error("the partition holds a queue or other state, which this change would damage")]
    HoldsState,
    /// The change needs a log without records. Trim it to `log_end` first.
    #[error("the log has records, from offset {log_start} to {log_end}")]
    NotEmpty {
        /// The first offset in the log.
        log_start: Offset,
        /// The end of the log.
        log_end: Offset,
    },
    /// The change is not replicated, so an engine under a coordinator rejects it.
    #[error("only a standalone engine can make this change")]
    StandaloneOnly,
    /// This node does not own the partition. Send the request to the owner. A trim that was in
    /// progress may still take effect.
    #[error("this node is not the partition's owner")]
    NotOwner,
    /// The request's epoch is stale: the replica has promised a higher one.
    #[error("fenced: epoch {promised} has been promised")]
    Fenced {
        /// The highest epoch that has been promised.
        promised: Epoch,
    },
    /// The node's lease has expired, and the partition's policy is `fail-closed` or the coordinator
    /// must confirm its retention limits. Retry once the lease is renewed, or find the new owner.
    #[error("this node's lease has expired")]
    LeaseExpired,
    /// The shard is at a limit, another change is in progress, or too few replicas confirmed a
    /// trim, which may still take effect. Retry after `retry_after`.
    #[error("the partition or its shard is at a limit; try again in {retry_after:?}")]
    Busy {
        /// How long to wait before the next attempt.
        retry_after: Duration,
    },
    /// The file system has no space for the files that the change must write, not even in the
    /// reserve that segments leave free. Free some space and retry.
    #[error(
        "{} is full: {available_bytes} bytes available, {needed_bytes} needed; free some space",
        path.display()
    )]
    DiskFull {
        /// The partition's directory.
        path: Arc<Path>,
        /// The free bytes on the file system.
        available_bytes: u64,
        /// The free bytes that the change needs.
        needed_bytes: u64,
    },
    /// The process had no free file descriptor for several seconds. Retry once it has one.
    #[error("{error}; raise the limit on open files, or close partitions that are not in use")]
    TooFewFiles {
        /// The error from the operating system.
        error: Arc<DiskError>,
    },
    /// A write or fsync failed. The partition rejects all changes until it is reopened.
    #[error("the partition has stopped: {error}")]
    Stopped {
        /// The I/O error that stopped the partition.
        error: Arc<DiskError>,
    },
    /// The engine is a `LocalEngine` of another thread. Nothing was done.
    #[error("a `LocalEngine` takes calls only from the thread that opened it")]
    OtherThread,
    /// The partition or the engine is closed.
    #[error("the partition is closed")]
    Closed,
}

/// Why a read failed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The offset has been trimmed or has expired. Continue from `log_start`.
    #[error("offset {from} is below the log start {log_start}")]
    BelowLogStart {
        /// The value that the caller requested.
        from: Offset,
        /// The first offset that is still in the log.
        log_start: Offset,
    },
    /// The offset is above the high watermark.
    #[error("offset {from} is beyond the committed end {committed}")]
    BeyondEnd {
        /// The value that the caller requested.
        from: Offset,
        /// The high watermark: the highest offset that a read may start at.
        committed: Offset,
    },
    /// The log was truncated below the position of a `Reader`. Undo the
    /// effects of the records from `to` on, and `seek` there.
    #[error("the log was truncated to offset {to}, but the reader had reached {from}")]
    Truncated {
        /// The reader's position.
        from: Offset,
        /// The first offset whose record was removed or replaced.
        to: Offset,
    },
    /// Compaction has removed tombstones that a `Reader` had not reached, so the reader's earlier
    /// records may have keys that are deleted by now. Discard them, and read from the log's start.
    #[error("tombstones below offset {purged} are gone, and the reader is only at {from}")]
    TombstonesPurged {
        /// The reader's position.
        from: Offset,
        /// Below this offset, tombstones may be gone.
        purged: Offset,
    },
    /// The stored bytes are corrupt, and stay on disk. To skip them, continue from `offsets.end`.
    #[error(
        "{}: bytes {} to {} are damaged; offsets {} to {} are unreadable",
        path.display(), positions.start, positions.end, offsets.start, offsets.end
    )]
    Corrupt {
        /// The path of the file.
        path: PathBuf,
        /// The corrupt byte range in the file.
        positions: Range<Position>,
        /// The offsets of the unreadable records, as far as they are known.
        offsets: Range<Offset>,
    },
    /// The records are intact, but cannot be decoded. Usually this build lacks their codec.
    #[error("offsets {} to {} cannot be decoded: {source}", offsets.start, offsets.end)]
    Undecodable {
        /// The offsets of the batch.
        offsets: Range<Offset>,
        /// The cause.
        source: BatchError,
    },
    /// A newer release wrote these bytes in a format that this release cannot read.
    #[error("{} at {position}: {source}", path.display())]
    NewerVersion {
        /// The path of the file.
        path: PathBuf,
        /// The byte position in the file.
        position: Position,
        /// The version found and the version supported.
        source: FormatError,
    },
    /// The node's lease has expired, and the partition's policy is `fail-closed`. Retry once the
    /// lease is renewed, or find the new owner.
    #[error("this node's lease has expired")]
    LeaseExpired,
    /// This node is not the owner. The read was fenced or asked for `Freshness::Latest`, or the
    /// node lost ownership while the read was waiting for records. Send the read to the current
    /// owner.
    #[error("this node is not the partition's owner")]
    NotOwner,
    /// A `Freshness::Latest` read timed out before an ack quorum confirmed that this node is
    /// still the owner. Retry after `retry_after`.
    #[error(
        "too few replicas confirmed that this node owns the partition; try again in {retry_after:?}"
    )]
    NotConfirmed {
        /// How long to wait before the next attempt.
        retry_after: Duration,
    },
    /// The shard is at a limit, or the read raced with a change to the log. Retry the same read
    /// after `retry_after`.
    #[error("the shard is at a limit; try again in {retry_after:?}")]
    Busy {
        /// How long to wait before the next attempt.
        retry_after: Duration,
    },
    /// The group that holds these records does not fit in the shard's memory, because an engine
    /// with a larger arena wrote it. Raise
    /// `EngineConfig::arena_bytes` and open the engine again.
    #[error(
        "the records need a memory buffer of {bytes} bytes, more than the shard's arena can \
         provide; open the engine with a larger arena"
    )]
    TooLittleMemory {
        /// The size of the contiguous buffer that the read needs.
        bytes: usize,
    },
    /// An I/O operation on the device failed.
    #[error("{0}")]
    Disk(Arc<DiskError>),
    /// The engine is a `LocalEngine` of another thread. Nothing was done.
    #[error("a `LocalEngine` takes calls only from the thread that opened it")]
    OtherThread,
    /// The partition or the engine is closed.
    #[error("the partition is closed")]
    Closed,
}
