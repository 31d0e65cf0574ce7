//! How long open transactions have held back this node's partitions and consumer groups. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use palisade_engine::transactions::{TIMEOUT_DEFAULT, TransactionId};
use palisade_engine::{Engine, Offset, PartitionName};
use palisade_sidecar_metadata::status::Finding;

/// Only a transaction with a longer timeout than the default, or one that cannot end, lasts this
/// long.
const REPORTED_AFTER: Duration = TIMEOUT_DEFAULT.saturating_add(Duration::from_secs(15));

/// What one open transaction holds back. The next transaction there is another hold.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Hold {
    /// The readers of a partition wait at its stable offset.
    Partition { name: PartitionName, stable: Offset },
    /// The new consumers of a group wait for a position that the transaction has stored.
    Group { stream: String, group: String, transaction: TransactionId },
}

#[derive(Debug, Default)]
pub(crate) struct HeldBack {
    /// When each hold was first seen.
    since: BTreeMap<Hold, Duration>,
    sampled_at: Duration,
}

/// Returns the held-back partitions that this node owns.
pub(super) fn sample(engine: &Engine) -> Vec<Hold> {
    let held_back = engine.held_back_partitions().into_iter();
    let owned = held_back.filter(|partition| partition.epoch().is_some());
    Vec::from_iter(owned.map(|partition| Hold::Partition {
        name: partition.name().clone(),
        stable: partition.stable_offset(),
    }))
}

impl HeldBack {
    pub(super) fn update(&mut self, sample: Vec<Hold>, now: Duration) {
        let with_start = |hold: Hold| {
            let since = self.since.get(&hold).copied().unwrap_or(now);
            (hold, since)
        };
        self.since = sample.into_iter().map(with_start).collect();
        self.sampled_at = now;
    }

    pub(crate) fn partitions(&self) -> usize {
        self.since.keys().filter(|hold| matches!(hold, Hold::Partition { .. })).count()
    }

    pub(crate) fn groups(&self) -> usize {
        let groups = self.since.keys().filter_map(|hold| match hold {
            Hold::Group { stream, group, .. } => Some((stream, group)),
            Hold::Partition { .. } => None,
        });
        groups.collect::<BTreeSet<_>>().len()
    }

    /// Returns the age of the oldest hold.
    pub(crate) fn longest(&self) -> Duration {
        let since = self.since.values().min();
        since.map_or(Duration::ZERO, |since| self.sampled_at.saturating_sub(*since))
    }

    pub(super) fn finding(&self) -> Option<Finding> {
        let seconds = Some(self.longest()).filter(|longest| *longest >= REPORTED_AFTER)?.as_secs();
        let (held, remedy) = match self.since.iter().min_by_key(|(_, since)| **since)?.0 {
            Hold::Partition { name, stable } => (
                format!("the readers of {name} at offset {stable}"),
                format!("partition abort {name}"),
            ),
            Hold::Group { stream, group, .. } => (
                format!("back the new consumers of the group {group} of {stream}"),
                format!("group reset {group} --stream {stream}"),
            ),
        };
        let what = format!("an open transaction has held {held} for {seconds} s");
        let advice = format!(
            "find it in `palisade transaction list`, and end it with `palisade transaction abort \
             ID`; if no transaction is listed for that stream, use `palisade {remedy}`"
        );
        Some(Finding::new("transaction_open", what, &advice))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stable_offset_that_stands_still_is_reported() {
        let at = Duration::from_secs;
        let entry = |name: &str, stable| Hold::Partition {
            name: name.parse().unwrap(),
            stable: Offset(stable),
        };
        let mut held_back = HeldBack::default();
        held_back.update(vec![entry("busy/0", 1)], at(0));
        held_back.update(vec![entry("busy/0", 2), entry("stuck/3", 7)], at(10));
        held_back.update(vec![entry("busy/0", 3), entry("stuck/3", 7)], at(80));
        assert_eq!(
            (held_back.partitions(), held_back.longest(), held_back.finding()),
            (2, at(70), None)
        );

        held_back.update(vec![entry("busy/0", 4), entry("stuck/3", 7)], at(90));

        assert!(held_back.finding().unwrap().what.ends_with("stuck/3 at offset 7 for 80 s"));
        held_back.update(Vec::new(), at(91));
        assert_eq!((held_back.longest(), held_back.finding()), (at(0), None));
    }

    #[test]
    fn only_a_group_that_waits_for_the_same_transaction_is_reported() {
        let at = Duration::from_secs;
        let entry = |group: &str, number| Hold::Group {
            stream: "s".to_owned(),
            group: group.to_owned(),
            transaction: TransactionId::new(1, number),
        };
        let mut held_back = HeldBack::default();
        held_back.update(vec![entry("busy", 1)], at(0));
        held_back.update(vec![entry("busy", 2), entry("stuck", 7)], at(10));

        held_back.update(vec![entry("busy", 3), entry("busy", 4), entry("stuck", 7)], at(90));

        assert_eq!((held_back.partitions(), held_back.groups()), (0, 2));
        assert!(held_back.finding().unwrap().what.ends_with("group stuck of s for 80 s"));
    }
}
