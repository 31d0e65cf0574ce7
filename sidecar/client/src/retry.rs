//! The retry policy: after a failed attempt, retry, look up the owner, or give up. It does no I/O.
//!
//! An append is retried only if the previous attempt wrote nothing, or if the log would deduplicate
//! it.

use std::time::Duration;

use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::data::DataError;

use crate::error::ClientError;

/// The longest pause between two attempts.
const PAUSE_MAX: Duration = Duration::from_millis(250);
const PAUSE_MIN: Duration = Duration::from_millis(2);
/// The time within which a partition fails over after its owner's replica has stopped.
const STOPPED_WAIT: Duration = Duration::from_secs(2);

/// What to do after a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    /// Try again after a pause. Only an overdue call looks up the owner.
    Pause(Duration),
    /// Like `Pause`, with a backoff. At the deadline, return this refusal.
    RetrySameOwner,
    /// Look up the owner, then retry.
    FindOwner,
    /// Some owner will serve the request once the metadata majority is back. Look up the owner and
    /// retry until the deadline, then return this refusal.
    AwaitMajority,
    /// This owner cannot serve the request, but another may be elected. Look for one until the call
    /// is this old, then return the refusal.
    FindOther(Duration),
    /// Return the error.
    GiveUp,
}

/// The effect of retrying a request that may already have been executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// None: the request is a query, or an append that the log deduplicates.
    Idempotent,
    /// The request may be executed twice.
    Duplicates,
}

/// Decides how to react to a node's refusal.
pub(crate) fn after(error: &DataError, repeat: Repeat) -> Next {
    match error {
        DataError::Busy { retry_after_ms } => {
            Next::Pause(Duration::from_millis(*retry_after_ms).clamp(PAUSE_MIN, PAUSE_MAX))
        }
        DataError::NotOwner | DataError::Fenced { .. } | DataError::Stopping => Next::FindOwner,
        DataError::Unavailable { .. } => Next::FindOwner,
        DataError::Unknown if repeat == Repeat::Idempotent => Next::FindOwner,
        DataError::Corrupt { may_be_mended: true, .. }
        | DataError::TransactionUnfinished { .. } => Next::RetrySameOwner,
        DataError::LeaseExpired => Next::AwaitMajority,
        DataError::Stopped { .. } | DataError::DiskFull { .. } => Next::FindOther(STOPPED_WAIT),
        _ => Next::GiveUp,
    }
}

/// Returns whether a request that failed with `error` may still have been executed.
pub(crate) fn may_have_executed(error: &ClientError) -> bool {
    match error {
        ClientError::Unknown { .. } => true,
        ClientError::Wire(error) => !matches!(**error, WireError::PeerTooOld),
        ClientError::Data(error) => matches!(error, DataError::Unknown),
        _ => false,
    }
}

/// Returns the backoff before attempt number `attempt` (from 1), with jitter. `random` is uniform
/// in 0..1.
pub(crate) fn pause(attempt: u32, random: f64) -> Duration {
    let doubled = PAUSE_MIN.saturating_mul(1 << attempt.min(10)).min(PAUSE_MAX);
    doubled.mul_f64(0.5 + random.clamp(0.0, 1.0) / 2.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_append_of_unknown_outcome_is_never_repeated() {
        assert_eq!(after(&DataError::Unknown, Repeat::Duplicates), Next::GiveUp);
    }

    #[test]
    fn idempotent_append_is_retried_after_an_unknown_outcome() {
        assert_eq!(after(&DataError::Unknown, Repeat::Idempotent), Next::FindOwner);
        let gap = DataError::OutOfOrder { expected: 0, got: 1 };
        assert_eq!(after(&gap, Repeat::Idempotent), Next::GiveUp);
    }

    #[test]
    fn a_refusal_before_any_write_is_repeated_where_that_can_help() {
        assert_eq!(after(&DataError::NotOwner, Repeat::Duplicates), Next::FindOwner);
        assert_eq!(
            after(&DataError::Busy { retry_after_ms: 5 }, Repeat::Duplicates),
            Next::Pause(Duration::from_millis(5))
        );
        let stopped = DataError::Stopped { reason: String::new() };
        assert_eq!(after(&stopped, Repeat::Duplicates), Next::FindOther(STOPPED_WAIT));
        assert_eq!(after(&DataError::LeaseExpired, Repeat::Duplicates), Next::AwaitMajority);
        for refused in [DataError::LeaseExpired, stopped] {
            assert!(!may_have_executed(&refused.into()));
        }
        assert_eq!(after(&DataError::EmptyBatch, Repeat::Duplicates), Next::GiveUp);
    }

    #[test]
    fn pauses_grow_to_a_cap() {
        assert!(pause(1, 1.0) < pause(4, 1.0));
        assert_eq!(pause(40, 1.0), PAUSE_MAX);
    }
}
