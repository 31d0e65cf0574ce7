//! Pre-vote: a voter stands for election only after a majority has said that it would vote for it.
//!
//! openraft starts elections on a timer and has no pre-vote. A candidate with a shorter log, or two
//! candidates at once, then cost another election timeout, during which leases expire. Its timer is
//! therefore disabled, and this module triggers each election. See
//! `docs/PROTOCOL.md#the-metadata-raft-group`.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use openraft::{LogId, ServerState, Vote};
use palisade_sidecar_metadata::timings::Timings;
use tokio::time::{Instant, sleep};

use crate::member::context::VoterContext;
use crate::raft::{Member, RaftId, Request, Response};

/// The part of the Raft core's state that decides elections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ElectionState {
    /// The newest leader or candidate that this voter has accepted.
    vote: Vote<RaftId>,
    /// When that leader or candidate was last heard.
    heard: Instant,
    last_log: Option<LogId<RaftId>>,
    leads: bool,
}

impl ElectionState {
    /// Returns whether openraft would vote for a candidate whose log ends at `last_log`, after
    /// hearing nothing for `silent`.
    fn would_vote(&self, last_log: Option<LogId<RaftId>>, silent: Duration, t: &Timings) -> bool {
        let is_bound = self.vote.is_committed() && silent <= t.election_max;
        !is_bound && last_log >= self.last_log
    }

    /// Returns how long after its last contact this voter stands for election. `jitter` is uniform
    /// in 0..1 and keeps voters from standing at the same moment.
    fn timeout(&self, leader: Leader, t: &Timings, jitter: f64) -> Duration {
        let random_timeout = t.election_min + (t.election_max - t.election_min).mul_f64(jitter);
        match leader {
            _ if !self.vote.is_committed() => random_timeout,
            // The others reject candidates until the leader's last message is this old.
            Leader::Ended => t.election_max + t.heartbeat.mul_f64(jitter),
            // The leader may only be slow.
            Leader::Silent => t.election_max + random_timeout,
        }
    }
}

/// What a voter knows about the process of the leader that it follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Leader {
    /// The process may still be running.
    Silent,
    /// The connection to it has closed, and reconnecting has failed.
    Ended,
}

/// Stands for election whenever the group needs a leader, until the Raft core stops.
pub(crate) async fn run_elections(voter: Arc<VoterContext>) {
    let timings = voter.config.timings;
    let mut contacts = voter.contacts.changed();
    let mut jitter = fastrand::f64();
    let mut has_stood = false;
    while let Some(state) = voter.election_state().await {
        let pause = if state.leads || !voter.may_stand() {
            timings.heartbeat
        } else if voter.members().voters().len() == 1 && !has_stood {
            // A sole voter has no other leader to wait for.
            Duration::ZERO
        } else {
            let timeout = state.timeout(voter.leader_of(&state.vote), &timings, jitter);
            timeout.saturating_sub(state.heard.elapsed())
        };
        if !pause.is_zero() {
            tokio::select! {
                () = sleep(pause.min(timings.heartbeat)) => {}
                // The connection to the leader may have closed.
                Ok(()) = contacts.changed() => {}
            }
        } else if voter.pre_vote_and_stand().await {
            (jitter, has_stood) = (fastrand::f64(), true);
        } else {
            sleep(timings.heartbeat.mul_f64(0.25 + fastrand::f64() / 4.0)).await;
        }
    }
}

impl VoterContext {
    /// Reads the election state, or returns `None` once the Raft core has stopped.
    async fn election_state(&self) -> Option<ElectionState> {
        let last_log = self.node.raft().data_metrics().borrow().last_log;
        let state = self.node.raft().with_raft_state(move |state| ElectionState {
            vote: *state.vote_ref(),
            heard: state.vote_last_modified().unwrap_or_else(Instant::now),
            last_log,
            leads: state.server_state == ServerState::Leader,
        });
        state.await.ok()
    }

    /// Answers a pre-vote from a voter whose log ends at `last_log`. The answer is not binding.
    pub(crate) async fn would_vote(&self, last_log: Option<LogId<RaftId>>) -> bool {
        // A leader that a majority acknowledges must not be replaced because one voter cannot hear
        // it.
        if self.leading_term().is_some() {
            return false;
        }
        let state = self.election_state().await;
        state.is_some_and(|state| {
            state.would_vote(last_log, state.heard.elapsed(), &self.config.timings)
        })
    }

    /// Runs a pre-vote and stands for election if it succeeds. Returns whether the voter stood.
    pub(crate) async fn pre_vote_and_stand(&self) -> bool {
        let Some(state) = self.election_state().await.filter(|state| !state.leads) else {
            return false;
        };
        let members = self.members();
        let within = self.config.timings.election_min;
        let others = members.voters().into_iter().filter(|member| member.id != self.node.id());
        let mut asked: FuturesUnordered<_> = others
            .map(|member| async {
                let question = Request::WouldVote { last_log: state.last_log };
                (&member.name, self.peers.call(member, question, within).await)
            })
            .collect();
        let mut willing = vec![self.name()];
        while !members.quorum(|name| willing.contains(&name)).is_held() {
            match asked.next().await {
                Some((name, Ok(Response::WouldVote(true)))) => willing.push(name),
                Some(_) => {}
                None => return false,
            }
        }
        // If this voter has voted for another candidate meanwhile, it must not disrupt that
        // election.
        if self.election_state().await.is_none_or(|now| now.vote != state.vote) {
            return false;
        }
        tracing::info!(after = state.vote.leader_id().term, "this voter stands for election");
        self.node.raft().trigger().elect().await.is_ok()
    }

    fn leader_of(&self, vote: &Vote<RaftId>) -> Leader {
        let members = self.members();
        let followed = vote.leader_id().voted_for().and_then(|id| members.by_id(id));
        // A removed member no longer leads.
        let has_ended = followed.is_none_or(|member| {
            self.contacts.get(&member.name).is_some_and(|contact| contact.is_broken)
        });
        if has_ended { Leader::Ended } else { Leader::Silent }
    }

    /// Returns whether this voter may stand for election. It must have a vote, reach a majority and
    /// not be rejected. It must also have tried every other voter once, so that it would know if
    /// the cluster had been recovered without it.
    fn may_stand(&self) -> bool {
        let members = self.members();
        if members.log_id().is_none() || !members.is_voter(self.node.id()) {
            return false;
        }
        let (quorum, refusal) = self.observed_quorum();
        let is_tried = |member: &Member| {
            member.id == self.node.id()
                || self.contacts.get(&member.name).is_some_and(|contact| contact.is_tried())
        };
        quorum.is_held()
            && refusal.is_none()
            && !self.directory.knows_newer_lineage()
            && members.voters().into_iter().all(is_tried)
    }
}

#[cfg(test)]
mod tests {
    use openraft::CommittedLeaderId;

    use super::*;

    fn log(term: u64, index: u64) -> Option<LogId<RaftId>> {
        Some(LogId::new(CommittedLeaderId::new(term, 1), index))
    }

    fn state(vote: Vote<RaftId>) -> ElectionState {
        ElectionState { vote, heard: Instant::now(), last_log: log(3, 7), leads: false }
    }

    #[test]
    fn pre_vote_is_denied_while_the_leader_was_heard_recently() {
        let t = Timings::default();
        let following = state(Vote::new_committed(3, 1));
        let late = t.election_max + Duration::from_millis(1);

        assert!(!following.would_vote(log(3, 7), t.election_max, &t));
        assert!(following.would_vote(log(3, 7), late, &t));
        assert!(state(Vote::new(4, 2)).would_vote(log(3, 7), Duration::ZERO, &t));
    }

    #[test]
    fn a_shorter_log_gets_no_vote() {
        let t = Timings::default();
        let state = state(Vote::new(4, 2));

        assert!(!state.would_vote(log(3, 6), t.lease, &t));
        assert!(!state.would_vote(log(2, 9), t.lease, &t));
        assert!(!state.would_vote(None, t.lease, &t));
        assert!(state.would_vote(log(4, 1), t.lease, &t));
    }

    #[test]
    fn a_leader_whose_process_has_ended_is_replaced_before_one_that_may_be_slow() {
        for t in [Timings::default(), Timings::fast()] {
            let following = state(Vote::new_committed(3, 1));
            let latest_after_end = following.timeout(Leader::Ended, &t, 1.0);

            assert!(latest_after_end < following.timeout(Leader::Silent, &t, 0.0));
            // Any earlier, the others would reject the candidate.
            assert!(following.timeout(Leader::Ended, &t, 0.0) >= t.election_max);
            assert!(state(Vote::new(4, 2)).timeout(Leader::Silent, &t, 1.0) <= t.election_max);
        }
    }
}
