//! A reading of the two clocks by which a leader waits for a node's lease to expire.

use std::time::Duration;

/// A reading of `CLOCK_BOOTTIME` and `CLOCK_MONOTONIC_RAW`.
///
/// Elapsed time is the smaller of the two differences, because the first clock is slewed and the
/// second stops during suspend.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    boottime: Duration,
    monotonic_raw: Duration,
}

impl Reading {
    pub(crate) fn new(boottime: Duration, monotonic_raw: Duration) -> Reading {
        Reading { boottime, monotonic_raw }
    }

    /// Creates a reading in which both clocks have the same value.
    #[must_use]
    pub fn at(both: Duration) -> Reading {
        Reading { boottime: both, monotonic_raw: both }
    }

    /// Returns this reading advanced by `duration`.
    #[must_use]
    pub fn after(self, duration: Duration) -> Reading {
        Reading { boottime: self.boottime + duration, monotonic_raw: self.monotonic_raw + duration }
    }

    /// Returns the later value of each clock.
    pub(super) fn or_later(self, other: Reading) -> Reading {
        Reading::new(self.boottime.max(other.boottime), self.monotonic_raw.max(other.monotonic_raw))
    }

    /// Returns the time that has certainly passed since `earlier`.
    #[must_use]
    pub fn since(self, earlier: Reading) -> Duration {
        let boottime = self.boottime.saturating_sub(earlier.boottime);
        boottime.min(self.monotonic_raw.saturating_sub(earlier.monotonic_raw))
    }
}
