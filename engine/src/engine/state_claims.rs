//! Ensures that at most one task writes a partition's keyed state.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::OwnedMutexGuard;

use crate::id::PartitionId;

/// Tells whether a task still accepts requests.
pub(crate) type IsOpen = Box<dyn Fn() -> bool + Send>;

/// The last task that has claimed each partition.
#[derive(Default)]
pub(super) struct StateClaims(Mutex<HashMap<PartitionId, Claimant>>);

struct Claimant {
    is_open: IsOpen,
    /// Held until the task has ended, which can be after it has stopped accepting requests.
    running: Arc<tokio::sync::Mutex<()>>,
}

impl StateClaims {
    /// Returns `None` if another task is open, and waits for one that is ending.
    pub(super) async fn claim(
        &self,
        id: PartitionId,
        is_open: IsOpen,
    ) -> Option<OwnedMutexGuard<()>> {
        let running = {
            let mut claims = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            if claims.len() == claims.capacity() {
                claims.retain(|_, claimant| Arc::strong_count(&claimant.running) > 1);
            }
            let running = match claims.get(&id) {
                Some(last) if (last.is_open)() => return None,
                last => last.map(|last| last.running.clone()).unwrap_or_default(),
            };
            claims.insert(id, Claimant { is_open, running: running.clone() });
            running
        };
        Some(running.lock_owned().await)
    }
}

impl std::fmt::Debug for StateClaims {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateClaims").finish_non_exhaustive()
    }
}
