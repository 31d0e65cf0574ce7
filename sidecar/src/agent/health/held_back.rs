//! How long open transactions have held back the readers of this node's partitions. No I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use palisade_engine::transactions::TIMEOUT_DEFAULT;
use palisade_engine::{Engine, Offset, PartitionName};
use palisade_sidecar_metadata::status::Finding;

/// Only a transaction with a longer timeout than the default, or one that cannot end, lasts this
/// long.
const REPORTED_AFTER: Duration = TIMEOUT_DEFAULT.saturating_add(Duration::from_secs(15));

#[derive(Debug, Default)]
pub(crate) struct HeldBack {
    /// The stable offset of each held-back partition, and when it was first seen there.
    partitions: BTreeMap<PartitionName, (Offset, Duration)>,
    sampled_at: Duration,
}

/// Returns the held-back partitions that this node owns, with their stable offsets.
pub(super) fn sample(engine: &Engine) -> Vec<(PartitionName, Offset)> {
    let owned = engine.held_back_partitions().into_iter().filter(|it| it.epoch().is_some());
    owned.map(|partition| (partition.name().clone(), partition.stable_offset())).collect()
}

impl HeldBack {
    pub(super) fn update(&mut self, sample: Vec<(PartitionName, Offset)>, now: Duration) {
        let since = |(name, stable): (PartitionName, Offset)| {
            let known = self.partitions.get(&name).filter(|(known, _)| *known == stable);
            let entry = known.copied().unwrap_or((stable, now));
            (name, entry)
        };
        self.partitions = sample.into_iter().map(since).collect();
        self.sampled_at = now;
    }

    pub(crate) fn count(&self) -> usize {
        self.partitions.len()
    }

    /// Returns the longest time for which a stable offset has stood still.
    pub(crate) fn longest(&self) -> Duration {
        let since = self.partitions.values().map(|(_, since)| *since).min();
        since.map_or(Duration::ZERO, |since| self.sampled_at.saturating_sub(since))
    }

    pub(super) fn finding(&self) -> Option<Finding> {
        let longest = Some(self.longest()).filter(|longest| *longest >= REPORTED_AFTER)?;
        let (name, (stable, _)) = self.partitions.iter().min_by_key(|(_, (_, since))| *since)?;
        let seconds = longest.as_secs();
        let what = format!(
            "an open transaction has held the readers of {name} at offset {stable} for {seconds} s"
        );
        let advice = format!(
            "`palisade transaction list` shows its producer; if no transaction is listed for that \
             stream, run `palisade partition abort {name}`"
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
        let entry = |name: &str, stable| (name.parse().unwrap(), Offset(stable));
        let mut held_back = HeldBack::default();
        held_back.update(vec![entry("busy/0", 1)], at(0));
        held_back.update(vec![entry("busy/0", 2), entry("stuck/3", 7)], at(10));
        held_back.update(vec![entry("busy/0", 3), entry("stuck/3", 7)], at(80));
        assert_eq!(
            (held_back.count(), held_back.longest(), held_back.finding()),
            (2, at(70), None)
        );

        held_back.update(vec![entry("busy/0", 4), entry("stuck/3", 7)], at(90));

        assert!(held_back.finding().unwrap().what.ends_with("stuck/3 at offset 7 for 80 s"));
        held_back.update(Vec::new(), at(91));
        assert_eq!((held_back.longest(), held_back.finding()), (at(0), None));
    }
}
