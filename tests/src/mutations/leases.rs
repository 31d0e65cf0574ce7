//! Tests the lease rules under worst-case clock drift, with one node that serves and one that takes
//! over.
//!
//! The holder's lease and the leader's lease table are production code. A rule is disabled by
//! changing their inputs.

use std::time::Duration;

use palisade_engine::Epoch;
use palisade_engine::cluster::{LeaseState, Policy};
use palisade_engine::id::NodeId;
use palisade_engine::io::clock::ClockReading;
use palisade_engine_protocol::LeaseTerm;
use palisade_full_simulation::invariants::history::{Event, History, Log, NodeRun};
use palisade_sidecar_voter::controller::{DRIFT_PER_MILLE, LeaseRules, LeaseTable, Reading, Run};

use super::LeaseRule;

const LEASE_MS: u64 = 4_000;
const STEP_MS: u64 = 10;
const END_MS: u64 = 20_000;

/// The old owner renews until this time. Its later messages are lost.
const CUT_MS: u64 = 5_000;

/// The latency of the response to its last renewal.
const LAST_ANSWER_MS: u64 = 1_500;

/// When the old owner reconnects, and how much later the push with the handover reaches it.
const BACK_MS: u64 = 12_000;
const PUSH_MS: u64 = 1_000;

const OLD: Run = Run { node: NodeId::of(1), incarnation: 1 };

/// Two nodes and a leader. Times are in true milliseconds.
struct Handover {
    disabled: Option<LeaseRule>,
    table: LeaseTable,
    held: Option<LeaseTerm>,
    /// When the old owner learned that it was deposed.
    told_ms: Option<u64>,
    taken_over_ms: Option<u64>,
}

/// Runs one handover from a node that falls silent, and records every instant with two owners.
pub(super) fn run_script(disabled: Option<LeaseRule>) -> History {
    let mut handover = Handover {
        disabled,
        table: LeaseTable::new(rules(disabled)),
        held: None,
        told_ms: None,
        taken_over_ms: None,
    };
    let mut history = History::default();
    let log = Log(0);
    history.note(Duration::ZERO, Event::Created { log, policy: Policy::FailClosed });
    handover.table.lead(1, waiter(0), [OLD].into_iter());
    handover.table.register(OLD, waiter(0));
    for now in (0..END_MS).step_by(usize::try_from(STEP_MS).expect("small")) {
        handover.step(now);
        if handover.old_serves(now) && handover.taken_over_ms.is_some() {
            let owner = |node| {
                let epoch = Epoch::named(node, NodeId::new(node).expect("nodes count from 1"));
                (NodeRun { node, storage: 0, incarnation: 1 }, epoch)
            };
            let owners = vec![owner(1), owner(2)];
            history.note(Duration::from_millis(now), Event::ConcurrentOwners { log, owners });
        }
    }
    history
}

/// Without the drift margin, the leader waits exactly as long as the lease lasts.
fn rules(disabled: Option<LeaseRule>) -> LeaseRules {
    let whole = Duration::from_millis(LEASE_MS);
    let lease = match disabled {
        Some(LeaseRule::DriftMargin) => whole * (1000 - DRIFT_PER_MILLE) / (1000 + DRIFT_PER_MILLE),
        _ => whole,
    };
    LeaseRules { lease, node_silent: whole * 3 / 8, tick_gap_max: whole / 4 }
}

/// The holder's clocks run as slow as the drift bound allows.
fn holder(now: u64) -> ClockReading {
    let both = Duration::from_micros(now * u64::from(1000 - DRIFT_PER_MILLE));
    ClockReading { boottime: both, monotonic_raw: both }
}

/// The leader's clocks run as fast as the drift bound allows.
fn waiter(now: u64) -> Reading {
    Reading::at(Duration::from_micros(now * u64::from(1000 + DRIFT_PER_MILLE)))
}

impl Handover {
    fn step(&mut self, now: u64) {
        let is_last = now == CUT_MS;
        if now.is_multiple_of(500) && (now <= CUT_MS || self.is_deposed_leader_believed(now)) {
            self.renew(now, if is_last { LAST_ANSWER_MS } else { 0 });
        }
        if now == BACK_MS && self.taken_over_ms.is_some() {
            // The old owner has a session and a lease again, but the push with the handover is
            // still in flight.
            self.told_ms = Some(now + PUSH_MS);
            self.renew_with_push_under_way(now);
        }
        let decision = self.table.tick(waiter(now), waiter(now));
        let is_over = !decision.gone.is_empty()
            || self.disabled == Some(LeaseRule::Wait) && !decision.suspected.is_empty();
        if is_over && self.taken_over_ms.is_none() {
            self.taken_over_ms = Some(now);
        }
    }

    /// A leader deposed by the network partition has no majority to confirm it, and must not renew.
    fn is_deposed_leader_believed(&self, now: u64) -> bool {
        self.disabled == Some(LeaseRule::Confirmed) && now < BACK_MS
    }

    fn renew(&mut self, now: u64, answer_ms: u64) {
        if now <= CUT_MS {
            self.table.renew(OLD, waiter(now)).expect("the node is registered and live");
        }
        let counted_from = match self.disabled {
            Some(LeaseRule::FromSending) => now + answer_ms,
            _ => now,
        };
        let duration = Duration::from_millis(LEASE_MS);
        self.held = Some(LeaseTerm { sent: holder(counted_from), duration });
    }

    /// The lease carries the index of the handover, and is usable only after that index is applied.
    fn renew_with_push_under_way(&mut self, now: u64) {
        if self.disabled == Some(LeaseRule::IndexApplied) {
            let duration = Duration::from_millis(LEASE_MS);
            self.held = Some(LeaseTerm { sent: holder(now), duration });
        }
    }

    fn old_serves(&self, now: u64) -> bool {
        let is_relevant = self.told_ms.is_some_and(|told| told <= now);
        let lease = self.held.map(|held| held.state_at(holder(now)));
        !is_relevant && matches!(lease, Some(LeaseState::Usable { .. }))
    }
}
