//! The gate's state, shared by the coordinator's thread and every shard.
//!
//! Shards check the lease through atomics. Only the coordinator's infrequent calls take the lease
//! lock.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use palisade_engine_format::id::{NodeId, StreamId};
use palisade_engine_format::rules::Rules;
use palisade_engine_io::tls::{MemberError, PeerIdentity, Tls};
use palisade_engine_protocol::{LeaseTerm, PushPoint, SharedLease};
use tokio::sync::Notify;
use tokio::sync::futures::OwnedNotified;

use super::backdated::BackdatedStreams;
use super::committed_retention::CommittedRetention;
use super::compactions::Compactions;
use super::events::EventQueue;
use super::ownership_feed::OwnershipFeed;

/// The result of a lease renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Renewal {
    /// The lease is in effect.
    InUse,
    /// The lease takes effect once the gate is told that its metadata index has been applied.
    Waiting,
    /// The renewal is older than one that the gate already has. It was dropped and counted.
    Dropped,
}

/// One engine's gate.
#[derive(Debug, Default)]
pub(crate) struct GateState {
    pub(crate) lease: SharedLease,
    pub(crate) retention: CommittedRetention,
    pub(crate) compactions: Compactions,
    pub(crate) backdated: BackdatedStreams,
    pub(crate) events: EventQueue,
    pub(crate) ownership: OwnershipFeed,
    /// Whether any open replica has ever had a fault. Until then, nobody needs to look for one.
    pub(crate) has_had_fault: Arc<AtomicBool>,
    /// The safety rules in force. Only tests turn any off.
    pub(crate) rules: Rules,
    /// The streams whose replicas join no further epoch.
    deleted_streams: RwLock<BTreeSet<StreamId>>,
    peers: RwLock<BTreeMap<NodeId, SocketAddr>>,
    peers_changed: Arc<Notify>,
    /// The names of the other nodes, for log messages and for checking their certificates.
    names: RwLock<BTreeMap<NodeId, String>>,
    tls: RwLock<Option<Tls>>,
    dropped: AtomicU64,
    leases: Mutex<Leases>,
}

/// The most leases that can wait for their metadata index. The oldest is dropped first.
const WAITING_MAX: usize = 16;

#[derive(Debug, Default)]
struct Leases {
    applied: PushPoint,
    newest: Option<(LeaseTerm, PushPoint)>,
    /// Pending leases in send order, with increasing push points. With a single slot, a node whose
    /// grants change faster than it applies them would never get a usable lease.
    waiting: VecDeque<(LeaseTerm, PushPoint)>,
}

impl GateState {
    pub(crate) fn with_rules(rules: Rules) -> GateState {
        GateState { rules, ..GateState::default() }
    }

    pub(crate) fn set_deleted_streams(&self, streams: BTreeSet<StreamId>) {
        *self.deleted_streams.write().unwrap_or_else(PoisonError::into_inner) = streams;
    }

    pub(crate) fn is_deleted(&self, stream: StreamId) -> bool {
        self.deleted_streams.read().unwrap_or_else(PoisonError::into_inner).contains(&stream)
    }

    /// Applies, queues or drops a lease renewal; see [`Renewal`].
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
            // A later lease supersedes any earlier one that needs the same or a higher point.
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

    /// Records that pushes up to `point` have been applied, and activates the newest lease that was
    /// waiting for them.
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

    /// Drops the current and all pending leases. Only a renewal that was sent later is accepted.
    pub(crate) fn drop_lease(&self) {
        let mut leases = self.leases();
        let newest = leases.waiting.drain(..).next_back();
        leases.newest = newest.or(leases.newest);
        self.lease.clear();
    }

    /// Replaces the addresses of the other nodes.
    pub(crate) fn set_peers(&self, peers: BTreeMap<NodeId, SocketAddr>) {
        *self.peers.write().unwrap_or_else(PoisonError::into_inner) = peers;
        self.peers_changed.notify_waiters();
    }

    pub(crate) fn name_peers(&self, names: BTreeMap<NodeId, String>) {
        *self.names.write().unwrap_or_else(PoisonError::into_inner) = names;
    }

    pub(crate) fn set_tls(&self, tls: Tls) {
        *self.tls.write().unwrap_or_else(PoisonError::into_inner) = Some(tls);
    }

    pub(crate) fn tls(&self) -> Option<Tls> {
        self.tls.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Checks that the other end of a connection may act as `node`.
    pub(crate) fn check_peer(&self, node: NodeId, peer: &PeerIdentity) -> Result<(), MemberError> {
        let names = self.names.read().unwrap_or_else(PoisonError::into_inner);
        // No certificate matches a node whose name is not known yet.
        let name = names.get(&node).map_or("", String::as_str);
        self.tls().map_or(Ok(()), |tls| tls.check_member(peer, Some(name)))
    }

    /// Returns a node's name for log messages, or its id if the name is unknown.
    pub(crate) fn name_of(&self, node: NodeId) -> String {
        let names = self.names.read().unwrap_or_else(PoisonError::into_inner);
        names.get(&node).cloned().unwrap_or_else(|| node.to_string())
    }

    /// Resolves the next time the peer addresses are set.
    pub(crate) fn wait_for_peer_change(&self) -> OwnedNotified {
        self.peers_changed.clone().notified_owned()
    }

    /// Returns the address of another node.
    pub(crate) fn peer(&self, node: NodeId) -> Option<SocketAddr> {
        self.peers.read().unwrap_or_else(PoisonError::into_inner).get(&node).copied()
    }

    /// Counts a stale push.
    pub(crate) fn count_dropped(&self) {
        self.dropped.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the newest applied push point and the number of stale pushes.
    pub(crate) fn pushes(&self) -> (PushPoint, u64) {
        (self.leases().applied, self.dropped.load(Ordering::Relaxed))
    }

    fn leases(&self) -> MutexGuard<'_, Leases> {
        // Every change under the lock is a single assignment, so a poisoned lock is harmless.
        self.leases.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use palisade_engine_format::ClockReading;
    use palisade_engine_protocol::LeaseState;

    use super::*;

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
    fn pending_newer_leases_do_not_block_older_ones() {
        let gate = GateState::default();
        gate.applied(point(1, 4));
        for sent in 1..40 {
            assert_eq!(gate.renew(term(sent * 100), point(1, 4 + sent)), Renewal::Waiting);
        }

        gate.applied(point(1, 30));

        assert!(is_usable(&gate, 3500), "the lease sent at 2600 is in effect");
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
    fn dropped_lease_is_restored_only_by_a_later_request() {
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
    fn node_name_falls_back_to_its_id() {
        let gate = GateState::default();
        let [one, two] = [1, 2].map(|id| NodeId::new(id).expect("ids begin at 1"));

        gate.name_peers(BTreeMap::from([(two, "east".to_owned())]));

        assert_eq!([gate.name_of(one), gate.name_of(two)], ["n1", "east"]);
    }
}
