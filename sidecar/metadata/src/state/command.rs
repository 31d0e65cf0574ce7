//! The commands of the metadata state machine. A command names the epoch or version that it
//! expects, and `apply` rejects a mismatch.

use palisade_engine::Epoch;
use palisade_engine::cluster::LogPoint;
use palisade_engine::id::{NodeId, StorageId};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::configuration::StreamChange;
use super::copies::CopiesTold;
use super::directory_history::{DirectoryHistory, Stamp};
use super::id::{OperationId, PartitionId};
use super::labels::LabelChange;
use super::node::Duty;
use super::queues::QueueConfig;
use super::replication::SetChange;
use super::safeguards::Adoption;
use super::stream::{Policy, Reason, ReplicaSet, StreamKind, StreamSettings};
use super::unclaimed::Inventory;
use crate::security::UserChange;
use crate::wire::users::UserOffer;

/// The maximum number of partitions in one stream.
pub const STREAM_PARTITIONS_MAX: u32 = 100_000;

/// A command and its operation id. One Raft log entry holds a batch of proposals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The idempotency key: a retry uses the same id.
    pub operation: OperationId,
    /// The command to apply.
    pub command: Command,
}

/// One change to the metadata. The order of the variants is part of the stored log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Changes nothing. Used as a new leader's barrier and as the canary.
    Noop,
    /// Gives the cluster its identity. This is the cluster's first command.
    FormCluster {
        /// A random id, chosen by the voter that initialises the Raft group.
        cluster: Uuid,
        /// The initial voters with their storage ids, so that a wiped voter can be detected.
        voters: Vec<(String, StorageId)>,
    },
    /// Registers an incarnation of a node, without any check of its directory.
    RegisterNode(RegisterNode),
    /// Declares an incarnation of a node gone, because its lease has expired.
    NodeGone {
        /// The node.
        node: NodeId,
        /// The incarnation that ended. The command is rejected if a later one has registered.
        incarnation: u64,
    },
    /// Creates a stream and places its partitions.
    CreateStream(CreateStream),
    /// Deletes a stream and leaves a tombstone for its uuid.
    DeleteStream {
        /// The stream's uuid. A name would be ambiguous, because names can be reused.
        stream: Uuid,
        /// The version that the caller expects, or `None` to skip the check.
        expected_version: Option<u64>,
    },
    /// Starts a new term for a partition.
    ElectOwner(ElectOwner),
    /// Records the winner of a term's election.
    RecordOwner(RecordOwner),
    /// Sets one key of the cluster's configuration.
    SetConfig {
        /// The key, one of [`SETTINGS`](super::SETTINGS).
        key: String,
        /// The value as text.
        value: String,
        /// The version that the caller expects, or `None` to skip the check.
        expected_version: Option<u64>,
    },
    /// Is always refused. It only keeps its place in the order.
    CreateUnserved(CreateStream),
    /// Starts a new term for each partition, skipping those whose epoch has changed. One log entry
    /// can carry thousands.
    ElectOwners(Vec<ElectOwner>),
    /// Records the winner for each partition, skipping those whose term has changed.
    RecordOwners(Vec<Won>),
    /// Marks the replica set of each listed term as settled. Reports about earlier terms are
    /// ignored.
    SettleTerms(Vec<(PartitionId, u32)>),
    /// Transfers ownership: starts a new term, which the named replica wins if it can.
    HandOver {
        /// The partition.
        partition: PartitionId,
        /// The epoch that the caller expects, or `None` to skip the check.
        expected_epoch: Option<Epoch>,
        /// The intended owner.
        to: NodeId,
    },
    /// Changes a partition's replica set, in a new term that seals the old set. The current owner
    /// first catches the new members up. Naming the current set again cancels the change.
    ChangeReplicas {
        /// The partition.
        partition: PartitionId,
        /// The epoch that the caller expects, or `None` to skip the check.
        expected_epoch: Option<Epoch>,
        /// The nodes of the new set, the preferred owner first.
        replicas: Vec<NodeId>,
    },
    /// Performs an unclean election: continues from one replica and discards the records that only
    /// other replicas have (`PROTOCOL.md` 26).
    AcceptLoss {
        /// The partition.
        partition: PartitionId,
        /// The epoch that the caller expects.
        expected_epoch: Epoch,
        /// The replica to continue from.
        replica: NodeId,
    },
    /// Sets a node's duty, which controls what may be assigned to it.
    SetDuty {
        /// The node.
        node: NodeId,
        /// The new duty.
        duty: Duty,
        /// The version that the caller expects, or `None` to skip the check.
        expected_version: Option<u64>,
    },
    /// Changes a stream's policy or settings.
    AlterStream(AlterStream),
    /// Adds partitions to a stream.
    GrowStream(GrowStream),
    /// Records a voter change under its operation id. Raft's membership change has already made it.
    RecordVoterChange {
        /// A human-readable description of the change.
        change: String,
    },
    /// Adopts the replicas' state for terms that were lost in a metadata recovery. Each partition
    /// gets a new term. Partitions whose epoch has changed are skipped.
    AdoptTerms(Vec<Adopted>),
    /// Starts the term of the target replica set for each partition whose learners have caught up
    /// with the owner of the given epoch. Partitions whose epoch has changed are skipped.
    JoinReplicas(Vec<(PartitionId, Epoch)>),
    /// Reassigns replicas away from nodes that are being emptied. Partitions whose epoch has
    /// changed are skipped.
    MoveReplicas(Vec<Moved>),
    /// Records the nodes' replica health reports. Reports from old incarnations are skipped.
    NoteCopies(Vec<CopiesTold>),
    /// Adds self-elected epochs that were found in an owner's log to the election histories. An
    /// epoch is skipped if it is already listed, too old to keep, or not followed by a recorded
    /// owner.
    RecordUnseen(Vec<(PartitionId, Epoch)>),
    /// Registers a node together with its directory's history. The state machine assigns the
    /// incarnation, and accepts a new storage id only after the node's last incarnation is gone.
    StartNode {
        /// The node.
        node: RegisterNode,
        /// The history of its data directory.
        history: DirectoryHistory,
        /// Its host, which may be empty. Only old log entries have none.
        host: Option<String>,
    },
    /// Records the newest stamp of each listed incarnation, as `(node, incarnation, stamp)`.
    NoteStamps(Vec<(NodeId, u64, Stamp)>),
    /// Records the wire version of a node's incarnation.
    NoteVersion {
        /// The node.
        node: NodeId,
        /// Its incarnation.
        incarnation: u64,
        /// The newest wire version that it supports.
        version: u8,
    },
    /// Changes the labels of a node or a stream.
    SetLabels(LabelChange),
    /// Creates or alters a stream together with its labels, as a whole or not at all.
    Configure {
        /// The creation or the change.
        stream: StreamChange,
        /// Each key with its new value, or `None` to remove it.
        labels: Vec<(String, Option<String>)>,
    },
    /// Changes replica sets for the reconciler.
    Reconcile(Vec<SetChange>),
    /// Creates a queue together with its labels.
    CreateQueue {
        /// The queue's stream.
        create: CreateStream,
        /// The queue's settings.
        config: QueueConfig,
        /// The labels.
        labels: Vec<(String, Option<String>)>,
    },
    /// Creates a queue in an old log entry, which leaves the older rules in force.
    CreateUnlabelledQueue(CreateStream, QueueConfig),
    /// Creates the stream for the consumer groups of a stream, unless it exists.
    CreateGroups {
        /// The name of the stream that the groups read.
        of: String,
    },
    /// Creates the stream of the transaction coordinators, unless it exists.
    CreateCoordinators,
    /// Changes a user.
    ChangeUser(UserChange),
    /// Records a complete backup of all streams.
    RecordBackup {
        /// When it began, in milliseconds since 1970.
        began_ms: u64,
    },
    /// Takes a part of a node's users, while a metadata recovery has paused them.
    OfferUsers {
        /// The node's name.
        node: String,
        /// The part.
        offer: UserOffer,
    },
    /// Records streams that a node has and recovered metadata lacks.
    TakeInventory {
        /// The node.
        node: NodeId,
        /// Its incarnation.
        incarnation: u64,
        /// A part of its streams.
        part: Inventory,
    },
    /// Adds such a stream to the metadata.
    Adopt(Adoption),
    /// Like [`Command::AcceptLoss`], for a node that the metadata no longer lists for the
    /// partition. The proposer has seen that the node has a replica.
    AcceptLossOfFormer {
        /// The partition.
        partition: PartitionId,
        /// The epoch that the caller expects.
        expected_epoch: Epoch,
        /// The replica to continue from.
        replica: NodeId,
    },
    /// Only makes [`View::has_safeguards`](super::View::has_safeguards) true.
    BeginSafeguards,
    /// Only makes [`View::has_defaults`](super::View::has_defaults) true.
    BeginDefaults,
}

impl Command {
    /// Returns whether the command's outcome is stored to deduplicate retries. The other commands
    /// are idempotent, because they name an incarnation or an epoch.
    #[must_use]
    pub fn is_recorded(&self) -> bool {
        matches!(
            self,
            Command::CreateStream(_)
                | Command::CreateUnserved(_)
                | Command::AlterStream(_)
                | Command::GrowStream(_)
                | Command::DeleteStream { .. }
                | Command::SetConfig { .. }
                | Command::HandOver { .. }
                | Command::ChangeReplicas { .. }
                | Command::AcceptLoss { .. }
                | Command::SetDuty { .. }
                | Command::RecordVoterChange { .. }
                | Command::Configure { .. }
                | Command::CreateQueue { .. }
                | Command::CreateUnlabelledQueue(..)
                | Command::CreateGroups { .. }
                | Command::CreateCoordinators
                | Command::ChangeUser(_)
                | Command::RecordBackup { .. }
                | Command::Adopt(_)
                | Command::AcceptLossOfFormer { .. }
        )
    }

    /// Returns `false` for the background commands that an idle cluster also gets.
    #[must_use]
    pub fn is_change(&self) -> bool {
        match self {
            Command::Reconcile(changes) => !changes.is_empty(),
            Command::Noop
            | Command::NoteStamps(_)
            | Command::NoteVersion { .. }
            | Command::BeginSafeguards
            | Command::BeginDefaults => false,
            _ => true,
        }
    }
}

impl Proposal {
    /// Returns whether a retry with the same id always gets the original outcome.
    #[must_use]
    pub fn repeats_safely(&self) -> bool {
        self.command.is_recorded()
            || matches!(
                self.command,
                Command::Noop
                    | Command::RegisterNode(_)
                    | Command::BeginSafeguards
                    | Command::BeginDefaults
            )
    }
}

/// See [`Command::RegisterNode`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterNode {
    /// The node's name, which is permanently bound to its id.
    pub name: String,
    /// The node's failure domain. May be empty.
    pub rack: String,
    /// Identifies one run of the node's process. It increases with every restart, and stays the
    /// same when the process registers again.
    pub incarnation: u64,
    /// The id of the node's data directory.
    pub storage: StorageId,
    /// The `host:port` of the node's data port. The name is resolved again on each use.
    pub data_address: String,
    /// The `host:port` of the node's admin API.
    pub admin_address: String,
    /// The node's previous id. Replicas know the node by this id, even if a recovery has removed it
    /// from the metadata.
    pub known_as: Option<NodeId>,
}

/// See [`Command::CreateStream`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateStream {
    /// The stream's name, which follows the rules of `palisade_engine::id::StreamName`.
    pub name: String,
    /// `log` or `queue`.
    pub kind: StreamKind,
    /// The number of partitions, at least 1.
    pub partitions: u32,
    /// The number of replicas of each partition.
    pub replicas: u8,
    /// The number of replicas that must sync a batch before it is acknowledged.
    pub ack_quorum: u8,
    /// The behaviour while the voters have no majority.
    pub policy: Policy,
    /// Segment size and retention.
    pub settings: StreamSettings,
}

/// See [`Command::AlterStream`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterStream {
    /// The stream's uuid.
    pub stream: Uuid,
    /// The version that the caller expects, or `None` to skip the check.
    pub expected_version: Option<u64>,
    /// The new policy, or `None` to keep the current one.
    pub policy: Option<Policy>,
    /// The new maximum segment size, or `None` to keep the current one.
    pub segment_bytes: Option<u64>,
    /// The new retention size, or `None` to keep the current one.
    pub retention_bytes: Option<u64>,
    /// The new retention time, or `None` to keep the current one.
    pub retention_ms: Option<u64>,
}

/// See [`Command::GrowStream`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrowStream {
    /// The stream's uuid.
    pub stream: Uuid,
    /// The version that the caller expects, or `None` to skip the check.
    pub expected_version: Option<u64>,
    /// The new partition count, which must exceed the current one.
    pub partitions: u32,
}

/// See [`Command::ElectOwner`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElectOwner {
    /// The partition.
    pub partition: PartitionId,
    /// The epoch that the caller expects.
    pub expected_epoch: Epoch,
    /// The cause.
    pub reason: Reason,
}

/// See [`Command::RecordOwner`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordOwner {
    /// The partition.
    pub partition: PartitionId,
    /// The epoch that the caller expects: that of the election.
    pub expected_epoch: Epoch,
    /// The winner's epoch, in the same term.
    pub epoch: Epoch,
    /// The winner's incarnation.
    pub incarnation: u64,
    /// A human-readable summary of the promises that decided the election.
    pub evidence: String,
}

/// One election result in [`Command::RecordOwners`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Won {
    /// The partition.
    pub partition: PartitionId,
    /// The winner's epoch, in the partition's current term.
    pub epoch: Epoch,
    /// The winner's incarnation.
    pub incarnation: u64,
    /// The point from which the winner starts: the highest log end reported in the seal.
    pub start: Option<LogPoint>,
    /// A human-readable summary of the promises that decided the election.
    pub evidence: String,
}

/// One partition of [`Command::AdoptTerms`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adopted {
    /// The partition.
    pub partition: PartitionId,
    /// The epoch in which the replicas were queried.
    pub expected_epoch: Epoch,
    /// The replica set of the newest term that any replica reported.
    pub replica_set: ReplicaSet,
    /// The number of unclean elections up to that term.
    pub loss_generation: u32,
    /// Every replica set that may have committed records.
    pub seal_sets: Vec<ReplicaSet>,
    /// The highest term that any replica has promised.
    pub promised: u32,
}

/// One reassignment in [`Command::MoveReplicas`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moved {
    /// The partition.
    pub partition: PartitionId,
    /// The epoch in which the move was planned.
    pub expected_epoch: Epoch,
    /// The node that holds the replica.
    pub from: NodeId,
    /// The node that receives the replica.
    pub to: NodeId,
}
