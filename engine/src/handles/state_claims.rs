//! Ensures that at most one task writes a partition's keyed state, and lets that task finish
//! before its epoch is revoked.

use std::collections::HashMap;
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use palisade_engine_format::id::PartitionId;
use palisade_engine_io::runtime::Runtime;
use tokio::sync::{Notify, OwnedMutexGuard};

/// How long a revocation waits for the task. After that, the next owner may find the state as a
/// failure would have left it.
const HANDOVER_WAIT: Duration = Duration::from_millis(500);

/// Tells whether a task still accepts requests.
pub(crate) type IsOpen = Box<dyn Fn() -> bool + Send>;

/// The last task that has claimed each partition.
#[derive(Default)]
pub(super) struct StateClaims(Mutex<HashMap<PartitionId, Claimant>>);

struct Claimant {
    is_open: IsOpen,
    /// Held until the task has ended, which can be after it has stopped accepting requests.
    running: Arc<tokio::sync::Mutex<()>>,
    handover: Arc<Notify>,
}

/// The right to write a partition's state.
pub(crate) struct StateClaim {
    _running: OwnedMutexGuard<()>,
    /// Asks the task to write what the next owner needs, and to end.
    pub(crate) handover: Arc<Notify>,
}

/// A task that is open, and has not been asked to hand over yet.
pub(super) struct Handover {
    running: Arc<tokio::sync::Mutex<()>>,
    request: Arc<Notify>,
}

impl Handover {
    /// Ends the task. No other task starts while the result is held.
    pub(super) async fn run(self, runtime: Rc<dyn Runtime>) -> Option<OwnedMutexGuard<()>> {
        self.request.notify_one();
        tokio::select! {
            biased;
            ended = self.running.lock_owned() => Some(ended),
            () = runtime.sleep(HANDOVER_WAIT) => None,
        }
    }
}

impl StateClaims {
    /// Returns `None` if another task is open, and waits for one that is ending.
    pub(super) async fn claim(&self, id: PartitionId, is_open: IsOpen) -> Option<StateClaim> {
        let handover = Arc::<Notify>::default();
        let running = {
            let mut claims = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            if claims.len() == claims.capacity() {
                claims.retain(|_, claimant| Arc::strong_count(&claimant.running) > 1);
            }
            let running = match claims.get(&id) {
                Some(last) if (last.is_open)() => return None,
                last => last.map(|last| last.running.clone()).unwrap_or_default(),
            };
            claims.insert(
                id,
                Claimant { is_open, running: running.clone(), handover: handover.clone() },
            );
            running
        };
        Some(StateClaim { _running: running.lock_owned().await, handover })
    }

    /// Returns `None` unless the partition has an open task.
    pub(super) fn handover(&self, id: &PartitionId) -> Option<Handover> {
        let claims = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let open = claims.get(id).filter(|claimant| (claimant.is_open)())?;
        Some(Handover { running: open.running.clone(), request: open.handover.clone() })
    }
}

impl std::fmt::Debug for StateClaims {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateClaims").finish_non_exhaustive()
    }
}
