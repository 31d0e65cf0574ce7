//! What the clients of a queue have seen, and the checkers of its rules. No I/O.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use palisade_engine::queue::{Receipt, Settlement};

/// A rule that every history must obey.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueRule {
    /// Every record that was sent is acknowledged or dead-lettered in the end.
    Finished,
    /// No record is delivered after its acknowledgement was answered.
    AcknowledgementIsFinal,
    /// One owner never gives a record to a second consumer while the first holds its lock.
    LockIsExclusive,
    /// A record's delivery count rises with each delivery, and stays within its limit.
    CountRises,
}

/// One delivery. Each time range lasts from a request to its response, on one true clock.
#[derive(Clone, Debug)]
struct Delivered {
    receipt: Receipt,
    count: u32,
    during: Range<Duration>,
}

#[derive(Clone, Debug)]
struct Settled {
    receipt: Receipt,
    how: Settlement,
    /// Otherwise the outcome is unknown. A definite refusal is not recorded.
    is_confirmed: bool,
    during: Range<Duration>,
}

#[derive(Clone, Debug, Default)]
struct Life {
    is_sent: bool,
    is_dead_lettered: bool,
    deliveries: Vec<Delivered>,
    settlements: Vec<Settled>,
}

/// The events of each record, by a number that no other record has.
#[derive(Clone, Debug, Default)]
pub struct QueueHistory {
    records: BTreeMap<u64, Life>,
}

impl QueueHistory {
    /// Notes that the append of a record was acknowledged.
    pub fn sent(&mut self, record: u64) {
        self.life(record).is_sent = true;
    }

    /// Notes that a consumer has received a record for the `count`th time.
    pub fn delivered(
        &mut self,
        record: u64,
        receipt: Receipt,
        count: u32,
        during: Range<Duration>,
    ) {
        self.life(record).deliveries.push(Delivered { receipt, count, during });
    }

    /// Notes a settlement that has succeeded, or that may have.
    pub fn settled(
        &mut self,
        record: u64,
        (receipt, how): (Receipt, Settlement),
        is_confirmed: bool,
        during: Range<Duration>,
    ) {
        self.life(record).settlements.push(Settled { receipt, how, is_confirmed, during });
    }

    /// Notes that the dead-letter stream has a record.
    pub fn dead_lettered(&mut self, record: u64) {
        self.life(record).is_dead_lettered = true;
    }

    /// Returns the records that were sent, and that no consumer has tried to acknowledge.
    pub fn unacknowledged(&self) -> impl Iterator<Item = u64> {
        let records = self.records.iter();
        records
            .filter(|(_, it)| it.is_sent && it.acknowledgements().next().is_none())
            .map(|it| *it.0)
    }

    fn life(&mut self, record: u64) -> &mut Life {
        self.records.entry(record).or_default()
    }

    /// Counts the records that were sent, that were delivered again by a later owner, and that were
    /// dead-lettered.
    #[must_use]
    pub fn coverage(&self) -> [usize; 3] {
        let count = |is: fn(&Life) -> bool| self.records.values().filter(|life| is(life)).count();
        let has_moved = |life: &Life| {
            life.deliveries
                .windows(2)
                .any(|it| it[0].receipt.generation() != it[1].receipt.generation())
        };
        [count(|life| life.is_sent), count(has_moved), count(|life| life.is_dead_lettered)]
    }

    /// Checks the history of a queue that has been drained. Every lock lasts at least `lock`.
    #[must_use]
    pub fn check(&self, lock: Duration, deliveries_max: u32) -> Vec<(QueueRule, String)> {
        let mut violations = Vec::new();
        for (record, life) in &self.records {
            let rules = [
                (QueueRule::Finished, life.is_finished()),
                (QueueRule::AcknowledgementIsFinal, life.is_acknowledgement_final()),
                (QueueRule::LockIsExclusive, life.are_locks_exclusive(lock)),
                (QueueRule::CountRises, life.does_count_rise(deliveries_max)),
            ];
            let broken = rules.into_iter().filter(|(_, holds)| !holds);
            violations.extend(broken.map(|(rule, _)| (rule, format!("record {record}: {life:?}"))));
        }
        violations
    }
}

impl Life {
    fn acknowledgements(&self) -> impl Iterator<Item = &Settled> {
        self.settlements.iter().filter(|settled| settled.how == Settlement::Acknowledge)
    }

    /// Each pair of deliveries, in both orders.
    fn pairs(&self) -> impl Iterator<Item = (&Delivered, &Delivered)> {
        let all = self.deliveries.iter().enumerate();
        all.clone().flat_map(move |(at, one)| {
            all.clone().filter(move |(other, _)| at != *other).map(move |(_, it)| (one, it))
        })
    }

    fn is_finished(&self) -> bool {
        !self.is_sent || self.is_dead_lettered || self.acknowledgements().next().is_some()
    }

    fn is_acknowledgement_final(&self) -> bool {
        self.acknowledgements().filter(|settled| settled.is_confirmed).all(|settled| {
            let is_later = |it: &Delivered| it.during.start > settled.during.end;
            !self.is_dead_lettered && !self.deliveries.iter().any(is_later)
        })
    }

    fn are_locks_exclusive(&self, lock: Duration) -> bool {
        // The earliest time at which a delivery's lock can have ended.
        let unlocked_at = |delivered: &Delivered| {
            let own = self.settlements.iter().filter(|it| it.receipt == delivered.receipt);
            let (extensions, ends): (Vec<_>, Vec<_>) =
                own.partition(|it| matches!(it.how, Settlement::Extend(_)));
            let extended = extensions.iter().filter(|it| it.is_confirmed).map(|it| it.during.start);
            let expiry = extended.fold(delivered.during.start, Duration::max) + lock;
            ends.iter().map(|it| it.during.start).fold(expiry, Duration::min)
        };
        self.pairs().all(|(one, other)| {
            one.receipt.generation() != other.receipt.generation()
                || unlocked_at(one) <= other.during.end
                || unlocked_at(other) <= one.during.end
        })
    }

    fn does_count_rise(&self, deliveries_max: u32) -> bool {
        let rises = |(one, other): (&Delivered, &Delivered)| {
            one.count != other.count
                && (one.count < other.count || other.during.start <= one.during.end)
        };
        self.pairs().all(rises)
            && self.deliveries.iter().all(|it| (1..=deliveries_max).contains(&it.count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCK: Duration = Duration::from_secs(10);

    fn during(second: u64) -> Range<Duration> {
        Duration::from_secs(second)..Duration::from_secs(second + 1)
    }

    /// Checks one record with deliveries as `(second, count)`, whose last one may be acknowledged.
    fn broken_rules(deliveries: &[(u64, u32)], acknowledged_at: Option<u64>) -> Vec<QueueRule> {
        let mut history = QueueHistory::default();
        history.sent(0);
        let mut receipt = [0; Receipt::BYTES];
        for (second, count) in deliveries {
            receipt[0] += 1;
            history.delivered(0, Receipt::from_bytes(receipt), *count, during(*second));
        }
        if let Some(second) = acknowledged_at {
            let settlement = (Receipt::from_bytes(receipt), Settlement::Acknowledge);
            history.settled(0, settlement, true, during(second));
        }
        history.check(LOCK, 3).into_iter().map(|(rule, _)| rule).collect()
    }

    #[test]
    fn each_broken_rule_is_found() {
        assert_eq!(broken_rules(&[(0, 1), (20, 2)], Some(22)), []);
        assert_eq!(broken_rules(&[(0, 1)], None), [QueueRule::Finished]);
        assert_eq!(broken_rules(&[(20, 2), (0, 1)], Some(2)), [QueueRule::AcknowledgementIsFinal]);
        assert_eq!(broken_rules(&[(0, 1), (2, 2)], Some(4)), [QueueRule::LockIsExclusive]);
        assert_eq!(broken_rules(&[(0, 1), (20, 1)], Some(22)), [QueueRule::CountRises]);
        assert_eq!(broken_rules(&[(0, 4)], Some(2)), [QueueRule::CountRises]);
    }
}
