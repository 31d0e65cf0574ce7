//! The gate's state, shared by the coordinator's thread and every shard.
//!
//! Shards read only the lease's atomics; the lock is for the few calls of the coordinator.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use tokio::sync::Notify;
use tokio::sync::futures::OwnedNotified;

use super::events::EventBoard;
use super::lease::{LeaseTerm, SharedLease};
use super::push_order::PushPoint;
use crate::id::NodeId;
use crate::replica::rules::Rules;

/// What became of a renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Renewal {
    /// The lease is in use.
    InUse,
    /// It will be, once the gate has been told that its index was applied.
    Waiting,
    /// It is older than what the gate has; dropped and counted.
    Dropped,
}

/// One engine's gate.
#[derive(Debug, Default)]
pub(crate) struct GateState {
    pub(crate) lease: SharedLease,
    pub(crate) events: EventBoard,
    /// All of them, but in tests.
    pub(crate) rules: Rules,
    peers: RwLock<BTreeMap<NodeId, SocketAddr>>,
    peers_told: Arc<Notify>,
    /// What people call the other nodes.
    names: RwLock<BTreeMap<NodeId, String>>,
    dropped: AtomicU64,
    leases: Mutex<Leases>,
}

/// How many leases wait for their points at most; the oldest goes first.
const WAITING_MAX: usize = 16;

#[derive(Debug, Default)]
struct Leases {
    applied: PushPoint,
    newest: Option<(LeaseTerm, PushPoint)>,
    /// In the order in which they were sent, each with a higher point than the one before. A single place would never be
    /// of use to a node whose grants change faster than it applies them.
    waiting: VecDeque<(LeaseTerm, PushPoint)>,
}

impl GateState {
    pub(crate) fn with_rules(rules: Rules) -> GateState {
        GateState { rules, ..GateState::default() }
    }

    /// Takes a renewal; see [`Renewal`].
    pub(crate) fn renew(&self, term: LeaseTerm, needs: PushPoint) -> Renewal {
        let mut leases = self.leases();
        let is_older = |newest: &(LeaseTerm, PushPoint)| {
            needs.lineage < newest.1.lineage || term.sent.boottime < newest.0.sent.boottime
        };
        if needs.lineage < leases.applied.lineage
            || leases.newest.as_ref().is_some_and(is_older)
            || leases.waiting.back().is_some_and(is_older)
        {
            self.count_dropped();
            return Renewal::Dropped;
        }
        if leases.applied < needs {
            // A later lease that needs no more than an earlier one takes its place.
            while leases.waiting.back().is_some_and(|(_, other)| *other >= needs) {
                leases.waiting.pop_back();
            }
            if leases.waiting.len() == WAITING_MAX {
                leases.waiting.pop_front();
            }
            leases.waiting.push_back((term, needs));
            return Renewal::Waiting;
        }
        leases.waiting.clear();
        leases.newest = Some((term, needs));
        self.lease.set(term);
        Renewal::InUse
    }

    /// Notes that pushes up to `point` have been applied, and puts a lease that waited for it to use.
    pub(crate) fn applied(&self, point: PushPoint) {
        let mut leases = self.leases();
        leases.applied = leases.applied.max(point);
        let applied = leases.applied;
        let usable = leases.waiting.partition_point(|(_, needs)| *needs <= applied);
        let newest = leases.waiting.drain(..usable).next_back();
        if let Some((term, needs)) = newest {
            leases.newest = Some((term, needs));
            self.lease.set(term);
        }
    }

    /// Drops the lease and what waits; only a renewal sent later counts again.
    pub(crate) fn drop_lease(&self) {
        let mut leases = self.leases();
        let newest = leases.waiting.drain(..).next_back();
        leases.newest = newest.or(leases.newest);
        self.lease.clear();
    }

    /// Says where the other nodes are reached from now on.
    pub(crate) fn set_peers(&self, peers: BTreeMap<NodeId, SocketAddr>) {
        *self.peers.write().unwrap_or_else(PoisonError::into_inner) = peers;
        self.peers_told.notify_waiters();
    }

    pub(crate) fn name_peers(&self, names: BTreeMap<NodeId, String>) {
        *self.names.write().unwrap_or_else(PoisonError::into_inner) = names;
    }

    /// What people call a node, for the log: its name, and its id where nobody has told that.
    pub(crate) fn name_of(&self, node: NodeId) -> String {
        let names = self.names.read().unwrap_or_else(PoisonError::into_inner);
        names.get(&node).cloned().unwrap_or_else(|| node.to_string())
    }

    /// Resolves when that is said the next time.
    pub(crate) fn told_peers(&self) -> OwnedNotified {
        self.peers_told.clone().notified_owned()
    }

    /// Where another node is reached.
    pub(crate) fn peer(&self, node: NodeId) -> Option<SocketAddr> {
        self.peers.read().unwrap_or_else(PoisonError::into_inner).get(&node).copied()
    }

    /// Counts a push that came too late.
    pub(crate) fn count_dropped(&self) {
        self.dropped.fetch_add(1, Ordering::Relaxed);
    }

    /// Up to where pushes have been applied, and how many came too late.
    pub(crate) fn pushes(&self) -> (PushPoint, u64) {
        (self.leases().applied, self.dropped.load(Ordering::Relaxed))
    }

    fn leases(&self) -> MutexGuard<'_, Leases> {
        // Every change below the lock is one assignment: a panic elsewhere leaves nothing half done.
        self.leases.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::clock::ClockReading;
    use crate::partition::lease::LeaseState;
    use std::time::Duration;

    fn reading(ms: u64) -> ClockReading {
        let at = Duration::from_millis(ms);
        ClockReading { boottime: at, monotonic_raw: at }
    }

    fn term(sent_ms: u64) -> LeaseTerm {
        LeaseTerm { sent: reading(sent_ms), duration: Duration::from_secs(1) }
    }

    fn point(lineage: u64, index: u64) -> PushPoint {
        PushPoint { lineage, index }
    }

    fn is_usable(gate: &GateState, at_ms: u64) -> bool {
        matches!(gate.lease.state_at(reading(at_ms)), LeaseState::Usable { .. })
    }

    #[test]
    fn lease_waits_for_its_index() {
        let gate = GateState::default();
        gate.applied(point(1, 4));

        assert_eq!(gate.renew(term(100), point(1, 5)), Renewal::Waiting);
        assert!(!is_usable(&gate, 200));

        gate.applied(point(1, 5));
        assert!(is_usable(&gate, 200));
    }

    #[test]
    fn newer_leases_that_need_more_keep_none_from_use() {
        let gate = GateState::default();
        gate.applied(point(1, 4));
        for sent in 1..40 {
            assert_eq!(gate.renew(term(sent * 100), point(1, 4 + sent)), Renewal::Waiting);
        }

        gate.applied(point(1, 30));

        assert!(is_usable(&gate, 3500), "the one that was sent at 2600 is");
        assert!(!is_usable(&gate, 3700));
        gate.applied(point(1, 100));
        assert!(is_usable(&gate, 4800));
    }

    #[test]
    fn lease_of_an_older_lineage_or_request_is_dropped() {
        let gate = GateState::default();
        gate.applied(point(2, 1));
        assert_eq!(gate.renew(term(100), point(2, 1)), Renewal::InUse);

        assert_eq!(gate.renew(term(200), point(1, 900)), Renewal::Dropped);
        assert_eq!(gate.renew(term(50), point(2, 1)), Renewal::Dropped);
        assert_eq!(gate.pushes().1, 2);
    }

    #[test]
    fn dropped_lease_comes_back_only_by_a_later_request() {
        let gate = GateState::default();
        gate.applied(point(1, 1));
        assert_eq!(gate.renew(term(100), point(1, 1)), Renewal::InUse);
        assert_eq!(gate.renew(term(150), point(1, 2)), Renewal::Waiting);

        gate.drop_lease();
        gate.applied(point(1, 2));

        assert!(!is_usable(&gate, 200));
        assert_eq!(gate.renew(term(140), point(1, 2)), Renewal::Dropped);
        assert_eq!(gate.renew(term(160), point(1, 2)), Renewal::InUse);
    }
    #[test]
    fn nodes_are_called_by_their_names_where_those_are_known() {
        let gate = GateState::default();
        let [one, two] = [1, 2].map(|id| NodeId::new(id).expect("ids begin at 1"));

        gate.name_peers(BTreeMap::from([(two, "east".to_owned())]));

        assert_eq!([gate.name_of(one), gate.name_of(two)], ["n1", "east"]);
    }
}
