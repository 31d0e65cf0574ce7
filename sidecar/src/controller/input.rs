//! What one look of the elector sees: the metadata, who is there, and the clock. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::clock_reading::Reading;
use crate::state::{NodeId, View};

/// The durations the elector decides by.
#[derive(Clone, Copy, Debug)]
pub struct ElectorRules {
    /// A node whose connection closed may come back for so long before its partitions get other owners.
    pub reconnect: Duration,
    /// What was asked or proposed and had no effect is tried again after so long.
    pub retry: Duration,
    /// How long an owner that is to hand over may take to answer what it has admitted.
    pub drain: Duration,
    /// How long to wait for a lease to have run out for certain.
    pub lease_over: Duration,
    /// How long a new owner may take to serve before another one is tried; twice as long each time, since what it fetches
    /// may be much.
    pub begin: Duration,
}

/// The session of a node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Seat {
    pub(crate) incarnation: u64,
    pub(crate) is_connected: bool,
    pub(crate) since: Reading,
}

/// What one look sees.
#[derive(Clone, Copy)]
pub(crate) struct Sight<'s> {
    pub(crate) view: &'s View,
    pub(crate) silent: &'s BTreeSet<NodeId>,
    pub(crate) now: Reading,
    pub(crate) rules: ElectorRules,
}

impl Sight<'_> {
    pub(crate) fn is_due(self, since: Reading) -> bool {
        self.now.since(since) > self.rules.retry
    }

    /// Whether a node can be asked something now.
    pub(crate) fn is_live(self, seats: &BTreeMap<NodeId, Seat>, id: NodeId) -> bool {
        let seat = seats.get(&id).filter(|seat| seat.is_connected);
        let known = self.view.node(id).filter(|node| !node.gone);
        let is_present =
            seat.zip(known).is_some_and(|(seat, node)| seat.incarnation == node.incarnation);
        is_present && !self.silent.contains(&id)
    }

    /// Whether what a node owns is to go to others.
    pub(crate) fn is_lost(self, seats: &BTreeMap<NodeId, Seat>, id: NodeId) -> bool {
        let is_away =
            |seat: &Seat| !seat.is_connected && self.now.since(seat.since) > self.rules.reconnect;
        self.view.node(id).is_none_or(|node| node.gone)
            || self.silent.contains(&id)
            || seats.get(&id).is_some_and(is_away)
    }
}
