//! A summary of a voter's recently applied entries, for detecting divergence. It does no I/O.
//!
//! Applied entries are committed, so in a healthy cluster two voters never differ at an index that
//! both have applied.

use std::collections::VecDeque;

use openraft::{CommittedLeaderId, LogId};
use serde::{Deserialize, Serialize};

use super::types::RaftId;

/// The number of leaders that are kept.
const LEADERS_MAX: usize = 16;
/// The number of digests that are kept.
const DIGESTS_MAX: usize = 32;

/// The leader that wrote each recently applied entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Authors {
    /// The first known entry of each leader, oldest first.
    firsts: VecDeque<LogId<RaftId>>,
    /// The index of the last entry.
    index_last: u64,
}

impl Authors {
    /// Starts from the last entry of a snapshot, if there is one.
    pub(super) fn beginning_at(last: Option<LogId<RaftId>>) -> Authors {
        Authors { firsts: last.into_iter().collect(), index_last: last.map_or(0, |id| id.index) }
    }

    /// Records the next entry.
    pub(super) fn note(&mut self, id: LogId<RaftId>) {
        if self.firsts.back().is_none_or(|first| first.leader_id != id.leader_id) {
            if self.firsts.len() == LEADERS_MAX {
                self.firsts.pop_front();
            }
            self.firsts.push_back(id);
        }
        self.index_last = id.index;
    }

    /// Returns whether an entry other than `id` was applied at its index.
    pub(crate) fn contradicts(&self, id: &LogId<RaftId>) -> bool {
        self.author_of(id.index).is_some_and(|author| author != id.leader_id)
    }

    fn author_of(&self, index: u64) -> Option<CommittedLeaderId<RaftId>> {
        let first = self.firsts.iter().rfind(|first| first.index <= index)?;
        (index <= self.index_last).then_some(first.leader_id)
    }
}

/// The metadata's digests at some recent indexes, as `(index, digest)`, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Digests(VecDeque<(u64, u64)>);

impl Digests {
    /// Records the digest at an index above all earlier ones.
    pub(crate) fn note(&mut self, index: u64, digest: u64) {
        if self.0.len() == DIGESTS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((index, digest));
    }
}

/// The summary that voters exchange.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct History {
    pub(crate) authors: Authors,
    pub(crate) digests: Digests,
}

/// The result of comparing two histories.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    /// The digests are equal at this index, the newest for which both voters have one.
    Equal { index: u64 },
    /// The voters applied different entries, or have different metadata, at this index.
    Different { index: u64 },
    /// The histories do not overlap enough to compare.
    Unknown,
}

impl History {
    pub(crate) fn compare(&self, other: &History) -> Comparison {
        // This check needs no common digest, so it catches a voter that returns after a long
        // absence before that voter participates.
        let index = self.authors.index_last.min(other.authors.index_last);
        let authors = self.authors.author_of(index).zip(other.authors.author_of(index));
        if authors.is_some_and(|(ours, theirs)| ours != theirs) {
            return Comparison::Different { index };
        }
        let common = self.digests.0.iter().rev().find_map(|&(index, ours)| {
            let (_, theirs) = other.digests.0.iter().find(|(at, _)| *at == index)?;
            Some((index, ours == *theirs))
        });
        match common {
            Some((index, true)) => Comparison::Equal { index },
            Some((index, false)) => Comparison::Different { index },
            None => Comparison::Unknown,
        }
    }
}

#[cfg(test)]
impl History {
    /// Returns the history of a voter that has applied entries of these terms, from index 1, and
    /// has these digests.
    pub(crate) fn of(terms: &[u64], digests: &[(u64, u64)]) -> History {
        let mut authors = Authors::default();
        for (index, term) in (1..).zip(terms) {
            authors.note(LogId::new(CommittedLeaderId::new(*term, 1), index));
        }
        History { authors, digests: Digests(digests.iter().copied().collect()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_common_digest_decides() {
        let ours = History::of(&[1, 1, 1], &[(1, 10), (2, 20), (3, 30)]);
        let compared = |digests| ours.compare(&History::of(&[1, 1, 1, 2], digests));

        assert_eq!(compared(&[(1, 11), (2, 20), (4, 40)]), Comparison::Equal { index: 2 });
        assert_eq!(compared(&[(1, 10), (3, 31)]), Comparison::Different { index: 3 });
        assert_eq!(compared(&[(4, 40)]), Comparison::Unknown);
    }

    #[test]
    fn entries_of_different_leaders_at_one_index_differ_without_any_digest() {
        let behind = History::of(&[1, 1, 1], &[]);
        let ahead = History::of(&[1, 1, 2, 2, 3], &[]);

        assert_eq!(behind.compare(&ahead), Comparison::Different { index: 3 });
        assert_eq!(ahead.compare(&behind), Comparison::Different { index: 3 });
    }

    #[test]
    fn only_an_index_that_was_applied_and_is_remembered_contradicts() {
        let id = |term, index| LogId::new(CommittedLeaderId::new(term, 1), index);
        let mut authors = Authors::beginning_at(Some(id(2, 5)));
        authors.note(id(2, 6));

        let contradicted = [4, 5, 6, 7].map(|index| authors.contradicts(&id(3, index)));

        assert_eq!(contradicted, [false, true, true, false]);
        assert!(!authors.contradicts(&id(2, 6)));
    }
}
