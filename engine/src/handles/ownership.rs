//! Events for gaining and losing the ownership of partitions.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use palisade_engine_format::id::{Epoch, PartitionId};

use super::{Engine, Partition};
use crate::partition::OwnershipInbox;

/// A change in the partitions that this node serves as their owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OwnershipEvent {
    /// The node accepts appends for the partition, and can read all that earlier owners committed.
    Gained {
        /// The partition; see [`handle`](Self::handle).
        partition: PartitionId,
        /// The epoch in which the node owns it.
        epoch: Epoch,
    },
    /// The epoch has ended. Discard the state that you built from the partition.
    Lost {
        /// The partition.
        partition: PartitionId,
        /// The epoch of the matching [`Gained`](Self::Gained).
        epoch: Epoch,
    },
}

impl OwnershipEvent {
    /// After `Gained`, returns a handle that is [bound](Partition::in_epoch) to the epoch. Serve
    /// the partition through it. Returns `None` after `Lost`, or if the partition was deleted.
    #[must_use]
    pub fn handle(&self, engine: &Engine) -> Option<Partition> {
        let OwnershipEvent::Gained { partition, epoch } = self else { return None };
        Some(engine.partition(partition)?.in_epoch(*epoch))
    }
}

/// One subscription to [`OwnershipEvent`]s, from [`Engine::ownership_events`].
///
/// For each partition, `Gained` and `Lost` alternate. A subscriber that falls behind skips the
/// epochs that began and ended meanwhile. An event is only a notice: the engine fences the
/// calls of a bound handle at once, whether or not the event has been received.
#[derive(Debug)]
pub struct OwnershipEvents {
    inbox: Arc<OwnershipInbox>,
    gained: HashMap<PartitionId, Epoch>,
    ready: VecDeque<OwnershipEvent>,
}

impl Engine {
    /// Subscribes to changes of ownership. The first events report the partitions that are already
    /// owned. There can be any number of subscribers, and none keeps the engine open.
    #[must_use]
    pub fn ownership_events(&self) -> OwnershipEvents {
        let served = || {
            self.shared.catalog(|catalog| {
                let records = catalog.records();
                records.filter_map(|it| Some((it.id, Some(it.status.served()?)))).collect()
            })
        };
        let inbox = self.shared.gate.ownership.subscribe(served);
        OwnershipEvents { inbox, gained: HashMap::new(), ready: VecDeque::new() }
    }
}

impl OwnershipEvents {
    /// Waits for the next event. Returns `None` once the engine has closed. This is cancel safe.
    pub async fn next(&mut self) -> Option<OwnershipEvent> {
        while self.ready.is_empty() {
            for (partition, served) in self.inbox.take().await? {
                if self.gained.get(&partition) == served.as_ref() {
                    continue;
                }
                if let Some(epoch) = self.gained.remove(&partition) {
                    self.ready.push_back(OwnershipEvent::Lost { partition, epoch });
                }
                if let Some(epoch) = served {
                    self.gained.insert(partition, epoch);
                    self.ready.push_back(OwnershipEvent::Gained { partition, epoch });
                }
            }
        }
        self.ready.pop_front()
    }
}
