//! Limits how often a warning is logged whose cause can repeat many times a second.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The shortest time between two warnings of one kind.
const INTERVAL: Duration = Duration::from_secs(10);

/// Remembers when one kind of warning was last logged.
#[derive(Debug, Default)]
pub struct RareWarning(Mutex<Option<Instant>>);

impl RareWarning {
    /// Returns whether to log the warning now. If so, the interval restarts.
    pub fn is_due(&self) -> bool {
        self.is_due_at(Instant::now())
    }

    fn is_due_at(&self, now: Instant) -> bool {
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = logged.is_none_or(|logged| now >= logged + INTERVAL);
        if is_due {
            *logged = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_warning_is_logged_and_then_one_an_interval() {
        let warning = RareWarning::default();
        let start = Instant::now();

        let is_due = |second: &u64| warning.is_due_at(start + Duration::from_secs(*second));

        assert_eq!((0..25).filter(is_due).collect::<Vec<_>>(), [0, 10, 20]);
    }
}
