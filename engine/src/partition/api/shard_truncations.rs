//! Tells subscriptions which of a shard's partitions have had committed records truncated. One
//! watch serves any number of partitions, and costs nothing for each.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use palisade_engine_format::id::{Offset, PartitionId};

/// The lowest offset that each partition was truncated to.
type Truncated = HashMap<PartitionId, Offset>;

#[derive(Debug, Default)]
pub(crate) struct ShardTruncations(Mutex<Vec<Weak<Mutex<Truncated>>>>);

#[derive(Debug)]
pub(crate) struct ShardTruncationWatch(Arc<Mutex<Truncated>>);

impl ShardTruncations {
    /// Creates a watch that sees every later truncation.
    pub(crate) fn watch(&self) -> ShardTruncationWatch {
        let truncated = Arc::default();
        let mut watches = lock(&self.0);
        if watches.len() == watches.capacity() {
            watches.retain(|watch| watch.strong_count() > 0);
        }
        watches.push(Arc::downgrade(&truncated));
        ShardTruncationWatch(truncated)
    }

    /// Records a truncation. The shard calls this before it admits another record at or above `to`.
    pub(crate) fn note(&self, partition: PartitionId, to: Offset) {
        for watch in lock(&self.0).iter().filter_map(Weak::upgrade) {
            lock(&watch)
                .entry(partition)
                .and_modify(|lowest| *lowest = to.min(*lowest))
                .or_insert(to);
        }
    }
}

impl ShardTruncationWatch {
    /// Returns the truncations since the last call, if there were any.
    pub(crate) fn take(&self) -> Option<Truncated> {
        let mut truncated = lock(&self.0);
        (!truncated.is_empty()).then(|| std::mem::take(&mut *truncated))
    }
}

/// Every change leaves the value consistent, so a poisoned lock is harmless.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
