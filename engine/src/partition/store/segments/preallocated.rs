//! Accounts for preallocated disk space that holds no records yet: the rest of active segments, and
//! next segments. The watchdog updates the share of each partition that has changed.

use super::allocator::Preallocated;
use crate::io::disk::Disk;
use crate::partition::log::{LogContext, LogState, PartitionLog};

impl<D: Disk> PartitionLog<D> {
    /// Publishes the partition's preallocated bytes, and updates its share of the shard's total.
    pub(crate) fn publish_preallocated(&self, state: &LogState<D>) {
        let segments = &state.store.segments;
        let active_bytes = segments.active().map_or(0, |active| {
            active.writer.file_bytes().saturating_sub(active.writer.point().position.0)
        });
        let next_bytes = segments.next().map_or(0, |next| next.checkpoint_entry.file_bytes);
        self.status.set_preallocated(active_bytes + next_bytes);
        self.count_preallocated(Preallocated { active_bytes, next_bytes });
    }

    /// Removes the partition's share from the shard's total.
    pub(crate) fn forget_preallocated(&self) {
        self.count_preallocated(Preallocated::default());
    }

    fn count_preallocated(&self, share: Preallocated) {
        self.context.store.allocator.replace_share(self.files.preallocated.replace(share), share);
    }
}

impl<D: Disk> LogContext<D> {
    /// Publishes the preallocated bytes of the shard.
    pub(crate) fn publish_preallocated(&self) {
        let total = self.store.allocator.preallocated();
        self.counters.unfilled_bytes.set(total.active_bytes);
        self.counters.next_segment_bytes.set(total.next_bytes);
    }
}
