//! Pauses and drains a log for a change, and resumes the work that waited.

use std::pin::pin;
use std::rc::Rc;

use futures_util::future::{LocalBoxFuture, select};

use super::StoredLog;
use crate::error::ChangeError;
use crate::limits::LIMIT_RETRY_AFTER;
use crate::listener::StoreEvent;

/// A guard that queues new appends. Dropping the outermost guard admits them.
pub struct Paused {
    log: Rc<StoredLog>,
    was_paused: bool,
}

impl Drop for Paused {
    fn drop(&mut self) {
        if !self.was_paused {
            self.log.lifecycle.unpause();
            self.log.resume();
        }
    }
}

impl StoredLog {
    /// Queues new appends until the returned guard is dropped.
    pub fn pause(self: &Rc<Self>) -> Paused {
        let was_paused = self.lifecycle.pause();
        Paused { log: self.clone(), was_paused }
    }

    /// Waits until every admitted batch is durable and no segment is being preallocated or closed.
    ///
    /// A standalone log gives up if that work runs out of file descriptors. A log under a
    /// coordinator keeps waiting, because an election may depend on the drain and has its own
    /// timeouts. So does a closing engine, whose other partitions release descriptors.
    pub fn drain(self: &Rc<Self>) -> LocalBoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(async move {
            self.files.take_shortage();
            loop {
                let progress = self.progress.notified();
                self.submit();
                {
                    let state = self.state.borrow();
                    if let Some(error) = self.lifecycle.stopped() {
                        return Err(ChangeError::Stopped { error: error.clone() });
                    }
                    if state.is_drained(&self.store) {
                        return Ok(());
                    }
                }
                let gives_up = self.store.is_standalone() && !self.store.is_closing();
                if let Some(error) = self.files.take_shortage().filter(|_| gives_up) {
                    return Err(ChangeError::TooFewFiles { error });
                }
                progress.await;
            }
        })
    }

    /// Drains the log, and waits until the journal holds none of its entries. A change that drops
    /// entries needs that, or recovery would replay them.
    pub async fn drain_for_drop(self: &Rc<Self>) -> Result<(), ChangeError> {
        let failures = self.flush_failures();
        loop {
            self.drain().await?;
            if !self.state.borrow().needs_journal() {
                return Ok(());
            }
            self.request_flush_for_change(failures)?;
            self.progress.notified().await;
        }
    }

    /// Continues all work that was waiting for space, a pause or the start.
    pub fn resume(self: &Rc<Self>) {
        self.notify(StoreEvent::Unblocked);
        // Submit at the end of the loop iteration, so that callers who were just acknowledged can
        // add their next appends to the same group.
        self.schedule_submit();
        self.progress.notify_waiters();
        self.store.resume_store();
    }

    /// Schedules a retry when memory or journal space is short. At most one retry is pending.
    pub fn resume_later(self: &Rc<Self>) {
        if self.is_resume_scheduled.replace(true) {
            return;
        }
        let log = self.clone();
        self.store.runtime.spawn(Box::pin(async move {
            let store = &log.store;
            select(store.runtime.sleep(LIMIT_RETRY_AFTER), pin!(store.flushed.notified())).await;
            // The device would idle while all waiting logs copied their batches.
            if store.journal.borrow().has_full_frame() {
                store.runtime.busy_turn().await;
            }
            log.is_resume_scheduled.set(false);
            log.resume();
        }));
    }
}
