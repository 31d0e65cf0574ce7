//! The retention limits that the coordinator has committed, and when it last confirmed them. They
//! are never stored, because they may change while the node is down.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::id::PartitionId;
use crate::partition::lifecycle::retention::RetentionLimits;

/// Shared by the coordinator's threads and every shard.
#[derive(Debug, Default)]
pub(crate) struct CommittedRetention(Mutex<Option<Committed>>);

/// Exists only if the coordinator confirms limits.
#[derive(Debug, Default)]
struct Committed {
    limits: BTreeMap<PartitionId, RetentionLimits>,
    /// When the last lease that took effect was requested, on CLOCK_BOOTTIME.
    confirmed_at: Duration,
}

impl CommittedRetention {
    /// Makes retention depend on confirmed limits from now on.
    pub(crate) fn require(&self) {
        self.lock().get_or_insert_default();
    }

    pub(crate) fn set(&self, partition: PartitionId, limits: RetentionLimits) {
        let mut committed = self.lock();
        let all = &mut committed.get_or_insert_default().limits;
        match limits.is_limited() {
            true => all.insert(partition, limits),
            false => all.remove(&partition),
        };
    }

    /// Records that the limits include every change that was committed before `at`.
    pub(crate) fn confirm(&self, at: Duration) {
        if let Some(committed) = &mut *self.lock() {
            committed.confirmed_at = at;
        }
    }

    /// Returns a partition's limits, or `None` if its stored ones need no confirmation.
    pub(crate) fn limits_of(&self, partition: &PartitionId) -> Option<RetentionLimits> {
        Some(self.lock().as_ref()?.limits.get(partition).copied().unwrap_or_default())
    }

    pub(crate) fn is_confirmed_after(&self, since: Duration) -> bool {
        self.lock().as_ref().is_none_or(|committed| committed.confirmed_at > since)
    }

    fn lock(&self) -> MutexGuard<'_, Option<Committed>> {
        // Every change under the lock is a single step, so a poisoned lock is harmless.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
