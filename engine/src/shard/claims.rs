//! Per-partition locks for creating, reopening and deleting. Different partitions proceed
//! concurrently.

use std::cell::RefCell;
use std::collections::BTreeSet;

use palisade_engine_format::id::PartitionId;
use tokio::sync::Notify;

/// The partition ids that are locked.
#[derive(Debug, Default)]
pub(super) struct Claims {
    held: RefCell<BTreeSet<PartitionId>>,
    freed: Notify,
}

/// A guard that prevents other tasks from creating, reopening or deleting the partition.
#[derive(Debug)]
pub(super) struct Claim<'c> {
    claims: &'c Claims,
    id: PartitionId,
}

impl Claims {
    /// Locks `id`, waiting until it is free.
    pub(super) async fn claim(&self, id: PartitionId) -> Claim<'_> {
        loop {
            let freed = self.freed.notified();
            if self.held.borrow_mut().insert(id) {
                return Claim { claims: self, id };
            }
            freed.await;
        }
    }

    pub(super) fn count(&self) -> usize {
        self.held.borrow().len()
    }

    pub(super) fn is_held(&self, id: &PartitionId) -> bool {
        self.held.borrow().contains(id)
    }

    /// Waits until no id is locked.
    pub(super) async fn all_freed(&self) {
        loop {
            let freed = self.freed.notified();
            if self.held.borrow().is_empty() {
                return;
            }
            freed.await;
        }
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.claims.held.borrow_mut().remove(&self.id);
        self.claims.freed.notify_waiters();
    }
}
