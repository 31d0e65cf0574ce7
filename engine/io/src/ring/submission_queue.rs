//! Keeps the ring's submission queue from overflowing.
//!
//! tokio-uring submits a full queue to make room, and panics if the kernel refuses that. It ignores
//! a refusal only when the thread parks, so an entry that may not fit waits here instead.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

/// The size of the submission queue. Entries are submitted when the thread parks, so a burst of
/// more operations takes several turns.
pub(super) const ENTRIES: u32 = 256;

/// The last entry is left for the no-op that makes room.
const UNCONFIRMED_MAX: u64 = ENTRIES as u64 - 1;

/// Pushes one waiting entry.
type Push = Box<dyn FnOnce()>;

/// An upper bound of the queue's length, which tokio-uring does not show. The kernel takes entries
/// in order, so the completion of one confirms that it has taken all earlier ones.
struct Fill {
    pushed: Cell<u64>,
    confirmed: Cell<u64>,
    /// While entries wait, later ones wait behind them.
    has_waiting: Cell<bool>,
}

impl Fill {
    fn has_room(&self) -> bool {
        self.pushed.get() - self.confirmed.get() < UNCONFIRMED_MAX
    }
}

// Like tokio-uring's ring, this state belongs to the thread.
thread_local! {
    static FILL: Fill = const {
        Fill { pushed: Cell::new(0), confirmed: Cell::new(0), has_waiting: Cell::new(false) }
    };
    static WAITING: RefCell<VecDeque<Push>> = const { RefCell::new(VecDeque::new()) };
}

/// The place of an entry among all that this thread has pushed.
#[derive(Clone, Copy)]
pub(super) struct EntryNumber(u64);

impl EntryNumber {
    /// Counts an entry that is pushed now.
    #[inline]
    pub(super) fn next() -> EntryNumber {
        FILL.with(|fill| {
            assert!(fill.pushed.get() - fill.confirmed.get() < u64::from(ENTRIES));
            fill.pushed.update(|pushed| pushed + 1);
            EntryNumber(fill.pushed.get())
        })
    }

    /// Records that the entry has completed.
    #[inline]
    pub(super) fn confirm(self) {
        FILL.with(|fill| fill.confirmed.update(|confirmed| confirmed.max(self.0)));
    }
}

/// How many entries this thread has pushed, and how many of them the kernel is known to have taken.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Progress {
    pub(super) pushed: u64,
    pub(super) confirmed: u64,
}

pub(super) fn progress() -> Progress {
    FILL.with(|fill| Progress { pushed: fill.pushed.get(), confirmed: fill.confirmed.get() })
}

/// Returns whether an entry may be pushed now.
#[inline]
pub(super) fn may_push() -> bool {
    FILL.with(|fill| fill.has_room() && !fill.has_waiting.get())
}

/// Calls `push` when its turn has come and the queue has room. `no_op` starts a no-op regardless of
/// [`may_push`].
pub(super) fn push_later<F: Future + 'static>(push: Push, no_op: fn() -> F) {
    WAITING.with_borrow_mut(|waiting| waiting.push_back(push));
    if FILL.with(|fill| fill.has_waiting.replace(true)) {
        return;
    }
    // The earlier entries may be receives that never complete, so a no-op confirms them.
    tokio_uring::spawn(async move {
        while FILL.with(|fill| fill.has_waiting.get()) {
            no_op().await;
            push_while_room();
        }
    });
}

fn push_while_room() {
    while FILL.with(Fill::has_room) {
        match WAITING.with_borrow_mut(VecDeque::pop_front) {
            Some(push) => push(),
            None => return FILL.with(|fill| fill.has_waiting.set(false)),
        }
    }
}

/// Forgets the entries of a ring that has ended, so that the thread can run another.
pub(super) fn reset() {
    drop(WAITING.take());
    FILL.with(|fill| {
        fill.confirmed.set(fill.pushed.get());
        fill.has_waiting.set(false);
    });
}
