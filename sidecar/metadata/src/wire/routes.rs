//! The routing table and the changes of labels, as they are sent on a lookup connection.
//!
//! The public types are sent as they are, so a new field needs a new wire version.

use palisade_engine::id::NodeId;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::session::MetadataPoint;
use crate::state::{Labelled, Node, Partition, Refusal, View};

/// With more unclaimed names, any name counts as unclaimed. This keeps an update small.
const UNCLAIMED_NAMES_MAX: usize = 1024;

/// A voter's response to a change of labels.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum LabelAnswer {
    Admitted,
    Refused(Refusal),
    /// The change may be sent again, at best to the voter at `leader`.
    Retry {
        reason: String,
        leader: Option<String>,
    },
}

/// One message of the feed of routes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteUpdates(pub Vec<RouteUpdate>);

/// One step from a routing table towards the next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "internal to the sidecar")]
pub enum RouteUpdate {
    Node(NodeRoute),
    /// Adds a stream, or changes its labels, its length and the listed partitions.
    Stream {
        id: u128,
        name: String,
        labels: BTreeMap<String, String>,
        partition_count: u32,
        partitions: Vec<(u32, PartitionRoute)>,
    },
    StreamDeleted {
        name: String,
    },
    /// The table is now that of this point. A voter repeats this when nothing changes.
    Complete(MetadataPoint),
    /// Replaces the last such update.
    OutOfSync(OutOfSync),
    /// Replaces the last such update.
    Unclaimed(UnclaimedNames),
}

/// The names under which a node has, or may have, partitions that recovered metadata does not know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnclaimedNames {
    names: BTreeSet<String>,
    covers_all: bool,
}

impl UnclaimedNames {
    /// Takes the names from the metadata.
    #[must_use]
    pub fn of(view: &View) -> UnclaimedNames {
        let unclaimed = view.unclaimed();
        let names = unclaimed.names(view).take(UNCLAIMED_NAMES_MAX).map(str::to_owned);
        let names = BTreeSet::from_iter(names);
        let is_cut = names.len() == UNCLAIMED_NAMES_MAX;
        UnclaimedNames { names, covers_all: is_cut || unclaimed.awaited(view).next().is_some() }
    }

    /// Returns whether `name` is one of them.
    #[must_use]
    pub fn contains(&self, name: &str) -> bool {
        self.covers_all || self.names.contains(name)
    }
}

/// The replicas that are known not to be in sync. Its size does not grow with the partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutOfSync {
    /// The nodes on which no replica counts.
    pub nodes: BTreeSet<u32>,
    /// Each node with an owner behind which it has too many replicas to list.
    pub followers: BTreeSet<(u32, u32)>,
    /// Single replicas, as node, stream and index.
    pub replicas: BTreeSet<(u32, u128, u32)>,
}

impl OutOfSync {
    /// Returns whether this covers the node's replica of a partition.
    #[must_use]
    pub fn contains(&self, node: u32, (stream, index): (u128, u32), owner: Option<u32>) -> bool {
        self.nodes.contains(&node)
            || owner.is_some_and(|owner| self.followers.contains(&(node, owner)))
            || self.replicas.contains(&(node, stream, index))
    }
}

/// A node in the routing table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeRoute {
    /// The node's id.
    pub id: u32,
    /// The node's name.
    pub name: String,
    /// The advertised address of the data port.
    pub data_address: String,
    /// The node's rack, which may be empty.
    pub rack: String,
    /// Whether the voters have declared the node gone.
    pub is_gone: bool,
    /// The node's labels.
    pub labels: BTreeMap<String, String>,
}

impl NodeRoute {
    #[doc(hidden)]
    pub fn of(view: &View, node: &Node) -> NodeRoute {
        NodeRoute {
            id: node.id.get(),
            name: node.name.clone(),
            data_address: node.data_address.clone(),
            rack: node.rack.clone(),
            is_gone: node.gone,
            labels: view.labels(Labelled::Node(node.id)).cloned().unwrap_or_default(),
        }
    }
}

/// A partition in the routing table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PartitionRoute {
    /// The owner's node id, or `None` during an election.
    pub owner: Option<u32>,
    /// The packed epoch.
    pub epoch: u64,
    /// The node ids of the replica set, which includes the owner.
    pub replicas: Vec<u32>,
}

impl PartitionRoute {
    #[doc(hidden)]
    pub fn of(partition: &Partition) -> PartitionRoute {
        PartitionRoute {
            owner: partition.owner().map(NodeId::get),
            epoch: partition.epoch.packed(),
            replicas: partition.descriptor.replica_set.iter().map(|(node, _)| node.get()).collect(),
        }
    }
}
