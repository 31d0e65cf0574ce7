//! Brings every partition to the replica set that its stream declares, a few at a time.
//!
//! The metadata holds the target of each change, so any leader can continue it.

mod arrivals;
mod planner;
mod targets;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{
    Duty, Moved, Node, PartitionId, ReplicaFault, SetChange, View,
};

use self::arrivals::Arrivals;
use self::planner::{Action, Planner};
use super::clock_reading::Reading;
use super::input::{ElectorInput, NodeSession};
use crate::member::{Fault, offline_replicas};

/// The most changes of one pass. They must fit into a command of 256 KiB.
const CHANGES_MAX: usize = 512;
/// A pass visits every partition, so passes are further apart for each of this many.
const PARTITIONS_PER_INTERVAL: u64 = 50_000;

#[derive(Debug, Default)]
pub(crate) struct Reconciler {
    last_pass: Option<Reading>,
    /// The version of each gone node's record, and when this leader first saw it.
    gone_since: BTreeMap<NodeId, (u64, Reading)>,
    /// When this leader first saw each replica that is missing or stopped, or cannot be opened.
    offline_since: BTreeMap<(NodeId, PartitionId), Reading>,
    /// Since when each impaired node has been so without a break.
    impaired_since: BTreeMap<NodeId, Reading>,
    arrivals: Arrivals,
    /// The changes of the last pass that need metadata layout 8.
    changes: Vec<SetChange>,
}

impl Reconciler {
    /// Runs a pass if one is due, and returns its moves.
    pub(crate) fn look(
        &mut self,
        input: ElectorInput,
        sessions: &BTreeMap<NodeId, NodeSession>,
    ) -> Vec<Moved> {
        let intervals = 1 + input.view.partition_count() / PARTITIONS_PER_INTERVAL;
        let pause = input.rules.retry * u32::try_from(intervals).expect("partitions are bounded");
        if self.last_pass.is_some_and(|last| input.now.since(last) <= pause) {
            return Vec::new();
        }
        self.last_pass = Some(input.now);
        self.changes.clear();
        let leaving = self.leaving(input);
        let given_up = self.given_up(input, sessions);
        let mut planner = Planner::new(input, sessions, leaving, given_up, &mut self.arrivals);
        let mut moves = Vec::new();
        let planned = input.view.partitions().filter_map(|(id, stream, partition)| {
            Some((id, partition.epoch, planner.plan(id, stream, partition)?))
        });
        for (partition, expected_epoch, action) in planned.take(CHANGES_MAX) {
            match action {
                Action::Move { from, to } => {
                    moves.push(Moved { partition, expected_epoch, from, to })
                }
                Action::Change(step) => {
                    self.changes.push(SetChange { partition, expected_epoch, step })
                }
            }
        }
        moves
    }

    pub(crate) fn take_changes(&mut self) -> Vec<SetChange> {
        std::mem::take(&mut self.changes)
    }

    /// Returns the nodes that should hold no replicas: they are being emptied, or have been gone or
    /// kept crashing for too long.
    fn leaving(&mut self, input: ElectorInput) -> BTreeSet<NodeId> {
        let ElectorInput { view, now, conditions, rules, .. } = input;
        self.gone_since
            .retain(|id, (version, _)| view.node(*id).is_some_and(|it| it.version == *version));
        for node in view.lasting_nodes().filter(|node| node.gone) {
            self.gone_since.entry(node.id).or_insert((node.version, now));
        }
        let delay = replace_delay(view);
        let outage_of = |id: &NodeId| conditions.outages.get(id).copied().unwrap_or_default();
        // A node that is gone only for want of a leader gets time to register with this one. Such
        // a node still reports to every voter, so one that does not gets hardly any time.
        let overdue = self.gone_since.iter().filter(|(id, (_, since))| {
            let gone_for = now.since(*since);
            let outage = outage_of(id);
            let grace = if outage.is_unheard { rules.retry } else { rules.begin };
            gone_for >= delay || (gone_for >= grace && outage.down_for >= delay)
        });
        let is_common =
            || outage(view, &|it| it.gone || outage_of(&it.id).keeps_crashing()).is_some();
        let crashing = conditions.outages.iter().filter(|(_, outage)| {
            outage.keeps_crashing() && outage.crashing_for >= delay && !is_common()
        });
        let emptying = view.nodes().filter(|node| node.duty == Duty::Emptying).map(|node| node.id);
        overdue.map(|(id, _)| *id).chain(crashing.map(|(id, _)| *id)).chain(emptying).collect()
    }

    /// Returns the replicas and learners on nodes that have been unreachable or unable to write for
    /// too long. If many nodes are, the cause is probably one that a rebuild would make worse.
    fn on_impaired_nodes(&mut self, input: ElectorInput) -> Vec<(NodeId, PartitionId)> {
        let ElectorInput { view, now, conditions, .. } = input;
        let since = |node: &NodeId| (*node, self.impaired_since.get(node).copied().unwrap_or(now));
        self.impaired_since = conditions.impaired.iter().map(since).collect();
        if conditions.impaired.is_empty()
            || outage(view, &|node| node.gone || input.is_impaired(node.id)).is_some()
        {
            return Vec::new();
        }
        let delay = replace_delay(view);
        let mut replicas = Vec::new();
        for (&node, &since) in &self.impaired_since {
            if duration_of(Fault::Impaired(node), since, input) < delay {
                continue;
            }
            let held = view.partitions().filter(|(_, _, partition)| {
                partition.has_replica(node) || partition.target().iter().any(|it| it.0 == node)
            });
            replicas.extend(held.map(|(id, ..)| (node, id)));
        }
        replicas.retain(|&(node, id)| view.copy_fault(node, id) != Some(ReplicaFault::Halted));
        replicas
    }

    /// Returns the replicas that have been offline for too long, and whose partition is intact
    /// without them. A halted replica is left to the operator.
    fn given_up(
        &mut self,
        input: ElectorInput,
        sessions: &BTreeMap<NodeId, NodeSession>,
    ) -> BTreeSet<(NodeId, PartitionId)> {
        let ElectorInput { view, now, conditions, .. } = input;
        let impaired = self.on_impaired_nodes(input);
        let since = |key| (key, self.offline_since.get(&key).copied().unwrap_or(now));
        self.offline_since = offline_replicas(view).map(since).collect();
        let is_dispensable = |&(node, id): &(NodeId, PartitionId)| {
            let Some(partition) = view.partition(id) else { return false };
            // A damaged replica is being repaired, and may have records that another one has lost.
            let is_intact = |member: &(NodeId, _)| {
                !conditions.damaged.contains(&member.0)
                    && (member.0 == node
                        || (view.is_present(*member) && !input.is_unable(sessions, member.0, id)))
            };
            partition.owner() != Some(node)
                && partition.descriptor.replica_set.iter().all(is_intact)
        };
        let delay = replace_delay(view);
        let overdue = self.offline_since.iter().filter(|&(&(node, id), &since)| {
            duration_of(Fault::Offline(node, id), since, input) >= delay
        });
        overdue.map(|(key, _)| *key).chain(impaired).filter(is_dispensable).collect()
    }
}

/// Returns how long a fault has lasted, which this leader has seen without a break from `since`.
fn duration_of(fault: Fault, since: Reading, input: ElectorInput) -> Duration {
    input.now.since(since).max(input.conditions.fault_times.total(fault))
}

/// Returns the numbers of hosts with a gone node and of all hosts, if several and at least a third
/// are affected. They will probably return, and rebuilding them would overload the others.
pub(crate) fn mass_outage(view: &View) -> Option<(usize, usize)> {
    outage(view, &|node| node.gone)
}

fn outage(view: &View, has_failed: &dyn Fn(&Node) -> bool) -> Option<(usize, usize)> {
    let hosts = |counts: &dyn Fn(&Node) -> bool| {
        let named = view
            .lasting_nodes()
            .filter(|node| counts(node))
            .map(|node| view.host(node.id).filter(|host| !host.is_empty()).ok_or(node.id));
        named.collect::<BTreeSet<_>>().len()
    };
    let is_missing = |node: &Node| has_failed(node) && view.replica_count(node.id) > 0;
    let gone = hosts(&is_missing);
    let all = hosts(&|node| !node.gone || is_missing(node));
    (gone > 1 && gone * 3 >= all).then_some((gone, all))
}

fn replace_delay(view: &View) -> Duration {
    let may_replace = view.is_reconciled() && mass_outage(view).is_none();
    view.replicas_replace_after().filter(|_| may_replace).unwrap_or(Duration::MAX)
}
