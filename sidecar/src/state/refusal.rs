//! Why a command was refused: by the state machine, or before it got there.

use serde::{Deserialize, Serialize};

use super::id::Epoch;

/// Why a command changed nothing. [`code`](Refusal::code) is what scripts read; keep it stable. Variants are only
/// appended, and never altered: answers are kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// No majority of the voters can be reached; nothing can be admitted until one is back.
    #[error("no majority of the voters is reachable")]
    NoMajority,
    /// A majority is live and has no leader yet; try again.
    #[error(
        "the voters have no leader; if that lasts, `palisade status` tells what each of them sees"
    )]
    NoLeader,
    /// As many proposals wait as may wait; try again.
    #[error("too many changes are waiting; try again")]
    Busy,
    /// The command is larger than one entry may be.
    #[error("the change has {bytes} bytes; at most {bytes_max} are allowed")]
    TooLarge {
        /// Its size.
        bytes: u64,
        /// The limit.
        bytes_max: u64,
    },
    /// This voter is stopping.
    #[error("this voter is stopping")]
    Stopping,
    /// The cluster has its identity already.
    #[error("the cluster is formed already")]
    AlreadyFormed,
    /// A name breaks the rule.
    #[error("the name {name:?} is not allowed: {rule}")]
    BadName {
        /// The name, cut to 200 bytes.
        name: String,
        /// The rule it breaks.
        rule: String,
    },
    /// An address breaks the rule.
    #[error("the address {address:?} is not host:port")]
    BadAddress {
        /// The address, cut to 200 bytes.
        address: String,
    },
    /// A live stream has that name.
    #[error("the stream {name:?} exists already")]
    StreamExists {
        /// Its name.
        name: String,
    },
    /// No live stream is called so.
    #[error("there is no stream {name:?}")]
    StreamNotFound {
        /// Name or uuid.
        name: String,
    },
    /// No such partition.
    #[error("there is no partition {partition}")]
    PartitionNotFound {
        /// Which.
        partition: String,
    },
    /// No such node.
    #[error("there is no node {name:?}")]
    NodeNotFound {
        /// Name or id.
        name: String,
    },
    /// Queues come later.
    #[error("the engine does not serve queues yet")]
    QueueNotServed,
    /// More than one copy comes later.
    #[error("{replicas} replicas were asked for; replicas come with the replica protocol, use 1")]
    ReplicasNotServed {
        /// How many were asked for.
        replicas: u8,
    },
    /// `ack_quorum` must be between 1 and the replicas.
    #[error("ack-quorum {ack_quorum} is not between 1 and {replicas}")]
    BadAckQuorum {
        /// What was asked for.
        ack_quorum: u8,
        /// The copies.
        replicas: u8,
    },
    /// `self-elect` needs enough replicas left after a loss (`PROTOCOL.md` 24).
    #[error("self-elect is not allowed with {replicas} replicas and ack-quorum {ack_quorum}")]
    SelfElectNotAllowed {
        /// The copies.
        replicas: u8,
        /// What was asked for.
        ack_quorum: u8,
    },
    /// Between 1 and the limit.
    #[error("{partitions} partitions were asked for; between 1 and {partitions_max} are allowed")]
    BadPartitionCount {
        /// What was asked for.
        partitions: u32,
        /// The limit.
        partitions_max: u32,
    },
    /// Fewer nodes are live than copies were asked for.
    #[error("{needed} live nodes are needed and {live} are registered")]
    TooFewNodes {
        /// How many are needed.
        needed: u32,
        /// How many are live.
        live: u32,
    },
    /// A newer run of the node has registered.
    #[error("incarnation {given} of the node is over; the latest is {found}")]
    StaleIncarnation {
        /// What the command named.
        given: u64,
        /// What is recorded.
        found: u64,
    },
    /// The node came back with another data directory.
    #[error(
        "the node {name:?} is known with another data directory; upgrade it and all voters so that \
         it can return with a new one, or register it under a new name"
    )]
    OtherStorage {
        /// The node.
        name: String,
    },
    /// The partition moved on.
    #[error("the partition is in epoch {found}, not {expected}")]
    EpochMismatch {
        /// What the command expected.
        expected: Epoch,
        /// What is recorded.
        found: Epoch,
    },
    /// The record was changed in between.
    #[error("the version is {found}, not {expected}")]
    VersionMismatch {
        /// What the command expected.
        expected: u64,
        /// What is recorded.
        found: u64,
    },
    /// No term can be taken: 2^32 were.
    #[error("the partition has used up its terms")]
    TermsExhausted,
    /// A limit of the metadata.
    #[error("the limit {limit} of {value} is reached")]
    LimitReached {
        /// Its name.
        limit: String,
        /// Its value.
        value: u64,
    },
    /// Not a key of the configuration, or not a value of it.
    #[error("{key:?} = {value:?} is not allowed: {}", super::setting::rule_of(key))]
    BadConfig {
        /// The key.
        key: String,
        /// The value.
        value: String,
    },
    /// The operation id was used for another command.
    #[error("the operation id was used for another change")]
    OperationReused,
    /// The entry came from a newer version of the program.
    #[error("the change has version {found}; this voter knows up to {supported}")]
    NewerVersion {
        /// Its version.
        found: u8,
        /// What is known.
        supported: u8,
    },
    /// The node is no replica of the partition, or not one that could own it now.
    #[error("{node} has no live copy of the partition")]
    NotAReplica {
        /// Its name or id.
        node: String,
    },
    /// A change of the set waits for a majority of the new one; one change at a time.
    #[error("the partition's last change of replicas has not settled yet")]
    ChangeUnderWay,
    /// Not a set of replicas: empty, too long, somebody twice, or fewer than acknowledge.
    #[error("{replicas} distinct nodes make no replica set; between {least} and {most} do")]
    BadReplicas {
        /// How many different nodes were named.
        replicas: u32,
        /// The fewest.
        least: u32,
        /// The most.
        most: u32,
    },
    /// The node was retired, for good.
    #[error("the node {name:?} is retired; start it on an empty directory under a new name")]
    NodeRetired {
        /// Its name.
        name: String,
    },
    /// Only a drained node without replicas can be retired.
    #[error("the node {name:?} {}", why_in_use(name, *replicas))]
    NodeInUse {
        /// Its name.
        name: String,
        /// How many replicas it has.
        replicas: u32,
    },
    /// A stream's partitions are never taken away: records would go with them.
    #[error("the stream has {found} partitions; {partitions} would be no more than that")]
    OnlyGrows {
        /// What was asked for.
        partitions: u32,
        /// What it has.
        found: u32,
    },
    /// A setting of a stream outside its limits.
    #[error("{setting} = {value} is not between {min} and {max}")]
    OutOfBounds {
        /// Its name.
        setting: String,
        /// What was asked for.
        value: u64,
        /// The least.
        min: u64,
        /// The most.
        max: u64,
    },
    /// No such voter.
    #[error("there is no voter {name:?}")]
    VoterNotFound {
        /// Its name.
        name: String,
    },
    /// A voter has that name.
    #[error("the voter {name:?} exists already; remove it first")]
    VoterExists {
        /// Its name.
        name: String,
    },
    /// A voter that is needed for the change does not answer.
    #[error("voter {name:?} cannot be reached: {why}")]
    VoterUnreachable {
        /// Its name.
        name: String,
        /// Why.
        why: String,
    },
    /// The process there is not one that can be added.
    #[error("voter {name:?} does not wait to be added; start it with --join on an empty directory")]
    VoterNotWaiting {
        /// Its name.
        name: String,
    },
    /// Another change of the voters is not done yet.
    #[error("another change of the voters is under way; see `palisade voter list`")]
    VoterChangeRunning,
    /// The rest would be no majority.
    #[error("without {name:?}, {left} voters could be counted on, and {needed} are needed")]
    EndangersMajority {
        /// Who was to go.
        name: String,
        /// Voters that could be counted on afterwards.
        left: usize,
        /// Voters a majority needs afterwards.
        needed: usize,
    },
    /// The rest would survive no further failure, and now one is survived.
    #[error(
        "without {name:?}, the voters would survive no further failure; `--force` accepts that"
    )]
    LeavesNoMargin {
        /// Who was to go.
        name: String,
    },
    /// Partitions would stop.
    #[error("{first} would stop without {name:?}; partitions that would stop: {partitions}")]
    StopsPartitions {
        /// Who was to stop.
        name: String,
        /// How many.
        partitions: u64,
        /// One of them, `STREAM/NUMBER`.
        first: String,
    },
    /// Whether it is safe cannot be told from here.
    #[error("it is not known {what}")]
    CannotKnow {
        /// What is not known.
        what: String,
    },
    /// The other voters do not let this one in.
    #[error("the other voters keep this one out: {why}")]
    KeptOut {
        /// What they say, and what to do.
        why: String,
    },
    /// A node that was let in does not wait again.
    #[error("the node {name:?} has been admitted; drain it instead")]
    NodeAdmitted {
        /// Its name.
        name: String,
    },
    /// Records are given up only where nothing else helps.
    #[error("{partition} has an owner, and enough of its replicas are live: nothing is lost")]
    NothingLost {
        /// Which.
        partition: String,
    },
    /// The node's data directory lacks a generation that the metadata remembers.
    #[error("the data directory of node {name:?} is older than the cluster remembers it")]
    DirectoryBehind {
        /// The node's name.
        name: String,
    },
    /// A node gets another data directory only after its last run was declared gone.
    #[error("node {name:?} ran at {address} with another data directory and is not gone yet")]
    NodeRunning {
        /// The node's name.
        name: String,
        /// Where its last run served.
        address: String,
    },
}

/// Why a node cannot be retired, and what to do.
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
    /// The word scripts read, in `reason` of the JSON answer.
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
        }
    }
}
