//! [`QuorumView`]: what a node knows of the metadata majority. It does no I/O.

use std::sync::Mutex;
use std::time::Duration;

use palisade_engine::io::clock::ClockReading;
use palisade_sidecar_metadata::state::FailedCopies;
use palisade_sidecar_metadata::status::{
    Load, Majority, MajorityView, Membership, QuorumStatus, describe_impact,
};
use tokio::sync::Notify;

use crate::agent::sync::lock;

/// The last known state of the majority. While no voter answers, the majority counts as lost.
#[derive(Debug, Default)]
pub(crate) struct QuorumView {
    known: Mutex<Known>,
    session_opened: Notify,
}

#[derive(Debug, Default)]
struct Known {
    /// The last answer from any voter, and when it arrived.
    last: Option<(QuorumStatus, ClockReading)>,
    /// Since when no voter has answered.
    silent_since: Option<ClockReading>,
    /// The voter that gave the last authoritative answer.
    voter: Option<String>,
    /// Whether the latest news of the voters is a poll that reached none of them.
    is_silent: bool,
}

impl QuorumView {
    /// Records a voter's answer.
    pub(crate) fn record_answer(
        &self,
        status: QuorumStatus,
        voter: Option<String>,
        now: ClockReading,
    ) {
        *lock(&self.known) =
            Known { last: Some((status, now)), silent_since: None, voter, is_silent: false };
    }

    /// Records that no voter answered, and returns since when none has.
    pub(crate) fn record_silence(&self, now: ClockReading) -> ClockReading {
        let mut known = lock(&self.known);
        known.is_silent = true;
        *known.silent_since.get_or_insert(now)
    }

    /// Records that a voter has accepted a session. The state of the majority stays as it is until
    /// the next poll, which this starts at once.
    pub(crate) fn record_session(&self) {
        lock(&self.known).is_silent = false;
        self.session_opened.notify_one();
    }

    /// Waits until a session has opened since the last call.
    pub(crate) async fn session_opened(&self) {
        self.session_opened.notified().await;
    }

    /// Returns the voter that gave the last authoritative answer.
    pub(crate) fn voter(&self) -> Option<String> {
        lock(&self.known).voter.clone()
    }

    /// Returns whether a voter answers and reports that the majority is held.
    pub(crate) fn is_held(&self) -> bool {
        let is_held = |(status, _): &(QuorumStatus, _)| status.majority.held;
        let known = lock(&self.known);
        known.silent_since.is_none() && known.last.as_ref().is_some_and(is_held)
    }

    /// Returns whether the last poll reached no voter, and no session has opened since.
    pub(crate) fn is_silent(&self) -> bool {
        lock(&self.known).is_silent
    }

    /// Returns whether, as far as this node knows, too few voters are live to elect a leader.
    pub(crate) fn lacks_voters(&self) -> bool {
        let known = lock(&self.known);
        let majority = known.last.as_ref().map(|(status, _)| &status.majority);
        known.silent_since.is_some()
            || majority.is_some_and(|majority| majority.live < majority.needed)
    }

    /// Returns the quorum status as of `now`. If no voter answers, the majority is reported as
    /// lost, whatever the last answer said.
    pub(crate) fn status(
        &self,
        now: ClockReading,
        voters: &[String],
        lease: Duration,
    ) -> QuorumStatus {
        let since = |earlier: ClockReading| {
            u64::try_from(now.elapsed_for_holder(earlier).as_millis()).unwrap_or(u64::MAX)
        };
        let known = lock(&self.known);
        let (mut status, age_ms) = match &known.last {
            Some((status, at)) => (status.clone(), since(*at)),
            None => (initial_status(voters), 0),
        };
        status.age_ms = status.age_ms.saturating_add(age_ms);
        for voter in &mut status.voters {
            voter.last_contact_ms = voter.last_contact_ms.map(|ms| ms.saturating_add(age_ms));
        }
        let last_admitted = &mut status.majority.last_admitted_age_ms;
        *last_admitted = last_admitted.map(|ms| ms.saturating_add(age_ms));
        let is_silent = known.last.is_none() || known.silent_since.is_some();
        if is_silent {
            let leader_since_ms = known.silent_since.map_or(0, since);
            mark_majority_lost(&mut status, leader_since_ms, lease);
        }
        status
    }
}

fn mark_majority_lost(status: &mut QuorumStatus, leader_since_ms: u64, lease: Duration) {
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
    let seen = MajorityView { held: false, live: 0, needed, age, lease };
    (status.continues, status.stops) = describe_impact(&seen, &status.policies);
}

/// Returns the status before any voter has answered. The configured addresses serve as names.
fn initial_status(voters: &[String]) -> QuorumStatus {
    let voter = |address: &String| palisade_sidecar_metadata::status::VoterStatus {
        name: address.clone(),
        address: address.clone(),
        ..palisade_sidecar_metadata::status::VoterStatus::default()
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

    fn voters() -> Vec<String> {
        ["a:1", "b:1", "c:1"].map(str::to_owned).to_vec()
    }

    fn at(milliseconds: u64) -> ClockReading {
        let now = Duration::from_millis(milliseconds);
        ClockReading { boottime: now, monotonic_raw: now }
    }

    #[test]
    fn majority_is_lost_before_any_voter_has_answered() {
        let status = QuorumView::default().status(at(5), &voters(), LEASE);

        assert!(!status.majority.held);
        assert_eq!((status.majority.live, status.majority.needed), (0, 2));
        assert_eq!(status.majority.missing, voters());
        assert!(!status.stops.is_empty());
    }

    #[test]
    fn majority_counts_as_lost_once_no_voter_answers() {
        let mut held = initial_status(&voters());
        held.majority = Majority { held: true, live: 3, margin: 1, ..held.majority };
        held.age_ms = 10;
        let known = QuorumView::default();
        known.record_answer(held, None, at(100));

        let fresh = known.status(at(150), &voters(), LEASE);
        assert_eq!((fresh.majority.held, fresh.age_ms), (true, 60));
        assert!(known.is_held());

        known.record_silence(at(200));
        assert_eq!(known.record_silence(at(250)), at(200));
        let silent = known.status(at(300), &voters(), LEASE);

        assert_eq!((silent.majority.held, silent.majority.live), (false, 0));
        assert!(!known.is_held());
        assert_eq!((silent.majority.margin, silent.age_ms), (-2, 210));
        assert_eq!(silent.majority.missing, voters());
    }
}
