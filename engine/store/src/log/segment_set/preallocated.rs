//! Accounts for preallocated disk space that holds no records yet: the rest of active segments, and
//! next segments. The watchdog updates the share of each partition that has changed.

use std::path::Path;
use std::sync::Arc;

use palisade_engine_io::disk::{Disk, DiskSpace};

use super::allocator::Preallocated;
use crate::error::ReadError;
use crate::log::StoredLog;
use crate::log::state::StoredState;
use crate::parts::files::disk_account::Reserve;
use crate::store::Store;

impl StoredLog {
    /// Updates the partition's share of the shard's preallocated bytes, and returns it.
    pub(crate) fn update_preallocated(&self) -> u64 {
        let share = preallocated_of(&self.state.borrow());
        self.count_preallocated(share);
        share.active_bytes + share.next_bytes
    }

    /// Measures the disk that the next records go to. The partition's preallocated bytes and the
    /// shard's recycled files count as available, and the additional reserve for packs does not.
    pub async fn usable_space(&self) -> Result<(Arc<Path>, DiskSpace), ReadError> {
        let measured = self.store.env.disk.space(self.space_path()).await;
        if self.lifecycle.is_closed() {
            return Err(ReadError::Closed);
        }
        let mut space = measured.map_err(|error| ReadError::Disk(Arc::new(error)))?;
        let own = preallocated_of(&self.state.borrow());
        let held_bytes =
            own.active_bytes + own.next_bytes + self.store.env.counters.recycled_bytes.get();
        let kept_bytes = self.disk_reserve().bytes(space) - Reserve::Checkpoints.bytes(space);
        space.available_bytes =
            space.available_bytes.saturating_add(held_bytes).saturating_sub(kept_bytes);
        Ok((self.space_path().into(), space))
    }

    /// Removes the partition's share from the shard's total.
    pub(crate) fn forget_preallocated(&self) {
        self.count_preallocated(Preallocated::default());
    }

    fn count_preallocated(&self, share: Preallocated) {
        self.store.allocator.replace_share(self.files.preallocated.replace(share), share);
    }
}

fn preallocated_of(state: &StoredState) -> Preallocated {
    let segments = &state.segments;
    let active_bytes = segments.active().map_or(0, |active| {
        active.writer.file_bytes().saturating_sub(active.writer.point().position.0)
    });
    let next_bytes = segments.next().map_or(0, |next| next.checkpoint_entry.file_bytes);
    Preallocated { active_bytes, next_bytes }
}

impl Store {
    /// Publishes the preallocated bytes of the shard.
    pub fn publish_preallocated(&self) {
        let total = self.allocator.preallocated();
        self.env.counters.unfilled_bytes.set(total.active_bytes);
        self.env.counters.next_segment_bytes.set(total.next_bytes);
    }
}
