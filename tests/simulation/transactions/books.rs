//! The model: every transaction that was attempted, and what its writer and the readers have
//! learned about it. Two facts that contradict each other fail the run. No I/O.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, BufMut};
use palisade_engine::{Offset, Record, RecordBatch, StoredBatch};

use super::bank::{ACCOUNTS, JOURNALS};

/// The content of a record. Its key is the teller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) attempt: usize,
    /// Its place among the writes of the attempt.
    write: usize,
    pub(super) teller: u8,
    pub(super) balance: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The writer has not asked for a commit, so no reader may see the attempt.
    Undecided,
    Unknown,
    Committed,
    Aborted,
}

#[derive(Debug)]
struct Write {
    log: usize,
    /// The log end when it was submitted.
    offset_min: Offset,
    offset: Option<Offset>,
}

#[derive(Debug)]
struct Attempt {
    teller: u8,
    outcome: Outcome,
    writes: Vec<Write>,
    has_position: bool,
}

/// All records of a log, from its start on.
pub(super) struct Contents {
    pub(super) start: Offset,
    pub(super) entries: Vec<Entry>,
}

#[derive(Default)]
pub(super) struct Books {
    attempts: RefCell<Vec<Attempt>>,
    /// The attempt at each known offset of the journals.
    places: RefCell<BTreeMap<(usize, Offset), usize>>,
    reached: RefCell<BTreeSet<&'static str>>,
}

impl Books {
    pub(super) fn reach(&self, case: &'static str) {
        self.reached.borrow_mut().insert(case);
    }

    pub(super) fn reached(&self) -> BTreeSet<&'static str> {
        self.reached.take()
    }

    pub(super) fn begin(&self, teller: u8) -> usize {
        let mut attempts = self.attempts.borrow_mut();
        let outcome = Outcome::Undecided;
        attempts.push(Attempt { teller, outcome, writes: Vec::new(), has_position: false });
        attempts.len() - 1
    }

    /// Adds a write to an attempt, and returns its entry.
    pub(super) fn write(&self, attempt: usize, log: usize, end: Offset, balance: i64) -> Entry {
        let Attempt { teller, writes, .. } = &mut self.attempts.borrow_mut()[attempt];
        writes.push(Write { log, offset_min: end, offset: None });
        Entry { attempt, write: writes.len() - 1, teller: *teller, balance }
    }

    pub(super) fn store_position(&self, attempt: usize) {
        self.attempts.borrow_mut()[attempt].has_position = true;
    }

    /// Records where an entry is, which must never change.
    pub(super) fn place(&self, entry: Entry, offset: Offset) {
        let write = &mut self.attempts.borrow_mut()[entry.attempt].writes[entry.write];
        assert_eq!(*write.offset.get_or_insert(offset), offset, "{entry:?} has two offsets");
        if JOURNALS.contains(&write.log) {
            let earlier = self.places.borrow_mut().insert((write.log, offset), entry.attempt);
            assert!(earlier.is_none_or(|it| it == entry.attempt), "lost write at {offset}");
        }
    }

    pub(super) fn learn(&self, attempt: usize, new: Outcome) {
        use Outcome::{Aborted, Committed, Undecided, Unknown};
        let known = &mut self.attempts.borrow_mut()[attempt];
        known.outcome = match (known.outcome, new) {
            (Undecided, Committed) => panic!("aborted read of {attempt}: {known:?}"),
            (Committed, Aborted) | (Aborted, Committed) => {
                panic!("attempt {attempt} is both committed and aborted: {known:?}")
            }
            (settled @ (Committed | Aborted), Unknown) => settled,
            (_, new) => new,
        };
    }

    /// Records a journal's log start. An attempt that has lost a write before its writer asked for
    /// a commit must have been aborted by then.
    pub(super) fn note_start(&self, log: usize, start: Offset) {
        for (_, attempt) in self.places.borrow().range((log, Offset::ZERO)..(log, start)) {
            if self.attempts.borrow()[*attempt].outcome == Outcome::Undecided {
                self.learn(*attempt, Outcome::Aborted);
            }
        }
    }

    /// Checks a batch from a stable read, and returns its entry.
    pub(super) fn observe(&self, log: usize, batch: &StoredBatch) -> Option<Entry> {
        let Some((offset, record)) = batch.full_records().expect("it is not compressed").next()
        else {
            let hidden = (log, batch.base_offset())..(log, batch.next_offset());
            let places = self.places.borrow();
            places.range(hidden).for_each(|(_, attempt)| self.learn(*attempt, Outcome::Aborted));
            return None;
        };
        let entry = Entry::decode(record.value());
        self.place(entry, offset);
        self.learn(entry.attempt, Outcome::Committed);
        Some(entry)
    }

    /// Checks all logs and positions at a moment without an open transaction.
    pub(super) fn audit(&self, logs: &[Contents], positions: &BTreeMap<u8, usize>) {
        positions.values().for_each(|attempt| self.learn(*attempt, Outcome::Committed));
        let latest =
            |log: &Contents| BTreeMap::from_iter(log.entries.iter().map(|it| (it.teller, *it)));
        let latest = Vec::from_iter(logs.iter().map(latest));
        let entries = logs.iter().flat_map(|log| &log.entries);
        let found = BTreeSet::from_iter(entries.map(|entry| (entry.attempt, entry.write)));
        let attempts = self.attempts.borrow();
        let committed = attempts.iter().enumerate().filter(|it| it.1.outcome == Outcome::Committed);
        for (number, attempt) in committed {
            for (at, Write { log, offset_min, offset }) in attempt.writes.iter().enumerate() {
                let is_trimmed = offset.unwrap_or(*offset_min) < logs[*log].start;
                let is_replaced = ACCOUNTS.contains(log)
                    && latest[*log].get(&attempt.teller).is_some_and(|it| it.attempt > number);
                assert!(
                    found.contains(&(number, at)) || is_trimmed || is_replaced,
                    "attempt {number} is torn, and lacks write {at}: {attempt:?}"
                );
            }
            let position = positions.get(&attempt.teller);
            assert!(!attempt.has_position || position >= Some(&number), "lost position {number}");
        }
        let balances = ACCOUNTS.iter().flat_map(|log| latest[*log].values());
        assert_eq!(balances.map(|entry| entry.balance).sum::<i64>(), 0, "{latest:?}");
    }
}

impl Entry {
    pub(super) fn encode(self, padding_bytes: usize) -> RecordBatch {
        let mut value = Vec::new();
        value.put_u64(self.attempt as u64);
        value.put_u64(self.write as u64);
        value.put_u8(self.teller);
        value.put_i64(self.balance);
        value.put_bytes(0, padding_bytes);
        let mut builder = RecordBatch::builder();
        builder.push_record(&Record::new(&value).with_key(&[self.teller])).expect("it is small");
        builder.finish()
    }

    fn decode(mut value: &[u8]) -> Entry {
        let mut index = || usize::try_from(value.get_u64()).expect("the run is short");
        let attempt = index();
        let write = index();
        Entry { attempt, write, teller: value.get_u8(), balance: value.get_i64() }
    }
}
