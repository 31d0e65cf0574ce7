//! What can be asked of the metadata. Each command names what it expects; a mismatch is refused in
//! `apply`. `version1.rs` reads those of older entries.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::copies::CopiesTold;
use super::id::{Epoch, NodeId, OperationId, PartitionId, StorageId};
use super::node::Duty;
use super::stream::{LogPoint, Policy, Reason, ReplicaSet, StreamKind, StreamSettings};

/// The most partitions one stream can have.
pub const STREAM_PARTITIONS_MAX: u32 = 100_000;

/// One command under its operation id; many of them make one entry of the Raft log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The id a retry repeats.
    pub operation: OperationId,
    /// What to do.
    pub command: Command,
}

/// One change to the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Changes nothing: barrier of a new leader, and canary.
    Noop,
    /// The first command of a cluster's life: gives it its identity.
    FormCluster {
        /// Drawn by the voter that initialises the group.
        cluster: Uuid,
        /// The first voters, each with the identity of its directory: a wiped one is recognised.
        voters: Vec<(String, StorageId)>,
    },
    /// A node's run begins, or registers again.
    RegisterNode(RegisterNode),
    /// The lease of that run of the node has run out.
    NodeGone {
        /// The node.
        node: NodeId,
        /// The run that is over; refused if a later one has registered.
        incarnation: u64,
    },
    /// Creates a stream and names the owners of its partitions.
    CreateStream(CreateStream),
    /// Deletes a stream; its uuid stays behind as a tombstone.
    DeleteStream {
        /// The stream's uuid: a name could have been taken again.
        stream: Uuid,
        /// The version the caller saw, or `None` for any.
        expected_version: Option<u64>,
    },
    /// Takes a new term for a partition.
    ElectOwner(ElectOwner),
    /// Records who won the election of a term.
    RecordOwner(RecordOwner),
    /// Sets one key of the cluster's configuration.
    SetConfig {
        /// The key, from the known set.
        key: String,
        /// The value as text.
        value: String,
        /// The version the caller saw, or `None` for any.
        expected_version: Option<u64>,
    },
    /// What an entry of version 1 asked for and the program of that time did not serve: refused as it was then.
    CreateUnserved(CreateStream),
    /// Takes a new term for each partition; those that have moved on are passed over. One entry carries thousands.
    ElectOwners(Vec<ElectOwner>),
    /// Records who won, for each partition; those that have moved on are passed over.
    RecordOwners(Vec<Won>),
    /// Notes that the set of each of these terms is settled; a report about an earlier term counts for nothing.
    SettleTerms(Vec<(PartitionId, u32)>),
    /// Takes a new term for one partition, to be won by the replica that is named if that can be.
    HandOver {
        /// The partition.
        partition: PartitionId,
        /// The epoch the caller saw, or `None` for any.
        expected_epoch: Option<Epoch>,
        /// Who is to own it.
        to: NodeId,
    },
    /// Gives a partition another replica set, in a new term that seals the old one. New members are brought up first, by the
    /// present owner; naming the present set again takes that back.
    ChangeReplicas {
        /// The partition.
        partition: PartitionId,
        /// The epoch the caller saw, or `None` for any.
        expected_epoch: Option<Epoch>,
        /// The nodes of the new set, the preferred owner first.
        replicas: Vec<NodeId>,
    },
    /// Goes on from one replica and gives up what only the others have (`PROTOCOL.md` 26).
    AcceptLoss {
        /// The partition.
        partition: PartitionId,
        /// The epoch the caller saw.
        expected_epoch: Epoch,
        /// The replica to go on from.
        replica: NodeId,
    },
    /// Says what a node may be given.
    SetDuty {
        /// The node.
        node: NodeId,
        /// Its duty from now on.
        duty: Duty,
        /// The version the caller saw, or `None` for any.
        expected_version: Option<u64>,
    },
    /// Gives a stream another policy or other settings.
    AlterStream(AlterStream),
    /// Gives a stream more partitions.
    GrowStream(GrowStream),
    /// Remembers under its operation how the voters were changed; Raft's own membership did it.
    RecordVoterChange {
        /// What was changed, for people.
        change: String,
    },
    /// Takes over what replicas remember of terms that a recovery has lost, each in a new term; partitions that have moved
    /// on are passed over.
    AdoptTerms(Vec<Adopted>),
    /// Takes the term of the set there is to be, for each partition whose new members follow its owner in that epoch; those
    /// that have moved on are passed over.
    JoinReplicas(Vec<(PartitionId, Epoch)>),
    /// Gives copies of nodes that are being emptied to others; partitions that have moved on are passed over.
    MoveReplicas(Vec<Moved>),
    /// Notes what nodes told of their copies; runs that are over are passed over.
    NoteCopies(Vec<CopiesTold>),
    /// Adds self-elected epochs that were found in an owner's log to the histories. Those that are there, too old to be kept
    /// or not followed by a recorded owner are passed over.
    RecordUnseen(Vec<(PartitionId, Epoch)>),
}

impl Command {
    /// Tells whether its first answer is kept for retries. The others repeat harmlessly, because they name an
    /// incarnation or an epoch.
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
        )
    }
}

impl Proposal {
    /// Tells whether repeating it under the same id can only give the first answer again.
    #[must_use]
    pub fn repeats_safely(&self) -> bool {
        self.command.is_recorded()
            || matches!(self.command, Command::Noop | Command::RegisterNode(_))
    }
}

/// See [`Command::RegisterNode`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterNode {
    /// The node's name; it keeps its id for ever.
    pub name: String,
    /// Its failure domain; may be empty.
    pub rack: String,
    /// One run of the node. Higher than that of every run before; equal when the same run registers again.
    pub incarnation: u64,
    /// The identity of its data directory.
    pub storage: StorageId,
    /// Where records are served, `host:port`; a hint, resolved again at each use.
    pub data_address: String,
    /// Where its admin API listens, `host:port`.
    pub admin_address: String,
    /// The id it had before. The metadata may have lost it in a recovery; replicas know the node by it.
    pub known_as: Option<NodeId>,
}

/// See [`Command::CreateStream`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateStream {
    /// The stream's name: the rule of `palisade_engine::id::StreamName`.
    pub name: String,
    /// `log` or `queue`.
    pub kind: StreamKind,
    /// How many partitions, from 1.
    pub partitions: u32,
    /// Copies of each partition.
    pub replicas: u8,
    /// How many of them must have synced before an acknowledgement.
    pub ack_quorum: u8,
    /// What goes on when the majority is lost.
    pub policy: Policy,
    /// Sizes and retention.
    pub settings: StreamSettings,
}

/// See [`Command::AlterStream`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlterStream {
    /// The stream's uuid.
    pub stream: Uuid,
    /// The version the caller saw, or `None` for any.
    pub expected_version: Option<u64>,
    /// Its new policy; `None` leaves it.
    pub policy: Option<Policy>,
    /// Its largest segment from here on; `None` leaves it.
    pub segment_bytes: Option<u64>,
    /// What it keeps by size; `None` leaves it.
    pub retention_bytes: Option<u64>,
    /// What it keeps by age; `None` leaves it.
    pub retention_ms: Option<u64>,
}

/// See [`Command::GrowStream`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrowStream {
    /// The stream's uuid.
    pub stream: Uuid,
    /// The version the caller saw, or `None` for any.
    pub expected_version: Option<u64>,
    /// How many it is to have: more than it has.
    pub partitions: u32,
}

/// See [`Command::ElectOwner`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ElectOwner {
    /// The partition.
    pub partition: PartitionId,
    /// The epoch the caller saw.
    pub expected_epoch: Epoch,
    /// Why.
    pub reason: Reason,
}

/// See [`Command::RecordOwner`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordOwner {
    /// The partition.
    pub partition: PartitionId,
    /// The epoch the caller saw: the one of the election.
    pub expected_epoch: Epoch,
    /// The winner's epoch, of the same term.
    pub epoch: Epoch,
    /// The run of the node that won.
    pub incarnation: u64,
    /// The answers that decided, as text for people.
    pub evidence: String,
}

/// One owner of [`Command::RecordOwners`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Won {
    /// The partition.
    pub partition: PartitionId,
    /// The winner's epoch, of the partition's present term.
    pub epoch: Epoch,
    /// The run of the node that won.
    pub incarnation: u64,
    /// Where it starts from: the highest answer of the seal.
    pub start: Option<LogPoint>,
    /// The answers that decided, as text for people.
    pub evidence: String,
}

/// One partition of [`Command::AdoptTerms`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adopted {
    /// The partition.
    pub partition: PartitionId,
    /// The epoch in which its replicas were asked.
    pub expected_epoch: Epoch,
    /// The set of the newest term that any of them has.
    pub replica_set: ReplicaSet,
    /// How often records had been given up by then.
    pub loss_generation: u32,
    /// Every set that could have committed.
    pub seal_sets: Vec<ReplicaSet>,
    /// The highest term that was promised.
    pub promised: u32,
}

/// One copy of [`Command::MoveReplicas`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moved {
    /// The partition.
    pub partition: PartitionId,
    /// The epoch in which that was decided.
    pub expected_epoch: Epoch,
    /// Whose copy it is.
    pub from: NodeId,
    /// Who gets it.
    pub to: NodeId,
}
