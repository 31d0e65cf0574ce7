//! The metadata's record of a node.

use palisade_engine::id::{NodeId, StorageId};
use serde::{Deserialize, Serialize};

/// A node's administrative state, which controls what may be assigned to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Duty {
    /// The node may receive replicas and own partitions.
    #[default]
    Serving,
    /// The node receives nothing new and hands its partitions to other replicas. Its own replicas
    /// stay, as followers.
    Drained,
    /// The node is permanently out of service. Only a drained node without replicas can be retired.
    Retired,
    /// The node receives nothing new, and all its replicas move to other nodes, after which it can
    /// be retired.
    Emptying,
    /// The node has registered under manual admission. It gets no session until it is admitted.
    Waiting,
}

/// One node. Its name is never unregistered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// The id.
    pub id: NodeId,
    /// The name.
    pub name: String,
    /// The node's failure domain. May be empty.
    pub rack: String,
    /// The node's latest incarnation.
    pub incarnation: u64,
    /// The id of the node's data directory.
    pub storage: StorageId,
    /// The `host:port` of the node's data port.
    pub data_address: String,
    /// The `host:port` of the node's admin API.
    pub admin_address: String,
    /// Whether the latest incarnation was declared gone.
    pub gone: bool,
    /// The log index of the last change to this record.
    pub version: u64,
    /// The log index of the last change to the node's [`grants_for`](super::View::grants_for). The
    /// leader pushes the grants when it increases.
    pub grants_index: u64,
    /// The node's administrative state.
    pub duty: Duty,
    /// The latest incarnation that has opened its replicas and reported the failed ones.
    pub opened: u64,
}

impl Node {
    /// Returns whether an incarnation has ended: it was declared gone, or a later one registered.
    #[must_use]
    pub fn is_over(&self, incarnation: u64) -> bool {
        self.incarnation > incarnation || (self.gone && self.incarnation == incarnation)
    }
}
