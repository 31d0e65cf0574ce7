//! The clock seam: monotonic readings for leases, and wall time for append timestamps.

use std::time::Duration;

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

/// A source of time, shared by every thread of an engine. Reading it must not cost a system call.
pub trait Clock: Send + Sync + std::fmt::Debug + 'static {
    /// Reads both lease clocks. The result is never cached.
    fn now(&self) -> ClockReading;

    /// Reads a very cheap, coarse clock, which advances in ticks of a few milliseconds and stops in
    /// suspend. Use it only to check that very little time has passed.
    fn tick(&self) -> Duration;

    /// Reads wall time. It may jump in either direction, so safety must never depend on it.
    fn wall(&self) -> WallTime;

    /// Returns whether records may expire by [`wall`](Self::wall).
    ///
    /// A clock that is checked against other clocks returns `false` until they have confirmed it.
    /// Retention by age is paused until then.
    fn is_wall_trusted(&self) -> bool {
        true
    }
}
