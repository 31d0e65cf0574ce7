//! Finds the ranges of a log that hold nothing but aborted transactions, so that a stable read can
//! skip them unread. No I/O.
//!
//! Other batches may lie between those of a transaction, so its first and last offset prove
//! nothing. A range that is missed costs only its read, so this state is bounded and is not stored.

use std::ops::Range;

use palisade_engine_format::id::Offset;
use palisade_engine_format::transaction::{Decision, Role, TransactionId};

/// The batches of a full stretch. Fewer are read instead of skipped.
const STRETCH_BATCHES: u32 = 8;
/// The most stretches that wait for their transactions.
const STRETCHES_MAX: usize = 64;
/// The most transactions that one stretch waits for.
const STRETCH_TRANSACTIONS_MAX: usize = 64;

/// Consecutive batches that are all dead if the transactions `open` are aborted.
#[derive(Clone, Debug, Default)]
struct Stretch {
    offsets: Range<Offset>,
    /// In ascending order.
    open: Vec<TransactionId>,
}

impl Stretch {
    fn wait_for(&mut self, id: TransactionId) {
        if let Err(index) = self.open.binary_search(&id) {
            self.open.insert(index, id);
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct DeadRangeFinder {
    /// In the order of the log.
    waiting: Vec<Stretch>,
    /// The stretch of the latest batches, which is not full.
    last: Stretch,
    last_batches: u32,
}

impl DeadRangeFinder {
    /// Takes the next committed batch with a role, and reports the ranges that it proves dead.
    pub(crate) fn apply(
        &mut self,
        offsets: Range<Offset>,
        role: Role,
        mut found: impl FnMut(Range<Offset>),
    ) {
        match role {
            Role::Data(id) => self.extend(offsets, Some(id)),
            Role::List { .. } => self.extend(offsets, None),
            // No range has this batch, so readers always see the end of a committed transaction.
            Role::End { id, decision: Decision::Commit, .. } => {
                self.close_last();
                self.waiting.retain(|stretch| !stretch.open.contains(&id));
            }
            Role::End { id, decision: Decision::Abort, .. } => {
                self.last.open.retain(|open| *open != id);
                self.waiting.iter_mut().for_each(|stretch| stretch.open.retain(|open| *open != id));
                if self.follows_waiting() {
                    self.close_last();
                }
                let dead = self.waiting.extract_if(.., |stretch| stretch.open.is_empty());
                dead.for_each(|stretch| found(stretch.offsets));
                self.extend(offsets, None);
            }
        }
    }

    /// Follows a trim.
    pub(crate) fn forget_below(&mut self, start: Offset) {
        self.waiting.retain(|stretch| stretch.offsets.end > start);
    }

    fn extend(&mut self, offsets: Range<Offset>, id: Option<TransactionId>) {
        if self.last.offsets.end != offsets.start {
            self.close_last();
        }
        if self.last_batches == 0 {
            self.last.offsets.start = offsets.start;
        }
        self.last.offsets.end = offsets.end;
        self.last_batches += 1;
        id.into_iter().for_each(|id| self.last.wait_for(id));
        if self.last_batches == STRETCH_BATCHES {
            self.close_last();
        }
    }

    fn follows_waiting(&self) -> bool {
        let start = self.last.offsets.start;
        self.last_batches > 0 && self.waiting.last().is_some_and(|last| last.offsets.end == start)
    }

    /// Keeps the last stretch if it is full or continues another one.
    fn close_last(&mut self) {
        let has_room = self.waiting.len() < STRETCHES_MAX;
        let follows = self.follows_waiting();
        let last = &self.last;
        // A joined stretch is lost if any of its transactions commits, so that is the last resort.
        let may_join = |previous: &&mut Stretch| {
            let fits = previous.open.len() + last.open.len() <= STRETCH_TRANSACTIONS_MAX;
            follows && (previous.open == last.open || (!has_room && fits))
        };
        if let Some(previous) = self.waiting.last_mut().filter(may_join) {
            previous.offsets.end = last.offsets.end;
            last.open.iter().for_each(|id| previous.wait_for(*id));
        } else if has_room && (follows || self.last_batches == STRETCH_BATCHES) {
            self.waiting.push(last.clone());
        }
        self.last.open.clear();
        self.last_batches = 0;
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::transaction::{Aborts, Spans};

    use super::*;

    /// A log with one batch at each offset. `None` is a batch outside any transaction.
    type Log = Vec<Option<Role>>;

    /// Returns a generator of numbers below its argument.
    fn random(mut state: u64) -> impl FnMut(usize) -> usize {
        move |end| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            usize::try_from(state >> 40).unwrap() % end
        }
    }

    fn end(producer: u64, decision: Decision) -> [Option<Role>; 1] {
        let id = TransactionId::new(producer, 0);
        [Some(Role::End { id, decision, first: Offset(u64::MAX) })]
    }

    fn dead_ranges(log: &Log) -> Vec<(u64, u64)> {
        let mut finder = DeadRangeFinder::default();
        let mut spans = Spans::default();
        for (offset, role) in (0..).zip(log) {
            let Some(role) = *role else { continue };
            let offsets = Offset(offset)..Offset(offset + 1);
            spans.apply(offsets.clone(), role);
            finder.apply(offsets, role, |range| spans.add_dead_range(range));
            assert!(finder.waiting.len() <= STRETCHES_MAX);
        }
        assert!(spans.aborts().is_sorted_by_key(|abort| abort.end));
        let ranges = spans.aborts().iter().filter(|abort| abort.id.producer == 0);
        let ranges = Vec::from_iter(ranges.map(|range| (range.first.0, range.end.0)));
        let aborts = Aborts::new(spans.aborts().to_vec());
        for (first, end) in ranges.iter().filter(|(first, end)| first + 1 < *end) {
            assert_eq!(aborts.dead_until(Offset(first + 1)), Some(Offset(*end)));
        }
        ranges
    }

    fn records(producer: u64, count: usize) -> Log {
        vec![Some(Role::Data(TransactionId::new(producer, 0))); count]
    }

    #[test]
    fn other_batches_split_an_aborted_transaction() {
        let commit = [records(2, 1), end(2, Decision::Commit).into()].concat();
        let abort = end(1, Decision::Abort).into();
        let log = [records(1, 99), vec![None], records(1, 96), commit, records(1, 50), abort];

        assert_eq!(dead_ranges(&log.concat()), [(0, 99), (100, 196), (198, 248)]);
    }

    #[test]
    fn interleaved_aborts_are_one_range() {
        let mut random = random(1);
        let mut log = Log::from_iter((0..10_000).flat_map(|_| records(1 + random(4) as u64, 1)));
        log.extend((1..=4).flat_map(|producer| end(producer, Decision::Abort)));

        let [(0, 10_000..)] = dead_ranges(&log)[..] else { panic!("{:?}", dead_ranges(&log)) };
    }

    #[test]
    fn consecutive_small_aborts_are_one_range() {
        let abort = |producer| [records(producer, 2), end(producer, Decision::Abort).into()];
        let log = Log::from_iter((1..=1000).flat_map(abort).flatten());

        let [(0, 2_990..)] = dead_ranges(&log)[..] else { panic!("{:?}", dead_ranges(&log)) };
    }

    #[test]
    fn no_range_has_a_batch_that_a_reader_may_need() {
        let mut ranges = 0;
        for seed in 0..300 {
            let mut random = random(seed);
            let mut producers = Vec::from_iter(1..=1 + random(99) as u64);
            let mut aborted = Vec::new();
            let mut log = Log::new();
            for next in 100..1000 {
                let index = random(producers.len());
                let producer = producers[index];
                match random(20) {
                    0 => log.push(None),
                    1 => log.extend(end(producer, Decision::Commit)),
                    2..8 => {
                        log.extend(end(producer, Decision::Abort));
                        aborted.push(producer);
                    }
                    _ => {
                        log.extend(records(producer, 1 + random(12)));
                        continue;
                    }
                }
                if log.last() != Some(&None) {
                    producers[index] = next;
                }
            }

            for (first, end) in dead_ranges(&log) {
                ranges += 1;
                for (offset, role) in (0..).zip(&log).filter(|(at, _)| (first..end).contains(at)) {
                    let Some(Role::Data(id) | Role::End { id, .. }) = role else {
                        panic!("seed {seed}: offset {offset} is outside a transaction")
                    };
                    assert!(aborted.contains(&id.producer), "seed {seed}, offset {offset}");
                }
            }
        }
        assert!(ranges > 1000, "{ranges}");
    }
}
