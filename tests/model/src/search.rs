//! Visits every state of a scope breadth first, so the first counterexample is a shortest one.
//!
//! Visited states are remembered by 64-bit fingerprints. Two states that share one hide a part of
//! the space; among ten million states the chance of that is about 3 in a million.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::fmt;
use std::hash::{BuildHasher, BuildHasherDefault, Hasher};

use crate::invariants::Violation;
use crate::mutation::Mutation;
use crate::reduction::reduce;
use crate::scope::Scope;
use crate::state::State;
use crate::step::Step;
use crate::steps::{Model, Transition};

/// What a search found.
#[derive(Debug)]
pub struct Report {
    /// How many distinct states it reached.
    pub states: usize,
    /// How it ended.
    pub outcome: Outcome,
}

/// How a search ended.
#[derive(Debug)]
pub enum Outcome {
    /// It visited every state of the scope, and none breaks an invariant.
    Exhausted,
    /// It stopped at the scope's limit of states, with no violation so far.
    Stopped,
    /// An invariant can be broken.
    Violated(Box<Counterexample>),
}

/// A shortest run that breaks an invariant. It displays as its steps and its last state.
#[derive(Debug)]
pub struct Counterexample {
    /// The invariant that the last step breaks.
    pub violation: Violation,
    steps: Vec<Step>,
    last: State,
}

/// The fingerprint of each visited state, and that of the state from which it was first reached.
type Parents = HashMap<u64, u64, BuildHasherDefault<Fingerprint>>;

/// Searches a scope with every rule kept, or with one broken by `mutation`.
#[must_use]
pub fn explore(scope: &Scope, mutation: Option<Mutation>) -> Report {
    let model = Model { scope, mutation };
    let initial = State::initial(scope);
    let mut parents = Parents::default();
    parents.insert(fingerprint(&initial), fingerprint(&initial));
    let mut frontier = VecDeque::from([initial]);
    let mut transitions = Vec::new();
    while let Some(state) = frontier.pop_front() {
        if parents.len() > scope.states_max {
            return Report { states: parents.len(), outcome: Outcome::Stopped };
        }
        let parent = fingerprint(&state);
        reduced_successors(model, &state, &mut transitions);
        for transition in &transitions {
            if let Some(violation) = transition.violation {
                let mut steps = steps_to(model, &parents, parent);
                steps.push(transition.step);
                let found = Counterexample { violation, steps, last: transition.state };
                let outcome = Outcome::Violated(Box::new(found));
                return Report { states: parents.len(), outcome };
            }
            if let Entry::Vacant(entry) = parents.entry(fingerprint(&transition.state)) {
                entry.insert(parent);
                frontier.push_back(transition.state);
            }
        }
    }
    Report { states: parents.len(), outcome: Outcome::Exhausted }
}

fn reduced_successors(model: Model, state: &State, found: &mut Vec<Transition>) {
    model.successors(state, found);
    if model.mutation.is_none() {
        let sound = found.iter_mut().filter(|transition| transition.violation.is_none());
        sound.for_each(|transition| reduce(model.scope, &mut transition.state));
    }
}

/// Replays the steps from the initial state to the visited state with this fingerprint.
fn steps_to(model: Model, parents: &Parents, last: u64) -> Vec<Step> {
    let mut state = State::initial(model.scope);
    let initial = fingerprint(&state);
    let ancestors = std::iter::successors(Some(last), |child| Some(parents[child]));
    let path: Vec<_> = ancestors.take_while(|ancestor| *ancestor != initial).collect();
    let mut transitions = Vec::new();
    let step_to = |target: &u64| {
        reduced_successors(model, &state, &mut transitions);
        let taken = transitions.iter().find(|it| fingerprint(&it.state) == *target);
        let taken = taken.expect("a state is a successor of its parent");
        state = taken.state;
        taken.step
    };
    path.iter().rev().map(step_to).collect()
}

fn fingerprint(state: &State) -> u64 {
    BuildHasherDefault::<Fingerprint>::default().hash_one(state)
}

/// A multiply-and-fold hash. A state is some two hundred single bytes, which it mixes eight at a
/// time; the standard hasher would take most of a search's time.
#[derive(Default)]
struct Fingerprint {
    mixed: u64,
    pending: u64,
    bytes: u64,
}

fn mix(state: u64, word: u64) -> u64 {
    let product = u128::from(state ^ word ^ 0xa076_1d64_78bd_642f) * 0xe703_7ed1_a0b4_28db;
    u64::try_from((product ^ product >> 64) & u128::from(u64::MAX)).expect("it was masked")
}

impl Hasher for Fingerprint {
    fn finish(&self) -> u64 {
        mix(mix(self.mixed, self.pending), self.bytes)
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u8(*byte));
    }

    fn write_u8(&mut self, byte: u8) {
        self.pending = self.pending << 8 | u64::from(byte);
        self.bytes += 1;
        if self.bytes.is_multiple_of(8) {
            self.mixed = mix(self.mixed, std::mem::take(&mut self.pending));
        }
    }

    /// Lengths of lists and variants of enums come as `usize`, and all of them fit a byte.
    fn write_usize(&mut self, number: usize) {
        self.write_u8(number.to_le_bytes()[0]);
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} states: ", self.states)?;
        match &self.outcome {
            Outcome::Exhausted => write!(f, "exhausted, no violation"),
            Outcome::Stopped => write!(f, "stopped at the limit of states, no violation so far"),
            Outcome::Violated(counterexample) => write!(f, "{counterexample}"),
        }
    }
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}, after {} steps", self.violation, self.steps.len())?;
        writeln!(f, "  0. A owns (1,0,A), and every member has its marker")?;
        for (number, step) in (1..).zip(&self.steps) {
            writeln!(f, "{number:3}. {step}")?;
        }
        write!(f, "{}", self.last.to_string().trim_end())
    }
}
