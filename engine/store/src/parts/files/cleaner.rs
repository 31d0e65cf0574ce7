//! Deletes unreferenced files in the background, one at a time, because deleting a large file can
//! take 100 ms. Waits until the shard has opened, because a device that discards the freed blocks
//! stalls other I/O.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::path::PathBuf;
use std::rc::Rc;

use palisade_engine_io::disk::{Disk, DiskError};
use tokio::sync::Notify;

use super::file_io::FileIo;

/// With less free disk space than this, files are deleted at once instead of in the background.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// A shard's queue of files to delete.
pub(crate) struct FileCleaner {
    io: FileIo,
    is_started: Cell<bool>,
    waiting: RefCell<VecDeque<PathBuf>>,
    is_running: Cell<bool>,
    done: Notify,
}

impl FileCleaner {
    pub(crate) fn new(io: FileIo) -> Rc<FileCleaner> {
        Rc::new(FileCleaner {
            io,
            is_started: Cell::new(false),
            waiting: RefCell::default(),
            is_running: Cell::new(false),
            done: Notify::new(),
        })
    }

    /// Starts removing files: the shard has opened.
    pub(crate) fn start(self: &Rc<Self>) {
        self.is_started.set(true);
        self.remove_if_due();
    }

    /// Deletes a file that no checkpoint names: at once if disk space is low, otherwise in the
    /// background. The next open deletes any file that is still queued when the process exits.
    pub(crate) async fn remove(self: &Rc<Self>, path: PathBuf) -> Result<(), DiskError> {
        if self.io.disk.space(&path).await?.available_bytes < FREE_BYTES_MIN {
            return self.io.disk.remove(&path).await;
        }
        self.waiting.borrow_mut().push_back(path);
        self.remove_if_due();
        Ok(())
    }

    fn remove_if_due(self: &Rc<Self>) {
        let cleaner = self.clone();
        let is_due = self.is_started.get() && !cleaner.waiting.borrow().is_empty();
        if !is_due || cleaner.is_running.replace(true) {
            return;
        }

        self.io.runtime.spawn(Box::pin(async move {
            loop {
                let next = cleaner.waiting.borrow_mut().pop_front();
                let Some(path) = next else { break };
                cleaner.io.yield_to_appends().await;
                match cleaner.io.disk.remove(&path).await {
                    // A missing file was deleted with its partition.
                    Err(error) if !error.is_missing() => {
                        tracing::warn!(%error,
                            "cannot delete an unreferenced file; the next open will retry");
                    }
                    _ => {}
                }
            }
            cleaner.is_running.set(false);
            cleaner.done.notify_waiters();
        }));
    }

    /// Waits until the queue is empty.
    pub(crate) async fn finished(&self) {
        while self.is_running.get() {
            let done = self.done.notified();
            if self.is_running.get() {
                done.await;
            }
        }
    }
}
