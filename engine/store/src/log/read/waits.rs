//! Lets a read wait for the memory or the file descriptor that it lacks.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select};
use palisade_engine_io::disk::Disk;

use crate::limits::LIMIT_RETRY_AFTER;
use crate::parts::files::resource_wait::DESCRIPTOR_RETRY_AFTER;
use crate::store::Store;

/// How long a read waits for memory. Other readers may keep theirs indefinitely.
const MEMORY_WAIT_MAX: Duration = Duration::from_millis(500);

impl Store {
    /// Waits until the arena has `bytes` for a read. Returns `false` if that takes too long.
    pub(crate) async fn wait_for_read_memory(&self, bytes: usize) -> bool {
        if !self.env.disk.arena().could_lend(bytes) {
            return false;
        }
        // The caches give their memory back only when something needs it.
        if self.memory.allocate(bytes).is_some() {
            return true;
        }
        self.defragment_arena();
        let memory = pin!(self.memory.wait_for_memory(bytes));
        matches!(select(memory, self.env.runtime.sleep(MEMORY_WAIT_MAX)).await, Either::Left(_))
    }

    /// Waits until a read that was `Busy` with `retry_after` is worth repeating.
    pub async fn wait_to_read_again(&self, retry_after: Duration) {
        if retry_after == DESCRIPTOR_RETRY_AFTER {
            self.env.wait_for_descriptor().await;
        } else {
            // The read has lost a race with a change, or has already waited for memory.
            self.env.runtime.sleep(LIMIT_RETRY_AFTER).await;
        }
    }
}
