//! The tasks of a shard that wait for one resource, in the order of their arrival.

use std::cell::RefCell;
use std::collections::VecDeque;

use tokio::sync::oneshot;

/// Each waiter has a `Need`, by which the resource's owner decides when to wake it.
#[derive(Debug)]
pub(crate) struct WaitQueue<Need>(RefCell<VecDeque<(Need, oneshot::Sender<()>)>>);

impl<Need> Default for WaitQueue<Need> {
    fn default() -> Self {
        WaitQueue(RefCell::default())
    }
}

impl<Need> WaitQueue<Need> {
    /// Joins the queue at once. Dropping the future leaves it.
    pub(crate) fn join(&self, need: Need) -> impl Future<Output = ()> + use<Need> {
        let (sender, woken) = oneshot::channel();
        self.0.borrow_mut().push_back((need, sender));
        // Dropping the sender wakes the waiter.
        async move { _ = woken.await }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }

    /// Wakes the waiters whose need `is_met`, in order.
    pub(crate) fn wake_if(&self, mut is_met: impl FnMut(&Need) -> bool) {
        self.0.borrow_mut().retain(|(need, sender)| !sender.is_closed() && !is_met(need));
    }

    /// Wakes the task that has waited longest.
    pub(crate) fn wake_first(&self) {
        let mut waiters = self.0.borrow_mut();
        while waiters.pop_front().is_some_and(|(_, sender)| sender.is_closed()) {}
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn first_waiter_is_the_oldest_that_has_not_left() {
        let queue = WaitQueue::default();
        drop(queue.join(()));
        let second = queue.join(());
        let third = queue.join(());

        queue.wake_first();

        assert_eq!([second.now_or_never(), third.now_or_never()], [Some(()), None]);
    }

    #[test]
    fn waiter_stays_until_its_need_is_met() {
        let queue = WaitQueue::default();
        let mut large = pin!(queue.join(9));
        let small = queue.join(1);

        queue.wake_if(|need| *need <= 5);

        assert_eq!([large.as_mut().now_or_never(), small.now_or_never()], [None, Some(())]);
        queue.wake_if(|need| *need <= 9);
        assert!(large.now_or_never().is_some() && queue.is_empty());
    }
}
