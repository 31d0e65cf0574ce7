//! Replaces owners whose node should own nothing more, because it is stopping gracefully or is
//! drained.

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{
    Duty, ElectOwner, Node, Partition, PartitionId, Reason, View,
};

use super::{Decisions, Elector, ElectorInput, propose};
use crate::controller::lease_table::Run;

impl Elector {
    /// Replaces owners that have released their epoch without being asked. Their node is stopping,
    /// so there is no need to wait for a timeout.
    pub(super) fn replace_stopping_owners(
        &mut self,
        input: ElectorInput,
        decisions: &mut Decisions,
    ) {
        let Elector { released, sessions, proposed, failed_replicas, .. } = self;
        for (id, epoch) in released {
            let found = input.view.partition(*id).filter(|partition| partition.epoch == *epoch);
            let Some((partition, owner)) = found.and_then(|found| Some((found, found.owner()?)))
            else {
                continue;
            };
            let live = |other: NodeId| other != owner && input.is_live(sessions, other);
            if partition.descriptor.replica_set.len() == 1
                || !partition.can_go_on(live, true)
                || !propose(proposed, *id, *epoch, input)
            {
                continue;
            }
            // The node may still be connected, and should win only if no other can.
            failed_replicas.insert((*id, Run { node: owner, incarnation: partition.incarnation }));
            let partition = *id;
            let expected_epoch = *epoch;
            let reason = Reason::OwnerGone;
            decisions.elect.push(ElectOwner { partition, expected_epoch, reason });
        }
    }

    /// Gives a replica that was once too slow as owner another chance when a member is drained. Its
    /// node may only have been busy, and the drain would otherwise wait until that node restarts. A
    /// replica that is too slow again gets no third chance.
    pub(super) fn retry_slow_replicas(&mut self, view: &View) {
        self.slow_replicas.retain(|copy| {
            let served = view.partition(copy.0).filter(|_| !self.awaited.contains(&copy.0));
            if served.is_some_and(|partition| has_drained(partition, view)) {
                self.failed_replicas.remove(copy);
            }
            self.failed_replicas.contains(copy)
        });
    }

    /// Returns whether a live replica would win against the drained owner. If not, the owner would
    /// win every further term, without end.
    pub(super) fn has_better_candidate(
        &self,
        id: PartitionId,
        partition: &Partition,
        owner: NodeId,
        input: ElectorInput,
    ) -> bool {
        let has_failed = |node| self.has_failed(id, node, input);
        let is_serving =
            |node| input.view.node(node).is_some_and(|node| node.duty == Duty::Serving);
        let mut others = partition.descriptor.replica_set.iter().map(|(node, _)| *node);
        // This must match the ranking in `choose`.
        others.any(|node| {
            input.is_live(&self.sessions, node)
                && is_serving(node)
                && (!has_failed(node) || has_failed(owner))
        })
    }

    /// If a node that is drained or lacks a link won because other replicas could not promise,
    /// marks those as failed. Otherwise the next term would start at once and end the same way.
    pub(super) fn demote_unable_replicas(
        &mut self,
        id: PartitionId,
        winner: NodeId,
        input: ElectorInput,
    ) {
        let view = input.view;
        let Some(election) = self.elections.get(&id) else { return };
        if view.node(winner).is_some_and(|node| node.duty == Duty::Serving)
            && !input.lacks_link(&self.sessions, winner, id)
        {
            return;
        }
        let unable = election.unable.iter().filter_map(|node| view.node(*node));
        let run = |node: &Node| Run { node: node.id, incarnation: node.incarnation };
        self.failed_replicas.extend(unable.map(|node| (id, run(node))));
    }

    /// Returns whether a replica has failed in its node's current incarnation, as owner or
    /// otherwise.
    pub(super) fn has_failed(&self, id: PartitionId, node: NodeId, input: ElectorInput) -> bool {
        let incarnation = input.view.node(node).map_or(0, |node| node.incarnation);
        input.cannot_serve(node)
            || input.lacks_link(&self.sessions, node, id)
            || input.view.copy_fault(node, id).is_some()
            || self.failed_replicas.contains(&(id, Run { node, incarnation }))
    }
}

/// Returns whether a member is on a node that should own nothing.
pub(super) fn has_drained(partition: &Partition, view: &View) -> bool {
    let mut members = partition.descriptor.replica_set.iter();
    members.any(|(node, _)| view.node(*node).is_some_and(|node| node.duty != Duty::Serving))
}
