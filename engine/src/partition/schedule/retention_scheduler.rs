//! The retention state that a shard's partitions share: the clock, the expiry timers, and the limit
//! on concurrent retention passes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::{Rc, Weak};

use palisade_engine_format::WallTime;
use palisade_engine_io::clock::Clock;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::retention_clock::RetentionClock;

/// The partitions of a shard that retention handles at the same time. Partitions that were created
/// together expire together, and each pauses its appends for a moment.
const RETAINED_AT_ONCE: usize = 4;

/// The time at which a partition's oldest record expires, and a number that makes it unique.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ExpiryTimer(WallTime, u64);

/// The retention state of one shard. `L` is the type of a partition's log.
#[derive(Debug)]
pub(crate) struct RetentionScheduler<L> {
    clock: Cell<RetentionClock>,
    permits: Semaphore,
    timers: RefCell<BTreeMap<ExpiryTimer, Weak<L>>>,
    timers_started: Cell<u64>,
}

impl<L> Default for RetentionScheduler<L> {
    fn default() -> Self {
        RetentionScheduler {
            clock: Cell::default(),
            permits: Semaphore::new(RETAINED_AT_ONCE),
            timers: RefCell::default(),
            timers_started: Cell::new(0),
        }
    }
}

impl<L> RetentionScheduler<L> {
    /// Starts a timer for a partition whose oldest record expires after `at`.
    pub(crate) fn start_timer(&self, at: WallTime, log: &Rc<L>) -> ExpiryTimer {
        let timer = ExpiryTimer(at, self.timers_started.replace(self.timers_started.get() + 1));
        self.timers.borrow_mut().insert(timer, Rc::downgrade(log));
        timer
    }

    /// Cancels a timer, unless it has fired.
    pub(crate) fn cancel(&self, timer: Option<ExpiryTimer>) {
        if let Some(timer) = timer {
            self.timers.borrow_mut().remove(&timer);
        }
    }

    pub(crate) fn is_ignoring_jump(&self) -> bool {
        self.clock.get().is_ignoring_jump()
    }

    pub(crate) fn has_timers(&self) -> bool {
        !self.timers.borrow().is_empty()
    }

    /// Fires the earliest timer if `now` has passed it. A log cancels its timer when it is dropped.
    pub(crate) fn pop_expired(&self, now: WallTime) -> Option<Rc<L>> {
        let mut timers = self.timers.borrow_mut();
        let earliest = timers.first_entry().filter(|timer| timer.key().0 < now)?;
        earliest.remove().upgrade()
    }

    /// Waits until retention may handle one more partition.
    pub(crate) async fn acquire(&self) -> SemaphorePermit<'_> {
        self.permits.acquire().await.expect("the semaphore is never closed")
    }

    /// Returns the wall time by which records expire, which is unknown while the system clock is
    /// not trusted. The first call gets the shard's latest append time from `newest_time`.
    pub(crate) fn now(
        &self,
        system: &dyn Clock,
        newest_time: impl FnOnce() -> WallTime,
    ) -> WallTime {
        let mut clock = self.clock.get();
        let boottime = system.now().boottime;
        if clock.is_new() {
            clock.begin(newest_time(), boottime);
        }
        // Another thread may change the time and its trust during the reading.
        let was_trusted = system.is_wall_trusted();
        let wall = system.wall();
        if !was_trusted || !system.is_wall_trusted() {
            self.clock.set(clock);
            return WallTime::UNKNOWN;
        }
        let was_ignoring_jump = clock.is_ignoring_jump();
        let time = clock.read(wall, boottime);
        if clock.is_ignoring_jump() && !was_ignoring_jump {
            tracing::error!(?wall, expected = ?time,
                "the wall clock has jumped ahead; correct it within an hour, or retention will \
                 delete records by it");
        }
        self.clock.set(clock);
        time
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_fire_in_order_once_their_time_has_passed() {
        let scheduler = RetentionScheduler::default();
        let logs = ["late", "early", "cancelled"].map(Rc::new);
        scheduler.start_timer(WallTime(20), &logs[0]);
        scheduler.start_timer(WallTime(10), &logs[1]);
        scheduler.cancel(Some(scheduler.start_timer(WallTime(10), &logs[2])));

        let fired = [WallTime::UNKNOWN, WallTime(10), WallTime(20), WallTime(20), WallTime(21)]
            .map(|now| scheduler.pop_expired(now).map(|log| *log));

        assert_eq!(fired, [None, None, Some("early"), None, Some("late")]);
        assert!(!scheduler.has_timers());
    }
}
