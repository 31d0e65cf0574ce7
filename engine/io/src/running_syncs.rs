//! Counts the syncs that have not reported their result yet, so that a task can wait for them.
//!
//! A sync counts itself in one of two phases. A waiter sends new syncs to the other phase as soon
//! as that is empty, so syncs that keep starting cannot starve it. A sync itself never waits here.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Mutex, PoisonError};

use tokio::sync::Notify;

/// The running syncs of all threads of an engine.
#[derive(Debug, Default)]
pub(crate) struct RunningSyncs {
    counts: [AtomicUsize; 2],
    /// The index of the count that a new sync joins.
    phase: AtomicBool,
    /// How often the phase has changed. Only a waiter takes this lock.
    phase_changes: Mutex<u64>,
    /// Whether the next sync that empties its phase must notify `phase_emptied`.
    is_awaited: AtomicBool,
    phase_emptied: Notify,
}

/// One running sync. Drop it only after its failure has been recorded.
#[derive(Debug)]
pub(crate) struct RunningSync<'a> {
    syncs: &'a RunningSyncs,
    count: &'a AtomicUsize,
}

impl RunningSyncs {
    /// Counts a sync. Call this before the kernel gets the request.
    #[inline]
    pub(crate) fn begin(&self) -> RunningSync<'_> {
        let count = &self.counts[usize::from(self.phase.load(SeqCst))];
        count.fetch_add(1, SeqCst);
        RunningSync { syncs: self, count }
    }

    /// Waits for the end of every sync that began before this call.
    ///
    /// A phase is entered only when it is empty. After two changes, each phase has thus been empty.
    pub(crate) async fn wait(&self) {
        let changes_end = *self.phase_changes.lock().unwrap_or_else(PoisonError::into_inner) + 2;
        while !self.advance_to(changes_end) {
            let emptied = self.phase_emptied.notified();
            self.is_awaited.store(true, SeqCst);
            // A sync that ended before the store above has notified nobody.
            if self.advance_to(changes_end) {
                return;
            }
            emptied.await;
        }
    }

    /// Changes the phase while the other one is empty. Returns whether `changes_end` was reached.
    fn advance_to(&self, changes_end: u64) -> bool {
        let mut changes = self.phase_changes.lock().unwrap_or_else(PoisonError::into_inner);
        while *changes < changes_end {
            let other = !self.phase.load(SeqCst);
            if self.counts[usize::from(other)].load(SeqCst) > 0 {
                return false;
            }
            self.phase.store(other, SeqCst);
            *changes += 1;
        }
        true
    }

    #[cold]
    fn wake_waiters(&self) {
        self.is_awaited.store(false, SeqCst);
        self.phase_emptied.notify_waiters();
    }
}

impl Drop for RunningSync<'_> {
    #[inline]
    fn drop(&mut self) {
        if self.count.fetch_sub(1, SeqCst) == 1 && self.syncs.is_awaited.load(SeqCst) {
            self.syncs.wake_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn waiter_waits_for_earlier_syncs_but_not_for_later_ones() {
        let syncs = RunningSyncs::default();
        let earlier = syncs.begin();
        let mut first = pin!(syncs.wait());
        assert!(first.as_mut().now_or_never().is_none());
        let later = syncs.begin();
        let mut second = pin!(syncs.wait());
        assert!(second.as_mut().now_or_never().is_none());

        drop(earlier);

        assert!(first.now_or_never().is_some());
        assert!(second.as_mut().now_or_never().is_none());
        drop(later);
        assert!(second.now_or_never().is_some());
    }

    /// One thread always has a sync running, and publishes its number just before it ends.
    #[test]
    fn waiters_see_the_reports_of_a_thread_whose_syncs_overlap() {
        let syncs = RunningSyncs::default();
        let begun = AtomicUsize::new(0);
        let reported = AtomicUsize::new(0);
        let is_over = AtomicBool::new(false);
        let sync_for_ever = || {
            let mut running = syncs.begin();
            while !is_over.load(SeqCst) {
                let next = syncs.begin();
                reported.store(begun.fetch_add(1, SeqCst), SeqCst);
                drop(std::mem::replace(&mut running, next));
                std::thread::yield_now();
            }
            reported.store(usize::MAX, SeqCst);
        };
        let sees_every_report = || {
            (0..200).all(|_| {
                let begun = begun.load(SeqCst);
                futures_executor::block_on(syncs.wait());
                reported.load(SeqCst) >= begun
            })
        };

        let results = std::thread::scope(|scope| {
            scope.spawn(sync_for_ever);
            let waiters = [scope.spawn(sees_every_report), scope.spawn(sees_every_report)];
            let results = waiters.map(|waiter| waiter.join().unwrap());
            is_over.store(true, SeqCst);
            results
        });

        assert_eq!(results, [true, true]);
    }
}
