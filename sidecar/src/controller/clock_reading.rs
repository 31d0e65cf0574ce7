//! One look at this machine's clocks, as one who waits for another's lease to end counts them.

use std::time::Duration;

/// A reading of CLOCK_BOOTTIME and CLOCK_MONOTONIC_RAW.
///
/// The waiter trusts whichever says less has passed: the first is slewed, the second stops in suspension.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    boottime: Duration,
    monotonic_raw: Duration,
}

impl Reading {
    pub(crate) fn new(boottime: Duration, monotonic_raw: Duration) -> Reading {
        Reading { boottime, monotonic_raw }
    }

    /// Makes a reading on which both clocks show the same.
    #[must_use]
    pub fn at(both: Duration) -> Reading {
        Reading { boottime: both, monotonic_raw: both }
    }

    /// What the clocks show so much later.
    #[must_use]
    pub fn after(self, duration: Duration) -> Reading {
        Reading { boottime: self.boottime + duration, monotonic_raw: self.monotonic_raw + duration }
    }

    /// The time since `earlier` that has passed for certain: the smaller of the two.
    #[must_use]
    pub fn since(self, earlier: Reading) -> Duration {
        let boottime = self.boottime.saturating_sub(earlier.boottime);
        boottime.min(self.monotonic_raw.saturating_sub(earlier.monotonic_raw))
    }
}
