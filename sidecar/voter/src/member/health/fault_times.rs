//! Adds up how long each node has been impaired and each replica offline, across short returns.
//! Every voter counts for itself, so a new leader does not start again. No I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::{PartitionId, ReplicaFault, View};
use tokio::time::Instant;

use super::outages::STABLE_AFTER;

const SAMPLE_EVERY: Duration = Duration::from_secs(1);

/// A fault of a running node for which replicas are rebuilt, once it has lasted long enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    Impaired(NodeId),
    Offline(NodeId, PartitionId),
}

#[derive(Clone, Copy, Debug)]
struct Record {
    total: Duration,
    seen_at: Instant,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct FaultTimes {
    sampled_at: Option<Instant>,
    records: BTreeMap<Fault, Record>,
}

impl FaultTimes {
    pub(super) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.sampled_at.is_none_or(|at| now - at >= SAMPLE_EVERY)
    }

    /// Takes one sample, which has all present faults.
    pub(crate) fn sample(&mut self, faults: impl IntoIterator<Item = Fault>, now: Instant) {
        let previous = self.sampled_at.replace(now);
        for fault in faults {
            let record = self.records.entry(fault);
            let record = record.or_insert(Record { total: Duration::ZERO, seen_at: now });
            if previous == Some(record.seen_at) {
                record.total += now - record.seen_at;
            }
            record.seen_at = now;
        }
        self.records.retain(|_, record| now - record.seen_at < STABLE_AFTER);
    }

    pub(crate) fn total(&self, fault: Fault) -> Duration {
        self.records.get(&fault).map_or(Duration::ZERO, |record| record.total)
    }
}

/// Returns the replicas that are missing or stopped, or cannot be opened. A halted replica is left
/// to the operator.
pub(crate) fn offline_replicas(view: &View) -> impl Iterator<Item = (NodeId, PartitionId)> {
    view.failed_copies()
        .filter(|(.., fault)| !fault.may_promise() && *fault != ReplicaFault::Halted)
        .map(|(node, partition, _)| (node, partition))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_adds_up_across_a_short_return_and_is_forgotten_after_a_long_one() {
        let fault = Fault::Impaired(NodeId::of(1));
        let began = Instant::now();
        let at = |seconds| began + Duration::from_secs(seconds);
        let mut times = FaultTimes::default();

        for second in [0, 60] {
            times.sample([fault], at(second));
            times.sample([fault], at(second + 5));
            times.sample([], at(second + 6));
        }

        assert_eq!(times.total(fault), Duration::from_secs(10));
        times.sample([], at(65) + STABLE_AFTER);
        assert!(times.is_empty());
    }
}
