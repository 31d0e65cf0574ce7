//! The latest health report that this voter has received from each node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::state::{Duty, Node, View};
use palisade_sidecar_metadata::wire::session::health::HealthReport;
use tokio::time::Instant;

use super::deletions::AwaitedDeletions;
use super::fault_times::{Fault, FaultTimes};
use super::outages::{Outage, Outages};

/// The time agreed by all clocks is cached for this long. With many nodes it is too costly to
/// compute for every report.
const TIME_CACHED_FOR: Duration = Duration::from_millis(250);

/// How often the nodes' outages are sampled, at most.
const SAMPLE_EVERY: Duration = Duration::from_millis(250);

/// One report, with its sender and its time of arrival.
#[derive(Clone, Debug)]
pub(super) struct Received {
    pub(super) report: Arc<HealthReport>,
    pub(super) incarnation: u64,
    /// The node's wall clock when it sent the report.
    pub(super) wall_ms: u64,
    pub(super) at: Instant,
    /// Whether the node has closed the connection since, as happens when its process exits.
    pub(super) is_closed: bool,
}

impl Received {
    /// Returns whether the report still describes the node.
    pub(super) fn is_current(&self, fresh_for: Duration) -> bool {
        !self.is_closed && self.at.elapsed() <= fresh_for
    }

    /// Returns whether the report comes from the incarnation that the metadata has registered.
    pub(super) fn is_of(&self, node: &Node) -> bool {
        self.incarnation == node.incarnation && self.report.data_address == node.data_address
    }

    /// Extrapolates the node's wall clock to the present.
    pub(super) fn clock_ms(&self) -> u64 {
        self.wall_ms.saturating_add(millis(self.at.elapsed()))
    }
}

/// The reports of all nodes, at most one for each node in the metadata.
#[derive(Debug, Default)]
pub(crate) struct HealthBoard {
    reports: Mutex<BTreeMap<NodeId, Received>>,
    registrations: Mutex<Registrations>,
    outages: Mutex<(Option<Instant>, Outages)>,
    fault_times: Mutex<Arc<FaultTimes>>,
    counted_time: Mutex<Option<(Instant, u64)>>,
    pub(super) deletions: AwaitedDeletions,
}

/// The incarnations that should report, and when this voter first knew of each.
#[derive(Debug, Default)]
struct Registrations {
    nodes_index: u64,
    since: BTreeMap<(NodeId, u64), Instant>,
}

impl HealthBoard {
    /// Starts to wait for the reports of newly registered incarnations. A node without a host entry
    /// may be of a release that sends none.
    pub(super) fn expect_reports(&self, view: &View) {
        let mut known = lock(&self.registrations);
        if std::mem::replace(&mut known.nodes_index, view.nodes_index()) != view.nodes_index() {
            let expected = view.nodes().filter(|it| !it.gone && view.host(it.id).is_some());
            let since = |key| (key, known.since.get(&key).copied().unwrap_or_else(Instant::now));
            known.since = expected.map(|it| since((it.id, it.incarnation))).collect();
        }
    }

    /// Returns for how long a node's registered incarnation has sent no report.
    pub(super) fn silence(&self, node: &Node) -> Duration {
        let reported =
            lock(&self.reports).get(&node.id).filter(|it| it.is_of(node)).map(|it| it.at);
        let registered = lock(&self.registrations).since.get(&(node.id, node.incarnation)).copied();
        reported.max(registered).map_or(Duration::ZERO, |at| at.elapsed())
    }

    /// Stores a report. A current report from the registered incarnation is never replaced by one
    /// from another process with the same name.
    pub(super) fn post(&self, node: &Node, received: Received, fresh_for: Duration) {
        let mut reports = lock(&self.reports);
        let is_registered_run = |known: &Received| known.is_of(node) && known.is_current(fresh_for);
        if received.is_of(node) || !reports.get(&node.id).is_some_and(is_registered_run) {
            // The first report that this voter gets may follow a crash of any age.
            if reports.get(&node.id).is_some_and(|it| it.incarnation != received.incarnation) {
                let follows_crash = received.report.follows_crash;
                lock(&self.outages).1.note_start(node.id, follows_crash, received.at);
            }
            reports.insert(node.id, received);
        }
    }

    /// Notes which nodes are out of service, unless that was just done.
    pub(super) fn sample_outages(&self, view: &View) {
        let (sampled_at, outages) = &mut *lock(&self.outages);
        let now = Instant::now();
        if sampled_at.is_none_or(|at| now - at >= SAMPLE_EVERY) {
            *sampled_at = Some(now);
            for node in view.nodes() {
                let is_down = node.gone || node.opened != node.incarnation;
                outages.observe(node.id, is_down && node.duty != Duty::Retired, now);
            }
        }
    }

    pub(super) fn outages(&self) -> BTreeMap<NodeId, Outage> {
        lock(&self.outages).1.all()
    }

    pub(super) fn sample_faults(&self, faults: impl IntoIterator<Item = Fault>) {
        let mut times = lock(&self.fault_times);
        Arc::make_mut(&mut times).sample(faults, Instant::now());
    }

    pub(super) fn fault_times(&self) -> Arc<FaultTimes> {
        Arc::clone(&lock(&self.fault_times))
    }

    /// Records that the connection that delivered `report` has closed.
    pub(super) fn close(&self, node: NodeId, report: &Arc<HealthReport>) {
        if let Some(known) = lock(&self.reports).get_mut(&node) {
            known.is_closed |= Arc::ptr_eq(&known.report, report);
        }
        self.deletions.wake();
    }

    pub(super) fn latest(&self, node: NodeId) -> Option<Received> {
        lock(&self.reports).get(&node).cloned()
    }

    pub(super) fn all(&self) -> BTreeMap<NodeId, Received> {
        lock(&self.reports).clone()
    }

    /// Returns the time that `count` computes, or its recently cached result.
    pub(super) fn counted_time(&self, count: impl FnOnce() -> Option<u64>) -> Option<u64> {
        let mut counted = lock(&self.counted_time);
        if counted.is_none_or(|(at, _)| at.elapsed() > TIME_CACHED_FOR) {
            *counted = count().map(|time_ms| (Instant::now(), time_ms));
        }
        counted.map(|(at, time_ms)| time_ms.saturating_add(millis(at.elapsed())))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Every update leaves the value consistent, so a poisoned lock is safe to use.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
