//! What the writer and the reader of one partition have seen, and the checker of its log. No I/O.

use std::collections::{BTreeMap, BTreeSet};

/// The packed epoch and the record at each offset. The writer's records are rising numbers.
pub type Log = BTreeMap<u64, (u64, String)>;

/// Returns the record with this number. Some are padded, so that they exceed one packet.
#[must_use]
pub fn padded(number: u64) -> String {
    format!("{number:.<width$}", width = if number % 8 == 7 { 2_000 } else { 0 })
}

/// Returns a record as a history stores it.
#[must_use]
pub fn unpadded(record: &[u8]) -> String {
    String::from_utf8_lossy(record).trim_end_matches('.').to_owned()
}

/// A way in which a log can break its promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFault {
    /// A record that was acknowledged or read is not at its offset, or an offset has no record.
    Lost,
    /// A record is in the log more than once.
    Duplicated,
    /// A record or an epoch follows a later one, or the reader has skipped an offset.
    Reordered,
    /// The log has a record that was refused, or that no writer has sent.
    Unexpected,
    /// A read to the end has missed a record that was acknowledged before the read began.
    ShortRead,
}

/// The events of one partition.
#[derive(Debug, Default)]
pub struct LogHistory {
    /// The offset, the epoch and the record of each acknowledgement, in their order.
    pub acknowledged: Vec<(u64, u64, String)>,
    /// Records whose append was refused, so they must not be in the log.
    pub refused: BTreeSet<String>,
    /// The offset of each record that the reader has received, and the record.
    pub read: Vec<(u64, String)>,
    /// Unanswered records that no producer id keeps in order. They may land after later ones.
    pub abandoned: BTreeSet<String>,
    /// The end that the first short read has found, and the end that it had to reach.
    short_read: Option<(u64, u64)>,
}

impl LogHistory {
    /// Returns the offset after the last acknowledged record.
    pub fn acknowledged_end(&self) -> u64 {
        self.acknowledged.last().map_or(0, |(offset, ..)| offset + 1)
    }

    /// Notes that a reader has found the log's end. `expected` is the acknowledged end from before
    /// its request. Returns whether this is the first short read.
    pub fn found_end(&mut self, end: u64, expected: u64) -> bool {
        let is_first = end < expected && self.short_read.is_none();
        if is_first {
            self.short_read = Some((end, expected));
        }
        is_first
    }

    /// Compares a restored copy of the log with the first `acknowledged` records. A copy has epochs
    /// of its own.
    #[must_use]
    pub fn check_copy(&self, acknowledged: usize, mut copy: Log) -> Vec<(LogFault, String)> {
        copy.values_mut().for_each(|record| record.0 = 0);
        let saved = self.acknowledged[..acknowledged].iter().map(|it| (it.0, 0, it.2.clone()));
        let history = LogHistory {
            acknowledged: saved.collect(),
            refused: self.refused.clone(),
            abandoned: self.abandoned.clone(),
            ..LogHistory::default()
        };
        history.check(&copy)
    }

    /// Compares the history with the whole log at the end.
    #[must_use]
    pub fn check(&self, log: &Log) -> Vec<(LogFault, String)> {
        let mut faults = Vec::new();
        for (offset, epoch, record) in &self.acknowledged {
            let found = log.get(offset);
            if found.is_none_or(|found| (&found.0, &found.1) != (epoch, record)) {
                let instead = match found {
                    None => "nothing".to_owned(),
                    Some((_, other)) if other == record => "it from another epoch".to_owned(),
                    Some((_, other)) => format!("record {other}"),
                };
                let text =
                    format!("acknowledged record {record} is lost: offset {offset} has {instead}");
                faults.push((LogFault::Lost, text));
            }
        }
        for ((offset, record), expected) in self.read.iter().zip(0..) {
            if *offset != expected {
                faults
                    .push((LogFault::Reordered, format!("the reader got {offset} for {expected}")));
                break;
            }
            if log.get(offset).is_none_or(|found| found.1 != *record) {
                faults
                    .push((LogFault::Lost, format!("{record} was read at {offset}, and is gone")));
            }
        }
        if let Some((end, expected)) = self.short_read {
            let text = format!(
                "a stale read found the end at offset {end}, but offset {} had been acknowledged",
                expected - 1
            );
            faults.push((LogFault::ShortRead, text));
        }
        let mut seen = BTreeSet::new();
        let mut last = (0, 0);
        let mut expected = 0;
        for (offset, (epoch, record)) in log {
            let mut report = |fault, text| {
                faults.push((fault, format!("record {record} at offset {offset} {text}")))
            };
            if std::mem::replace(&mut expected, offset + 1) != *offset {
                report(LogFault::Lost, "follows a gap");
            }
            match record.parse::<u64>() {
                Err(_) => report(LogFault::Unexpected, "came from no writer"),
                Ok(_) if self.refused.contains(record) => {
                    report(LogFault::Unexpected, "was refused, but is in the log")
                }
                Ok(number) if !seen.insert(number) => {
                    report(LogFault::Duplicated, "is a duplicate of an earlier offset")
                }
                Ok(_) if self.abandoned.contains(record) => {}
                Ok(number) => {
                    if *epoch < last.0 || number < last.1 {
                        report(LogFault::Reordered, "follows a later record or epoch");
                    }
                    last = (*epoch, number);
                }
            }
        }
        faults
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The history in which the records 0 and 1 were acknowledged, 0 was read, and 5 was refused.
    fn faults_of(log: &[(u64, u64, &str)]) -> Vec<LogFault> {
        let history = LogHistory {
            acknowledged: vec![(0, 1, "0".into()), (1, 1, "1".into())],
            refused: ["5".into()].into(),
            read: vec![(0, "0".into())],
            abandoned: ["6".into()].into(),
            short_read: None,
        };
        let log = log.iter().map(|it| (it.0, (it.1, it.2.to_owned()))).collect();
        history.check(&log).into_iter().map(|(fault, _)| fault).collect()
    }

    #[test]
    fn each_broken_rule_is_found() {
        use LogFault::{Duplicated, Lost, Reordered, Unexpected};
        let after = |rest: &[_]| faults_of(&[&[(0, 1, "0"), (1, 1, "1")], rest].concat());

        assert_eq!(after(&[(2, 2, "3")]), []);
        assert_eq!(faults_of(&[(0, 1, "0")]), [Lost]);
        assert_eq!(faults_of(&[]), [Lost; 3]);
        assert_eq!(after(&[(3, 1, "2")]), [Lost]);
        assert_eq!(after(&[(2, 1, "1")]), [Duplicated]);
        assert_eq!(after(&[(2, 1, "3"), (3, 1, "2")]), [Reordered]);
        assert_eq!(after(&[(2, 1, "7"), (3, 1, "6"), (4, 1, "6")]), [Duplicated]);
        assert_eq!(after(&[(2, 0, "2")]), [Reordered]);
        assert_eq!(after(&[(2, 1, "5"), (3, 1, "junk")]), [Unexpected; 2]);
    }

    #[test]
    fn only_an_end_before_the_acknowledged_one_is_a_short_read() {
        let mut history = LogHistory::default();
        history.found_end(2, 2);
        assert_eq!(history.check(&Log::new()), []);

        history.found_end(1, 2);

        assert_eq!(history.check(&Log::new())[0].0, LogFault::ShortRead);
    }
}
