//! Routes proposals to the leader and commits them. Queued proposals share a log entry, and several
//! entries are in flight at once.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use openraft::ServerState;
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::state::{
    Command, NEWEST_LAYOUT, OperationId, Outcome, Proposal, Refusal, View, encode,
};
use palisade_sidecar_metadata::status::{Answer, VoterChange, VoterRequest};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::context::{Route, VoterContext};
use super::proposal_queue::{ProposalBatches, PushError, Reply};
use crate::raft::{Change, ProposeAnswer, RaftId, Request, Response, VoterNode};

/// The maximum encoded size of one command.
const COMMAND_BYTES_MAX: usize = 256 << 10;
/// The number of full entries that may be in flight.
const ENTRIES_IN_FLIGHT_MAX: usize = 4;
/// A caller's deadline is capped at this value.
pub(crate) const DEADLINE_MAX: Duration = Duration::from_secs(60);
/// The polling interval for changes that send no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The result of one attempt to have the leader commit a request.
pub(crate) enum Attempt {
    Answered(Answer),
    NotLeading,
    /// The outcome is unknown: the change may be in the log.
    Lost,
}

/// A request that only the leader can carry out.
#[derive(Debug)]
pub(crate) enum LeaderRequest {
    Proposal { proposal: Box<Proposal>, bytes: usize },
    Voters(VoterRequest),
}

impl LeaderRequest {
    fn operation(&self) -> OperationId {
        match self {
            LeaderRequest::Proposal { proposal, .. } => proposal.operation,
            LeaderRequest::Voters(request) => request.operation,
        }
    }

    /// Returns whether a retry with the same operation id is idempotent.
    fn repeats_safely(&self) -> bool {
        match self {
            LeaderRequest::Proposal { proposal, .. } => proposal.repeats_safely(),
            // A membership change that is already in effect is not applied again.
            LeaderRequest::Voters(_) => true,
        }
    }

    /// Returns whether the answer to a retry also covers an earlier attempt that may be in the log.
    /// A refusal does not if it came from before the log, or from the current membership.
    fn is_conclusive(&self, answer: &Answer) -> bool {
        match (self, answer) {
            // Only a leader other than the target refuses a transfer in this way.
            (
                LeaderRequest::Voters(VoterRequest {
                    change: VoterChange::Transfer { .. }, ..
                }),
                Answer::Refused { reason: Refusal::VoterUnreachable { .. }, .. },
            ) => true,
            (LeaderRequest::Voters(_), Answer::Refused { .. })
            | (_, Answer::Refused { reason: Refusal::CannotKnow { .. }, .. }) => false,
            (_, Answer::Refused { retry_after, .. }) => retry_after.is_zero(),
            _ => true,
        }
    }

    fn forwarded(&self, deadline_ms: u64) -> Request {
        match self {
            LeaderRequest::Proposal { proposal, .. } => Request::propose(proposal, deadline_ms),
            LeaderRequest::Voters(request) => {
                Request::ChangeVoters { request: request.clone(), deadline_ms }
            }
        }
    }
}

impl VoterContext {
    /// Proposes from any voter. See [`propose_as`](super::MetadataRole::propose_as).
    pub(crate) async fn propose(&self, proposal: Proposal, deadline: Duration) -> Answer {
        let layout = proposal.command.layout();
        let bytes = match self.check_layout(layout).and_then(|()| self.checked_size(&proposal)) {
            Ok(bytes) => bytes,
            Err(refused) => return refused,
        };
        // The leader puts the newest layout in force by itself, but may not have done so yet.
        if layout == NEWEST_LAYOUT && self.node.view().layout() < layout {
            let begin = Proposal { operation: proposal.operation, command: Command::BeginDefaults };
            let bytes = encode(&begin).len();
            let begin = LeaderRequest::Proposal { proposal: Box::new(begin), bytes };
            match self.submit(begin, deadline).await {
                Answer::Admitted { .. } => {}
                failed => return failed,
            }
        }
        self.submit(LeaderRequest::Proposal { proposal: Box::new(proposal), bytes }, deadline).await
    }

    fn check_layout(&self, layout: u8) -> Result<(), Answer> {
        if self.node.view().layout().max(self.layout_read_by_all()) >= layout {
            return Ok(());
        }
        Err(self.refuse(match self.route() {
            Route::NoMajority => Refusal::NoMajority,
            Route::NoLeader => Refusal::NoLeader,
            _ => Refusal::VotersTooOld,
        }))
    }

    /// Sends a request to the leader, and retries across leader changes until the deadline.
    #[inline(never)]
    pub(crate) fn submit(&self, asked: LeaderRequest, deadline: Duration) -> BoxFuture<'_, Answer> {
        Box::pin(async move {
            let until = Instant::now() + deadline.min(DEADLINE_MAX);
            let unknown = Answer::Unknown { operation_id: asked.operation() };
            let mut contacts = self.contacts.changed();
            let mut metrics = self.node.metrics();
            let mut may_be_in_log = false;
            let mut may_wait_for_nodes = !matches!(asked, LeaderRequest::Voters(_));
            loop {
                let route = self.route();
                let refusal = match &route {
                    Route::Here | Route::To { .. } => {
                        match self.submit_once(&route, &asked, until).await {
                            Attempt::Answered(Answer::Refused {
                                reason: Refusal::CannotKnow { .. },
                                ..
                            }) if may_wait_for_nodes => {
                                may_wait_for_nodes = false;
                                self.wait_for_inventories(until).await;
                                continue;
                            }
                            Attempt::Answered(answer)
                                if may_be_in_log && !asked.is_conclusive(&answer) =>
                            {
                                return unknown;
                            }
                            Attempt::Answered(answer) => return answer,
                            Attempt::NotLeading => {}
                            Attempt::Lost if !asked.repeats_safely() => return unknown,
                            Attempt::Lost => may_be_in_log = true,
                        }
                        Refusal::NoLeader
                    }
                    Route::NoLeader => Refusal::NoLeader,
                    Route::NoMajority => Refusal::NoMajority,
                    Route::KeptOut(refusal) => Refusal::KeptOut { why: refusal.to_string() },
                    Route::Stopped => Refusal::Stopping,
                };
                let is_final = match route {
                    Route::Stopped | Route::KeptOut(_) => true,
                    // A voter that has just started has not reached the others yet.
                    Route::NoMajority => self.lifecycle.uptime() > self.config.timings.voter_silent,
                    _ => false,
                };
                if is_final || Instant::now() >= until {
                    return if may_be_in_log { unknown } else { self.refuse(refusal) };
                }
                tokio::select! {
                    Ok(()) = contacts.changed() => {}
                    Ok(()) = metrics.changed() => {}
                    () = sleep_until(until.min(Instant::now() + POLL_INTERVAL)) => {}
                }
            }
        })
    }

    async fn submit_once(&self, route: &Route, asked: &LeaderRequest, until: Instant) -> Attempt {
        match (route, asked) {
            (Route::To { name }, _) => self.forward(name, asked, until).await,
            (_, LeaderRequest::Proposal { proposal, bytes }) => {
                self.propose_here(Proposal::clone(proposal), *bytes, until).await
            }
            (_, LeaderRequest::Voters(request)) => self.change_voters(request, until).await,
        }
    }

    /// Handles a proposal that another voter has forwarded. It is not forwarded again.
    pub(crate) async fn propose_forwarded(&self, proposal: Proposal, deadline_ms: u64) -> Response {
        let until = Instant::now() + Duration::from_millis(deadline_ms).min(DEADLINE_MAX);
        let operation_id = proposal.operation;
        let bytes = encode(&proposal).len();
        if self.leading_term().is_none() {
            return Response::Propose(ProposeAnswer::NotLeading);
        }
        Response::Propose(match self.propose_here(proposal, bytes, until).await {
            Attempt::Answered(answer) => ProposeAnswer::Answered(answer),
            Attempt::NotLeading => ProposeAnswer::NotLeading,
            Attempt::Lost => ProposeAnswer::Answered(Answer::Unknown { operation_id }),
        })
    }

    /// Gives the nodes that are up a moment to report their streams after a recovery. Half of the
    /// caller's time is left for the next attempt.
    async fn wait_for_inventories(&self, until: Instant) {
        let now = Instant::now();
        let end =
            now + (until.saturating_duration_since(now) / 2).min(self.config.timings.lease * 2);
        let expects_any = |view: &View| view.unclaimed().awaited(view).any(|node| !node.gone);
        while expects_any(&self.node.view()) && Instant::now() < end {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until a voter is no longer live.
    async fn wait_until_lost(&self, name: &str) {
        let silent = self.config.timings.voter_silent;
        while self.contacts.get(name).is_some_and(|contact| contact.is_live(silent)) {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Proposes a no-op through this voter's own log, and returns whether it committed.
    pub(crate) async fn commits_barrier(&self, deadline: Duration) -> bool {
        let proposal = Proposal { operation: OperationId::random(), command: Command::Noop };
        let bytes = encode(&proposal).len();
        let local = self.propose_here(proposal, bytes, Instant::now() + deadline).await;
        matches!(local, Attempt::Answered(Answer::Admitted { .. }))
    }

    /// Proposes a decision that only the leader of `term` may make, such as the expiry of a lease.
    /// It is never forwarded.
    pub(crate) async fn propose_in(
        &self,
        term: u64,
        proposal: Proposal,
        deadline: Duration,
    ) -> Answer {
        let operation_id = proposal.operation;
        let bytes = match self.checked_size(&proposal) {
            Ok(bytes) => bytes,
            Err(refused) => return refused,
        };
        if self.leading_term() != Some(term) {
            return self.refuse(Refusal::NoLeader);
        }
        match self.propose_here(proposal, bytes, Instant::now() + deadline).await {
            Attempt::Answered(answer) => answer,
            Attempt::NotLeading => self.refuse(Refusal::NoLeader),
            Attempt::Lost => Answer::Unknown { operation_id },
        }
    }

    /// Returns the encoded size of a proposal, or a refusal if it is too large.
    fn checked_size(&self, proposal: &Proposal) -> Result<usize, Answer> {
        let bytes = encode(proposal).len();
        if bytes <= COMMAND_BYTES_MAX {
            return Ok(bytes);
        }
        let bytes = bytes as u64;
        let bytes_max = COMMAND_BYTES_MAX as u64;
        Err(self.refuse(Refusal::TooLarge { bytes, bytes_max }))
    }

    /// Queues a proposal on this voter and waits for its outcome.
    pub(crate) async fn propose_here(
        &self,
        proposal: Proposal,
        bytes: usize,
        until: Instant,
    ) -> Attempt {
        let operation_id = proposal.operation;
        let answered = match self.proposals.push(proposal, bytes) {
            Ok(answered) => answered,
            Err(PushError::Full) => return Attempt::Answered(self.refuse(Refusal::Busy)),
            Err(PushError::Closed) => return Attempt::NotLeading,
        };
        match timeout_at(until, answered).await {
            Ok(Ok((index, Outcome::Done(response)))) => {
                Attempt::Answered(Answer::Admitted { index, operation_id, response })
            }
            Ok(Ok((_, Outcome::Refused(reason)))) => Attempt::Answered(self.refuse(reason)),
            Ok(Err(_dropped)) => Attempt::Lost,
            Err(_elapsed) => Attempt::Answered(Answer::Unknown { operation_id }),
        }
    }

    async fn forward(&self, name: &str, asked: &LeaderRequest, until: Instant) -> Attempt {
        let Some(leader) = self.other_member(name) else { return Attempt::NotLeading };
        let remaining = until.saturating_duration_since(Instant::now());
        let request = asked.forwarded(millis(remaining));
        let called = tokio::select! {
            called = self.peers.call(&leader, request, remaining) => called,
            // A silent leader will not answer, but its successor may.
            () = self.wait_until_lost(name) => return Attempt::Lost,
        };
        match called {
            // A failing or deposed leader does not know the outcome, but its successor may.
            Ok(Response::Propose(ProposeAnswer::Answered(Answer::Unknown { .. }))) => Attempt::Lost,
            Ok(Response::Propose(ProposeAnswer::Answered(answer))) => Attempt::Answered(answer),
            Ok(Response::Propose(ProposeAnswer::NotLeading)) => Attempt::NotLeading,
            Ok(_) => Attempt::Lost,
            Err(error) if error.may_have_arrived() => Attempt::Lost,
            Err(_) => Attempt::NotLeading,
        }
    }
}

/// Turns queued proposals into log entries. Each entry costs every voter a durable write, so
/// proposals gather until the previous entry has committed, unless that one was full.
pub(crate) async fn run_proposer(voter: Arc<VoterContext>, mut batches: ProposalBatches) {
    let mut in_flight = JoinSet::new();
    while let Some((proposals, replies)) = batches.next_batch().await {
        let in_flight_max = if batches.has_backlog() { ENTRIES_IN_FLIGHT_MAX } else { 1 };
        let voter = Arc::clone(&voter);
        in_flight.spawn(async move {
            tokio::select! {
                () = commit(&voter, proposals, replies) => {}
                () = voter.lifecycle.stop_requested() => {}
            }
        });
        while in_flight.len() >= in_flight_max {
            if let Some(Err(error)) = in_flight.join_next().await {
                tracing::error!(%error, "the outcome of an entry is unknown");
            }
        }
    }
}

async fn commit(voter: &VoterContext, proposals: Vec<Proposal>, replies: Vec<Reply>) {
    let changes = proposals.iter().filter(|proposal| proposal.command.is_change()).count();
    let written = tokio::select! {
        biased;
        written = voter.node.raft().client_write(Change { proposals }) => written,
        // If a snapshot replaces the log, openraft never completes the write, and this entry would
        // stay in flight forever.
        () = deposed(voter) => return,
    };
    match written {
        Ok(written) => {
            voter.stats.note_changes(changes);
            voter.leadership.record_admitted(Instant::now());
            for (reply, outcome) in replies.into_iter().zip(written.data.outcomes) {
                // A caller that has timed out was already told that the outcome is unknown.
                let _ = reply.send((written.log_id.index, outcome));
            }
        }
        Err(error) => tracing::debug!(%error, "the outcome of an entry is unknown"),
    }
}

/// Completes one lease duration after this voter has lost its current leadership.
async fn deposed(voter: &VoterContext) {
    let mut metrics = voter.node.metrics();
    let term = metrics.borrow_and_update().current_term;
    let is_over = |metrics: &openraft::RaftMetrics<RaftId, VoterNode>| {
        metrics.state != ServerState::Leader || metrics.current_term != term
    };
    // An error means that the Raft core has ended, so the write will not complete either.
    drop(metrics.wait_for(is_over).await);
    sleep(voter.config.timings.lease).await;
}

#[cfg(test)]
mod tests {
    use palisade_sidecar_metadata::status::VoterChange;

    use super::*;

    #[test]
    fn only_a_state_machine_refusal_is_conclusive_after_an_unknown_outcome() {
        let operation = OperationId::random();
        let proposal = Proposal { operation, command: Command::Noop };
        let proposal = LeaderRequest::Proposal { proposal: Box::new(proposal), bytes: 0 };
        let change = VoterChange::Remove { name: "v3".into(), force: false };
        let voters = LeaderRequest::Voters(VoterRequest { operation, change, dry_run: false });
        let refused = |reason, retry_ms| Answer::Refused {
            reason,
            live: 3,
            needed: 2,
            missing: vec![],
            retry_after: Duration::from_millis(retry_ms),
        };

        assert!(!proposal.is_conclusive(&refused(Refusal::Busy, 1000)));
        assert!(proposal.is_conclusive(&refused(Refusal::StreamExists { name: "s".into() }, 0)));
        assert!(!voters.is_conclusive(&refused(Refusal::VoterNotFound { name: "v3".into() }, 0)));
        let admitted = Answer::Admitted {
            index: 1,
            operation_id: operation,
            response: palisade_sidecar_metadata::state::Done::Nothing,
        };
        assert!(proposal.is_conclusive(&admitted) && voters.is_conclusive(&admitted));
    }
}
