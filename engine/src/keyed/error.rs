//! The errors of keyed state.

use bytes::Bytes;
use palisade_engine_format::id::{NameError, Offset};
use palisade_engine_store::ReadError;

use crate::handles::CreateError;
use crate::partition::AppendError;

/// Why a call on keyed state failed.
///
/// These errors leave the state open, and a write that failed with one has changed nothing:
///
/// - [`Mismatch`](Self::Mismatch), [`Locked`](Self::Locked), [`TooLarge`](Self::TooLarge) and [`Full`](Self::Full).
/// - [`AppendError::DiskFull`]. Reads continue, and writes resume when the disk has space.
/// - [`ReadError::NotConfirmed`]. This node may no longer be the owner; try again.
///
/// Any other error closes the state, and a write that failed with one may still have been stored.
/// Open the state again to find out.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StateError {
    /// A key does not have the expected value.
    #[error("the key {key:?} does not have the expected value")]
    Mismatch {
        /// The first key that differs.
        key: Bytes,
        /// Its value, or `None` if it has none.
        found: Option<Bytes>,
    },
    /// A key, a value or a batch exceeds its limit.
    #[error("the {what} has {bytes} bytes; at most {bytes_max} are allowed")]
    TooLarge {
        /// `key`, `value`, `batch` or `metadata`.
        what: &'static str,
        /// The actual size.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    /// The state would outgrow its limit. Delete some keys.
    #[error("the state would exceed {bytes_max} bytes; delete some of it")]
    Full {
        /// [`STATE_BYTES_MAX`](super::STATE_BYTES_MAX), or four times that for consumer groups.
        bytes_max: usize,
    },
    /// A transaction has written or checked the key, and has not ended. Only another transaction
    /// gets this error; a plain write waits.
    #[error("another transaction holds the key {key:?}; abort this one, and try again")]
    Locked {
        /// The first such key.
        key: Bytes,
    },
    /// The partition's state is already open: as a queue, or on a node of a cluster. Clone that
    /// handle, or close it first.
    #[error("the state of this partition is already open")]
    InUse,
    /// This node does not own the partition, or has lost the epoch in which the state was opened.
    #[error("this node is not the partition's owner")]
    NotOwner,
    /// The partition has retention limits, which would delete live state. Remove them.
    #[error("the partition has retention limits, which would delete its state")]
    HasRetention,
    /// The partition has taken part in transactions, which could hold its state back.
    #[error("the partition has taken part in transactions, and cannot hold a queue or other state")]
    HasTransactions,
    /// The partition holds ordinary records, or another kind of state. Use another partition.
    #[error("the batch at offset {offset} does not belong to this kind of state")]
    Foreign {
        /// The batch's offset.
        offset: Offset,
    },
    /// A batch of state has a valid checksum but cannot be decoded. A newer release may have
    /// written it.
    #[error("the state at offset {offset} cannot be decoded")]
    Undecodable {
        /// The offset of the batch, or of the snapshot that it follows.
        offset: Offset,
    },
    /// The coordinator's entry for a transactional id cannot be decoded. A newer release may have
    /// written it.
    #[error("the state of the transactional id {name:?} cannot be decoded")]
    UndecodableTransaction {
        /// The transactional id.
        name: String,
    },
    /// The log was trimmed past its last snapshot, so the state cannot be rebuilt.
    #[error("the log starts at {log_start}, after the last snapshot of its state")]
    SnapshotMissing {
        /// The first offset in the log.
        log_start: Offset,
    },
    /// The name is not that of a stream.
    #[error(transparent)]
    Name(#[from] NameError),
    /// The partition could not be opened or created.
    #[error(transparent)]
    Open(#[from] CreateError),
    /// A change could not be appended.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// The log could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The state, its partition or the engine was closed.
    #[error("the state is closed")]
    Closed,
}

impl StateError {
    pub(crate) fn is_disk_full(&self) -> bool {
        matches!(self, StateError::Append(AppendError::DiskFull { .. }))
    }

    pub(crate) fn is_unconfirmed(&self) -> bool {
        matches!(self, StateError::Read(ReadError::NotConfirmed { .. }))
    }
}
