//! The last health report of each node, as this voter received it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::role::context::millis;
use crate::state::{Node, NodeId};
use crate::wire::session::health::HealthReport;

/// For how long a count of all clocks is used again: with many nodes it is too costly to repeat
/// for each report.
const COUNT_KEPT_FOR: Duration = Duration::from_millis(250);

/// One report, and how it came.
#[derive(Clone, Debug)]
pub(super) struct Received {
    pub(super) report: Arc<HealthReport>,
    pub(super) incarnation: u64,
    /// The node's own wall clock in the report.
    pub(super) wall_ms: u64,
    pub(super) at: Instant,
    /// Whether the node has closed the connection since, as a process does that ends.
    pub(super) is_closed: bool,
}

impl Received {
    /// Whether it still says how the node is.
    pub(super) fn is_current(&self, fresh_for: Duration) -> bool {
        !self.is_closed && self.at.elapsed() <= fresh_for
    }

    /// Whether it comes from the run that the metadata has.
    pub(super) fn is_of(&self, node: &Node) -> bool {
        self.incarnation == node.incarnation && self.report.data_address == node.data_address
    }

    /// What the node's wall clock shows now.
    pub(super) fn clock_ms(&self) -> u64 {
        self.wall_ms.saturating_add(millis(self.at.elapsed()))
    }
}

/// The reports of all nodes: one for each node of the metadata at most.
#[derive(Debug, Default)]
pub(crate) struct HealthBoard {
    reports: Mutex<BTreeMap<NodeId, Received>>,
    counted_time: Mutex<Option<(Instant, u64)>>,
}

impl HealthBoard {
    /// Keeps a report, unless it would hide the registered run behind another process of its name.
    pub(super) fn post(&self, node: &Node, received: Received, fresh_for: Duration) {
        let mut reports = lock(&self.reports);
        let is_registered_run = |known: &Received| known.is_of(node) && known.is_current(fresh_for);
        if received.is_of(node) || !reports.get(&node.id).is_some_and(is_registered_run) {
            reports.insert(node.id, received);
        }
    }

    /// Notes that the connection has closed on which `report` came.
    pub(super) fn close(&self, node: NodeId, report: &Arc<HealthReport>) {
        if let Some(known) = lock(&self.reports).get_mut(&node) {
            known.is_closed |= Arc::ptr_eq(&known.report, report);
        }
    }

    pub(super) fn all(&self) -> BTreeMap<NodeId, Received> {
        lock(&self.reports).clone()
    }

    /// The time that `count` finds, or that it found a moment ago.
    pub(super) fn counted_time(&self, count: impl FnOnce() -> Option<u64>) -> Option<u64> {
        let mut counted = lock(&self.counted_time);
        if counted.is_none_or(|(at, _)| at.elapsed() > COUNT_KEPT_FOR) {
            *counted = count().map(|time_ms| (Instant::now(), time_ms));
        }
        counted.map(|(at, time_ms)| time_ms.saturating_add(millis(at.elapsed())))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Each value is whole at every step, so a panic elsewhere harms nothing.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
