//! Removes files that nothing names any more one after the other in the background: a file system may take a tenth of a second
//! for a long one. Not before the shard is open: a device that discards their blocks holds up all else meanwhile.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::path::PathBuf;

use tokio::sync::Notify;

use crate::io::disk::{Disk, DiskError};
use crate::partition::context::LogContext;

/// Free room on the disk from which on nobody needs at once what such files take.
const ROOM_BYTES_MIN: u64 = 1 << 30;

/// The files of a shard that wait to be removed.
#[derive(Debug, Default)]
pub(crate) struct Clearing {
    waiting: RefCell<VecDeque<PathBuf>>,
    is_under_way: Cell<bool>,
    done: Notify,
}

impl<D: Disk> LogContext<D> {
    /// Removes a file that no checkpoint names: now where the disk is short of room, else soon. What is left when the process
    /// ends is removed by the next open.
    pub(crate) async fn clear(&self, path: PathBuf) -> Result<(), DiskError> {
        if self.disk.space(&path).await?.available_bytes < ROOM_BYTES_MIN {
            return self.disk.remove(&path).await;
        }
        self.clearing.waiting.borrow_mut().push_back(path);
        self.clear_if_due();
        Ok(())
    }

    pub(crate) fn clear_if_due(&self) {
        let clearing = self.clearing.clone();
        let is_due = self.has_opened() && !clearing.waiting.borrow().is_empty();
        if !is_due || clearing.is_under_way.replace(true) {
            return;
        }
        let disk = self.disk.clone();
        self.runtime.spawn(Box::pin(async move {
            loop {
                let next = clearing.waiting.borrow_mut().pop_front();
                let Some(path) = next else { break };
                match disk.remove(&path).await {
                    // Gone with its partition.
                    Err(error) if !error.is_missing() => {
                        tracing::warn!(%error, "a file that nothing names is left to the next open");
                    }
                    _ => {}
                }
            }
            clearing.is_under_way.set(false);
            clearing.done.notify_waiters();
        }));
    }

    /// Waits until nothing is left to remove.
    pub(crate) async fn all_cleared(&self) {
        while self.clearing.is_under_way.get() {
            let done = self.clearing.done.notified();
            if self.clearing.is_under_way.get() {
                done.await;
            }
        }
    }
}
