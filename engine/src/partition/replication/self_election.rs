//! Self-election: a successor seals the replica set and becomes the owner while the metadata
//! majority is lost (`PROTOCOL.md` 22 to 24).

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};

use super::ballot::{SelfElection, next_ballot};
use crate::format::{Descriptor, Doubt, Member, Policy};
use crate::id::{Epoch, NodeId, StorageId};
use crate::partition::api::grant::{GrantOutcome, SelfElectError};
use crate::partition::fencing::authority::LeaseRule;
use crate::partition::fencing::grant::grant_error;
use crate::partition::fencing::role::StepDown;
use crate::partition::lifecycle::start::Activation;
use crate::partition::log::PartitionLog;
use crate::replica::LogPoint;
use crate::replica::message::{Body, Unable};
use crate::replica::rules::Rule;
use crate::replica::seal::Answer;

/// The timeout for the other members' promises.
const SEAL_WAIT: Duration = Duration::from_secs(2);

impl PartitionLog {
    /// Promises the next ballot, seals the replica sets, and starts to become the owner. Resolves
    /// once the election is decided; a gate event reports when the epoch is ready.
    pub(crate) async fn self_elect(self: &Rc<Self>) -> Result<GrantOutcome, SelfElectError> {
        let (epoch, descriptor) = {
            let _changing = self.stored.changing.lock().await;
            self.promise_ballot().await?
        };
        self.context.connections.subscribe(self.id, self);
        let nodes =
            self.state.borrow().role.election().map(SelfElection::nodes).unwrap_or_default();
        for node in nodes {
            if let Some(storage) = self.context.connection(node).storage() {
                self.request_promise(node, storage);
            }
        }
        let start = {
            let wait = self.context.runtime.sleep(SEAL_WAIT);
            match select(pin!(self.sealed(epoch)), wait).await {
                Either::Left((start, _)) => Some(start),
                Either::Right(_) => None,
            }
        };
        let answers =
            self.state.borrow_mut().role.election_in(epoch).map_or(0, |own| own.answers());
        self.step_down(&StepDown::ElectionOver { epoch });
        let Some(start) = start else {
            return Err(SelfElectError::NotSealed { answers });
        };
        let start = start?;
        let _changing = self.stored.changing.lock().await;
        let promised = {
            let state = self.state.borrow();
            self.check_electable()?;
            state.fence.promised()
        };
        if promised != epoch {
            return Err(SelfElectError::Fenced { promised });
        }
        let _paused = self.stored.pause();
        self.stored.drain().await.map_err(grant_error)?;
        let activation = Activation { epoch, descriptor, rule: LeaseRule::of(Policy::SelfElect) };
        Ok(self.become_owner(activation, start, true).await?)
    }

    fn check_electable(&self) -> Result<(), SelfElectError> {
        self.stored.lifecycle.check_open()?;
        if self.state.borrow().fence.suspect_flags() != Doubt::default() {
            return Err(SelfElectError::LogUnknown);
        }
        Ok(())
    }

    /// Durably promises the next ballot, before any other member is asked. The caller holds
    /// `changing`.
    async fn promise_ballot(self: &Rc<Self>) -> Result<(Epoch, Descriptor), SelfElectError> {
        let identity = self.context.identity;
        let own = Member { node: identity.node, storage: identity.storage };
        let (epoch, sets, descriptor) = {
            let state = self.state.borrow();
            self.check_electable()?;
            if self.stored.has_loss() {
                return Err(SelfElectError::LogUnknown);
            }
            let descriptor =
                state.fence.descriptor().cloned().ok_or(SelfElectError::NoDescriptor)?;
            let (promised, committed) = (state.fence.promised(), state.sequencer.committed_point());
            let (epoch, sets) = next_ballot(&descriptor, promised, committed, own)?;
            (epoch, sets, descriptor)
        };
        self.stored.persist_promise(epoch, descriptor.clone()).await.map_err(grant_error)?;
        let mut state = self.state.borrow_mut();
        let own = Answer { member: own, last: state.sequencer.durable_point() };
        state.role.begin_election(SelfElection::new(epoch, sets, own));
        Ok((epoch, descriptor))
    }

    /// Asks a member for its promise, if a self-election is in progress.
    pub(crate) fn request_promise(&self, node: NodeId, storage: StorageId) {
        let state = self.state.borrow();
        let Some(election) = state.role.election() else { return };
        let asked = Member { node, storage };
        let is_member = election.members().any(|member| *member == asked);
        if is_member || !self.context.gate.rules.keeps(Rule::StorageMatched) {
            self.context.connection(node).send(self.begin_message(&state));
        }
    }

    /// Waits until every set is sealed, and returns the winning point.
    async fn sealed(&self, epoch: Epoch) -> Result<LogPoint, SelfElectError> {
        loop {
            let progress = self.stored.progress.notified();
            {
                let state = self.state.borrow();
                let promised = state.fence.promised();
                let election = state.role.election().filter(|own| own.epoch() == epoch);
                let election = election.ok_or(SelfElectError::Fenced { promised })?;
                if let Some(start) = election.outcome(self.context.gate.rules)? {
                    return Ok(start);
                }
            }
            progress.await;
        }
    }

    /// Handles a reply to the ballot. Returns the message if it is not for the election.
    pub(crate) fn handle_ballot_reply(
        self: &Rc<Self>,
        node: NodeId,
        epoch: Epoch,
        body: Body,
    ) -> Option<Body> {
        let mut state = self.state.borrow_mut();
        let Some(election) = state.role.election_in(epoch) else {
            return Some(body);
        };
        match body {
            // A replica with a lost tail may lack committed records, so its promise does not count.
            Body::Begun { has_lost_end: true, .. } => {}
            Body::Begun { last, .. } => {
                let mut member =
                    self.context.connection(node).storage().map(|storage| Member { node, storage });
                if !self.context.gate.rules.keeps(Rule::StorageMatched) {
                    member = election.members().find(|member| member.node == node).copied();
                }
                if let Some(member) = member {
                    election.note_answer(Answer { member, last });
                }
            }
            Body::Refused { promised, .. } => election.note_refusal(promised),
            Body::Unable(Unable::Busy) => self.retry_begin_later(node),
            Body::Unable(Unable::NotBegun | Unable::NotThere | Unable::Offline) => {}
            other => return Some(other),
        }
        drop(state);
        self.stored.progress.notify_waiters();
        None
    }
}
