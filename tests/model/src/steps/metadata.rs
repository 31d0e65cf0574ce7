//! The metadata starts terms, changes sets and names owners (rules 1, 2 and 18 to 21).

use super::Successors;
use super::elections::winning_points;
use crate::list::List;
use crate::log::Epoch;
use crate::mutation::Mutation;
use crate::state::{Election, Grant, SetId, State, Term};
use crate::step::Step;

pub(super) fn steps(next: &mut Successors) {
    if next.from.current_term() < next.scope.terms_max {
        elect(next);
        change_set(next);
        withdraw_change(next);
        fall_back(next);
    }
    settle(next);
    name_owner(next);
    push_descriptor(next);
}

/// The state with a new term on `set`, whose election replaces that of the term before.
fn with_term(from: &State, set: SetId, seal_sets: &[SetId]) -> State {
    let mut state = *from;
    state.terms.push(Term { set, seal_sets: List::of(seal_sets), grant: None });
    state.elections.retain(|election| election.candidate.is_some());
    let epoch = Epoch::promise_of(state.current_term());
    let seal_sets = List::of(seal_sets);
    state.add_election(Election { epoch, set, seal_sets, ..Election::default() });
    state
}

fn elect(next: &mut Successors) {
    let from = next.from;
    let set = from.current_set();
    let open = &from.open_sets[..];
    let seal_sets = match next.mutation {
        Some(Mutation::ElectionSealsNewOnly) => &open[open.len() - 1..],
        Some(Mutation::ElectionSealsOldOnly) => &open[..1],
        _ => open,
    };
    let state = with_term(from, set, seal_sets);
    next.add(Step::NewTerm { term: state.current_term(), set }, state);
}

fn change_set(next: &mut Successors) {
    let from = next.from;
    let scope = next.scope;
    let may_overlap = next.has(Mutation::OverlappingChanges) && !from.open_sets.is_full();
    if from.open_sets.len() > 1 && !may_overlap {
        return;
    }
    for &(old, set) in scope.changes.iter().filter(|(old, _)| *old == from.current_set()) {
        let sealed = if next.has(Mutation::ChangeSealsNewOnly) { set } else { old };
        let mut state = with_term(from, set, &[sealed]);
        state.open_sets.push(set);
        next.add(Step::NewTerm { term: state.current_term(), set }, state);
    }
}

fn withdraw_change(next: &mut Successors) {
    if let (true, &[old, new]) = (next.scope.withdraws_changes, &next.from.open_sets[..]) {
        let mut state = with_term(next.from, old, &[old, new]);
        state.open_sets = List::of(&[new, old]);
        next.add(Step::Withdraw { term: state.current_term(), set: old }, state);
    }
}

fn fall_back(next: &mut Successors) {
    let from = next.from;
    let scope = next.scope;
    if !scope.falls_back || from.open_sets.len() == 1 {
        return;
    }
    for &(_, set) in &scope.changes {
        let mut state = with_term(from, set, &from.open_sets);
        state.open_sets.retain(|open| *open != set);
        if !state.open_sets.is_full() {
            state.open_sets.push(set);
            next.add(Step::NewTerm { term: state.current_term(), set }, state);
        }
    }
}

fn settle(next: &mut Successors) {
    let from = next.from;
    let term = from.current_term();
    let is_reported = if next.has(Mutation::LateSettledReport) {
        from.settled_terms >> 2 != 0
    } else {
        from.settled_terms >> term & 1 == 1
    };
    if from.open_sets.len() > 1 && is_reported {
        let open_sets = List::of(&[from.current_set()]);
        next.add(Step::Settle { term }, State { open_sets, ..*from });
    }
}

fn name_owner(next: &mut Successors) {
    let from = next.from;
    let Some(election) = from.elections.first().filter(|it| it.candidate.is_none()) else { return };
    let term = from.current_term();
    let set = next.scope.set(election.set);
    for start in winning_points(next, election) {
        for (_, owner) in from.running().filter(|(_, replica)| set.has(replica.member)) {
            let epoch = Epoch::new(term, 0, owner.member.node());
            let is_named = from.term(term).grant.is_some_and(|grant| grant.epoch == epoch);
            if is_named || from.has_had_owner(epoch) {
                continue;
            }
            let mut state = *from;
            let incarnation = owner.incarnation;
            state.term_mut(term).grant = Some(Grant { epoch, incarnation, start });
            if !next.has(Mutation::SecondOwnerInTerm) {
                state.elections.retain(|election| election.candidate.is_some());
            }
            next.add(Step::NameOwner(epoch), state);
        }
    }
}

fn push_descriptor(next: &mut Successors) {
    if !next.scope.pushes_descriptors {
        return;
    }
    let from = next.from;
    let term = from.current_term();
    for (slot, replica) in from.running().filter(|(_, it)| (1..term).contains(&it.described)) {
        let mut state = *from;
        state.replica_mut(slot).described = term;
        next.add(Step::LearnDescriptor { member: replica.member, term }, state);
    }
}
