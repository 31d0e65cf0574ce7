//! Removes files that nothing names any more one after the other in the background: a file system may take a tenth of a second
//! for a long one. Not before the shard is open: a device that discards their blocks holds up all else meanwhile.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::path::PathBuf;
use std::rc::Rc;

use tokio::sync::Notify;

use crate::io::disk::{Disk, DiskError};
use crate::io::runtime::Runtime;

/// Free room on the disk from which on nobody needs at once what such files take.
const ROOM_BYTES_MIN: u64 = 1 << 30;

/// The files of a shard that wait to be removed.
#[derive(Debug)]
pub(crate) struct FileCleaner<D> {
    disk: D,
    runtime: Rc<dyn Runtime>,
    is_started: Cell<bool>,
    waiting: RefCell<VecDeque<PathBuf>>,
    is_under_way: Cell<bool>,
    done: Notify,
}

impl<D: Disk> FileCleaner<D> {
    pub(crate) fn new(disk: D, runtime: Rc<dyn Runtime>) -> Rc<FileCleaner<D>> {
        Rc::new(FileCleaner {
            disk,
            runtime,
            is_started: Cell::new(false),
            waiting: RefCell::default(),
            is_under_way: Cell::new(false),
            done: Notify::new(),
        })
    }

    /// Starts removing files: the shard has opened.
    pub(crate) fn start(self: &Rc<Self>) {
        self.is_started.set(true);
        self.remove_if_due();
    }

    /// Removes a file that no checkpoint names: now where the disk is short of room, else soon. What is left when the process
    /// ends is removed by the next open.
    pub(crate) async fn remove(self: &Rc<Self>, path: PathBuf) -> Result<(), DiskError> {
        if self.disk.space(&path).await?.available_bytes < ROOM_BYTES_MIN {
            return self.disk.remove(&path).await;
        }
        self.waiting.borrow_mut().push_back(path);
        self.remove_if_due();
        Ok(())
    }

    fn remove_if_due(self: &Rc<Self>) {
        let cleaner = self.clone();
        let is_due = self.is_started.get() && !cleaner.waiting.borrow().is_empty();
        if !is_due || cleaner.is_under_way.replace(true) {
            return;
        }

        self.runtime.spawn(Box::pin(async move {
            loop {
                let next = cleaner.waiting.borrow_mut().pop_front();
                let Some(path) = next else { break };
                match cleaner.disk.remove(&path).await {
                    // Gone with its partition.
                    Err(error) if !error.is_missing() => {
                        tracing::warn!(%error, "a file that nothing names is left to the next open");
                    }
                    _ => {}
                }
            }
            cleaner.is_under_way.set(false);
            cleaner.done.notify_waiters();
        }));
    }

    /// Waits until nothing is left to remove.
    pub(crate) async fn finished(&self) {
        while self.is_under_way.get() {
            let done = self.done.notified();
            if self.is_under_way.get() {
                done.await;
            }
        }
    }
}
