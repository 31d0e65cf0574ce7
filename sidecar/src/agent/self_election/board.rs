//! What the probes of owners have shown, as the rest of the node reads it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use palisade_engine::id::{Epoch, PartitionId, StreamName};
use tokio::sync::watch;

/// The state of the `self-elect` partitions after one round of probes.
#[derive(Debug, Default)]
pub(crate) struct Owners {
    /// The partitions whose owner serves them, or has not answered yet.
    pub(super) served: BTreeSet<PartitionId>,
    /// The self-elected epochs in which other nodes serve, by stream.
    pub(crate) successors: BTreeMap<StreamName, Vec<(PartitionId, Epoch)>>,
    /// The self-elected epochs in which this node serves.
    pub(crate) successions: Vec<(PartitionId, Epoch)>,
}

#[derive(Debug, Default)]
pub(crate) struct OwnerBoard {
    /// `None` while the node probes no owners.
    latest: watch::Sender<Option<Arc<Owners>>>,
    is_asked: AtomicBool,
}

impl OwnerBoard {
    pub(crate) fn latest(&self) -> Arc<Owners> {
        self.latest.borrow().clone().unwrap_or_default()
    }

    pub(super) fn publish(&self, owners: Option<Owners>) {
        self.latest.send_replace(owners.map(Arc::new));
    }

    /// Returns whether a successor has asked since the last call.
    pub(super) fn take_asked(&self) -> bool {
        self.is_asked.swap(false, Ordering::Relaxed)
    }

    /// Returns for each partition whether this node consents to an election. The successor has
    /// usually missed the owner only a moment earlier, so an objection waits for `next_round`.
    ///
    /// A node that still reaches the majority probes no owners until it is asked.
    pub(crate) async fn consents(
        &self,
        partitions: &[PartitionId],
        next_round: impl Future<Output = ()>,
    ) -> Vec<bool> {
        self.is_asked.store(true, Ordering::Relaxed);
        let consents = |owners: &Option<Arc<Owners>>, id| {
            owners.as_ref().is_some_and(|owners| !owners.served.contains(id))
        };
        let mut latest = self.latest.subscribe();
        tokio::select! {
            biased;
            _ = latest.wait_for(|owners| partitions.iter().all(|id| consents(owners, id))) => {}
            () = next_round => {}
        }
        let owners = self.latest.borrow().clone();
        partitions.iter().map(|id| consents(&owners, id)).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use palisade_engine::id::{PartitionIndex, StreamId};

    use super::*;

    #[tokio::test]
    async fn node_objects_until_it_has_probed_and_while_the_owner_serves() {
        let ids =
            [0, 1].map(|index| PartitionId { stream: StreamId(1), index: PartitionIndex(index) });
        let board = OwnerBoard::default();
        assert_eq!(board.consents(&ids, ready(())).await, [false, false]);
        assert!(board.take_asked());

        board.publish(Some(Owners { served: [ids[0]].into(), ..Owners::default() }));

        assert_eq!(board.consents(&ids, ready(())).await, [false, true]);
    }
}
