//! Tells any number of subscribers which partitions this node serves as their owner.
//!
//! A subscriber keeps only the latest state of each partition, so a slow one neither blocks a shard
//! nor grows beyond one entry per partition.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use palisade_engine_format::id::{Epoch, PartitionId};
use tokio::sync::Notify;

/// The subscribers of one engine.
#[derive(Debug, Default)]
pub(crate) struct OwnershipFeed(Mutex<Subscribers>);

#[derive(Debug, Default)]
struct Subscribers {
    inboxes: Vec<Weak<OwnershipInbox>>,
    is_closed: bool,
}

/// The changes that one subscriber has not taken yet.
#[derive(Debug, Default)]
pub(crate) struct OwnershipInbox {
    changes: Mutex<Changes>,
    posted: Notify,
}

#[derive(Debug, Default)]
struct Changes {
    served: BTreeMap<PartitionId, Option<Epoch>>,
    is_closed: bool,
}

impl OwnershipFeed {
    /// Adds a subscriber, which starts with the partitions that `served` lists. No change can
    /// overtake that list.
    pub(crate) fn subscribe(
        &self,
        served: impl FnOnce() -> BTreeMap<PartitionId, Option<Epoch>>,
    ) -> Arc<OwnershipInbox> {
        let mut subscribers = lock(&self.0);
        let changes = Mutex::new(Changes { served: served(), is_closed: subscribers.is_closed });
        let inbox = Arc::new(OwnershipInbox { changes, posted: Notify::new() });
        subscribers.inboxes.retain(|inbox| inbox.strong_count() > 0);
        subscribers.inboxes.push(Arc::downgrade(&inbox));
        inbox
    }

    /// Reports the epoch in which `partition` is served now.
    pub(crate) fn post(&self, partition: PartitionId, epoch: Option<Epoch>) {
        for inbox in lock(&self.0).inboxes.iter().filter_map(Weak::upgrade) {
            lock(&inbox.changes).served.insert(partition, epoch);
            inbox.posted.notify_one();
        }
    }

    pub(crate) fn close(&self) {
        let mut subscribers = lock(&self.0);
        subscribers.is_closed = true;
        for inbox in subscribers.inboxes.iter().filter_map(Weak::upgrade) {
            lock(&inbox.changes).is_closed = true;
            inbox.posted.notify_one();
        }
    }
}

impl OwnershipInbox {
    /// Waits for changes and takes them all. Returns `None` once the engine has closed.
    pub(crate) async fn take(&self) -> Option<BTreeMap<PartitionId, Option<Epoch>>> {
        loop {
            {
                let mut changes = lock(&self.changes);
                if !changes.served.is_empty() {
                    return Some(std::mem::take(&mut changes.served));
                }
                if changes.is_closed {
                    return None;
                }
            }
            self.posted.notified().await;
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Every update leaves the value consistent, so a poisoned lock is harmless.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
