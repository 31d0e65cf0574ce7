//! Accounts for preallocated disk space that holds no records yet: the rest of active segments, and
//! next segments. The watchdog updates the totals periodically.

use std::rc::Rc;

use crate::io::disk::Disk;
use crate::partition::log::{LogContext, PartitionLog};

impl<D: Disk> LogContext<D> {
    /// Sums and publishes the preallocated bytes of the shard's partitions.
    pub(crate) fn publish_preallocated<'a>(
        &self,
        logs: impl Iterator<Item = &'a Rc<PartitionLog<D>>>,
    ) {
        let (mut active_bytes, mut next_bytes) = (0, self.store.allocator.bytes_in_flight());
        for log in logs {
            let state = log.state.borrow();
            let unfilled = state.store.segments.active().map(|active| {
                active.writer.file_bytes().saturating_sub(active.writer.point().position.0)
            });
            let next = state.store.segments.next().map(|next| next.checkpoint_entry.file_bytes);
            active_bytes += unfilled.unwrap_or(0);
            next_bytes += next.unwrap_or(0);
            log.status().set_preallocated(unfilled.unwrap_or(0) + next.unwrap_or(0));
        }
        self.counters.unfilled_bytes.set(active_bytes);
        self.counters.next_segment_bytes.set(next_bytes);
    }
}
