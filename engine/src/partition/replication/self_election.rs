//! Seals a partition and takes it over while the metadata majority is lost (`PROTOCOL.md` 22 to 24).

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};

use crate::format::{Descriptor, Doubt, Member, Policy, ReplicaSet};
use crate::id::{Epoch, NodeId, StorageId};
use crate::io::disk::Disk;
use crate::partition::api::grant::{GrantOutcome, SelfElectError};
use crate::partition::fencing::authority::LeaseRule;
use crate::partition::fencing::grant::grant_error;
use crate::partition::lifecycle::start::TakeUp;
use crate::partition::log::{LogState, PartitionLog, Phase};
use crate::partition::store::checkpoint::snapshot::Intent;
use crate::replica::LogPoint;
use crate::replica::message::{Body, Unable};
use crate::replica::rules::{Rule, Rules};
use crate::replica::seal::{Answer, decide_with, seal_quorum};

/// How long the other members have to answer.
const SEAL_WAIT: Duration = Duration::from_secs(2);

/// The highest ballot: whoever has promised it waits for the coordinator.
const BALLOT_LAST: u8 = 255;

/// An epoch this node has promised, to elect itself.
#[derive(Debug)]
pub(crate) struct Electing {
    pub(crate) epoch: Epoch,
    /// What must be sealed.
    sets: Vec<ReplicaSet>,
    answers: Vec<Answer>,
    /// The highest promise by which somebody refused.
    refused: Option<Epoch>,
}

/// Finds the epoch that comes next when a node elects itself, and the sets it must seal. Pure.
pub(crate) fn next_ballot(
    descriptor: &Descriptor,
    promised: Epoch,
    committed: LogPoint,
    own: Member,
) -> Result<(Epoch, Vec<ReplicaSet>), SelfElectError> {
    if descriptor.policy != Policy::SelfElect {
        return Err(SelfElectError::NotAllowed { policy: descriptor.policy });
    }
    if !descriptor.set.members.contains(&own) {
        return Err(SelfElectError::NotMember { storage: own.storage });
    }
    if promised.ballot() == BALLOT_LAST {
        return Err(SelfElectError::BallotsExhausted { promised });
    }
    assert!(promised.term() == descriptor.term, "a promise is stored with its descriptor");
    let epoch = Epoch::self_elected(descriptor.term, promised.ballot() + 1, own.node);
    // What is committed in this term was committed after the older sets had been sealed.
    let mut sets = match committed.epoch.term() == descriptor.term {
        true => Vec::new(),
        false => descriptor.seal_sets.clone(),
    };
    sets.push(descriptor.set.clone());
    Ok((epoch, sets))
}

/// The point from which to start, once the answers seal every set.
fn decide(rules: Rules, sets: &[ReplicaSet], answers: &[Answer]) -> Option<LogPoint> {
    let fewer = usize::from(!rules.keeps(Rule::SealQuorum));
    let start = decide_with(sets, answers, |set| seal_quorum(set) - fewer)?;
    match rules.keeps(Rule::EpochBeforeLength) {
        true => Some(start),
        false => answers.iter().map(|answer| answer.last).max_by_key(|last| last.end),
    }
}

impl Electing {
    fn nodes(&self) -> Vec<NodeId> {
        let members = self.sets.iter().flat_map(|set| &set.members);
        let mut nodes: Vec<_> = members.map(|member| member.node).collect();
        nodes.sort_unstable();
        nodes.dedup();
        nodes.retain(|node| Some(*node) != self.epoch.node());
        nodes
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Promises the next ballot, seals, and goes on to own the epoch. Resolves once that is decided; being ready is told
    /// by an event.
    pub(crate) async fn self_elect(self: &Rc<Self>) -> Result<GrantOutcome, SelfElectError> {
        let (epoch, descriptor) = {
            let _changing = self.changing.lock().await;
            self.promise_ballot().await?
        };
        self.context.use_links(self);
        let nodes = match &self.state.borrow().electing {
            Some(electing) => electing.nodes(),
            None => Vec::new(),
        };
        for node in nodes {
            if let Some(storage) = self.context.link(node).storage() {
                self.ask_for_ballot(node, storage);
            }
        }
        let start = {
            let wait = self.context.runtime.sleep(SEAL_WAIT);
            match select(pin!(self.sealed(epoch)), wait).await {
                Either::Left((start, _)) => Some(start),
                Either::Right(_) => None,
            }
        };
        let electing = self.state.borrow_mut().electing.take_if(|own| own.epoch == epoch);
        let Some(start) = start else {
            let answers = electing.map_or(0, |electing| electing.answers.len());
            return Err(SelfElectError::NotSealed { answers });
        };
        let start = start?;
        let _changing = self.changing.lock().await;
        let promised = {
            let state = self.state.borrow();
            state.check_able()?;
            state.promised
        };
        if promised != epoch {
            return Err(SelfElectError::Fenced { promised });
        }
        let _paused = self.pause();
        self.drain().await.map_err(grant_error)?;
        let take_up = TakeUp { epoch, descriptor, rule: LeaseRule::of(Policy::SelfElect) };
        Ok(self.take_over(take_up, start, true).await?)
    }

    /// Makes the promise of the next ballot durable before anybody is asked for it. The caller holds `changing`.
    async fn promise_ballot(self: &Rc<Self>) -> Result<(Epoch, Descriptor), SelfElectError> {
        let identity = self.context.identity;
        let own = Member { node: identity.node, storage: identity.storage };
        let (epoch, sets, descriptor) = {
            let state = self.state.borrow();
            state.check_able()?;
            let descriptor = state.descriptor.clone().ok_or(SelfElectError::NoDescriptor)?;
            let (promised, committed) = (state.promised, state.committed_point());
            let (epoch, sets) = next_ballot(&descriptor, promised, committed, own)?;
            (epoch, sets, descriptor)
        };
        let intent = Intent { promise: Some((epoch, descriptor.clone())), ..Intent::default() };
        self.checkpoint_change(intent).await.map_err(grant_error)?;
        let mut state = self.state.borrow_mut();
        let answers = vec![Answer { member: own, last: state.durable_point() }];
        state.electing = Some(Electing { epoch, sets, answers, refused: None });
        Ok((epoch, descriptor))
    }

    /// Asks a member for its promise, if this node elects itself now.
    pub(crate) fn ask_for_ballot(&self, node: NodeId, storage: StorageId) {
        let state = self.state.borrow();
        let Some(electing) = &state.electing else { return };
        let asked = Member { node, storage };
        let is_member = electing.sets.iter().any(|set| set.members.contains(&asked));
        if is_member || !self.context.gate.rules.keeps(Rule::StorageMatched) {
            self.context.link(node).send(self.begin_message(&state));
        }
    }

    /// Waits until every set is sealed.
    async fn sealed(&self, epoch: Epoch) -> Result<LogPoint, SelfElectError> {
        loop {
            let progress = self.progress.notified();
            {
                let state = self.state.borrow();
                let promised = state.promised;
                let electing = state.electing.as_ref().filter(|own| own.epoch == epoch);
                let electing = electing.ok_or(SelfElectError::Fenced { promised })?;
                if let Some(promised) = electing.refused {
                    return Err(SelfElectError::Fenced { promised });
                }
                let rules = self.context.gate.rules;
                if let Some(start) = decide(rules, &electing.sets, &electing.answers) {
                    return Ok(start);
                }
            }
            progress.await;
        }
    }

    /// Takes an answer to the ballot; gives back what is for somebody else.
    pub(crate) fn hear_to_elect(
        self: &Rc<Self>,
        node: NodeId,
        epoch: Epoch,
        body: Body,
    ) -> Option<Body> {
        let mut state = self.state.borrow_mut();
        let Some(electing) = state.electing.as_mut().filter(|own| own.epoch == epoch) else {
            return Some(body);
        };
        match body {
            // It may lack what it once reported: that is no word on what was committed.
            Body::Begun { has_lost_end: true, .. } => {}
            Body::Begun { last, .. } => {
                let mut member =
                    self.context.link(node).storage().map(|storage| Member { node, storage });
                if !self.context.gate.rules.keeps(Rule::StorageMatched) {
                    let mut members = electing.sets.iter().flat_map(|set| &set.members);
                    member = members.find(|member| member.node == node).copied();
                }
                electing.answers.extend(member.map(|member| Answer { member, last }));
            }
            Body::Refused { promised, .. } => {
                electing.refused = electing.refused.max(Some(promised));
            }
            Body::Unable(Unable::Busy) => self.begin_again_later(node),
            Body::Unable(Unable::NotBegun | Unable::NotThere | Unable::Out) => {}
            other => return Some(other),
        }
        drop(state);
        self.progress.notify_waiters();
        None
    }
}

impl<D: Disk> LogState<D> {
    fn check_able(&self) -> Result<(), SelfElectError> {
        if let Some(error) = &self.stopped {
            return Err(SelfElectError::Stopped { error: error.clone() });
        }
        match self.phase == Phase::Closed {
            true => Err(SelfElectError::Closed),
            false if self.doubt != Doubt::default() => Err(SelfElectError::LogUnknown),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Offset;

    fn member(node: u32) -> Member {
        Member { node: NodeId::new(node).unwrap(), storage: StorageId(u128::from(node)) }
    }

    fn set(members: &[u32]) -> ReplicaSet {
        ReplicaSet { members: members.iter().map(|node| member(*node)).collect(), ack_quorum: 2 }
    }

    fn descriptor(policy: Policy) -> Descriptor {
        Descriptor {
            term: 5,
            set: set(&[1, 2, 3]),
            seal_sets: vec![set(&[1, 2, 4])],
            policy,
            loss_generation: 0,
            successors: Vec::new(),
        }
    }

    fn committed_in(term: u32) -> LogPoint {
        LogPoint::new(Epoch::named(term, member(1).node), Offset(7))
    }

    #[test]
    fn ballot_is_one_above_the_own_promise_and_ends_at_the_last() {
        let descriptor = descriptor(Policy::SelfElect);
        let ballot = |promised| next_ballot(&descriptor, promised, committed_in(5), member(2));

        let (epoch, _) = ballot(Epoch::named(5, member(1).node)).unwrap();
        assert_eq!(epoch, Epoch::self_elected(5, 1, member(2).node));
        let (epoch, _) = ballot(Epoch::self_elected(5, 6, member(3).node)).unwrap();
        assert_eq!(epoch, Epoch::self_elected(5, 7, member(2).node));
        let last = ballot(Epoch::self_elected(5, 255, member(3).node));
        assert!(matches!(last, Err(SelfElectError::BallotsExhausted { .. })));
    }

    #[test]
    fn older_sets_are_sealed_until_something_is_committed_in_the_term() {
        let descriptor = descriptor(Policy::SelfElect);
        let promised = Epoch::promise_of(5);

        let (_, before) = next_ballot(&descriptor, promised, committed_in(4), member(2)).unwrap();
        let (_, after) = next_ballot(&descriptor, promised, committed_in(5), member(2)).unwrap();

        assert_eq!(before, vec![set(&[1, 2, 4]), set(&[1, 2, 3])]);
        assert_eq!(after, vec![set(&[1, 2, 3])]);
    }

    #[test]
    fn others_than_members_of_a_set_that_allows_it_do_not_elect_themselves() {
        let promised = Epoch::promise_of(5);
        let ballot = |policy, own| next_ballot(&descriptor(policy), promised, committed_in(5), own);

        let settled = ballot(Policy::ServeSettled, member(2));
        assert!(matches!(settled, Err(SelfElectError::NotAllowed { .. })));
        let stranger = ballot(Policy::SelfElect, member(4));
        assert!(matches!(stranger, Err(SelfElectError::NotMember { .. })));
        let wiped = Member { storage: StorageId(9), ..member(2) };
        assert!(matches!(ballot(Policy::SelfElect, wiped), Err(SelfElectError::NotMember { .. })));
    }
}
