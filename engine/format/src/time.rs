//! Readings of the clocks, as plain values.

use std::time::{Duration, SystemTime};

/// One reading of the two monotonic clocks that leases use.
///
/// Neither clock is sufficient alone. CLOCK_BOOTTIME counts time in suspend but is slewed by NTP.
/// CLOCK_MONOTONIC_RAW is never slewed but stops in suspend. Source: clock_gettime(2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockReading {
    /// CLOCK_BOOTTIME.
    pub boottime: Duration,
    /// CLOCK_MONOTONIC_RAW.
    pub monotonic_raw: Duration,
}

impl ClockReading {
    /// Returns the time since `earlier` for a lease holder: the larger of the two clocks' values.
    #[must_use]
    pub fn elapsed_for_holder(self, earlier: ClockReading) -> Duration {
        let (boottime, raw) = self.elapsed_both(earlier);
        boottime.max(raw)
    }

    /// Returns the time since `earlier` for a node that waits for a lease to expire: the smaller of
    /// the two clocks' values.
    #[must_use]
    pub fn elapsed_for_waiter(self, earlier: ClockReading) -> Duration {
        let (boottime, raw) = self.elapsed_both(earlier);
        boottime.min(raw)
    }

    /// Returns how far the two clocks have diverged since `earlier`.
    #[must_use]
    pub fn parted_since(self, earlier: ClockReading) -> Duration {
        let (boottime, raw) = self.elapsed_both(earlier);
        boottime.abs_diff(raw)
    }

    fn elapsed_both(self, earlier: ClockReading) -> (Duration, Duration) {
        (
            self.boottime.saturating_sub(earlier.boottime),
            self.monotonic_raw.saturating_sub(earlier.monotonic_raw),
        )
    }
}

/// An append time or a client's timestamp, in microseconds since 1970; `0` means unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WallTime(pub u64);

impl WallTime {
    /// The time is unknown. Data with this timestamp never expires by age.
    pub const UNKNOWN: WallTime = WallTime(0);
}

impl From<SystemTime> for WallTime {
    /// A time before 1970 becomes [`WallTime::UNKNOWN`].
    fn from(time: SystemTime) -> WallTime {
        let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        WallTime(u64::try_from(since.as_micros()).unwrap_or(u64::MAX))
    }
}

impl From<WallTime> for SystemTime {
    fn from(time: WallTime) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_micros(time.0)
    }
}
