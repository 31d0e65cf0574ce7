//! The reasons for rejecting a command, in the state machine or before it.

use palisade_engine::Epoch;
use serde::{Deserialize, Serialize};

/// The reason why a command was rejected. A rejected command changes nothing.
///
/// Scripts should match on [`code`](Refusal::code), which is stable. Refusals are stored, so
/// variants may be appended but never changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// No majority of the voters is reachable. No change can commit until a majority returns.
    #[error("no majority of the voters is reachable")]
    NoMajority,
    /// A majority is up but has not elected a leader yet. Retry.
    #[error(
        "the voters have no leader; if this persists, check each voter's view with `palisade \
         status`"
    )]
    NoLeader,
    /// The proposal queue is full. Retry.
    #[error("too many changes are waiting; try again")]
    Busy,
    /// The command exceeds the size limit of a log entry.
    #[error("the change has {bytes} bytes; at most {bytes_max} are allowed")]
    TooLarge {
        /// The command's size.
        bytes: u64,
        /// The limit.
        bytes_max: u64,
    },
    /// This voter is stopping.
    #[error("this voter is stopping")]
    Stopping,
    /// The cluster has already been formed.
    #[error("the cluster is already formed")]
    AlreadyFormed,
    /// A name is invalid.
    #[error("the name {name:?} is not allowed: {rule}")]
    BadName {
        /// The name, truncated to 200 bytes.
        name: String,
        /// The rule that the name breaks.
        rule: String,
    },
    /// An address is not of the form `host:port`.
    #[error("the address {address:?} is not host:port")]
    BadAddress {
        /// The address, truncated to 200 bytes.
        address: String,
    },
    /// A stream with this name already exists.
    #[error("the stream {name:?} already exists")]
    StreamExists {
        /// The name.
        name: String,
    },
    /// The stream does not exist.
    #[error("there is no stream {name:?}")]
    StreamNotFound {
        /// The stream's name or uuid.
        name: String,
    },
    /// The partition does not exist.
    #[error("there is no partition {partition}")]
    PartitionNotFound {
        /// The partition.
        partition: String,
    },
    /// The node does not exist.
    #[error("there is no node {name:?}")]
    NodeNotFound {
        /// The node's name or id.
        name: String,
    },
    /// [`Command::CreateStream`](super::Command::CreateStream) cannot create a queue, because it
    /// has no queue settings. Use the admin API.
    #[error("a queue must be created through the admin API")]
    QueueNotServed,
    /// No release proposes the command that gets this refusal.
    #[error("{replicas} replicas were requested, but metadata version 1 supports only 1")]
    ReplicasNotServed {
        /// The requested number of replicas.
        replicas: u8,
    },
    /// `ack_quorum` must be between 1 and the number of replicas.
    #[error("ack-quorum {ack_quorum} is not between 1 and {replicas}")]
    BadAckQuorum {
        /// The requested value.
        ack_quorum: u8,
        /// The number of replicas.
        replicas: u8,
    },
    /// `self-elect` requires that enough replicas remain after one is lost (`PROTOCOL.md` 24).
    #[error("self-elect is not allowed with {replicas} replicas and ack-quorum {ack_quorum}")]
    SelfElectNotAllowed {
        /// The number of replicas.
        replicas: u8,
        /// The requested value.
        ack_quorum: u8,
    },
    /// The partition count must be between 1 and the limit.
    #[error("{partitions} partitions were requested; between 1 and {partitions_max} are allowed")]
    BadPartitionCount {
        /// The requested value.
        partitions: u32,
        /// The limit.
        partitions_max: u32,
    },
    /// Too few nodes are up for the change.
    #[error(
        "{needed} live nodes are needed and {live} are available; start more nodes, or ask for \
         fewer with --replicas"
    )]
    TooFewNodes {
        /// The number of nodes required.
        needed: u32,
        /// The number of nodes that are up.
        live: u32,
    },
    /// A newer incarnation of the node has registered.
    #[error("incarnation {given} of the node has ended; the latest is {found}")]
    StaleIncarnation {
        /// The incarnation in the command.
        given: u64,
        /// The current value.
        found: u64,
    },
    /// The node restarted with a different data directory.
    #[error(
        "the node {name:?} is known with another data directory; upgrade it and all voters so that \
         it can return with a new one, or register it under a new name"
    )]
    OtherStorage {
        /// The node.
        name: String,
    },
    /// The partition's epoch has changed.
    #[error("the partition is in epoch {found}, not {expected}")]
    EpochMismatch {
        /// The value that the command expected.
        expected: Epoch,
        /// The current value.
        found: Epoch,
    },
    /// The record was changed concurrently.
    #[error("the version is {found}, not {expected}")]
    VersionMismatch {
        /// The value that the command expected.
        expected: u64,
        /// The current value.
        found: u64,
    },
    /// The partition has used all 2^32 terms.
    #[error("the partition has used up its terms")]
    TermsExhausted,
    /// A limit of the metadata was reached.
    #[error("the limit {limit} of {value} is reached")]
    LimitReached {
        /// The name.
        limit: String,
        /// The limit's value.
        value: u64,
    },
    /// The configuration key is unknown, or the value is invalid for it.
    #[error("{key:?} = {value:?} is not allowed: {}", super::setting::rule_of(key))]
    BadConfig {
        /// The key.
        key: String,
        /// The value.
        value: String,
    },
    /// The operation id was already used for a different command.
    #[error("the operation id was used for another change")]
    OperationReused,
    /// A newer build wrote the log entry.
    #[error("the change has version {found}; this voter supports up to {supported}")]
    NewerVersion {
        /// The version that was found.
        found: u8,
        /// The newest version that this build supports.
        supported: u8,
    },
    /// The node is not a replica of the partition, or cannot own it now.
    #[error("{node} has no live replica of the partition")]
    NotAReplica {
        /// The node's name or id.
        node: String,
    },
    /// The previous replica set change has not settled. Only one change may run at a time.
    #[error("the partition's last change of replicas has not settled yet")]
    ChangeUnderWay,
    /// The replica set is invalid: it is empty, too large, smaller than the ack quorum, or lists a
    /// node twice.
    #[error(
        "a replica set needs between {least} and {most} nodes, each named once; got {replicas}"
    )]
    BadReplicas {
        /// The number of distinct nodes that were named.
        replicas: u32,
        /// The minimum.
        least: u32,
        /// The maximum.
        most: u32,
    },
    /// The node is permanently retired.
    #[error("the node {name:?} is retired; start it on an empty directory under a new name")]
    NodeRetired {
        /// The name.
        name: String,
    },
    /// Only a drained node without replicas can be retired.
    #[error("the node {name:?} {}", why_in_use(name, *replicas))]
    NodeInUse {
        /// The name.
        name: String,
        /// The number of replicas on the node.
        replicas: u32,
    },
    /// A stream's partition count can only grow, because removing a partition would lose records.
    #[error("the stream has {found} partitions; it can only grow, so {partitions} is too few")]
    OnlyGrows {
        /// The requested value.
        partitions: u32,
        /// The current partition count.
        found: u32,
    },
    /// A stream setting is out of range.
    #[error("{setting} = {value} is not between {min} and {max}")]
    OutOfBounds {
        /// The name.
        setting: String,
        /// The requested value.
        value: u64,
        /// The minimum.
        min: u64,
        /// The maximum.
        max: u64,
    },
    /// The voter does not exist.
    #[error("there is no voter {name:?}")]
    VoterNotFound {
        /// The name.
        name: String,
    },
    /// A voter with this name already exists.
    #[error("the voter {name:?} already exists; remove it first")]
    VoterExists {
        /// The name.
        name: String,
    },
    /// A voter that the change needs does not respond.
    #[error("voter {name:?} cannot be reached: {why}")]
    VoterUnreachable {
        /// The name.
        name: String,
        /// The cause.
        why: String,
    },
    /// The process at the address is not waiting to join.
    #[error(
        "voter {name:?} is not waiting to be added; start it with --join on an empty directory"
    )]
    VoterNotWaiting {
        /// The name.
        name: String,
    },
    /// Another voter change is still in progress.
    #[error("another voter change is in progress; see `palisade voter list`")]
    VoterChangeRunning,
    /// The remaining voters would not form a majority.
    #[error("without {name:?}, {left} voters would be available, and {needed} are needed")]
    EndangersMajority {
        /// The voter to be removed or stopped.
        name: String,
        /// The number of voters that would remain available.
        left: usize,
        /// The size of a majority after the change.
        needed: usize,
    },
    /// The voters tolerate a failure now, but would not after the change.
    #[error(
        "without {name:?}, the voters would survive no further failure; `--force` accepts that"
    )]
    LeavesNoMargin {
        /// The voter to be removed or stopped.
        name: String,
    },
    /// Some partitions would become unavailable.
    #[error("{first} would stop without {name:?}; partitions that would stop: {partitions}")]
    StopsPartitions {
        /// The node or voter to be stopped.
        name: String,
        /// The total number.
        partitions: u64,
        /// One of the partitions, as `STREAM/NUMBER`.
        first: String,
    },
    /// This process cannot determine whether the change is safe.
    #[error("it is not known {what}")]
    CannotKnow {
        /// The missing information.
        what: String,
    },
    /// The other voters reject this voter.
    #[error("the other voters reject this voter: {why}")]
    KeptOut {
        /// Their reason, and the remedy.
        why: String,
    },
    /// An admitted node cannot return to the waiting state.
    #[error("the node {name:?} has been admitted; drain it instead")]
    NodeAdmitted {
        /// The name.
        name: String,
    },
    /// The partition is available, so an unclean election is not needed.
    #[error("{partition} has an owner, and enough of its replicas are live: nothing is lost")]
    NothingLost {
        /// The partition.
        partition: String,
    },
    /// The node's data directory lacks a generation that the metadata remembers.
    #[error("the data directory of node {name:?} is older than the cluster remembers it")]
    DirectoryBehind {
        /// The node's name.
        name: String,
    },
    /// A node may change its data directory only after its last incarnation was declared gone.
    #[error("node {name:?} ran at {address} with another data directory and is not gone yet")]
    NodeRunning {
        /// The node's name.
        name: String,
        /// The data address of the last incarnation.
        address: String,
    },
    /// The change breaks a rule of queues or of consumer groups.
    #[error("{rule}")]
    BadQueue {
        /// The rule that was broken.
        rule: String,
    },
    /// A queue's dead-letter stream must exist before the queue.
    #[error("the dead-letter stream {name:?} does not exist; create it first")]
    DeadLetterMissing {
        /// The name of the dead-letter stream.
        name: String,
    },
    /// Not every voter is known to read the metadata layout that the change needs.
    #[error(
        "changes of this kind need every voter to run this release; upgrade the voters, and start \
         or remove those that are down"
    )]
    VotersTooOld,
    /// A user with that name exists.
    #[error("the user {name:?} already exists")]
    UserExists {
        /// The name.
        name: String,
    },
    /// No user has that name.
    #[error("there is no user {name:?}")]
    UserNotFound {
        /// The name.
        name: String,
    },
    /// A user's name, rights or token are invalid.
    #[error("{rule}")]
    BadUser {
        /// The rule that was broken.
        rule: String,
    },
    /// The parts of a request do not fit together.
    #[error("{rule}")]
    BadChange {
        /// The rule that was broken.
        rule: String,
    },
    /// Each replica of a partition needs a host of its own.
    #[error("{replicas} replicas need as many hosts, and the cluster has {hosts}")]
    TooFewHosts {
        /// The requested number of replicas.
        replicas: u8,
        /// The number of hosts. A node without a named host counts as one.
        hosts: u8,
    },
    /// Two of the named nodes are on one host.
    #[error("two replicas of a partition cannot share the host {host:?}")]
    SharedHost {
        /// The host.
        host: String,
    },
    /// Every replica that would stay has failed.
    #[error("none of the remaining replicas is intact, so the change would lose records")]
    NoIntactReplica,
    /// So few replicas may lack acknowledged records, or the minimum is above the ack quorum.
    #[error(
        "min-replicas {min_replicas} does not fit: it must be at most the ack quorum, \
         {ack_quorum}, and at least {least} to keep every acknowledged record; 0 turns it off"
    )]
    BadMinReplicas {
        /// The requested minimum.
        min_replicas: u8,
        /// The fewest replicas that are sure to have every acknowledged record.
        least: u8,
        /// The stream's ack quorum.
        ack_quorum: u8,
    },
    /// The compaction settings are not valid for this stream.
    #[error("{rule}")]
    BadCompaction {
        /// The rule that was broken.
        rule: String,
    },
    /// Compacted streams and transactions need every node to run a release that has them.
    #[error(
        "node {name} runs a release that is too old for compacted streams or transactions; upgrade \
         and restart it, or remove it"
    )]
    NodeTooOld {
        /// The node.
        name: String,
    },
}

/// Explains why a node cannot be retired, and what to do about it.
fn why_in_use(name: &str, replicas: u32) -> String {
    match replicas {
        0 => format!("is not drained; run `palisade node drain {name}` first"),
        _ => format!(
            "still has replicas ({replicas}); `palisade node drain {name} --replicas` moves each \
             to a node that has no replica of that partition, so add a node if there is none"
        ),
    }
}

impl Refusal {
    /// Returns the stable code that appears as `reason` in JSON responses.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Refusal::NoMajority => "no_majority",
            Refusal::NoLeader => "no_leader",
            Refusal::Busy => "busy",
            Refusal::TooLarge { .. } => "too_large",
            Refusal::Stopping => "stopping",
            Refusal::AlreadyFormed => "already_formed",
            Refusal::BadName { .. } => "bad_name",
            Refusal::BadAddress { .. } => "bad_address",
            Refusal::StreamExists { .. } => "stream_exists",
            Refusal::StreamNotFound { .. } => "stream_not_found",
            Refusal::PartitionNotFound { .. } => "partition_not_found",
            Refusal::NodeNotFound { .. } => "node_not_found",
            Refusal::QueueNotServed => "queue_not_served",
            Refusal::ReplicasNotServed { .. } => "replicas_not_served",
            Refusal::BadAckQuorum { .. } => "bad_ack_quorum",
            Refusal::SelfElectNotAllowed { .. } => "self_elect_not_allowed",
            Refusal::BadPartitionCount { .. } => "bad_partition_count",
            Refusal::TooFewNodes { .. } => "too_few_nodes",
            Refusal::StaleIncarnation { .. } => "stale_incarnation",
            Refusal::OtherStorage { .. } => "other_storage",
            Refusal::EpochMismatch { .. } => "epoch_mismatch",
            Refusal::VersionMismatch { .. } => "version_mismatch",
            Refusal::TermsExhausted => "terms_exhausted",
            Refusal::LimitReached { .. } => "limit_reached",
            Refusal::BadConfig { .. } => "bad_config",
            Refusal::NotAReplica { .. } => "not_a_replica",
            Refusal::ChangeUnderWay => "change_under_way",
            Refusal::BadReplicas { .. } => "bad_replicas",
            Refusal::NodeRetired { .. } => "node_retired",
            Refusal::NodeInUse { .. } => "node_in_use",
            Refusal::OperationReused => "operation_reused",
            Refusal::NewerVersion { .. } => "newer_version",
            Refusal::OnlyGrows { .. } => "partitions_only_grow",
            Refusal::OutOfBounds { .. } => "out_of_bounds",
            Refusal::VoterNotFound { .. } => "voter_not_found",
            Refusal::VoterExists { .. } => "voter_exists",
            Refusal::VoterUnreachable { .. } => "voter_unreachable",
            Refusal::VoterNotWaiting { .. } => "voter_not_waiting",
            Refusal::VoterChangeRunning => "voter_change_running",
            Refusal::EndangersMajority { .. } => "endangers_majority",
            Refusal::LeavesNoMargin { .. } => "leaves_no_margin",
            Refusal::StopsPartitions { .. } => "stops_partitions",
            Refusal::CannotKnow { .. } => "cannot_know",
            Refusal::KeptOut { .. } => "kept_out",
            Refusal::NodeAdmitted { .. } => "node_admitted",
            Refusal::NothingLost { .. } => "nothing_lost",
            Refusal::DirectoryBehind { .. } => "directory_behind",
            Refusal::NodeRunning { .. } => "node_running",
            Refusal::BadQueue { .. } => "bad_queue",
            Refusal::DeadLetterMissing { .. } => "dead_letter_missing",
            Refusal::VotersTooOld => "voters_too_old",
            Refusal::UserExists { .. } => "user_exists",
            Refusal::UserNotFound { .. } => "user_not_found",
            Refusal::BadUser { .. } => "bad_user",
            Refusal::BadChange { .. } => "bad_change",
            Refusal::TooFewHosts { .. } => "too_few_hosts",
            Refusal::SharedHost { .. } => "shared_host",
            Refusal::NoIntactReplica => "no_intact_replica",
            Refusal::BadCompaction { .. } => "bad_compaction",
            Refusal::NodeTooOld { .. } => "node_too_old",
            Refusal::BadMinReplicas { .. } => "bad_min_replicas",
        }
    }
}
