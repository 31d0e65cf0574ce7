//! The drill: a period in which a voter behaves as if the majority were lost.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The end of the latest drill, or `None` if there has been none since the process started.
#[derive(Debug, Default)]
pub(crate) struct Drill(Mutex<Option<Instant>>);

impl Drill {
    /// Starts a drill that replaces any current one. A zero duration ends the current drill.
    pub(crate) fn set(&self, duration: Duration) {
        tracing::warn!(
            lasts = ?duration,
            "drill: this voter behaves as if the majority were lost"
        );
        *self.lock() = Instant::now().checked_add(duration);
    }

    /// Returns the remaining time of the drill, if one is in progress.
    pub(crate) fn remaining(&self) -> Option<Duration> {
        let end = (*self.lock())?;
        end.checked_duration_since(Instant::now()).filter(|remaining| !remaining.is_zero())
    }

    pub(crate) fn is_active(&self) -> bool {
        self.remaining().is_some()
    }

    /// Lets a restarted voter join a drill, given the remaining time that each responding peer
    /// reports. All of them must be in the drill: otherwise some have only missed its end.
    pub(crate) fn join(&self, peers_remaining_ms: impl Iterator<Item = Option<u64>>) {
        if self.lock().is_some() {
            return;
        }
        // `None` sorts first, so one peer outside the drill makes the minimum `None`.
        if let Some(remaining_ms) = peers_remaining_ms.min().flatten() {
            self.set(Duration::from_millis(remaining_ms));
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn restarted_voter_joins_only_a_drill_that_all_peers_are_in() {
        let drill = Drill::default();

        drill.join([].into_iter());
        drill.join([Some(HOUR_MS), None].into_iter());
        assert!(!drill.is_active());

        drill.join([Some(2 * HOUR_MS), Some(HOUR_MS)].into_iter());
        assert!(drill.remaining().unwrap() <= Duration::from_millis(HOUR_MS));
    }

    #[test]
    fn ended_drill_is_not_joined_again() {
        let drill = Drill::default();
        drill.set(Duration::from_millis(HOUR_MS));

        drill.set(Duration::ZERO);
        drill.join([Some(HOUR_MS)].into_iter());

        assert!(!drill.is_active());
    }
}
