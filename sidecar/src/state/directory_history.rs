//! What a node's data directory remembers of its own past, so that an old copy of it is recognised.
//!
//! A counter alone proves nothing: it is restored along with the data, and overtakes its old value
//! after enough restarts. So each generation is paired with the random id of the process that wrote
//! it, as a Raft index is paired with a term. Pure.

use serde::{Deserialize, Serialize};

use super::id::StorageId;

/// How many starts a history lists.
const STARTS_MAX: usize = 64;

/// A moment in the life of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// Rises with every start, and about once a second while a node runs.
    generation: u64,
    /// The random id of the start that wrote this generation.
    start: u128,
}

impl Stamp {
    /// A stamp that no history contains.
    pub(super) const UNREACHABLE: Stamp = Stamp { generation: u64::MAX, start: 0 };

    /// Tells whether one process wrote both stamps.
    #[must_use]
    pub fn is_same_start(self, other: Stamp) -> bool {
        self.start == other.start
    }

    /// Tells whether this stamp says more than `known`: it is later, or of another start.
    pub(super) fn supersedes(self, known: Stamp) -> bool {
        !self.is_same_start(known) || self.generation > known.generation
    }
}

/// The stamps that one data directory has passed through under one storage id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryHistory {
    storage: StorageId,
    /// The last stamp of each earlier start, oldest first.
    earlier: Vec<Stamp>,
    /// The last stamp of the present start.
    current: Stamp,
    /// Generations below this one are no longer listed. A later start was admitted, so they passed.
    floor: u64,
    /// The generation at which the metadata leader last admitted the directory; 0 if it never did.
    admitted: u64,
}

impl DirectoryHistory {
    /// Begins the history of a storage id with the start that has the random id `start`.
    #[must_use]
    pub fn new(storage: StorageId, start: u128) -> DirectoryHistory {
        let current = Stamp { generation: 1, start };
        DirectoryHistory { storage, earlier: Vec::new(), current, floor: 0, admitted: 0 }
    }

    /// Returns the storage id that the history belongs to.
    #[must_use]
    pub fn storage(&self) -> StorageId {
        self.storage
    }

    /// Returns the newest stamp. It must be durable before any other process learns of it.
    #[must_use]
    pub fn stamp(&self) -> Stamp {
        self.current
    }

    /// Records that a process with the random id `start` has taken the directory.
    pub fn begin(&mut self, start: u128) {
        self.earlier.push(self.current);
        self.current.start = start;
        self.advance();
        if self.earlier.len() < STARTS_MAX {
            return;
        }
        if self.earlier[0].generation < self.admitted {
            self.floor = self.earlier.remove(0).generation + 1;
        } else {
            // The voters remember the oldest start. Raising the floor here would let a crash loop
            // wash out a restore; forgetting a start can only make the directory look old.
            self.earlier.remove(1);
        }
    }

    /// Moves on to the next generation.
    pub fn advance(&mut self) {
        self.current.generation += 1;
    }

    /// Records that the metadata leader has admitted the present start.
    pub fn admit(&mut self) {
        self.admitted = self.current.generation;
    }

    /// Tells whether the metadata leader has admitted the present start.
    pub(super) fn is_admitted(&self) -> bool {
        self.admitted > self.earlier.last().map_or(0, |stamp| stamp.generation)
    }

    /// Tells whether the directory has passed through a stamp that another process remembers of it.
    /// If it has not, it is an old copy.
    #[must_use]
    pub fn contains(&self, stamp: Stamp) -> bool {
        let reaches =
            |last: &Stamp| last.is_same_start(stamp) && stamp.generation <= last.generation;
        stamp.generation < self.floor || reaches(&self.current) || self.earlier.iter().any(reaches)
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn admitted_history() -> DirectoryHistory {
        let mut history = DirectoryHistory::new(StorageId(Uuid::from_u128(1)), 1);
        history.admit();
        history
    }

    #[test]
    fn history_contains_every_stamp_that_it_gave_out() {
        let mut history = admitted_history();
        let mut stamps = Vec::new();

        for start in 2..300 {
            stamps.push(history.stamp());
            history.advance();
            history.begin(start);
            history.admit();
        }

        assert!(stamps.iter().all(|stamp| history.contains(*stamp)));
        assert!(history.earlier.len() < STARTS_MAX);
    }

    #[test]
    fn copy_stays_behind_however_long_it_runs_and_however_often_it_restarts() {
        let mut original = admitted_history();
        let mut copy = original.clone();
        original.advance();
        let later_in_the_same_start = original.stamp();
        original.begin(2);

        for start in 100..400 {
            copy.begin(start);
            copy.advance();

            assert!(!copy.contains(later_in_the_same_start));
            assert!(!copy.contains(original.stamp()));
        }
    }

    #[test]
    fn crash_loop_without_a_majority_keeps_what_the_voters_remember() {
        let mut history = admitted_history();
        let remembered = history.stamp();

        (2..300).for_each(|start| history.begin(start));

        assert!(history.contains(remembered));
        assert!(!history.is_admitted());
    }
}
