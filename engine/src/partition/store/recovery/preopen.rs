//! Has the copies that a crash left without a segment to write begin theirs before anybody waits for that.
//!
//! When the node of their owners fails next, thousands take up epochs at once, and none is served before it has a segment (ADR-0034).

use std::rc::{Rc, Weak};
use std::time::Duration;

use futures_util::stream;
use futures_util::stream::StreamExt;

use crate::io::disk::Disk;
use crate::partition::log::{LogContext, PartitionLog};

/// Copies that begin at a time: enough to share syncs.
const BEGUN_AT_A_TIME: usize = 64;
/// How long each waits, again and again, while records are appended or epochs begin.
const REST: Duration = Duration::from_millis(20);
/// After so many rests it begins all the same: there may always be some.
const RESTS_MAX: u32 = 50;
/// The part of the room left that the segments of all shards may take at most.
const ROOM_SHARE: u64 = 8;

impl<D: Disk> LogContext<D> {
    /// Does so once, after an open. A log without copies elsewhere begins with its first append: nobody else waits for it.
    pub(crate) fn begin_segments_in_background(self: &Rc<Self>, shards: usize) {
        if self.is_standalone() {
            return;
        }
        let logs = self.members.all();
        let waiting: Vec<_> = logs.iter().filter(|log| log.lacks_segment()).collect();
        let bytes: u64 = waiting.iter().map(|log| log.wanted_segment().due_bytes).sum();
        let waiting: Vec<Weak<_>> = waiting.into_iter().map(Rc::downgrade).collect();
        if waiting.is_empty() {
            return;
        }
        let context = self.clone();
        self.runtime.spawn(Box::pin(async move {
            let space = context.disk.space(&context.directory).await;
            if space.is_ok_and(|space| space.available_bytes / ROOM_SHARE / shards as u64 >= bytes)
            {
                let begin = |log| context.begin_when_quiet(log);
                stream::iter(waiting).for_each_concurrent(BEGUN_AT_A_TIME, begin).await;
            }
        }));
    }

    async fn begin_when_quiet(&self, log: Weak<PartitionLog<D>>) {
        let mut rests = 0;
        let is_appending = |rests| self.load.appends.get() > 0 && rests < RESTS_MAX;
        while !self.is_closing() && (self.store.ledgers.is_busy() || is_appending(rests)) {
            self.runtime.sleep(REST).await;
            rests += 1;
        }
        if let Some(log) = log.upgrade().filter(|log| !self.is_closing() && log.claim_start()) {
            log.start_claimed().await;
        }
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Tells whether it has records and no segment for the next ones.
    fn lacks_segment(&self) -> bool {
        let state = self.state.borrow();
        state.lifecycle.is_idle()
            && state.store.segments.active().is_none()
            && !state.store.segments.closed().is_empty()
    }
}
