//! Chooses the voter to try next: the leader that another voter named, or else the configured
//! voters in turn. It does no I/O.

/// The voters a node knows.
#[derive(Debug)]
pub(crate) struct VoterChoice {
    voters: Vec<String>,
    next: usize,
    hint: Option<String>,
    hints_in_a_row: usize,
    /// The voter that last failed to answer. Other voters may still name it as leader for a while,
    /// but it is retried only in its turn.
    silent: Option<String>,
}

impl VoterChoice {
    /// Starts at one of the configured voters; `start` spreads many nodes over them.
    pub(crate) fn new(voters: Vec<String>, start: usize) -> VoterChoice {
        VoterChoice { voters, next: start, hint: None, hints_in_a_row: 0, silent: None }
    }

    /// Returns the voter to try now, or `None` if none is configured.
    pub(crate) fn next(&mut self) -> Option<String> {
        if let Some(hint) = self.hint.take() {
            return Some(hint);
        }
        let count = self.voters.len();
        let voter = self.voters.get(self.next.checked_rem(count)?)?.clone();
        self.next = (self.next + 1) % count;
        if self.silent.as_ref() == Some(&voter) {
            self.silent = None;
        }
        Some(voter)
    }

    /// Records a leader hint. Returns whether to follow it without a delay: two voters that name
    /// each other must not cause a busy loop.
    pub(crate) fn follow(&mut self, address: String) -> bool {
        if self.silent.as_ref() == Some(&address) {
            return false;
        }
        self.hint = Some(address);
        self.hints_in_a_row += 1;
        self.hints_in_a_row <= self.voters.len().max(1)
    }

    /// Records a successful session. That voter is tried first next time.
    pub(crate) fn succeeded(&mut self, address: &str) {
        self.hints_in_a_row = 0;
        self.hint = Some(address.to_owned());
    }

    /// Records that the last voter could not open a session.
    pub(crate) fn failed(&mut self) {
        self.hints_in_a_row = 0;
        self.hint = None;
    }

    /// Records that the voter at `address` did not answer in time.
    pub(crate) fn mark_silent(&mut self, address: &str) {
        self.failed();
        self.silent = Some(address.to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choice() -> VoterChoice {
        VoterChoice::new(vec!["a".to_owned(), "b".to_owned(), "c".to_owned()], 4)
    }

    #[test]
    fn every_voter_gets_its_turn() {
        let mut choice = choice();

        let tried: Vec<_> = (0..4).map(|_| choice.next().unwrap()).collect();

        assert_eq!(tried, ["b", "c", "a", "b"]);
        assert_eq!(VoterChoice::new(vec![], 0).next(), None);
    }

    #[test]
    fn a_named_leader_is_tried_first_and_once() {
        let mut choice = choice();
        choice.next();

        assert!(choice.follow("leader".to_owned()));

        assert_eq!(choice.next().unwrap(), "leader");
        assert_eq!(choice.next().unwrap(), "c");
    }

    #[test]
    fn silent_voter_is_retried_in_its_turn_and_not_on_a_hint() {
        let mut choice = choice();
        assert_eq!(choice.next().unwrap(), "b");
        choice.mark_silent("b");

        assert_eq!(choice.next().unwrap(), "c");
        assert!(!choice.follow("b".to_owned()));
        assert_eq!(choice.next().unwrap(), "a");
        assert!(!choice.follow("b".to_owned()));
        assert_eq!(choice.next().unwrap(), "b");

        assert!(choice.follow("b".to_owned()));
        assert_eq!(choice.next().unwrap(), "b");
    }

    #[test]
    fn circular_hints_end_in_a_backoff() {
        let mut choice = choice();

        let followed: Vec<_> = (0..4).map(|_| choice.follow("x".to_owned())).collect();

        assert_eq!(followed, [true, true, true, false]);
    }
}
