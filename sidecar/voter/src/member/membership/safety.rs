//! The safety checks for stopping or removing a voter. The caller supplies the state of each voter,
//! and an unknown state leads to a refusal.

use palisade_sidecar_metadata::state::Refusal;

/// A live voter that lags the newest one by more entries than this cannot stand in for another.
pub(crate) const LAG_ENTRIES_MAX: u64 = 500;

/// The state of one voter, as the checking process sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct VoterState {
    pub(crate) name: String,
    /// Whether it has answered recently, or `None` if that is not known yet.
    pub(crate) live: Option<bool>,
    pub(crate) applied_index: u64,
    /// Whether an operator has put it into maintenance.
    pub(crate) in_maintenance: bool,
}

/// The states of all voters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct VoterStates(pub(crate) Vec<VoterState>);

impl VoterStates {
    /// Returns whether a voter is live, up to date and not in maintenance.
    fn is_steady(&self, voter: &VoterState) -> bool {
        let newest = self.0.iter().map(|voter| voter.applied_index).max().unwrap_or(0);
        voter.live == Some(true)
            && !voter.in_maintenance
            && voter.applied_index + LAG_ENTRIES_MAX >= newest
    }

    /// Counts the steady voters other than `name`.
    fn steady_without(&self, name: &str) -> usize {
        self.0.iter().filter(|voter| voter.name != name && self.is_steady(voter)).count()
    }

    fn expect(&self, name: &str) -> Result<&VoterState, Refusal> {
        if let Some(unknown) = self.0.iter().find(|voter| voter.live.is_none()) {
            let what = format!("whether voter {} is live", unknown.name);
            return Err(Refusal::CannotKnow { what });
        }
        let found = self.0.iter().find(|voter| voter.name == name);
        found.ok_or_else(|| Refusal::VoterNotFound { name: name.to_owned() })
    }

    /// Checks that the other voters can still admit changes while this one is stopped.
    pub(crate) fn may_stop(&self, name: &str) -> Result<(), Refusal> {
        let voter = self.expect(name)?;
        let left = self.steady_without(name);
        let needed = majority(self.0.len());
        // Stopping a voter that is already down costs nothing.
        if left >= needed || voter.live == Some(false) {
            return Ok(());
        }
        Err(Refusal::EndangersMajority { name: name.to_owned(), left, needed })
    }

    /// Checks that a voter can be removed. `force` accepts that no further failure is tolerated,
    /// but never the loss of the majority.
    pub(crate) fn may_remove(&self, name: &str, force: bool) -> Result<(), Refusal> {
        self.expect(name)?;
        let steady = self.0.iter().filter(|voter| self.is_steady(voter)).count();
        let before = margin(steady, majority(self.0.len()));
        let left = self.steady_without(name);
        let needed = majority(self.0.len() - 1);
        let after = margin(left, needed);
        if left < needed {
            return Err(Refusal::EndangersMajority { name: name.to_owned(), left, needed });
        }
        if after < 1 && after < before && !force {
            return Err(Refusal::LeavesNoMargin { name: name.to_owned() });
        }
        Ok(())
    }

    /// Returns the steady voter, other than `leader`, with the highest applied index.
    pub(crate) fn successor_of(&self, leader: &str) -> Option<&str> {
        let others = self.0.iter().filter(|voter| voter.name != leader && self.is_steady(voter));
        others.max_by_key(|voter| voter.applied_index).map(|voter| voter.name.as_str())
    }
}

/// Returns the size of a majority.
fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

fn margin(live: usize, needed: usize) -> i64 {
    let signed = |count: usize| i64::try_from(count).expect("a count of voters");
    signed(live) - signed(needed)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds one voter per character: `+` live, `-` silent, `?` unknown, `m` in maintenance, `l`
    /// lagging.
    fn voter_states(states: &str) -> VoterStates {
        let voter = |(position, state): (usize, char)| VoterState {
            name: format!("v{}", position + 1),
            live: match state {
                '?' => None,
                state => Some(state != '-'),
            },
            applied_index: if state == 'l' { 10 } else { 10_000 },
            in_maintenance: state == 'm',
        };
        VoterStates(states.chars().enumerate().map(voter).collect())
    }

    #[test]
    fn one_of_three_may_stop_and_a_second_may_not() {
        assert_eq!(voter_states("+++").may_stop("v2"), Ok(()));
        for states in ["-++", "m++", "l++"] {
            let refused = voter_states(states).may_stop("v2").unwrap_err();
            assert!(matches!(refused, Refusal::EndangersMajority { left: 1, needed: 2, .. }));
        }
        assert_eq!(voter_states("m+++l").may_stop("v2").unwrap_err().code(), "endangers_majority");
        assert_eq!(voter_states("++++-").may_stop("v2"), Ok(()));
        assert_eq!(voter_states("+").may_stop("v1").unwrap_err().code(), "endangers_majority");
    }

    #[test]
    fn voter_that_is_already_down_may_be_stopped() {
        assert_eq!(voter_states("-++").may_stop("v1"), Ok(()));
    }

    #[test]
    fn unknown_liveness_refuses_every_change() {
        assert_eq!(voter_states("+?+").may_stop("v1").unwrap_err().code(), "cannot_know");
        assert_eq!(voter_states("+?+").may_remove("v1", true).unwrap_err().code(), "cannot_know");
    }

    #[test]
    fn removal_needs_force_once_no_failure_would_be_tolerated() {
        assert_eq!(voter_states("+++++").may_remove("v5", false), Ok(()));
        assert_eq!(voter_states("++++").may_remove("v4", false), Ok(()));
        assert_eq!(
            voter_states("+++").may_remove("v3", false).unwrap_err().code(),
            "leaves_no_margin"
        );
        assert_eq!(voter_states("+++").may_remove("v3", true), Ok(()));
        assert_eq!(
            voter_states("++-").may_remove("v3", false),
            Ok(()),
            "removing a lost voter costs no margin"
        );
        let lost = voter_states("++-").may_remove("v1", true).unwrap_err();
        assert!(matches!(lost, Refusal::EndangersMajority { left: 1, needed: 2, .. }), "{lost}");
        assert!(voter_states("+").may_remove("v1", true).is_err());
        assert_eq!(
            voter_states("+++").may_remove("v9", true).unwrap_err().code(),
            "voter_not_found"
        );
    }

    #[test]
    fn successor_is_the_steady_voter_with_the_highest_index() {
        let mut voter_states = voter_states("+l+m");
        voter_states.0[0].applied_index = 10_001;

        assert_eq!(voter_states.successor_of("v1"), Some("v3"));
        assert_eq!(voter_states.successor_of("v3"), Some("v1"));
    }
}
