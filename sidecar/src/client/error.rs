//! Why a request of the data client was not done.

use std::sync::Arc;

use crate::wire::WireError;
use crate::wire::data::DataError;
use crate::wire::hello::HelloRefusal;

/// Why a request was not done.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The node that was needed could not be reached, or none of those that were configured.
    #[error("a node cannot be reached: {last}")]
    Unreachable {
        /// The last failure.
        last: Arc<WireError>,
    },
    /// A node refused the connection; another attempt would be refused too.
    #[error("{address} refused the connection: {refusal}")]
    Refused {
        /// The node.
        address: String,
        /// Why.
        refusal: HelloRefusal,
    },
    /// No node knows the stream.
    #[error("no stream {stream:?}")]
    UnknownStream {
        /// Its name.
        stream: String,
    },
    /// The stream this client knew was deleted, and another one has its name. Nothing was asked of that one, and nothing will
    /// be: make a new client to go on with it.
    #[error("the stream {stream:?} was deleted, and another one has its name now")]
    StreamReplaced {
        /// Its name.
        stream: String,
    },
    /// The stream has no such partition.
    #[error("stream {stream:?} has {partitions} partitions; there is no {partition}")]
    UnknownPartition {
        /// The stream's name.
        stream: String,
        /// The number asked for.
        partition: u32,
        /// How many there are.
        partitions: u32,
    },
    /// Nobody served the request until the deadline: nothing was written.
    #[error("not served within {waited_ms} ms: {last}")]
    NotServed {
        /// How long was tried.
        waited_ms: u64,
        /// The last refusal, the partition, and where its owner was last known to be.
        last: String,
    },
    /// No answer came, or none that tells: an append may or may not be in the log. Read to find out.
    #[error(
        "unknown outcome: no answer from {address}, which is down, cut off or waiting for \
         its replicas"
    )]
    Unknown {
        /// The node.
        address: String,
    },
    /// This run of a named producer cannot go on: nobody knows what became of an earlier batch, or the log has other ones of it.
    /// Find out what is in the log, and go on as a later run.
    #[error(
        "run {run} of this producer cannot go on: the log has other batches of it, or nobody knows what became of one; use \
         another name or a later run"
    )]
    RunOver {
        /// The run.
        run: u32,
    },
    /// The node refused the request. Nothing was written, unless the variant says otherwise.
    #[error(transparent)]
    Data(#[from] DataError),
    /// The node's answer made no sense.
    #[error("bad answer: {0}")]
    Wire(Arc<WireError>),
}

impl From<WireError> for ClientError {
    fn from(error: WireError) -> ClientError {
        ClientError::Wire(Arc::new(error))
    }
}
