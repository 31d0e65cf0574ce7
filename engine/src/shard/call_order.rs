//! Keeps the calls on each partition in the order of their submission. No I/O.
//!
//! An append or a read starts when it arrives. Any other call takes a *turn*: it waits until the
//! earlier appends have their offsets, and the later calls are held here until it has taken effect.
//! The requests of coordinators and replicas are never held, so nothing delays a fence.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use palisade_engine_store::{LIMIT_RETRY_AFTER, ReadError, ShardLimits, Signal};

use super::record::Slot;
use super::request::Request;
use crate::partition::AppendError;

/// The turns on one shard.
#[derive(Debug, Default)]
pub(super) struct CallOrder {
    turns: RefCell<BTreeMap<Slot, Held>>,
    /// Notified when a turn ends.
    pub(super) turn_ended: Signal,
}

/// The calls behind one turn.
#[derive(Debug, Default)]
struct Held {
    calls: VecDeque<Request>,
    batch_bytes: usize,
}

impl CallOrder {
    #[inline]
    pub(super) fn has_turns(&self) -> bool {
        !self.turns.borrow().is_empty()
    }

    /// Holds the partition's further calls until [`end_turn`](Self::end_turn).
    pub(super) fn begin_turn(&self, slot: Slot) {
        let earlier = self.turns.borrow_mut().insert(slot, Held::default());
        assert!(earlier.is_none(), "a partition has one turn at a time");
    }

    /// Returns the call if it may start now. A call that sheds load is refused if too many are
    /// held already.
    pub(super) fn hold(&self, slot: Slot, call: Request, limits: &ShardLimits) -> Option<Request> {
        let mut turns = self.turns.borrow_mut();
        let Some(held) = turns.get_mut(&slot) else { return Some(call) };
        let is_full = held.calls.len() >= limits.mailbox_slots
            || held.batch_bytes >= limits.gathered_bytes_max;
        let retry_after = LIMIT_RETRY_AFTER;
        match call {
            Request::Append { reply, .. } if is_full && !reply.waits() => {
                reply.send(Err(AppendError::Busy { retry_after }));
            }
            Request::Read { mode, reply, .. } if is_full && !mode.waits_for_room => {
                drop(reply.send(Err(ReadError::Busy { retry_after })));
            }
            call => {
                held.batch_bytes += batch_bytes(&call);
                held.calls.push_back(call);
            }
        }
        None
    }

    /// Starts the held calls in their order, until one of them begins the next turn.
    pub(super) fn end_turn(&self, slot: Slot, start: impl Fn(Request)) {
        let mut held = self.turns.borrow_mut().remove(&slot).expect("the turn has begun");
        while let Some(call) = held.calls.pop_front() {
            held.batch_bytes -= batch_bytes(&call);
            start(call);
            if let Some(next) = self.turns.borrow_mut().get_mut(&slot) {
                assert!(next.calls.is_empty(), "no call arrives while another one starts");
                *next = held;
                break;
            }
        }
        self.turn_ended.notify_waiters();
    }

    /// Fails all held calls, because the shard closes.
    pub(super) fn refuse_held(&self) {
        let held: Vec<_> = self.turns.borrow_mut().values_mut().map(std::mem::take).collect();
        held.into_iter().flat_map(|held| held.calls).for_each(Request::refuse_closed);
    }
}

fn batch_bytes(call: &Request) -> usize {
    if let Request::Append { batch, .. } = call { batch.bytes() } else { 0 }
}
