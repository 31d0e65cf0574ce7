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
use crate::partition::store::open_error::OpenLogError;
use crate::partition::write::pipeline::AckAt;

impl PartitionLog {
    /// Drains and closes the log, and marks its checkpoint clean. If the checkpoint write fails,
    /// the call can be repeated.
    pub(crate) async fn close(self: &Rc<Self>) -> Result<Offset, ChangeError> {
        let _changing = self.stored.changing.lock().await;
        if self.stored.is_closed_cleanly() {
            return Err(ChangeError::Closed);
        }
        let _paused = self.stored.pause();
        self.reject_queued(&AppendError::Closed);
        let drained = self.stored.drain_for_drop().await;
        if let Err(error @ ChangeError::TooFewFiles { .. }) = drained {
            // The log stays open, because only a running log writes the batches it has admitted.
            self.stored.lifecycle.set_deleting(false);
            return Err(error);
        }
        self.stored.mark_closed();
        let log_end = self.state.borrow().sequencer.watermarks().log_end;
        self.step_down(&StepDown::Closed);
        self.status.set_closed();
        self.reject_queued(&AppendError::Closed);

        self.tail_moved.notify_waiters();
        // This comes before the last write, which needs a file descriptor.
        self.stored.close_files().await;
        drained?;
        self.stored.persist_close().await?;
        Ok(log_end)
    }

    /// Closes the log and deletes its files. The deletion takes effect when the directory is
    /// renamed.
    pub(crate) async fn delete(self: &Rc<Self>) -> Result<(), ChangeError> {
        // Makes a task that waits for disk space to close a segment give up. The deletion frees
        // space.
        self.stored.lifecycle.set_deleting(true);
        match self.close().await {
            // A full disk is no obstacle: the closing checkpoint is not needed, and the deletion
            // frees space.
            Ok(_)
            | Err(
                ChangeError::Closed | ChangeError::Stopped { .. } | ChangeError::DiskFull { .. },
            ) => {}
            Err(error) => return Err(error),
        }
        self.stored.delete_files().await
    }

    /// Stops the log at its durable end. After the first disk error nothing more is acknowledged
    /// (I9).
    #[cold]
    pub(crate) fn stop(&self, error: Arc<DiskError>) {
        {
            let mut state = self.state.borrow_mut();
            state.sequencer.stop_at_durable();

            self.status.stop(&error);
            if !self.context.is_standalone() {
                let (partition, reason) = (self.id, error.to_string());
                let epoch = state.role.owned().map_or(state.fence.promised(), |owned| owned.epoch);
                self.context.gate.events.post(GateEvent::Stopped { partition, epoch, reason });
            }
        }

        self.step_down(&StepDown::Failed(error.clone()));
        self.fail_acks(&[AckAt::Durable, AckAt::Accepted], &UnknownReason::Device(error.clone()));
        self.reject_queued(&AppendError::Stopped { error });

        self.tail_moved.notify_waiters();
    }

    /// Recovers a new log from the files of this closed or stopped one. After an error, this log is
    /// as usable as before.
    pub(crate) async fn reopen(&self) -> Result<Rc<PartitionLog>, OpenLogError> {
        let mut successor = None;
        let mut attach = |opened| successor = Some(PartitionLog::new(self.context.clone(), opened));
        self.stored.reopen(&mut attach).await?;
        let successor = successor.expect("the store has opened a log");
        self.step_down(&StepDown::Closed);
        successor.status.revoke(self.status.revoked());
        successor.status.truncation_watches.adopt(&self.status.truncation_watches);
        self.status.set_closed();
        self.tail_moved.notify_waiters();
        Ok(successor)
    }
}
