//! Limits the bytes that a shard accepts per loop iteration, and defers further requests in order.
//!
//! Nothing is submitted to the device during an iteration. If one copied megabytes, the device
//! would idle during the copy and the thread during the write. Source:
//! `docs/STORAGE.md#shard-scheduling`.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use super::request::Request;

/// The batch bytes after which a loop iteration ends: the size of the largest buffered group.
const ITERATION_BYTES_MAX: usize = 256 << 10;

/// The bytes accepted in this loop iteration, and the deferred requests.
#[derive(Debug, Default)]
pub(super) struct Intake {
    taken_bytes: Cell<usize>,
    is_full: Cell<bool>,
    deferred: RefCell<VecDeque<Request>>,
}

impl Intake {
    /// Counts a batch or reservation of `bytes`. The iteration is full if another of that size
    /// would exceed the limit, so that no new group is opened for it.
    pub(super) fn note_batch(&self, bytes: usize) {
        self.taken_bytes.set(self.taken_bytes.get().saturating_add(bytes));
        self.is_full.set(self.taken_bytes.get().saturating_add(bytes) > ITERATION_BYTES_MAX);
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full.get()
    }

    pub(super) fn end_iteration(&self) {
        self.taken_bytes.set(0);
        self.is_full.set(false);
    }

    /// Returns the request to handle now, if any: `request` itself if the iteration has capacity
    /// and nothing is deferred. Otherwise it is deferred, and the oldest request is returned if
    /// more than `deferred_max` are waiting. A call on the shard's own thread therefore never finds
    /// the queue full.
    pub(super) fn pass(&self, request: Request, deferred_max: usize) -> Option<Request> {
        let mut deferred = self.deferred.borrow_mut();
        if deferred.is_empty() && !self.is_full() {
            return Some(request);
        }
        deferred.push_back(request);
        if deferred.len() > deferred_max { deferred.pop_front() } else { None }
    }

    pub(super) fn take_deferred(&self) -> Option<Request> {
        self.deferred.borrow_mut().pop_front()
    }

    pub(super) fn has_deferred(&self) -> bool {
        !self.deferred.borrow().is_empty()
    }
}
