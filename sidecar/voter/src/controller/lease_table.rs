//! Decides from clock readings when a node is suspected and when it is declared gone.
//!
//! It must never declare an incarnation gone while that could hold a valid lease, whichever leader
//! granted it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use palisade_engine::id::NodeId;

use super::clock_reading::Reading;

/// The maximum drift between the clocks of two machines, in thousandths of the elapsed time.
///
/// Crystal oscillators are accurate to 0.1 in a thousand. Ten leaves a margin for slewing and
/// virtual machines.
pub const DRIFT_PER_MILLE: u32 = 10;

/// The timeouts of the lease table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseRules {
    /// The duration of a lease on its holder's clock.
    pub lease: Duration,
    /// A node that has not renewed for this long is suspected.
    pub node_silent: Duration,
    /// A longer gap between two ticks means that this process itself was stalled.
    pub tick_gap_max: Duration,
}

impl LeaseRules {
    /// Returns how long the leader must wait on its own clock until a lease has expired on its
    /// holder's clock: `lease * (1 + drift) / (1 - drift)`, rounded up.
    #[must_use]
    pub fn wait(&self) -> Duration {
        self.lease * (1000 + DRIFT_PER_MILLE) / (1000 - DRIFT_PER_MILLE) + Duration::from_nanos(1)
    }
}

/// One incarnation of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Run {
    /// The node's id.
    pub node: NodeId,
    /// The incarnation's number.
    pub incarnation: u64,
}

/// The result of one tick of the lease table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// The incarnations whose lease has certainly expired, to be declared gone. Their leases are
    /// never renewed again.
    pub gone: Vec<Run>,
    /// The incarnations that have fallen silent since the last tick. Their leases may still be
    /// valid.
    pub suspected: Vec<Run>,
    /// Whether the table is delaying its decision because too many leases expired at once.
    pub is_doubting: bool,
}

/// Why a lease was not renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotRenewed {
    /// This voter is not known to lead.
    NotLeading,
    /// The incarnation has no session with this voter.
    NotRegistered,
    /// The incarnation is being declared gone.
    Condemned,
}

/// Whether a node's registered incarnation is still running, as far as the leader can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// Its session is open, and it renews its lease.
    Connected,
    /// This leader is new, and the node has not had time to register with it.
    Expected,
    /// Its session has closed, or it is silent.
    Absent,
}

/// The leader's record of the leases that may be valid.
#[derive(Debug)]
pub struct LeaseTable {
    rules: LeaseRules,
    leading_term: Option<u64>,
    nodes: BTreeMap<NodeId, NodeLease>,
    mass_expiry_since: Option<Reading>,
    last_tick: Option<Reading>,
}

#[derive(Clone, Copy, Debug)]
struct NodeLease {
    incarnation: u64,
    /// The start of the leader's wait. It is never before the holder sent the last renewal that was
    /// granted. It never moves back, because the node may miss the answer to a renewal, and keep a
    /// longer lease from an earlier leader.
    counted_from: Reading,
    heard: Reading,
    is_registered: bool,
    is_connected: bool,
    is_suspected: bool,
    is_condemned: bool,
}

impl LeaseTable {
    /// Creates the table of a voter that does not lead.
    #[must_use]
    pub fn new(rules: LeaseRules) -> LeaseTable {
        LeaseTable {
            rules,
            leading_term: None,
            nodes: BTreeMap::new(),
            mass_expiry_since: None,
            last_tick: None,
        }
    }

    /// Records that a majority confirmed this voter as the leader of `term`.
    ///
    /// At the first confirmation of a term, the lease of each of `members` is counted from `now`,
    /// because the previous leader may have just renewed it. If that leader granted longer leases,
    /// the caller must advance `now` by the difference.
    pub fn lead(&mut self, term: u64, now: Reading, members: impl Iterator<Item = Run>) {
        if self.leading_term.is_some_and(|leading| term <= leading) {
            return;
        }
        self.leading_term = Some(term);
        self.mass_expiry_since = None;
        self.last_tick = Some(now);
        self.nodes = members.map(|run| (run.node, NodeLease::unregistered(run, now))).collect();
    }

    /// Records that this voter may have lost the leadership. The table decides nothing until it
    /// leads again.
    pub fn depose(&mut self) {
        self.leading_term = None;
        self.nodes.clear();
        self.mass_expiry_since = None;
        self.last_tick = None;
    }

    /// Returns the term in which a majority last confirmed this voter, unless it has been deposed
    /// since.
    #[must_use]
    pub fn leading_term(&self) -> Option<u64> {
        self.leading_term
    }

    /// Returns whether this voter leads, as far as it knows.
    #[must_use]
    pub fn is_leading(&self) -> bool {
        self.leading_term.is_some()
    }

    /// Records an admitted registration, whether it is the incarnation's first or a repeat.
    pub fn register(&mut self, run: Run, now: Reading) {
        let lease = self.nodes.entry(run.node).or_insert(NodeLease::unregistered(run, now));
        // A condemned incarnation stays condemned, because the command that declares it gone may
        // commit at any moment.
        let is_condemned = lease.is_condemned && lease.incarnation == run.incarnation;
        *lease = NodeLease {
            is_registered: true,
            is_connected: true,
            is_condemned,
            counted_from: lease.counted_from.or_later(now),
            ..NodeLease::unregistered(run, now)
        };
    }

    /// Records that the metadata lists an incarnation as live. If the table does not know it,
    /// because it registered with the previous leader, it gets a full lease counted from `now`.
    pub fn adopt(&mut self, run: Run, now: Reading) {
        let known = self.nodes.get(&run.node);
        if self.is_leading() && known.is_none_or(|lease| lease.incarnation < run.incarnation) {
            let counted_from = known.map_or(now, |lease| lease.counted_from.or_later(now));
            let lease = NodeLease { counted_from, ..NodeLease::unregistered(run, now) };
            self.nodes.insert(run.node, lease);
        }
    }

    /// Records that the session of an incarnation has ended. Its lease stays valid.
    pub fn disconnect(&mut self, run: Run) {
        if let Some(lease) = self.lease_of(run) {
            lease.is_connected = false;
        }
    }

    /// Decides whether a renewal is granted, and if so counts the lease from `now`.
    ///
    /// Read `now` after the renewal has arrived, so that it is not before the holder's own starting
    /// point. Call this before sending the answer.
    ///
    /// # Errors
    ///
    /// Returns [`NotRenewed`]. Any existing lease expires at its usual time.
    pub fn renew(&mut self, run: Run, now: Reading) -> Result<(), NotRenewed> {
        if !self.is_leading() {
            return Err(NotRenewed::NotLeading);
        }
        let lease = self.lease_of(run).ok_or(NotRenewed::NotRegistered)?;
        if lease.is_condemned {
            return Err(NotRenewed::Condemned);
        }
        if !lease.is_registered {
            return Err(NotRenewed::NotRegistered);
        }
        lease.counted_from = lease.counted_from.or_later(now);
        lease.heard = now;
        lease.is_suspected = false;
        Ok(())
    }

    /// Checks every lease. `confirmed` is the start of the latest successful leader check.
    ///
    /// # Panics
    ///
    /// If it would declare an incarnation gone whose lease may be valid, which is a bug.
    pub fn tick(&mut self, now: Reading, confirmed: Reading) -> Decision {
        let mut decision = Decision::default();
        if !self.is_leading() {
            return decision;
        }
        self.handle_own_stall(now);
        decision.suspected = self.suspect(now);
        let wait = self.rules.wait();
        let is_expired =
            |lease: &NodeLease| !lease.is_condemned && now.since(lease.counted_from) > wait;
        if !self.nodes.values().any(is_expired) {
            self.mass_expiry_since = None;
            return decision;
        }
        if self.is_mass_expiry() && !self.is_mass_expiry_delay_over(now, confirmed) {
            decision.is_doubting = true;
            return decision;
        }
        for (node, lease) in self.nodes.iter_mut().filter(|(_, lease)| is_expired(lease)) {
            let waited = now.since(lease.counted_from);
            assert!(waited > self.rules.lease, "{node} is gone only after its lease: {waited:?}");
            lease.is_condemned = true;
            decision.gone.push(Run { node: *node, incarnation: lease.incarnation });
        }
        decision
    }

    /// Forgets an incarnation that the metadata no longer lists as live.
    pub fn forget(&mut self, run: Run) {
        if self.lease_of(run).is_some() {
            self.nodes.remove(&run.node);
        }
    }

    /// Returns the condemned incarnations that the metadata still lists as live. The caller must
    /// propose their removal again.
    #[must_use]
    pub fn condemned(&self) -> Vec<Run> {
        let condemned = self.nodes.iter().filter(|(_, lease)| lease.is_condemned);
        condemned.map(|(node, lease)| Run { node: *node, incarnation: lease.incarnation }).collect()
    }

    /// Returns the number of nodes that have a session with this leader.
    #[must_use]
    pub fn sessions(&self) -> usize {
        self.nodes.values().filter(|lease| lease.is_registered && lease.is_connected).count()
    }

    /// Returns the incarnations that are suspected.
    #[must_use]
    pub fn suspected(&self) -> Vec<Run> {
        let suspected = self.nodes.iter().filter(|(_, lease)| lease.is_suspected);
        suspected.map(|(node, lease)| Run { node: *node, incarnation: lease.incarnation }).collect()
    }

    /// Returns the nodes whose renewals are overdue. Returns none if there are so many that the
    /// fault may lie with this voter.
    #[must_use]
    pub fn silent(&self, now: Reading) -> BTreeSet<NodeId> {
        let is_silent = |lease: &NodeLease| now.since(lease.heard) > self.rules.node_silent;
        let silent = self.nodes.iter().filter(|(_, lease)| is_silent(lease));
        let silent: BTreeSet<_> = silent.map(|(node, _)| *node).collect();
        let is_mass = silent.len() > 1 && silent.len() * 5 > self.nodes.len();
        if is_mass { BTreeSet::new() } else { silent }
    }

    /// Returns whether a node is renewing its lease, regardless of how many others are not.
    #[must_use]
    pub fn is_renewing(&self, node: NodeId, now: Reading) -> bool {
        let lease = self.nodes.get(&node);
        lease.is_some_and(|lease| now.since(lease.heard) <= self.rules.node_silent)
    }

    pub(crate) fn renewing(&self, now: Reading) -> BTreeSet<NodeId> {
        self.nodes.keys().copied().filter(|node| self.is_renewing(*node, now)).collect()
    }

    pub(crate) fn presence(&self, node: NodeId, now: Reading) -> Presence {
        match self.nodes.get(&node).filter(|_| self.is_renewing(node, now)) {
            Some(lease) if lease.is_connected => Presence::Connected,
            Some(lease) if !lease.is_registered => Presence::Expected,
            _ => Presence::Absent,
        }
    }

    fn lease_of(&mut self, run: Run) -> Option<&mut NodeLease> {
        self.nodes.get_mut(&run.node).filter(|lease| lease.incarnation == run.incarnation)
    }

    /// Detects a stall of this process, during which renewals may have arrived unread. Every node
    /// then gets at least `node_silent` to be heard again.
    fn handle_own_stall(&mut self, now: Reading) {
        let gap = self.last_tick.map_or(Duration::ZERO, |last| now.since(last));
        self.last_tick = Some(now);
        if gap <= self.rules.tick_gap_max {
            return;
        }
        let grace = self.rules.wait().saturating_sub(self.rules.node_silent);
        for lease in self.nodes.values_mut() {
            lease.heard = now;
            if now.since(lease.counted_from) > grace {
                // Counting from a later time than necessary is always safe, and `now` is the
                // simplest choice.
                lease.counted_from = now;
            }
        }
    }

    fn suspect(&mut self, now: Reading) -> Vec<Run> {
        let mut suspected = Vec::new();
        for (node, lease) in &mut self.nodes {
            let is_silent = now.since(lease.heard) > self.rules.node_silent;
            let is_suspect = is_silent || (lease.is_registered && !lease.is_connected);
            if is_suspect && !lease.is_suspected {
                suspected.push(Run { node: *node, incarnation: lease.incarnation });
            }
            lease.is_suspected = is_suspect;
        }
        suspected
    }

    /// Returns whether more than one node, and more than a fifth of all, are suspected. The fault
    /// may then lie with this voter.
    fn is_mass_expiry(&self) -> bool {
        let at_risk = self.nodes.values().filter(|lease| lease.is_suspected).count();
        at_risk > 1 && at_risk * 5 > self.nodes.len()
    }

    /// Returns whether the delay after a mass expiry is over. A leader check must have begun and
    /// succeeded since, and every node must have had a further full lease to be heard.
    fn is_mass_expiry_delay_over(&mut self, now: Reading, confirmed: Reading) -> bool {
        let since = *self.mass_expiry_since.get_or_insert(now);
        let is_confirmed = confirmed.since(since) > Duration::ZERO;
        is_confirmed && now.since(since) > self.rules.lease
    }
}

impl NodeLease {
    fn unregistered(run: Run, now: Reading) -> NodeLease {
        NodeLease {
            incarnation: run.incarnation,
            counted_from: now,
            heard: now,
            is_registered: false,
            is_connected: false,
            is_suspected: false,
            is_condemned: false,
        }
    }
}

#[cfg(test)]
#[path = "lease_table_tests.rs"]
mod tests;
