//! What the transactions were told and what their readers have seen, and the checker of that. No
//! I/O.
//!
//! A transaction's entries must all be visible or all be invisible, to every reader. The amounts of
//! a transfer add up to zero, so the accounts then keep their sum.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

/// A partition that transactions write to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    pub stream: &'static str,
    pub partition: u32,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.stream, self.partition)
    }
}

/// The records that a reader has found, by offset.
pub type Records = BTreeMap<u64, String>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferFault {
    /// A reader has seen a record of an open or aborted transaction.
    AbortedRead,
    /// Readers have seen some records of a transaction, and have missed others.
    Torn,
    /// Readers have missed a committed transaction.
    Lost,
    /// A record is at an offset that its producer was not told.
    Misplaced,
    /// A transaction has committed after it was fenced, or its producer was told both outcomes.
    TwoOutcomes,
    ProcessedTwice,
    /// A group's position has passed an input that has no result.
    Skipped,
}

pub type Violation = (TransferFault, String);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The producer has not asked for the commit.
    Open,
    /// It has asked, and has no answer.
    Unknown,
    Committed,
    Aborted,
}

/// What a record says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    Amount(i64),
    /// The record has this account as its key, so compaction removes it once a later one exists.
    Balance(u8),
    /// The result of processing the input at this offset.
    ResultOf(u64),
}

#[derive(Debug)]
struct Transfer {
    outcome: Outcome,
    seen: Option<(Place, u64)>,
    missed: Option<(Place, u64)>,
    /// How many transactions were known to have taken effect before this one was.
    rank: Option<usize>,
}

#[derive(Debug, Default)]
pub struct TransferHistory {
    transfers: Vec<Transfer>,
    /// The acknowledged records, each with the number of its transaction.
    entries: BTreeMap<(Place, u64), (usize, Content)>,
    effective: usize,
    /// The offsets below which records may have been trimmed.
    trims: BTreeMap<Place, u64>,
    violations: Vec<Violation>,
}

/// Returns the value of a record in the transaction `number`.
#[must_use]
pub fn text_of(number: usize, content: Content) -> String {
    format!("{number} {content:?}")
}

impl TransferHistory {
    /// Returns the number of a new transaction.
    pub fn begin(&mut self) -> usize {
        let transfer = Transfer { outcome: Outcome::Open, seen: None, missed: None, rank: None };
        self.transfers.push(transfer);
        self.transfers.len() - 1
    }

    /// Notes the acknowledgement of a batch.
    pub fn appended(&mut self, number: usize, place: Place, base: u64, contents: &[Content]) {
        for (offset, content) in (base..).zip(contents) {
            if let Some((other, _)) = self.entries.insert((place, offset), (number, *content)) {
                let text = format!("transactions {other} and {number} both got {place}@{offset}");
                self.violations.push((TransferFault::Lost, text));
            }
        }
    }

    /// Notes what a producer knows. It notes `Unknown` before it asks for the commit.
    pub fn decide(&mut self, number: usize, outcome: Outcome) {
        match (self.transfers[number].outcome, outcome) {
            (Outcome::Aborted, Outcome::Committed) | (Outcome::Committed, Outcome::Aborted) => {
                let text = format!("transaction {number} is both aborted and committed");
                self.violations.push((TransferFault::TwoOutcomes, text));
            }
            (Outcome::Aborted | Outcome::Committed, _) => {}
            (Outcome::Open | Outcome::Unknown, _) => self.transfers[number].outcome = outcome,
        }
        if outcome == Outcome::Committed {
            self.take_effect(number);
        }
    }

    /// Returns how many transactions are known to have taken effect.
    pub fn effective(&self) -> usize {
        self.effective
    }

    pub fn allow_trim(&mut self, place: Place, before: u64) {
        let trim = self.trims.entry(place).or_default();
        *trim = before.max(*trim);
    }

    /// Notes that a stable read has passed `offsets`, and has found `records` there.
    pub fn read(&mut self, place: Place, offsets: Range<u64>, records: &Records) {
        for (&offset, text) in records {
            match self.writer_of(place, offset, text) {
                Ok(number) => {
                    self.transfers[number].seen = Some((place, offset));
                    self.take_effect(number);
                }
                Err(violation) => self.violations.push(violation),
            }
        }
        for (offset, number) in self.missing(place, offsets, records) {
            self.transfers[number].missed = Some((place, offset));
        }
    }

    /// Checks all the reads so far. Each log must have been read as a whole at the end.
    pub fn check(&self) -> Vec<Violation> {
        let mut violations = self.violations.clone();
        for (number, transfer) in self.transfers.iter().enumerate() {
            violations.push(match (transfer.outcome, transfer.seen, transfer.missed) {
                (Outcome::Aborted, Some((place, offset)), _) => {
                    let text = format!("{place}@{offset} was read, but {number} was aborted");
                    (TransferFault::AbortedRead, text)
                }
                (_, Some(seen), Some(missed)) => torn(number, seen, missed),
                (Outcome::Committed, None, Some((place, offset))) => {
                    (TransferFault::Lost, lacks(place, offset, number))
                }
                _ => continue,
            });
        }
        violations
    }

    /// Checks a replica or a restored backup of a whole log, once the originals have been read. It
    /// must have the first `promised` transactions that [took effect](Self::effective).
    pub fn check_copy(&self, place: Place, records: &Records, promised: usize) -> Vec<Violation> {
        let mut violations = Vec::new();
        for (&offset, text) in records {
            match self.writer_of(place, offset, text) {
                Ok(number) if self.transfers[number].rank.is_some() => {}
                Ok(number) => {
                    let text = format!("{place}@{offset} is of {number}, which has not committed");
                    violations.push((TransferFault::AbortedRead, text));
                }
                Err(violation) => violations.push(violation),
            }
        }
        for (offset, number) in self.missing(place, 0..u64::MAX, records) {
            if self.transfers[number].rank.is_some_and(|rank| rank < promised) {
                violations.push((TransferFault::Lost, lacks(place, offset, number)));
            }
        }
        violations
    }

    /// Checks that whole `logs` from one backup have all or none of each transaction's records.
    pub fn check_cut(&self, logs: &[(Place, Records)]) -> Vec<Violation> {
        let mut seen = BTreeMap::new();
        for (place, records) in logs {
            for &offset in records.keys() {
                let entry = self.entries.get(&(*place, offset));
                seen.extend(entry.map(|(number, _)| (*number, (*place, offset))));
            }
        }
        let mut violations = Vec::new();
        for (place, records) in logs {
            for (offset, number) in self.missing(*place, 0..u64::MAX, records) {
                violations.extend(seen.get(&number).map(|at| torn(number, *at, (*place, offset))));
            }
        }
        violations
    }

    /// Checks that each input below a group's `position` has one result among the `records` of
    /// `output`. The result of a later input counts as a second one, because the group will read
    /// that input again.
    pub fn check_processed(
        &self,
        [input, output]: [Place; 2],
        position: u64,
        records: &Records,
    ) -> Vec<Violation> {
        let mut counts = BTreeMap::<u64, usize>::new();
        for offset in records.keys() {
            if let Some((_, Content::ResultOf(input))) = self.entries.get(&(output, *offset)) {
                *counts.entry(*input).or_default() += 1;
            }
        }
        let mut violations = Vec::new();
        for (&offset, &count) in &counts {
            if count > usize::from(offset < position) {
                let text = format!("{output} has {count} of {input}@{offset} at {position}");
                violations.push((TransferFault::ProcessedTwice, text));
            }
        }
        for (&(_, offset), (number, _)) in self.entries.range((input, 0)..(input, position)) {
            if self.transfers[*number].rank.is_some() && !counts.contains_key(&offset) {
                let text = format!("{output} has no result of {input}@{offset} at {position}");
                violations.push((TransferFault::Skipped, text));
            }
        }
        violations
    }

    fn take_effect(&mut self, number: usize) {
        if self.transfers[number].rank.is_none() {
            self.transfers[number].rank = Some(self.effective);
            self.effective += 1;
        }
    }

    /// Returns the transaction of a record, if its producer has asked for the commit.
    fn writer_of(&self, place: Place, offset: u64, text: &str) -> Result<usize, Violation> {
        let number = text.split(' ').next().and_then(|it| it.parse::<usize>().ok());
        let outcome = number.and_then(|it| self.transfers.get(it)).map(|it| it.outcome);
        match (outcome, self.entries.get(&(place, offset))) {
            (Some(outcome @ (Outcome::Open | Outcome::Aborted)), _) => {
                let text = format!("{place}@{offset} is {text:?}, whose outcome is {outcome:?}");
                Err((TransferFault::AbortedRead, text))
            }
            (_, Some(&(number, content))) if text == text_of(number, content) => Ok(number),
            (_, expected) => {
                let text = format!("{place}@{offset} is {text:?}, not {expected:?}");
                Err((TransferFault::Misplaced, text))
            }
        }
    }

    /// Returns the entries in `offsets` that `records` lacks although no trim or compaction can have
    /// removed them, each with its transaction.
    fn missing(&self, place: Place, offsets: Range<u64>, records: &Records) -> Vec<(u64, usize)> {
        let mut latest = BTreeMap::new();
        for offset in records.keys() {
            if let Some((_, Content::Balance(account))) = self.entries.get(&(place, *offset)) {
                latest.insert(*account, *offset);
            }
        }
        let is_kept = |offset: u64, content: Content| match content {
            // Only a read of the whole log shows that no later record has the key.
            Content::Balance(account) => {
                offsets.end == u64::MAX && latest.get(&account) < Some(&offset)
            }
            _ => self.trims.get(&place).is_none_or(|trim| offset >= *trim),
        };
        let passed = self.entries.range((place, offsets.start)..(place, offsets.end));
        passed
            .filter(|((_, at), (_, content))| !records.contains_key(at) && is_kept(*at, *content))
            .map(|((_, offset), (number, _))| (*offset, *number))
            .collect()
    }
}

fn torn(number: usize, (one, seen): (Place, u64), (other, missed): (Place, u64)) -> Violation {
    let text = format!("transaction {number} is at {one}@{seen}, not at {other}@{missed}");
    (TransferFault::Torn, text)
}

fn lacks(place: Place, offset: u64, number: usize) -> String {
    format!("{place}@{offset} of the committed transaction {number} is missing")
}

#[cfg(test)]
#[path = "history_tests.rs"]
mod tests;
