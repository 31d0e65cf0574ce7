//! The history that a node's data directory keeps, so that a stale copy of it can be detected.
//!
//! A counter alone is not enough: it is restored along with the data, and passes its old value
//! after enough restarts. Each generation is therefore paired with the random id of the process
//! that wrote it, as a Raft index is paired with a term. This module does no I/O.

use palisade_engine::id::StorageId;
use serde::{Deserialize, Serialize};

/// The maximum number of starts in a history.
const STARTS_MAX: usize = 64;

/// A point in the history of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// Increases with every start, and about once a second while the node runs.
    generation: u64,
    /// The random id of the start that wrote this generation.
    start: u128,
}

impl Stamp {
    /// A stamp that no history contains.
    pub(super) const UNREACHABLE: Stamp = Stamp { generation: u64::MAX, start: 0 };

    /// Returns whether the same process wrote both stamps.
    #[must_use]
    pub fn is_same_start(self, other: Stamp) -> bool {
        self.start == other.start
    }

    /// Returns whether this stamp replaces `known`: it is later, or from a different start.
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
    /// The last stamp of the current start.
    current: Stamp,
    /// Generations below this one are no longer listed. They count as contained, because a later
    /// start was admitted.
    floor: u64,
    /// The generation at which the metadata leader last admitted the directory; 0 if it never did.
    admitted: u64,
}

impl DirectoryHistory {
    /// Creates the history of a storage id. `start` is the random id of its first start.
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

    /// Records that a process with the random id `start` has opened the directory.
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
            // The voters remember the oldest start, so keep it. Raising the floor here would let a
            // crash loop hide a restore. Dropping another start can only make the directory look
            // stale.
            self.earlier.remove(1);
        }
    }

    /// Advances to the next generation.
    pub fn advance(&mut self) {
        self.current.generation += 1;
    }

    /// Records that the metadata leader has admitted the current start.
    pub fn admit(&mut self) {
        self.admitted = self.current.generation;
    }

    /// Returns whether the metadata leader has admitted the current start.
    pub(super) fn is_admitted(&self) -> bool {
        self.admitted > self.earlier.last().map_or(0, |stamp| stamp.generation)
    }

    /// Returns whether the history includes a stamp that another process remembers. If it does not,
    /// the directory is a stale copy.
    #[must_use]
    pub fn contains(&self, stamp: Stamp) -> bool {
        let reaches =
            |last: &Stamp| last.is_same_start(stamp) && stamp.generation <= last.generation;
        stamp.generation < self.floor || reaches(&self.current) || self.earlier.iter().any(reaches)
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    fn admitted_history() -> DirectoryHistory {
        let mut history = DirectoryHistory::new(StorageId(1), 1);
        history.admit();
        history
    }

    #[test]
    fn history_contains_every_stamp_that_it_issued() {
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
