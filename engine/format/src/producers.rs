//! The producer table: detects duplicate and out-of-order batches, across restarts and changes of
//! owner.
//!
//! The table's entries are a deterministic function of the log, so every replica and every recovery
//! computes the same ones. No I/O and no clock.

use std::collections::{BTreeMap, VecDeque};

use crate::id::{Epoch, Offset};
use crate::{BatchHeader, Producer, ProducerEntry, WallTime};

/// The number of batches remembered per producer, and so the most that a producer may have
/// unacknowledged.
///
/// Source: Kafka, `ProducerStateEntry.NUM_BATCHES_TO_RETAIN`; its idempotent producer allows five
/// requests in flight.
pub const BATCHES_KEPT: usize = 5;

/// Sequence numbers that count records wrap at this value. Source: Kafka,
/// `DefaultRecordBatch.incrementSequence`.
const RECORD_SEQUENCE_END: u64 = 1 << 31;

/// The result of a producer sequence check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The batch is new; append it.
    New,
    /// The batch is a duplicate; acknowledge it with the original's result.
    Repeated(ProducerEntry),
    /// Earlier batches of the producer are missing.
    Gap {
        /// The next sequence number that the log accepts.
        expected: u64,
    },
    /// The producer has appended with a higher producer epoch.
    Fenced {
        /// The higher producer epoch.
        epoch: u32,
    },
    /// The batch is a duplicate, but too old for its offset to be known.
    Forgotten {
        /// The oldest sequence number that the log remembers for this producer.
        oldest: u64,
    },
}

/// The last batches of one producer, in log order.
#[derive(Clone, Debug, Default)]
struct Batches {
    committed: VecDeque<ProducerEntry>,
    uncommitted: VecDeque<ProducerEntry>,
    /// The first sequence number that this table has seen committed in the producer epoch of
    /// `committed`. A checkpoint lacks it, so it moves up to the oldest batch kept at a restart.
    first_seen: Producer,
}

impl Batches {
    /// Returns whether a sequence number that counts records is known to be committed. Such a
    /// producer may start anywhere, so a low number alone proves nothing.
    fn has_committed(&self, producer: Producer) -> bool {
        let first = self.first_seen;
        let distance = |from: u64, to: u64| to.wrapping_sub(from) % RECORD_SEQUENCE_END;
        self.committed.back().is_some_and(|ProducerEntry { producer: last, .. }| {
            let seen = distance(first.sequence, last.sequence).min(RECORD_SEQUENCE_END / 2);
            [first.epoch, last.epoch] == [producer.epoch; 2]
                && distance(producer.sequence, last.sequence) <= seen
        })
    }

    /// The last [`BATCHES_KEPT`], newest first.
    fn newest_first(&self) -> impl Iterator<Item = &ProducerEntry> {
        self.uncommitted.iter().rev().chain(self.committed.iter().rev()).take(BATCHES_KEPT)
    }

    fn last_committed(&self) -> Option<Offset> {
        self.committed.back().map(|last| last.base_offset)
    }
}

/// The producers of one partition, each with its last batches in log order.
///
/// An uncommitted batch evicts nothing, because a crash or truncation may still remove it. Removing
/// it then restores the previous table exactly.
#[derive(Clone, Debug, Default)]
pub struct Producers {
    by_id: BTreeMap<u64, Batches>,
    uncommitted: VecDeque<ProducerEntry>,
    /// The number of producers that have committed batches.
    committed_count: usize,
    /// All batches that start below this offset have been recorded.
    noted_end: Offset,
    /// The last batch of every evicted producer is below this offset. 0 if none was evicted.
    evicted_below: Offset,
    producers_max: usize,
}

impl Producers {
    /// Builds a table of at most `producers_max` producers from a checkpoint's entries.
    #[must_use]
    pub fn from_entries(entries: &[ProducerEntry], producers_max: usize) -> Producers {
        let mut producers = Producers { producers_max, ..Producers::default() };
        for entry in entries {
            match entry.producer.id {
                0 => producers.evicted_below = entry.base_offset,
                _ => producers.note(*entry),
            }
        }
        producers.settle(producers.noted_end);
        producers
    }

    /// Checks a batch's producer epoch and sequence.
    ///
    /// A new producer epoch or an unknown producer must start at sequence 0. If it could start
    /// anywhere, a retry of a lost earlier batch would be reported as already appended.
    #[must_use]
    pub fn judge(&self, producer: Producer) -> Verdict {
        if producer.id == 0 || self.producers_max == 0 {
            return Verdict::New;
        }
        let batches = self.by_id.get(&producer.id);
        let last = batches.and_then(|batches| batches.newest_first().next());
        let last_epoch = last.map(|last| last.producer.epoch);
        if let Some(epoch) = last_epoch.filter(|epoch| producer.epoch < *epoch) {
            return Verdict::Fenced { epoch };
        }
        let (Some(batches), Some(last)) =
            (batches, last.filter(|_| last_epoch == Some(producer.epoch)))
        else {
            return match producer.sequence {
                0 => Verdict::New,
                _ => Verdict::Gap { expected: 0 },
            };
        };
        let expected = last.producer.sequence.wrapping_add(1);
        if producer.sequence == expected {
            return Verdict::New;
        }
        if producer.sequence > expected {
            return Verdict::Gap { expected };
        }
        let of_epoch =
            batches.newest_first().filter(|entry| entry.producer.epoch == producer.epoch);
        let mut oldest = expected;
        for entry in of_epoch {
            if entry.producer.sequence == producer.sequence {
                return Verdict::Repeated(*entry);
            }
            oldest = entry.producer.sequence;
        }
        Verdict::Forgotten { oldest }
    }

    /// Like [`judge`](Self::judge), for `Sequences::CountRecords`.
    #[doc(hidden)]
    pub fn judge_by_records(&self, producer: Producer) -> Verdict {
        let batches = self.by_id.get(&producer.id).into_iter().flat_map(Batches::newest_first);
        let mut batches = batches.peekable();
        let Some(last) = batches.peek() else { return Verdict::New };
        if producer.epoch < last.producer.epoch {
            return Verdict::Fenced { epoch: last.producer.epoch };
        }
        let next = last.producer.sequence.wrapping_add(u64::from(last.records));
        let is_new_epoch = producer.epoch > last.producer.epoch;
        let expected = if is_new_epoch { 0 } else { next % RECORD_SEQUENCE_END };
        if producer.sequence == expected {
            return Verdict::New;
        }
        let mut oldest = expected;
        for entry in batches.filter(|entry| entry.producer.epoch == producer.epoch) {
            if entry.producer.sequence == producer.sequence {
                return Verdict::Repeated(*entry);
            }
            oldest = entry.producer.sequence;
        }
        let behind = oldest.wrapping_sub(producer.sequence) % RECORD_SEQUENCE_END;
        if behind < RECORD_SEQUENCE_END / 2 && self.by_id[&producer.id].has_committed(producer) {
            Verdict::Forgotten { oldest }
        } else {
            Verdict::Gap { expected }
        }
    }

    /// Returns whether a [`New`](Verdict::New) batch may come from an evicted producer, as the
    /// offset below which such producers appended. Only the sender can then know whether it is a
    /// retry.
    #[must_use]
    pub fn may_have_forgotten(&self, producer: Producer) -> Option<Offset> {
        let is_any_forgotten = self.producers_max > 0 && self.evicted_below > Offset::ZERO;
        let is_unknown = || producer.id != 0 && !self.by_id.contains_key(&producer.id);
        (is_any_forgotten && is_unknown()).then_some(self.evicted_below)
    }

    /// Records an uncommitted batch, in log order. Ignores a batch that is already recorded.
    pub fn note(&mut self, entry: ProducerEntry) {
        let is_known = entry.base_offset < self.noted_end;
        if entry.producer.id == 0 || self.producers_max == 0 || is_known {
            return;
        }
        self.noted_end = Offset(entry.base_offset.0.saturating_add(1));
        self.uncommitted.push_back(entry);
        let batches = &mut self.by_id.entry(entry.producer.id).or_default().uncommitted;
        push_bounded(batches, entry);
    }

    /// Marks the batches below `end` as committed. If the table is then over its limit, the
    /// longest-idle producers are evicted.
    pub fn settle(&mut self, end: Offset) {
        while let Some(entry) = self.uncommitted.pop_front_if(|entry| entry.base_offset < end) {
            let batches = self.by_id.entry(entry.producer.id).or_default();
            batches.uncommitted.pop_front_if(|first| first.base_offset == entry.base_offset);
            self.committed_count += usize::from(batches.committed.is_empty());
            if batches.committed.back().is_none_or(|it| it.producer.epoch != entry.producer.epoch) {
                batches.first_seen = entry.producer;
            }
            push_bounded(&mut batches.committed, entry);
            if self.committed_count > self.producers_max {
                self.evict_longest_idle();
            }
        }
    }

    fn evict_longest_idle(&mut self) {
        let committed = self.by_id.iter().filter_map(|(id, batches)| {
            batches.last_committed().map(|last_offset| (last_offset, *id))
        });
        let Some((last, id)) = committed.min() else { return };
        self.evicted_below = self.evicted_below.max(Offset(last.0.saturating_add(1)));
        self.committed_count -= 1;
        if let Some(batches) = self.by_id.get_mut(&id) {
            batches.committed.clear();
            if batches.uncommitted.is_empty() {
                self.by_id.remove(&id);
            }
        }
    }

    /// Records a batch and marks it as committed.
    pub fn note_settled(&mut self, header: &BatchHeader) {
        let stamp = &header.stamp;
        if header.records == 0 {
            return;
        }
        self.note(ProducerEntry {
            producer: stamp.producer,
            base_offset: stamp.base_offset,
            records: header.records,
            append_time: stamp.append_time,
            epoch: stamp.epoch,
        });
        self.settle(self.noted_end);
    }

    /// Drops the batches at or above `end`. Entries that committed batches have evicted are not
    /// restored.
    pub fn truncate(&mut self, end: Offset) {
        self.noted_end = self.noted_end.min(end);
        self.evicted_below = self.evicted_below.min(end);
        self.uncommitted.retain(|entry| entry.base_offset < end);
        self.by_id.retain(|_, batches| {
            batches.committed.retain(|entry| entry.base_offset < end);
            batches.uncommitted.clear();
            !batches.committed.is_empty()
        });
        self.committed_count = self.by_id.len();
        for entry in &self.uncommitted {
            push_bounded(&mut self.by_id.entry(entry.producer.id).or_default().uncommitted, *entry);
        }
    }

    /// Returns the checkpoint entries for a log that ends at `end`, in log order. An entry with
    /// producer id 0 records that producers were evicted, and the offset below which they appended.
    #[must_use]
    pub fn entries_below(&self, end: Offset) -> Vec<ProducerEntry> {
        let mut table = self.clone();
        table.truncate(end);
        table.settle(end);
        let mut entries: Vec<_> =
            table.by_id.into_values().flat_map(|batches| batches.committed).collect();
        if table.evicted_below > Offset::ZERO {
            entries.push(ProducerEntry {
                producer: Producer::default(),
                base_offset: table.evicted_below,
                records: 0,
                append_time: WallTime::UNKNOWN,
                epoch: Epoch::NONE,
            });
        }
        entries.sort_by_key(|entry| entry.base_offset);
        entries
    }
}

fn push_bounded(batches: &mut VecDeque<ProducerEntry>, entry: ProducerEntry) {
    if batches.len() == BATCHES_KEPT {
        batches.pop_front();
    }
    batches.push_back(entry);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, prop, prop_assert_eq, proptest};

    use super::*;

    fn sent(id: u64, epoch: u32, sequence: u64) -> Producer {
        Producer { id, epoch, sequence }
    }

    fn entry(producer: Producer, base_offset: u64) -> ProducerEntry {
        ProducerEntry {
            producer,
            base_offset: Offset(base_offset),
            records: 1,
            append_time: WallTime(base_offset),
            epoch: Epoch::NONE,
        }
    }

    fn empty(producers_max: usize) -> Producers {
        Producers::from_entries(&[], producers_max)
    }

    /// The table of a fully committed log.
    fn table_of(log: &[ProducerEntry], producers_max: usize) -> Producers {
        Producers::from_entries(log, producers_max)
    }

    /// A table with one producer that has sent `sequences`, one record each, all uncommitted.
    fn after(sequences: std::ops::Range<u64>) -> Producers {
        let mut producers = empty(10);
        sequences.for_each(|sequence| producers.note(entry(sent(7, 1, sequence), sequence)));
        producers
    }

    #[test]
    fn next_sequence_is_new_and_a_later_one_leaves_a_gap() {
        assert_eq!(after(0..3).judge(sent(7, 1, 3)), Verdict::New);
        assert_eq!(after(0..3).judge(sent(7, 1, 5)), Verdict::Gap { expected: 3 });
    }

    #[test]
    fn duplicate_gets_the_original_result() {
        assert_eq!(after(0..3).judge(sent(7, 1, 1)), Verdict::Repeated(entry(sent(7, 1, 1), 1)));
    }

    #[test]
    fn batch_from_too_long_ago_is_forgotten() {
        assert_eq!(after(0..9).judge(sent(7, 1, 3)), Verdict::Forgotten { oldest: 4 });
    }

    #[test]
    fn old_record_sequence_is_a_duplicate_only_if_it_was_committed() {
        let mut producers = after(1..9);
        let gap = Verdict::Gap { expected: 9 };
        assert_eq!(producers.judge_by_records(sent(7, 1, 1)), gap, "it can still be lost");

        producers.settle(Offset(9));

        assert_eq!(producers.judge_by_records(sent(7, 1, 1)), Verdict::Forgotten { oldest: 4 });
        for table in [table_of(&producers.entries_below(Offset(9)), 10), producers] {
            assert_eq!(table.judge_by_records(sent(7, 1, 0)), gap, "it was never appended");
        }
    }

    #[test]
    fn every_producer_epoch_starts_at_sequence_zero() {
        assert_eq!(after(0..3).judge(sent(8, 0, 0)), Verdict::New);
        assert_eq!(after(0..3).judge(sent(7, 2, 0)), Verdict::New);
        assert_eq!(after(0..3).judge(sent(8, 0, 99)), Verdict::Gap { expected: 0 });
        assert_eq!(after(0..3).judge(sent(7, 2, 3)), Verdict::Gap { expected: 0 });
    }

    #[test]
    fn earlier_producer_epoch_is_fenced() {
        assert_eq!(after(0..3).judge(sent(7, 0, 3)), Verdict::Fenced { epoch: 1 });
        assert_eq!(after(0..3).judge(sent(7, 0, 0)), Verdict::Fenced { epoch: 1 });
    }

    #[test]
    fn sequence_of_an_earlier_producer_epoch_is_not_a_duplicate() {
        let mut producers = after(0..3);
        producers.note(entry(sent(7, 2, 0), 3));
        assert_eq!(producers.judge(sent(7, 2, 1)), Verdict::New);
        assert_eq!(producers.judge(sent(7, 2, 2)), Verdict::Gap { expected: 1 });
    }

    #[test]
    fn batch_without_a_producer_is_never_a_duplicate() {
        let mut producers = empty(10);
        producers.note(entry(Producer::default(), 0));
        assert_eq!(producers.judge(Producer::default()), Verdict::New);
        assert_eq!(producers.entries_below(Offset(9)), vec![]);
    }

    #[test]
    fn table_of_size_zero_accepts_every_batch() {
        let mut producers = empty(0);
        producers.note(entry(sent(7, 1, 0), 0));
        assert_eq!(producers.judge(sent(7, 1, 9)), Verdict::New);
    }

    #[test]
    fn longest_idle_producer_is_evicted_first() {
        let mut producers = empty(2);
        for (offset, id) in [1, 2, 1, 3].into_iter().enumerate() {
            let sequence = offset as u64;
            producers.note(entry(sent(id, 1, sequence), sequence));
        }
        assert_eq!(producers.by_id.keys().copied().collect::<Vec<_>>(), vec![1, 2, 3]);
        producers.settle(Offset(4));
        assert_eq!(producers.by_id.keys().copied().collect::<Vec<_>>(), vec![1, 3]);
    }

    /// An evicted producer may retry its first batch, and the table could not detect that.
    #[test]
    fn table_records_that_it_evicted_a_producer() {
        let log = [1, 2, 3].map(|id| entry(sent(id, 0, 0), id));
        assert_eq!(table_of(&log[..2], 2).may_have_forgotten(sent(1, 0, 0)), None);

        let producers = table_of(&log, 2);

        let stored = table_of(&producers.entries_below(Offset(4)), 2);
        for producers in [producers, stored] {
            assert_eq!(producers.may_have_forgotten(sent(1, 0, 0)), Some(Offset(2)));
            assert_eq!(
                producers.may_have_forgotten(sent(3, 1, 0)),
                None,
                "the producer is in the table"
            );
            assert_eq!(producers.may_have_forgotten(Producer::default()), None);
        }
    }

    #[test]
    fn uncommitted_batches_evict_nothing() {
        let mut producers = after(0..3);
        producers.settle(Offset(3));
        (3..9).for_each(|sequence| producers.note(entry(sent(7, 1, sequence), sequence)));

        assert_eq!(producers.entries_below(Offset(3)), after(0..3).entries_below(Offset(3)));
        producers.truncate(Offset(3));

        assert_eq!(producers.judge(sent(7, 1, 2)), Verdict::Repeated(entry(sent(7, 1, 2), 2)));
        assert_eq!(producers.judge(sent(7, 1, 4)), Verdict::Gap { expected: 3 });
    }

    #[test]
    fn truncation_drops_the_truncated_batches() {
        let mut producers = after(0..4);
        producers.truncate(Offset(2));
        assert_eq!(producers.judge(sent(7, 1, 2)), Verdict::New);
        producers.truncate(Offset(0));
        assert_eq!(producers.judge(sent(7, 1, 0)), Verdict::New);
    }

    /// A log from a few producers. Each batch continues its producer epoch or starts the next one.
    fn log_of(sent_by: Vec<(u64, bool)>) -> Vec<ProducerEntry> {
        let mut last_sent: BTreeMap<u64, Producer> = BTreeMap::new();
        let next = |(offset, (id, is_new_epoch)): (usize, (u64, bool))| {
            let next = match last_sent.get(&id) {
                None => sent(id, 0, 0),
                Some(last) if is_new_epoch => sent(id, last.epoch + 1, 0),
                Some(last) => sent(id, last.epoch, last.sequence + 1),
            };
            last_sent.insert(id, next);
            entry(next, offset as u64)
        };
        sent_by.into_iter().enumerate().map(next).collect()
    }

    const PRODUCERS_MAX: usize = 3;

    proptest! {
        /// However commits are interleaved, the owner's table for any durable prefix equals the
        /// table built from that prefix alone. Recovery reaches the same table from any checkpoint,
        /// with a scan that starts anywhere below it.
        #[test]
        fn table_is_a_function_of_the_log(
            sent_by in prop::collection::vec((1u64..6, prop::bool::weighted(0.1)), 1..80),
            settles in prop::collection::vec(any::<prop::sample::Index>(), 0..80),
            end_choice in any::<prop::sample::Index>(),
            checkpoint in any::<prop::sample::Index>(),
            scan_from in any::<prop::sample::Index>(),
        ) {
            let log = log_of(sent_by);
            let mut owner = empty(PRODUCERS_MAX);
            let mut committed = 0;
            for (offset, entry) in log.iter().enumerate() {
                owner.note(*entry);
                let settle = settles.get(offset).map_or(0, |settle| settle.index(offset + 2));
                committed = committed.max(settle);
                owner.settle(Offset(committed as u64));
            }
            let end = committed + end_choice.index(log.len() - committed + 1);
            let durable = Offset(end as u64);
            let expected = table_of(&log[..end], PRODUCERS_MAX).entries_below(durable);

            prop_assert_eq!(owner.entries_below(durable), expected.clone());

            let checkpoint = checkpoint.index(end + 1);
            let stored = table_of(&log[..checkpoint], PRODUCERS_MAX);
            let stored = stored.entries_below(Offset(checkpoint as u64));
            let mut recovered = Producers::from_entries(&stored, PRODUCERS_MAX);
            for entry in &log[scan_from.index(checkpoint + 1)..end] {
                recovered.note(*entry);
                recovered.settle(recovered.noted_end);
            }
            prop_assert_eq!(recovered.entries_below(durable), expected.clone());

            owner.truncate(durable);
            prop_assert_eq!(owner.entries_below(durable), expected);
        }
    }
}
