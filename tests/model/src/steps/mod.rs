//! The rules of the protocol, as the steps that are possible in a state. One file for each actor.

mod directories;
mod elections;
mod metadata;
mod pre_votes;
mod reads;
mod replication;

pub(crate) use replication::quorum_length;

use crate::invariants::{self, Violation};
use crate::mutation::Mutation;
use crate::scope::Scope;
use crate::state::State;
use crate::step::Step;

/// One step, and where it leads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transition {
    pub(crate) step: Step,
    pub(crate) state: State,
    pub(crate) violation: Option<Violation>,
}

/// The protocol within a scope, with at most one rule broken.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Model<'a> {
    pub(crate) scope: &'a Scope,
    pub(crate) mutation: Option<Mutation>,
}

/// Collects the transitions from one state.
struct Successors<'a> {
    scope: &'a Scope,
    mutation: Option<Mutation>,
    from: &'a State,
    found: &'a mut Vec<Transition>,
}

impl Model<'_> {
    /// Replaces the content of `found` with every transition from a state.
    pub(crate) fn successors(self, from: &State, found: &mut Vec<Transition>) {
        found.clear();
        let next = &mut Successors { scope: self.scope, mutation: self.mutation, from, found };
        replication::steps(next);
        pre_votes::steps(next);
        elections::steps(next);
        directories::steps(next);
        metadata::steps(next);
        reads::steps(next);
    }
}

impl Successors<'_> {
    fn has(&self, mutation: Mutation) -> bool {
        self.mutation == Some(mutation)
    }

    fn add(&mut self, step: Step, state: State) {
        self.add_checked(step, state, None);
    }

    /// Adds a transition whose step has already been checked and may have broken an invariant.
    fn add_checked(&mut self, step: Step, mut state: State, violation: Option<Violation>) {
        let violation = match (self.scope.is_unwitnessed, violation) {
            (false, _) => {
                directories::witness_changes(self.from, &mut state);
                violation.or_else(|| invariants::check(&state))
            }
            // The replica halts instead (rule 15).
            (true, Some(Violation::CutBelowCommitted)) => return,
            (true, _) => violation.filter(|violation| *violation == Violation::TwoOwners),
        };
        self.found.push(Transition { step, state, violation });
    }
}
