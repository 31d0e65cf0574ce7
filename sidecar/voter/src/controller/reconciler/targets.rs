//! Chooses the nodes that receive replicas in one pass, and paces the copies.

use std::collections::BTreeMap;

use palisade_sidecar_metadata::state::{Location, NodeId, PartitionId, View};

/// The number of partitions that may be reassigned at once.
const MOVING_MAX: usize = 64;
/// The number of new replicas that may catch up on one node at once.
const MOVING_TO_ONE_MAX: usize = 8;

pub(super) struct Targets<'v> {
    view: &'v View,
    nodes: BTreeMap<NodeId, Target<'v>>,
    moving: usize,
}

struct Target<'v> {
    location: Location<'v>,
    replicas: u32,
    learners: usize,
}

impl<'v> Targets<'v> {
    pub(super) fn new(view: &'v View, eligible: impl Iterator<Item = NodeId>) -> Targets<'v> {
        let mut nodes = BTreeMap::new();
        for node in eligible {
            let location = view.location(node);
            let replicas = view.replica_count(node);
            nodes.insert(node, Target { location, replicas, learners: 0 });
        }
        Targets { view, nodes, moving: 0 }
    }

    pub(super) fn has_capacity(&self) -> bool {
        self.moving < MOVING_MAX
    }

    /// Counts a change against the limits. The view has the learners of one that is not `is_new`.
    pub(super) fn count(&mut self, learners: impl Iterator<Item = NodeId>, is_new: bool) {
        self.moving += 1;
        for node in learners {
            if let Some(target) = self.nodes.get_mut(&node) {
                target.learners += 1;
                target.replicas += u32::from(is_new);
            }
        }
    }

    /// Chooses a node to join `staying`. Returns `None` while the nodes that spread the replicas
    /// best are busy, because a worse choice would be permanent.
    pub(super) fn choose(
        &self,
        id: PartitionId,
        staying: &[NodeId],
        leaving: Option<NodeId>,
    ) -> Option<NodeId> {
        let others: Vec<_> = staying.iter().map(|node| self.view.location(*node)).collect();
        let free = self.nodes.iter().filter(|(node, _)| {
            !staying.contains(node)
                && Some(**node) != leaving
                && self.view.copy_fault(**node, id).is_none()
        });
        let ranked = free.filter_map(|(node, it)| {
            let crowding = it.location.crowding(others.iter().copied())?;
            Some((crowding, it.learners >= MOVING_TO_ONE_MAX, it.replicas, *node))
        });
        let (_, is_busy, _, node) = ranked.min()?;
        (!is_busy).then_some(node)
    }
}
