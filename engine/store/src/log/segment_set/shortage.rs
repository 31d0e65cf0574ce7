//! Handles a shortage of file descriptors: the partition fails the waiting requests and retries
//! later. A shortage never stops a log, because no I/O was attempted.

use std::io;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_io::disk::{DiskError, DiskOperation};

use crate::listener::StoreEvent;
use crate::log::StoredLog;

impl StoredLog {
    /// Takes a slot in the budget before the first segment is opened. Fails with `EMFILE` if none
    /// is free.
    pub(crate) fn take_file_slot(&self) -> Result<(), DiskError> {
        let Some(budget) = self.store.env.waits.file_budget() else { return Ok(()) };
        if self.files.acquire_permit(budget) {
            return Ok(());
        }
        let source = io::Error::from(rustix::io::Errno::MFILE);
        let error = DiskError::new(DiskOperation::Open, &self.directory, None, source);
        self.store.env.waits.warn(&error, self.store.env.clock.now().boottime);
        Err(error)
    }

    /// Closes the segment files of a log that is not running, and releases its slot.
    pub(crate) fn release_files(&self) {
        self.state.borrow_mut().segments.close_files();
        self.files.release_permit();
    }

    /// Closes the files of a closed log, and removes those that it kept for reuse.
    pub(crate) fn close_files(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            let has_files = self.state.borrow().segments.active().is_some();
            self.release_files();
            if has_files {
                self.store.env.note_descriptor_free();
            }
            self.release_recycled().await;
        })
    }

    /// Fails every request that is waiting for work that timed out without a descriptor. The work
    /// itself is retried.
    pub(crate) fn fail_for_descriptors(&self, error: DiskError) {
        let error = Arc::new(error);
        // A smaller batch may need no file.
        self.state.borrow_mut().forget_wanted_space();
        let is_stalled = self.state.borrow().segments.needs_roll();
        self.notify(StoreEvent::OutOfFiles { error: &error, is_stalled });
        self.files.note_shortage(error);
        self.progress.notify_waiters();
    }
}
