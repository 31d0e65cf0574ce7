//! The state of a self-election: the next ballot, the promises collected for it, and their outcome.
//! It does no I/O.

use palisade_engine_format::id::{Epoch, NodeId, StorageId};
use palisade_engine_format::rules::{Rule, Rules};
use palisade_engine_format::{Descriptor, LogPoint, Member, Policy, ReplicaSet};

use crate::seal::{Answer, decide_with, seal_quorum};

/// The highest ballot. After it, only the coordinator can elect an owner, in a new term.
const BALLOT_LAST: u8 = 255;

/// A self-election in progress, in an epoch that this node has promised.
#[derive(Debug)]
pub struct SelfElection {
    epoch: Epoch,
    /// The replica sets that must be sealed.
    sets: Vec<ReplicaSet>,
    answers: Vec<Answer>,
    /// The highest promise that a member reported when it rejected the ballot.
    refused: Option<Epoch>,
}

/// Why a replica cannot elect itself. The engine's `SelfElectError` explains each variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BallotError {
    NotAllowed { policy: Policy },
    NotMember { storage: StorageId },
    BallotsExhausted { promised: Epoch },
    Fenced { promised: Epoch },
}

/// Returns the epoch for this node's next self-election, and the replica sets that it must seal. No
/// I/O.
pub fn next_ballot(
    descriptor: &Descriptor,
    promised: Epoch,
    committed: LogPoint,
    own: Member,
) -> Result<(Epoch, Vec<ReplicaSet>), BallotError> {
    if descriptor.policy != Policy::SelfElect {
        return Err(BallotError::NotAllowed { policy: descriptor.policy });
    }
    if !descriptor.set.members.contains(&own) {
        return Err(BallotError::NotMember { storage: own.storage });
    }
    if promised.ballot() == BALLOT_LAST {
        return Err(BallotError::BallotsExhausted { promised });
    }
    assert!(promised.term() == descriptor.term, "a promise is stored with its descriptor");
    let epoch = Epoch::self_elected(descriptor.term, promised.ballot() + 1, own.node);
    Ok((epoch, sets_to_seal(descriptor, epoch, committed)))
}

/// Returns the replica sets that the election of `epoch` seals.
pub fn sets_to_seal(descriptor: &Descriptor, epoch: Epoch, committed: LogPoint) -> Vec<ReplicaSet> {
    // A commit in this term proves that the earlier sets have already been sealed.
    let mut sets = if committed.epoch.term() == descriptor.term {
        Vec::new()
    } else {
        descriptor.seal_sets.clone()
    };
    if epoch.ballot() > 0 {
        sets.push(descriptor.set.clone());
    }
    sets
}

/// Returns the winning point once the promises seal every set.
fn decide(rules: Rules, sets: &[ReplicaSet], answers: &[Answer]) -> Option<LogPoint> {
    let fewer = usize::from(!rules.keeps(Rule::SealQuorum));
    let start = decide_with(sets, answers, |set| seal_quorum(set) - fewer)?;
    if rules.keeps(Rule::EpochBeforeLength) {
        Some(start)
    } else {
        answers.iter().map(|answer| answer.last).max_by_key(|last| last.end)
    }
}

impl SelfElection {
    pub fn new(epoch: Epoch, sets: Vec<ReplicaSet>, own: Answer) -> SelfElection {
        SelfElection { epoch, sets, answers: vec![own], refused: None }
    }

    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub fn answers(&self) -> usize {
        self.answers.len()
    }

    /// The members of all sets that must be sealed.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        self.sets.iter().flat_map(|set| &set.members)
    }

    pub fn note_answer(&mut self, answer: Answer) {
        self.answers.push(answer);
    }

    pub fn note_refusal(&mut self, promised: Epoch) {
        self.refused = self.refused.max(Some(promised));
    }

    /// The point at which the new epoch starts; `None` until every set is sealed.
    pub fn outcome(&self, rules: Rules) -> Result<Option<LogPoint>, BallotError> {
        match self.refused {
            Some(promised) => Err(BallotError::Fenced { promised }),
            None => Ok(decide(rules, &self.sets, &self.answers)),
        }
    }

    /// The other nodes to ask for their promise.
    pub fn nodes(&self) -> Vec<NodeId> {
        let mut nodes: Vec<_> = self.members().map(|member| member.node).collect();
        nodes.sort();
        nodes.dedup();
        nodes.retain(|node| Some(*node) != self.epoch.node());
        nodes
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::{Offset, StorageId};

    use super::*;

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
        assert!(matches!(last, Err(BallotError::BallotsExhausted { .. })));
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
    fn self_election_needs_membership_and_the_policy() {
        let promised = Epoch::promise_of(5);
        let ballot = |policy, own| next_ballot(&descriptor(policy), promised, committed_in(5), own);

        let settled = ballot(Policy::ServeSettled, member(2));
        assert!(matches!(settled, Err(BallotError::NotAllowed { .. })));
        let stranger = ballot(Policy::SelfElect, member(4));
        assert!(matches!(stranger, Err(BallotError::NotMember { .. })));
        let wiped = Member { storage: StorageId(9), ..member(2) };
        assert!(matches!(ballot(Policy::SelfElect, wiped), Err(BallotError::NotMember { .. })));
    }
}
