//! The simulated clocks of one machine: virtual time, plus the machine's own drift and jumps.
//!
//! The clocks advance only with virtual time. A machine's three clocks can be skewed independently,
//! as real ones are.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use palisade_engine_format::{ClockReading, WallTime};

use crate::runtime::{SimulatedRuntime, VirtualTime};
use palisade_engine_io::clock::Clock;

/// Wall time at the start of a simulation: a day in 2023, far from 0, which means unknown.
const WALL_AT_START: Duration = Duration::from_secs(1_700_000_000);

/// The tick of a kernel with `HZ=250`.
const TICK: Duration = Duration::from_millis(4);

const MILLION: i128 = 1_000_000;

/// Selects one of a machine's clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SimulatedClockKind {
    /// CLOCK_BOOTTIME.
    Boottime,
    /// CLOCK_MONOTONIC_RAW.
    MonotonicRaw,
    /// CLOCK_REALTIME.
    Wall,
}

/// A machine's clocks. `Clone` shares them.
#[derive(Clone, Debug)]
pub struct SimulatedClock {
    virtual_time: Arc<VirtualTime>,
    /// In the order of [`SimulatedClockKind`].
    skews: Arc<Mutex<[Skew; 3]>>,
}

/// A linear mapping from virtual time to a clock's reading, valid from `since`.
#[derive(Clone, Copy, Debug)]
struct Skew {
    since: Duration,
    reading_then: Duration,
    drift_ppm: i32,
}

impl Skew {
    fn reading_at(&self, now: Duration) -> Duration {
        if self.drift_ppm == 0 {
            return self.reading_then + now.saturating_sub(self.since);
        }
        let passed = i128::try_from(now.saturating_sub(self.since).as_nanos()).expect("fits");
        let skewed = passed * (MILLION + i128::from(self.drift_ppm)) / MILLION;
        self.reading_then + Duration::from_nanos(u64::try_from(skewed.max(0)).expect("fits"))
    }
}

impl SimulatedClock {
    /// Creates a machine's clocks, initially without drift.
    #[must_use]
    pub fn new(runtime: &SimulatedRuntime) -> SimulatedClock {
        let line = |reading_then| Skew { since: Duration::ZERO, reading_then, drift_ppm: 0 };
        SimulatedClock {
            virtual_time: runtime.scheduler().virtual_time(),
            skews: Arc::new(Mutex::new([
                line(Duration::ZERO),
                line(Duration::ZERO),
                line(WALL_AT_START),
            ])),
        }
    }

    /// Makes one clock run fast by `drift_ppm` parts per million from now on, or slow if the value
    /// is negative.
    ///
    /// # Panics
    ///
    /// If `drift_ppm` is below -1,000,000. A clock can jump backwards but never runs backwards.
    pub fn set_drift(&self, kind: SimulatedClockKind, drift_ppm: i32) {
        assert!(i128::from(drift_ppm) >= -MILLION, "a drift below -1,000,000 ppm");
        self.skew(kind, |reading| reading, drift_ppm);
    }

    /// Steps one clock forward by `duration`. This models a suspend for boottime and a clock step
    /// for wall time.
    pub fn jump(&self, kind: SimulatedClockKind, duration: Duration) {
        let drift_ppm = self.drift_of(kind);
        self.skew(kind, |reading| reading + duration, drift_ppm);
    }

    /// Moves wall time backwards by `duration`, at most to 0. The lease clocks never do that.
    pub fn jump_wall_back(&self, duration: Duration) {
        let drift_ppm = self.drift_of(SimulatedClockKind::Wall);
        self.skew(SimulatedClockKind::Wall, |reading| reading.saturating_sub(duration), drift_ppm);
    }

    /// Resets the lease clocks to zero, as a reboot does. Wall time continues.
    pub fn reboot(&self) {
        self.skew(
            SimulatedClockKind::Boottime,
            |_| Duration::ZERO,
            self.drift_of(SimulatedClockKind::Boottime),
        );
        self.skew(
            SimulatedClockKind::MonotonicRaw,
            |_| Duration::ZERO,
            self.drift_of(SimulatedClockKind::MonotonicRaw),
        );
    }

    fn skew(&self, kind: SimulatedClockKind, to: impl Fn(Duration) -> Duration, drift_ppm: i32) {
        let now = self.virtual_time.now();
        let skew = &mut self.skews()[kind as usize];
        *skew = Skew { since: now, reading_then: to(skew.reading_at(now)), drift_ppm };
    }

    fn drift_of(&self, kind: SimulatedClockKind) -> i32 {
        self.skews()[kind as usize].drift_ppm
    }

    fn skews(&self) -> MutexGuard<'_, [Skew; 3]> {
        self.skews.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn reading(&self, kind: SimulatedClockKind) -> Duration {
        self.skews()[kind as usize].reading_at(self.virtual_time.now())
    }
}

impl Clock for SimulatedClock {
    fn now(&self) -> ClockReading {
        let skews = self.skews();
        let now = self.virtual_time.now();
        ClockReading {
            boottime: skews[SimulatedClockKind::Boottime as usize].reading_at(now),
            monotonic_raw: skews[SimulatedClockKind::MonotonicRaw as usize].reading_at(now),
        }
    }

    fn tick(&self) -> Duration {
        let now = self.virtual_time.now();
        let since_tick = u64::try_from(now.as_nanos() % TICK.as_nanos()).expect("below a tick");
        now - Duration::from_nanos(since_tick)
    }

    fn wall(&self) -> WallTime {
        let microseconds = self.reading(SimulatedClockKind::Wall).as_micros();
        WallTime(u64::try_from(microseconds).expect("a wall time before the year 586912"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn clocks_of_machines_follow_virtual_time_each_at_its_own_rate() {
        let runtime = SimulatedRuntime::new(1);
        let true_clock = SimulatedClock::new(&runtime);
        let fast = SimulatedClock::new(&runtime);
        fast.set_drift(SimulatedClockKind::Boottime, 1_000);
        let true_start = true_clock.now();
        let fast_start = fast.now();

        runtime.run_for(HOUR);

        assert_eq!(true_clock.now().elapsed_for_holder(true_start), HOUR);
        assert_eq!(fast.now().elapsed_for_waiter(fast_start), HOUR);
        assert_eq!(fast.now().parted_since(fast_start), Duration::from_millis(3600));
    }

    #[test]
    fn drift_set_later_does_not_change_the_past() {
        let runtime = SimulatedRuntime::new(1);
        let clock = SimulatedClock::new(&runtime);
        runtime.run_for(HOUR);

        clock.set_drift(SimulatedClockKind::MonotonicRaw, -500_000);
        let at_change = clock.now().monotonic_raw;
        runtime.run_for(HOUR);

        assert_eq!(at_change, HOUR);
        assert_eq!(clock.now().monotonic_raw, HOUR + HOUR / 2);
    }

    #[test]
    fn wall_clock_steps_do_not_affect_lease_clocks() {
        let runtime = SimulatedRuntime::new(1);
        let clock = SimulatedClock::new(&runtime);
        let start = clock.now();
        let wall = clock.wall();

        clock.jump(SimulatedClockKind::Wall, HOUR);
        let ahead = clock.wall();
        clock.jump_wall_back(HOUR * 2);

        assert_eq!(ahead.0 - wall.0, 3_600_000_000);
        assert_eq!(wall.0 - clock.wall().0, 3_600_000_000);
        assert_eq!(clock.now(), start);
    }

    #[test]
    fn suspension_shows_on_boottime_alone() {
        let runtime = SimulatedRuntime::new(1);
        let clock = SimulatedClock::new(&runtime);
        let start = clock.now();

        clock.jump(SimulatedClockKind::Boottime, HOUR);

        assert_eq!(clock.now().parted_since(start), HOUR);
        assert_eq!(clock.now().elapsed_for_holder(start), HOUR);
        assert_eq!(clock.now().elapsed_for_waiter(start), Duration::ZERO);
    }
}
