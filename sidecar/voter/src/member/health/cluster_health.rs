//! Derives the state of each replica from the metadata and the nodes' reports. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use palisade_engine::Epoch;
use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{Duty, Node, Partition, PartitionId, Stream, View};
use palisade_sidecar_metadata::status::{
    PolicyShape, ReplicaCopy, ReplicaState, ReplicaStatus, Tolerance,
};
use palisade_sidecar_metadata::wire::routes::OutOfSync;
use palisade_sidecar_metadata::wire::session::MetadataPoint;
use palisade_sidecar_metadata::wire::session::health::{
    DiskCondition, HealthReport, PartitionLag, PeerLag,
};

use super::fault_times::FaultTimes;
use super::outages::Outage;
use super::tolerance::Calculator;
use crate::controller::Conditions;

/// Lag of this duration counts as a fault. Shorter lag follows every election and every restart.
pub(super) const LASTING_LAG_MS: u64 = 4000;
/// For this long after an election, a replica that has acknowledged nothing is not reported as
/// behind.
const ELECTION_GRACE_MS: u64 = 2000;
/// Beyond this many single replicas, [`OutOfSync`] names their nodes.
const OUT_OF_SYNC_MAX: usize = 8192;

/// The health of the nodes and replicas at one instant.
#[derive(Debug)]
pub struct ClusterHealth {
    view: Arc<View>,
    /// The current reports of registered incarnations.
    reports: BTreeMap<NodeId, Arc<HealthReport>>,
    /// The current reports of incarnations that no leader has registered.
    restarted: BTreeMap<NodeId, Arc<HealthReport>>,
    /// The nodes that have not contacted this voter while it knows no leader.
    silent: BTreeSet<NodeId>,
    /// The silent nodes whose silence cannot be explained by this voter being isolated.
    down: BTreeSet<NodeId>,
    /// The nodes that keep their lease, but whose reports have stopped arriving.
    unreported: BTreeSet<NodeId>,
    /// For each node, the probes of it that have failed minus those that have succeeded.
    failed_probes: BTreeMap<NodeId, i32>,
    outages: BTreeMap<NodeId, Outage>,
    fault_times: Arc<FaultTimes>,
    /// The nodes that reach too few of the nodes that all others reach.
    cut_off: OnceLock<BTreeSet<NodeId>>,
    /// Whether any fault is known of a replica that the metadata considers in service.
    has_faults: bool,
}

#[expect(missing_docs, reason = "internal to the sidecar")]
impl ClusterHealth {
    /// Like [`PolicyShape::all`], but does not count replicas that are on a stalled disk or that
    /// their owner cannot reach.
    pub(crate) fn policies(
        &self,
        heard: Option<&BTreeMap<NodeId, u64>>,
    ) -> (Vec<PolicyShape>, Vec<PolicyShape>) {
        let serves = |id, partition: &Partition, node| self.is_replicating(id, partition, node);
        PolicyShape::count_by_state(self.view(), heard, serves, |node| self.has_restarted(node))
    }

    /// Starts from the metadata alone, without reports.
    pub fn new(view: Arc<View>) -> ClusterHealth {
        let (reports, restarted, silent, down, unreported, failed_probes) = Default::default();
        ClusterHealth {
            view,
            reports,
            restarted,
            silent,
            down,
            unreported,
            failed_probes,
            outages: BTreeMap::new(),
            fault_times: Arc::default(),
            cut_off: OnceLock::new(),
            has_faults: false,
        }
    }

    pub(super) fn note_report(&mut self, node: NodeId, report: Arc<HealthReport>) {
        self.has_faults |= report.disk_stalled_ms.is_some() || !report.lagging.is_empty();
        self.note_probes(&report);
        self.reports.insert(node, report);
    }

    pub(super) fn note_restarted(&mut self, node: NodeId, report: Arc<HealthReport>) {
        self.has_faults |= report.disk_stalled_ms.is_some();
        self.note_probes(&report);
        self.restarted.insert(node, report);
    }

    pub(super) fn note_outages(
        &mut self,
        outages: BTreeMap<NodeId, Outage>,
        fault_times: Arc<FaultTimes>,
    ) {
        self.outages = outages;
        self.fault_times = fault_times;
    }

    /// Shows the owners that have elected themselves. Only their own nodes can report them.
    pub(super) fn assume_successors(&mut self) {
        for (node, report) in self.reports.iter().filter(|it| !it.1.successions.is_empty()) {
            let view = Arc::make_mut(&mut self.view);
            let incarnation = view.node(*node).map_or(0, |node| node.incarnation);
            for succession in &report.successions {
                for &index in &succession.indexes {
                    let id = PartitionId { stream: succession.stream, index };
                    view.assume_successor(id, Epoch::from_packed(succession.epoch), incarnation);
                }
            }
        }
    }

    fn note_probes(&mut self, report: &HealthReport) {
        self.has_faults |= !report.unreached_by.is_empty();
        for (node, is_reached) in &report.probes {
            *self.failed_probes.entry(*node).or_default() += if *is_reached { -1 } else { 1 };
            self.has_faults |= !is_reached && self.view.node(*node).is_some_and(|it| !it.gone);
        }
    }

    pub(super) fn note_silent(&mut self, node: NodeId) {
        self.silent.insert(node);
    }

    pub(super) fn note_unreported(&mut self, node: NodeId) {
        self.unreported.insert(node);
    }

    pub(super) fn note_down(&mut self, node: NodeId) {
        self.silent.insert(node);
        self.down.insert(node);
        self.has_faults = true;
    }

    pub fn view(&self) -> &View {
        &self.view
    }

    /// Returns a node's latest report, whether its incarnation is registered or not.
    pub fn report(&self, node: NodeId) -> Option<&HealthReport> {
        self.reports.get(&node).or(self.restarted.get(&node)).map(Arc::as_ref)
    }

    /// Returns whether a node reports from an incarnation that no leader has registered, and that
    /// therefore owns nothing.
    pub(crate) fn has_restarted(&self, node: NodeId) -> bool {
        self.restarted.contains_key(&node)
    }

    pub fn is_silent(&self, node: NodeId) -> bool {
        self.silent.contains(&node)
    }

    pub(super) fn is_unreported(&self, node: NodeId) -> bool {
        self.unreported.contains(&node)
    }

    /// Returns whether a node is gone although the cluster still depends on it.
    pub fn is_missing(&self, node: &Node) -> bool {
        node.gone && self.is_needed(node)
    }

    pub(super) fn is_needed(&self, node: &Node) -> bool {
        node.duty == Duty::Serving || self.view.replica_count(node.id) > 0
    }

    pub fn is_stalled(&self, node: NodeId) -> bool {
        self.report(node).is_some_and(|report| report.disk_stalled_ms.is_some())
    }

    fn has_started(&self, node: NodeId) -> bool {
        self.unreported.contains(&node)
            || self.report(node).is_some_and(|report| !report.is_starting)
    }

    /// Returns whether a node runs, but most probes of it fail, or most of its links are broken.
    #[must_use]
    pub fn is_unreachable(&self, node: NodeId) -> bool {
        self.fails_probes(node) || self.cut_off().contains(&node)
    }

    pub(super) fn fails_probes(&self, node: NodeId) -> bool {
        self.failed_probes.get(&node) > Some(&0) && self.has_started(node)
    }

    /// Counts the links on which a probe fails in either direction. Only the neighbours' reports
    /// count, because the node's own may be too large to arrive. One broken link could be the fault
    /// of either end.
    fn cut_off(&self) -> &BTreeSet<NodeId> {
        self.cut_off.get_or_init(|| {
            let mut counts: BTreeMap<NodeId, (u32, u32)> = BTreeMap::new();
            let reports = self.reports.iter().chain(&self.restarted);
            for (_, report) in reports.filter(|it| !it.1.is_starting && !self.fails_probes(*it.0)) {
                for (node, is_reached) in &report.probes {
                    let (failed, all) = counts.entry(*node).or_default();
                    *failed += u32::from(!is_reached || report.unreached_by.contains(node));
                    *all += 1;
                }
            }
            counts.retain(|_, (failed, all)| *failed > 1 && *failed > *all / 2);
            counts.into_keys().filter(|node| self.has_started(*node)).collect()
        })
    }

    pub(super) fn outage(&self, node: NodeId) -> Outage {
        self.outages.get(&node).copied().unwrap_or_default()
    }

    /// Returns the progress of all rebuilds and moves that the owners report.
    pub fn copies(&self) -> Vec<ReplicaCopy> {
        let learners = self.reports.values().flat_map(|report| &report.learners);
        let ids: BTreeSet<_> = learners.map(|learner| learner.partition).collect();
        let partitions = ids.into_iter().filter_map(|id| Some((id, self.view.partition(id)?)));
        partitions.flat_map(|(id, partition)| self.copies_of(id, partition)).collect()
    }

    pub fn copies_of(&self, id: PartitionId, partition: &Partition) -> Vec<ReplicaCopy> {
        let owner = partition.owner().filter(|_| partition.joining.is_some());
        let learners =
            owner.and_then(|it| self.reports.get(&it)).into_iter().flat_map(|it| &it.learners);
        let copies = learners.filter(|learner| learner.partition == id).filter_map(|learner| {
            let partition = format!("{}/{}", self.view.stream(id.stream)?.name, id.index);
            let node = self.view.node_name(learner.node);
            Some(ReplicaCopy::new(partition, node, learner.copied_records, learner.total_records))
        });
        copies.collect()
    }

    /// Returns the pairs of running nodes whose first cannot reach the second.
    pub(super) fn broken_links(&self) -> impl Iterator<Item = (NodeId, NodeId)> {
        let links = self.reports.iter().chain(&self.restarted).flat_map(|(from, report)| {
            report.probes.iter().filter(|(_, is_reached)| !**is_reached).map(|(to, _)| (*from, *to))
        });
        links.filter(|(_, to)| self.has_started(*to))
    }

    /// A node is impaired if a write takes longer than `unresponsive`.
    pub(super) fn impaired(&self, unresponsive: Duration) -> BTreeSet<NodeId> {
        let unwritable = self.reports.iter().filter(|(_, report)| !report.can_write(unresponsive));
        let unreachable = self.failed_probes.keys().filter(|node| self.is_unreachable(**node));
        unwritable.map(|(node, _)| node).chain(unreachable).copied().collect()
    }

    pub(crate) fn conditions(&self, unresponsive: Duration) -> Conditions {
        let nodes = |is: &dyn Fn(&HealthReport) -> bool| {
            self.reports.iter().filter(|(_, report)| is(report)).map(|(node, _)| *node).collect()
        };
        Conditions {
            impaired: self.impaired(unresponsive),
            unreachable_by_clients: nodes(&|it| it.is_client_port_blocked),
            outages: self.outages.clone(),
            fault_times: Arc::clone(&self.fault_times),
            short_of_space: nodes(&|it| it.disk != DiskCondition::Good),
            capacity: self
                .reports
                .iter()
                .filter_map(|(node, it)| Some((*node, it.disk_usage.clone()?)))
                .collect(),
            damaged: nodes(&|it| it.findings.iter().any(|it| it.code == "records_damaged")),
            broken_links: self.broken_links().collect(),
        }
    }

    /// Returns the owners' reports of replicas that are not in sync.
    pub(super) fn peer_lags(&self) -> impl Iterator<Item = &PeerLag> {
        self.reports.values().flat_map(|report| &report.lagging)
    }

    fn peer_lag(&self, partition: &Partition, node: NodeId) -> Option<&PeerLag> {
        self.reports.get(&partition.owner()?)?.lagging.iter().find(|peer| peer.node == node)
    }

    fn lag(&self, id: PartitionId, partition: &Partition, node: NodeId) -> Option<&PartitionLag> {
        self.peer_lag(partition, node)?.listed.iter().find(|lag| lag.partition == id)
    }

    /// Returns whether a node's report covers all the grants that the metadata has for it.
    fn has_reported(&self, node: NodeId) -> bool {
        let known = self.reports.get(&node).zip(self.view.node(node));
        known.is_some_and(|(report, node)| {
            report.applied >= MetadataPoint { lineage: self.view.lineage, index: node.grants_index }
        })
    }

    /// The state of the replica of a partition on `node`.
    pub(crate) fn state(
        &self,
        id: PartitionId,
        partition: &Partition,
        node: NodeId,
    ) -> ReplicaState {
        if self.view.copy_fault(node, id).is_some() {
            return ReplicaState::Failed;
        }
        if let Some(state) = self.state_of_all(node) {
            return state;
        }
        let is_known = || {
            self.reports.contains_key(&node)
                && partition.owner().is_some_and(|owner| self.has_reported(owner))
                && self.peer_lag(partition, node).is_none_or(|peer| peer.unlisted() == 0)
        };
        match self.lag(id, partition, node) {
            Some(lag) if is_starting(lag) => ReplicaState::Unknown,
            Some(lag) if lag.is_reached => ReplicaState::Behind,
            Some(_) => ReplicaState::Unreachable,
            None if is_known() => ReplicaState::InSync,
            None => ReplicaState::Unknown,
        }
    }

    /// Returns the state of all replicas on a node that has a fault.
    fn state_of_all(&self, id: NodeId) -> Option<ReplicaState> {
        let is_open = self.view.node(id).is_some_and(|it| !it.gone && it.opened == it.incarnation);
        if !is_open || self.down.contains(&id) {
            return Some(ReplicaState::NodeAway);
        }
        if self.is_stalled(id) {
            return Some(ReplicaState::DiskStalled);
        }
        self.is_unreachable(id).then_some(ReplicaState::Unreachable)
    }

    /// Sums up the replicas whose [state](Self::state) shows a fault or a lag.
    pub(crate) fn out_of_sync(&self) -> OutOfSync {
        let mut out = OutOfSync::default();
        let faulty = self.view.nodes().filter(|node| self.state_of_all(node.id).is_some());
        out.nodes.extend(faulty.map(|node| node.id.get()));
        let mut single: Vec<_> =
            self.view.failed_copies().map(|(node, id, _)| (node.get(), id)).collect();
        for (owner, report) in &self.reports {
            let is_owned = |id| self.view.partition(id).and_then(Partition::owner) == Some(*owner);
            for peer in &report.lagging {
                let lags =
                    peer.listed.iter().filter(|it| !is_starting(it) && is_owned(it.partition));
                if peer.unlisted() > 0 && lags.clone().next().is_some() {
                    out.followers.insert((peer.node.get(), owner.get()));
                }
                single.extend(lags.map(|lag| (peer.node.get(), lag.partition)));
            }
        }
        for (node, id) in single {
            if out.nodes.contains(&node) || out.replicas.len() == OUT_OF_SYNC_MAX {
                out.nodes.insert(node);
            } else {
                out.replicas.insert((node, id.stream.as_u128(), id.index));
            }
        }
        out
    }

    /// Returns the tolerances of some streams. Replicated streams come first, the weakest leading.
    pub fn tolerances<'s>(&self, streams: impl IntoIterator<Item = &'s Stream>) -> Vec<Tolerance> {
        let mut calculator = Calculator::new(self.view(), self.out_of_sync());
        let mut all: Vec<_> = streams.into_iter().map(|it| calculator.of_stream(it)).collect();
        let rank = |it: &Tolerance| (it.replicas == 1, it.nodes, it.hosts, it.racks);
        all.sort_by(|one, other| (rank(one), &one.stream).cmp(&(rank(other), &other.stream)));
        all
    }

    /// All replicas of a partition, in the order of its set.
    pub fn replicas(&self, id: PartitionId, partition: &Partition) -> Vec<ReplicaStatus> {
        let status = |node: NodeId| {
            let lag = self.lag(id, partition, node);
            let state = self.state(id, partition, node);
            let lag_records = lag.and_then(|lag| lag.lag_records);
            ReplicaStatus::new(
                self.view.node_name(node),
                state,
                lag_records,
                lag.map(|lag| lag.lag_ms),
            )
        };
        partition.descriptor.replica_set.iter().map(|(node, _)| status(*node)).collect()
    }

    /// Returns whether a replica is replicating, however slowly. Brief faults are ignored.
    pub(crate) fn is_replicating(
        &self,
        id: PartitionId,
        partition: &Partition,
        node: NodeId,
    ) -> bool {
        self.is_sound(id, partition, node)
            || self.state(id, partition, node) == ReplicaState::Behind
    }

    /// Returns whether a replica has no known lasting fault.
    pub(crate) fn is_sound(&self, id: PartitionId, partition: &Partition, node: NodeId) -> bool {
        if !self.has_faults {
            return self.view.serves(node, id);
        }
        match self.state(id, partition, node) {
            ReplicaState::InSync | ReplicaState::Unknown => true,
            ReplicaState::Unreachable if self.is_unreachable(node) => false,
            ReplicaState::Behind | ReplicaState::Unreachable => {
                self.lag(id, partition, node).is_none_or(|lag| lag.lag_ms < LASTING_LAG_MS)
            }
            _ => false,
        }
    }

    /// Returns whether a replicated partition has a replica with a lasting fault.
    pub(super) fn is_under_replicated(&self, id: PartitionId, partition: &Partition) -> bool {
        let set = &partition.descriptor.replica_set;
        set.len() > 1 && set.iter().any(|(node, _)| !self.is_sound(id, partition, *node))
    }

    /// Counts the partitions with a faulty replica, or with fewer than their stream declares. If
    /// owners count more lagging replicas than they list, a partition with two unlisted replicas
    /// counts twice.
    pub fn under_replicated(&self) -> u64 {
        let named = self.view.partitions().filter(|(id, stream, it)| {
            let declared = self.view.replication(*id, stream).map_or(0, |it| it.replicas);
            it.descriptor.replica_set.len() < declared.into() || self.is_under_replicated(*id, it)
        });
        let unlisted = self.peer_lags().filter(|peer| self.is_only_lagging(peer));
        let unlisted = unlisted.fold(0, |sum: u64, peer| sum.saturating_add(peer.unlisted()));
        unlisted.saturating_add(named.count() as u64).min(self.view.partition_count())
    }

    /// Returns whether a node has lasting lag that no fault of the whole node explains.
    pub(super) fn is_only_lagging(&self, peer: &PeerLag) -> bool {
        let id = peer.node;
        let is_open = |node: &Node| !node.gone && node.opened == node.incarnation;
        peer.lag_ms >= LASTING_LAG_MS
            && self.view.node(id).is_some_and(is_open)
            && !self.down.contains(&id)
            && !self.is_stalled(id)
    }
}

/// Returns whether a replica has had no time yet to confirm anything to a new owner.
fn is_starting(lag: &PartitionLag) -> bool {
    lag.lag_records.is_none() && lag.lag_ms < ELECTION_GRACE_MS
}
