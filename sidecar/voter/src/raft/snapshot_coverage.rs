//! The last log index that a durable snapshot covers, which limits what the log may purge.
//!
//! When a snapshot arrives, openraft installs it and purges the log concurrently. A voter that
//! crashed after the purge but before the installation would have neither.

use std::sync::Arc;

use tokio::sync::watch;

/// A handle to the covered index. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct SnapshotCoverage(Arc<watch::Sender<Coverage>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Coverage {
    /// The snapshot's last index, or `None` if there is no snapshot.
    To(Option<u64>),
    /// A received snapshot could not be written, so nothing more may be purged.
    Failed,
}

impl SnapshotCoverage {
    pub(super) fn new(last: Option<u64>) -> SnapshotCoverage {
        SnapshotCoverage(Arc::new(watch::channel(Coverage::To(last)).0))
    }

    /// Records that a snapshot up to `last` is durable.
    pub(super) fn extend_to(&self, last: Option<u64>) {
        self.0.send_modify(|coverage| {
            if let Coverage::To(known) = coverage {
                *known = last.max(*known);
            }
        });
    }

    pub(super) fn fail(&self) {
        self.0.send_replace(Coverage::Failed);
    }

    /// Returns whether a durable snapshot covers `index`.
    pub(super) fn covers(&self, index: u64) -> bool {
        matches!(*self.0.borrow(), Coverage::To(last) if last >= Some(index))
    }

    /// Waits until a durable snapshot covers `index`. Returns `false` if none ever will.
    pub(super) async fn wait_until_covered(&self, index: u64) -> bool {
        let mut coverage = self.0.subscribe();
        let known = coverage.wait_for(|coverage| match coverage {
            Coverage::To(last) => *last >= Some(index),
            Coverage::Failed => true,
        });
        known.await.is_ok_and(|coverage| *coverage != Coverage::Failed)
    }
}
