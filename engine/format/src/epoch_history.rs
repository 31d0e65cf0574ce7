//! The start offset of each epoch in a log, used to find where two logs diverge. Kafka calls this
//! the leader epoch cache.
//!
//! Epochs never decrease along a log (I1). See scenario L12 for epochs without
//! records.

use crate::id::{Epoch, Offset};
use crate::{EpochStart, LogPoint};

/// The epochs of a log, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EpochHistory {
    starts: Vec<EpochStart>,
    /// A copy of the last entry. Every append reads it, and with many partitions the vector is not
    /// in the CPU cache.
    last: Option<EpochStart>,
}

impl EpochHistory {
    /// Builds a history from stored entries. Skips any entry that is out of order.
    #[must_use]
    pub fn from_entries(entries: impl IntoIterator<Item = EpochStart>) -> EpochHistory {
        let mut history = EpochHistory::default();
        for entry in entries {
            if history
                .starts
                .last()
                .is_none_or(|last| last.epoch < entry.epoch && last.start <= entry.start)
            {
                history.push(entry.epoch, entry.start);
            }
        }
        history
    }

    /// The history of an empty log that continues at `start`.
    #[doc(hidden)]
    pub fn starting_at(start: LogPoint) -> EpochHistory {
        let mut history = EpochHistory::default();
        if start != LogPoint::START {
            history.push(start.epoch, start.end);
        }
        history
    }

    /// Records that `epoch` starts at `start`. Repeating the last epoch changes nothing.
    ///
    /// The new epoch replaces a previous one that has no records. The log's first epoch is always
    /// kept, as the lower bound for log matching.
    ///
    /// # Panics
    ///
    /// If the epoch is below the last one, or starts before it.
    #[inline]
    pub fn begin(&mut self, epoch: Epoch, start: Offset) {
        if let Some(last) = self.last {
            if last.epoch == epoch {
                return;
            }
            assert!(last.epoch < epoch, "epoch {epoch} after {}", last.epoch);
            assert!(last.start <= start, "epoch {epoch} starts below its predecessor");
            if last.start == start && self.starts.len() > 1 {
                self.starts.pop();
            }
        }
        self.push(epoch, start);
    }

    /// Records that `epoch` starts at `start`, and keeps previous epochs that have no records.
    /// Replicated logs use this, because a marker counts as an entry for commit and log matching.
    ///
    /// # Panics
    ///
    /// If the epoch is not above the last one, or starts before it.
    pub fn push(&mut self, epoch: Epoch, start: Offset) {
        if let Some(last) = self.starts.last() {
            assert!(last.epoch < epoch, "epoch {epoch} after {}", last.epoch);
            assert!(last.start <= start, "epoch {epoch} starts below its predecessor");
        }
        self.last = Some(EpochStart { epoch, start });
        self.starts.extend(self.last);
    }

    /// Records that an entry of `epoch` is at `offset`, inside the log. Crash recovery misses the
    /// start of an epoch whose first entries were lost, and a repair finds them.
    #[doc(hidden)]
    pub fn correct(&mut self, epoch: Epoch, offset: Offset) {
        let index = self.starts.partition_point(|entry| entry.epoch < epoch);
        let follows = self.starts[..index].last().is_none_or(|before| before.start <= offset);
        let Some(next) = self.starts.get_mut(index).filter(|it| follows && offset <= it.start)
        else {
            return;
        };
        if next.epoch == epoch {
            next.start = offset;
        } else {
            self.starts.insert(index, EpochStart { epoch, start: offset });
        }
        self.last = self.starts.last().copied();
    }

    /// Drops the epochs after `point`, which must be a point of this log.
    pub fn cut(&mut self, point: LogPoint) {
        self.keep_first(self.starts.partition_point(|entry| entry.epoch <= point.epoch));
    }

    /// Drops the epochs that have no records left after a truncation to `end`: those that start at
    /// or above it. The first epoch is always kept.
    pub fn truncate(&mut self, end: Offset) {
        let kept = self.starts.partition_point(|entry| entry.start < end).max(1);
        // If the first marker was damaged, the first epoch can start above the log start.
        if let Some(first) = self.starts.first_mut() {
            first.start = first.start.min(end);
        }
        self.keep_first(kept);
    }

    /// Drops the epochs that start after `end`, where recovery found the log to end.
    pub fn end_at(&mut self, end: Offset) {
        self.keep_first(self.starts.partition_point(|entry| entry.start <= end));
    }

    /// Drops the epochs entirely below `start`. The epoch of the last entry before `start` is kept,
    /// because another log may end there and need the markers at `start`.
    pub fn trim(&mut self, start: Offset) {
        let covering = self.starts.partition_point(|entry| entry.start < start).max(1) - 1;
        // Keep all epochs at offset 0. A replica that was reset to offset 0 could not tell trimmed
        // markers from diverging ones, so it is sent all of them.
        if self.starts.get(covering).is_some_and(|entry| entry.start > Offset::ZERO) {
            self.starts.drain(..covering);
        }
    }

    /// The epoch of the record at `offset`.
    #[must_use]
    pub fn epoch_at(&self, offset: Offset) -> Option<Epoch> {
        let after = self.starts.partition_point(|entry| entry.start <= offset);
        after.checked_sub(1).map(|index| self.starts[index].epoch)
    }

    /// The epoch of the last record below `end`, or [`Epoch::NONE`] if there is none.
    #[must_use]
    pub fn epoch_below(&self, end: Offset) -> Epoch {
        let before = end.0.checked_sub(1).and_then(|last| self.epoch_at(Offset(last)));
        before.unwrap_or(Epoch::NONE)
    }

    /// The newest epoch.
    #[must_use]
    #[inline]
    pub fn last(&self) -> Option<EpochStart> {
        self.last
    }

    /// All entries, in order.
    #[must_use]
    pub fn entries(&self) -> &[EpochStart] {
        &self.starts
    }

    fn keep_first(&mut self, count: usize) {
        self.starts.truncate(count);
        self.last = self.starts.last().copied();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epoch(term: u32) -> Epoch {
        Epoch::promise_of(term)
    }

    fn history(entries: &[(u32, u64)]) -> EpochHistory {
        let mut history = EpochHistory::default();
        for (term, start) in entries {
            history.begin(epoch(*term), Offset(*start));
        }
        history
    }

    fn pairs(history: &EpochHistory) -> Vec<(u32, u64)> {
        history.entries().iter().map(|entry| (entry.epoch.term(), entry.start.0)).collect()
    }

    #[test]
    fn correction_moves_a_start_back_and_adds_a_missed_epoch() {
        let mut history = history(&[(1, 0), (3, 20)]);

        for (term, offset) in [(1, 5), (2, 10), (2, 12), (3, 15), (3, 18), (4, 19)] {
            history.correct(epoch(term), Offset(offset));
        }

        assert_eq!(pairs(&history), vec![(1, 0), (2, 10), (3, 15)]);
        assert_eq!(history.last().map(|last| last.start), Some(Offset(15)));
    }

    // L12: two epoch changes without records, then a truncation at the log end.
    #[test]
    fn truncation_drops_epochs_without_records() {
        let mut history = history(&[(1, 0), (2, 10), (3, 10)]);
        assert_eq!(pairs(&history), vec![(1, 0), (3, 10)]);

        history.truncate(Offset(10));

        assert_eq!(pairs(&history), vec![(1, 0)]);
        history.truncate(Offset(10));
        assert_eq!(pairs(&history), vec![(1, 0)]);
    }

    // L12: the epoch at the first offset survives a truncation of the whole log.
    #[test]
    fn first_entry_is_kept() {
        let mut history = history(&[(1, 0), (2, 0), (3, 5)]);
        assert_eq!(pairs(&history), vec![(1, 0), (2, 0), (3, 5)]);

        history.truncate(Offset(0));

        assert_eq!(pairs(&history), vec![(1, 0)]);
    }

    #[test]
    fn epoch_of_a_record_is_found() {
        let history = history(&[(1, 0), (4, 10), (9, 20)]);

        assert_eq!(history.epoch_at(Offset(9)), Some(epoch(1)));
        assert_eq!(history.epoch_at(Offset(10)), Some(epoch(4)));
        assert_eq!(history.epoch_at(Offset(500)), Some(epoch(9)));
        assert_eq!(EpochHistory::default().epoch_at(Offset(0)), None);
    }

    #[test]
    fn same_epoch_again_changes_nothing() {
        let mut history = history(&[(1, 0), (4, 10)]);

        history.begin(epoch(4), Offset(30));

        assert_eq!(pairs(&history), vec![(1, 0), (4, 10)]);
    }

    #[test]
    fn trim_keeps_the_covering_epoch() {
        let mut history = history(&[(1, 0), (4, 10), (9, 20)]);

        history.trim(Offset(15));

        assert_eq!(pairs(&history), vec![(4, 10), (9, 20)]);
    }

    // A segment file was truncated below the start of the last epoch.
    #[test]
    fn new_epoch_can_start_below_a_lost_one() {
        let mut history = history(&[(1, 0), (4, 10), (9, 20)]);

        history.end_at(Offset(10));
        history.begin(epoch(11), Offset(10));

        assert_eq!(pairs(&history), vec![(1, 0), (11, 10)]);
    }

    #[test]
    fn epoch_that_ends_at_the_log_start_is_kept() {
        let mut history = history(&[(1, 0), (4, 10), (9, 20)]);

        history.trim(Offset(20));

        assert_eq!(pairs(&history), vec![(4, 10), (9, 20)]);
    }

    #[test]
    fn out_of_order_stored_entries_are_skipped() {
        let entry = |term, start| EpochStart { epoch: epoch(term), start: Offset(start) };

        let history = EpochHistory::from_entries([entry(2, 5), entry(1, 9), entry(3, 7)]);

        assert_eq!(pairs(&history), vec![(2, 5), (3, 7)]);
    }

    #[test]
    #[should_panic(expected = "after")]
    fn epochs_never_decrease_along_a_log() {
        history(&[(4, 0), (3, 10)]);
    }
}
