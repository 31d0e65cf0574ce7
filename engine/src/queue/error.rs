//! The errors of a queue.

use palisade_engine_format::BatchError;

use super::receipt::Receipt;
use crate::keyed::StateError;
use crate::partition::AppendError;

/// Why a call on a [`Queue`](super::Queue) failed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum QueueError {
    /// These receipts no longer hold a lock. The call took effect for all other receipts.
    #[error(
        "a receipt is stale: its lock has expired, its record was already settled, or the owner \
         has failed; receive the record again unless it was acknowledged"
    )]
    Stale {
        /// The stale receipts.
        receipts: Vec<Receipt>,
    },
    /// A receipt comes from another queue or partition. Nothing was changed.
    #[error("the receipt {receipt} belongs to another queue; settle it where it was received")]
    ForeignReceipt {
        /// The first such receipt.
        receipt: Receipt,
    },
    /// The text is not a receipt.
    #[error("{text:?} is not a receipt; pass one exactly as it was received")]
    MalformedReceipt {
        /// The start of the text.
        text: String,
    },
    /// A setting or an argument is out of range. Nothing was changed.
    #[error("{rule}")]
    OutOfRange {
        /// The rule that was broken.
        rule: &'static str,
    },
    /// The partition has never been opened as a queue. Call [`Queue::open`](super::Queue::open).
    #[error("the partition has no queue settings yet")]
    NoSettings,
    /// A queue keeps its own state in opaque batches, and accepts none.
    #[error("a queue does not accept opaque batches")]
    OpaqueBatch,
    /// The partition holds as many delayed batches as it can. Nothing was sent.
    #[error(
        "the queue's partition already holds {batches_max} delayed batches; wait until some are \
         due, put more records into each batch, or use more partitions"
    )]
    TooManyDelayed {
        /// The limit.
        batches_max: usize,
    },
    /// A batch could not be built.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// A batch could not be sent. The queue stays open.
    #[error(transparent)]
    Send(#[from] AppendError),
    /// The queue's state could not be opened, read or written. The call may still take effect.
    /// After a full disk or an unconfirmed ownership, the queue stays open and keeps its locks.
    #[error(transparent)]
    State(#[from] StateError),
}
