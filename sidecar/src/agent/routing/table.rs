//! The routing table: a node's copy of where every partition is served. No I/O.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use palisade_sidecar_metadata::state::{RESTORING_LABEL, STREAM_PARTITIONS_MAX, StreamRole};
use palisade_sidecar_metadata::wire::routes::{
    NodeRoute, OutOfSync, PartitionRoute, RouteUpdate, UnclaimedNames,
};
use palisade_sidecar_metadata::wire::session::MetadataPoint;

const DELETED_NAMES_MAX: usize = 1024;

/// The cluster's nodes, streams, owners and replicas at one point of the metadata.
///
/// The table is a hint that lags the voters by milliseconds, and stands still while they have no
/// majority. Only the engine knows whether this node may serve a partition.
#[derive(Clone, Debug, Default)]
pub struct RoutingTable {
    pub(super) at: MetadataPoint,
    nodes: BTreeMap<u32, Arc<NodeRoute>>,
    streams: BTreeMap<String, Arc<StreamRoute>>,
    /// The name of each stream, by id.
    names: Arc<BTreeMap<u128, Arc<str>>>,
    out_of_sync: Arc<OutOfSync>,
    unclaimed: Arc<UnclaimedNames>,
    /// The streams whose deletion this node has seen last.
    deleted_names: Arc<VecDeque<String>>,
}

/// A stream in the routing table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamRoute {
    /// The stream's id, which is the `StreamId` of its partitions in the engine.
    pub id: u128,
    /// The stream's name.
    pub name: String,
    /// The stream's labels.
    pub labels: BTreeMap<String, String>,
    /// The partitions, by index.
    pub partitions: Vec<PartitionRoute>,
}

impl StreamRoute {
    /// The label of a stream that was created through Kafka's protocol.
    pub const KAFKA_TOPIC_LABEL: &str = "palisade.kafka-topic";
    /// The start of the labels that store a Kafka topic's configs.
    pub const KAFKA_CONFIG_PREFIX: &str = "kafka.";

    /// Returns whether the stream was created or configured through Kafka's protocol. A topic from
    /// before release 0.5.0 is recognised only by its configs.
    #[must_use]
    pub fn is_kafka_topic(&self) -> bool {
        let is_kafka = |key: &String| {
            key == Self::KAFKA_TOPIC_LABEL || key.starts_with(Self::KAFKA_CONFIG_PREFIX)
        };
        self.labels.keys().any(is_kafka)
    }

    /// Returns whether this is an ordinary log. Do not append to or read from any other stream: it
    /// is a queue, stores consumer groups, or is still being restored from a backup.
    #[must_use]
    pub fn is_log(&self) -> bool {
        StreamRole::of(self.id) == StreamRole::Log && !self.labels.contains_key(RESTORING_LABEL)
    }
}

impl RoutingTable {
    /// Returns the metadata point of the table's last change. Its index is 0 until a voter has sent
    /// the first table.
    #[must_use]
    pub fn at(&self) -> MetadataPoint {
        self.at
    }

    /// Iterates over the nodes, by id.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeRoute> {
        self.nodes.values().map(Arc::as_ref)
    }

    /// Returns a node by id.
    #[must_use]
    pub fn node(&self, id: u32) -> Option<&NodeRoute> {
        self.nodes.get(&id).map(Arc::as_ref)
    }

    /// Iterates over the streams, by name.
    pub fn streams(&self) -> impl Iterator<Item = &StreamRoute> {
        self.streams.values().map(Arc::as_ref)
    }

    /// Returns a stream by name.
    #[must_use]
    pub fn stream(&self, name: &str) -> Option<&StreamRoute> {
        self.streams.get(name).map(Arc::as_ref)
    }

    /// Returns a stream by id.
    #[must_use]
    pub fn stream_by_id(&self, id: u128) -> Option<&StreamRoute> {
        self.stream(self.names.get(&id)?)
    }

    /// Returns the owner of a partition, if the partition exists and has one.
    #[must_use]
    pub fn owner(&self, stream: &str, partition: u32) -> Option<&NodeRoute> {
        self.node(self.stream(stream)?.partitions.get(partition as usize)?.owner?)
    }

    /// Returns whether a node has a replica of the partition that is not known to lag or to have
    /// failed. This follows the nodes' reports within about a second.
    #[must_use]
    pub fn is_in_sync(&self, stream: &StreamRoute, partition: u32, node: u32) -> bool {
        stream.partitions.get(partition as usize).is_some_and(|route| {
            route.replicas.contains(&node)
                && !self.out_of_sync.contains(node, (stream.id, partition), route.owner)
        })
    }

    /// Returns whether a node may have a stream of that name that recovered metadata does not know.
    /// If the table lacks the stream, its content is then unavailable, and not missing.
    #[must_use]
    pub fn may_be_unclaimed(&self, name: &str) -> bool {
        self.unclaimed.contains(name)
    }

    /// Returns whether this node has lately seen a stream of that name being deleted. Clients may
    /// still have state from that one.
    #[must_use]
    pub fn had_predecessor(&self, name: &str) -> bool {
        self.deleted_names.iter().any(|deleted| deleted == name)
    }

    /// Returns the table from which a new feed starts.
    pub(super) fn emptied(&self) -> RoutingTable {
        RoutingTable { deleted_names: self.deleted_names.clone(), ..RoutingTable::default() }
    }

    pub(super) fn apply(&mut self, update: RouteUpdate) {
        match update {
            RouteUpdate::Node(node) => drop(self.nodes.insert(node.id, Arc::new(node))),
            RouteUpdate::Stream { id, name, labels, partition_count, partitions } => {
                let stream = Arc::make_mut(self.streams.entry(name.clone()).or_default());
                if !self.names.contains_key(&id) {
                    let names = Arc::make_mut(&mut self.names);
                    names.remove(&stream.id);
                    names.insert(id, name.as_str().into());
                }
                (stream.id, stream.name, stream.labels) = (id, name, labels);
                let count = partition_count.min(STREAM_PARTITIONS_MAX) as usize;
                stream.partitions.resize_with(count, PartitionRoute::default);
                for (index, route) in partitions {
                    if let Some(partition) = stream.partitions.get_mut(index as usize) {
                        *partition = route;
                    }
                }
            }
            RouteUpdate::StreamDeleted { name } => {
                if let Some(stream) = self.streams.remove(&name) {
                    Arc::make_mut(&mut self.names).remove(&stream.id);
                }
                let deleted_names = Arc::make_mut(&mut self.deleted_names);
                deleted_names.truncate(DELETED_NAMES_MAX - 1);
                deleted_names.push_front(name);
            }
            RouteUpdate::OutOfSync(replicas) => self.out_of_sync = Arc::new(replicas),
            RouteUpdate::Unclaimed(names) => self.unclaimed = Arc::new(names),
            RouteUpdate::Complete(at) => self.at = at,
        }
    }
}
