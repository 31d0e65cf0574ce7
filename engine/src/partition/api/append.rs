//! The result and the errors of an append.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine_format::WallTime;
use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_io::disk::DiskError;
use palisade_engine_protocol::SequenceError;

use crate::partition::transactions::REPLAY_RETRY_AFTER;

/// The acknowledgement of an append: where the batch is in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The offset of the batch's first record.
    pub base_offset: Offset,
    /// The number of records in the batch.
    pub records: u32,
    /// The owner's epoch in which the batch was appended.
    pub epoch: Epoch,
    /// The time that the owner assigned to the batch. Append times never decrease along a log.
    pub append_time: WallTime,
}

/// Why an append was not acknowledged.
///
/// After [`Unknown`](AppendError::Unknown), [`AlreadyAppended`](AppendError::AlreadyAppended) or
/// [`ProducerForgotten`](AppendError::ProducerForgotten), the batch may be in the log. Every other
/// variant means that this append wrote nothing that is or will become readable.
/// [`may_be_in_log`](AppendError::may_be_in_log) tells the two kinds apart.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AppendError {
    /// The partition or its shard is at one of its [limits](palisade_engine_store::ShardLimits).
    /// Only `try_append` and `reserve` fail this way. Retry the same call after `retry_after`.
    #[error("the partition or its shard is at a limit; try again in {retry_after:?}")]
    Busy {
        /// How long to wait before the next attempt.
        retry_after: Duration,
    },
    /// The node's lease has expired, and the partition's policy is `fail-closed`. Retry once the
    /// lease is renewed, or find the new owner.
    #[error("this node's lease for epoch {epoch} has expired")]
    LeaseExpired {
        /// The epoch that the node owns but may not serve.
        epoch: Epoch,
    },
    /// This node was elected owner, but its epoch starts only once an ack quorum has the epoch's
    /// marker. Or the batch belongs to a transaction, and the partition is still recovering its
    /// transactions. Retry after `retry_after`.
    #[error("this node's epoch is still starting; try again in {retry_after:?}")]
    NotReady {
        /// How long to wait before the next attempt.
        retry_after: Duration,
    },
    /// This node does not own the partition, either not yet or no longer. Send the append to the
    /// owner.
    #[error("this node is not the partition's owner")]
    NotOwner,
    /// This node is a stale owner: a higher epoch has been promised, so another owner has taken
    /// over or is about to. Send the append to the new owner.
    #[error("fenced: epoch {promised} has been promised")]
    Fenced {
        /// The highest epoch that has been promised.
        promised: Epoch,
    },
    /// The batch is larger than the format or the shard's memory allows. Split it.
    #[error("the batch has {bytes} bytes; at most {bytes_max} are allowed")]
    BatchTooLarge {
        /// The size of the batch in bytes, including its header.
        bytes: usize,
        /// The largest allowed size in bytes.
        bytes_max: usize,
    },
    /// An earlier batch of the same [`Appender`](crate::Appender) has failed, so this one was not
    /// appended.
    #[error("an earlier batch of this appender has failed")]
    EarlierFailed,
    /// The batch has no records.
    #[error("the batch has no records")]
    EmptyBatch,
    /// The partition is [compacted](crate::compaction), and a record of the batch has no key.
    #[error("every record in a compacted partition needs a key")]
    MissingKey,
    /// The log does not end at [`expected_offset`](crate::AppendOptions::expected_offset).
    #[error("expected to append at offset {expected}, but the log ends at {log_end}")]
    OffsetMismatch {
        /// The offset that the caller expected.
        expected: Offset,
        /// The offset that the batch would have received.
        log_end: Offset,
    },
    /// The producer skipped a sequence number. Send the missing batches first.
    ///
    /// If `expected` is 0, the log does not know this producer or this producer epoch, perhaps
    /// because it has forgotten an idle producer. Start a new producer epoch and resend the
    /// unacknowledged batches from sequence 0.
    #[error("expected producer sequence {expected}, but got {got}")]
    OutOfOrder {
        /// The next sequence number that the log accepts.
        expected: u64,
        /// The sequence number of the rejected batch.
        got: u64,
    },
    /// The same producer id has appended with a higher producer epoch. This instance of the
    /// producer must stop.
    #[error("the producer is fenced: producer epoch {epoch} has started")]
    ProducerFenced {
        /// The higher producer epoch.
        epoch: u32,
    },
    /// The batch is a duplicate, but the original is too old for the log to remember its offset.
    /// Treat it as appended.
    #[error("sequence {got} was already appended; the oldest one remembered is {oldest}")]
    AlreadyAppended {
        /// The oldest sequence number that the log remembers for this producer.
        oldest: u64,
        /// The sequence number of the rejected batch.
        got: u64,
    },
    /// The producer has already used this sequence number for a batch with a different number of
    /// records, or this batch is a [first try](crate::AppendOptions::is_first_try). It was not
    /// appended.
    #[error("sequence {sequence} was already used for a batch of {records} records")]
    SequenceReused {
        /// The reused sequence number.
        sequence: u64,
        /// The number of records in the earlier batch.
        records: u32,
    },
    /// The log has forgotten [idle producers](palisade_engine_store::ShardLimits::producers_max),
    /// perhaps this one, so it cannot tell whether the batch is next.
    ///
    /// This attempt was not appended, but an earlier one may have been. If the batch was never sent
    /// before, make it the first of a new producer epoch, and set
    /// [`is_first_try`](crate::AppendOptions::is_first_try).
    #[error(
        "the log has evicted producers that appended below offset {below}, so this batch may be a \
         duplicate"
    )]
    ProducerForgotten {
        /// All batches of forgotten producers are below this offset.
        below: Offset,
    },
    /// The producer is new, and the partition already has
    /// [`producers_max`](palisade_engine_store::ShardLimits::producers_max) that may still retry.
    /// Retry later: there is room once one of them has been idle for 15 minutes.
    #[error(
        "the partition has too many recent producers, so a new one must wait until another has \
         been idle for 15 minutes; let each producer send more batches"
    )]
    TooManyProducers,
    /// The batch's transaction has ended in this partition, or its
    /// [ticket](crate::transactions::Ticket) is too old to tell. Ask the coordinator again, with a
    /// new ticket.
    #[error("the transaction has ended, or its ticket for this partition is no longer valid")]
    TransactionEnded,
    /// A batch of a transaction has no producer id, or a sequence number of more than 32 bits.
    #[error("a batch of a transaction needs a producer id, and a sequence number below 2^32")]
    NoTransactionalProducer,
    /// The partition holds consumer groups, keyed state or transactions, which only their own calls
    /// may change. Or it holds a queue, and the batch belongs to a transaction.
    #[error("the partition holds a queue or other state, and cannot take these records")]
    HoldsState,
    /// The partition has used up its 2^64 offsets.
    #[error("no offsets are left after {log_end}")]
    OffsetsExhausted {
        /// The end of the log.
        log_end: Offset,
    },
    /// The file system has no space for the next segment. The partition accepts appends again as
    /// soon as space is free.
    #[error(
        "the disk of {} is full: {available_bytes} bytes available, {needed_bytes} needed; trim \
         the log, shorten its retention or free some space",
        path.display()
    )]
    DiskFull {
        /// The partition's directory.
        path: Arc<Path>,
        /// The free bytes on the file system.
        available_bytes: u64,
        /// The free bytes needed for the next segment.
        needed_bytes: u64,
    },
    /// The process has too few file descriptors to open a segment. Appends succeed again once
    /// descriptors are free.
    #[error("{error}; raise the limit on open files, or close partitions that are not in use")]
    TooFewFiles {
        /// The error from opening the file.
        error: Arc<DiskError>,
    },
    /// A write or fsync failed. The partition rejects all appends until it is reopened.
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
    /// The append was interrupted while it was in flight, so the batch may or may not be in the
    /// log. Read the log to find out, or retry with the same
    /// [`producer`](crate::AppendOptions::producer) sequence.
    #[error("it is unknown whether the batch was appended: {reason}")]
    Unknown {
        /// The offset assigned to the batch, if it was assigned one. The next owner may give the
        /// same offset to another record.
        base_offset: Option<Offset>,
        /// What interrupted the append.
        reason: UnknownReason,
    },
}

impl AppendError {
    /// The result of an append whose shard has dropped the reply.
    pub(crate) fn shard_ended() -> AppendError {
        AppendError::Unknown { base_offset: None, reason: UnknownReason::ShardEnded }
    }

    /// Returns whether the batch may be in the log, from this attempt or from an earlier one with
    /// the same producer sequence. Tell a client that its record was refused only if this is false.
    #[must_use]
    pub fn may_be_in_log(&self) -> bool {
        matches!(
            self,
            Self::Unknown { .. } | Self::AlreadyAppended { .. } | Self::ProducerForgotten { .. }
        )
    }
}

#[doc(hidden)]
impl From<SequenceError> for AppendError {
    fn from(error: SequenceError) -> AppendError {
        match error {
            SequenceError::ProducerForgotten { below } => Self::ProducerForgotten { below },
            SequenceError::TooManyProducers => Self::TooManyProducers,
            SequenceError::SequenceReused { sequence, records } => {
                Self::SequenceReused { sequence, records }
            }
            SequenceError::OutOfOrder { expected, got } => Self::OutOfOrder { expected, got },
            SequenceError::ProducerFenced { epoch } => Self::ProducerFenced { epoch },
            SequenceError::AlreadyAppended { oldest, got } => Self::AlreadyAppended { oldest, got },
            SequenceError::OffsetMismatch { expected, log_end } => {
                Self::OffsetMismatch { expected, log_end }
            }
            SequenceError::OffsetsExhausted { log_end } => Self::OffsetsExhausted { log_end },
            SequenceError::NoTransactionalProducer => Self::NoTransactionalProducer,
            SequenceError::TransactionEnded => Self::TransactionEnded,
            SequenceError::Replaying => Self::NotReady { retry_after: REPLAY_RETRY_AFTER },
        }
    }
}

/// What interrupted an append whose outcome is [unknown](AppendError::Unknown).
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum UnknownReason {
    /// The lease expired before the write completed.
    #[error("the lease expired before the write completed")]
    LeaseExpired,
    /// This node's epoch ended before the write completed.
    #[error("the epoch ended before the write completed; {promised} has been promised")]
    EpochEnded {
        /// The highest promised epoch at that moment.
        promised: Epoch,
    },
    /// A write or fsync failed.
    #[error("the device failed: {0}")]
    Device(Arc<DiskError>),
    /// The next segment could not be opened in time. The batch will be written once the process has
    /// free file descriptors again.
    #[error("{0}; raise the limit on open files")]
    TooFewFiles(Arc<DiskError>),
    /// The partition was closed before an ack quorum had confirmed the batch.
    #[error("the partition was closed before enough replicas had confirmed it")]
    Closed,
    /// The shard's thread has exited.
    #[error("the shard's thread has exited")]
    ShardEnded,
}
