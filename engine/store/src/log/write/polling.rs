//! Decides whether a shard polls for a short write instead of parking. No I/O and no clock.
//!
//! Polling saves a wake-up, which pays while writers wait for each acknowledgement and the core has
//! nothing else to do. Source: `docs/STORAGE.md#shard-scheduling`.

use std::cell::Cell;
use std::time::Duration;

/// A yield that takes this long has given another process a whole time slice.
const SLOW_YIELD: Duration = Duration::from_millis(1);

/// The shard then neither polls nor yields for this many times as long.
const PAUSE_FACTOR: u32 = 50;
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Times are on CLOCK_BOOTTIME.
#[derive(Debug, Default)]
pub struct Polling {
    /// The loop iterations that are left for the latest write.
    iterations: Cell<u32>,
    completed_at: Cell<Duration>,
    /// The time from the last completion to the latest write.
    gap: Cell<Duration>,
    paused_until: Cell<Duration>,
}

impl Polling {
    pub(crate) fn note_submitted(&self, now: Duration, iterations: u32) {
        self.gap.set(now.saturating_sub(self.completed_at.get()));
        self.iterations.set(if self.is_core_shared(now) { 0 } else { iterations });
    }

    pub(crate) fn note_completed(&self, now: Duration) {
        self.completed_at.set(now);
    }

    /// Uses up one iteration. Returns `false` if the shard should park.
    pub(crate) fn take_iteration(&self, gap_max: Duration) -> bool {
        let left = self.iterations.get();
        self.iterations.set(left.saturating_sub(1));
        left > 0 && self.gap.get() < gap_max
    }

    /// Returns whether a yield would lose the core. A thread that parks gets it back sooner.
    pub fn is_core_shared(&self, now: Duration) -> bool {
        now < self.paused_until.get()
    }

    pub fn note_yield(&self, began: Duration, now: Duration) {
        let took = now.saturating_sub(began);
        if took >= SLOW_YIELD {
            self.paused_until.set(now + took.saturating_mul(PAUSE_FACTOR).min(PAUSE_MAX));
            self.iterations.set(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MICROSECOND: Duration = Duration::from_micros(1);

    fn iterations(polling: &Polling, completed: u32, submitted: u32, gap_max: u32) -> usize {
        polling.note_completed(MICROSECOND * completed);
        polling.note_submitted(MICROSECOND * submitted, 3);
        (0..10).filter(|_| polling.take_iteration(MICROSECOND * gap_max)).count()
    }

    #[test]
    fn shard_polls_only_for_a_write_that_follows_the_last_one_closely() {
        let polling = Polling::default();

        assert_eq!(iterations(&polling, 100, 349, 250), 3);
        assert_eq!(iterations(&polling, 400, 650, 250), 0);
        assert_eq!(iterations(&polling, 700, 700, 0), 0);
    }

    #[test]
    fn slow_yield_pauses_polling() {
        let polling = Polling::default();

        polling.note_yield(Duration::ZERO, MICROSECOND * 2_000);

        assert_eq!(iterations(&polling, 101_000, 101_000, 250), 0);
        assert_eq!(iterations(&polling, 102_000, 102_000, 250), 3);
    }
}
