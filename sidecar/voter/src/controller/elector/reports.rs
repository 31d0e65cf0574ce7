//! Acts on the events that nodes report: epochs that are ready, and owners that cannot continue.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::collections::btree_map::{BTreeMap, Entry};

use palisade_engine::Epoch;
use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{ElectOwner, PartitionId, Reason, ReplicaFault, Won};

use super::{Decisions, Elector, ElectorInput, propose};
use crate::controller::lease_table::Run;

impl Elector {
    /// Settles terms, records self-elected owners, and replaces owners that have failed.
    pub(super) fn handle_events(&mut self, input: ElectorInput, decisions: &mut Decisions) {
        let proposed = &mut self.proposed;
        let view = input.view;
        self.ready.retain(|id, (epoch, incarnation)| {
            let Some(partition) = view.partition(*id) else { return false };
            let found = partition.epoch;
            if epoch.term() != found.term() || *epoch < found {
                return false;
            }
            if *epoch == found {
                let is_pending = !partition.is_settled && partition.open_sets().len() > 1;
                if is_pending && propose(proposed, *id, found, input) {
                    decisions.settle.push((*id, found.term()));
                }
                return is_pending;
            }
            // An incarnation that has ended owns nothing, so recording it would be refused forever.
            let winner = epoch.node().and_then(|node| view.node(node));
            if winner.is_some_and(|node| node.is_over(*incarnation)) {
                return false;
            }
            // A successor elected itself while the voters had no majority (`PROTOCOL.md` 11).
            if epoch.ballot() > 0 && propose(proposed, *id, found, input) {
                decisions.record.push(Won {
                    partition: *id,
                    epoch: *epoch,
                    incarnation: *incarnation,
                    start: None,
                    evidence: "it elected itself and has the marker on its quorum".to_owned(),
                });
            }
            epoch.ballot() > 0
        });
        self.failed.retain(|id, epoch| {
            // This includes a self-elected successor that is not recorded yet, because it reports
            // only once.
            let is_current = |found: Epoch| {
                found == *epoch
                    || epoch.ballot() > 0 && found.term() == epoch.term() && found < *epoch
            };
            let partition = view.partition(*id).filter(|partition| is_current(partition.epoch));
            let Some(partition) = partition else { return false };
            // Even a sole replica may need to start from the records of a previous set.
            let has_others =
                partition.descriptor.replica_set.len() > 1 || partition.open_sets().len() > 1;
            if (has_others || self.ended.get(id) == Some(epoch))
                && propose(proposed, *id, partition.epoch, input)
            {
                let expected_epoch = partition.epoch;
                let partition = *id;
                let reason = Reason::OwnerFailed;
                decisions.elect.push(ElectOwner { partition, expected_epoch, reason });
            }
            true
        });
        self.ended.retain(|id, epoch| view.partition(*id).is_some_and(|it| it.epoch == *epoch));
        self.proposed.retain(|id, (epoch, _)| {
            view.partition(*id).is_some_and(|partition| partition.epoch == *epoch)
        });
    }

    /// Replaces owners whose node cannot serve, if the replicas on healthy nodes can continue.
    /// An overload that affects all nodes therefore moves nothing.
    pub(super) fn replace_impaired_owners(
        &mut self,
        input: ElectorInput,
        decisions: &mut Decisions,
    ) {
        let unable = input.conditions.impaired.union(&input.conditions.unreachable_by_clients);
        for id in unable.flat_map(|node| input.view.owned(*node)) {
            let Some(partition) = input.view.partition(id) else { continue };
            let is_healthy = |node| {
                input.is_live(&self.sessions, node)
                    && !input.cannot_serve(node)
                    && input.view.copy_fault(node, id).is_none()
            };
            if partition.can_go_on(is_healthy, true)
                && propose(&mut self.proposed, id, partition.epoch, input)
            {
                self.preferred_owners.postpone(id, input.now);
                let expected_epoch = partition.epoch;
                let reason = Reason::OwnerFailed;
                decisions.elect.push(ElectOwner { partition: id, expected_epoch, reason });
            }
        }
    }

    /// Gives the failed replicas of working nodes another chance whenever a fault begins or ends.
    /// Their failure may have ended with an earlier fault, and they may be needed now.
    pub(super) fn forget_past_failures(&mut self, input: ElectorInput) {
        let unlinked = input.conditions.broken_links.iter().map(|(from, _)| from);
        let troubled = unlinked.chain(&input.conditions.impaired).copied().collect();
        let before = std::mem::replace(&mut self.troubled, troubled);
        if before == self.troubled {
            return;
        }
        self.failed_replicas.retain(|(id, run)| {
            let node = run.node;
            let is_being_replaced = self.proposed.contains_key(id)
                || self.failed.contains_key(id)
                || self.elections.contains_key(id)
                || self.awaited.contains(id);
            self.troubled.contains(&node) || (is_being_replaced && !before.contains(&node))
        });
    }

    /// Moves the partitions that store groups from the ends of a broken link to another replica.
    pub(super) fn replace_unlinked_owners(
        &mut self,
        input: ElectorInput,
        decisions: &mut Decisions,
    ) {
        let ends: BTreeSet<_> = input.conditions.broken_links.iter().map(|it| it.0).collect();
        for owner in ends {
            for id in
                input.view.owned(owner).filter(|id| input.lacks_link(&self.sessions, owner, *id))
            {
                let Some(partition) = input.view.partition(id) else { continue };
                let is_better =
                    |node| input.is_live(&self.sessions, node) && !self.has_failed(id, node, input);
                if partition.previous_sets().next().is_none()
                    && partition.can_go_on(is_better, false)
                    && propose(&mut self.proposed, id, partition.epoch, input)
                {
                    self.preferred_owners.postpone(id, input.now);
                    let expected_epoch = partition.epoch;
                    let reason = Reason::OwnerFailed;
                    decisions.elect.push(ElectOwner { partition: id, expected_epoch, reason });
                }
            }
        }
    }

    /// Replaces owners that reach too few replicas to acknowledge appends, if the others can
    /// continue without them.
    pub(super) fn replace_isolated_owners(
        &mut self,
        input: ElectorInput,
        decisions: &mut Decisions,
    ) {
        let isolated = self.isolated_nodes(input);
        let Elector {
            cut_off, sessions, proposed, failed_replicas, preferred_owners, awaited, ..
        } = self;
        cut_off.retain(|id, (epoch, since)| {
            let Some(partition) = input.view.partition(*id) else { return false };
            // Remember the isolated owner until its successor serves.
            let Some(owner) = partition.owner() else { return true };
            if partition.epoch != *epoch {
                return awaited.contains(id);
            }
            // The owner may have reconnected and be about to report that.
            if !input.is_due(*since.get_or_insert(input.now)) {
                return true;
            }
            // A node that is isolated too would be no better as the owner.
            let is_isolated = |other| {
                isolated
                    .get(&other)
                    .is_some_and(|explained: &BTreeSet<_>| !explained.contains(&owner))
            };
            let live = |other: NodeId| {
                other != owner
                    && !is_isolated(other)
                    && !input.is_impaired(other)
                    && input.is_live(sessions, other)
                    && input.view.copy_fault(other, *id).is_none_or(ReplicaFault::may_promise)
            };
            if partition.can_go_on(live, true) && propose(proposed, *id, *epoch, input) {
                let run = Run { node: owner, incarnation: partition.incarnation };
                failed_replicas.insert((*id, run));
                preferred_owners.postpone(*id, input.now);
                let partition = *id;
                let expected_epoch = *epoch;
                let reason = Reason::OwnerFailed;
                decisions.elect.push(ElectOwner { partition, expected_epoch, reason });
            }
            true
        });
    }

    /// Returns the nodes that reach too few replicas of a partition that they own. Each comes with
    /// the nodes whose absence alone would explain all of its reports.
    fn isolated_nodes(&self, input: ElectorInput) -> BTreeMap<NodeId, BTreeSet<NodeId>> {
        let mut isolated: BTreeMap<NodeId, BTreeSet<NodeId>> = BTreeMap::new();
        for (id, (epoch, _)) in &self.cut_off {
            let found = input.view.partition(*id).filter(|partition| partition.epoch == *epoch);
            let Some((partition, owner)) = found.zip(epoch.node()) else { continue };
            let members = partition.descriptor.replica_set.iter().map(|(node, _)| *node);
            let there: BTreeSet<_> =
                members.filter(|node| input.is_live(&self.sessions, *node)).collect();
            let explained_by = match there.len().cmp(&partition.descriptor.ack_quorum.into()) {
                Ordering::Less => continue,
                Ordering::Equal => there,
                Ordering::Greater => BTreeSet::new(),
            };
            match isolated.entry(owner) {
                Entry::Vacant(entry) => drop(entry.insert(explained_by)),
                Entry::Occupied(mut entry) => {
                    entry.get_mut().retain(|node| explained_by.contains(node));
                }
            }
        }
        isolated
    }

    /// Records whether the owner of an epoch reaches enough replicas.
    pub(super) fn note_reach(&mut self, id: PartitionId, epoch: Epoch, does_reach: bool) {
        let known = self.cut_off.get(&id).map(|(known, _)| *known);
        if does_reach && known == Some(epoch) {
            self.cut_off.remove(&id);
        } else if !does_reach && known.is_none_or(|known| known < epoch) {
            self.cut_off.insert(id, (epoch, None));
        }
    }
}
