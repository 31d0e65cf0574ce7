//! Log matching, as in Raft: finds the points that two logs share, and classifies an owner's append
//! against a follower's log (`PROTOCOL.md` 12).
//!
//! No I/O. Two logs that share a point are identical up to it, so only points are compared.

use palisade_engine_format::LogPoint;
use palisade_engine_format::epoch_history::EpochHistory;
use palisade_engine_format::id::{Epoch, Offset};

/// A log viewed as its (epoch, offset) points, derived from its epoch history. There is a point
/// after every batch and marker.
#[derive(Clone, Copy, Debug)]
pub struct Points<'a> {
    epochs: &'a EpochHistory,
    log_start: Offset,
    log_end: Offset,
}

/// The result of matching an append against a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Judgement {
    /// The log lacks the point that precedes the entries. The logs share nothing above `has`.
    Missing {
        /// The log's highest point that is not above the requested one.
        has: LogPoint,
    },
    /// The log already has every entry. Nothing changes, however old the append is.
    Present,
    /// The remaining entries are new, and extend the log.
    New {
        /// How many leading entries the log already has.
        present: usize,
    },
    /// The log diverges after this point, and must be truncated to it first.
    Differs {
        /// The point after the last common entry.
        at: LogPoint,
    },
}

impl<'a> Points<'a> {
    /// Creates the view of a log that has these epochs and holds `log_start..log_end`.
    #[must_use]
    pub fn new(epochs: &'a EpochHistory, log_start: Offset, log_end: Offset) -> Points<'a> {
        Points { epochs, log_start, log_end }
    }

    /// The point after the last entry.
    #[must_use]
    #[inline]
    pub fn last(&self) -> LogPoint {
        let epoch = self.epochs.last().map_or(Epoch::NONE, |last| last.epoch);
        LogPoint::new(epoch, self.log_end)
    }

    /// The point before the first untrimmed entry, counting markers at the log start as untrimmed.
    #[must_use]
    pub fn first(&self) -> LogPoint {
        let entries = self.epochs.entries();
        let covering = entries.partition_point(|entry| entry.start < self.log_start).max(1) - 1;
        match entries.get(covering) {
            Some(entry) if self.log_start > Offset::ZERO => {
                LogPoint::new(entry.epoch, self.log_start)
            }
            _ => LogPoint::START,
        }
    }

    /// Returns whether the log contains `point`. A trimmed point always matches, because only
    /// committed entries are trimmed.
    #[must_use]
    pub fn has(&self, point: LogPoint) -> bool {
        if point.end < self.log_start || point == LogPoint::START {
            return true;
        }
        let entries = self.epochs.entries();
        let index = entries.partition_point(|entry| entry.epoch < point.epoch);
        let Some(entry) = entries.get(index).filter(|entry| entry.epoch == point.epoch) else {
            return false;
        };
        entry.start <= point.end && point.end <= self.end_of(index)
    }

    /// Returns the log's highest point whose epoch and offset are both at most those of `point`.
    /// Two logs that apply this in turn converge on their last common point.
    #[must_use]
    pub fn floor(&self, point: LogPoint) -> LogPoint {
        let is_below = |entry: &palisade_engine_format::EpochStart| {
            entry.epoch <= point.epoch && entry.start <= point.end
        };
        match self.epochs.entries().partition_point(is_below).checked_sub(1) {
            Some(index) => {
                let epoch = self.epochs.entries()[index].epoch;
                LogPoint::new(epoch, self.end_of(index).min(point.end))
            }
            None => LogPoint::START,
        }
    }

    /// Matches entries that follow the point `before`. Each entry is given as the point after it.
    #[must_use]
    pub fn judge(
        &self,
        before: LogPoint,
        entries: impl IntoIterator<Item = LogPoint>,
    ) -> Judgement {
        if !self.has(before) {
            return Judgement::Missing { has: self.floor(before) };
        }
        let mut common = before;
        for (present, entry) in entries.into_iter().enumerate() {
            if self.has(entry) {
                common = entry;
                continue;
            }
            return if common == self.last() {
                Judgement::New { present }
            } else {
                Judgement::Differs { at: common }
            };
        }
        Judgement::Present
    }

    /// Returns the marker that directly follows `point`, if the next epoch starts at the same
    /// offset.
    #[must_use]
    pub fn marker_after(&self, point: LogPoint) -> Option<LogPoint> {
        let next = self.next_epoch(point)?;
        (next.end == point.end).then_some(next)
    }

    /// Returns the offset at which the records of `point`'s epoch end.
    #[must_use]
    pub fn records_end(&self, point: LogPoint) -> Offset {
        self.next_epoch(point).map_or(self.log_end, |next| next.end)
    }

    fn next_epoch(&self, point: LogPoint) -> Option<LogPoint> {
        let entries = self.epochs.entries();
        let next = entries.get(entries.partition_point(|entry| entry.epoch <= point.epoch))?;
        Some(LogPoint::new(next.epoch, next.start))
    }

    fn end_of(&self, index: usize) -> Offset {
        self.epochs.entries().get(index + 1).map_or(self.log_end, |next| next.start)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A log as the list of the points after its entries.
    #[derive(Clone, Debug, Default)]
    struct Log(Vec<LogPoint>);

    impl Log {
        /// Appends markers and batches: `(new epoch or not, records)`.
        fn grow(&mut self, epoch_from: u32, steps: &[(bool, u64)]) {
            let mut term = epoch_from;
            for (is_marker, records) in steps {
                let last = self.0.last().copied().unwrap_or_default();
                if *is_marker || last.epoch < Epoch::promise_of(epoch_from) {
                    self.0.push(LogPoint::new(Epoch::promise_of(term), last.end));
                    term += 2;
                }
                let last = self.0.last().copied().unwrap_or_default();
                self.0.push(LogPoint::new(last.epoch, Offset(last.end.0 + records)));
            }
        }

        fn history(&self) -> EpochHistory {
            let mut history = EpochHistory::default();
            for entry in &self.0 {
                if history.last().is_none_or(|last| last.epoch < entry.epoch) {
                    history.push(entry.epoch, entry.end);
                }
            }
            history
        }

        fn end(&self) -> Offset {
            self.0.last().map_or(Offset::ZERO, |last| last.end)
        }
    }

    fn steps() -> impl Strategy<Value = Vec<(bool, u64)>> {
        prop::collection::vec((any::<bool>(), 1u64..4), 0..6)
    }

    proptest! {
        /// Two diverging logs converge on exactly their last common entry, and an append from there
        /// makes them equal.
        #[test]
        fn diverging_logs_find_their_last_common_entry(
            common in steps(), owner in steps(), follower in steps(),
        ) {
            let mut base = Log::default();
            base.grow(1, &common);
            let mut owners = base.clone();
            let mut followers = base.clone();
            // The owner has odd terms and the follower even ones, so that no epoch has two owners.
            owners.grow(101, &owner);
            followers.grow(100, &follower);
            let owner_epochs = owners.history();
            let follower_epochs = followers.history();
            let owner = Points::new(&owner_epochs, Offset::ZERO, owners.end());
            let follower = Points::new(&follower_epochs, Offset::ZERO, followers.end());

            let mut point = owner.floor(follower.last());
            let mut rounds = 0;
            while let Judgement::Missing { has } = follower.judge(point, []) {
                prop_assert!(has < point);
                point = owner.floor(has);
                rounds += 1;
                prop_assert!(rounds < 100);
            }

            let last_common = base.0.last().copied().unwrap_or_default();
            prop_assert_eq!(point, last_common);
            let rest = &owners.0[base.0.len()..];
            let expected = match (rest.is_empty(), followers.0.len() > base.0.len()) {
                (true, _) => Judgement::Present,
                (false, true) => Judgement::Differs { at: last_common },
                (false, false) => Judgement::New { present: 0 },
            };
            prop_assert_eq!(follower.judge(point, rest.iter().copied()), expected);
            // An append from the start of the log gives the same result, skipping the common
            // entries.
            let all = follower.judge(LogPoint::START, owners.0.iter().copied());
            let expected = match expected {
                Judgement::New { .. } => Judgement::New { present: base.0.len() },
                other => other,
            };
            prop_assert_eq!(all, expected);
        }

        /// A log contains every point of its entries, and no point outside its epochs' ranges.
        #[test]
        fn points_of_a_log_are_its_entries(entries in steps(), term in 1u32..12, end in 0u64..20) {
            let mut log = Log::default();
            log.grow(1, &entries);
            let history = log.history();
            let points = Points::new(&history, Offset::ZERO, log.end());

            prop_assert!(log.0.iter().all(|entry| points.has(*entry)));
            let point = LogPoint::new(Epoch::promise_of(term), Offset(end));
            let lies_in = log.0.iter().any(|entry| entry.epoch == point.epoch && entry.end >= point.end)
                && log.0.iter().any(|entry| entry.epoch == point.epoch && entry.end <= point.end);
            prop_assert_eq!(points.has(point), lies_in);
        }
    }

    #[test]
    fn old_append_of_known_entries_changes_nothing() {
        let mut log = Log::default();
        log.grow(1, &[(true, 3), (true, 2)]);
        let history = log.history();
        let points = Points::new(&history, Offset::ZERO, log.end());

        assert_eq!(points.judge(log.0[0], log.0[1..3].iter().copied()), Judgement::Present);
        // A second marker at the same point.
        assert_eq!(points.judge(log.0[1], [log.0[2]]), Judgement::Present);
    }

    /// An idle stream after a change of owner: everything except the marker has expired, and a
    /// replica may lack just the marker.
    #[test]
    fn marker_at_the_log_start_can_be_fetched() {
        let mut history = EpochHistory::default();
        history.push(Epoch::promise_of(4), Offset(0));
        history.push(Epoch::promise_of(5), Offset(30));
        history.trim(Offset(30));
        let points = Points::new(&history, Offset(30), Offset(30));
        let before = LogPoint::new(Epoch::promise_of(4), Offset(30));

        assert_eq!(points.first(), before);
        assert_eq!(points.floor(before), before);
        assert!(points.has(before));
        assert_eq!(points.marker_after(before), Some(points.last()));
    }

    #[test]
    fn trimmed_points_always_match() {
        let mut history = EpochHistory::default();
        history.push(Epoch::promise_of(4), Offset(10));
        let points = Points::new(&history, Offset(20), Offset(30));

        assert!(points.has(LogPoint::new(Epoch::promise_of(2), Offset(5))));
        assert!(!points.has(LogPoint::new(Epoch::promise_of(2), Offset(25))));
    }
}
