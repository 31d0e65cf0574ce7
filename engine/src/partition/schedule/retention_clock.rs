//! The wall clock for retention, which ignores a forward jump until it has lasted an hour.
//!
//! Expired records are deleted permanently on every replica, while a wrong clock, whether mis-set
//! or wrong at boot, is usually corrected within minutes. The caller supplies the clock readings.

use std::time::Duration;

use palisade_engine_format::WallTime;

/// A wall clock that is more than this ahead of the expected time has jumped.
const JUMP_MIN: Duration = Duration::from_secs(60);

/// How long a jump is ignored.
const JUMP_IGNORED_FOR: Duration = Duration::from_secs(3_600);

/// Filters forward jumps out of the wall clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RetentionClock {
    /// The last accepted wall time, and the time since boot at that moment.
    last: Option<(WallTime, Duration)>,
    /// When the current jump was first seen.
    jumped_at: Option<Duration>,
}

impl RetentionClock {
    /// Returns whether a jump is being ignored.
    #[must_use]
    pub(crate) fn is_ignoring_jump(&self) -> bool {
        self.jumped_at.is_some()
    }

    /// Returns whether the clock has no reading yet.
    #[must_use]
    pub(crate) fn is_new(&self) -> bool {
        self.last.is_none()
    }

    /// Starts from the newest record's time if the machine booted recently, because its wall clock
    /// may not be set yet.
    pub(crate) fn begin(&mut self, newest: WallTime, boottime: Duration) {
        if newest != WallTime::UNKNOWN && boottime < JUMP_IGNORED_FOR {
            self.last = Some((newest, boottime));
            self.jumped_at = Some(Duration::ZERO);
        }
    }

    /// Takes a reading of both clocks, and returns the time for retention. `boottime` cannot be
    /// set, so it reveals jumps.
    pub(crate) fn read(&mut self, wall: WallTime, boottime: Duration) -> WallTime {
        let Some((accepted, at)) = self.last else {
            self.last = Some((wall, boottime));
            return wall;
        };
        let passed = u64::try_from(boottime.saturating_sub(at).as_micros()).unwrap_or(u64::MAX);
        let expected = WallTime(accepted.0.saturating_add(passed));
        let is_jump = u128::from(wall.0.saturating_sub(expected.0)) > JUMP_MIN.as_micros();
        let since = self.jumped_at.unwrap_or(boottime);
        if is_jump && boottime.saturating_sub(since) < JUMP_IGNORED_FOR {
            self.jumped_at = Some(since);
            self.last = Some((expected, boottime));
            return expected;
        }
        self.jumped_at = None;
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
    fn corrected_jump_expires_nothing() {
        let mut clock = RetentionClock::default();
        assert_eq!(read(&mut clock, 1_000, 0), 1_000);
        assert_eq!(read(&mut clock, 1_012, 10), 1_012, "clocks are corrected all the time");

        assert_eq!(read(&mut clock, 90_000, 20), 1_022);
        assert_eq!(read(&mut clock, 90_010, 30), 1_032);

        assert_eq!(read(&mut clock, 1_040, 40), 1_040);
    }

    #[test]
    fn lasting_jump_is_accepted_after_an_hour() {
        let mut clock = RetentionClock::default();
        read(&mut clock, 1_000, 0);

        assert_eq!(read(&mut clock, 90_000, 10), 1_010);
        assert_eq!(read(&mut clock, 90_000 + HOUR - 1, 9 + HOUR), 1_009 + HOUR);
        assert_eq!(read(&mut clock, 90_000 + HOUR, 10 + HOUR), 90_000 + HOUR);
        assert_eq!(read(&mut clock, 90_001 + HOUR, 11 + HOUR), 90_001 + HOUR);
    }

    #[test]
    fn clock_after_boot_is_trusted_once_it_had_time_to_be_set() {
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
    fn backward_jump_is_accepted_at_once() {
        let mut clock = RetentionClock::default();
        read(&mut clock, 90_000, 0);

        assert_eq!(read(&mut clock, 1_000, 10), 1_000);
        assert_eq!(read(&mut clock, 1_010, 20), 1_010);
    }
}
