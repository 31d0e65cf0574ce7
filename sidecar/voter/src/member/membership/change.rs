//! Membership changes. The leader makes one at a time, and refuses any that endangers the majority.
//!
//! A new member joins as a learner. The current leader promotes it once it has caught up, even if
//! an earlier leader added it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::error::{ChangeMembershipError, ClientWriteError, RaftError};
use palisade_sidecar_metadata::state::{
    Command, Done, OperationId, Proposal, Refusal, VOTERS_MAX, name,
};
use palisade_sidecar_metadata::status::{Answer, VoterChange, VoterRequest};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::members::Members;
use super::safety::{VoterState, VoterStates};
use crate::member::context::VoterContext;
use crate::member::proposer::{Attempt, DEADLINE_MAX};
use crate::raft::{
    Connection, Member, ProposeAnswer, RaftId, VoterNode, check_identity, is_founder,
};

/// A learner that lags by at most this many entries is promoted to voter.
const CAUGHT_UP_ENTRIES: u64 = 50;
/// The configuration key that lists the voters in maintenance.
pub(crate) const MAINTENANCE_KEY: &str = "voters.maintenance";

/// The action that the leader takes for a change.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// The change is already in effect.
    Nothing,
    AddLearner {
        id: RaftId,
        node: VoterNode,
    },
    SetAddress {
        id: RaftId,
        node: VoterNode,
    },
    RemoveVoter(RaftId),
    RemoveLearner(RaftId),
    HandOver {
        to: String,
    },
    SetMaintenance {
        value: String,
        version: u64,
    },
}

/// Why a step was not taken.
enum StepError {
    Refused(Refusal),
    NotLeading,
    /// The outcome is unknown: the change may be in the log.
    Lost,
}

impl VoterContext {
    /// Handles a change that another voter has forwarded. It is not forwarded again.
    pub(crate) async fn change_voters_here(
        &self,
        request: VoterRequest,
        deadline: Duration,
    ) -> ProposeAnswer {
        let until = Instant::now() + deadline.min(DEADLINE_MAX);
        if self.leading_term().is_none() {
            return ProposeAnswer::NotLeading;
        }
        match self.change_voters(&request, until).await {
            Attempt::Answered(answer) => ProposeAnswer::Answered(answer),
            Attempt::NotLeading => ProposeAnswer::NotLeading,
            Attempt::Lost => {
                ProposeAnswer::Answered(Answer::Unknown { operation_id: request.operation })
            }
        }
    }

    /// Makes a change as the leader. If another change is in progress, such as a learner that is
    /// not catching up, it waits for at most one lease duration and then refuses.
    pub(crate) async fn change_voters(&self, request: &VoterRequest, until: Instant) -> Attempt {
        let wait_until = until.min(Instant::now() + self.config.timings.lease);
        loop {
            let answer = self.change_voters_now(request, until).await;
            let is_running = matches!(
                answer,
                Attempt::Answered(Answer::Refused { reason: Refusal::VoterChangeRunning, .. })
            );
            if !is_running || Instant::now() >= wait_until {
                return answer;
            }
            sleep(self.config.timings.heartbeat).await;
        }
    }

    /// Makes one attempt. Every change that takes effect is recorded under its operation id.
    async fn change_voters_now(&self, request: &VoterRequest, until: Instant) -> Attempt {
        let Some(_change) = self.roster.begin_change() else {
            return Attempt::Answered(self.refuse(Refusal::VoterChangeRunning));
        };
        let operation_id = request.operation;
        let record = Proposal {
            operation: operation_id,
            command: Command::RecordVoterChange { change: request.change.to_string() },
        };
        let view = self.node.view();
        if view.operation(operation_id).is_some() {
            return self.propose_here(record, 0, until).await;
        }
        let has_begun = view.operation(operation_id.begun()).is_some();
        let step = match self.decide(&request.change).await {
            Ok(step) => step,
            // An earlier attempt of this request removed the voter but did not get to record that.
            Err(Refusal::VoterNotFound { .. }) if has_begun => Step::Nothing,
            Err(reason) => return Attempt::Answered(self.refuse(reason)),
        };
        let admitted =
            Answer::Admitted { index: view.index, operation_id, response: Done::Nothing };
        if request.dry_run {
            return Attempt::Answered(admitted);
        }
        let is_handover = matches!(step, Step::HandOver { .. });
        let is_removal = matches!(step, Step::RemoveVoter(_) | Step::RemoveLearner(_));
        if is_removal && let Err(not_begun) = self.note_begun(request, until).await {
            return not_begun;
        }
        match self.take(step, until).await {
            // Any voter may win the election, so only the next leader knows the outcome. It records
            // the transfer or passes the leadership on.
            Ok(()) if is_handover && matches!(request.change, VoterChange::Transfer { .. }) => {
                Attempt::Lost
            }
            // A leader that is being removed leaves the removal to the next leader.
            Ok(()) if is_handover => Attempt::NotLeading,
            Ok(()) => self.propose_here(record, 0, until).await,
            Err(StepError::Refused(reason)) => Attempt::Answered(self.refuse(reason)),
            Err(StepError::NotLeading) => Attempt::NotLeading,
            Err(StepError::Lost) => Attempt::Lost,
        }
    }

    /// Records that a removal has begun. Without this record, a retry could not tell a completed
    /// removal from a name that never belonged to a voter.
    async fn note_begun(&self, request: &VoterRequest, until: Instant) -> Result<(), Attempt> {
        let change = format!("begin to {}", request.change);
        let command = Command::RecordVoterChange { change };
        let proposal = Proposal { operation: request.operation.begun(), command };
        match self.propose_here(proposal, 0, until).await {
            Attempt::Answered(Answer::Admitted { .. }) => Ok(()),
            Attempt::Answered(Answer::Unknown { .. }) => Err(Attempt::Lost),
            other => Err(other),
        }
    }

    async fn decide(&self, change: &VoterChange) -> Result<Step, Refusal> {
        let members = self.members();
        match change {
            VoterChange::Add { name, address } => self.decide_add(&members, name, address).await,
            VoterChange::Remove { name, force } => {
                let member = members.by_name(name);
                let member = member.ok_or_else(|| Refusal::VoterNotFound { name: name.clone() })?;
                if !members.is_voter(member.id) {
                    return Ok(Step::RemoveLearner(member.id));
                }
                expect_settled(&members)?;
                self.voter_states().may_remove(name, *force)?;
                if member.id != self.node.id() {
                    return Ok(Step::RemoveVoter(member.id));
                }
                self.successor().map(|to| Step::HandOver { to })
            }
            VoterChange::Transfer { name } if name == self.name() => Ok(Step::Nothing),
            VoterChange::Transfer { name } => {
                let found = members.by_name(name).filter(|member| members.is_voter(member.id));
                found.ok_or_else(|| Refusal::VoterNotFound { name: name.clone() })?;
                let is_live = self
                    .contacts
                    .get(name)
                    .is_some_and(|contact| contact.is_live(self.config.timings.voter_silent));
                if !is_live {
                    let why = "it has not answered recently".to_owned();
                    return Err(Refusal::VoterUnreachable { name: name.clone(), why });
                }
                Ok(Step::HandOver { to: name.clone() })
            }
            VoterChange::Maintain { name, on } => {
                if *on {
                    self.voter_states().may_stop(name)?;
                }
                let (mut names, version) = self.maintenance();
                let is_changed = if *on { names.insert(name.clone()) } else { names.remove(name) };
                if !is_changed {
                    return Ok(Step::Nothing);
                }
                let value = names.into_iter().collect::<Vec<_>>().join(",");
                Ok(Step::SetMaintenance { value, version })
            }
        }
    }

    async fn decide_add(
        &self,
        members: &Members,
        name: &str,
        address: &str,
    ) -> Result<Step, Refusal> {
        name::check_node_name(name)?;
        name::check_address(address)?;
        let greeted = self.peers.greet(name, address).await.map_err(|error| {
            Refusal::VoterUnreachable { name: name.to_owned(), why: error.to_string() }
        })?;
        let id = greeted.greeting.id;
        let known = members.by_name(name);
        let node = VoterNode { name: name.to_owned(), address: address.to_owned() };
        if let Some(known) = known.filter(|known| self.is_member(known, &greeted)) {
            let is_same = known.address == address;
            return Ok(if is_same { Step::Nothing } else { Step::SetAddress { id, node } });
        }
        // Report problems with the new voter first, and then those that removing another voter
        // would solve. `voter replace` distinguishes the two before it removes a voter.
        if greeted.greeting.cluster.is_some() || is_founder(id) {
            return Err(Refusal::VoterNotWaiting { name: name.to_owned() });
        }
        let found = self.node.view().layout().max(self.layout_read_by_all());
        let supported = greeted.introduction.layout;
        if supported < found {
            return Err(Refusal::NewerVersion { found, supported });
        }
        if known.is_some() {
            return Err(Refusal::VoterExists { name: name.to_owned() });
        }
        expect_settled(members)?;
        if members.all().count() as u64 >= VOTERS_MAX {
            return Err(Refusal::LimitReached { limit: "voters".into(), value: VOTERS_MAX });
        }
        Ok(Step::AddLearner { id, node })
    }

    /// Returns whether the greeted process is this member: it has the member's directory, and is
    /// not a clone that runs beside the original.
    fn is_member(&self, member: &Member, greeted: &Connection) -> bool {
        let running = if member.id == self.node.id() {
            Some(self.peers.introduction().run)
        } else {
            self.contacts.get(&member.name).and_then(|contact| contact.run)
        };
        let told = &greeted.greeting;
        member.id == told.id
            && check_identity(&self.node.view(), member.id, &member.name, told).is_ok()
            && running.is_none_or(|run| run == greeted.run())
    }

    /// Returns the updated membership entry of a member that advertises a new address and has been
    /// reached there.
    fn new_address_of(&self, member: &Member) -> Option<(RaftId, VoterNode)> {
        let address = self.peers.introduced_address(member.id)?.address;
        (address != member.address && self.is_reached_at(member, &address))
            .then(|| (member.id, VoterNode { name: member.name.clone(), address }))
    }

    /// Returns whether a member has been reached at `address` by a voter that knows its current
    /// membership entry. For this voter itself, the other voters report that.
    pub(crate) fn is_reached_at(&self, member: &Member, address: &str) -> bool {
        let silent = self.config.timings.voter_silent;
        let live = self.contacts.all().into_iter().filter(|(_, contact)| contact.is_live(silent));
        let mut reached = live.filter_map(|(name, contact)| {
            if member.id == self.node.id() {
                contact.account.reaches_you
            } else {
                self.peers.reached(member.id).filter(|_| name == member.name)
            }
        });
        reached.any(|reached| reached.address == address && reached.recorded == member.address)
    }

    async fn take(&self, step: Step, until: Instant) -> Result<(), StepError> {
        let (change, retain) = match step {
            Step::Nothing => return Ok(()),
            Step::AddLearner { id, node } => {
                (ChangeMembers::AddNodes(BTreeMap::from([(id, node)])), true)
            }
            Step::SetAddress { id, node } => {
                (ChangeMembers::SetNodes(BTreeMap::from([(id, node)])), true)
            }
            Step::RemoveVoter(id) => (ChangeMembers::RemoveVoters(BTreeSet::from([id])), false),
            Step::RemoveLearner(id) => (ChangeMembers::RemoveNodes(BTreeSet::from([id])), true),
            Step::HandOver { to } => {
                let target = self.other_member(&to).ok_or(StepError::NotLeading)?;
                let why = "it did not take over the leadership".to_owned();
                return if self.hand_over(&target).await {
                    Ok(())
                } else {
                    Err(StepError::Refused(Refusal::VoterUnreachable { name: to, why }))
                };
            }
            Step::SetMaintenance { value, version } => {
                let command = Command::SetConfig {
                    key: MAINTENANCE_KEY.into(),
                    value,
                    expected_version: Some(version),
                };
                let proposal = Proposal { operation: OperationId::random(), command };
                return match self.propose_here(proposal, 0, until).await {
                    Attempt::Answered(Answer::Admitted { .. }) => Ok(()),
                    Attempt::Answered(Answer::Refused { reason, .. }) => {
                        Err(StepError::Refused(reason))
                    }
                    Attempt::NotLeading => Err(StepError::NotLeading),
                    _ => Err(StepError::Lost),
                };
            }
        };
        match timeout_at(until, self.node.raft().change_membership(change, retain)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_)))) => {
                Err(StepError::NotLeading)
            }
            Ok(Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(
                ChangeMembershipError::InProgress(_),
            )))) => Err(StepError::Refused(Refusal::VoterChangeRunning)),
            Ok(Err(error)) => {
                tracing::error!(%error, "a change of voters failed");
                Err(StepError::Lost)
            }
            Err(_elapsed) => Err(StepError::Lost),
        }
    }

    /// Picks the voter that should lead in place of this one.
    pub(crate) fn successor(&self) -> Result<String, Refusal> {
        let voter_states = self.voter_states();
        let successor = voter_states.successor_of(self.name()).map(str::to_owned);
        successor.ok_or(Refusal::CannotKnow { what: "which voter could lead instead".into() })
    }

    /// Returns the voters in maintenance, and the version of that list.
    pub(crate) fn maintenance(&self) -> (BTreeSet<String>, u64) {
        let view = self.node.view();
        let set = view.config().find(|(key, _)| *key == MAINTENANCE_KEY);
        set.map_or_else(Default::default, |(_, entry)| {
            let names = entry.value.split(',').filter(|name| !name.is_empty());
            (names.map(str::to_owned).collect(), entry.version)
        })
    }

    /// Returns the state of each voter as input for the safety checks.
    pub(crate) fn voter_states(&self) -> VoterStates {
        let silent = self.config.timings.voter_silent;
        let (maintenance, _) = self.maintenance();
        let state_of = |name: &str| {
            let in_maintenance = maintenance.contains(name);
            let name = name.to_owned();
            if name == self.name() {
                let applied_index = self.node.view().index;
                return VoterState { name, live: Some(true), applied_index, in_maintenance };
            }
            let contact = self.contacts.get(&name).unwrap_or_default();
            let live = contact.is_tried().then(|| contact.is_live(silent));
            let applied_index = contact.report.applied_index;
            VoterState { name, live, applied_index, in_maintenance }
        };
        VoterStates(
            self.members().voters().into_iter().map(|member| state_of(&member.name)).collect(),
        )
    }
}

/// Refuses a change while the group is in joint consensus or has a learner.
fn expect_settled(members: &Members) -> Result<(), Refusal> {
    let is_settled = !members.is_changing() && members.learners().next().is_none();
    if is_settled { Ok(()) } else { Err(Refusal::VoterChangeRunning) }
}

/// While this voter leads, promotes learners that have caught up, records new addresses of members,
/// and completes a change that an earlier leader left unfinished.
pub(crate) async fn run_promotion(voter: Arc<VoterContext>) {
    let timings = voter.config.timings;
    loop {
        sleep(timings.heartbeat).await;
        if voter.leading_term().is_none() {
            continue;
        }
        let Some(change) = next_change(&voter) else { continue };
        let Some(_change) = voter.roster.begin_change() else { continue };
        match timeout(timings.lease, voter.node.raft().change_membership(change, false)).await {
            Ok(Ok(_)) => {
                let voters = voter.members();
                let names: Vec<_> = voters.voters().iter().map(|m| m.name.clone()).collect();
                tracing::info!(voters = names.join(","), "the voters have changed");
            }
            Ok(Err(error)) => {
                tracing::warn!(%error, "a change of voters failed; retrying")
            }
            Err(_) => tracing::warn!("a change of voters timed out; retrying"),
        }
    }
}

fn next_change(voter: &VoterContext) -> Option<ChangeMembers<RaftId, VoterNode>> {
    let members = voter.members();
    if let Some(target) = members.target() {
        return Some(ChangeMembers::ReplaceAllVoters(target));
    }
    if let Some(moved) = members.all().find_map(|member| voter.new_address_of(member)) {
        return Some(ChangeMembers::SetNodes(BTreeMap::from([moved])));
    }
    let metrics = voter.node.metrics();
    let metrics = metrics.borrow();
    let replication = metrics.replication.as_ref()?;
    let last = metrics.last_log_index?;
    let has_caught_up = |id: &RaftId| {
        let matched = replication.get(id).copied().flatten();
        matched.is_some_and(|matched| matched.index + CAUGHT_UP_ENTRIES >= last)
    };
    let ready = members.learners().map(|member| member.id).find(has_caught_up)?;
    Some(ChangeMembers::AddVoterIds(BTreeSet::from([ready])))
}
