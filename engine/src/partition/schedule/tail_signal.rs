//! Tells waiting reads and subscriptions that a log's committed end has moved.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::task::Waker;

use atomic_waker::AtomicWaker;
use palisade_engine_store::Signal;

/// The partitions of one subscription that may have something to read.
#[derive(Default)]
pub(crate) struct ReadyList {
    watches: RefCell<VecDeque<Weak<TailWatch>>>,
    waker: AtomicWaker,
}

/// One partition of a subscription. Dropping it cancels the watch.
pub(crate) struct TailWatch {
    list: Rc<ReadyList>,
    key: usize,
}

impl ReadyList {
    pub(crate) fn watch(self: &Rc<Self>, key: usize) -> Rc<TailWatch> {
        Rc::new(TailWatch { list: self.clone(), key })
    }

    pub(crate) fn register(&self, waker: &Waker) {
        self.waker.register(waker);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.watches.borrow().is_empty()
    }

    pub(crate) fn peek(&self, index: usize) -> Option<usize> {
        Some(self.watches.borrow().get(index)?.upgrade()?.key)
    }

    pub(crate) fn pop(&self) -> Option<usize> {
        let mut watches = self.watches.borrow_mut();
        std::iter::from_fn(|| watches.pop_front()).find_map(|watch| Some(watch.upgrade()?.key))
    }
}

impl TailWatch {
    /// Adds the partition to its ready list, without waking the subscription.
    pub(crate) fn mark_ready(self: &Rc<Self>) {
        self.list.watches.borrow_mut().push_back(Rc::downgrade(self));
    }
}

/// Each listener gets one notification, and must then listen again.
#[derive(Default)]
pub(crate) struct TailSignal {
    signal: Signal,
    watches: Cell<Vec<Weak<TailWatch>>>,
}

impl TailSignal {
    pub(crate) fn notified(&self) -> impl Future<Output = ()> {
        self.signal.notified()
    }

    pub(crate) fn add(&self, watch: &Rc<TailWatch>) {
        let mut watches = self.watches.take();
        if watches.len() == watches.capacity() {
            watches.retain(|watch| watch.strong_count() > 0);
        }
        watches.push(Rc::downgrade(watch));
        self.watches.set(watches);
    }

    #[inline]
    pub(crate) fn notify_waiters(&self) {
        self.signal.notify_waiters();
        let mut watches = self.watches.take();
        while let Some(watch) = watches.pop() {
            if let Some(watch) = watch.upgrade() {
                watch.mark_ready();
                watch.list.waker.wake();
            }
        }
        self.watches.set(watches);
    }
}

impl Drop for TailSignal {
    fn drop(&mut self) {
        self.notify_waiters();
    }
}
