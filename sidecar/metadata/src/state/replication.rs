//! The replication that streams declare, and the hosts of the nodes (metadata layout 8).
//!
//! The layout also changes how `apply` places and moves replicas. Until the leader has adopted it,
//! the earlier rules hold, so that voters of different releases and replayed entries agree.

use palisade_engine::Epoch;
use palisade_engine::id::NodeId;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::placement::Location;
use super::shared_map::SharedMap;
use super::{
    Duty, KAFKA_GROUPS_STREAM, Node, Partition, PartitionId, ReplicaSet, Stream, StreamRole, View,
};

/// Group positions and coordinators get at least this many replicas if there are enough hosts.
pub(super) const GROUP_REPLICAS: u8 = 3;
/// The most replica sets that a fallback may leave open (`PROTOCOL.md` 20).
pub const OPEN_SETS_MAX: usize = 8;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Declarations {
    /// The host of each node, which may be empty. A node of an earlier release has no entry.
    pub(super) hosts: SharedMap<NodeId, String>,
    /// The streams that continue with fewer replicas than their ack quorum.
    pub(super) min_replicas: SharedMap<Uuid, u8>,
    /// The partitions to which an operator has given another number of replicas than their
    /// stream's.
    pub(super) counts: SharedMap<PartitionId, u8>,
}

/// A change to a stream's replication. `None` keeps a value, but a majority stays a majority.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub struct ReplicationChange {
    pub replicas: Option<u8>,
    pub ack_quorum: Option<u8>,
    /// 0 never continues with fewer replicas than the ack quorum.
    pub min_replicas: Option<u8>,
}

/// The replication that one partition should have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub struct Replication {
    pub replicas: u8,
    pub ack_quorum: u8,
    /// The lowest ack quorum to which the partition may fall back.
    pub min_replicas: u8,
}

/// One step of the reconciler. It is skipped if the partition's epoch has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub struct SetChange {
    pub partition: PartitionId,
    pub expected_epoch: Epoch,
    pub step: SetStep,
}

/// See [`SetChange`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SetStep {
    /// These nodes become the set once they follow the owner.
    Target(Vec<NodeId>),
    /// This set takes over at once from one that cannot acknowledge.
    FallBack(ReplicaSet),
}

/// Returns whether a stream holds the positions or the coordinators of groups.
#[doc(hidden)]
#[must_use]
pub fn stores_groups(uuid: u128, name: &str) -> bool {
    StreamRole::of(uuid) == StreamRole::Groups || name == KAFKA_GROUPS_STREAM
}

impl Stream {
    /// See [`stores_groups`].
    #[doc(hidden)]
    #[must_use]
    pub fn stores_groups(&self) -> bool {
        stores_groups(self.uuid.as_u128(), &self.name)
    }

    pub(super) fn has_majority_quorum(&self) -> bool {
        self.ack_quorum == majority_of(self.replicas)
    }

    /// Returns the ack quorum of a partition that has this many replicas.
    pub(super) fn ack_quorum_for(&self, replicas: u8) -> u8 {
        if self.has_majority_quorum() || (self.stores_groups() && replicas >= GROUP_REPLICAS) {
            // A replicated stream is never acknowledged by one replica unless it has asked for
            // that.
            majority_of(replicas).max(self.ack_quorum.min(2))
        } else {
            self.ack_quorum
        }
    }
}

#[doc(hidden)]
impl View {
    /// Returns whether the rules of layout 8 are in force.
    #[must_use]
    pub fn is_reconciled(&self) -> bool {
        self.declarations.is_some()
    }

    /// Returns the host with which a node has registered, or `None` if it has sent none.
    #[must_use]
    pub fn host(&self, node: NodeId) -> Option<&str> {
        self.declarations.as_ref()?.hosts.get(&node).map(String::as_str)
    }

    #[must_use]
    pub fn location(&self, node: NodeId) -> Location<'_> {
        Location::new(self.host(node).unwrap_or(""), self.node(node).map_or("", |it| &it.rack))
    }

    /// Returns the nodes that hold replicas in the long run, even if they are down or drained now.
    /// From layout 11 on, so does a member that has lost its disk and waits to be admitted again.
    pub fn lasting_nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes().filter(|node| match node.duty {
            Duty::Serving | Duty::Drained => true,
            Duty::Waiting => self.has_defaults() && self.replica_count(node.id) > 0,
            Duty::Emptying | Duty::Retired => false,
        })
    }

    /// Returns the fewest replicas with which a stream continues, if it has chosen to.
    #[must_use]
    pub fn min_replicas(&self, stream: Uuid) -> Option<u8> {
        self.declarations.as_ref()?.min_replicas.get(&stream).copied()
    }

    /// Returns the replication that a partition should have, or `None` before layout 8.
    #[must_use]
    pub fn replication(&self, id: PartitionId, stream: &Stream) -> Option<Replication> {
        let own = self.declarations.as_ref()?.counts.get(&id).copied();
        let replicas = own.unwrap_or_else(|| self.replicas_of(stream));
        let ack_quorum = stream.ack_quorum_for(replicas).min(replicas);
        let min_replicas = self.min_replicas(id.stream).unwrap_or(u8::MAX).min(ack_quorum);
        Some(Replication { replicas, ack_quorum, min_replicas })
    }

    /// Returns how many replicas the voters need to give a partition an owner that acknowledges:
    /// enough to seal its set, and the lowest ack quorum that its stream allows.
    #[must_use]
    pub fn replicas_needed(
        &self,
        id: PartitionId,
        stream: &Stream,
        partition: &Partition,
    ) -> usize {
        let ack_quorum = partition.descriptor.ack_quorum;
        let least =
            self.replication(id, stream).map_or(ack_quorum, |it| it.min_replicas.min(ack_quorum));
        (partition.descriptor.replica_set.len() + 1)
            .saturating_sub(ack_quorum.into())
            .max(least.into())
    }

    /// Returns the replicas and the ack quorum of a stream's partitions. A stream that stores
    /// groups may have more than it declares.
    #[must_use]
    pub fn replicas_and_quorum(&self, stream: &Stream) -> (u8, u8) {
        let replicas =
            if self.is_reconciled() { self.replicas_of(stream) } else { stream.replicas };
        (replicas, stream.ack_quorum_for(replicas).min(replicas))
    }

    fn replicas_of(&self, stream: &Stream) -> u8 {
        if stream.stores_groups() { self.group_replicas(stream.replicas) } else { stream.replicas }
    }

    pub(super) fn group_replicas(&self, declared: u8) -> u8 {
        let hosts = self.lasting_hosts(GROUP_REPLICAS);
        if hosts == GROUP_REPLICAS { declared.max(GROUP_REPLICAS) } else { declared }
    }

    /// Makes the reconciler keep the number of replicas that a partition has, or is about to get.
    pub(super) fn keep_replica_count(&mut self, id: PartitionId) {
        let Some((stream, partition)) = self.stream(id.stream).zip(self.partition(id)) else {
            return;
        };
        let count = u8::try_from(partition.target().len()).expect("a replica set is small");
        let is_default = count == self.replicas_of(stream);
        match &mut self.declarations {
            Some(declarations) if is_default => _ = declarations.counts.remove(&id),
            Some(declarations) => _ = declarations.counts.insert(id, count),
            None => {}
        }
    }
}

pub(super) fn majority_of(replicas: u8) -> u8 {
    replicas / 2 + 1
}
