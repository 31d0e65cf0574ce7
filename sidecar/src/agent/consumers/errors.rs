//! Converts the errors of queues, groups and transactions into refusals of the data port. No I/O.

use palisade_engine::error::AppendError;
use palisade_engine::groups::GroupError;
use palisade_engine::keyed::StateError;
use palisade_engine::queue::QueueError;
use palisade_engine::transactions::TransactionError;
use palisade_sidecar_metadata::wire::data::DataError;

use crate::agent::data::convert::{append_error, read_failed};

pub(crate) fn state_failed(error: StateError) -> DataError {
    match error {
        StateError::NotOwner | StateError::Closed => DataError::NotOwner,
        StateError::InUse => DataError::Busy { retry_after_ms: 20 },
        StateError::Append(AppendError::EarlierFailed) => DataError::Unknown,
        StateError::Append(error) => append_error(error),
        StateError::Read(error) => read_failed(error, true),
        StateError::TooLarge { .. } | StateError::Full { .. } => {
            DataError::Invalid { reason: error.to_string() }
        }
        error => DataError::Stopped { reason: error.to_string() },
    }
}

pub(crate) fn queue_failed(error: QueueError) -> DataError {
    match error {
        QueueError::State(error) => state_failed(error),
        QueueError::ForeignReceipt { receipt } => {
            DataError::ForeignReceipt { receipt: receipt.to_string() }
        }
        error => DataError::Invalid { reason: error.to_string() },
    }
}

pub(crate) fn group_failed(error: GroupError) -> DataError {
    match error {
        GroupError::State(error) => state_failed(error),
        GroupError::Fenced { partition } => DataError::GroupFenced { partition },
        GroupError::NotFound => DataError::UnknownGroup,
        GroupError::TransactionEnded => DataError::TransactionNotOpen,
        error => DataError::Invalid { reason: error.to_string() },
    }
}

pub(crate) fn transaction_failed(error: TransactionError) -> DataError {
    match error {
        TransactionError::State(error) => state_failed(error),
        TransactionError::Fenced => DataError::TransactionFenced,
        TransactionError::Expired => DataError::TransactionExpired,
        TransactionError::NotOpen => DataError::TransactionNotOpen,
        TransactionError::OtherUser => DataError::Denied { reason: error.to_string() },
        TransactionError::Unfinished { .. } | TransactionError::PreviousUnfinished { .. } => {
            DataError::TransactionUnfinished { reason: error.to_string() }
        }
        error => DataError::Invalid { reason: error.to_string() },
    }
}
