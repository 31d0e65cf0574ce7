//! What a partition does when the process runs short of file descriptors: it answers its callers
//! with an error and goes on later. A shortage never stops a log, because nothing was asked of the
//! device.

use std::io;
use std::sync::Arc;

use crate::io::disk::{Disk, DiskError, DiskOperation};
use crate::partition::api::append::{AppendError, UnknownReason};
use crate::partition::log::PartitionLog;
use crate::partition::write::pipeline::AckAt;

impl<D: Disk> PartitionLog<D> {
    /// Takes a place in the budget before the first segment is opened. Without one the error is the
    /// system's own for a process at its limit.
    pub(super) fn take_file_place(&self) -> Result<(), DiskError> {
        let Some(budget) = self.context.waits.file_budget() else { return Ok(()) };
        if self.files.acquire_permit(budget) {
            return Ok(());
        }
        let source = io::Error::from(rustix::io::Errno::MFILE);
        let error = DiskError::new(DiskOperation::Open, &self.directory, None, source);
        self.context.waits.warn(&error, self.context.clock.now().boottime);
        Err(error)
    }

    /// Closes the segments of a log that is not running, and gives its place back.
    pub(crate) fn release_files(&self) {
        self.state.borrow_mut().store.segments.close_files();
        self.files.release_permit();
    }

    /// Closes the files of a closed log, and removes those that it kept for reuse.
    pub(crate) async fn close_files(&self) {
        self.release_files();
        self.release_recycled().await;
    }

    /// Answers every caller that waits for work which has found no descriptor in time. The work is
    /// tried again.
    pub(crate) fn answer_shortage(&self, error: DiskError) {
        let error = Arc::new(error);
        self.refuse_waiting(&AppendError::TooFewFiles { error: error.clone() });
        if self.state.borrow().store.segments.needs_roll() {
            // These have offsets, and are written once the roll succeeds.
            let reason = UnknownReason::TooFewFiles(error.clone());
            self.fail_acks(&[AckAt::Accepted, AckAt::Durable, AckAt::Quorum], &reason);
        }
        self.files.note_shortage(error);
        self.progress.notify_waiters();
    }
}
