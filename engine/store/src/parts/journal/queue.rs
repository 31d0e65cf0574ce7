//! The packed partitions that wait for space in the journal, in the order of their arrival. No I/O.
//!
//! While one waits, no later batch gets space. So a large batch is not overtaken, and the shard
//! resumes only as many partitions as fit.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};

pub(crate) struct JournalQueue<L> {
    /// Each partition, with the size of the batch that it waits with.
    waiting: RefCell<VecDeque<(Weak<L>, usize)>>,
    is_open: Cell<bool>,
}

impl<L> Default for JournalQueue<L> {
    fn default() -> Self {
        JournalQueue { waiting: RefCell::default(), is_open: Cell::new(true) }
    }
}

impl<L> JournalQueue<L> {
    /// Returns whether a batch may take space: none waits, or its partition is being served.
    #[inline]
    pub(crate) fn is_open(&self) -> bool {
        self.is_open.get()
    }

    /// Adds a partition at the back. The caller avoids duplicates.
    pub(crate) fn push(&self, log: &Rc<L>, batch_bytes: usize) {
        self.waiting.borrow_mut().push_back((Rc::downgrade(log), batch_bytes));
        self.is_open.set(false);
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.borrow().len()
    }

    /// The size of the batch that has waited longest.
    pub(crate) fn first_bytes(&self) -> Option<usize> {
        self.waiting.borrow().front().map(|(_, bytes)| *bytes)
    }

    /// Removes the first partition, and lets it take space during `serve`. Returns `None` if it no
    /// longer exists.
    pub(crate) fn serve_first<T>(&self, serve: impl FnOnce(&Rc<L>) -> T) -> Option<T> {
        let (log, _) = self.waiting.borrow_mut().pop_front()?;
        self.is_open.set(true);
        let served = log.upgrade().as_ref().map(serve);
        self.is_open.set(self.waiting.borrow().is_empty());
        served
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_is_open_only_to_the_partition_that_is_served() {
        let queue = JournalQueue::default();
        let logs = ["large", "small"].map(Rc::new);
        queue.push(&logs[0], 70_000);
        queue.push(&Rc::new("deleted"), 1);
        queue.push(&logs[1], 100);
        let serve = || queue.serve_first(|log| (**log, queue.is_open()));

        assert_eq!((queue.is_open(), queue.first_bytes()), (false, Some(70_000)));
        assert_eq!(serve(), Some(("large", true)));
        assert!(!queue.is_open());
        assert_eq!([serve(), serve()], [None, Some(("small", true))]);
        assert_eq!((queue.is_open(), queue.first_bytes()), (true, None));
    }
}
