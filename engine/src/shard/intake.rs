//! How much a shard takes in before it lets the ring submit, and the requests that wait for the next turn.
//!
//! Nothing reaches the device while the thread works. Were megabytes of batches copied in one go, the device would be idle
//! meanwhile, and the thread while they are written (ADR-0036). Requests never change their order here.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use super::request::Request;

/// The bytes of batches after which a turn ends: a group of the longest kind that is gathered.
const TURN_BYTES: usize = 256 << 10;

/// What has come in since the last turn ended.
#[derive(Debug, Default)]
pub(super) struct Intake {
    taken_bytes: Cell<usize>,
    is_full: Cell<bool>,
    deferred: RefCell<VecDeque<Request>>,
}

impl Intake {
    /// Notes a batch or a reservation of `bytes`. The turn is full when one more like it would be too much, so that no group is begun for it.
    pub(super) fn note_batch(&self, bytes: usize) {
        self.taken_bytes.set(self.taken_bytes.get().saturating_add(bytes));
        self.is_full.set(self.taken_bytes.get().saturating_add(bytes) > TURN_BYTES);
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full.get()
    }

    pub(super) fn end_turn(&self) {
        self.taken_bytes.set(0);
        self.is_full.set(false);
    }

    /// Takes a request, and returns the one to handle now: itself while the turn has room and none waits, the oldest where more than
    /// `deferred_max` would wait. So a call on the shard's own thread never meets a full queue.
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
