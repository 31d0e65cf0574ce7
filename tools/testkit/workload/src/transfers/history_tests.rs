//! Histories that break each rule, and their nearest correct ones.

use super::Outcome::{Aborted, Committed, Open, Unknown};
use super::TransferFault::{
    AbortedRead, Lost, Misplaced, ProcessedTwice, Skipped, Torn, TwoOutcomes,
};
use super::*;

const FROM: Place = Place { stream: "accounts", partition: 0 };
const TO: Place = Place { stream: "accounts", partition: 1 };
const WHOLE: Range<u64> = 0..u64::MAX;

/// Notes a transaction with one record at `offset` of each place.
fn write(history: &mut TransferHistory, offset: u64, entries: &[(Place, Content)], end: Outcome) {
    let number = history.begin();
    for (place, content) in entries {
        history.appended(number, *place, offset, &[*content]);
    }
    history.decide(number, end);
}

fn transfer(outcome: Outcome) -> TransferHistory {
    let mut history = TransferHistory::default();
    write(&mut history, 0, &[(FROM, Content::Amount(-5)), (TO, Content::Amount(5))], outcome);
    history
}

fn records(history: &TransferHistory, place: Place, offsets: &[u64]) -> Records {
    let text = |offset| {
        let (number, content) = history.entries[&(place, offset)];
        text_of(number, content)
    };
    offsets.iter().map(|offset| (*offset, text(*offset))).collect()
}

fn read(history: &mut TransferHistory, place: Place, offsets: &[u64]) {
    history.read(place, WHOLE, &records(history, place, offsets));
}

fn faults(violations: Vec<Violation>) -> Vec<TransferFault> {
    violations.into_iter().map(|(fault, _)| fault).collect()
}

#[test]
fn transaction_is_visible_as_its_outcome_says() {
    type Case = (Outcome, [&'static [u64]; 2], &'static [TransferFault]);
    let cases: [Case; 9] = [
        (Committed, [&[0], &[0]], &[]),
        (Committed, [&[0], &[]], &[Torn]),
        (Committed, [&[], &[]], &[Lost]),
        (Unknown, [&[0], &[0]], &[]),
        (Unknown, [&[], &[0]], &[Torn]),
        (Unknown, [&[], &[]], &[]),
        (Aborted, [&[], &[]], &[]),
        (Aborted, [&[0], &[]], &[AbortedRead]),
        (Open, [&[0], &[]], &[AbortedRead]),
    ];
    for (outcome, [from, to], expected) in cases {
        let mut history = transfer(outcome);

        read(&mut history, FROM, from);
        read(&mut history, TO, to);

        assert_eq!(faults(history.check()), expected, "{outcome:?} {from:?} {to:?}");
    }
}

#[test]
fn live_read_counts_although_the_last_read_is_right() {
    let mut early = transfer(Open);
    read(&mut early, FROM, &[0]);
    early.decide(0, Committed);
    let mut revoked = transfer(Unknown);
    read(&mut revoked, FROM, &[0]);
    revoked.decide(0, Aborted);
    let mut skipping = transfer(Committed);
    skipping.read(FROM, 0..1, &Records::new());
    read(&mut skipping, FROM, &[0]);

    let found = [early, revoked, skipping].map(|it| faults(it.check()));

    assert_eq!(found, [[AbortedRead], [AbortedRead], [Torn]]);
}

#[test]
fn fenced_transaction_must_not_commit() {
    let mut history = transfer(Aborted);

    history.decide(0, Unknown);
    history.decide(0, Committed);

    assert_eq!(faults(history.check()), [TwoOutcomes]);
}

#[test]
fn offset_has_one_record_and_record_has_one_offset() {
    let mut history = transfer(Committed);

    history.read(FROM, 1..2, &[(1, text_of(0, Content::Amount(-5)))].into());
    write(&mut history, 0, &[(TO, Content::Amount(1))], Open);

    assert_eq!(faults(history.check()), [Misplaced, Lost]);
}

#[test]
fn only_a_trim_or_a_later_record_of_its_key_may_remove_a_record() {
    let check = |found: &[u64], trim| {
        let mut history = TransferHistory::default();
        write(&mut history, 0, &[(FROM, Content::Amount(1))], Committed);
        write(&mut history, 1, &[(FROM, Content::Balance(7))], Committed);
        write(&mut history, 2, &[(FROM, Content::Balance(7))], Committed);
        write(&mut history, 3, &[(FROM, Content::Balance(7))], Aborted);
        history.allow_trim(FROM, trim);
        read(&mut history, FROM, found);
        faults(history.check())
    };

    assert_eq!(check(&[2], 1), []);
    assert_eq!(check(&[2], 0), [Lost]);
    assert_eq!(check(&[0, 1], 0), [Lost]);
}

#[test]
fn copy_has_the_promised_transactions_and_no_others_that_failed() {
    let mut history = transfer(Committed);
    write(&mut history, 1, &[(FROM, Content::Amount(0))], Unknown);
    let check = |found: &[u64], promised| {
        faults(history.check_copy(FROM, &records(&history, FROM, found), promised))
    };

    assert_eq!((check(&[0], 1), check(&[], 0)), (vec![], vec![]));
    assert_eq!(check(&[], 1), [Lost]);
    assert_eq!(check(&[0, 1], 1), [AbortedRead]);
}

#[test]
fn each_input_below_the_position_has_one_result() {
    let mut history = transfer(Committed);
    write(&mut history, 1, &[(TO, Content::ResultOf(0))], Committed);
    write(&mut history, 2, &[(TO, Content::ResultOf(0))], Committed);
    let check = |found: &[u64], position| {
        faults(history.check_processed([FROM, TO], position, &records(&history, TO, found)))
    };

    assert_eq!((check(&[1], 1), check(&[], 0)), (vec![], vec![]));
    assert_eq!(check(&[1, 2], 1), [ProcessedTwice]);
    assert_eq!(check(&[1], 0), [ProcessedTwice]);
    assert_eq!(check(&[], 1), [Skipped]);
}

#[test]
fn backup_has_all_of_a_transaction_or_none() {
    let history = transfer(Committed);
    let cut = |from: &[u64], to: &[u64]| {
        let logs = [(FROM, records(&history, FROM, from)), (TO, records(&history, TO, to))];
        faults(history.check_cut(&logs))
    };

    assert_eq!(cut(&[0], &[0]), []);
    assert_eq!(cut(&[], &[]), []);
    assert_eq!(cut(&[0], &[]), [Torn]);
    assert_eq!(cut(&[], &[0]), [Torn]);
}
