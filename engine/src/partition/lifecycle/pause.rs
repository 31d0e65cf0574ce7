//! Pauses and drains a log for a change, and resumes the work that waited.

use std::rc::Rc;

use super::task_flags::Task;
use crate::io::disk::Disk;
use crate::partition::api::change::ChangeError;
use crate::partition::log::PartitionLog;
use crate::resources::LIMIT_RETRY_AFTER;

/// Holds appends back until dropped; then those that waited are admitted, unless a change around this one goes on.
pub(crate) struct Paused<D: Disk> {
    log: Rc<PartitionLog<D>>,
    was_paused: bool,
}

impl<D: Disk> Drop for Paused<D> {
    fn drop(&mut self) {
        if !self.was_paused {
            self.log.state.borrow_mut().lifecycle.unpause();
            self.log.resume();
        }
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Holds appends back while a change is under way.
    pub(crate) fn pause(self: &Rc<Self>) -> Paused<D> {
        let was_paused = self.state.borrow_mut().lifecycle.pause();
        Paused { log: self.clone(), was_paused }
    }

    /// Waits until everything admitted is durable and no segment is being made or closed.
    ///
    /// A standalone log gives up when that finds no file descriptors. Under a coordinator an
    /// election may depend on the drain and has its own deadlines, and an engine that closes gets
    /// descriptors back from its other partitions.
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
                if state.store.is_drained() {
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

    /// Admits what waited for room, for a change or for the start, and submits.
    pub(crate) fn resume(self: &Rc<Self>) {
        self.admit_waiting();
        // Not now: who has just been answered may have more, which then goes into the same group.
        self.mark_dirty();
        // A change may have left the log idle while appends waited for its end.
        let (is_wanted, is_following) = {
            let state = self.state.borrow();
            (state.has_waiting(), state.role.follower().is_some())
        };
        if is_wanted {
            self.start_if_idle();
        }
        if is_following {
            self.follow_on();
        }
        self.progress.notify_waiters();
        self.context.resume_store();
    }

    /// Tries again when memory may have come back: once, however many found none.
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
