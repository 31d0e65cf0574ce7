//! Exponential backoff with jitter and a cap.

use std::time::Duration;

/// The first pause, before jitter.
const FIRST: Duration = Duration::from_millis(20);

/// Counts failed attempts in a row.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    cap: Duration,
    failures: u32,
}

impl Backoff {
    /// Pauses never exceed `cap`.
    pub fn new(cap: Duration) -> Backoff {
        Backoff { cap, failures: 0 }
    }

    /// Changes the longest pause.
    pub fn limit(&mut self, cap: Duration) {
        self.cap = cap;
    }

    /// An attempt succeeded: the next failure starts from the first pause again.
    pub fn reset(&mut self) {
        self.failures = 0;
    }

    /// Records a failure and returns the delay. `random` is uniform in 0..1.
    ///
    /// Half of the delay is fixed and half is random, which spreads out nodes that lost the same
    /// voter.
    pub fn next(&mut self, random: f64) -> Duration {
        let doubled = FIRST.saturating_mul(1 << self.failures.min(16));
        self.failures = self.failures.saturating_add(1);
        let pause = doubled.min(self.cap);
        pause.mul_f64(0.5 + random.clamp(0.0, 1.0) / 2.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_cap_and_start_again_after_success() {
        let mut backoff = Backoff::new(Duration::from_millis(100));

        let pauses: Vec<_> = (0..5).map(|_| backoff.next(1.0).as_millis()).collect();
        assert_eq!(pauses, [20, 40, 80, 100, 100]);

        backoff.reset();
        assert_eq!(backoff.next(0.0).as_millis(), 10);
    }

    #[test]
    fn no_number_of_failures_overflows() {
        let mut backoff = Backoff { cap: Duration::from_secs(1), failures: u32::MAX };

        assert_eq!(backoff.next(1.0), Duration::from_secs(1));
    }
}
