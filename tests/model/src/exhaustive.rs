//! A breadth-first search for the models whose states are small enough to keep whole.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::fmt::Debug;
use std::hash::Hash;

/// A shortest run that breaks an invariant.
#[derive(Debug)]
pub struct Counterexample {
    /// The invariant.
    pub violation: &'static str,
    /// Each step, with the state after it.
    pub steps: Vec<String>,
}

/// Visits every state that `steps` can reach, and returns their number.
pub(crate) fn visit_all<S: Copy + Debug + Eq + Hash>(
    initial: S,
    violation: impl Fn(&S) -> Option<&'static str>,
    mut steps: impl FnMut(S) -> Vec<(&'static str, S)>,
) -> Result<usize, Counterexample> {
    let mut parents = HashMap::from([(initial, None)]);
    let mut frontier = VecDeque::from([initial]);
    while let Some(mut state) = frontier.pop_front() {
        if let Some(violation) = violation(&state) {
            let mut steps = Vec::new();
            while let Some((name, parent)) = parents[&state] {
                steps.insert(0, format!("{name}: {state:?}"));
                state = parent;
            }
            return Err(Counterexample { violation, steps });
        }
        for (name, next) in steps(state).into_iter().filter(|(_, next)| *next != state) {
            if let Entry::Vacant(entry) = parents.entry(next) {
                entry.insert(Some((name, state)));
                frontier.push_back(next);
            }
        }
    }
    Ok(parents.len())
}
