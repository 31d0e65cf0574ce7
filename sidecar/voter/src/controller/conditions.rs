//! What the nodes' probes and disk checks have shown. It is never stored, and never affects safety.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use palisade_engine::id::NodeId;

use super::capacity::Capacity;
use crate::member::{FaultTimes, Outage};

#[derive(Clone, Debug, Default)]
pub(crate) struct Conditions {
    /// The nodes that run but cannot serve: they are unreachable, or cannot write.
    pub(crate) impaired: BTreeSet<NodeId>,
    /// The nodes that replicate, but whose clients cannot connect.
    pub(crate) unreachable_by_clients: BTreeSet<NodeId>,
    pub(crate) outages: BTreeMap<NodeId, Outage>,
    /// The times of faults, including those under earlier leaders.
    pub(crate) fault_times: Arc<FaultTimes>,
    /// The nodes that should receive no further replicas.
    pub(crate) short_of_space: BTreeSet<NodeId>,
    pub(crate) capacity: Capacity,
    /// The nodes that have records which they cannot read.
    pub(crate) damaged: BTreeSet<NodeId>,
    /// The first node of each pair cannot reach the second.
    pub(crate) broken_links: BTreeSet<(NodeId, NodeId)>,
}
