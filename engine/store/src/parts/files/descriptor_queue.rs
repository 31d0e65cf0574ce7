//! Decides which of the tasks that lack a file descriptor try again. It reads no clock.
//!
//! An operation that gets a descriptor wakes the next waiters. The rest of the process closes files
//! without notice, so the shard also lets one waiter try at intervals, however many there are.

use std::cell::Cell;
use std::time::Duration;

use super::wait_queue::WaitQueue;
use crate::job::Job;

#[derive(Debug, Default)]
pub(crate) struct DescriptorQueue {
    /// Each waiter's deadline, on CLOCK_BOOTTIME.
    waiters: WaitQueue<Duration>,
    /// Whether an operation has failed since the last probe.
    has_failed: Cell<bool>,
    /// The task that probes while there are waiters.
    pub(crate) probing: Job,
}

impl DescriptorQueue {
    pub(crate) fn join(&self, deadline: Duration) -> impl Future<Output = ()> + use<> {
        self.has_failed.set(true);
        self.waiters.join(deadline)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    /// Records that a descriptor was free, or has become free. Waking two waiters lets the queue
    /// drain ever faster, with at most two failed attempts for each success.
    pub(crate) fn note_free(&self) {
        self.waiters.wake_first();
        self.waiters.wake_first();
    }

    /// Wakes the first waiter and the overdue ones, or all if the last probe has not failed.
    pub(crate) fn probe(&self, now: Duration) {
        let is_over = !self.has_failed.take();
        self.waiters.wake_first();
        self.waiters.wake_if(|deadline| is_over || *deadline <= now);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn only_one_of_many_waiters_tries_while_the_shortage_lasts() {
        let queue = DescriptorQueue::default();
        let mut waiters: Vec<_> = (0..100).map(|_| Box::pin(queue.join(SECOND))).collect();
        let mut count_woken = || {
            let before = waiters.len();
            waiters.retain_mut(|waiter| waiter.now_or_never().is_none());
            before - waiters.len()
        };

        queue.probe(Duration::ZERO);
        assert_eq!(count_woken(), 1);
        queue.note_free();
        assert_eq!(count_woken(), 2);
        queue.probe(Duration::ZERO);
        assert_eq!(count_woken(), 97, "no waiter has come back, so the shortage is over");
    }

    #[test]
    fn waiter_behind_others_is_woken_at_its_deadline() {
        let queue = DescriptorQueue::default();
        let _first = queue.join(2 * SECOND);
        let patient = queue.join(2 * SECOND);
        let overdue = queue.join(SECOND);

        queue.probe(SECOND);

        assert_eq!([patient.now_or_never(), overdue.now_or_never()], [None, Some(())]);
    }
}
