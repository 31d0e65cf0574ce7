//! Decides the next step for each partition in one pass of the reconciler. It takes the first
//! that applies:
//!
//! 1. If the set cannot reach `w`, it falls back: to the set before an unsettled change, to
//!    the healthy members if `--min-replicas` allows that, or to a set with a replacement. Members
//!    that are left out stay learners, so they keep their records and return by themselves.
//! 2. It cancels a change that waits for a failed node: a replacement at once, and any other after
//!    `replicas.replace`.
//! 3. It adds or drops members, and corrects `w`. It drops none while a member's node reports
//!    damage.
//! 4. It replaces a member that is being emptied, shares a host, has a new directory, or has been
//!    offline for `replicas.replace`. A missing replica that no other node can take leaves and
//!    rejoins.

use std::collections::{BTreeMap, BTreeSet};

use palisade_engine::id::{NodeId, StorageId};
use palisade_sidecar_metadata::state::{
    Duty, OPEN_SETS_MAX, Partition, PartitionId, ReplicaFault, ReplicaSet, Replication, SetStep,
    Stream, View,
};

use super::arrivals::Arrivals;
use super::targets::Targets;
use crate::controller::input::{ElectorInput, NodeSession};

/// A set that cannot reach its declared size grows only if it gets this many members. A pair would
/// stop at the failure of either.
const PARTIAL_REPLICAS_MIN: usize = 3;

type Member = (NodeId, StorageId);

pub(super) enum Action {
    /// Replaces one member. If both nodes are the same, this cancels a change in progress, and
    /// otherwise takes each member's current directory.
    Move {
        from: NodeId,
        to: NodeId,
    },
    Change(SetStep),
}

pub(super) struct Planner<'a> {
    input: ElectorInput<'a>,
    view: &'a View,
    sessions: &'a BTreeMap<NodeId, NodeSession>,
    leaving: BTreeSet<NodeId>,
    given_up: BTreeSet<(NodeId, PartitionId)>,
    /// The storages about which nothing is wrong. Most partitions have only such members.
    sound: BTreeSet<Member>,
    /// The host of each node that is not alone on it.
    shared_hosts: BTreeMap<NodeId, &'a str>,
    targets: Targets<'a>,
}

impl<'a> Planner<'a> {
    pub(super) fn new(
        input: ElectorInput<'a>,
        sessions: &'a BTreeMap<NodeId, NodeSession>,
        leaving: BTreeSet<NodeId>,
        given_up: BTreeSet<(NodeId, PartitionId)>,
        arrivals: &'a mut Arrivals,
    ) -> Planner<'a> {
        let ElectorInput { view, conditions, .. } = input;
        let works = |node| input.is_live(sessions, node) && !input.is_impaired(node);
        let working = || view.lasting_nodes().filter(|node| works(node.id));
        let unreached = conditions.broken_links.iter().map(|(_, to)| *to);
        let suspect: BTreeSet<_> =
            view.failed_copies().map(|(node, ..)| node).chain(unreached).collect();
        let sound = working()
            .filter(|it| !suspect.contains(&it.id))
            .map(|it| (it.id, it.storage))
            .collect();
        let eligible = working()
            .filter(|it| it.duty == Duty::Serving && !conditions.short_of_space.contains(&it.id))
            .filter(|it| !leaving.contains(&it.id));
        let mut targets = Targets::new(input, arrivals, eligible.map(|node| node.id));
        for (id, _, partition) in view.partitions().filter(|(_, _, it)| it.joining.is_some()) {
            // A change that waits for a node must not hold up the others.
            if partition.owner().is_some_and(works) && awaited(partition).into_iter().all(works) {
                targets.count(id, learners(partition), false);
            }
        }
        Planner {
            input,
            view,
            sessions,
            leaving,
            given_up,
            sound,
            shared_hosts: shared_hosts(view),
            targets,
        }
    }

    pub(super) fn plan(
        &mut self,
        id: PartitionId,
        stream: &Stream,
        partition: &Partition,
    ) -> Option<Action> {
        let members = &partition.descriptor.replica_set;
        let wanted = self.view.replication(id, stream);
        let suspects = || members.iter().filter(|member| !self.sound.contains(member));
        let has_quorum =
            members.len() - suspects().count() >= partition.descriptor.ack_quorum.into();
        if partition.must_ask.is_some() {
            return None;
        }
        if !has_quorum && let Some(set) = wanted.and_then(|it| self.fallback(id, partition, it)) {
            self.targets.count(
                id,
                set.0.iter().map(|it| it.0).filter(|it| !partition.has_replica(*it)),
                true,
            );
            return Some(Action::Change(SetStep::FallBack(set)));
        }
        if partition.joining.is_some() {
            return self.obstacle(id, partition).map(|node| Action::Move { from: node, to: node });
        }
        let shape = (members.len(), partition.descriptor.ack_quorum);
        let reshaped = wanted.filter(|it| (it.replicas.into(), it.ack_quorum) != shape);
        if !self.targets.has_capacity()
            || (reshaped.is_none()
                && suspects().all(|it| self.view.is_present(*it))
                && self.misplaced(id, members).next().is_none())
        {
            return None;
        }
        // Only an owner can catch a learner up.
        partition.owner().filter(|owner| self.input.is_live(self.sessions, *owner))?;
        // Without a seal quorum, the new term would depose the owner and elect no other.
        let up = members.iter().filter(|it| !self.input.is_lost(self.sessions, it.0)).count();
        if up + usize::from(partition.descriptor.ack_quorum) <= members.len() {
            return None;
        }
        let is_possible = |nodes: &[NodeId]| {
            self.view.check_target(id, nodes).is_ok_and(|set| {
                self.needed_in_vain(id, partition, &set).is_none() && partition.open_sets() != [set]
            })
        };
        let resized = reshaped.and_then(|it| self.resized(id, partition, it.replicas.into()));
        let (nodes, action) = match resized.filter(|nodes| is_possible(nodes)) {
            Some(nodes) => (nodes.clone(), Action::Change(SetStep::Target(nodes))),
            None => self
                .next_move(id, partition)
                .or_else(|| self.without_missing(id, partition))
                .filter(|(nodes, _)| is_possible(nodes))?,
        };
        self.targets.count(
            id,
            nodes.into_iter().filter(|node| !partition.has_replica(*node)),
            true,
        );
        Some(action)
    }

    /// Returns whether a member is known to be unable to acknowledge.
    fn has_failed(&self, id: PartitionId, member: Member) -> bool {
        !self.view.is_present(member) || self.input.is_unable(self.sessions, member.0, id)
    }

    /// Returns a set that can serve in place of one that cannot acknowledge.
    fn fallback(
        &self,
        id: PartitionId,
        partition: &Partition,
        wanted: Replication,
    ) -> Option<ReplicaSet> {
        let members = &partition.descriptor.replica_set;
        let ack_quorum = partition.descriptor.ack_quorum;
        let owner =
            members.iter().find(|it| partition.owner() == Some(it.0) && !self.has_failed(id, **it));
        let is_cut_off = |node| {
            owner.is_some_and(|owner| self.input.conditions.broken_links.contains(&(owner.0, node)))
        };
        let has_failed = |it: &Member| self.has_failed(id, *it) || is_cut_off(it.0);
        if members.iter().filter(|it| !has_failed(it)).count() >= ack_quorum.into() {
            return None;
        }
        let is_live = |it: &Member| self.input.is_live(self.sessions, it.0);
        let is_healthy = |it: &&Member| is_live(it) && !has_failed(it);
        // A full disk keeps a reserve for promises.
        let responds = |node| {
            !self.input.is_impaired(node) || self.input.conditions.short_of_space.contains(&node)
        };
        let can_promise = |it: &&Member| {
            is_live(it)
                && self.view.is_present(**it)
                && responds(it.0)
                && self.view.copy_fault(it.0, id).is_none_or(ReplicaFault::may_promise)
        };
        let can_seal = |(set, quorum): &ReplicaSet| {
            set.iter().filter(can_promise).count() + usize::from(*quorum) > set.len()
        };
        let can_acknowledge = |(set, quorum): &ReplicaSet| {
            set.iter().filter(is_healthy).count() >= usize::from(*quorum)
        };
        let open = partition.open_sets();
        if !open.iter().all(can_seal) {
            return None;
        }
        // The set from before a change that has not settled.
        let earlier = open.iter().rev().find(|set| can_acknowledge(set));
        if earlier.is_some() || open.len() >= OPEN_SETS_MAX {
            return earlier.cloned();
        }
        let healthy: Vec<_> = members.iter().filter(is_healthy).copied().collect();
        let count = u8::try_from(healthy.len()).ok()?;
        if count >= wanted.min_replicas {
            return Some((healthy, count));
        }
        // Nobody can catch a learner up, so the replacement becomes a member at once.
        let is_stuck = owner.is_none() || open.len() > 1;
        let (nodes, _) =
            self.next_move(id, partition).filter(|_| is_stuck && self.targets.has_capacity())?;
        let replaced =
            nodes.iter().filter_map(|node| Some((*node, self.view.node(*node)?.storage)));
        Some((replaced.collect(), ack_quorum.max(wanted.min_replicas))).filter(can_acknowledge)
    }

    /// Returns whether a replica is no longer expected to return.
    fn is_given_up(&self, id: PartitionId, node: NodeId) -> bool {
        self.given_up.contains(&(node, id))
            || (self.leaving.contains(&node) && self.view.node(node).is_none_or(|it| it.gone))
    }

    /// Returns a replica that was given up, if `target` needs it as a learner or for its quorum.
    fn needed_in_vain(
        &self,
        id: PartitionId,
        partition: &Partition,
        (target, ack_quorum): &ReplicaSet,
    ) -> Option<NodeId> {
        let mut given_up = target.iter().filter(|it| self.is_given_up(id, it.0));
        let lacks_quorum = target.len() - given_up.clone().count() < usize::from(*ack_quorum);
        given_up
            .find(|it| lacks_quorum || !partition.descriptor.replica_set.contains(it))
            .map(|it| it.0)
    }

    /// Returns a node for which a change in progress should wait no longer.
    fn obstacle(&self, id: PartitionId, partition: &Partition) -> Option<NodeId> {
        let is_gone = |node: &NodeId| self.view.node(*node).is_none_or(|node| node.gone);
        let is_unfit = |node: &NodeId| {
            is_gone(node)
                || self.input.is_impaired(*node)
                || self.input.conditions.short_of_space.contains(node)
        };
        // The reconciler has chosen the target of such a move, and can choose another.
        let is_own_move = self
            .misplaced(id, &partition.descriptor.replica_set)
            .any(|node| partition.target().iter().all(|it| it.0 != node));
        let newcomers =
            learners(partition).filter(|node| is_gone(node) || !partition.has_replica(*node));
        let given_up = awaited(partition).into_iter().find(|it| self.is_given_up(id, *it));
        given_up
            .or_else(|| self.needed_in_vain(id, partition, partition.joining.as_ref()?))
            .or_else(|| newcomers.filter(|_| is_own_move).find(is_unfit))
    }

    /// Returns the members that are leaving or given up, or that share a host with an earlier one.
    fn misplaced(&self, id: PartitionId, members: &[Member]) -> impl Iterator<Item = NodeId> {
        let host = |member: &Member| self.shared_hosts.get(&member.0);
        let misplaced = members.iter().enumerate().filter(move |(index, member)| {
            self.leaving.contains(&member.0)
                || self.given_up.contains(&(member.0, id))
                || host(member)
                    .is_some_and(|own| members[..*index].iter().any(|it| host(it) == Some(own)))
        });
        misplaced.map(|(_, member)| member.0)
    }

    /// Replaces a misplaced member, or else lets a node's new directory replace its old one.
    fn next_move(&self, id: PartitionId, partition: &Partition) -> Option<(Vec<NodeId>, Action)> {
        let members = &partition.descriptor.replica_set;
        let moved = self.misplaced(id, members).find_map(|from| {
            let staying: Vec<_> = members.iter().map(|it| it.0).filter(|it| *it != from).collect();
            Some((from, self.targets.choose(id, &staying, Some(from))?))
        });
        let rejoins = |it: &&Member| {
            members.len() > 1
                && !self.view.is_present(**it)
                && !self.given_up.contains(&(it.0, id))
                && self.input.is_live(self.sessions, it.0)
        };
        let (from, to) = moved.or_else(|| members.iter().find(rejoins).map(|it| (it.0, it.0)))?;
        let nodes = members.iter().map(|it| if it.0 == from { to } else { it.0 });
        Some((nodes.collect(), Action::Move { from, to }))
    }

    /// Drops a missing replica that no other node can take. Its node then starts an empty one,
    /// which joins as the set grows again.
    fn without_missing(
        &self,
        id: PartitionId,
        partition: &Partition,
    ) -> Option<(Vec<NodeId>, Action)> {
        let is_missing = |node: &NodeId| {
            self.given_up.contains(&(*node, id))
                && self.view.copy_fault(*node, id) == Some(ReplicaFault::Missing)
        };
        let (missing, others): (Vec<_>, Vec<_>) =
            partition.descriptor.replica_set.iter().map(|it| it.0).partition(is_missing);
        (!missing.is_empty()).then(|| (others.clone(), Action::Change(SetStep::Target(others))))
    }

    /// Adds or drops members until there are `replicas`.
    fn resized(
        &self,
        id: PartitionId,
        partition: &Partition,
        replicas: usize,
    ) -> Option<Vec<NodeId>> {
        let mut members = partition.descriptor.replica_set.clone();
        // Another replica may have the only intact copy of the damaged records.
        let is_damaged = |it: &Member| self.input.conditions.damaged.contains(&it.0);
        if members.len() > replicas && members.iter().any(is_damaged) {
            return None;
        }
        while members.len() > replicas {
            let worst = *members.iter().max_by_key(|member| {
                let others =
                    members.iter().filter(|it| it != member).map(|it| self.view.location(it.0));
                let crowding = self.view.location(member.0).crowding(others).unwrap_or(usize::MAX);
                let is_unfit = (self.has_failed(id, **member), self.leaving.contains(&member.0));
                (
                    is_unfit,
                    crowding,
                    partition.owner() != Some(member.0),
                    self.view.replica_count(member.0),
                )
            })?;
            members.retain(|member| *member != worst);
        }
        let mut nodes: Vec<_> = members.iter().map(|(node, _)| *node).collect();
        while nodes.len() < replicas
            && let Some(node) = self.targets.choose(id, &nodes, None)
        {
            nodes.push(node);
        }
        // A change without learners waits for every member.
        let can_finish =
            nodes.len() > members.len() || !members.iter().any(|it| self.has_failed(id, *it));
        (can_finish && nodes.len() >= replicas.min(PARTIAL_REPLICAS_MIN)).then_some(nodes)
    }
}

fn shared_hosts(view: &View) -> BTreeMap<NodeId, &str> {
    let mut seen = BTreeMap::new();
    let mut shared = BTreeMap::new();
    for node in view.nodes() {
        if let Some(host) = view.host(node.id).filter(|host| !host.is_empty())
            && let Some(other) = seen.insert(host, node.id)
        {
            shared.extend([(other, host), (node.id, host)]);
        }
    }
    shared
}

/// A member that rejoins with a new directory is also a learner.
fn learners(partition: &Partition) -> impl Iterator<Item = NodeId> {
    let members = &partition.descriptor.replica_set;
    partition.target().iter().filter(|it| !members.contains(it)).map(|(node, _)| *node)
}

/// Returns the learners of a change, or every member of its target if it has none.
fn awaited(partition: &Partition) -> Vec<NodeId> {
    match learners(partition).next() {
        Some(_) => learners(partition).collect(),
        None => partition.target().iter().map(|(node, _)| *node).collect(),
    }
}
