//! Takes proposals to a majority: many waiting ones become one entry, several entries are in flight.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::context::{Route, VoterContext, millis};
use super::proposal_queue::{ProposalBatches, PushError, Reply};
use crate::raft::{Change, ProposeAnswer, RaftId, Request, Response, VoterNode};
use crate::state::{AnyProposal, Command, OperationId, Outcome, Proposal, Refusal, encode};
use crate::status::{Answer, VoterRequest};

/// How large one command may be.
const COMMAND_BYTES_MAX: usize = 256 << 10;
/// How many entries are in flight; while they are, proposals gather.
pub(crate) const ENTRIES_IN_FLIGHT_MAX: usize = 4;
/// The longest deadline a caller gets.
pub(crate) const DEADLINE_MAX: Duration = Duration::from_secs(60);
/// How long to wait before looking again where nothing told of a change.
const LOOK_AGAIN: Duration = Duration::from_millis(50);

/// What became of a proposal on this voter.
pub(crate) enum Local {
    Answered(Answer),
    NotLeading,
    /// It may be in the log.
    Lost,
}

/// What only the leader can do.
#[derive(Debug)]
pub(crate) enum Asked {
    Proposal { proposal: Proposal, bytes: usize },
    Voters(VoterRequest),
}

impl Asked {
    fn operation(&self) -> OperationId {
        match self {
            Asked::Proposal { proposal, .. } => proposal.operation,
            Asked::Voters(request) => request.operation,
        }
    }

    /// Whether repeating it under the same id can only give the first answer again.
    fn repeats_safely(&self) -> bool {
        match self {
            Asked::Proposal { proposal, .. } => proposal.repeats_safely(),
            // What is so already is not done twice.
            Asked::Voters(_) => true,
        }
    }

    /// Whether the answer to a repetition is the one to what may be in the log. What was refused on its way there, or because
    /// of what the voters are by now, says nothing of that.
    fn settles(&self, answer: &Answer) -> bool {
        match (self, answer) {
            (Asked::Proposal { .. }, Answer::Refused { retry_after, .. }) => retry_after.is_zero(),
            (Asked::Voters(_), Answer::Refused { .. }) => false,
            _ => true,
        }
    }

    fn forwarded(&self, deadline_ms: u64) -> Request {
        match self {
            Asked::Proposal { proposal, .. } => {
                Request::Propose { proposal: proposal.clone(), deadline_ms }
            }
            Asked::Voters(request) => {
                Request::ChangeVoters { request: request.clone(), deadline_ms }
            }
        }
    }
}

impl VoterContext {
    /// Proposes from any voter; see [`MetadataRole::propose_as`](super::MetadataRole::propose_as).
    pub(crate) async fn propose(&self, proposal: Proposal, deadline: Duration) -> Answer {
        match self.sized(&proposal) {
            Ok(bytes) => self.ask(Asked::Proposal { proposal, bytes }, deadline).await,
            Err(refused) => refused,
        }
    }

    /// Takes something to the leader, wherever it is, for as long as the deadline allows.
    pub(crate) async fn ask(&self, asked: Asked, deadline: Duration) -> Answer {
        let until = Instant::now() + deadline.min(DEADLINE_MAX);
        let unknown = Answer::Unknown { operation_id: asked.operation() };
        let (mut contacts, mut metrics) = (self.contacts.changed(), self.node.metrics());
        let mut may_be_in_log = false;
        loop {
            let route = self.route();
            let refusal = match &route {
                Route::Here | Route::To { .. } => {
                    match self.ask_leader(&route, &asked, until).await {
                        Local::Answered(answer) if may_be_in_log && !asked.settles(&answer) => {
                            return unknown;
                        }
                        Local::Answered(answer) => return answer,
                        Local::NotLeading => {}
                        Local::Lost if !asked.repeats_safely() => return unknown,
                        Local::Lost => may_be_in_log = true,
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
                // A voter that has just started has not met the others yet.
                Route::NoMajority => self.lifecycle.uptime() > self.config.timings.voter_silent,
                _ => false,
            };
            if is_final || Instant::now() >= until {
                return if may_be_in_log { unknown } else { self.refuse(refusal) };
            }
            tokio::select! {
                _ = contacts.changed() => {}
                _ = metrics.changed() => {}
                () = sleep_until(until.min(Instant::now() + LOOK_AGAIN)) => {}
            }
        }
    }

    async fn ask_leader(&self, route: &Route, asked: &Asked, until: Instant) -> Local {
        match (route, asked) {
            (Route::To { name }, _) => self.forward(name, asked, until).await,
            (_, Asked::Proposal { proposal, bytes }) => {
                self.propose_here(proposal.clone(), *bytes, until).await
            }
            (_, Asked::Voters(request)) => self.change_voters(request, until).await,
        }
    }

    /// Proposes on this voter only; for proposals that other voters forward.
    pub(crate) async fn propose_forwarded(
        &self,
        proposal: Proposal,
        deadline: Duration,
    ) -> ProposeAnswer {
        let until = Instant::now() + deadline.min(DEADLINE_MAX);
        let operation_id = proposal.operation;
        let bytes = encode(&proposal).len();
        if self.leading_term().is_none() {
            return ProposeAnswer::NotLeading;
        }
        match self.propose_here(proposal, bytes, until).await {
            Local::Answered(answer) => ProposeAnswer::Answered(answer),
            Local::NotLeading => ProposeAnswer::NotLeading,
            Local::Lost => ProposeAnswer::Answered(Answer::Unknown { operation_id }),
        }
    }

    /// Waits until a voter is no longer live.
    async fn lost(&self, name: &str) {
        let silent = self.config.timings.voter_silent;
        while self.contacts.get(name).is_some_and(|contact| contact.is_live(silent)) {
            sleep(LOOK_AGAIN).await;
        }
    }

    /// Proposes a no-op through this voter's own log; whether it was admitted there.
    pub(crate) async fn commits_barrier(&self, deadline: Duration) -> bool {
        let proposal = Proposal { operation: OperationId::random(), command: Command::Noop };
        let bytes = encode(&proposal).len();
        let local = self.propose_here(proposal, bytes, Instant::now() + deadline).await;
        matches!(local, Local::Answered(Answer::Admitted { .. }))
    }

    /// Proposes what only the leader of `term` can know, such as whose lease has run out; nobody else is asked.
    pub(crate) async fn propose_in(
        &self,
        term: u64,
        proposal: AnyProposal,
        deadline: Duration,
    ) -> Answer {
        let operation_id = operation_of(&proposal);
        let bytes = match self.sized(&proposal) {
            Ok(bytes) => bytes,
            Err(refused) => return refused,
        };
        if self.leading_term() != Some(term) {
            return self.refuse(Refusal::NoLeader);
        }
        match self.propose_here(proposal, bytes, Instant::now() + deadline).await {
            Local::Answered(answer) => answer,
            Local::NotLeading => self.refuse(Refusal::NoLeader),
            Local::Lost => Answer::Unknown { operation_id },
        }
    }

    /// The bytes of a proposal, if they fit into an entry.
    fn sized(&self, proposal: &impl serde::Serialize) -> Result<usize, Answer> {
        let bytes = encode(proposal).len();
        if bytes <= COMMAND_BYTES_MAX {
            return Ok(bytes);
        }
        let (bytes, bytes_max) = (bytes as u64, COMMAND_BYTES_MAX as u64);
        Err(self.refuse(Refusal::TooLarge { bytes, bytes_max }))
    }

    /// Puts a proposal into this voter's queue and waits for its outcome.
    pub(crate) async fn propose_here(
        &self,
        proposal: impl Into<AnyProposal>,
        bytes: usize,
        until: Instant,
    ) -> Local {
        let proposal = proposal.into();
        let operation_id = operation_of(&proposal);
        let answered = match self.proposals.push(proposal, bytes) {
            Ok(answered) => answered,
            Err(PushError::Full) => return Local::Answered(self.refuse(Refusal::Busy)),
            Err(PushError::Closed) => return Local::NotLeading,
        };
        match timeout_at(until, answered).await {
            Ok(Ok((index, Outcome::Done(response)))) => {
                Local::Answered(Answer::Admitted { index, operation_id, response })
            }
            Ok(Ok((_, Outcome::Refused(reason)))) => Local::Answered(self.refuse(reason)),
            Ok(Err(_dropped)) => Local::Lost,
            Err(_elapsed) => Local::Answered(Answer::Unknown { operation_id }),
        }
    }

    async fn forward(&self, name: &str, asked: &Asked, until: Instant) -> Local {
        let Some(leader) = self.other(name) else { return Local::NotLeading };
        let remaining = until.saturating_duration_since(Instant::now());
        let request = asked.forwarded(millis(remaining));
        let called = tokio::select! {
            called = self.peers.call(&leader, request, remaining) => called,
            // A leader that went silent gives no answer; the next one may.
            () = self.lost(name) => return Local::Lost,
        };
        match called {
            // A leader that fails or is deposed does not know; the next one may.
            Ok(Response::Propose(ProposeAnswer::Answered(Answer::Unknown { .. }))) => Local::Lost,
            Ok(Response::Propose(ProposeAnswer::Answered(answer))) => Local::Answered(answer),
            Ok(Response::Propose(ProposeAnswer::NotLeading)) => Local::NotLeading,
            Ok(_) => Local::Lost,
            Err(error) if error.may_have_arrived() => Local::Lost,
            Err(_) => Local::NotLeading,
        }
    }
}

/// The id that an answer names. A command without one is never asked about again.
fn operation_of(proposal: &AnyProposal) -> OperationId {
    match proposal {
        AnyProposal::Public(proposal) => proposal.operation,
        AnyProposal::Directory(_) => OperationId(uuid::Uuid::nil()),
    }
}

/// Turns queued proposals into log entries, with a bounded number of entries in flight.
pub(crate) async fn run_proposer(voter: Arc<VoterContext>, mut batches: ProposalBatches) {
    let in_flight = Arc::new(Semaphore::new(ENTRIES_IN_FLIGHT_MAX));
    loop {
        let Ok(permit) = Arc::clone(&in_flight).acquire_owned().await else { return };
        let Some((proposals, replies)) = batches.next_batch().await else { return };
        let voter = Arc::clone(&voter);
        tokio::spawn(async move {
            let _permit = permit;
            tokio::select! {
                () = commit(&voter, proposals, replies) => {}
                () = voter.lifecycle.stop_requested() => {}
            }
        });
    }
}

async fn commit(voter: &VoterContext, proposals: Vec<AnyProposal>, replies: Vec<Reply>) {
    let changes = proposals.iter().filter(|proposal| proposal.is_change()).count();
    let written = tokio::select! {
        biased;
        written = voter.node.raft().client_write(Change { proposals }) => written,
        // A snapshot that takes the place of the log answers nobody, and this entry would hold its place for good.
        () = deposed(voter) => return,
    };
    match written {
        Ok(written) => {
            voter.stats.note_changes(changes);
            voter.leadership.record_admitted(Instant::now());
            for (reply, outcome) in replies.into_iter().zip(written.data.outcomes) {
                // A caller that has given up was told that the outcome is unknown.
                let _ = reply.send((written.log_id.index, outcome));
            }
        }
        Err(error) => tracing::debug!(%error, "an entry was not seen to be committed"),
    }
}

/// Resolves a lease after this voter has ceased to be the leader it is now.
async fn deposed(voter: &VoterContext) {
    let mut metrics = voter.node.metrics();
    let term = metrics.borrow_and_update().current_term;
    let is_over = |metrics: &openraft::RaftMetrics<RaftId, VoterNode>| {
        metrics.state != ServerState::Leader || metrics.current_term != term
    };
    // An error means that the core has ended: then nobody answers either.
    drop(metrics.wait_for(is_over).await);
    sleep(voter.config.timings.lease).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::role::VoterChange;

    #[test]
    fn only_the_state_machine_refuses_what_may_be_in_the_log() {
        let operation = OperationId::random();
        let proposal = Proposal { operation, command: Command::Noop };
        let proposal = Asked::Proposal { proposal, bytes: 0 };
        let change = VoterChange::Remove { name: "v3".into(), force: false };
        let voters = Asked::Voters(VoterRequest { operation, change, dry_run: false });
        let refused = |reason, retry_ms| Answer::Refused {
            reason,
            live: 3,
            needed: 2,
            missing: vec![],
            retry_after: Duration::from_millis(retry_ms),
        };

        assert!(!proposal.settles(&refused(Refusal::Busy, 1000)));
        assert!(proposal.settles(&refused(Refusal::StreamExists { name: "s".into() }, 0)));
        assert!(!voters.settles(&refused(Refusal::VoterNotFound { name: "v3".into() }, 0)));
        let admitted = Answer::Admitted {
            index: 1,
            operation_id: operation,
            response: crate::state::Done::Nothing,
        };
        assert!(proposal.settles(&admitted) && voters.settles(&admitted));
    }
}
