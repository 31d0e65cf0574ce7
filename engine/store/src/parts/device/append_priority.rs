//! Decides when a write of appends has the device to itself. No I/O and no clock.
//!
//! A durable write waits for whatever else reaches the device during it. So other I/O starts only
//! between such writes, if the appends leave gaps. If they leave none, holding the other I/O back
//! would starve it.

use std::time::Duration;

/// A write has the device to itself only after a gap of at least this fraction (1/n) of the
/// previous write's latency. That leaves other I/O a quarter of the time.
const GAP_SHARE: u32 = 3;

/// A write that takes longer has lost its priority, so a hung write does not stop the reads.
const EXCLUSIVE_MAX: Duration = Duration::from_millis(2);

/// All times are on CLOCK_BOOTTIME.
#[derive(Debug, Default)]
pub(super) struct AppendPriority {
    /// When the last write was submitted.
    submitted: Option<Duration>,
    /// When the gap after the last write is long enough. `None` while a write is in flight.
    gap_end: Option<Duration>,
    exclusive_end: Option<Duration>,
}

impl AppendPriority {
    pub(super) fn note_submitted(&mut self, now: Duration) {
        self.submitted = Some(now);
        if self.gap_end.take().is_some_and(|end| now >= end) {
            self.exclusive_end = Some(now + EXCLUSIVE_MAX);
        }
    }

    pub(super) fn end_exclusive(&mut self) {
        self.exclusive_end = None;
    }

    pub(super) fn note_durable(&mut self, submitted: Duration, now: Duration) {
        if self.submitted == Some(submitted) {
            self.gap_end = Some(now + now.saturating_sub(submitted) / GAP_SHARE);
        }
    }

    pub(super) fn last_submitted(&self) -> Option<Duration> {
        self.submitted
    }

    /// Returns whether no other I/O may start.
    pub(super) fn is_exclusive(&self, now: impl FnOnce() -> Duration) -> bool {
        self.exclusive_end.is_some_and(|end| now() < end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether a write is exclusive `age_micros` after its submission. The write before it
    /// took 300 µs, and ended `gap_micros` earlier.
    fn is_exclusive(gap_micros: u64, age_micros: u64) -> bool {
        let at = Duration::from_micros;
        let mut priority = AppendPriority::default();
        priority.note_submitted(at(0));
        priority.note_durable(at(0), at(300));
        priority.note_submitted(at(300 + gap_micros));
        priority.is_exclusive(|| at(300 + gap_micros + age_micros))
    }

    #[test]
    fn write_is_exclusive_only_after_a_gap_and_not_for_long() {
        assert!(is_exclusive(100, 0));
        assert!(!is_exclusive(99, 0));
        assert!(!is_exclusive(100, 2_000));
    }

    #[test]
    fn overlapping_writes_leave_the_device_shared() {
        let at = Duration::from_millis;
        let mut priority = AppendPriority::default();

        priority.note_submitted(at(0));
        priority.note_submitted(at(1));
        priority.note_durable(at(0), at(2));
        priority.note_submitted(at(9));

        assert!(!priority.is_exclusive(|| at(9)));
    }
}
