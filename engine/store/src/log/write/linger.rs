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
    acknowledged: usize,
    until: Duration,
    iterations: u32,
}

impl Linger {
    /// Records that a completion at `now` acknowledged `acknowledged` appends, and that its write
    /// lasted `took`.
    ///
    /// The linger lasts at most `took`, which is what an extra small write would cost the other
    /// callers.
    pub(crate) fn record_acknowledged(
        &mut self,
        acknowledged: usize,
        now: Duration,
        took: Duration,
    ) {
        if acknowledged > 0 {
            *self = Linger { acknowledged, until: now + took, iterations: 0 };
        }
    }

    /// Records one loop iteration of lingering.
    pub(crate) fn note_iteration(&mut self) {
        self.iterations += 1;
    }

    /// Returns whether to keep lingering: more than an eighth of the callers acknowledged last are
    /// not yet among the `waiting`, and the linger has not timed out.
    pub(crate) fn should_linger(
        self,
        waiting: impl FnOnce() -> usize,
        now: impl FnOnce() -> Duration,
    ) -> bool {
        self.acknowledged >= LINGER_CALLERS_MIN
            && waiting() < self.acknowledged - self.acknowledged / 8
            && self.iterations < LINGER_ITERATIONS_MAX
            && now() < self.until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_micros(1_000);
    const TOOK: Duration = Duration::from_micros(100);

    fn acknowledged(count: usize) -> Linger {
        let mut callers = Linger::default();
        callers.record_acknowledged(count, NOW, TOOK);
        callers
    }

    #[test]
    fn lingers_until_most_callers_are_back() {
        assert!(acknowledged(64).should_linger(|| 1, || NOW));
        assert!(acknowledged(64).should_linger(|| 55, || NOW));
        assert!(!acknowledged(64).should_linger(|| 56, || NOW));
    }

    #[test]
    fn few_callers_do_not_linger() {
        assert!(!Linger::default().should_linger(|| 0, || NOW));
        assert!(!acknowledged(1).should_linger(|| 0, || NOW));
        assert!(!acknowledged(3).should_linger(|| 1, || NOW));
    }

    #[test]
    fn linger_lasts_at_most_one_write() {
        let later = |micros| move || NOW + Duration::from_micros(micros);
        assert!(acknowledged(64).should_linger(|| 1, later(99)));
        assert!(!acknowledged(64).should_linger(|| 1, later(100)));
    }

    #[test]
    fn linger_ends_even_if_the_clock_stalls() {
        let mut callers = acknowledged(64);
        for _ in 0..LINGER_ITERATIONS_MAX {
            assert!(callers.should_linger(|| 1, || NOW));
            callers.note_iteration();
        }
        assert!(!callers.should_linger(|| 1, || NOW));
    }

    #[test]
    fn completion_without_acknowledgements_changes_nothing() {
        let mut callers = acknowledged(64);
        callers.record_acknowledged(0, NOW + TOOK, TOOK);
        assert!(callers.should_linger(|| 1, || NOW));
    }
}
