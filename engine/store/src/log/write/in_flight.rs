//! Tracks the groups submitted to the device. Turns out-of-order completions, and fsyncs that cover
//! many groups, into one contiguous durable prefix.
//!
//! No I/O and no clock.

use std::collections::VecDeque;

use palisade_engine_io::disk::WriteMode;

/// The sequence number of a submitted group, counted from 0 since the partition was opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupNumber(pub u64);

/// A group's progress towards durability.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The write has not completed.
    Submitted,
    /// Written, but durable only after an fsync that starts later.
    Written,
    /// Covered by the fsync in flight.
    Syncing,
    /// Durable, although earlier groups may not be.
    Durable,
}

#[derive(Debug)]
struct Group<T> {
    after: T,
    mode: WriteMode,
    bytes: usize,
    stage: Stage,
}

/// The submitted groups beyond the durable prefix, in submission order.
///
/// `T` describes the log once the group and all earlier ones are durable.
#[derive(Debug)]
pub struct InFlight<T> {
    first: u64,
    groups: VecDeque<Group<T>>,
    /// The number of groups whose write has not completed.
    submitted: usize,
    /// The number of groups that are waiting for an fsync or covered by the one in flight.
    unsynced: usize,
    written_bytes: usize,
    /// The bytes of all groups that still need an fsync, including writes in flight.
    undurable_bytes: usize,
    is_syncing: bool,
}

impl<T> Default for InFlight<T> {
    fn default() -> Self {
        InFlight {
            first: 0,
            groups: VecDeque::new(),
            submitted: 0,
            unsynced: 0,
            written_bytes: 0,
            undurable_bytes: 0,
            is_syncing: false,
        }
    }
}

impl<T> InFlight<T> {
    /// Records a submitted group of `bytes`, and returns its number.
    pub fn submit(&mut self, after: T, bytes: usize, mode: WriteMode) -> GroupNumber {
        let number = self.first + self.groups.len() as u64;
        self.submitted += 1;
        if mode == WriteMode::Written {
            self.undurable_bytes += bytes;
        }
        self.groups.push_back(Group { after, mode, bytes, stage: Stage::Submitted });
        GroupNumber(number)
    }

    /// Records that a group's write has completed. Call [`pop_durable`](Self::pop_durable) for the
    /// groups that are now durable.
    ///
    /// # Panics
    ///
    /// If the group was never submitted, or has already completed.
    pub fn complete(&mut self, number: GroupNumber) {
        let found_index = number.0.checked_sub(self.first).expect("a group completed twice");
        let found_index = usize::try_from(found_index).expect("few groups are in flight");
        let group = self.groups.get_mut(found_index).expect("a group that was never submitted");
        assert!(group.stage == Stage::Submitted, "a group completed twice");
        self.submitted -= 1;
        match group.mode {
            WriteMode::Durable => group.stage = Stage::Durable,
            WriteMode::Written => {
                group.stage = Stage::Written;
                self.unsynced += 1;
                self.written_bytes += group.bytes;
            }
        }
    }

    /// Records the start of an fsync that covers the written groups for which `covers` returns
    /// true.
    ///
    /// # Panics
    ///
    /// If an fsync is already in flight.
    pub fn begin_sync(&mut self, covers: impl Fn(&T) -> bool) {
        assert!(!self.is_syncing, "one sync at a time");
        self.is_syncing = true;
        for group in &mut self.groups {
            if group.stage == Stage::Written && covers(&group.after) {
                group.stage = Stage::Syncing;
                self.written_bytes -= group.bytes;
            }
        }
    }

    /// Records that the fsync succeeded.
    ///
    /// # Panics
    ///
    /// If no fsync is in flight.
    pub fn complete_sync(&mut self) {
        assert!(self.is_syncing, "a sync that never began");
        self.is_syncing = false;
        for group in &mut self.groups {
            if group.stage == Stage::Syncing {
                group.stage = Stage::Durable;
                self.unsynced -= 1;
                self.undurable_bytes -= group.bytes;
            }
        }
    }

    /// Removes the oldest group if it is durable, which extends the durable prefix.
    pub fn pop_durable(&mut self) -> Option<T> {
        let group = self.groups.pop_front_if(|group| group.stage == Stage::Durable)?;
        self.first += 1;
        Some(group.after)
    }

    /// The oldest group not yet durable.
    #[must_use]
    pub fn oldest(&self) -> Option<&T> {
        self.groups.front().map(|group| &group.after)
    }

    /// The oldest written group that no fsync covers yet.
    #[must_use]
    pub fn oldest_written(&self) -> Option<&T> {
        if self.written_bytes == 0 {
            return None;
        }
        let written = self.groups.iter().find(|group| group.stage == Stage::Written);
        written.map(|group| &group.after)
    }

    /// Iterates over the groups beyond the durable prefix, oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.groups.iter().map(|group| &group.after)
    }

    /// Counts the groups whose write has not completed.
    #[must_use]
    pub fn submitted(&self) -> usize {
        self.submitted
    }

    /// Counts the groups that use up the queue depth: writes in flight, and durable groups stuck
    /// behind them.
    #[must_use]
    pub fn writing(&self) -> usize {
        self.groups.len() - self.unsynced
    }

    /// The bytes of written groups that no fsync covers yet.
    #[must_use]
    pub fn written_bytes(&self) -> usize {
        self.written_bytes
    }

    /// The bytes of groups that still need an fsync, including writes in flight.
    #[must_use]
    pub fn undurable_bytes(&self) -> usize {
        self.undurable_bytes
    }

    /// Returns whether an fsync is in flight.
    #[must_use]
    pub fn is_syncing(&self) -> bool {
        self.is_syncing
    }

    /// Returns whether no group is left beyond the durable prefix.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES: usize = 100;

    fn submit(in_flight: &mut InFlight<i32>, mode: WriteMode, end: i32) -> GroupNumber {
        in_flight.submit(end, BYTES, mode)
    }

    fn durable(in_flight: &mut InFlight<i32>) -> Vec<i32> {
        std::iter::from_fn(|| in_flight.pop_durable()).collect()
    }

    #[test]
    fn durable_moves_over_the_contiguous_prefix_only() {
        let mut in_flight = InFlight::default();
        let groups: Vec<_> =
            (1..=4).map(|end| submit(&mut in_flight, WriteMode::Durable, end)).collect();

        in_flight.complete(groups[1]);
        in_flight.complete(groups[3]);
        assert!(durable(&mut in_flight).is_empty());
        in_flight.complete(groups[0]);
        assert_eq!(durable(&mut in_flight), [1, 2]);
        assert_eq!(in_flight.writing(), 2, "one in flight, one durable after it");
        in_flight.complete(groups[2]);
        assert_eq!(durable(&mut in_flight), [3, 4]);
        assert!(in_flight.is_empty());
    }

    #[test]
    fn written_group_is_durable_only_after_a_later_sync() {
        let mut in_flight = InFlight::default();
        let before = submit(&mut in_flight, WriteMode::Written, 1);
        let late = submit(&mut in_flight, WriteMode::Written, 2);
        let synced = submit(&mut in_flight, WriteMode::Durable, 3);
        in_flight.complete(before);
        in_flight.complete(synced);
        assert!(durable(&mut in_flight).is_empty());

        in_flight.begin_sync(|_| true);
        in_flight.complete(late);
        in_flight.complete_sync();

        assert_eq!(durable(&mut in_flight), [1]);
        assert_eq!(in_flight.oldest_written(), Some(&2));
        in_flight.begin_sync(|_| true);
        in_flight.complete_sync();
        assert_eq!(durable(&mut in_flight), [2, 3]);
    }

    #[test]
    fn sync_covers_the_groups_of_its_file_only() {
        let mut in_flight = InFlight::default();
        for end in 1..=2 {
            let number = submit(&mut in_flight, WriteMode::Written, end);
            in_flight.complete(number);
        }
        assert_eq!(in_flight.written_bytes(), 2 * BYTES);

        in_flight.begin_sync(|end| *end == 1);
        in_flight.complete_sync();

        assert_eq!(durable(&mut in_flight), [1]);
        assert_eq!((in_flight.written_bytes(), in_flight.writing()), (BYTES, 0));
        assert_eq!((in_flight.submitted(), in_flight.undurable_bytes()), (0, BYTES));
    }

    #[test]
    fn numbers_continue_after_the_queue_empties() {
        let mut in_flight = InFlight::default();
        let first = submit(&mut in_flight, WriteMode::Durable, 1);
        in_flight.complete(first);
        assert_eq!(durable(&mut in_flight), [1]);

        let second = submit(&mut in_flight, WriteMode::Durable, 2);

        assert_eq!(second, GroupNumber(1));
    }

    #[test]
    #[should_panic(expected = "completed twice")]
    fn a_group_completes_once() {
        let mut in_flight = InFlight::default();
        let first = submit(&mut in_flight, WriteMode::Durable, 1);
        submit(&mut in_flight, WriteMode::Durable, 2);
        in_flight.complete(first);
        in_flight.complete(first);
    }
}
