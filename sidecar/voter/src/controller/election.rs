//! The election for one term: which replicas to ask, what they answered, and which one wins.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use palisade_engine::cluster::seal::Answer;
use palisade_engine::cluster::{LogPoint, seal};
use palisade_engine::id::{NodeId, StorageId};
use palisade_engine::{Epoch, cluster};
use palisade_sidecar_metadata::state::{
    Duty, Partition, PartitionId, Reason, ReplicaSet, View, Won, name,
};

use super::clock_reading::Reading;
use super::input::{ElectorInput, NodeSession};
use super::retry_table::RetryTable;

/// The state of the election for one term.
#[derive(Clone, Debug)]
pub(crate) struct Election {
    pub(crate) term: u32,
    pub(crate) since: Reading,
    /// The epoch of the last owner.
    pub(crate) last_owned: Option<Epoch>,
    /// The time from which the last owner's lease no longer covers the partition.
    pub(crate) revoked: Reading,
    pub(crate) asked: RetryTable,
    pub(crate) answers: Vec<Answer>,
    /// The nodes that cannot promise at present. They are asked again.
    pub(crate) unable: BTreeSet<NodeId>,
    /// When a replica first reported a higher promise. Either a successor elected itself, or an
    /// older lineage had more terms.
    pub(crate) refused: Option<Reading>,
    /// Whether too few replicas can promise at present.
    pub(crate) is_stranded: bool,
}

impl Election {
    pub(crate) fn new(term: u32, last_owned: Option<Epoch>, now: Reading) -> Election {
        Election {
            term,
            since: now,
            last_owned,
            revoked: now,
            asked: RetryTable::default(),
            answers: Vec::new(),
            unable: BTreeSet::new(),
            refused: None,
            is_stranded: false,
        }
    }

    /// Returns whether to wait for a planned handover. The old owner first completes the appends
    /// that it has admitted, and a promise would abort them.
    pub(crate) fn waits_for_release(
        &self,
        partition: &Partition,
        sessions: &BTreeMap<NodeId, NodeSession>,
        input: ElectorInput,
    ) -> bool {
        let reason = partition.history.back().map(|last| &last.reason);
        let is_planned = matches!(
            reason,
            Some(Reason::Requested | Reason::Drained | Reason::ReplicasChanged | Reason::Returned)
        );
        let is_online =
            partition.deposed.is_some_and(|before| input.is_live(sessions, before.node));
        let is_in_time = input.now.since(self.since) <= input.rules.drain;
        is_planned && is_online && is_in_time
    }

    /// Returns whether a first term should wait briefly for its preferred owner, which may have
    /// just registered and still be opening its engine. Faster members would otherwise own the
    /// whole of a new stream.
    pub(crate) fn waits_for_first_owner(
        &self,
        partition: &Partition,
        sessions: &BTreeMap<NodeId, NodeSession>,
        input: ElectorInput,
    ) -> bool {
        let is_awaited = |node: NodeId| {
            !self.has_promised(node)
                && !self.unable.contains(&node)
                && !input.is_lost(sessions, node)
        };
        partition.descriptor.seal_sets.is_empty()
            && input.now.since(self.since) <= input.rules.drain
            && partition.preferred_owner().is_some_and(is_awaited)
    }

    /// Returns the new owner's starting point once enough replicas have promised. The first term
    /// has nothing to seal, and starts with an empty log as soon as `ack_quorum` replicas exist.
    pub(crate) fn decide(&self, partition: &Partition) -> Option<LogPoint> {
        let descriptor = &partition.descriptor;
        if descriptor.seal_sets.is_empty() {
            let enough = usize::from(descriptor.ack_quorum);
            return (self.answers.len() >= enough).then(LogPoint::default);
        }
        let sets: Vec<_> = descriptor.seal_sets.iter().map(set_of).collect();
        seal::decide(&sets, &self.answers)
    }

    /// Returns the nodes whose promises are missing and that can be asked now. `cut_off` is a
    /// node that the others cannot reach. No replica could fetch records that only it has, so it
    /// is left out as long as the others suffice.
    pub(crate) fn nodes_to_ask(
        &self,
        partition: &Partition,
        cut_off: Option<NodeId>,
        sessions: &BTreeMap<NodeId, NodeSession>,
        input: ElectorInput,
    ) -> Vec<NodeId> {
        let can_promise = |node: NodeId| {
            Some(node) != cut_off && input.is_live(sessions, node) && !self.unable.contains(&node)
        };
        let is_early = input.now.since(self.since) <= input.rules.drain;
        let can_do_without = cut_off.is_some()
            && (self.decide(partition).is_some()
                || is_early && partition.can_go_on(can_promise, true));
        let is_to_ask = |node: &NodeId| {
            !(can_do_without && Some(*node) == cut_off)
                && input.is_live(sessions, *node)
                && !self.has_promised(*node)
                && self.asked.is_due(*node, input)
        };
        // A node with a new directory cannot answer for the storage that the replica set names.
        let present = storages(partition).filter(|member| input.view.is_present(*member));
        let present: BTreeSet<NodeId> = present.map(|(node, _)| node).collect();
        present.into_iter().filter(is_to_ask).collect()
    }

    pub(crate) fn has_promised(&self, node: NodeId) -> bool {
        self.answers.iter().any(|answer| answer.member.node == node)
    }

    /// Returns whether the last owner can no longer serve under a lease: it never relied on one,
    /// its incarnation has ended, or the lease has expired.
    pub(crate) fn is_lease_over(&self, partition: &Partition, input: ElectorInput) -> bool {
        let Some(before) = partition.awaited_lease() else { return true };
        input.view.node(before.node).is_none_or(|node| node.is_over(before.incarnation))
            || input.now.since(self.revoked) > input.rules.lease_over
    }
}

/// Returns the epoch of the last owner, if the history still has it.
pub(crate) fn last_owned(partition: &Partition) -> Option<Epoch> {
    let mut epochs = partition.history.iter().rev().map(|election| election.epoch);
    epochs.find(|epoch| epoch.node().is_some())
}

/// Returns the distinct nodes whose promises the term needs.
pub(crate) fn members(partition: &Partition) -> BTreeSet<NodeId> {
    storages(partition).map(|(node, _)| node).collect()
}

/// Returns the members of the term's replica set and of the sets that it must seal.
fn storages(partition: &Partition) -> impl Iterator<Item = (NodeId, StorageId)> {
    let descriptor = &partition.descriptor;
    let sealed = descriptor.seal_sets.iter().flat_map(|(set, _)| set);
    sealed.chain(&descriptor.replica_set).copied()
}

/// Chooses the owner from the term's replica set. It prefers, in this order, a node that was
/// requested, has not failed before, is not drained, already has the records, is the preferred
/// owner, and owns the fewest partitions.
///
/// `able` returns `None` if a node is not eligible, and otherwise whether it has failed before.
pub(crate) fn choose(
    partition: &Partition,
    start: LogPoint,
    election: &Election,
    able: impl Fn(NodeId) -> Option<bool>,
    wins: &BTreeMap<NodeId, usize>,
    view: &View,
) -> Option<NodeId> {
    let has_start = |node: &NodeId| {
        let mut answers = election.answers.iter();
        answers.any(|answer| answer.member.node == *node && answer.last == start)
    };
    let is_serving =
        |node: &NodeId| view.node(*node).is_some_and(|node| node.duty == Duty::Serving);
    let members =
        partition.descriptor.replica_set.iter().filter(|member| view.is_present(**member));
    let members = members.map(|(node, _)| *node).enumerate();
    let able = members.filter_map(|(place, node)| Some((place, node, able(node)?)));
    let best = able.max_by_key(|(place, node, has_failed)| {
        let load = view.owned_count(*node) + wins.get(node).copied().unwrap_or(0);
        let is_wanted = partition.wanted == Some(*node);
        let is_preferred = partition.preferred_owner() == Some(*node);
        let is_fit = (!has_failed, is_serving(node), has_start(node));
        (is_wanted, is_fit, is_preferred, Reverse((load, *place)))
    });
    best.map(|(_, node, _)| node)
}

pub(crate) fn won(
    id: PartitionId,
    partition: &Partition,
    election: &Election,
    winner: NodeId,
    start: LogPoint,
    view: &View,
) -> Won {
    let name_of = |answer: &Answer| view.node_name(answer.member.node);
    let said = |answer: &Answer| format!("{} {}", name_of(answer), answer.last);
    let answers: Vec<_> = election.answers.iter().map(said).collect();
    let of = partition.descriptor.replica_set.len();
    let quorum = partition.descriptor.ack_quorum;
    Won {
        partition: id,
        epoch: Epoch::named(partition.descriptor.term, winner),
        incarnation: view.node(winner).map_or(0, |node| node.incarnation),
        start: (!partition.descriptor.seal_sets.is_empty()).then_some(start),
        // Shorten it to the stored length now, because hundreds of owners share one entry.
        evidence: name::shorten(&format!(
            "from {start}; promised: {}; set of {of}, quorum {quorum}",
            answers.join(", ")
        )),
    }
}

fn set_of((set, ack_quorum): &ReplicaSet) -> cluster::ReplicaSet {
    let members = set.iter().map(|&(node, storage)| cluster::Member { node, storage });
    cluster::ReplicaSet { members: members.collect(), ack_quorum: *ack_quorum }
}
