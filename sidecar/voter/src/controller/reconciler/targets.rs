//! Chooses the nodes that receive replicas in one pass, and paces the copies.

use std::collections::BTreeMap;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{Location, PartitionId, View};

use super::arrivals::Arrivals;
use crate::controller::capacity::Capacity;
use crate::controller::clock_reading::Reading;
use crate::controller::input::ElectorInput;

/// The number of partitions that may be reassigned at once.
const MOVING_MAX: usize = 64;
/// The number of new replicas that may catch up on one node at once.
const MOVING_TO_ONE_MAX: usize = 8;

pub(super) struct Targets<'v> {
    view: &'v View,
    capacity: &'v Capacity,
    arrivals: &'v mut Arrivals,
    now: Reading,
    nodes: BTreeMap<NodeId, Target<'v>>,
    moving: usize,
}

struct Target<'v> {
    location: Location<'v>,
    replicas: u32,
    learners: usize,
    /// The space for its recent learners. What they have copied counts twice for a while.
    arriving_bytes: u64,
}

impl<'v> Targets<'v> {
    pub(super) fn new(
        ElectorInput { view, conditions, now, .. }: ElectorInput<'v>,
        arrivals: &'v mut Arrivals,
        eligible: impl Iterator<Item = NodeId>,
    ) -> Targets<'v> {
        arrivals.forget_reported(now);
        let mut nodes = BTreeMap::new();
        for node in eligible {
            let location = view.location(node);
            let replicas = view.replica_count(node);
            let arriving_bytes = arrivals.bytes_on(node);
            nodes.insert(node, Target { location, replicas, learners: 0, arriving_bytes });
        }
        Targets { view, capacity: &conditions.capacity, arrivals, now, nodes, moving: 0 }
    }

    pub(super) fn has_capacity(&self) -> bool {
        self.moving < MOVING_MAX
    }

    /// Counts a change against the limits. The view has the learners of one that is not `is_new`.
    pub(super) fn count(
        &mut self,
        id: PartitionId,
        learners: impl Iterator<Item = NodeId>,
        is_new: bool,
    ) {
        let bytes = self.replica_bytes(id);
        self.moving += 1;
        for node in learners {
            if let Some(target) = self.nodes.get_mut(&node) {
                target.learners += 1;
                let added_bytes = self.arrivals.note(node, id, bytes, self.now);
                target.arriving_bytes = target.arriving_bytes.saturating_add(added_bytes);
                target.replicas += u32::from(is_new);
            }
        }
    }

    fn replica_bytes(&self, id: PartitionId) -> u64 {
        self.view.partition(id).map_or(0, |partition| self.capacity.replica_bytes(id, partition))
    }

    /// Chooses a node to join `staying`, among those with room for the replica. Returns `None`
    /// while the nodes that spread the replicas best are busy, because a worse choice would be
    /// permanent.
    pub(super) fn choose(
        &self,
        id: PartitionId,
        staying: &[NodeId],
        leaving: Option<NodeId>,
    ) -> Option<NodeId> {
        let bytes = self.replica_bytes(id);
        let others: Vec<_> = staying.iter().map(|node| self.view.location(*node)).collect();
        let free = self.nodes.iter().filter(|(node, _)| {
            !staying.contains(node)
                && Some(**node) != leaving
                && self.view.copy_fault(**node, id).is_none()
                && bytes <= self.capacity.room_bytes(**node)
        });
        let ranked = free.filter_map(|(node, it)| {
            let crowding = it.location.crowding(others.iter().copied())?;
            let is_busy = it.learners >= MOVING_TO_ONE_MAX
                || it.arriving_bytes > self.capacity.room_bytes(*node) - bytes;
            Some((crowding, is_busy, it.replicas, *node))
        });
        let (_, is_busy, _, node) = ranked.min()?;
        (!is_busy).then_some(node)
    }
}
