//! Pauses and drains a log for a change, and resumes the work that waited.

use std::rc::Rc;

use super::task_flags::Task;
use crate::partition::api::change::ChangeError;
use crate::partition::log::PartitionLog;
use crate::resources::LIMIT_RETRY_AFTER;

/// A guard that queues new appends. Dropping the outermost guard admits them.
pub(crate) struct Paused {
    log: Rc<PartitionLog>,
    was_paused: bool,
}

impl Drop for Paused {
    fn drop(&mut self) {
        if !self.was_paused {
            self.log.state.borrow_mut().lifecycle.unpause();
            self.log.resume();
        }
    }
}

impl PartitionLog {
    /// Queues new appends until the returned guard is dropped.
    pub(crate) fn pause(self: &Rc<Self>) -> Paused {
        let was_paused = self.state.borrow_mut().lifecycle.pause();
        Paused { log: self.clone(), was_paused }
    }

    /// Waits until every admitted batch is durable and no segment is being preallocated or closed.
    ///
    /// A standalone log gives up if that work runs out of file descriptors. A log under a
    /// coordinator keeps waiting, because an election may depend on the drain and has its own
    /// timeouts. So does a closing engine, whose other partitions release descriptors.
    pub(crate) async fn drain(self: &Rc<Self>) -> Result<(), ChangeError> {
        self.files.take_shortage();
        loop {
            let progress = self.progress.notified();
            self.submit();
            {
                let state = self.state.borrow();
                if let Some(error) = state.lifecycle.stopped() {
                    return Err(ChangeError::Stopped { error: error.clone() });
                }
                if state.store.is_drained(&self.context) {
                    return Ok(());
                }
            }
            let gives_up = self.context.is_standalone() && !self.context.is_closing();
            if let Some(error) = self.files.take_shortage().filter(|_| gives_up) {
                return Err(ChangeError::TooFewFiles { error });
            }
            progress.await;
        }
    }

    /// Drains the log, and waits until the journal holds none of its entries. A change that drops
    /// entries needs that, or recovery would replay them.
    pub(crate) async fn drain_journal(self: &Rc<Self>) -> Result<(), ChangeError> {
        let failures = self.flush_failures();
        loop {
            self.drain().await?;
            if !self.state.borrow().store.needs_journal() {
                return Ok(());
            }
            self.request_flush_for_change(failures)?;
            self.progress.notified().await;
        }
    }

    /// Continues all work that was waiting for space, a pause or the start: admits queued appends,
    /// processes the follower backlog and schedules a submit.
    pub(crate) fn resume(self: &Rc<Self>) {
        self.admit_queued();
        // Submit at the end of the loop iteration, so that callers who were just acknowledged can
        // add their next appends to the same group.
        self.schedule_submit();
        // A change may have left the log idle while appends were queued behind it.
        let (is_wanted, is_following) = {
            let state = self.state.borrow();
            (state.has_waiting(), state.role.follower().is_some())
        };
        if is_wanted {
            self.start_if_idle();
        }
        if is_following {
            self.process_backlog();
        }
        self.progress.notify_waiters();
        self.context.resume_store();
    }

    /// Schedules a retry when memory or journal space is short. At most one retry is pending.
    pub(crate) fn resume_later(self: &Rc<Self>) {
        if !self.tasks.claim(Task::Resume) {
            return;
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            log.context.runtime.sleep(LIMIT_RETRY_AFTER).await;
            log.tasks.finish(Task::Resume);
            log.resume();
        }));
    }
}
