//! The error of trims, truncations, rolls, retention and closing.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::id::{Epoch, Offset};
use crate::io::disk::DiskError;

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
    /// The partition or the engine is closed.
    #[error("the partition is closed")]
    Closed,
}
