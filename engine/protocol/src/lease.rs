//! The lease, and the atomics through which every shard checks it on each append.
//!
//! The deadline is `sent + duration` on two local clocks. The clock that is further ahead decides,
//! and the lease is void if the clocks diverge. Source: docs/PROTOCOL.md.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use palisade_engine_format::ClockReading;

/// How far the two lease clocks may always diverge before the lease is void. An older lease
/// tolerates an eighth of its age, so that slewing by a time daemon does not void it.
pub const CLOCKS_PARTED_MAX: Duration = Duration::from_millis(20);

/// The clocks may diverge by this fraction (1/n) of a lease's age. That is safe because the faster
/// clock ends the lease. Source: chrony.conf(5), `maxslewrate`: one part in twelve by default, and
/// Linux allows one in ten.
const SLEW_SHARE: u64 = 8;

/// The state of the lease at one instant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseState {
    /// The lease is valid.
    Usable {
        /// The time until the deadline, on the clock that is further ahead.
        left: Duration,
    },
    /// The deadline has passed, or the node has no lease.
    Expired,
    /// The two lease clocks have diverged since the lease was requested, for example because the
    /// machine was suspended. The lease counts as expired.
    ClocksParted,
}

/// A lease as its holder measures it: valid for `duration` from the moment it was requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTerm {
    /// The clock reading taken *before* the lease request was sent. A later reading would let the
    /// holder outlive the lease that the coordinator granted.
    pub sent: ClockReading,
    /// How long the lease lasts from `sent`.
    pub duration: Duration,
}

impl LeaseTerm {
    /// Returns the state of the lease at `now`.
    #[must_use]
    pub fn state_at(self, now: ClockReading) -> LeaseState {
        let deadline = Deadline::of(self);
        deadline.state_at(now, true, || nanoseconds(self.duration))
    }
}

/// A lease's deadline on each clock, in nanoseconds. Zero means no lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Deadline {
    boottime_ns: u64,
    monotonic_raw_ns: u64,
}

impl Deadline {
    const NONE: Deadline = Deadline { boottime_ns: 0, monotonic_raw_ns: 0 };

    fn of(lease: LeaseTerm) -> Deadline {
        Deadline {
            boottime_ns: nanoseconds(lease.sent.boottime.saturating_add(lease.duration)),
            monotonic_raw_ns: nanoseconds(lease.sent.monotonic_raw.saturating_add(lease.duration)),
        }
    }

    /// Both deadlines include the same duration, so their difference is the clocks' difference at
    /// send time. `duration_ns` is called only if the clocks have diverged, which keeps it off the
    /// append path.
    fn state_at(
        self,
        now: ClockReading,
        whole: bool,
        duration_ns: impl FnOnce() -> u64,
    ) -> LeaseState {
        if self == Deadline::NONE {
            return LeaseState::Expired;
        }
        let boottime = nanoseconds(now.boottime);
        let raw = nanoseconds(now.monotonic_raw);
        let left = self
            .boottime_ns
            .saturating_sub(boottime)
            .min(self.monotonic_raw_ns.saturating_sub(raw));
        if left == 0 {
            return LeaseState::Expired;
        }
        let apart_then = i128::from(self.boottime_ns) - i128::from(self.monotonic_raw_ns);
        let apart_now = i128::from(boottime) - i128::from(raw);
        let parted = apart_then.abs_diff(apart_now);
        if whole
            && parted > CLOCKS_PARTED_MAX.as_nanos()
            && parted > u128::from(duration_ns().saturating_sub(left) / SLEW_SHARE)
        {
            return LeaseState::ClocksParted;
        }
        LeaseState::Usable { left: Duration::from_nanos(left) }
    }
}

fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// The lease that every shard checks. One thread at a time writes it, and readers take no lock.
///
/// A reader that races with a write sees one old and one new deadline. Deadlines only grow during a
/// lease, so that pair expires no later than the new lease. Only the divergence check is skipped
/// until the next read, and no reader ever spins on a preempted writer.
#[derive(Debug, Default)]
pub struct SharedLease {
    version: AtomicU64,
    boottime_ns: AtomicU64,
    monotonic_raw_ns: AtomicU64,
    duration_ns: AtomicU64,
    /// When the last lease was requested, on the boot clock.
    sent_ns: AtomicU64,
}

impl SharedLease {
    /// Stores a new lease. Calls must not overlap, which the gate's lock ensures.
    pub fn set(&self, lease: LeaseTerm) {
        self.duration_ns.store(nanoseconds(lease.duration), Ordering::Release);
        self.store(Deadline::of(lease));
        self.sent_ns.store(nanoseconds(lease.sent.boottime), Ordering::Release);
    }

    /// Drops the lease, so that every later check fails.
    pub fn clear(&self) {
        self.store(Deadline::NONE);
    }

    /// Returns the state of the lease at `now`.
    #[must_use]
    pub fn state_at(&self, now: ClockReading) -> LeaseState {
        let before = self.version.load(Ordering::Acquire);
        let deadline = Deadline {
            boottime_ns: self.boottime_ns.load(Ordering::Acquire),
            monotonic_raw_ns: self.monotonic_raw_ns.load(Ordering::Acquire),
        };
        let after = self.version.load(Ordering::Acquire);
        let whole = before == after && before.is_multiple_of(2);
        deadline.state_at(now, whole, || self.duration_ns.load(Ordering::Acquire))
    }

    /// Returns whether the node has got a lease that it requested after `reading`.
    #[doc(hidden)]
    pub fn was_requested_after(&self, reading: ClockReading) -> bool {
        self.sent_ns.load(Ordering::Acquire) > nanoseconds(reading.boottime)
    }

    fn store(&self, deadline: Deadline) {
        self.version.fetch_add(1, Ordering::AcqRel);
        self.boottime_ns.store(deadline.boottime_ns, Ordering::Release);
        self.monotonic_raw_ns.store(deadline.monotonic_raw_ns, Ordering::Release);
        self.version.fetch_add(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn reading(boottime_ms: u64, raw_ms: u64) -> ClockReading {
        ClockReading {
            boottime: Duration::from_millis(boottime_ms),
            monotonic_raw: Duration::from_millis(raw_ms),
        }
    }

    fn lease() -> LeaseTerm {
        LeaseTerm { sent: reading(10_000, 9_000), duration: SECOND }
    }

    #[test]
    fn lease_counts_from_sending() {
        assert_eq!(
            lease().state_at(reading(10_999, 9_999)),
            LeaseState::Usable { left: Duration::from_millis(1) }
        );
        assert_eq!(lease().state_at(reading(11_000, 10_000)), LeaseState::Expired);
    }

    #[test]
    fn faster_clock_ends_the_lease() {
        assert_eq!(lease().state_at(reading(11_000, 9_999)), LeaseState::Expired);
        assert_eq!(lease().state_at(reading(10_999, 10_000)), LeaseState::Expired);
    }

    #[test]
    fn diverged_clocks_void_the_lease() {
        assert_eq!(lease().state_at(reading(10_100, 9_121)), LeaseState::ClocksParted);
        assert_eq!(
            lease().state_at(reading(10_100, 9_120)),
            LeaseState::Usable { left: Duration::from_millis(880) }
        );
    }

    #[test]
    fn slewing_by_a_tenth_keeps_the_lease_until_the_faster_clock_ends_it() {
        let shared = SharedLease::default();
        shared.set(lease());

        for raw in (0..900).step_by(10) {
            for boottime in [raw + raw / 10, raw - raw / 10] {
                let left = SECOND - Duration::from_millis(raw.max(boottime));
                let state = shared.state_at(reading(10_000 + boottime, 9_000 + raw));
                assert_eq!(state, LeaseState::Usable { left }, "{raw} {boottime}");
            }
        }
        assert_eq!(shared.state_at(reading(10_800, 9_600)), LeaseState::ClocksParted);
    }

    #[test]
    fn no_lease_is_expired() {
        let shared = SharedLease::default();

        assert_eq!(shared.state_at(reading(0, 0)), LeaseState::Expired);
    }

    #[test]
    fn renewal_extends_and_clear_ends() {
        let shared = SharedLease::default();
        shared.set(lease());
        let now = reading(10_500, 9_500);
        assert!(matches!(shared.state_at(now), LeaseState::Usable { .. }));

        shared.clear();

        assert_eq!(shared.state_at(now), LeaseState::Expired);
    }
}
