//! Which epoch wrote from which offset on, so that a later owner finds where two logs part.
//!
//! Epochs never fall along a log (I1), and at most one entry starts at an offset. Fault met in the field:
//! SCENARIOS L12.

use crate::format::EpochStart;
use crate::id::{Epoch, Offset};
use crate::replica::LogPoint;

/// The epochs of a log, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EpochHistory {
    starts: Vec<EpochStart>,
    /// The last of them once more: every append asks for it, and among many partitions the list is in no cache.
    last: Option<EpochStart>,
}

impl EpochHistory {
    /// Takes over what was stored. Entries that break the order are left out, the first one kept.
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
    pub(crate) fn starting_at(start: LogPoint) -> EpochHistory {
        let mut history = EpochHistory::default();
        if start != LogPoint::START {
            history.push(start.epoch, start.end);
        }
        history
    }

    /// Notes that `epoch` starts at `start`. The same epoch again changes nothing.
    ///
    /// An epoch that wrote no record is replaced by the next one at the same offset, except the first of the
    /// log, which is kept: it is the floor of every comparison.
    ///
    /// # Panics
    ///
    /// If the epoch is below the last one, or starts before it.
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

    /// Notes that `epoch` starts at `start`, and keeps the epochs before it that wrote no record: a marker says as much
    /// about what is committed as a record does, so replicas count it as an entry.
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

    /// Forgets every marker behind `point`, which the log has.
    pub fn cut(&mut self, point: LogPoint) {
        self.keep_first(self.starts.partition_point(|entry| entry.epoch <= point.epoch));
    }

    /// Forgets what a cut to `end` takes away: every epoch that starts above it, and those that start exactly
    /// there, since no record of theirs is left. The first entry of the log is always kept.
    pub fn truncate(&mut self, end: Offset) {
        let kept = self.starts.partition_point(|entry| entry.start < end).max(1);
        self.keep_first(kept);
    }

    /// Forgets epochs that start behind `end`, where the log was found to end: their records are lost.
    pub fn end_at(&mut self, end: Offset) {
        self.keep_first(self.starts.partition_point(|entry| entry.start <= end));
    }

    /// Forgets epochs that lie wholly below `start`. The one of the last entry before it stays: other logs may end there,
    /// and ask for the markers that follow at `start`.
    pub fn trim(&mut self, start: Offset) {
        let covering = self.starts.partition_point(|entry| entry.start < start).max(1) - 1;
        // Who began anew at offset 0 could not tell markers that were dropped from markers that differ: it is sent them all.
        if self.starts.get(covering).is_some_and(|entry| entry.start > Offset::ZERO) {
            self.starts.drain(..covering);
        }
    }

    /// The epoch of the record at `offset`.
    #[must_use]
    pub fn epoch_at(&self, offset: Offset) -> Option<Epoch> {
        let after = self.starts.partition_point(|entry| entry.start <= offset);
        after.checked_sub(1).map(|place| self.starts[place].epoch)
    }

    /// The epoch of the last record below `end`; none in front of the first.
    #[must_use]
    pub fn epoch_below(&self, end: Offset) -> Epoch {
        let before = end.0.checked_sub(1).and_then(|last| self.epoch_at(Offset(last)));
        before.unwrap_or(Epoch::NONE)
    }

    /// The last epoch that began.
    #[must_use]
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

    // L12: two changes of epoch without data, then a cut at the log end.
    #[test]
    fn conflicting_entries_go_and_the_cut_ends() {
        let mut history = history(&[(1, 0), (2, 10), (3, 10)]);
        assert_eq!(pairs(&history), vec![(1, 0), (3, 10)]);

        history.truncate(Offset(10));

        assert_eq!(pairs(&history), vec![(1, 0)]);
        history.truncate(Offset(10));
        assert_eq!(pairs(&history), vec![(1, 0)]);
    }

    // L12: an epoch at the very first offset survives a cut of everything.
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

    // A file was cut short below the start of its last epoch.
    #[test]
    fn epoch_begins_where_a_log_was_found_to_end_below_the_last_one() {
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
    fn stored_entries_out_of_order_are_left_out() {
        let entry = |term, start| EpochStart { epoch: epoch(term), start: Offset(start) };

        let history = EpochHistory::from_entries([entry(2, 5), entry(1, 9), entry(3, 7)]);

        assert_eq!(pairs(&history), vec![(2, 5), (3, 7)]);
    }

    #[test]
    #[should_panic(expected = "after")]
    fn epochs_never_fall_along_a_log() {
        history(&[(4, 0), (3, 10)]);
    }
}
