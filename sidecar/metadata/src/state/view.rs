//! The metadata at one log index. `apply` derives the next view, while readers may keep an old one
//! for as long as they need.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use palisade_engine::Epoch;
use palisade_engine::cluster::LogPoint;
use palisade_engine::id::{NodeId, StorageId};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::apply::Recovery;
use super::copies::ReplicaFault;
use super::deleted_users::DeletedUsers;
use super::directories::Directories;
use super::id::{OperationId, PartitionId};
use super::labels::{Labelled, Labels};
use super::name::parse_duration;
use super::node::Node;
use super::operation_log::OperationLog;
use super::outcome::Operation;
use super::queues::QueueConfig;
use super::replication::Declarations;
use super::safeguards::Safeguards;
use super::setting::{NEVER, OWNERS_RETURN, REPLACE_AFTER, REPLICAS_REPLACE, RETURN_AFTER};
use super::shared_map::SharedMap;
use super::stream::{Descriptor, Partition, Policy, ReplicaSet, Stream, StreamSettings};
use super::transactions::NodeVersions;
use super::unclaimed::Unclaimed;
use crate::security::Users;

/// One value of the cluster's configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigEntry {
    /// The value as text.
    pub value: String,
    /// The log index at which the value was set.
    pub version: u64,
}

/// The complete metadata. A clone copies pointers, not partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    /// The log index of the last applied entry.
    pub index: u64,
    /// Increases only with `recover apply`. Grants are ordered by lineage, then by index (I8).
    pub lineage: u64,
    /// The cluster's id, once the cluster is formed.
    pub cluster: Option<Uuid>,
    pub(super) voters: BTreeMap<String, StorageId>,
    pub(super) node_id_last: u32,
    pub(super) stream_count: u64,
    pub(super) nodes: SharedMap<NodeId, Arc<Node>>,
    pub(super) streams: SharedMap<Uuid, Arc<Stream>>,
    /// Tombstones: the uuid of each deleted stream and the log index of its deletion.
    pub(super) deleted: SharedMap<Uuid, u64>,
    pub(super) config: BTreeMap<String, ConfigEntry>,
    pub(super) operations: OperationLog,
    /// The recoveries, each of which started a lineage.
    pub(super) recoveries: Vec<Recovery>,
    /// The offline replicas.
    pub(super) failed_copies: SharedMap<(NodeId, PartitionId), ReplicaFault>,
    /// Stored after the fields of layout 2; see [`View::encode`].
    #[serde(skip)]
    pub(super) directories: Directories,
    /// Stored after the directories. `None` until the first change of labels.
    #[serde(skip)]
    pub(super) labels: Option<Labels>,
    /// Stored after the labels. `None` until the first creation of a queue or of consumer groups.
    #[serde(skip)]
    pub(super) queues: Option<SharedMap<Uuid, Arc<QueueConfig>>>,
    /// Stored after the queues. `None` until the first change of a user.
    #[serde(skip)]
    pub(super) users: Option<Arc<Users>>,
    /// The layout that the log needs, if no table shows it. Stored as the version byte.
    #[serde(skip)]
    pub(super) log_layout: Option<u8>,
    /// `None` before layout 8.
    #[serde(skip)]
    pub(super) declarations: Option<Declarations>,
    /// `None` before layout 9.
    #[serde(skip)]
    pub(super) safeguards: Option<Safeguards>,
    /// `None` before layout 10.
    #[serde(skip)]
    pub(super) versions: Option<NodeVersions>,
    /// Stored in layout 11. `None` unless a recovery has paused the users.
    #[serde(skip)]
    pub(super) paused_users: Option<super::PausedUsers>,
    /// Stored in layout 11.
    #[serde(skip)]
    pub(super) deleted_users: DeletedUsers,
    /// Stored last, in layout 11.
    #[serde(skip)]
    pub(super) unclaimed: Unclaimed,
    #[serde(skip)]
    pub(super) derived: Derived,
}

/// Indexes over the stored fields. They are rebuilt after loading and never stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Derived {
    pub(super) node_by_name: SharedMap<String, NodeId>,
    pub(super) stream_by_name: SharedMap<String, Uuid>,
    pub(super) owned: SharedMap<NodeId, SharedMap<PartitionId, ()>>,
    /// The nodes that may receive partitions, ordered by how many they own.
    pub(super) by_load: SharedMap<(usize, NodeId), ()>,
    /// Partitions whose term has no owner yet.
    pub(super) electing: SharedMap<PartitionId, ()>,
    /// Partitions whose owner is not the preferred one.
    pub(super) away: SharedMap<PartitionId, ()>,
    /// The number of partitions with more than one replica.
    pub(super) replicated: u64,
    /// The log index of the last change to any node's record.
    pub(super) nodes_index: u64,
    /// The number of replicas on each node.
    pub(super) replicas: SharedMap<NodeId, u32>,
    pub(super) partition_count: u64,
}

/// The grant that a node receives for one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantView {
    /// The partition.
    pub partition: PartitionId,
    /// The stream's name.
    pub stream_name: String,
    /// The owner's epoch.
    pub epoch: Epoch,
    /// The owner's incarnation, to which the epoch is bound.
    pub incarnation: u64,
    /// The descriptor of the term.
    pub descriptor: Descriptor,
    /// The point from which the owner starts, if other replicas may have more than its own log.
    pub start: Option<LogPoint>,
    /// The target replica set, if the owner must catch new members up.
    pub joining: Option<ReplicaSet>,
    /// The behaviour while the voters have no majority.
    pub policy: Policy,
    /// Segment size and retention.
    pub settings: StreamSettings,
    /// The log index at which this grant was committed.
    pub index: u64,
}

impl View {
    /// Returns the labels of a node or a stream, if it has any.
    #[doc(hidden)]
    pub fn labels(&self, labelled: Labelled) -> Option<&BTreeMap<String, String>> {
        self.labels.as_ref()?.of(labelled)
    }

    #[doc(hidden)]
    pub fn users(&self) -> Arc<Users> {
        self.users.clone().unwrap_or_default()
    }

    #[doc(hidden)]
    pub fn queue_config(&self, stream: Uuid) -> Option<&QueueConfig> {
        self.queues.as_ref()?.get(&stream).map(Arc::as_ref)
    }

    /// Returns the storage id of a voter, once the cluster is formed.
    #[must_use]
    pub fn voter_storage(&self, name: &str) -> Option<StorageId> {
        self.voters.get(name).copied()
    }

    /// Returns every node that has ever registered, ordered by id.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.values().map(Arc::as_ref)
    }

    /// Looks up a node by id.
    #[must_use]
    pub fn node(&self, id: NodeId) -> Option<&Node> {
        self.nodes.get(&id).map(Arc::as_ref)
    }

    /// Returns a node's name for display, or its id if the node is unknown.
    #[must_use]
    pub fn node_name(&self, id: NodeId) -> String {
        self.node(id).map_or_else(|| id.to_string(), |node| node.name.clone())
    }

    /// Looks up a node by name.
    #[must_use]
    pub fn node_by_name(&self, name: &str) -> Option<&Node> {
        self.node(*self.derived.node_by_name.get(name)?)
    }

    /// Returns all streams.
    pub fn streams(&self) -> impl Iterator<Item = &Stream> {
        self.streams.values().map(Arc::as_ref)
    }

    /// Looks up a stream by uuid.
    #[must_use]
    pub fn stream(&self, uuid: Uuid) -> Option<&Stream> {
        self.streams.get(&uuid).map(Arc::as_ref)
    }

    /// Looks up a stream by name.
    #[must_use]
    pub fn stream_by_name(&self, name: &str) -> Option<&Stream> {
        self.stream(*self.derived.stream_by_name.get(name)?)
    }

    /// Looks up a partition.
    #[must_use]
    pub fn partition(&self, id: PartitionId) -> Option<&Partition> {
        let index = usize::try_from(id.index).ok()?;
        self.stream(id.stream)?.partitions.get(index).map(Arc::as_ref)
    }

    /// Returns all partitions of all streams.
    pub fn partitions(&self) -> impl Iterator<Item = (PartitionId, &Stream, &Partition)> {
        self.streams().flat_map(|stream| {
            (0u32..).zip(&stream.partitions).map(move |(index, partition)| {
                (PartitionId { stream: stream.uuid, index }, stream, partition.as_ref())
            })
        })
    }

    /// Returns the grants of the node's latest incarnation. The list is complete: the node owns no
    /// other partition. A missing grant never causes data to be deleted.
    #[must_use]
    pub fn grants_for(&self, node: NodeId) -> Vec<GrantView> {
        let Some(owned) = self.derived.owned.get(&node) else { return Vec::new() };
        let Some(run) = self.node(node).map(|node| node.incarnation) else { return Vec::new() };
        let grants = owned.keys().filter_map(|id| self.grant(*id));
        grants.filter(|grant| grant.incarnation == run).collect()
    }

    /// Returns the partitions that a node owns.
    pub fn owned(&self, node: NodeId) -> impl Iterator<Item = PartitionId> + '_ {
        self.derived.owned.get(&node).into_iter().flat_map(|owned| owned.keys().copied())
    }

    /// Returns the partitions whose term has no owner yet.
    pub fn electing(&self) -> impl Iterator<Item = PartitionId> + '_ {
        self.derived.electing.keys().copied()
    }

    /// Returns the partitions whose owner is not the preferred one.
    pub fn away(&self) -> impl Iterator<Item = PartitionId> + '_ {
        self.derived.away.keys().copied()
    }

    /// Returns whether [`away`](View::away) includes the partition.
    #[must_use]
    pub fn is_away(&self, id: PartitionId) -> bool {
        self.derived.away.get(&id).is_some()
    }

    /// Returns how long a preferred owner must be up before its partitions return to it, or `None`
    /// if they never return.
    #[must_use]
    pub fn owners_return_after(&self) -> Option<Duration> {
        self.delay(OWNERS_RETURN, RETURN_AFTER)
    }

    /// Returns how long a node must be gone before its replicas are rebuilt, or `None` for never.
    #[must_use]
    pub fn replicas_replace_after(&self) -> Option<Duration> {
        self.delay(REPLICAS_REPLACE, REPLACE_AFTER)
    }

    fn delay(&self, key: &str, default: Duration) -> Option<Duration> {
        match self.config.get(key) {
            None => Some(default),
            Some(entry) if entry.value == NEVER => None,
            Some(entry) => parse_duration(&entry.value),
        }
    }

    /// Returns whether any partition has more than one replica.
    #[must_use]
    pub fn is_replicated(&self) -> bool {
        self.derived.replicated > 0
    }

    /// The log index of the last change to any node's record.
    #[must_use]
    pub fn nodes_index(&self) -> u64 {
        self.derived.nodes_index
    }

    /// Returns the number of replicas on a node, including those that an unsettled change is
    /// removing.
    #[must_use]
    pub fn replica_count(&self, node: NodeId) -> u32 {
        self.derived.replicas.get(&node).copied().unwrap_or(0)
    }

    /// Returns the number of partitions that a node owns.
    #[must_use]
    pub fn owned_count(&self, node: NodeId) -> usize {
        self.derived.owned.get(&node).map_or(0, |owned| owned.len())
    }

    /// Returns the total number of partitions.
    #[must_use]
    pub fn partition_count(&self) -> u64 {
        self.derived.partition_count
    }

    /// Returns a partition's grant, or `None` while it has no owner.
    #[must_use]
    pub fn grant(&self, id: PartitionId) -> Option<GrantView> {
        self.partition(id)?.owner()?;
        self.term(id)
    }

    /// Returns the description of the current term that accompanies a promise request. During an
    /// election its epoch is `(term, 0, 0)`.
    #[must_use]
    pub fn term(&self, id: PartitionId) -> Option<GrantView> {
        let stream = self.stream(id.stream)?;
        let partition = self.partition(id)?;
        Some(GrantView {
            partition: id,
            stream_name: stream.name.clone(),
            epoch: partition.epoch,
            incarnation: partition.incarnation,
            descriptor: partition.descriptor.clone(),
            start: partition.start,
            joining: partition.joining.clone(),
            policy: partition.descriptor.policy,
            settings: stream.settings_in_force(),
            index: partition.version,
        })
    }

    /// Returns the log index at which the stream was deleted, if it was.
    #[must_use]
    pub fn tombstone(&self, uuid: Uuid) -> Option<u64> {
        self.deleted.get(&uuid).copied()
    }

    /// Returns what the nodes have, or may have, beyond this metadata after a recovery.
    #[must_use]
    pub fn unclaimed(&self) -> &Unclaimed {
        &self.unclaimed
    }

    /// Returns the settings that were set explicitly.
    pub fn config(&self) -> impl Iterator<Item = (&str, &ConfigEntry)> {
        self.config.iter().map(|(key, entry)| (key.as_str(), entry))
    }

    /// The stored outcome of an operation, which retries receive.
    #[must_use]
    pub fn operation(&self, id: OperationId) -> Option<&Operation> {
        self.operations.get(id)
    }
}
