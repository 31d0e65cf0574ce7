//! Group-commit linger: decides whether to delay a small write because more appends are about to
//! arrive. No I/O and no clock.
//!
//! Callers that wait for each acknowledgement all append again right after a group completes, but
//! those on other threads arrive a little later than the shard could submit. Without lingering, the
//! first arrivals would make a small write that the rest wait behind, and every second write would
//! be small. Callers with their own pace fill the next group while the last one is in flight, and
//! cause no delay.

use std::time::Duration;

/// The most loop iterations to linger after a completion, even if the clock does not advance.
const LINGER_ITERATIONS_MAX: u32 = 64;

/// With fewer callers than this, lingering gains too little.
const LINGER_CALLERS_MIN: usize = 4;

/// The linger state: how many appends the last completion acknowledged, and how long to wait for
/// their callers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Linger {
    answered: usize,
    until: Duration,
    turns: u32,
}

impl Linger {
    /// Records that a completion at `now` acknowledged `answered` appends, and that its write
    /// lasted `took`.
    ///
    /// The linger lasts at most `took`, which is what an extra small write would cost the other
    /// callers.
    pub(crate) fn record_acknowledged(&mut self, answered: usize, now: Duration, took: Duration) {
        if answered > 0 {
            *self = Linger { answered, until: now + took, turns: 0 };
        }
    }

    /// Records one loop iteration of lingering.
    pub(crate) fn note_turn(&mut self) {
        self.turns += 1;
    }

    /// Returns whether to keep lingering: more than an eighth of the callers acknowledged last are
    /// not yet among the `waiting`, and the linger has not timed out.
    pub(crate) fn is_expecting(self, waiting: usize, now: impl FnOnce() -> Duration) -> bool {
        self.answered >= LINGER_CALLERS_MIN
            && waiting < self.answered - self.answered / 8
            && self.turns < LINGER_ITERATIONS_MAX
            && now() < self.until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_micros(1_000);
    const TOOK: Duration = Duration::from_micros(100);

    fn answered(count: usize) -> Linger {
        let mut callers = Linger::default();
        callers.record_acknowledged(count, NOW, TOOK);
        callers
    }

    #[test]
    fn lingers_until_most_callers_are_back() {
        assert!(answered(64).is_expecting(1, || NOW));
        assert!(answered(64).is_expecting(55, || NOW));
        assert!(!answered(64).is_expecting(56, || NOW));
    }

    #[test]
    fn few_callers_do_not_linger() {
        assert!(!Linger::default().is_expecting(0, || NOW));
        assert!(!answered(1).is_expecting(0, || NOW));
        assert!(!answered(3).is_expecting(1, || NOW));
    }

    #[test]
    fn linger_lasts_at_most_one_write() {
        let later = |micros| move || NOW + Duration::from_micros(micros);
        assert!(answered(64).is_expecting(1, later(99)));
        assert!(!answered(64).is_expecting(1, later(100)));
    }

    #[test]
    fn linger_ends_even_if_the_clock_stalls() {
        let mut callers = answered(64);
        for _ in 0..LINGER_ITERATIONS_MAX {
            assert!(callers.is_expecting(1, || NOW));
            callers.note_turn();
        }
        assert!(!callers.is_expecting(1, || NOW));
    }

    #[test]
    fn completion_without_acknowledgements_changes_nothing() {
        let mut callers = answered(64);
        callers.record_acknowledged(0, NOW + TOOK, TOOK);
        assert!(callers.is_expecting(1, || NOW));
    }
}
