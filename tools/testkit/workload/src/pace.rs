//! The pause between two requests of a client.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;

/// `Clone` shares it.
#[derive(Clone, Debug)]
pub struct Pace {
    interval: Duration,
    hurry: Arc<Notify>,
}

impl Pace {
    #[must_use]
    pub fn new(interval: Duration) -> Pace {
        Pace { interval, hurry: Arc::default() }
    }

    /// Returns a pace whose pause is at least `interval`, and which is hurried with this one.
    #[must_use]
    pub fn at_least(&self, interval: Duration) -> Pace {
        Pace { interval: interval.max(self.interval), hurry: self.hurry.clone() }
    }

    pub fn interval(&self) -> Duration {
        self.interval
    }

    pub async fn wait(&self) {
        let _either = tokio::time::timeout(self.interval, self.hurry.notified()).await;
    }

    /// Ends all pauses, so that a fault finds requests in flight even if the clients are slow.
    pub fn hurry(&self) {
        self.hurry.notify_waiters();
    }
}
