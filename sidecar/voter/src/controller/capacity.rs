//! How large the replicas are, and how much room the nodes have for new ones. No I/O.

use std::collections::BTreeMap;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{Partition, PartitionId};
use palisade_sidecar_metadata::wire::session::health::DiskUsage;

/// The nodes' last reports about their disks. Older releases send none.
#[derive(Clone, Debug, Default)]
pub(crate) struct Capacity(BTreeMap<NodeId, DiskUsage>);

impl FromIterator<(NodeId, DiskUsage)> for Capacity {
    fn from_iter<T: IntoIterator<Item = (NodeId, DiskUsage)>>(reports: T) -> Capacity {
        Capacity(reports.into_iter().collect())
    }
}

impl Capacity {
    /// The bytes of new replicas that a node can take. A node that has not said takes any.
    pub(crate) fn room_bytes(&self, node: NodeId) -> u64 {
        self.0.get(&node).map_or(u64::MAX, |usage| usage.room_bytes)
    }

    /// The size that a new replica of a partition will reach at most, or 0 if no member has said.
    /// It is that of the largest member, because the others may be behind.
    pub(crate) fn replica_bytes(&self, id: PartitionId, partition: &Partition) -> u64 {
        let members = partition.descriptor.replica_set.iter();
        let reports = || members.clone().filter_map(|(node, _)| self.0.get(node));
        let listed = reports().flat_map(|usage| &usage.largest).filter(|it| it.partition == id);
        let bound = || reports().map(|usage| usage.unlisted_bytes_max).max();
        listed.map(|it| it.bytes).max().or_else(bound).unwrap_or(0)
    }
}
