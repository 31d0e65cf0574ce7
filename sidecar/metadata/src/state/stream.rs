//! Streams, their partitions, and each partition's election history.

use std::collections::VecDeque;

use palisade_engine::Epoch;
use palisade_engine::cluster::LogPoint;
pub use palisade_engine::cluster::Policy;
use palisade_engine::id::{NodeId, StorageId};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::partitions::Partitions;
use super::queues::{KAFKA_GROUPS_STREAM, StreamRole};

/// The number of elections kept in a partition's history.
pub const HISTORY_MAX: usize = 16;
/// The evidence of the first entry in every history, until that entry is dropped.
pub const FIRST_EVIDENCE: &str = "first term of a new partition";

/// The way in which a stream is consumed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StreamKind {
    /// Every reader reads all records, by offset.
    Log,
    /// Each record goes to one consumer at a time, until it is acknowledged.
    Queue,
}

/// The segment size and retention of a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamSettings {
    /// The maximum segment size in bytes, or 0 for the engine's default.
    pub segment_bytes: u64,
    /// The maximum bytes retained per partition, or 0 for no limit.
    pub retention_bytes: u64,
    /// The maximum age of a record in milliseconds, by server append time, or 0 for no limit.
    pub retention_ms: u64,
}

/// One stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stream {
    /// The stream's uuid, which is never reused.
    pub uuid: Uuid,
    /// The stream's name, which can be reused after the stream is deleted.
    pub name: String,
    /// The kind of stream.
    pub kind: StreamKind,
    /// The number of replicas of each partition.
    pub replicas: u8,
    /// The number of replicas that must sync a batch before it is acknowledged.
    pub ack_quorum: u8,
    /// The behaviour while the voters have no majority.
    pub policy: Policy,
    /// Segment size and retention.
    pub settings: StreamSettings,
    /// The log index of the last change to the stream, excluding changes to its partitions.
    pub version: u64,
    /// The log index at which the stream was created.
    pub created_index: u64,
    /// The partitions, by index.
    pub partitions: Partitions,
}

impl Stream {
    pub(crate) fn role(&self) -> StreamRole {
        StreamRole::of(self.uuid.as_u128())
    }

    /// Returns the settings that replicas apply. Release 0.2.0 has accepted retention limits for
    /// the Kafka groups, which would delete live state.
    #[doc(hidden)]
    pub fn settings_in_force(&self) -> StreamSettings {
        if self.name == KAFKA_GROUPS_STREAM {
            StreamSettings { retention_bytes: 0, retention_ms: 0, ..self.settings }
        } else {
            self.settings
        }
    }
}

/// The members of a replica set, each with its storage id, and the set's ack quorum.
pub type ReplicaSet = (Vec<(NodeId, StorageId)>, u8);

/// The configuration that is fixed when a term is committed (`PROTOCOL.md` 2).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Descriptor {
    /// The term.
    pub term: u32,
    /// The replica set.
    pub replica_set: Vec<(NodeId, StorageId)>,
    /// The number of replicas that must sync a batch before it is acknowledged.
    pub ack_quorum: u8,
    /// The sets to seal before this term, each with its own `ack_quorum`.
    pub seal_sets: Vec<ReplicaSet>,
    /// The behaviour while the voters have no majority.
    pub policy: Policy,
    /// Increases with every unclean election.
    pub loss_generation: u32,
    /// The replicas that may elect themselves, in order.
    pub successors: Vec<NodeId>,
}

/// The owner of the previous term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deposed {
    /// The owner's node.
    pub node: NodeId,
    /// The owner's incarnation.
    pub incarnation: u64,
    /// The policy under which the owner served.
    pub policy: Policy,
}

/// One partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// The descriptor of the current term.
    pub descriptor: Descriptor,
    /// The owner's epoch, or `(term, 0, 0)` during an election.
    pub epoch: Epoch,
    /// The owner's incarnation, to which the epoch is bound.
    pub incarnation: u64,
    /// The log index of the last change to this record.
    pub version: u64,
    /// The latest elections, oldest first: at most [`HISTORY_MAX`], except that unclean elections
    /// are never dropped.
    pub history: VecDeque<Election>,
    /// Whether the marker of one of this term's epochs is durable on `ack_quorum` members of the
    /// term's own replica set (`PROTOCOL.md` 19).
    pub is_settled: bool,
    /// The highest log end reported in the seal, from which the owner starts. It is `None` in the
    /// first term and for a sole replica.
    pub start: Option<LogPoint>,
    /// During an election: the previous owner.
    pub deposed: Option<Deposed>,
    /// During an election: the replica that should win if it can.
    pub wanted: Option<NodeId>,
    /// After a metadata recovery: the last known term. The lost voters may have started later
    /// terms, so the replicas are queried before any promise is requested (`PROTOCOL.md` 27).
    pub must_ask: Option<u32>,
    /// The preferred owner, if an operator named one. The default is the set's first replica.
    pub preferred: Option<NodeId>,
    /// The target replica set. The owner catches its new members up before a term includes them.
    pub joining: Option<ReplicaSet>,
}

impl Partition {
    /// Returns the owner, or `None` during an election.
    #[must_use]
    pub fn owner(&self) -> Option<NodeId> {
        self.epoch.node()
    }

    /// Returns the replica that should own the partition whenever it can.
    #[must_use]
    pub fn preferred_owner(&self) -> Option<NodeId> {
        let first = self.descriptor.replica_set.first().map(|(node, _)| *node);
        self.preferred.filter(|node| self.has_replica(*node)).or(first)
    }

    /// Returns the number of replicas needed to elect an owner: enough to seal and to acknowledge
    /// (`PROTOCOL.md` 7 and 24).
    #[must_use]
    pub fn replicas_to_elect(&self) -> usize {
        let acknowledge = usize::from(self.descriptor.ack_quorum);
        acknowledge.max((self.descriptor.replica_set.len() + 1).saturating_sub(acknowledge))
    }

    /// Returns whether a replica other than the preferred one owns the partition.
    #[must_use]
    pub fn is_away(&self) -> bool {
        self.owner().is_some() && self.owner() != self.preferred_owner()
    }

    /// Returns the replica sets that could still commit, with the term's own set last. Every later
    /// term seals them all. An unsettled change leaves two (`PROTOCOL.md` 20).
    #[must_use]
    pub fn open_sets(&self) -> Vec<ReplicaSet> {
        let own = (self.descriptor.replica_set.clone(), self.descriptor.ack_quorum);
        self.previous_sets().cloned().chain([own]).collect()
    }

    /// Returns the sets from before an unsettled change. An election must seal them too.
    #[doc(hidden)]
    pub fn previous_sets(&self) -> impl Iterator<Item = &ReplicaSet> {
        let Descriptor { seal_sets, replica_set, ack_quorum, .. } = &self.descriptor;
        seal_sets
            .iter()
            .filter(move |it| !self.is_settled && (&it.0, &it.1) != (replica_set, ack_quorum))
    }

    /// Returns whether an election that has only the `live` replicas can seal the previous sets.
    #[doc(hidden)]
    pub fn can_seal_previous_sets(&self, live: impl Fn(NodeId) -> bool) -> bool {
        self.previous_sets().all(|(set, ack_quorum)| {
            set.iter().filter(|(node, _)| !live(*node)).count() < usize::from(*ack_quorum)
        })
    }

    /// Returns whether the live replicas can seal every open set and then acknowledge. If they
    /// cannot, a new term would only depose the current owner.
    ///
    /// `live` covers the replicas other than the owner. The owner can still promise, and so counts
    /// too, unless `is_lost` is set.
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

    /// During an election: returns the previous owner if its lease must expire first. That is so if
    /// either the previous policy or the new one is fail-closed.
    #[must_use]
    pub fn awaited_lease(&self) -> Option<Deposed> {
        let is_bounded = |policy| policy == Policy::FailClosed;
        let is_awaited =
            |before: &Deposed| is_bounded(before.policy) || is_bounded(self.descriptor.policy);
        self.deposed.filter(is_awaited)
    }

    /// Returns each node that holds a replica, once: the members of the current set, of unsettled
    /// sets, and of the target set.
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

    /// Returns whether `epoch` is a self-elected epoch that is missing from the history and recent
    /// enough to be kept. The oldest entries are dropped first, except unclean elections. So an
    /// epoch that is older than every droppable entry has been dropped, or would be at once.
    #[doc(hidden)]
    pub fn history_lacks(&self, epoch: Epoch) -> bool {
        let is_dropped_first =
            |past: &Election| past.epoch < epoch && past.reason != Reason::LossAccepted;
        epoch.ballot() > 0
            && epoch.node().is_some()
            && self.history.iter().any(is_dropped_first)
            && self.history.iter().all(|past| past.epoch != epoch)
    }

    /// Returns whether the history lists an owner with a later epoch.
    #[doc(hidden)]
    pub fn has_owner_after(&self, epoch: Epoch) -> bool {
        self.history.iter().any(|past| past.epoch > epoch && past.epoch.node().is_some())
    }

    /// Returns whether the node is a member of the current replica set, under any storage id.
    #[must_use]
    pub fn has_replica(&self, node: NodeId) -> bool {
        self.descriptor.replica_set.iter().any(|(member, _)| *member == node)
    }

    /// Returns the members that the partition has once its change, if any, is complete.
    #[doc(hidden)]
    #[must_use]
    pub fn target(&self) -> &[(NodeId, StorageId)] {
        self.joining.as_ref().map_or(&self.descriptor.replica_set, |(set, _)| set)
    }
}

/// The reason why a term was started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// The stream was created.
    Created,
    /// The owner restarted.
    NewIncarnation,
    /// The owner was declared gone.
    OwnerGone,
    /// An operator requested it.
    Requested,
    /// A successor elected itself while the majority was lost.
    SelfElected,
    /// The owner could not start or continue: its device failed, it saw a higher promise, or no
    /// replica had the records.
    OwnerFailed,
    /// The owner's node was drained.
    Drained,
    /// The replica set changed.
    ReplicasChanged,
    /// An operator forced an unclean election.
    LossAccepted,
    /// The metadata was recovered from one voter, in a new lineage.
    MetadataRecovered,
    /// The preferred owner has been back long enough to take over.
    Returned,
}

/// One entry of a partition's election history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Election {
    /// The resulting epoch.
    pub epoch: Epoch,
    /// The reason why the term was started.
    pub reason: Reason,
    /// A human-readable summary of what decided the election.
    pub evidence: String,
    /// The metadata log index at which the election was recorded.
    pub index: u64,
}
