//! What a voter knows about leadership beyond the Raft core: its barrier, a transfer in progress,
//! and the times at which the group last made progress.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::watch;
use tokio::time::Instant;

/// The leadership state of one voter. Its terms never decrease, and at most one transfer is in
/// progress.
#[derive(Debug)]
pub(crate) struct Leadership {
    /// The term in which this process has committed a no-op as the leader. From then on it has
    /// applied every entry of earlier terms.
    barrier: watch::Sender<Option<u64>>,
    is_transferring: AtomicBool,
    times: Mutex<Timestamps>,
}

#[derive(Debug)]
struct Timestamps {
    /// When a change or the canary was last admitted.
    admitted: Option<Instant>,
    /// When a leader with a majority was last seen. Before the first one, the voter's start.
    led: Instant,
    /// The term and the time of this voter's latest successful leader check.
    confirmed: Option<(u64, Instant)>,
    /// The leader's name, or `None` for no leader, and when that last changed.
    leader: Option<(Option<String>, Instant)>,
}

impl Leadership {
    pub(crate) fn new(now: Instant) -> Leadership {
        let times = Timestamps { admitted: None, led: now, confirmed: None, leader: None };
        Leadership {
            barrier: watch::channel(None).0,
            is_transferring: AtomicBool::new(false),
            times: Mutex::new(times),
        }
    }

    pub(crate) fn record_barrier(&self, term: u64) {
        let previous = self.barrier.send_replace(Some(term));
        assert!(previous <= Some(term), "the barrier's term must not decrease");
    }

    pub(crate) fn clear_barrier(&self) {
        self.barrier.send_replace(None);
    }

    pub(crate) fn has_barrier(&self, term: u64) -> bool {
        *self.barrier.borrow() == Some(term)
    }

    /// Waits until this voter has committed its barrier in `term`, which may never happen.
    pub(crate) async fn barrier_committed(&self, term: u64) {
        // `self` owns the sender, so the wait cannot fail.
        drop(self.barrier.subscribe().wait_for(|committed| *committed == Some(term)).await);
    }

    /// Starts a transfer of the leadership. Returns false if one is already in progress.
    pub(crate) fn begin_transfer(&self) -> bool {
        !self.is_transferring.swap(true, Ordering::Relaxed)
    }

    pub(crate) fn end_transfer(&self) {
        let was_transferring = self.is_transferring.swap(false, Ordering::Relaxed);
        assert!(was_transferring, "only a transfer that has begun can end");
    }

    /// Returns whether a transfer is in progress. During one the voter does not act as the leader.
    pub(crate) fn is_transferring(&self) -> bool {
        self.is_transferring.load(Ordering::Relaxed)
    }

    /// Records that a change was admitted at `at`, unless a later one is already known.
    pub(crate) fn record_admitted(&self, at: Instant) {
        let mut times = self.times();
        times.admitted = times.admitted.max(Some(at));
    }

    pub(crate) fn last_admitted(&self) -> Option<Instant> {
        self.times().admitted
    }

    /// Records that some voter was the leader at `at`, with a majority behind it.
    pub(crate) fn record_led(&self, at: Instant) {
        let mut times = self.times();
        times.led = times.led.max(at);
    }

    /// Returns when a leader was last seen, or the voter's start if none has been.
    pub(crate) fn last_led(&self) -> Instant {
        self.times().led
    }

    /// Records that a majority confirmed this voter as the leader of `term`.
    pub(crate) fn record_confirmed(&self, term: u64, at: Instant) {
        let previous = self.times().confirmed.replace((term, at));
        assert!(previous.is_none_or(|(known, _)| known <= term), "a term must not decrease");
    }

    pub(crate) fn last_confirmed(&self, term: u64) -> Option<Instant> {
        self.times().confirmed.filter(|(known, _)| *known == term).map(|(_, at)| at)
    }

    /// Records the current leader, or that there is none.
    pub(crate) fn observe_leader(&self, leader: Option<String>, now: Instant) {
        let mut times = self.times();
        if times.leader.as_ref().is_none_or(|(known, _)| *known != leader) {
            times.leader = Some((leader, now));
        }
    }

    /// Returns since when `leader` has been observed, if it is the latest observation.
    pub(crate) fn leader_since(&self, leader: Option<&str>) -> Option<Instant> {
        let times = self.times();
        let (known, since) = times.leader.as_ref()?;
        (known.as_deref() == leader).then_some(*since)
    }

    fn times(&self) -> MutexGuard<'_, Timestamps> {
        self.times.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::FutureExt as _;

    use super::*;

    fn instants() -> [Instant; 3] {
        let start = Instant::now();
        [0, 1, 2].map(|seconds| start + Duration::from_secs(seconds))
    }

    #[tokio::test]
    async fn barrier_and_confirmation_hold_only_for_their_term() {
        let [start, later, _] = instants();
        let leadership = Leadership::new(start);

        leadership.record_barrier(3);
        leadership.record_confirmed(3, later);

        leadership.barrier_committed(3).await;
        assert_eq!(leadership.barrier_committed(4).now_or_never(), None);
        assert_eq!([3, 4].map(|term| leadership.last_confirmed(term)), [Some(later), None]);
        leadership.clear_barrier();
        assert!(!leadership.has_barrier(3));
    }

    #[test]
    fn only_one_transfer_runs_at_a_time() {
        let leadership = Leadership::new(Instant::now());

        assert!(leadership.begin_transfer());
        assert!(!leadership.begin_transfer());
        leadership.end_transfer();

        assert!(!leadership.is_transferring());
    }

    #[test]
    fn delayed_report_does_not_move_the_times_back() {
        let [start, earlier, later] = instants();
        let leadership = Leadership::new(start);

        for at in [later, earlier] {
            leadership.record_admitted(at);
            leadership.record_led(at);
        }

        assert_eq!((leadership.last_admitted(), leadership.last_led()), (Some(later), later));
    }

    #[test]
    fn leader_since_restarts_only_when_the_leader_changes() {
        let [first, second, third] = instants();
        let leadership = Leadership::new(first);

        leadership.observe_leader(Some("v1".into()), first);
        leadership.observe_leader(Some("v1".into()), second);
        assert_eq!(leadership.leader_since(Some("v1")), Some(first));

        leadership.observe_leader(None, third);
        assert_eq!(leadership.leader_since(Some("v1")), None);
        assert_eq!(leadership.leader_since(None), Some(third));
    }
}
