//! Members lose contact with an owner, and a successor asks them before it stands (rule 22).

use super::Successors;
use crate::invariants::Violation;
use crate::log::Epoch;
use crate::mutation::Mutation;
use crate::state::{Member, Ownership, Replica, SetId};
use crate::step::Step;

pub(super) fn steps(next: &mut Successors) {
    let from = next.from;
    for (place, ownership) in from.ownerships.iter().enumerate() {
        for (slot, replica) in from.running() {
            if next.scope.has_pre_votes && slot != ownership.owner && hears(replica, ownership) {
                let mut state = *from;
                state.ownerships[place].missed_by |= replica.member.bit();
                next.add(Step::Miss(replica.member, ownership.epoch), state);
            }
        }
    }
}

fn hears(replica: &Replica, ownership: &Ownership) -> bool {
    replica.promised == ownership.epoch && ownership.missed_by & replica.member.bit() == 0
}

/// Returns whether a seal quorum of `set` misses the owner. Each member judges the owner of the
/// epoch that it has promised itself.
pub(super) fn is_won(next: &Successors, candidate: &Replica, set: SetId) -> bool {
    let from = next.from;
    let misses = |member: Member, epoch: Epoch| {
        let ownership = from.ownerships.iter().find(|it| it.epoch == epoch);
        ownership.is_none_or(|it| !from.is_serving(it) || it.missed_by & member.bit() != 0)
    };
    let consents = |replica: &Replica| {
        let judge = if next.has(Mutation::PreVoteOnOwnPromise) { candidate } else { replica };
        misses(replica.member, judge.promised)
    };
    let consenting = from.running().filter(|(_, it)| consents(it));
    let consenting = consenting.fold(0, |all, (_, it)| all | it.member.bit());
    let set = next.scope.set(set);
    let quorum = if next.has(Mutation::StandWithoutPreVote) { 1 } else { set.seal_quorum() };
    !next.scope.has_pre_votes
        || (consents(candidate) && (consenting & set.members).count_ones() >= quorum)
}

/// Checks I13 for a successor that stands in `term`.
pub(super) fn check(next: &Successors, term: u8) -> Option<Violation> {
    let from = next.from;
    let is_healthy = |ownership: &Ownership| {
        let set = next.scope.set(ownership.set);
        let hearing = from.running().filter(|(_, it)| set.has(it.member) && hears(it, ownership));
        from.is_serving(ownership) && hearing.count() >= set.ack_quorum as usize
    };
    let mut owners = from.ownerships.iter().filter(|it| it.epoch.term() == term);
    (next.scope.has_pre_votes && owners.any(is_healthy))
        .then_some(Violation::HealthyOwnerChallenged)
}
