//! The wall time that retention goes by: one that leaps ahead is believed only once it has stayed there.
//!
//! What has expired is gone for good, on every replica, and a clock that somebody set wrong is right again in minutes. So is one
//! that was wrong when the machine started. Pure: the caller reads the clocks.

use std::time::Duration;

use crate::io::clock::WallTime;

/// By how much the wall clock may be ahead of the time that has passed since it was last believed.
const LEAP_MIN: Duration = Duration::from_secs(60);

/// How long a leap is doubted.
const DOUBTED_FOR: Duration = Duration::from_secs(3_600);

/// What retention believes of the time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RetentionClock {
    /// The wall time believed, and the time since boot at that moment.
    last: Option<(WallTime, Duration)>,
    /// Since when the wall clock has been far ahead.
    doubted_since: Option<Duration>,
}

impl RetentionClock {
    /// Tells whether the wall clock is far ahead of what is believed.
    #[must_use]
    pub(crate) fn is_doubting(&self) -> bool {
        self.doubted_since.is_some()
    }

    /// Tells whether nothing was read so far.
    #[must_use]
    pub(crate) fn is_new(&self) -> bool {
        self.last.is_none()
    }

    /// Begins with the time of the newest record, if the machine has started a moment ago: its clock may not have been set yet.
    pub(crate) fn begin(&mut self, newest: WallTime, boottime: Duration) {
        if newest != WallTime::UNKNOWN && boottime < DOUBTED_FOR {
            self.last = Some((newest, boottime));
            self.doubted_since = Some(Duration::ZERO);
        }
    }

    /// Takes in a reading of the clocks and returns the time to go by. `boottime` runs whatever anybody sets.
    pub(crate) fn read(&mut self, wall: WallTime, boottime: Duration) -> WallTime {
        let Some((believed, at)) = self.last else {
            self.last = Some((wall, boottime));
            return wall;
        };
        let passed = u64::try_from(boottime.saturating_sub(at).as_micros()).unwrap_or(u64::MAX);
        let expected = WallTime(believed.0.saturating_add(passed));
        let is_leap = u128::from(wall.0.saturating_sub(expected.0)) > LEAP_MIN.as_micros();
        let since = self.doubted_since.unwrap_or(boottime);
        if is_leap && boottime.saturating_sub(since) < DOUBTED_FOR {
            self.doubted_since = Some(since);
            self.last = Some((expected, boottime));
            return expected;
        }
        self.doubted_since = None;
        self.last = Some((wall, boottime));
        wall
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600;

    fn read(clock: &mut RetentionClock, wall_s: u64, boot_s: u64) -> u64 {
        clock.read(WallTime(wall_s * 1_000_000), Duration::from_secs(boot_s)).0 / 1_000_000
    }

    #[test]
    fn leap_that_is_taken_back_expires_nothing() {
        let mut clock = RetentionClock::default();
        assert_eq!(read(&mut clock, 1_000, 0), 1_000);
        assert_eq!(read(&mut clock, 1_012, 10), 1_012, "clocks are corrected all the time");

        assert_eq!(read(&mut clock, 90_000, 20), 1_022);
        assert_eq!(read(&mut clock, 90_010, 30), 1_032);

        assert_eq!(read(&mut clock, 1_040, 40), 1_040);
    }

    #[test]
    fn leap_that_stays_is_believed_in_the_end() {
        let mut clock = RetentionClock::default();
        read(&mut clock, 1_000, 0);

        assert_eq!(read(&mut clock, 90_000, 10), 1_010);
        assert_eq!(read(&mut clock, 90_000 + HOUR - 1, 9 + HOUR), 1_009 + HOUR);
        assert_eq!(read(&mut clock, 90_000 + HOUR, 10 + HOUR), 90_000 + HOUR);
        assert_eq!(read(&mut clock, 90_001 + HOUR, 11 + HOUR), 90_001 + HOUR);
    }

    #[test]
    fn clock_of_a_machine_that_has_just_started_is_believed_once_it_had_time_to_be_set() {
        let newest = WallTime(1_000 * 1_000_000);
        let mut clock = RetentionClock::default();
        clock.begin(newest, Duration::from_secs(20));
        assert_eq!(read(&mut clock, 90_000, 20), 1_000);
        assert_eq!(read(&mut clock, 90_010, 30), 1_010);
        assert_eq!(read(&mut clock, 90_000 + HOUR, 20 + HOUR), 90_000 + HOUR);

        let mut clock = RetentionClock::default();
        clock.begin(newest, Duration::from_secs(20));
        assert_eq!(read(&mut clock, 1_040, 20), 1_040, "it agrees with the records");

        let mut clock = RetentionClock::default();
        clock.begin(newest, Duration::from_secs(HOUR));
        assert_eq!(read(&mut clock, 90_000, HOUR), 90_000, "the machine has long been running");
    }

    #[test]
    fn clock_that_is_set_back_is_believed_at_once() {
        let mut clock = RetentionClock::default();
        read(&mut clock, 90_000, 0);

        assert_eq!(read(&mut clock, 1_000, 10), 1_000);
        assert_eq!(read(&mut clock, 1_010, 20), 1_010);
    }
}
