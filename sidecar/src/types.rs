//! The value types that appear in requests, status reports and errors.
//!
//! | subject | start at |
//! |---|---|
//! | streams and partitions | [`Policy`], [`StreamKind`], [`Reason`] |
//! | changes and their progress | [`OperationId`], [`Progress`], [`VoterChange`] |
//! | voters | [`Majority`], [`VoterStatus`] |
//! | nodes | [`NodeStatus`], [`Duty`] |
//! | replica health | [`ReplicaStatus`], [`FailedCopies`] |
//! | connection errors | [`WireError`], [`HelloRefusal`] |

#[doc(inline)]
pub use palisade_sidecar_metadata::state::{
    AUTOMATIC_POLICY_LABEL, CompactionConfig, Duty, FailedCopies, FailedCopy, GROUPS_SUFFIX,
    KAFKA_GROUPS_STREAM, Kept, KeptBecause, LABEL_BYTES_MAX, Location, OperationId, Policy,
    Progress, QueueConfig, REPLICAS_TARGET_LABEL, Reason, Refusal, ReplicaFault, Stage,
    StreamDefaults, StreamKind, TRANSACTION_PARTITIONS, TRANSACTIONS_STREAM,
};
#[doc(inline)]
pub use palisade_sidecar_metadata::status::node::{
    LeaseStatus, NodePartition, NodeStatus, ShardCounters,
};
#[doc(inline)]
pub use palisade_sidecar_metadata::status::{
    Consumers, DataLoad, Finding, GroupSummary, Job, Load, Majority, Membership, MetadataLoad,
    PolicyShape, QueueSummary, ReplicaCopy, ReplicaState, ReplicaStatus, Severity, Tolerance,
    VoterChange, VoterStatus,
};
#[doc(inline)]
pub use palisade_sidecar_metadata::wire::{
    WireError,
    hello::{HelloRefusal, Lane},
    port::Port,
    session::MetadataPoint,
    transactions::{Claim, JoinedPartition},
};
