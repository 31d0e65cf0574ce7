//! The errors of the data client.

use std::sync::Arc;

use palisade_engine::error::BatchError;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::data::DataError;
use palisade_sidecar_metadata::wire::hello::HelloRefusal;

/// An error from a data client call.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The required node, or every bootstrap node, was unreachable.
    #[error("a node cannot be reached: {last}")]
    Unreachable {
        /// The last failure.
        last: Arc<WireError>,
    },
    /// A node refused the connection, and would refuse a retry too.
    #[error("{address} refused the connection: {refusal}")]
    Refused {
        /// The node.
        address: String,
        /// The cause.
        refusal: HelloRefusal,
    },
    /// No node knows the stream.
    #[error("no stream {stream:?}")]
    UnknownStream {
        /// The name.
        stream: String,
    },
    /// The stream was deleted and another stream now has its name. This client never sends requests
    /// to the new stream; create a new client to use it.
    #[error("the stream {stream:?} was deleted, and another stream now has its name")]
    StreamReplaced {
        /// The name.
        stream: String,
    },
    /// The stream has no such partition.
    #[error("stream {stream:?} has {partitions} partitions; there is no {partition}")]
    UnknownPartition {
        /// The stream's name.
        stream: String,
        /// The requested partition.
        partition: u32,
        /// The stream's partition count.
        partitions: u32,
    },
    /// No node served the request before the deadline. Nothing was written.
    #[error("not served within {waited_ms} ms: {last}")]
    NotServed {
        /// How long the client tried.
        waited_ms: u64,
        /// The last error, the partition, and its owner's last known address.
        last: String,
    },
    /// No conclusive response arrived, so an append may or may not be in the log. Read the log to
    /// find out.
    #[error(
        "unknown outcome: no answer from {address}, which is down, cut off or waiting for \
         its replicas"
    )]
    Unknown {
        /// The node.
        address: String,
    },
    /// This epoch of a named producer cannot continue: an earlier batch has an unknown outcome, or
    /// the log has different batches from it. Check the log, then continue with a later producer
    /// epoch.
    #[error(
        "epoch {run} of this producer cannot continue: the log has different batches from it, or \
         an earlier append has an unknown outcome; use another producer id or a later epoch"
    )]
    RunOver {
        /// The producer epoch.
        run: u32,
    },
    /// The record or batch is invalid, and was not sent.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The owner runs a release that stores only plain batches. Nothing was sent.
    #[error("{address} runs an earlier release, which lacks this call; upgrade it")]
    NodeTooOld {
        /// The owner's address.
        address: String,
    },
    /// These receipts no longer hold a lock. The call took effect for all other receipts.
    #[error("{}", palisade_engine::queue::QueueError::Stale { receipts: receipts.clone() })]
    StaleReceipts {
        /// The stale receipts. One is also stale if an earlier attempt of this call has settled it.
        receipts: Vec<palisade_engine::queue::Receipt>,
    },
    /// The node refused the request. Nothing was written, unless the variant says otherwise.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The node's response was malformed or unexpected.
    #[error("invalid response: {0}")]
    Wire(Arc<WireError>),
    /// The log has lost records that a [`PartitionReader`](crate::PartitionReader) had passed, and
    /// new records take their offsets. The reader's next read starts at `to`.
    #[error(
        "{stream}/{partition} has lost its records from offset {to} on, and new records take their \
         offsets; this consumer had reached {from}"
    )]
    Truncated {
        /// The stream's name.
        stream: String,
        /// The partition.
        partition: u32,
        /// The offset that the reader had reached.
        from: u64,
        /// The first offset whose record was lost.
        to: u64,
    },
    /// A [redrive](crate::QueueClient::redrive) has returned every dead record that is left, but
    /// retention or a trim had deleted others. The queue no longer counts those as dead.
    #[error("{lost} of the dead records were deleted from {stream} by its retention or by a trim")]
    DeadLettersLost {
        /// The dead-letter stream.
        stream: String,
        /// The number of records that are back in the queue.
        redriven: u64,
        /// The number of records that were deleted.
        lost: u64,
    },
    /// An earlier call on this transaction has failed or was cancelled.
    #[error("an earlier call on this transaction has failed, so it can only be aborted")]
    TransactionBroken,
    /// The commit got no conclusive response. The transaction is either committed or aborted
    /// everywhere, and [`settle`](crate::TransactionClient::settle) tells which.
    #[error("it is unknown whether the transaction has committed: {cause}")]
    CommitUnknown {
        /// The last error.
        cause: Arc<ClientError>,
    },
    /// The transaction has committed for good, but the readers of some partition do not see it yet.
    /// The coordinator keeps trying, and the producer's next transaction must wait for that.
    #[error("the transaction has committed, but is not visible everywhere yet: {reason}")]
    CommitUnfinished {
        /// The partition, and why it was not reached.
        reason: String,
    },
}

impl ClientError {
    /// Returns whether a transaction whose [commit](crate::Transaction::commit) failed with this
    /// error has taken effect or still may. If not, no reader will ever see it.
    #[must_use]
    pub fn may_have_committed(&self) -> bool {
        matches!(self, Self::CommitUnknown { .. } | Self::CommitUnfinished { .. })
    }
}

impl From<WireError> for ClientError {
    fn from(error: WireError) -> ClientError {
        ClientError::Wire(Arc::new(error))
    }
}
