//! The messages of a session between a node and a voter: registration, pushes, reports and lease
//! renewals.
//!
//! Every state change carries the `(lineage, index)` of the metadata that it belongs to, and an
//! older one is dropped (I8).

pub mod health;

use palisade_engine::cluster::Member;
use palisade_engine::id::{NodeId, PartitionId, StorageId};
use serde::{Deserialize, Serialize};

use super::grant_ranges::GrantRanges;
pub use crate::state::position::MetadataPoint;
use crate::state::{CompactionConfig, DirectoryHistory, Inventory, Policy, ReplicaFault, Stamp};
use crate::status::NodeLoad;

/// The maximum number of grants in one push. A larger set is split into pushes with the same
/// metadata position.
pub const GRANTS_PER_PUSH_MAX: usize = 8_192;

/// A message from a node on the control connection.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub enum FromNode {
    /// Asks any voter, leader or not, whether it knows a later stamp of the node's directory. This
    /// starts no session.
    Check(DirectoryHistory),
    /// Registers the node, or updates the addresses of its current incarnation.
    Register(Registration),
    /// The directory's streams, at the start of a session. Only recovered voters of the newest
    /// wire version get this.
    Inventory(Inventory),
    /// The directory has made this stamp durable.
    Advanced(Stamp),
    /// The node has applied every push up to this position.
    Applied(MetadataPoint),
    /// The results of activating grants, and later events of their epochs.
    Reports(Vec<GrantReport>),
    /// Answers to [`FromVoter::Promise`], in any order and number.
    Promised(Vec<PromiseReport>),
    /// Streams of which the node has replicas but no grants. The voter replies with those that are
    /// deleted.
    Holds(Vec<u128>),
    /// Answers to [`FromVoter::Describe`], from the replicas that are sure of their state.
    Described(Vec<TermReport>),
    /// The caught-up followers of partitions whose replica set is changing.
    Copies(Vec<CopiesReport>),
    /// Partitions that the node stores but does not own. The voter replies with those whose replica
    /// sets no longer include the node.
    HasCopies(Vec<PartitionId>),
    /// All offline replicas on the node. It is sent after the replicas are opened, and on every
    /// change.
    Failed(Vec<FailedCopy>),
}

/// A node's request to register.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    /// The node's name, which is unique in the cluster.
    pub name: String,
    /// The node's incarnation, which increases with every start.
    pub incarnation: u64,
    /// The node's storage id. A different id under the same name means an empty node.
    pub storage_id: u128,
    /// The address of the node's data port.
    pub data_address: String,
    /// The address of the node's admin API.
    pub admin_address: String,
    /// The node's rack, or empty if it is unknown.
    pub rack: String,
    /// The proof that the data directory is not stale.
    pub history: DirectoryHistory,
    /// The node's host, which may be empty.
    pub host: String,
    /// The node's newest wire version.
    pub version: u8,
}

/// The state of a grant on its node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantReport {
    /// The partition.
    pub partition: PartitionId,
    /// The packed epoch that was granted.
    pub epoch: u64,
    /// The state of the grant.
    pub outcome: GrantReportOutcome,
}

/// A replica's answer to the promise request of one term.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromiseReport {
    /// The partition.
    pub partition: PartitionId,
    /// The packed epoch that was requested.
    pub epoch: u64,
    /// The answer.
    pub outcome: PromiseOutcome,
}

/// The outcome of a promise request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PromiseOutcome {
    /// The promise is durable.
    Given {
        /// The storage id of the replica that promised.
        storage_id: u128,
        /// The end of the replica's durable log when it promised.
        last: LogPlace,
    },
    /// The replica has already promised a higher epoch.
    Refused {
        /// The packed epoch that was promised.
        promised: u64,
    },
    /// The replica cannot vouch for its log, or cannot write durably.
    Unable {
        /// A human-readable reason.
        reason: String,
    },
}

/// An offline replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCopy {
    /// The partition.
    pub partition: PartitionId,
    /// The cause.
    pub fault: ReplicaFault,
}

/// The caught-up followers of a partition's owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiesReport {
    /// The partition.
    pub partition: PartitionId,
    /// The owner's packed epoch.
    pub epoch: u64,
    /// The nodes whose replicas have caught up and receive new entries directly.
    pub following: Vec<NodeId>,
}

/// A node's highest promise for one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TermReport {
    /// The partition.
    pub partition: PartitionId,
    /// The storage id of the reporting replica.
    pub storage_id: u128,
    /// The highest packed epoch that was promised, or 0 if there is none.
    pub promised: u64,
    /// The term of that epoch.
    pub term: Option<TermFrame>,
}

/// The descriptor of a term that a replica has promised.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TermFrame {
    /// The term.
    pub term: u32,
    /// The term's replica set.
    pub set: SealSet,
    /// The sets that had to be sealed before the term.
    pub seal_sets: Vec<SealSet>,
    /// The number of unclean elections up to the term.
    pub loss_generation: u32,
}

/// A position in a partition's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPlace {
    /// The packed epoch of the entry before the position.
    pub epoch: u64,
    /// The next offset.
    pub end: u64,
}

/// The state of a grant on its node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GrantReportOutcome {
    /// The epoch's marker is durable, and the owner accepts appends while the policy allows.
    Ready,
    /// The node acknowledges nothing more in this epoch.
    Released,
    /// The replica has promised a higher epoch.
    Fenced {
        /// The packed epoch that was promised.
        promised: u64,
    },
    /// The node could not activate the grant, or cannot continue to serve it.
    Failed {
        /// A human-readable reason.
        reason: String,
    },
    /// The promise is durable. `Ready` is reported later.
    Taken,
    /// The disk has no space for the promise. The node retries with the next push.
    DiskFull,
    /// The epoch continues, but the owner reaches too few replicas to acknowledge appends. A later
    /// `Ready` clears this.
    CutOff,
    /// Like `Ready`, and the log contains recent self-elected epochs.
    ReadyWith {
        /// Those epochs, packed and in order.
        self_elected: Vec<u64>,
    },
}

/// A message from a voter on the control connection.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum FromVoter {
    /// The directory contains every stamp that this voter knows.
    NotBehind,
    /// The directory is a stale copy, and must take a new storage id.
    Behind,
    /// Another process has a live session under this name, and serves at `address`.
    InUse { address: String },
    /// The registration has committed, and pushes follow.
    Registered(Registered),
    /// This voter is not the leader.
    NotLeading(NotLeading),
    /// The registration was refused. A retry helps only if the refusal says so.
    Refused(RegistrationRefusal),
    /// The new settings of compacted streams, before the push that needs them.
    Compaction { at: MetadataPoint, streams: Vec<(u128, CompactionConfig)> },
    /// All streams that are being restored, before any push with their grants.
    Restoring { at: MetadataPoint, streams: Vec<u128> },
    /// All streams of the node's replicas that the metadata does not know.
    Unclaimed(Vec<u128>),
    /// A change to the node's grants.
    Push(Push),
    /// Requests promises for new terms, each with its descriptor. One message can carry thousands.
    Promise(GrantRanges),
    /// New addresses of other nodes. The addresses of unlisted nodes stay valid.
    Peers(Vec<Peer>),
    /// The streams from [`FromNode::Holds`] whose deletion has committed. No other message makes a
    /// node delete a stream.
    Deleted(Vec<u128>),
    /// Asks which terms the node has promised, because the metadata may have lost some
    /// (`PROTOCOL.md` 27). It changes nothing.
    Describe(Vec<PartitionId>),
    /// The replicas from [`FromNode::HasCopies`] that no replica set includes, each with the term
    /// that excludes it. No other message makes a node drop a replica's records. The node keeps its
    /// promises.
    Remove(Vec<GrantFrame>),
}

/// The address at which a node serves clients and other replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The node.
    pub node: NodeId,
    /// The last known `host:port`.
    pub address: String,
    /// The node's name, for log messages.
    pub name: String,
}

/// The response to a successful registration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registered {
    /// The node's id.
    pub node: NodeId,
    /// The cluster.
    pub cluster: u128,
    /// The metadata position that includes the registration.
    pub at: MetadataPoint,
    /// The duration of a lease, measured from when its renewal was sent.
    pub lease_us: u64,
    /// How often to renew.
    pub renew_every_us: u64,
    /// If set, the registration also grants a lease. It lasts `lease_us` from when the registration
    /// was sent, and is valid once the node has applied this position. If `None`, the node must
    /// renew first.
    pub lease_at: Option<MetadataPoint>,
    /// The incarnation that the registration has assigned.
    pub incarnation: u64,
}

/// The response of a voter that is not the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotLeading {
    /// The leader, if it is known.
    pub leader: Option<Leader>,
}

/// The voter that is believed to be the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leader {
    /// The name.
    pub name: String,
    /// The leader's address.
    pub address: String,
}

/// The reason why a node's registration was refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum RegistrationRefusal {
    /// The registration cannot commit now. Retry later.
    #[error("not admitted now: {reason}; retry in {retry_after_ms} ms")]
    Later {
        /// A human-readable reason.
        reason: String,
        /// The suggested delay.
        retry_after_ms: u64,
    },
    /// A later incarnation of the node is registered, so this process must not serve.
    #[error("incarnation {current} of this node is registered")]
    Superseded {
        /// The registered incarnation.
        current: u64,
    },
    /// This incarnation was declared gone. Register a new one.
    #[error("this incarnation was declared gone; register a new incarnation")]
    DeclaredGone,
    /// The metadata refuses the registration permanently.
    #[error("refused: {reason}")]
    Never {
        /// A human-readable reason.
        reason: String,
    },
}

/// An update of a node's grants. They are sent as [ranges](super::grant_ranges).
#[derive(Clone, Debug, PartialEq)]
pub struct Push {
    /// The metadata position that the node reaches with the last part of the push.
    pub at: MetadataPoint,
    /// The content.
    pub change: GrantChange,
    /// Whether more parts with the same position follow.
    pub more: bool,
}

/// The content of a push.
#[derive(Clone, Debug, PartialEq)]
pub enum GrantChange {
    /// A part of the full set of grants. The node releases any grant that no part lists.
    Full(Vec<GrantFrame>),
    /// The changes since the previous push.
    Delta {
        /// New grants, and new epochs of existing grants.
        granted: Vec<GrantFrame>,
        /// Grants that the node no longer holds.
        revoked: Vec<Revocation>,
    },
}

/// A grant that ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocation {
    /// The partition.
    pub partition: PartitionId,
    /// The packed epoch that ended.
    pub epoch: u64,
}

/// A grant: the right to own a partition in an epoch, together with the epoch's descriptor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantFrame {
    /// The partition.
    pub partition: PartitionId,
    /// The stream's name.
    pub stream_name: String,
    /// The packed epoch.
    pub epoch: u64,
    /// The replica set of the term.
    pub replicas: Vec<Replica>,
    /// The number of replicas that must have an entry for it to be committed.
    pub ack_quorum: u8,
    /// The behaviour while the voters have no majority.
    pub policy: Policy,
    /// The number of unclean elections so far.
    pub loss_generation: u32,
    /// The sets that must be sealed before this term's own.
    pub seal_sets: Vec<SealSet>,
    /// The order in which replicas elect themselves under the `self-elect` policy.
    pub successors: Vec<NodeId>,
    /// The stream's retention and segment size.
    pub retention: Retention,
    /// The point from which the owner starts, if another replica's log may be the longest.
    pub start: Option<LogPlace>,
    /// The target replica set, if the owner must catch new members up.
    pub joining: Vec<Replica>,
}

/// One member of a replica set: a node and its storage id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// The node.
    pub node: NodeId,
    /// The storage id that the node must have.
    pub storage_id: u128,
}

impl Replica {
    /// Returns the member in the form that the engine takes.
    #[must_use]
    pub fn member(&self) -> Member {
        Member { node: self.node, storage: StorageId(self.storage_id) }
    }
}

/// A replica set that could still commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealSet {
    /// The members.
    pub replicas: Vec<Replica>,
    /// The set's ack quorum.
    pub ack_quorum: u8,
}

/// The retention of a stream. `None` means no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// The maximum bytes per partition.
    pub bytes: Option<u64>,
    /// The maximum age of a record, by server time.
    pub age_ms: Option<u64>,
    /// The size of a full segment, or `None` for the node's own setting.
    pub segment_bytes: Option<u64>,
}

/// A lease renewal, which also reports the node's health.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    /// The renewal's sequence number on its connection.
    pub sequence: u64,
    /// The last metadata position that the node has applied.
    pub applied: MetadataPoint,
    /// The progress of each shard, by shard index.
    pub shards: Vec<ShardProgress>,
    /// The node's load.
    pub load: NodeLoad,
}

/// The liveness of one shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardProgress {
    /// The number of event loop iterations so far. A shard whose count stops is stalled.
    pub turns: u64,
    /// The age of the shard's oldest unfinished I/O.
    pub oldest_io_us: u64,
}

/// The response to a lease renewal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewalAnswer {
    /// The renewal's sequence number.
    pub sequence: u64,
    /// The outcome.
    pub outcome: RenewalOutcome,
}

/// The outcome of a lease renewal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RenewalOutcome {
    /// A majority confirmed the leader after the renewal arrived. The lease is valid once `at` has
    /// been applied, and lasts `lease_us` from the moment the renewal was *sent*.
    Renewed {
        /// The metadata position of the confirmation round.
        at: MetadataPoint,
        /// The duration of the lease.
        lease_us: u64,
    },
    /// This voter is not the leader.
    NotLeading(NotLeading),
    /// This voter has no session for the incarnation. Register with it first.
    NotRegistered,
    /// The lease has expired at the leader, which is declaring or has declared the incarnation
    /// gone. Register again.
    DeclaredGone,
    /// No majority confirmed this leader in time, and no other leader is known. Retry.
    Later,
}

/// The owners of a stream's partitions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamOwners {
    /// The stream's uuid.
    pub stream: u128,
    /// The metadata position of the answer, or `(0, 0)` if a node answered from its own state.
    pub at: MetadataPoint,
    /// The stream's partition count, or 0 if the sender does not know it.
    pub partitions: u32,
    /// The known owners.
    pub owners: Vec<PartitionOwner>,
}

/// The owner of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionOwner {
    /// The partition's index.
    pub index: u32,
    /// The owner's packed epoch. The answer with the higher epoch is newer.
    pub epoch: u64,
    /// The owning node.
    pub node: u32,
    /// The owner's data address.
    pub address: String,
}
