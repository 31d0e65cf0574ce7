//! The reasons for which the admin API refuses a change, as far as Kafka can tell them apart.

use serde::Deserialize;
use serde::de::value::{Error, StrDeserializer};

use crate::wire::ErrorCode;

/// The `reason` of a refused change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum RefusalCode {
    NoMajority,
    NoLeader,
    Busy,
    Stopping,
    ChangeUnderWay,
    VotersTooOld,
    StreamExists,
    StreamNotFound,
    BadName,
    BadPartitionCount,
    PartitionsOnlyGrow,
    TooFewNodes,
    TooFewHosts,
    ReplicasNotServed,
    BadReplicas,
    SharedHost,
    NodeNotFound,
    BadAckQuorum,
    BadMinReplicas,
    SelfElectNotAllowed,
    BadCompaction,
    NodeTooOld,
    OutOfBounds,
    Other,
}

impl RefusalCode {
    pub(super) fn of(reason: &str) -> RefusalCode {
        RefusalCode::deserialize(StrDeserializer::<Error>::new(reason))
            .unwrap_or(RefusalCode::Other)
    }

    pub(super) fn error_code(self) -> ErrorCode {
        match self {
            Self::NoMajority
            | Self::NoLeader
            | Self::Busy
            | Self::Stopping
            | Self::ChangeUnderWay => ErrorCode::REQUEST_TIMED_OUT,
            Self::VotersTooOld => ErrorCode::UNSUPPORTED_VERSION,
            Self::StreamExists => ErrorCode::TOPIC_ALREADY_EXISTS,
            Self::StreamNotFound => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            Self::BadName => ErrorCode::INVALID_TOPIC_EXCEPTION,
            Self::BadPartitionCount | Self::PartitionsOnlyGrow => ErrorCode::INVALID_PARTITIONS,
            Self::TooFewNodes | Self::TooFewHosts | Self::ReplicasNotServed => {
                ErrorCode::INVALID_REPLICATION_FACTOR
            }
            Self::BadReplicas | Self::SharedHost | Self::NodeNotFound => {
                ErrorCode::INVALID_REPLICA_ASSIGNMENT
            }
            Self::BadAckQuorum
            | Self::BadMinReplicas
            | Self::SelfElectNotAllowed
            | Self::BadCompaction
            | Self::NodeTooOld
            | Self::OutOfBounds => ErrorCode::INVALID_CONFIG,
            Self::Other => ErrorCode::POLICY_VIOLATION,
        }
    }
}

#[cfg(test)]
mod tests {
    use palisade_sidecar::types::Refusal;

    use super::*;

    #[test]
    fn codes_of_the_sidecar_are_recognised() {
        let of = |refusal: Refusal| RefusalCode::of(refusal.code());

        assert_eq!(of(Refusal::NoMajority), RefusalCode::NoMajority);
        assert_eq!(of(Refusal::ChangeUnderWay), RefusalCode::ChangeUnderWay);
        assert_eq!(of(Refusal::TermsExhausted), RefusalCode::Other);
    }
}
