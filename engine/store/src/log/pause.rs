//! Pauses and drains a log for a change, and resumes the work that waited.

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

use super::StoredLog;
use super::state::buffer_bytes_min;
use super::waits::Wait;
use crate::error::ChangeError;
use crate::listener::StoreEvent;
use crate::parts::memory::queues::Need;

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
    pub(super) fn pause(self: &Rc<Self>) -> Paused {
        let was_paused = self.lifecycle.pause();
        Paused { log: self.clone(), was_paused }
    }

    /// Waits until every admitted batch is durable and no segment is being preallocated or closed.
    ///
    /// A standalone log gives up if that work runs out of file descriptors. A log under a
    /// coordinator keeps waiting, because an election may depend on the drain and has its own
    /// timeouts. So does a closing engine, whose other partitions release descriptors.
    pub(super) fn drain(self: &Rc<Self>) -> LocalBoxFuture<'_, Result<(), ChangeError>> {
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
                let gives_up = self.store.env.is_standalone() && !self.store.env.is_closing();
                if let Some(error) = self.files.take_shortage().filter(|_| gives_up) {
                    return Err(ChangeError::TooFewFiles { error });
                }
                progress.await;
            }
        })
    }

    /// Drains the log, and waits until the journal holds none of its entries. A change that drops
    /// entries needs that, or recovery would replay them.
    pub(super) fn drain_for_drop(self: &Rc<Self>) -> LocalBoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(async move {
            let failures = self.flush_failures();
            loop {
                self.drain().await?;
                if !self.state.borrow().needs_journal() {
                    return Ok(());
                }
                self.request_flush_for_change(failures)?;
                self.progress.notified().await;
            }
        })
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

    /// Resumes the log once the arena has memory for its next batch, after the logs that have
    /// waited longer.
    pub fn want_memory(self: &Rc<Self>, batch_bytes: usize) {
        if !self.waits.begin(Wait::Buffer) {
            return;
        }
        self.after_memory(Need::Append, buffer_bytes_min(batch_bytes), |log| {
            log.waits.end(Wait::Buffer);
            log.resume();
        });
    }

    /// Submits again once the arena has `bytes` for a write-back.
    pub(crate) fn want_write_back_memory(self: &Rc<Self>, bytes: usize) {
        if !self.waits.begin(Wait::WriteBackBuffer) {
            return;
        }
        self.after_memory(Need::Background, bytes, |log| {
            log.waits.end(Wait::WriteBackBuffer);
            log.submit();
            log.resume();
        });
    }

    /// Calls `allocate` while the memory is free, and before the next waiter can take it.
    fn after_memory(self: &Rc<Self>, need: Need, bytes: usize, allocate: fn(&Rc<Self>)) {
        let log = Rc::downgrade(self);
        let store = self.store.clone();
        self.store.env.runtime.spawn(Box::pin(async move {
            drop(store.memory.allocate_waiting_for(need, bytes).await);
            log.upgrade().inspect(allocate);
        }));
    }
}
