//! Streams, their partitions, and the elections of each.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::id::{Epoch, NodeId, StorageId};

/// How many elections of a partition are remembered.
pub const HISTORY_MAX: usize = 16;
/// The evidence of the line that every history begins with, until older lines are dropped.
pub const FIRST_EVIDENCE: &str = "first term of a new partition";

/// What a stream is read as.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StreamKind {
    /// Read by offset, by everybody.
    Log,
    /// Each record to one reader. Refused until the engine serves it.
    Queue,
}

/// What an owner does without the majority (docs/FENCING.md).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Policy {
    /// Stops when the lease ends.
    FailClosed,
    /// Goes on; the default.
    ServeSettled,
    /// Goes on, and a successor may elect itself.
    SelfElect,
}

/// Sizes and retention of a stream. 0 stands for "the engine's default" or "no limit".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamSettings {
    /// Largest segment, in bytes; 0: the engine's default.
    pub segment_bytes: u64,
    /// Keep at most so many bytes a partition; 0: no limit.
    pub retention_bytes: u64,
    /// Keep records at most so long, in milliseconds of server append time; 0: no limit.
    pub retention_ms: u64,
}

/// One stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stream {
    /// Its uuid; never reused.
    pub uuid: Uuid,
    /// Its name; free again once it is deleted.
    pub name: String,
    /// What it is.
    pub kind: StreamKind,
    /// Copies of each partition.
    pub replicas: u8,
    /// How many of them acknowledge.
    pub ack_quorum: u8,
    /// What goes on without the majority.
    pub policy: Policy,
    /// Sizes and retention.
    pub settings: StreamSettings,
    /// Index of the last change of the stream itself.
    pub version: u64,
    /// Index at which it was created.
    pub created_index: u64,
    /// Its partitions by number.
    pub partitions: Vec<Arc<Partition>>,
}

/// The members of a set, each with its storage, and how many of them acknowledge.
pub type ReplicaSet = (Vec<(NodeId, StorageId)>, u8);

/// A place in a log: the epoch of the entry before it, and the offset that comes next. Ordered in that order.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct LogPoint {
    /// The epoch of the last entry before it.
    pub epoch: Epoch,
    /// The offset behind that entry.
    pub end: u64,
}

impl fmt::Display for LogPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.end, self.epoch)
    }
}

/// What is fixed when a term is committed (`PROTOCOL.md` 1.2).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Descriptor {
    /// The term it belongs to.
    pub term: u32,
    /// The replica set.
    pub replica_set: Vec<(NodeId, StorageId)>,
    /// How many of it acknowledge.
    pub ack_quorum: u8,
    /// The sets to seal before this term, each with its own `ack_quorum`.
    pub seal_sets: Vec<ReplicaSet>,
    /// What goes on without the majority.
    pub policy: Policy,
    /// Raised by every unclean recovery.
    pub loss_generation: u32,
    /// Who may elect itself, in order.
    pub successors: Vec<NodeId>,
}

/// The owner that a term was taken from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deposed {
    /// Its node.
    pub node: NodeId,
    /// The run of it that was owner.
    pub incarnation: u64,
    /// What it does without the majority.
    pub policy: Policy,
}

/// One partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// The descriptor of the current term.
    pub descriptor: Descriptor,
    /// `(term, 0, 0)` while electing, then the owner's epoch.
    pub epoch: Epoch,
    /// The run of the owner that the epoch belongs to.
    pub incarnation: u64,
    /// Index of the last change of this record.
    pub version: u64,
    /// The latest elections, oldest first, at most [`HISTORY_MAX`] beside those that accepted a loss.
    pub history: VecDeque<Election>,
    /// Whether the marker of an epoch of this term is durable on `ack_quorum` of its own set (`PROTOCOL.md` 19).
    pub is_settled: bool,
    /// The highest answer of the seal, from which the owner starts. `None` in a first term and for a lone replica.
    pub start: Option<LogPoint>,
    /// While a term is being decided: who was owner last.
    pub deposed: Option<Deposed>,
    /// While a term is being decided: who is to win it if that can be.
    pub wanted: Option<NodeId>,
    /// Since a recovery: the last term that is known. The lost voters may have taken later ones, so the replicas are asked
    /// for theirs before anything is promised (`PROTOCOL.md` 27).
    pub must_ask: Option<u32>,
    /// Who is to own it whenever that can be, if an operator named one; otherwise it is the first of the set.
    pub preferred: Option<NodeId>,
    /// The set there is to be. Its new members are brought up by the owner before a term names them.
    pub joining: Option<ReplicaSet>,
}

impl Partition {
    /// The owner, or `None` while a term is being decided.
    #[must_use]
    pub fn owner(&self) -> Option<NodeId> {
        self.epoch.node()
    }

    /// Who is to own it whenever that can be.
    #[must_use]
    pub fn preferred_owner(&self) -> Option<NodeId> {
        let first = self.descriptor.replica_set.first().map(|(node, _)| *node);
        self.preferred.filter(|node| self.has_replica(*node)).or(first)
    }

    /// How many replicas must be there to elect an owner: enough to seal and to acknowledge (`PROTOCOL.md` 7 and 24).
    #[must_use]
    pub fn replicas_to_elect(&self) -> usize {
        let acknowledge = usize::from(self.descriptor.ack_quorum);
        acknowledge.max((self.descriptor.replica_set.len() + 1).saturating_sub(acknowledge))
    }

    /// Whether it is owned by another replica than the preferred one.
    #[must_use]
    pub fn is_away(&self) -> bool {
        self.owner().is_some() && self.owner() != self.preferred_owner()
    }

    /// The sets that could still commit. Each later term seals them all; a change that has not settled leaves two
    /// (`PROTOCOL.md` 20). The term's own set comes last.
    #[must_use]
    pub fn open_sets(&self) -> Vec<ReplicaSet> {
        let own = (self.descriptor.replica_set.clone(), self.descriptor.ack_quorum);
        let mut open = match self.is_settled {
            true => Vec::new(),
            false => self.descriptor.seal_sets.clone(),
        };
        open.retain(|set| *set != own);
        open.push(own);
        open
    }

    /// Whether the live nodes can seal what is open and then acknowledge: otherwise a new term only takes away what there
    /// is. An owner that is not lost may still promise, so it counts for the seal; `live` is about the others.
    #[must_use]
    pub fn can_go_on(&self, live: impl Fn(NodeId) -> bool, is_lost: bool) -> bool {
        let count =
            |set: &[(NodeId, StorageId)]| set.iter().filter(|(node, _)| live(*node)).count();
        let own = usize::from(!is_lost);
        let is_sealable = |(set, ack_quorum): &ReplicaSet| {
            count(set) + own > set.len().saturating_sub(usize::from(*ack_quorum))
        };
        let others = count(&self.descriptor.replica_set);
        others > 0
            && others + own >= usize::from(self.descriptor.ack_quorum)
            && self.open_sets().iter().all(is_sealable)
    }

    /// While a term is being decided: the owner before, if it may still answer by its lease. Its own policy says so, not
    /// only the one that is to be.
    #[must_use]
    pub fn awaited_lease(&self) -> Option<Deposed> {
        let is_bounded = |policy| policy == Policy::FailClosed;
        let is_awaited =
            |before: &Deposed| is_bounded(before.policy) || is_bounded(self.descriptor.policy);
        self.deposed.filter(is_awaited)
    }

    /// The nodes that have a copy: those of the set, of sets that have not settled, and of the set there is to be. Each
    /// once.
    #[must_use]
    pub fn holders(&self) -> Vec<NodeId> {
        let mut nodes: Vec<_> = self.descriptor.replica_set.iter().map(|(node, _)| *node).collect();
        if !self.is_settled {
            for (node, _) in self.descriptor.seal_sets.iter().flat_map(|(set, _)| set) {
                if !nodes.contains(node) {
                    nodes.push(*node);
                }
            }
        }
        for (node, _) in self.joining.iter().flat_map(|(set, _)| set) {
            if !nodes.contains(node) {
                nodes.push(*node);
            }
        }
        nodes
    }

    /// Whether this is a self-elected epoch that is not in the history and would be kept there. Lines go oldest first, but
    /// for accepted losses: without an older one it has been dropped, or would be at once.
    pub(crate) fn history_lacks(&self, epoch: Epoch) -> bool {
        let goes_first =
            |past: &Election| past.epoch < epoch && past.reason != Reason::LossAccepted;
        epoch.ballot() > 0
            && epoch.node().is_some()
            && self.history.iter().any(goes_first)
            && self.history.iter().all(|past| past.epoch != epoch)
    }

    /// Whether the history has an owner of a later epoch.
    pub(crate) fn has_owner_after(&self, epoch: Epoch) -> bool {
        self.history.iter().any(|past| past.epoch > epoch && past.epoch.node().is_some())
    }

    /// Tells whether a node is a member under its present storage.
    #[must_use]
    pub fn has_replica(&self, node: NodeId) -> bool {
        self.descriptor.replica_set.iter().any(|(member, _)| *member == node)
    }
}

/// Why a term was taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// The stream was created.
    Created,
    /// The owner came back as a new run.
    NewIncarnation,
    /// The owner was declared gone.
    OwnerGone,
    /// An operator asked.
    Requested,
    /// A successor elected itself while the majority was lost.
    SelfElected,
    /// The owner could not begin or go on: its device failed, it found a higher promise, or nobody had the records.
    OwnerFailed,
    /// The owner's node is to own nothing.
    Drained,
    /// The replica set changed.
    ReplicasChanged,
    /// An operator accepted the loss of what the other replicas may have.
    LossAccepted,
    /// The metadata went on from one voter, in a new lineage.
    MetadataRecovered,
    /// The preferred owner has been back for a while.
    Returned,
}

/// One line of a partition's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Election {
    /// The epoch it led to.
    pub epoch: Epoch,
    /// Why the term was taken.
    pub reason: Reason,
    /// What decided it.
    pub evidence: String,
    /// Metadata index at which it was recorded.
    pub index: u64,
}
