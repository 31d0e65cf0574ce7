//! Starts, in the background, the replicas that crash recovery left without an active segment.
//!
//! Otherwise the next failover would activate thousands of epochs at once, and each would have to
//! wait for a new segment. Source: `docs/design/crash-recovery.md`.

use std::rc::{Rc, Weak};
use std::time::Duration;

use futures_util::stream;
use futures_util::stream::StreamExt;

use crate::io::disk::Disk;
use crate::partition::log::{LogContext, PartitionLog};

/// The number of replicas that start concurrently: enough to share fsyncs.
const STARTED_AT_ONCE: usize = 64;
/// The polling interval while the shard is busy with appends.
const BUSY_PAUSE: Duration = Duration::from_millis(20);
/// After this many pauses a replica starts despite appends, which may never stop.
const BUSY_PAUSES_MAX: u32 = 50;
/// The fraction (1/n) of the free disk space that these segments may use, across all shards.
const FREE_SPACE_SHARE: u64 = 8;

impl<D: Disk> LogContext<D> {
    /// Runs once after the shard has opened. A standalone log instead starts with its first append,
    /// because no failover waits for it.
    pub(crate) fn start_recovered_in_background(self: &Rc<Self>, shards: usize) {
        if self.is_standalone() {
            return;
        }
        let logs = self.members.all();
        let waiting: Vec<_> = logs.iter().filter(|log| log.lacks_segment()).collect();
        let bytes: u64 = waiting.iter().map(|log| log.plan_segment().planned_bytes).sum();
        let waiting: Vec<Weak<_>> = waiting.into_iter().map(Rc::downgrade).collect();
        if waiting.is_empty() {
            return;
        }
        let context = self.clone();
        self.runtime.spawn(Box::pin(async move {
            let space = context.disk.space(&context.directory).await;
            if space.is_ok_and(|space| {
                space.available_bytes / FREE_SPACE_SHARE / shards as u64 >= bytes
            }) {
                let begin = |log| context.start_when_idle(log);
                stream::iter(waiting).for_each_concurrent(STARTED_AT_ONCE, begin).await;
            }
        }));
    }

    async fn start_when_idle(&self, log: Weak<PartitionLog<D>>) {
        let mut pauses = 0;
        let is_appending = |pauses| self.load.appends.get() > 0 && pauses < BUSY_PAUSES_MAX;
        while !self.is_closing() && is_appending(pauses) {
            self.runtime.sleep(BUSY_PAUSE).await;
            pauses += 1;
        }
        if let Some(log) = log.upgrade().filter(|log| !self.is_closing() && log.claim_start()) {
            log.start_claimed().await;
        }
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Returns whether the log has closed segments but no active one. A log with a row starts
    /// packed, which needs no file.
    fn lacks_segment(&self) -> bool {
        let state = self.state.borrow();
        state.lifecycle.is_idle()
            && !self.files.is_in_table()
            && state.store.segments.active().is_none()
            && !state.store.segments.closed().is_empty()
    }
}
