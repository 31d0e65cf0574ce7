//! The errors of transactions.

use std::error::Error;
use std::sync::Arc;

use palisade_engine_format::id::PartitionName;
use palisade_engine_format::transaction::Decision;

use super::{ID_BYTES_MAX, STREAMS_MAX, TIMEOUT_MAX};
use crate::groups::GroupError;
use crate::keyed::StateError;
use crate::partition::AppendError;

/// Why a call on a transaction failed.
///
/// A transaction whose call has failed can only be aborted. After a failed commit,
/// [`may_have_committed`](Self::may_have_committed) tells whether it may have taken effect.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TransactionError {
    /// The transactional id is empty or too long.
    #[error("a transactional id has 1 to {ID_BYTES_MAX} bytes")]
    BadId,
    /// The timeout is below a millisecond, or above [`TIMEOUT_MAX`].
    #[error("the timeout of a transaction is from 1 ms to {TIMEOUT_MAX:?}")]
    BadTimeout,
    /// A newer producer has this transactional id, or the id was idle for a week and is forgotten.
    /// This producer must stop.
    #[error(
        "the producer is fenced: a newer one has its transactional id, or the id was forgotten"
    )]
    Fenced,
    /// The transaction was aborted, because it stayed open for longer than its timeout. The
    /// producer may begin another.
    #[error("the transaction was aborted, because it has exceeded its timeout")]
    Expired,
    /// The producer has no open transaction that includes the partition.
    #[error("the producer has no open transaction that includes this partition")]
    NotOpen,
    /// Another user has started a producer with this transactional id first.
    #[error(
        "the transactional id belongs to another user; an administrator can hand it over with \
         `palisade transaction assign`"
    )]
    OtherUser,
    /// The transaction would exceed [`STREAMS_MAX`]. Split it.
    #[error("a transaction includes at most {STREAMS_MAX} streams")]
    TooLarge,
    /// An earlier call on this transaction has failed or was cancelled.
    #[error("an earlier call on this transaction has failed, so it can only be aborted")]
    EarlierFailed,
    /// The partition or the state belongs to another engine.
    #[error("{partition} is in another engine")]
    Foreign {
        /// The partition, or the one that holds the state.
        partition: PartitionName,
    },
    /// The engine runs under a coordinator. Use the transactions of its cluster.
    #[error("only a standalone engine coordinates its own transactions")]
    StandaloneOnly,
    /// A batch was not appended, or may not have been.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// The positions were not stored, or may not have been.
    #[error(transparent)]
    Group(#[from] GroupError),
    /// The keyed state was not changed. A condition may have failed, or another transaction may hold
    /// a key.
    #[error(transparent)]
    Write(StateError),
    /// The log of the transactions has failed, or its disk is full.
    #[error(transparent)]
    State(#[from] StateError),
    /// The log of the transactions has failed while it stored the commit. Once the engine has started
    /// another producer or was opened again, the transaction is committed or aborted everywhere.
    #[error("it is unknown whether the transaction has committed: {0}")]
    Unknown(StateError),
    /// The transaction is decided for good, but a partition has not learned that. The coordinator
    /// keeps trying, and the producer's next transaction must wait for it.
    #[error("the decision to {decision} is stored, but has not reached {partition} yet: {cause}")]
    Unfinished {
        /// How the transaction ends.
        decision: Decision,
        /// The first such partition.
        partition: PartitionName,
        /// Why the last attempt has failed.
        cause: Arc<dyn Error + Send + Sync>,
    },
    /// This transaction cannot begin, because the previous one of its id is still
    /// [unfinished](Self::Unfinished). Try again.
    #[error("the end of the previous transaction has not reached {partition} yet: {cause}")]
    PreviousUnfinished {
        /// The first such partition.
        partition: PartitionName,
        /// Why the last attempt has failed.
        cause: Arc<dyn Error + Send + Sync>,
    },
}

impl TransactionError {
    /// Returns whether a commit that failed with this error has taken effect or still may. If not,
    /// no reader will ever see the transaction.
    #[must_use]
    pub fn may_have_committed(&self) -> bool {
        matches!(self, Self::Unknown(_) | Self::Unfinished { decision: Decision::Commit, .. })
    }
}
