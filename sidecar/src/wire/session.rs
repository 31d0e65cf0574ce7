//! What a node and a voter say in a session: registration, pushes, reports, renewals, look-ups.
//!
//! Every effect carries (lineage, index), the metadata state it belongs to; an older one is dropped (I8).

pub(crate) mod health;

use serde::{Deserialize, Serialize};

use crate::role::{NodeLoad, QuorumStatus};
use crate::state::CopyFault;

/// The grants one push carries at most; a larger set comes in several pushes of the same state.
pub const GRANTS_PER_PUSH_MAX: usize = 8_192;

/// A point in the history of the metadata: recovery raises the lineage, every admitted change the index.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct MetadataPoint {
    /// Which history; raised by recovery from permanent loss alone.
    pub lineage: u64,
    /// The last change applied in it.
    pub index: u64,
}

/// One partition, by ids that are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PartitionKey {
    /// The stream's uuid.
    pub stream: u128,
    /// The partition's number in it.
    pub index: u32,
}

/// What a node says on the control lane.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum FromNode {
    /// Asks to be a member, or says where this run of a member can be reached now.
    Register(Registration),
    /// Everything up to this state has been taken up.
    Applied(MetadataPoint),
    /// What became of grants, and what happened to epochs since.
    Reports(Vec<GrantReport>),
    /// Answers to [`FromVoter::Promise`], in any order and number.
    Promised(Vec<PromiseReport>),
    /// Streams of which this node has copies that it was not granted: which of them are deleted?
    Holds(Vec<u128>),
    /// Answers to [`FromVoter::Describe`], of those that can be sure.
    Described(Vec<TermReport>),
    /// Who follows the owners of partitions whose set is to change.
    Copies(Vec<CopiesReport>),
    /// Partitions of which this node has records and owns nothing: on which of these copies does no set count any more?
    HasCopies(Vec<PartitionKey>),
    /// All copies here that take no part in their partition. Said once they were opened, and whenever it changes.
    Failed(Vec<FailedCopy>),
}

/// A node as it wants to be known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    /// Its name, unique in the cluster.
    pub name: String,
    /// Which run of it this is; rises with every start.
    pub incarnation: u64,
    /// Its storage; another one under the same name is an empty node.
    pub storage_id: u128,
    /// Where its data port listens.
    pub data_address: String,
    /// Where its admin port listens.
    pub admin_address: String,
    /// Which rack it stands in; empty if unknown.
    pub rack: String,
}

/// What became of a grant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantReport {
    /// The partition.
    pub partition: PartitionKey,
    /// The epoch that was granted, packed.
    pub epoch: u64,
    /// What became of it.
    pub outcome: GrantReportOutcome,
}

/// What a replica answers to the request for its promise in one term.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromiseReport {
    /// The partition.
    pub partition: PartitionKey,
    /// The epoch that was asked for, packed.
    pub epoch: u64,
    /// The answer.
    pub outcome: PromiseOutcome,
}

/// What a replica answers to the request for its promise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PromiseOutcome {
    /// The promise is durable.
    Given {
        /// The storage that promised.
        storage_id: u128,
        /// Where its durable log ended at that moment.
        last: LogPlace,
    },
    /// A higher epoch had been promised.
    Refused {
        /// That one, packed.
        promised: u64,
    },
    /// The replica does not know what it holds, or cannot make anything durable.
    Unable {
        /// Why, for people.
        reason: String,
    },
}

/// A copy that takes no part in its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedCopy {
    /// The partition.
    pub partition: PartitionKey,
    /// Why.
    pub fault: CopyFault,
}

/// Who follows the owner of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiesReport {
    /// The partition.
    pub partition: PartitionKey,
    /// The owner's epoch, packed.
    pub epoch: u64,
    /// The nodes whose copies are sent what comes as it comes.
    pub following: Vec<u32>,
}

/// What a node has promised of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TermReport {
    /// The partition.
    pub partition: PartitionKey,
    /// The storage that speaks.
    pub storage_id: u128,
    /// The highest epoch promised, packed; 0 if none.
    pub promised: u64,
    /// The term of that epoch.
    pub term: Option<TermFrame>,
}

/// A term as it was promised.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TermFrame {
    /// Its number.
    pub term: u32,
    /// Its set.
    pub set: SealSet,
    /// The sets that had to be sealed before it.
    pub seal_sets: Vec<SealSet>,
    /// How often records had been given up by an operator's command.
    pub loss_generation: u32,
}

/// A place in a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPlace {
    /// The epoch of the entry before it, packed.
    pub epoch: u64,
    /// The offset that comes next.
    pub end: u64,
}

/// What became of a grant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GrantReportOutcome {
    /// The epoch's marker is durable; appends are admitted while the policy allows.
    Ready,
    /// Nothing of that epoch is acknowledged from here on.
    Released,
    /// The replica's promise is higher.
    Fenced {
        /// The promise, packed.
        promised: u64,
    },
    /// The node could not take it up, or cannot go on with it.
    Failed {
        /// Why, for people.
        reason: String,
    },
    /// The promise is durable; when it is ready is told later.
    Taken,
    /// The disk has no room for its promise; it is tried again with the next push.
    DiskFull,
    /// The epoch goes on, but its owner reaches too few copies to acknowledge anything. `Ready` ends that.
    CutOff,
    /// `Ready`, with a log in which successors have elected themselves lately.
    ReadyWith {
        /// Their epochs, packed, in order.
        self_elected: Vec<u64>,
    },
}

/// What a voter says on the control lane.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum FromVoter {
    /// The registration is admitted; pushes follow.
    Registered(Registered),
    /// Ask the leader.
    NotLeading(NotLeading),
    /// The registration was refused; waiting alone changes nothing unless it says so.
    Refused(RegistrationRefusal),
    /// A change of what the node may serve.
    Push(Push),
    /// Asks for promises in new terms, each with the term's descriptor. Thousands go in one message.
    Promise(Vec<GrantFrame>),
    /// Where other nodes are reached now; what was said of the rest stays.
    Peers(Vec<Peer>),
    /// Streams that a majority has deleted, of those in [`FromNode::Holds`]: the only order to delete data.
    Deleted(Vec<u128>),
    /// Asks which terms the node has promised, and changes nothing: the metadata may have lost some (`PROTOCOL.md` 27).
    Describe(Vec<PartitionKey>),
    /// Copies on which no set counts any more, of those in [`FromNode::HasCopies`], each with the term that does without: the
    /// only order to drop their records. What the node has promised stays.
    Remove(Vec<GrantFrame>),
}

/// Where a node serves records and other replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The node.
    pub node: u32,
    /// `host:port`, a hint.
    pub address: String,
    /// Its name, for the log.
    pub name: String,
}

/// The terms of an admitted registration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registered {
    /// The node's id.
    pub node: u32,
    /// The cluster.
    pub cluster: u128,
    /// The state that holds the registration.
    pub at: MetadataPoint,
    /// How long one lease lasts, counted from the sending of its renewal.
    pub lease_us: u64,
    /// How often to renew.
    pub renew_every_us: u64,
    /// The registration is a renewal as well: the lease lasts `lease_us` from when it was sent and may be used once this
    /// state has been applied. `None`: renew first.
    pub lease_at: Option<MetadataPoint>,
}

/// This voter does not lead.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotLeading {
    /// Who does, if that is known.
    pub leader: Option<Leader>,
}

/// A voter that is thought to lead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leader {
    /// Its name.
    pub name: String,
    /// Where it listens.
    pub address: String,
}

/// Why a node was not admitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum RegistrationRefusal {
    /// No majority admits it now; come back.
    #[error("not admitted now: {reason}; retry in {retry_after_ms} ms")]
    Later {
        /// Why, for people.
        reason: String,
        /// When to come back.
        retry_after_ms: u64,
    },
    /// A later run of this node is registered: this process is a leftover and must not serve.
    #[error("incarnation {current} of this node is registered")]
    Superseded {
        /// The run that is registered.
        current: u64,
    },
    /// This run was declared gone; register as a new one.
    #[error("this run was declared gone; register a new incarnation")]
    DeclaredGone,
    /// The metadata refuses it for good.
    #[error("refused: {reason}")]
    Never {
        /// Why, for people.
        reason: String,
    },
}

/// What a node may serve, as of a state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Push {
    /// The state this push brings the node to, once its last part is in.
    pub at: MetadataPoint,
    /// The content.
    pub change: GrantChange,
    /// Whether more pushes of the same state follow.
    pub more: bool,
}

/// The content of a push.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum GrantChange {
    /// A part of the full set: grants that no part names are no longer held.
    Full(Vec<GrantFrame>),
    /// What changed since the push before.
    Delta {
        /// New grants and new epochs of held ones.
        granted: Vec<GrantFrame>,
        /// No longer held.
        revoked: Vec<Revocation>,
    },
}

/// A grant that ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocation {
    /// The partition.
    pub partition: PartitionKey,
    /// The epoch that ended, packed.
    pub epoch: u64,
}

/// A grant: the right to own a partition in an epoch, and all that the epoch's descriptor holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantFrame {
    /// The partition.
    pub partition: PartitionKey,
    /// The stream's name.
    pub stream_name: String,
    /// The epoch, packed.
    pub epoch: u64,
    /// The replica set of the term.
    pub replicas: Vec<Replica>,
    /// How many of them must have an entry for it to be committed.
    pub ack_quorum: u8,
    /// What goes on without a majority.
    pub policy: Policy,
    /// How often records were given up by an operator's command.
    pub loss_generation: u32,
    /// The sets that must be sealed before this term's own.
    pub seal_sets: Vec<SealSet>,
    /// Who elects itself first, by `self-elect`.
    pub successors: Vec<u32>,
    /// How the stream keeps its records.
    pub retention: Retention,
    /// Where the owner's log starts from, if another's may have won.
    pub start: Option<LogPlace>,
    /// The set there is to be, if the owner is to bring new members up first.
    pub joining: Vec<Replica>,
}

/// One replica of a set: a node and its storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// The node.
    pub node: u32,
    /// The storage it must answer under.
    pub storage_id: u128,
}

/// A set that could still commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealSet {
    /// Its members.
    pub replicas: Vec<Replica>,
    /// Its `w`.
    pub ack_quorum: u8,
}

/// What a stream does when the metadata majority is lost (docs/FENCING.md).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Policy {
    /// Serves while the lease lasts.
    FailClosed,
    /// A settled owner goes on.
    ServeSettled,
    /// A successor may take over.
    SelfElect,
}

/// How long a stream's records are kept; `None` is for ever.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// At most this many bytes a partition.
    pub bytes: Option<u64>,
    /// At most this old, by the server's time.
    pub age_ms: Option<u64>,
    /// The bytes of a full segment; `None` takes the node's own setting.
    pub segment_bytes: Option<u64>,
}

/// Asks for another lease, and says how the node is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    /// The number of this renewal on its connection.
    pub sequence: u64,
    /// The last state the node has taken up.
    pub applied: MetadataPoint,
    /// How each shard is, by its number.
    pub shards: Vec<ShardProgress>,
    /// What it carries.
    pub load: NodeLoad,
}

/// How one shard is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardProgress {
    /// Turns of its loop so far; one that stands still is stuck.
    pub turns: u64,
    /// The age of its oldest unfinished I/O.
    pub oldest_io_us: u64,
}

/// Answers a renewal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewalAnswer {
    /// The renewal's number.
    pub sequence: u64,
    /// What was decided.
    pub outcome: RenewalOutcome,
}

/// What was decided about a renewal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RenewalOutcome {
    /// A majority confirmed the leader after the renewal came in. The lease may be used once `at` has been
    /// applied, and lasts `lease_us` from the moment the renewal was *sent*.
    Renewed {
        /// The state of the confirming round.
        at: MetadataPoint,
        /// How long.
        lease_us: u64,
    },
    /// Ask the leader.
    NotLeading(NotLeading),
    /// This voter knows no session of that run: register with it first.
    NotRegistered,
    /// The run's lease has run out here and it is being, or was, declared gone: register anew.
    DeclaredGone,
    /// No majority confirmed this leader in time, and nobody says that another one leads: ask once more.
    Later,
}

/// Asks any voter for what it has applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Lookup {
    /// Who owns the partitions of a stream.
    Stream {
        /// The stream's name.
        name: String,
    },
    /// How the majority looks from the voter.
    Quorum,
}

/// Answers a look-up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LookupAnswer {
    /// The stream, as of `at`.
    Stream(StreamOwners),
    /// No such stream, as of a state.
    UnknownStream {
        /// The state that has none.
        at: MetadataPoint,
    },
    /// The majority as the voter sees it.
    Quorum(Box<QuorumStatus>),
}

/// Who owns the partitions of a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamOwners {
    /// The stream's uuid.
    pub stream: u128,
    /// The state the answer stands for; default (0, 0) if the answer is a node's own knowledge.
    pub at: MetadataPoint,
    /// How many partitions the stream has, its parallelism ceiling. 0 if the speaker does not know.
    pub partitions: u32,
    /// The known owners.
    pub owners: Vec<PartitionOwner>,
}

/// The owner of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionOwner {
    /// The partition's number.
    pub index: u32,
    /// The epoch, packed; compares which of two answers is newer.
    pub epoch: u64,
    /// The owning node.
    pub node: u32,
    /// Its data address.
    pub address: String,
}
