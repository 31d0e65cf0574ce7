//! The retention limits that the coordinator has committed. They are never stored, because they may
//! change while the node is down.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use palisade_engine_format::id::PartitionId;
use palisade_engine_store::RetentionLimits;

type Limits = HashMap<PartitionId, RetentionLimits>;

/// Shared by the coordinator's threads and every shard. It holds `None` unless the coordinator
/// confirms limits.
#[derive(Debug, Default)]
pub(crate) struct CommittedRetention(Mutex<Option<Limits>>);

impl CommittedRetention {
    /// Makes retention depend on confirmed limits from now on.
    pub(crate) fn require(&self) {
        self.lock().get_or_insert_default();
    }

    pub(crate) fn set(&self, partition: PartitionId, limits: RetentionLimits) {
        let mut committed = self.lock();
        let all = committed.get_or_insert_default();
        if limits.is_limited() {
            all.insert(partition, limits)
        } else {
            all.remove(&partition)
        };
    }

    /// Returns a partition's limits, or `None` if its stored ones need no confirmation.
    pub(crate) fn limits_of(&self, partition: &PartitionId) -> Option<RetentionLimits> {
        Some(self.lock().as_ref()?.get(partition).copied().unwrap_or_default())
    }

    pub(crate) fn is_required(&self) -> bool {
        self.lock().is_some()
    }

    fn lock(&self) -> MutexGuard<'_, Option<Limits>> {
        // Every change under the lock is a single step, so a poisoned lock is harmless.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
