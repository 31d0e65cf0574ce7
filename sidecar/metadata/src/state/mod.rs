//! The metadata state machine: plain values and deterministic functions.
//!
//! It does no I/O and uses no clock or randomness. Every id, term and uuid comes from a counter in
//! the state. Text that `apply` writes into the state (election evidence, the fields of a refusal)
//! is replicated data: rewording it would make voters of different builds diverge.

mod apply;
#[cfg(test)]
mod apply_tests;
mod command;
mod compaction;
mod configuration;
#[cfg(test)]
mod configuration_tests;
mod copies;
mod defaults;
#[cfg(test)]
mod defaults_tests;
mod deleted_users;
mod directories;
mod directory_history;
#[cfg(test)]
mod directory_tests;
mod id;
mod labels;
pub mod name;
mod node;
mod operation_log;
mod outcome;
mod partitions;
mod paused_retention;
mod paused_users;
mod placement;
pub(crate) mod position;
#[cfg(test)]
mod queue_tests;
mod queues;
mod refusal;
#[cfg(test)]
mod replica_tests;
mod replication;
#[cfg(test)]
mod safeguard_tests;
mod safeguards;
mod setting;
mod shared_map;
mod stream;
mod transactions;
mod unclaimed;
pub mod upgrade;
#[cfg(test)]
mod user_tests;
mod view;
mod work;

pub use apply::{
    NODES_MAX, OPERATIONS_MAX, PARTITIONS_MAX, REPLICAS_MAX, Recovery, STREAMS_MAX, TOMBSTONES_MAX,
    VOTERS_MAX,
};
pub use command::{
    Adopted, AlterStream, Command, CreateStream, ElectOwner, GrowStream, Moved, Proposal,
    RecordOwner, RegisterNode, STREAM_PARTITIONS_MAX, Won,
};
pub use compaction::CompactionConfig;
pub use configuration::StreamChange;
pub use copies::{CopiesTold, FailedCopies, FailedCopy, Kept, KeptBecause, ReplicaFault};
pub use defaults::{AUTOMATIC_POLICY_LABEL, REPLICAS_TARGET_LABEL, StreamDefaults};
#[doc(hidden)]
pub use directory_history::{DirectoryHistory, Stamp};
pub use id::{OperationId, PartitionId};
#[doc(hidden)]
pub use labels::LabelChange;
pub use labels::{LABEL_BYTES_MAX, LabelTarget, Labelled, RESTORING_LABEL};
pub use node::{Duty, Node};
pub use outcome::{Done, Operation, Outcome};
pub use partitions::Partitions;
#[doc(hidden)]
pub use paused_retention::{PAUSED_RETENTION_LABEL, PausedRetention};
pub use paused_users::PausedUsers;
pub use placement::Location;
pub use queues::{GROUPS_SUFFIX, KAFKA_GROUPS_STREAM, LETTERS_PARTITION, QueueConfig, StreamRole};
pub use refusal::Refusal;
pub use replication::{
    OPEN_SETS_MAX, Replication, ReplicationChange, SetChange, SetStep, stores_groups,
};
#[doc(hidden)]
pub use safeguards::Adoption;
pub use setting::{ADMISSION, CANARY_INTERVAL, MANUAL, SETTINGS, Setting};
pub use stream::{
    Deposed, Descriptor, Election, FIRST_EVIDENCE, HISTORY_MAX, Partition, Policy, Reason,
    ReplicaSet, Stream, StreamKind, StreamSettings,
};
pub use transactions::{TRANSACTION_PARTITIONS, TRANSACTIONS_STREAM};
pub use unclaimed::{HeldStream, Inventory, Unclaimed};
pub use upgrade::{DecodeError, NEWEST_LAYOUT, OLDEST_PEER_LAYOUT, decode, encode};
pub use view::{ConfigEntry, GrantView, View};
pub use work::{Progress, Stage, Work};
