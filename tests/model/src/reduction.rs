//! Forgets the parts of a state that no later step can depend on, so that more states are equal.
//!
//! The reasoning relies on the rules, above all that a promise never falls. A search with a
//! mutation therefore does not reduce.

use crate::log::Point;
use crate::scope::Scope;
use crate::state::State;
use crate::steps::quorum_length;

pub(crate) fn reduce(scope: &Scope, state: &mut State) {
    if state.read.is_some() {
        return;
    }
    let replicas = state.replicas;
    state.elections.retain(|election| {
        election.candidate.is_none_or(|slot| replicas[usize::from(slot)].promised == election.epoch)
    });
    // A wiped replica has promised nothing, and accepts the messages of any epoch again.
    if state.used.wipes == scope.limits.wipes {
        forget_reports(scope, state);
    }
    forget_grants(scope, state);
    let is_changing = state.open_sets.len() > 1;
    state.settled_terms &= u8::from(is_changing) << state.current_term();
}

/// Forgets what was sent and reported in an epoch, as far as higher promises make it irrelevant.
fn forget_reports(scope: &Scope, state: &mut State) {
    let State { replicas, ownerships, .. } = state;
    for ownership in ownerships.iter_mut() {
        let epoch = ownership.epoch;
        if replicas.iter().all(|replica| replica.promised > epoch) {
            let set = scope.set(ownership.set);
            let length = quorum_length(set.ack_quorum, |member| {
                if set.has(member) { ownership.reported[member.index()] } else { 0 }
            });
            if ownership.is_live && length > ownership.acknowledged.max(ownership.start) {
                ownership.reported = ownership.reported.map(|it| u8::from(it >= length) * length);
            } else {
                ownership.is_live = false;
                ownership.reported = Default::default();
                ownership.log.truncate(ownership.acknowledged.max(ownership.start + 1));
            }
        } else if !ownership.is_live {
            for replica in replicas.iter().filter(|it| it.is_running() && it.promised > epoch) {
                ownership.reported[replica.member.index()] = 0;
            }
        }
    }
}

/// Forgets the start point of an activated grant, and any grant that no replica can activate.
fn forget_grants(scope: &Scope, state: &mut State) {
    for term in 1..=state.current_term() {
        let Some(mut grant) = state.term(term).grant else { continue };
        let set = scope.set(state.term(term).set);
        let is_taken = state.has_had_owner(grant.epoch);
        let is_open = state.running().any(|(_, it)| it.may_take(&grant) && set.has(it.member));
        if is_taken {
            grant.start = Point::default();
        }
        state.term_mut(term).grant = (is_taken || is_open).then_some(grant);
    }
}
