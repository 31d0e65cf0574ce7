//! Keeps a node's picture of the metadata majority fresh: any voter's word, or that none can be reached.

use std::sync::Arc;
use std::time::Duration;

use palisade_engine::io::clock::ClockReading;

use super::lookup::{LookupLink, Worth};
use crate::agent::context::{NodeState, Phase};
use crate::agent::load::LoadMeter;
use crate::role::{Load, Majority, Membership, QuorumStatus, Seen, what_goes_on};
use crate::state::FailedCopies;
use crate::stop_flag::raised;
use crate::wire::session::{Lookup, LookupAnswer};

/// How long no voter answers before that is said.
const SILENCE_SAID_AFTER: Duration = Duration::from_secs(3);
/// How long until it is said again.
const SILENCE_SAID_AGAIN: Duration = Duration::from_secs(600);

/// What is known of the majority.
#[derive(Clone, Debug, Default)]
pub(crate) struct QuorumKnown {
    /// The last answer of any voter, and when it came.
    last: Option<(QuorumStatus, ClockReading)>,
    /// Since when no voter has answered.
    silent_since: Option<ClockReading>,
    /// Where the last good answer came from.
    voter: Option<String>,
}

/// Asks at every interval until the node stops.
pub(crate) async fn run(state: Arc<NodeState>) {
    let mut stopping = state.stopping.subscribe();
    let mut link = LookupLink::new(state.config.sidecars.clone());
    let mut meter = LoadMeter::default();
    let mut said = None;
    let mut pause = Duration::ZERO;
    loop {
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = raised(&mut stopping) => return,
        }
        pause = state.timings().renew;
        meter.tick(&state);
        let answer = link.ask(&state, &Lookup::Quorum, worth).await;
        let voter = link.voter().map(str::to_owned);
        let now = state.clock.now();
        let mut known = state.quorum();
        match answer {
            Some(LookupAnswer::Quorum(status)) => {
                *known = QuorumKnown { last: Some((*status, now)), silent_since: None, voter };
            }
            _ => {
                known.silent_since.get_or_insert(now);
            }
        }
        if is_worth_saying(known.silent_since, &mut said, now) {
            let why = match &*state.phase().borrow() {
                Phase::Waiting { reason } => reason.clone(),
                _ => String::new(),
            };
            let voters = state.config.sidecars.join(",");
            tracing::warn!(voters, why, "no voter answers; the node goes on trying");
        }
    }
}

/// Whether to say now that no voter answers: soon, and then seldom.
fn is_worth_saying(
    silent_since: Option<ClockReading>,
    said: &mut Option<ClockReading>,
    now: ClockReading,
) -> bool {
    let Some(silent_since) = silent_since else {
        *said = None;
        return false;
    };
    let is_due = match *said {
        None => now.elapsed_for_holder(silent_since) >= SILENCE_SAID_AFTER,
        Some(said) => now.elapsed_for_holder(said) >= SILENCE_SAID_AGAIN,
    };
    if is_due {
        *said = Some(now);
    }
    is_due
}

/// One voter that is cut off from the others sees no majority, and has not lost it for everybody.
fn worth(answer: &LookupAnswer) -> Worth {
    match answer {
        LookupAnswer::Quorum(status) if status.majority.held => Worth::Good,
        LookupAnswer::Quorum(status) => Worth::Doubtful(1 + status.majority.live),
        _ => Worth::Doubtful(0),
    }
}

impl QuorumKnown {
    /// The voter whose picture this is.
    pub(crate) fn voter(&self) -> Option<&str> {
        self.voter.as_deref()
    }

    /// Whether some voter answers, and says that the majority is held.
    pub(crate) fn is_held(&self) -> bool {
        let is_held = |(status, _): &(QuorumStatus, _)| status.majority.held;
        self.silent_since.is_none() && self.last.as_ref().is_some_and(is_held)
    }

    /// Whether no voter answered when they were last asked.
    pub(crate) fn is_silent(&self) -> bool {
        self.silent_since.is_some()
    }

    /// Whether too few voters are live to elect a leader, as far as this node can see.
    pub(crate) fn lacks_voters(&self) -> bool {
        let majority = self.last.as_ref().map(|(status, _)| &status.majority);
        self.is_silent() || majority.is_some_and(|majority| majority.live < majority.needed)
    }

    /// The majority as of `now`. Without any voter that answers, nothing can be admitted as far as can be
    /// seen from here: never a green light on old news.
    pub(crate) fn status(
        &self,
        now: ClockReading,
        voters: &[String],
        lease: Duration,
    ) -> QuorumStatus {
        let since = |earlier: ClockReading| {
            u64::try_from(now.elapsed_for_holder(earlier).as_millis()).unwrap_or(u64::MAX)
        };
        let (mut status, age_ms) = match &self.last {
            Some((status, at)) => (status.clone(), since(*at)),
            None => (never_heard(voters), 0),
        };
        status.age_ms = status.age_ms.saturating_add(age_ms);
        for voter in &mut status.voters {
            voter.last_contact_ms = voter.last_contact_ms.map(|ms| ms.saturating_add(age_ms));
        }
        let last_admitted = &mut status.majority.last_admitted_age_ms;
        *last_admitted = last_admitted.map(|ms| ms.saturating_add(age_ms));
        let is_silent = self.last.is_none() || self.silent_since.is_some();
        if is_silent {
            let leader_since_ms = self.silent_since.map_or(0, since);
            lose(&mut status, leader_since_ms, lease);
        }
        status
    }
}

fn lose(status: &mut QuorumStatus, leader_since_ms: u64, lease: Duration) {
    let needed = status.majority.needed;
    status.majority = Majority {
        held: false,
        live: 0,
        needed,
        margin: i64::try_from(needed).map_or(i64::MIN, |needed| -needed),
        leader: None,
        leader_since_ms,
        missing: status.voters.iter().map(|voter| voter.name.clone()).collect(),
        last_admitted_age_ms: status.majority.last_admitted_age_ms,
        drill_ms_left: None,
    };
    for voter in &mut status.voters {
        voter.live = false;
        voter.leads = false;
    }
    let age = Duration::from_millis(status.age_ms);
    let seen = Seen { held: false, live: 0, needed, age, lease };
    (status.continues, status.stops) = what_goes_on(&seen, &status.policies);
}

/// Before any voter has answered, the configured addresses stand for their names.
fn never_heard(voters: &[String]) -> QuorumStatus {
    let voter = |address: &String| crate::role::VoterStatus {
        name: address.clone(),
        address: address.clone(),
        ..crate::role::VoterStatus::default()
    };
    QuorumStatus {
        majority: Majority {
            held: false,
            live: 0,
            needed: voters.len() / 2 + 1,
            margin: 0,
            leader: None,
            leader_since_ms: 0,
            missing: Vec::new(),
            last_admitted_age_ms: None,
            drill_ms_left: None,
        },
        continues: Vec::new(),
        stops: Vec::new(),
        voters: voters.iter().map(voter).collect(),
        age_ms: 0,
        membership: Membership::default(),
        policies: Vec::new(),
        load: Load::default(),
        failed_copies: FailedCopies::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: Duration = Duration::from_secs(4);

    fn at(milliseconds: u64) -> ClockReading {
        let now = Duration::from_millis(milliseconds);
        ClockReading { boottime: now, monotonic_raw: now }
    }

    fn voters() -> Vec<String> {
        ["a:1", "b:1", "c:1"].map(str::to_owned).to_vec()
    }

    #[test]
    fn a_node_that_never_heard_a_voter_says_so() {
        let status = QuorumKnown::default().status(at(5), &voters(), LEASE);

        assert!(!status.majority.held);
        assert_eq!((status.majority.live, status.majority.needed), (0, 2));
        assert_eq!(status.majority.missing, voters());
        assert!(!status.stops.is_empty());
    }

    #[test]
    fn silence_is_said_within_seconds_and_then_seldom() {
        let mut said = None;
        let mut is_said = |since, now| is_worth_saying(since, &mut said, at(now));

        assert!(!is_said(Some(at(0)), 1000));
        assert!(is_said(Some(at(0)), 3500));
        assert!(!is_said(Some(at(0)), 60_000));
        assert!(is_said(Some(at(0)), 604_000));
        assert!(!is_said(None, 605_000));
        assert!(is_said(Some(at(606_000)), 610_000), "it is another silence");
    }

    #[test]
    fn old_news_of_a_held_majority_is_no_green_light() {
        let mut held = never_heard(&voters());
        held.majority = Majority { held: true, live: 3, margin: 1, ..held.majority };
        held.age_ms = 10;
        let mut known = QuorumKnown { last: Some((held, at(100))), ..QuorumKnown::default() };

        let fresh = known.status(at(150), &voters(), LEASE);
        assert_eq!((fresh.majority.held, fresh.age_ms), (true, 60));
        assert!(known.is_held());

        known.silent_since = Some(at(200));
        let silent = known.status(at(300), &voters(), LEASE);

        assert_eq!((silent.majority.held, silent.majority.live), (false, 0));
        assert!(!known.is_held());
        assert_eq!((silent.majority.margin, silent.age_ms), (-2, 210));
        assert_eq!(silent.majority.missing, voters());
    }
}
