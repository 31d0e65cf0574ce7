//! The work that the shard has to do at the end of this loop iteration and of the next one.
//!
//! Partitions submit their writes once per iteration, so all appends of an iteration share a group
//! commit.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::Poll;

use atomic_waker::AtomicWaker;

/// The partitions, and the journal, that wait for the shard's loop.
///
/// The references are weak because each partition holds this queue. A cycle would outlive a shard
/// that dies, and leave the partition's callers waiting forever.
pub struct RunQueue<L> {
    waker: Arc<AtomicWaker>,
    /// These partitions submit at the end of this loop iteration.
    ready: RefCell<VecDeque<Weak<L>>>,
    /// These partitions linger for one loop iteration, to collect more appends.
    lingering: RefCell<Vec<Weak<L>>>,
    is_journal_ready: Cell<bool>,
    is_journal_lingering: Cell<bool>,
}

impl<L> RunQueue<L> {
    pub(crate) fn new(waker: Arc<AtomicWaker>) -> RunQueue<L> {
        RunQueue {
            waker,
            ready: RefCell::default(),
            lingering: RefCell::default(),
            is_journal_ready: Cell::new(false),
            is_journal_lingering: Cell::new(false),
        }
    }

    /// Wakes the shard's loop for another iteration.
    pub fn wake(&self) {
        self.waker.wake();
    }

    /// Lets a partition submit at the end of this loop iteration. The caller avoids duplicates.
    pub(crate) fn push(&self, log: &Rc<L>) {
        let mut ready = self.ready.borrow_mut();
        // The loop does not park while the queue has entries.
        if ready.is_empty() {
            self.waker.wake();
        }
        ready.push_back(Rc::downgrade(log));
    }

    pub(crate) fn pop(&self) -> Option<Rc<L>> {
        let mut ready = self.ready.borrow_mut();
        std::iter::from_fn(|| ready.pop_front()).find_map(|log| log.upgrade())
    }

    /// Returns whether a partition or the journal has work at the end of this loop iteration.
    pub fn has_work(&self) -> bool {
        !self.ready.borrow().is_empty() || self.is_journal_ready.get()
    }

    /// Waits until there is work for this loop iteration or the next.
    pub(crate) async fn wait_for_work(&self) {
        std::future::poll_fn(|task| {
            self.waker.register(task.waker());
            if self.has_work() || self.has_lingering() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    /// Returns whether a partition other than `log` submits at the end of this loop iteration.
    pub(crate) fn has_other_than(&self, log: &L) -> bool {
        self.ready.borrow().iter().any(|ready| !std::ptr::eq(ready.as_ptr(), log))
    }

    /// Lets the journal submit at the end of this loop iteration.
    pub(crate) fn push_journal(&self) {
        if !self.is_journal_ready.replace(true) {
            self.waker.wake();
        }
    }

    pub(crate) fn pop_journal(&self) -> bool {
        self.is_journal_ready.replace(false)
    }

    /// Lets a partition submit at the end of the next loop iteration.
    pub(crate) fn linger(&self, log: &Rc<L>) {
        self.lingering.borrow_mut().push(Rc::downgrade(log));
    }

    /// Lets the journal submit at the end of the next loop iteration.
    pub(crate) fn linger_journal(&self) {
        self.is_journal_lingering.set(true);
    }

    pub fn has_lingering(&self) -> bool {
        self.is_journal_lingering.get() || !self.lingering.borrow().is_empty()
    }

    /// Ends all lingering at the start of a loop iteration, and passes each partition to
    /// `schedule`.
    pub(crate) fn end_linger(&self, schedule: impl Fn(&Rc<L>)) {
        if self.is_journal_lingering.take() {
            self.push_journal();
        }
        for log in self.lingering.borrow_mut().drain(..).filter_map(|log| log.upgrade()) {
            schedule(&log);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lingering_partition_runs_after_those_that_are_ready() {
        let queue = RunQueue::new(Arc::default());
        let lingering = Rc::new("lingering");
        let ready = Rc::new("ready");
        queue.linger(&lingering);
        assert!(!queue.has_work());

        queue.push(&Rc::new("dropped"));
        queue.push(&ready);
        queue.end_linger(|log| queue.push(log));

        let order: Vec<_> = std::iter::from_fn(|| queue.pop()).map(|log| *log).collect();
        assert_eq!(order, ["ready", "lingering"]);
        assert!(!queue.has_lingering());
    }
}
