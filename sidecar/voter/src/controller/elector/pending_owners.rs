//! The owners that were recorded and have not yet reported that they serve, with their timeouts.

use std::collections::BTreeMap;
use std::time::Duration;

use palisade_engine::Epoch;
use palisade_engine::id::NodeId;
use palisade_sidecar_metadata::state::PartitionId;

use crate::controller::clock_reading::Reading;

/// The upper bound of the time that a new owner gets to start serving.
const START_TIMEOUT_MAX: Duration = Duration::from_secs(600);

/// An owner gets up to this many timeouts while its node keeps starting other partitions. A node
/// needs longer than one for 100,000, and replacing owners would only lengthen its queue.
const BUSY_TIMEOUTS_MAX: u32 = 8;

#[derive(Clone, Copy, Debug)]
struct PendingOwner {
    epoch: Epoch,
    since: Reading,
    /// The number of earlier owners in a row that did not start serving.
    tries: u32,
}

/// The pending owner of each partition.
#[derive(Debug, Default)]
pub(super) struct PendingOwners {
    owners: BTreeMap<PartitionId, PendingOwner>,
    /// When each node last started to serve a partition. `None` means since the last pass.
    progress: BTreeMap<NodeId, Option<Reading>>,
}

impl PendingOwners {
    /// Starts the timeout of the owner of `epoch`.
    pub(super) fn insert(&mut self, id: PartitionId, epoch: Epoch, now: Reading) {
        let tries = self
            .owners
            .get(&id)
            .map_or(0, |before| before.tries + u32::from(before.epoch.term() != epoch.term()));
        self.owners.insert(id, PendingOwner { epoch, since: now, tries });
    }

    pub(super) fn contains(&self, id: &PartitionId) -> bool {
        self.owners.contains_key(id)
    }

    /// Records that the owner of `epoch` serves.
    pub(super) fn note_ready(&mut self, id: PartitionId, epoch: Epoch) {
        if self.owners.get(&id).is_some_and(|pending| pending.epoch <= epoch) {
            self.owners.remove(&id);
            self.progress.extend(epoch.node().map(|node| (node, None)));
        }
    }

    /// Keeps the owners for which `keep` is true.
    pub(super) fn retain(&mut self, mut keep: impl FnMut(PartitionId, Epoch) -> bool) {
        self.owners.retain(|id, pending| keep(*id, pending.epoch));
    }

    /// Returns the owners whose time is up, each with its timeout. The first owner's is `first`.
    pub(super) fn overdue(
        &mut self,
        now: Reading,
        first: Duration,
    ) -> Vec<(PartitionId, Epoch, Duration)> {
        self.progress.values_mut().for_each(|last| _ = last.get_or_insert(now));
        let overdue = self.owners.iter().filter_map(|(id, pending)| {
            let timeout = (first * 2u32.saturating_pow(pending.tries)).min(START_TIMEOUT_MAX);
            let last = pending.epoch.node().and_then(|node| *self.progress.get(&node)?);
            let is_busy = last.is_some_and(|last| now.since(last) <= first / 2);
            let allowed = if is_busy { timeout.max(first * BUSY_TIMEOUTS_MAX) } else { timeout };
            (now.since(pending.since) > allowed).then_some((*id, pending.epoch, timeout))
        });
        overdue.collect()
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(8);

    /// Node 1 has 100 pending partitions, and starts one a second for `busy_seconds`. Returns the
    /// second in which the last one is overdue.
    fn overdue_after(busy_seconds: u32) -> u32 {
        let id = |index| PartitionId { stream: Uuid::nil(), index };
        let epoch = Epoch::named(1, NodeId::of(1));
        let at = |seconds| Reading::at(Duration::from_secs(u64::from(seconds)));
        let mut owners = PendingOwners::default();
        (0..100).for_each(|index| owners.insert(id(index), epoch, at(0)));
        let is_overdue = |second: &u32| {
            if *second < busy_seconds {
                owners.note_ready(id(*second), epoch);
            }
            owners.overdue(at(*second), TIMEOUT).iter().any(|(found, ..)| *found == id(99))
        };
        (0..100).find(is_overdue).expect("the time runs out")
    }

    #[test]
    fn owner_gets_more_time_only_while_its_node_makes_progress() {
        assert_eq!(overdue_after(0), 9);
        assert_eq!(overdue_after(1), 9);
        assert_eq!(overdue_after(20), 24);
        assert_eq!(overdue_after(90), 65);
    }
}
