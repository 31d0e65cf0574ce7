//! Acts on what nodes tell by themselves: epochs that are ready, owners that cannot go on.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::collections::btree_map::{BTreeMap, Entry};

use super::{Decisions, Elector, Sight, propose};
use crate::controller::lease_table::Run;
use crate::state::{CopyFault, ElectOwner, Epoch, NodeId, PartitionId, Reason, Won};

impl Elector {
    /// Acts on what nodes told by themselves.
    pub(super) fn take_news(&mut self, sight: Sight, decisions: &mut Decisions) {
        let (proposed, view) = (&mut self.proposed, sight.view);
        self.ready.retain(|id, (epoch, incarnation)| {
            let Some(partition) = view.partition(*id) else { return false };
            let found = partition.epoch;
            if epoch.term() != found.term() || *epoch < found {
                return false;
            }
            if *epoch == found {
                let is_news = !partition.is_settled && partition.open_sets().len() > 1;
                if is_news && propose(proposed, *id, found, sight) {
                    decisions.settle.push((*id, found.term()));
                }
                return is_news;
            }
            // A run that is over owns nothing any more: recording it is refused, for ever.
            let winner = epoch.node().and_then(|node| view.node(node));
            if winner.is_some_and(|node| node.is_over(*incarnation)) {
                return false;
            }
            // A successor elected itself while no majority was there to do it (`PROTOCOL.md` 11).
            if epoch.ballot() > 0 && propose(proposed, *id, found, sight) {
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
            // Also of a successor that elected itself and is not recorded yet: it does not tell twice.
            let is_current = |found: Epoch| {
                found == *epoch
                    || epoch.ballot() > 0 && found.term() == epoch.term() && found < *epoch
            };
            let partition = view.partition(*id).filter(|partition| is_current(partition.epoch));
            let Some(partition) = partition else { return false };
            // A lone replica may have been meant to start from what another one has.
            let has_others =
                partition.descriptor.replica_set.len() > 1 || partition.open_sets().len() > 1;
            if has_others && propose(proposed, *id, partition.epoch, sight) {
                let (partition, expected_epoch) = (*id, partition.epoch);
                let reason = Reason::OwnerFailed;
                decisions.elect.push(ElectOwner { partition, expected_epoch, reason });
            }
            true
        });
        self.proposed.retain(|id, (epoch, _)| {
            view.partition(*id).is_some_and(|partition| partition.epoch == *epoch)
        });
    }

    /// Takes new terms from owners that reach too few copies to acknowledge anything, where the others can go on without them.
    pub(super) fn replace_who_is_cut_off(&mut self, sight: Sight, decisions: &mut Decisions) {
        let lonely = self.lonely_nodes(sight);
        let Elector { cut_off, seats, proposed, failed_copies, returns, awaited, .. } = self;
        cut_off.retain(|id, (epoch, since)| {
            let Some(partition) = sight.view.partition(*id) else { return false };
            // Until the next one serves it has to be known whom the others do not reach.
            let Some(owner) = partition.owner() else { return true };
            if partition.epoch != *epoch {
                return awaited.contains_key(id);
            }
            // It may reach them again, and be about to say so.
            if !sight.is_due(*since.get_or_insert(sight.now)) {
                return true;
            }
            // Where the nodes do not reach each other nobody is better off.
            let is_lonely = |other| {
                lonely
                    .get(&other)
                    .is_some_and(|explained: &BTreeSet<_>| !explained.contains(&owner))
            };
            let live = |other: NodeId| {
                other != owner
                    && !is_lonely(other)
                    && sight.is_live(seats, other)
                    && sight.view.copy_fault(other, *id).is_none_or(CopyFault::may_promise)
            };
            if partition.can_go_on(live, true) && propose(proposed, *id, *epoch, sight) {
                let run = Run { node: owner.0, incarnation: partition.incarnation };
                failed_copies.insert((*id, run));
                returns.postpone(*id, sight.now);
                let (partition, expected_epoch) = (*id, *epoch);
                let reason = Reason::OwnerFailed;
                decisions.elect.push(ElectOwner { partition, expected_epoch, reason });
            }
            true
        });
    }

    /// The nodes that own something and reach too few copies of it, each with those whose absence alone explains all of that.
    fn lonely_nodes(&self, sight: Sight) -> BTreeMap<NodeId, BTreeSet<NodeId>> {
        let mut lonely: BTreeMap<NodeId, BTreeSet<NodeId>> = BTreeMap::new();
        for (id, (epoch, _)) in &self.cut_off {
            let found = sight.view.partition(*id).filter(|partition| partition.epoch == *epoch);
            let Some((partition, owner)) = found.zip(epoch.node()) else { continue };
            let members = partition.descriptor.replica_set.iter().map(|(node, _)| *node);
            let there: BTreeSet<_> =
                members.filter(|node| sight.is_live(&self.seats, *node)).collect();
            let explained_by = match there.len().cmp(&partition.descriptor.ack_quorum.into()) {
                Ordering::Less => continue,
                Ordering::Equal => there,
                Ordering::Greater => BTreeSet::new(),
            };
            match lonely.entry(owner) {
                Entry::Vacant(entry) => drop(entry.insert(explained_by)),
                Entry::Occupied(mut entry) => {
                    entry.get_mut().retain(|node| explained_by.contains(node));
                }
            }
        }
        lonely
    }

    /// Takes note whether the owner of an epoch reaches enough copies.
    pub(super) fn note_reach(&mut self, id: PartitionId, epoch: Epoch, does_reach: bool) {
        let known = self.cut_off.get(&id).map(|(known, _)| *known);
        if does_reach && known == Some(epoch) {
            self.cut_off.remove(&id);
        } else if !does_reach && known.is_none_or(|known| known < epoch) {
            self.cut_off.insert(id, (epoch, None));
        }
    }
}
