//! The real [`Clock`]: `clock_gettime` calls that the vDSO serves without entering the kernel.

use std::time::Duration;

use rustix::time::{ClockId, Timespec, clock_gettime};

use super::clock::{Clock, ClockReading, WallTime};

/// The [`Clock`] that reads the operating system's clocks.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

/// The thread can be preempted between the two clock reads, which would look as if the clocks had
/// diverged. A reading that took longer than this is repeated. The value is above two ticks of the
/// coarse clock and well below the divergence that invalidates a lease.
const READING_MAX: Duration = Duration::from_millis(9);

/// The maximum number of attempts. If every attempt is preempted, the last reading is used, and a
/// lease then appears unusable.
const READINGS_MAX: u32 = 8;

impl Clock for SystemClock {
    fn now(&self) -> ClockReading {
        read_without_preemption(
            || self.tick(),
            || ClockReading {
                boottime: since_zero(clock_gettime(ClockId::Boottime)),
                monotonic_raw: since_zero(clock_gettime(ClockId::MonotonicRaw)),
            },
        )
    }

    fn tick(&self) -> Duration {
        since_zero(clock_gettime(ClockId::MonotonicCoarse))
    }

    fn wall(&self) -> WallTime {
        let since_1970 = since_zero(clock_gettime(ClockId::Realtime));
        WallTime(u64::try_from(since_1970.as_micros()).unwrap_or(u64::MAX))
    }
}

/// Repeats `read` until it runs without a long preemption. The coarse clock that detects this costs
/// a few nanoseconds, whereas a third precise read would add 50 %.
fn read_without_preemption(
    mut coarse: impl FnMut() -> Duration,
    mut read: impl FnMut() -> ClockReading,
) -> ClockReading {
    let mut before = coarse();
    let mut reading = read();
    for _ in 1..READINGS_MAX {
        let after = coarse();
        if after.saturating_sub(before) <= READING_MAX {
            break;
        }
        before = after;
        reading = read();
    }
    reading
}

/// Converts a timespec. A negative time (possible only for wall time) becomes zero, which means
/// unknown.
fn since_zero(time: Timespec) -> Duration {
    Duration::try_from(time).unwrap_or(Duration::ZERO)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readings_never_go_back() {
        let mut earlier = SystemClock.now();

        for _ in 0..1000 {
            let later = SystemClock.now();
            assert!(later.boottime >= earlier.boottime);
            assert!(later.monotonic_raw >= earlier.monotonic_raw);
            earlier = later;
        }
    }

    fn reading(ms: u64) -> ClockReading {
        let at = Duration::from_millis(ms);
        ClockReading { boottime: at, monotonic_raw: at }
    }

    #[test]
    fn preempted_reading_is_repeated() {
        let mut coarse = [0, 40, 44].map(Duration::from_millis).into_iter();
        let mut readings = [reading(1), reading(41), reading(45)].into_iter();

        let taken = read_without_preemption(|| coarse.next().unwrap(), || readings.next().unwrap());

        assert_eq!(taken, reading(41));
    }

    #[test]
    fn attempts_are_bounded_under_constant_preemption() {
        let mut count = 0;
        let mut ms = 0;
        let coarse = || {
            ms += 50;
            Duration::from_millis(ms)
        };

        read_without_preemption(coarse, || {
            count += 1;
            reading(count)
        });

        assert_eq!(count, u64::from(READINGS_MAX));
    }

    #[test]
    fn wall_time_is_known_and_in_microseconds() {
        let year_2020 = WallTime(1_577_836_800_000_000);
        let year_2200 = WallTime(7_258_118_400_000_000);

        let wall = SystemClock.wall();

        assert!(wall > year_2020);
        assert!(wall < year_2200);
    }

    #[test]
    fn time_before_zero_is_unknown() {
        assert_eq!(since_zero(Timespec { tv_sec: -1, tv_nsec: 0 }), Duration::ZERO);
    }
}
