//! Tests of the producer table.

use proptest::prelude::{any, prop, prop_assert_eq, proptest};

use super::*;
use crate::row::{EncodedRow, RowTail, encode_row};
use crate::transaction::{Decision, Role};
use crate::{Checkpoint, row_patch};

const MINUTE_US: u64 = 60_000_000;

/// A time at which the batches of [`entry`] are idle.
const LATER: WallTime = WallTime(16 * MINUTE_US);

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

    producers.settle(Offset(8));

    assert_eq!(producers.judge_by_records(sent(7, 1, 1)), Verdict::Forgotten { oldest: 4 });
    for table in [table_of(&producers.entries_below(Offset(9)), 10), producers] {
        assert_eq!(table.judge_by_records(sent(7, 1, 0)), gap, "it was never appended");
    }
}

#[test]
fn every_producer_epoch_starts_at_sequence_zero() {
    for judge in [Producers::judge, Producers::judge_by_records] {
        assert_eq!(judge(&after(0..3), sent(8, 0, 0)), Verdict::New);
        assert_eq!(judge(&after(0..3), sent(7, 2, 0)), Verdict::New);
        assert_eq!(judge(&after(0..3), sent(8, 0, 99)), Verdict::Gap { expected: 0 });
        assert_eq!(judge(&after(0..3), sent(7, 2, 3)), Verdict::Gap { expected: 0 });
    }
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
    assert_eq!(producers.judge_by_records(sent(7, 1, 9)), Verdict::New);
}

#[test]
fn record_sequences_wrap() {
    let last = (1 << 31) - 1;
    let wrapping = ProducerEntry { records: 4, ..entry(sent(7, 1, last), 0) };

    let producers = table_of(&[wrapping, entry(sent(7, 1, 3), 4)], 10);

    assert_eq!(producers.judge_by_records(sent(7, 1, 4)), Verdict::New);
    assert_eq!(producers.judge_by_records(sent(7, 1, last)), Verdict::Repeated(wrapping));
    assert_eq!(producers.judge_by_records(sent(7, 1, last - 9)), Verdict::Gap { expected: 4 });
}

#[test]
fn batches_from_before_a_new_start_in_the_same_epoch_match_no_retry() {
    let mut producers = after(0..4);

    producers.note(entry(sent(7, 1, 0), 4));

    assert_eq!(producers.judge_by_records(sent(7, 1, 2)), Verdict::Gap { expected: 1 });
}

/// A table in which these producers have each sent their next batch.
fn crowd(ids: impl IntoIterator<Item = u64>, producers_max: usize) -> Producers {
    let log = log_of(ids.into_iter().map(|id| (id, false)).collect());
    table_of(&log, producers_max)
}

fn ids(producers: &Producers) -> Vec<u64> {
    producers.by_id.keys().copied().collect()
}

#[test]
fn longest_idle_producer_is_forgotten_once_no_client_retries() {
    let mut producers = crowd([1, 2, 1, 3], 2);

    producers.forget_idle(WallTime(14 * MINUTE_US), None);
    assert_eq!((ids(&producers), producers.forgotten_below()), (vec![1, 2, 3], None));
    producers.forget_idle(LATER, None);

    for table in [table_of(&producers.entries_below(Offset(4)), 2), producers] {
        assert_eq!((ids(&table), table.forgotten_below()), (vec![1, 3], Some(Offset(2))));
    }
}

#[test]
fn large_table_shrinks_when_its_producers_are_idle() {
    let mut producers = crowd(1..=20_000, PRODUCERS_MAX);
    producers.forget_idle(WallTime(MINUTE_US), None);
    assert_eq!(ids(&producers).len(), 20_000);

    for minutes in [16, 23 * 60] {
        producers.forget_idle(WallTime(minutes * MINUTE_US), None);
        assert_eq!(ids(&producers).len(), DAY_PRODUCERS_KEPT);
    }
    producers.forget_idle(WallTime(25 * 60 * MINUTE_US), None);

    assert_eq!(ids(&producers), (17_953..=20_000).collect::<Vec<_>>());
    assert_eq!(producers.entries_below(Offset(20_000)).len(), IDLE_PRODUCERS_KEPT + 1);
}

#[test]
fn producer_is_remembered_until_its_transaction_ends() {
    let id = TransactionId::new(1, 5);
    let mut spans = Spans::default();
    spans.apply(Offset(0)..Offset(1), Role::Data(id));
    let mut producers = crowd(1..=4, 2);

    producers.forget_idle(LATER, Some(&spans));
    assert_eq!(ids(&producers), [1, 3, 4]);

    let end = Role::End { id, decision: Decision::Commit, first: Offset(0) };
    spans.apply(Offset(4)..Offset(5), end);
    producers.forget_idle(LATER, Some(&spans));
    assert_eq!(ids(&producers), [3, 4]);
}

#[test]
fn full_table_has_room_only_in_place_of_an_idle_producer() {
    let mut spans = Spans::default();
    for id in [1, 2] {
        spans.apply(Offset(id - 1)..Offset(id), Role::Data(TransactionId::new(id, 0)));
    }
    let mut producers = crowd([1, 2], 2);

    assert!(crowd([1], 2).has_room(WallTime(1), None));
    assert!(!producers.has_room(WallTime(14 * MINUTE_US), None));
    assert!(!producers.has_room(LATER, Some(&spans)));
    assert!(producers.has_room(LATER, None));

    producers.note(entry(sent(3, 0, 0), 2));
    assert!(!producers.has_room(LATER, None), "nothing has made room for the third one yet");
}

#[test]
fn times_from_a_wrong_clock_do_not_keep_new_producers_out() {
    let ahead = ProducerEntry { append_time: LATER, ..entry(sent(1, 0, 0), 0) };

    assert!(table_of(&[ahead], 1).has_room(WallTime(1), None));
}

#[test]
fn table_stays_bounded_if_its_owner_lets_every_producer_in() {
    let mut producers = crowd(1..=100, 8);

    producers.forget_idle(WallTime(100), None);

    assert_eq!(ids(&producers), (83..=100).collect::<Vec<_>>());
}

#[test]
fn reset_has_the_last_batches_of_every_producer_of_a_large_table() {
    let count = 60_000;
    let producers = crowd((1..=count).flat_map(|id| [id; BATCHES_KEPT]), PRODUCERS_MAX);

    let entries = producers.entries_for_reset(Offset(u64::MAX));

    let expected = (1..=count).flat_map(|id| (1..5).map(move |sequence| sent(id, 0, sequence)));
    assert!(entries.iter().map(|entry| entry.producer).eq(expected));
}

#[test]
fn uncommitted_batches_displace_nothing() {
    let mut producers = after(0..3);
    producers.settle(Offset(2));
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

/// Returns the entries of a checkpoint without the help of any block.
fn listed_slowly(table: &Producers, end: Offset) -> Vec<ProducerEntry> {
    let all = table.committed.starting_at(Offset::ZERO).chain(&table.uncommitted);
    let mut entries = Vec::from_iter(all.filter(|entry| entry.base_offset < end).copied());
    let mut counts = BTreeMap::new();
    entries.reverse();
    entries.retain(|entry| {
        *counts.entry(entry.producer.id).and_modify(|count| *count += 1).or_insert(1)
            <= BATCHES_KEPT
    });
    entries.reverse();
    if let Some(below) = table.forgotten_below() {
        let index = entries.partition_point(|entry| entry.base_offset <= below);
        entries.insert(index, forgotten_entry(below));
    }
    entries
}

fn row_with(producers: ProducerList, sequence: u64) -> (Checkpoint, EncodedRow) {
    let checkpoint = Checkpoint { producers, ..crate::checkpoint::tests::checkpoint(sequence) };
    let row = encode_row(&checkpoint, RowTail::default());
    (checkpoint, row)
}

#[test]
fn rows_of_a_large_table_follow_its_changes() {
    for seed in 0..20 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut table = empty(random.usize(1_000..4_000));
        let mut before = row_with(ProducerList::default(), 0).1;
        let mut end = 0;
        for sequence in 1..30 {
            let known = random.u64(1..end + 2);
            for _ in 0..[3, 30, 1_500][random.usize(..3)] {
                let id = [known, random.u64(1..end + 2), end + 1, end + 1][random.usize(..4)];
                table.note(entry(sent(id, 0, end), end));
                end += 1;
            }
            table.settle(Offset(end - random.u64(1..=end.min(20))));
            table.forget_idle(WallTime(15 * MINUTE_US + random.u64(..end)), None);
            let committed = table.next_to_settle(Offset(end)).map_or(end, |it| it.base_offset.0);
            let durable = Offset(random.u64(committed..=end));

            let (checkpoint, row) = row_with(table.list_below(durable), sequence);

            assert!(checkpoint.producers.to_vec() == listed_slowly(&table, durable), "seed {seed}");
            assert!(Checkpoint::decode(&row.whole()) == Ok(checkpoint), "seed {seed}");
            let patched = row_patch::apply(&before.whole(), &row.patch_from(&before));
            assert!(patched.as_deref() == Ok(&row.whole()), "seed {seed}");
            before = row;
        }
    }
}

#[test]
fn checkpoint_encodes_only_the_blocks_that_have_changed() {
    let mut table = crowd([7; BATCHES_KEPT].into_iter().chain(100..50_000), PRODUCERS_MAX);
    let (old, old_row) = row_with(table.list_below(Offset(60_000)), 1);

    table.note_committed(entry(sent(7, 0, 5), 60_000));
    let (new, new_row) = row_with(table.list_below(Offset(60_001)), 2);

    let is_new = |block: &&[u8]| !old.producers.blocks().any(|old| std::ptr::eq(old, *block));
    assert_eq!(new.producers.blocks().filter(is_new).count(), 2);
    assert!(new_row.patch_from(&old_row).len() < 400);
}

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
        let mut owner = empty(5);
        let mut committed = 0;
        for (offset, entry) in log.iter().enumerate() {
            owner.note(*entry);
            let settle = settles.get(offset).map_or(0, |settle| settle.index(offset + 2));
            committed = committed.max(settle);
            if let Some(last) = committed.checked_sub(1) {
                owner.settle(Offset(last as u64));
            }
        }
        let end = committed + end_choice.index(log.len() - committed + 1);
        let durable = Offset(end as u64);
        let expected = table_of(&log[..end], 5).entries_below(durable);

        prop_assert_eq!(owner.entries_below(durable), expected.clone());

        let checkpoint = checkpoint.index(end + 1);
        let stored = table_of(&log[..checkpoint], 5);
        let stored = stored.entries_below(Offset(checkpoint as u64));
        let mut recovered = Producers::from_entries(&stored, 5);
        for entry in &log[scan_from.index(checkpoint + 1)..end] {
            recovered.note_committed(*entry);
        }
        prop_assert_eq!(recovered.entries_below(durable), expected.clone());

        owner.truncate(durable);
        prop_assert_eq!(owner.entries_below(durable), expected);
    }
}
