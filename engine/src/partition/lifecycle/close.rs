//! Ends a partition: by a clean close, by deletion, or by a disk error.

use std::rc::Rc;
use std::sync::Arc;

use crate::id::Offset;
use crate::io::disk::DiskError;
use crate::partition::api::append::{AppendError, UnknownReason};
use crate::partition::api::change::ChangeError;
use crate::partition::fencing::events::GateEvent;
use crate::partition::fencing::role::StepDown;
use crate::partition::log::PartitionLog;
use crate::partition::write::pipeline::AckAt;

impl PartitionLog {
    /// Drains and closes the log, and marks its checkpoint clean. If the checkpoint write fails,
    /// the call can be repeated.
    pub(crate) async fn close(self: &Rc<Self>) -> Result<Offset, ChangeError> {
        let _changing = self.changing.lock().await;
        if self.state.borrow().lifecycle.is_closed() && self.files.is_clean() {
            return Err(ChangeError::Closed);
        }
        let _paused = self.pause();
        self.reject_queued(&AppendError::Closed);
        let drained = self.drain_journal().await;
        if let Err(error @ ChangeError::TooFewFiles { .. }) = drained {
            // The log stays open, because only a running log writes the batches it has admitted.
            self.state.borrow_mut().lifecycle.set_deleting(false);
            return Err(error);
        }
        let log_end = {
            let mut state = self.state.borrow_mut();
            state.lifecycle.close();
            let end = state.sequencer.durable_point();
            state.store.restart_cache(end);
            state.sequencer.watermarks().log_end
        };
        self.step_down(&StepDown::Closed);
        self.status.set_closed();
        self.reject_queued(&AppendError::Closed);
        self.files.close_readers();
        self.tail_moved.notify_waiters();
        // This comes before the last write, which needs a file descriptor.
        self.close_files().await;
        drained?;
        self.persist_close().await?;
        Ok(log_end)
    }

    /// Closes the log and deletes its files. The deletion takes effect when the directory is
    /// renamed.
    pub(crate) async fn delete(self: &Rc<Self>) -> Result<(), ChangeError> {
        // Makes a task that waits for disk space to close a segment give up. The deletion frees
        // space.
        self.state.borrow_mut().lifecycle.set_deleting(true);
        match self.close().await {
            // A full disk is no obstacle: the closing checkpoint is not needed, and the deletion
            // frees space.
            Ok(_)
            | Err(
                ChangeError::Closed | ChangeError::Stopped { .. } | ChangeError::DiskFull { .. },
            ) => {}
            Err(error) => return Err(error),
        }
        self.delete_files().await
    }

    /// Stops the log at its durable end. After the first disk error nothing more is acknowledged
    /// (I9).
    pub(crate) fn stop(&self, error: Arc<DiskError>) {
        {
            let mut state = self.state.borrow_mut();
            if !state.lifecycle.stop(&error) {
                return;
            }
            tracing::error!(partition = %self.id, %error, "the partition has stopped");
            state.sequencer.stop_at_durable();
            self.stop_store(&mut state);
            self.status.stop(&error);
            if !self.context.is_standalone() {
                let (partition, reason) = (self.id, error.to_string());
                let epoch = state.role.owned().map_or(state.fence.promised(), |owned| owned.epoch);
                self.context.gate.events.post(GateEvent::Stopped { partition, epoch, reason });
            }
        }
        self.context.count_stopped();
        self.step_down(&StepDown::Failed(error.clone()));
        self.fail_acks(&[AckAt::Durable, AckAt::Accepted], &UnknownReason::Device(error.clone()));
        self.reject_queued(&AppendError::Stopped { error });
        self.progress.notify_waiters();
        self.tail_moved.notify_waiters();
    }
}
