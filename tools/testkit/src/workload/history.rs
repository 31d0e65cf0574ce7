//! Every answer that the clients of one partition have got, with its broker and its time, and the
//! checks of those answers against the final log. No I/O.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use crate::{Member, Outcome};

/// One stale broker causes many stale reads.
const STALE_READS_KEPT: usize = 16;

/// Who has answered, and when.
#[derive(Clone, Copy, Debug)]
pub(super) struct Answer {
    pub(super) broker: Member,
    pub(super) at: Duration,
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "by {} at {:.3} s", self.broker, self.at.as_secs_f64())
    }
}

/// A broker's claim that a record is at an offset.
#[derive(Clone, Debug)]
pub(super) struct Claim {
    offset: u64,
    record: String,
    /// `acknowledged` or `served`.
    how: &'static str,
    answer: Answer,
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Claim { offset, record, how, answer } = self;
        write!(f, "record {record}, {how} {answer} with offset {offset},")
    }
}

#[derive(Debug)]
struct Append {
    broker: Member,
    sent_at: Duration,
    /// The record before this one in its pipeline.
    follows: Option<String>,
    ended: Option<(Outcome, Answer)>,
}

#[derive(Debug, Default)]
pub(super) struct History {
    appends: BTreeMap<String, Append>,
    /// The first read of each record at each offset.
    reads: BTreeMap<(u64, String), Answer>,
    /// The claim with the highest offset.
    latest: Option<Claim>,
    /// Each empty read with its offset, and a claim that it has missed.
    stale_reads: Vec<(u64, Answer, Claim)>,
}

impl History {
    pub(super) fn send(&mut self, records: &[String], broker: Member, sent_at: Duration) {
        let mut previous = None;
        for record in records {
            let follows = previous.replace(record.clone());
            self.appends.insert(record.clone(), Append { broker, sent_at, follows, ended: None });
        }
    }

    pub(super) fn end_append(&mut self, record: &str, outcome: Outcome, answer: Answer) {
        self.appends.get_mut(record).expect("it was sent").ended = Some((outcome, answer));
        if let Outcome::Acknowledged(offset) = outcome {
            self.note(Claim { offset, record: record.to_owned(), how: "acknowledged", answer });
        }
    }

    /// Returns the claim that a read must see if it begins now.
    pub(super) fn latest(&self) -> Option<Claim> {
        self.latest.clone()
    }

    /// Returns the offset after the last record that any broker has claimed.
    pub(super) fn end(&self) -> u64 {
        self.latest.as_ref().map_or(0, |claim| claim.offset.saturating_add(1))
    }

    /// `due` is the [latest](Self::latest) claim from before the request.
    pub(super) fn end_read(
        &mut self,
        from: u64,
        records: &[String],
        answer: Answer,
        due: Option<Claim>,
    ) {
        for (offset, record) in (from..).zip(records) {
            self.reads.entry((offset, record.clone())).or_insert(answer);
            self.note(Claim { offset, record: record.clone(), how: "served", answer });
        }
        if let Some(missed) = due.filter(|due| records.is_empty() && due.offset >= from)
            && self.stale_reads.len() < STALE_READS_KEPT
        {
            self.stale_reads.push((from, answer, missed));
        }
    }

    fn note(&mut self, claim: Claim) {
        if claim.offset >= self.end() {
            self.latest = Some(claim);
        }
    }

    /// Returns whether `broker` has had an append that was still open after `time`.
    pub(super) fn had_request_after(&self, broker: Member, time: Duration) -> bool {
        let is_later = |it: &Append| it.ended.is_none_or(|(_, answer)| answer.at > time);
        self.appends.values().any(|it| it.broker == broker && is_later(it))
    }

    fn acknowledgement(&self, record: &str) -> Option<Claim> {
        let (Outcome::Acknowledged(offset), answer) = self.appends.get(record)?.ended? else {
            return None;
        };
        Some(Claim { offset, record: record.to_owned(), how: "acknowledged", answer })
    }

    /// Returns the violations, the earliest wrong answer first. `log` has each record with its
    /// final read.
    pub(super) fn check(
        &self,
        log: &[(String, Answer)],
        allows_other_records: bool,
    ) -> Vec<String> {
        let mut found = self.check_claims(log);
        found.extend(self.check_log(log, allows_other_records));
        found.sort_by_key(|(at, _)| *at);
        found.into_iter().map(|(_, text)| text).collect()
    }

    fn check_claims(&self, log: &[(String, Answer)]) -> Vec<(Duration, String)> {
        let at = |offset: u64| log.get(usize::try_from(offset).ok()?);
        let holds = |claim: &Claim| at(claim.offset).is_some_and(|it| it.0 == claim.record);
        let acknowledged = self.appends.keys().filter_map(|record| self.acknowledgement(record));
        let served = self.reads.iter().map(|((offset, record), answer)| Claim {
            offset: *offset,
            record: record.clone(),
            how: "served",
            answer: *answer,
        });
        let lost = acknowledged.chain(served).filter(|claim| !holds(claim)).map(|claim| {
            let instead = match at(claim.offset) {
                Some((other, read)) => format!("record {other} there, served {read}"),
                None => "no record there".to_owned(),
            };
            let verdict = match log.iter().position(|it| it.0 == claim.record) {
                Some(offset) => format!("is at offset {offset}"),
                None => "is lost".to_owned(),
            };
            (claim.answer.at, format!("{claim} {verdict}: the final log has {instead}"))
        });
        // A read is right to miss a claim that was wrong itself.
        let stale =
            self.stale_reads.iter().filter(|it| holds(&it.2)).map(|(from, answer, missed)| {
                let read =
                    format!("a stale read, answered {answer}, found the end at offset {from}");
                (answer.at, format!("{read}: {missed} was there before the read began"))
            });
        lost.chain(stale).collect()
    }

    fn check_log(
        &self,
        log: &[(String, Answer)],
        allows_other_records: bool,
    ) -> Vec<(Duration, String)> {
        let mut found = Vec::new();
        let mut offsets = BTreeMap::new();
        let mut last_sent: Option<(Duration, &str)> = None;
        for (offset, (record, read)) in (0_u64..).zip(log) {
            let name = format!("record {record} at offset {offset}");
            let Some(append) = self.appends.get(record) else {
                if !allows_other_records {
                    found.push((read.at, format!("{name}, served {read}, came from no writer")));
                }
                continue;
            };
            let sent_at = append.sent_at;
            let sent =
                format!("{name}, sent to {} at {:.3} s,", append.broker, sent_at.as_secs_f64());
            if let Some(first) = offsets.insert(record, offset) {
                found.push((sent_at, format!("{sent} is a duplicate of offset {first}")));
                continue;
            }
            if let Some((Outcome::Refused, answer)) = append.ended {
                found.push((answer.at, format!("{name} was refused {answer}, but is in the log")));
            }
            if let Some(claim) = self.acknowledgement(record) {
                let at = claim.answer.at;
                if let Some((_, later)) = last_sent.filter(|(sent_at, _)| at < *sent_at) {
                    found.push((
                        at,
                        format!("{claim} follows record {later}, which was sent after that"),
                    ));
                }
                let earlier = append.follows.as_ref().and_then(|it| self.acknowledgement(it));
                if let Some(earlier) = earlier.filter(|earlier| earlier.offset > claim.offset) {
                    found.push((
                        at,
                        format!("{claim} has overtaken record {} in its pipeline", earlier.record),
                    ));
                }
            }
            last_sent = last_sent.max(Some((sent_at, record)));
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn by(node: u8, seconds: u64) -> Answer {
        Answer { broker: Member::Node(node), at: Duration::from_secs(seconds) }
    }

    fn records(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    /// Record 0 is acknowledged. Then 1 and 2 are sent in one pipeline, 3 is refused, and 4 gets no
    /// answer.
    fn history(offsets: [u64; 3]) -> History {
        let mut history = History::default();
        for (sent, second) in [("0", 0), ("1 2", 2), ("3", 2), ("4", 2)] {
            history.send(&records(sent), Member::Node(1), Duration::from_secs(second));
        }
        history.end_append("0", Outcome::Acknowledged(offsets[0]), by(1, 1));
        history.end_append("1", Outcome::Acknowledged(offsets[1]), by(1, 3));
        history.end_append("2", Outcome::Acknowledged(offsets[2]), by(1, 3));
        history.end_append("3", Outcome::Refused, by(1, 3));
        history
    }

    fn check(history: &History, log: &str) -> String {
        let log: Vec<_> = records(log).into_iter().map(|record| (record, by(2, 9))).collect();
        history.check(&log, false).join("\n")
    }

    #[test]
    fn each_broken_rule_of_appends_is_found() {
        let sound = history([0, 1, 2]);

        assert_eq!(check(&sound, "0 1 2") + &check(&sound, "0 1 2 4"), "");
        assert!(check(&sound, "0 1").contains("record 2, acknowledged by n1 at 3.000 s"));
        assert!(check(&sound, "0 1 4 2").contains("is at offset 3"));
        assert!(check(&sound, "0 1 2 4 4").contains("is a duplicate of offset 3"));
        assert!(check(&sound, "0 1 2 3").contains("was refused by n1 at 3.000 s"));
        assert!(check(&sound, "0 1 2 x").contains("came from no writer"));
        assert!(check(&history([0, 2, 1]), "0 2 1").contains("has overtaken record 1"));
        assert!(check(&history([1, 0, 2]), "1 0 2").contains("follows record 1"));
    }

    #[test]
    fn uncommitted_read_is_blamed_and_the_read_that_misses_it_is_not() {
        let mut history = history([0, 1, 2]);
        history.end_read(3, &records("4"), by(3, 4), None);
        history.end_read(3, &[], by(2, 5), history.latest());

        assert_eq!(
            check(&history, "0 1 2"),
            "record 4, served by n3 at 4.000 s with offset 3, is lost: the final log has no record \
             there"
        );
        assert!(check(&history, "0 1 2 4").starts_with("a stale read, answered by n2 at 5.000 s"));
    }
}
