//! Whether a voter is running, stopping or stopped, and why it stopped.

use std::sync::OnceLock;
use std::time::Duration;

use palisade_sidecar_metadata::stop_flag::raised;
use tokio::sync::watch;
use tokio::time::Instant;

/// The phases of a voter. They only advance: running, stopping, stopped.
#[derive(Debug)]
pub(crate) struct Lifecycle {
    started: Instant,
    stopping: watch::Sender<bool>,
    stopped: watch::Sender<bool>,
    /// The error that stopped the voter. A requested stop leaves it empty.
    failure: OnceLock<String>,
}

impl Lifecycle {
    pub(crate) fn new() -> Lifecycle {
        Lifecycle {
            started: Instant::now(),
            stopping: watch::channel(false).0,
            stopped: watch::channel(false).0,
            failure: OnceLock::new(),
        }
    }

    pub(crate) fn uptime(&self) -> Duration {
        self.started.elapsed()
    }

    /// Asks the voter's tasks to end.
    pub(crate) fn request_stop(&self) {
        self.stopping.send_replace(true);
    }

    /// Stops the voter because of an error. The first error is the one that is reported.
    pub(crate) fn fail(&self, error: String) {
        self.failure.get_or_init(|| error);
        self.request_stop();
    }

    /// Returns true from the stop request on, also after the voter has stopped.
    pub(crate) fn is_stopping(&self) -> bool {
        *self.stopping.borrow()
    }

    pub(crate) async fn stop_requested(&self) {
        raised(&mut self.stopping.subscribe()).await;
    }

    /// Records that every task has ended and that the directory is unlocked.
    pub(crate) fn mark_stopped(&self) {
        assert!(self.is_stopping(), "a voter stops only after a stop request or a failure");
        self.stopped.send_replace(true);
    }

    /// Waits until the voter has stopped, and returns the error that stopped it, if any.
    pub(crate) async fn stopped(&self) -> Option<String> {
        raised(&mut self.stopped.subscribe()).await;
        self.failure.get().cloned()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn requested_stop_completes_without_an_error() {
        let lifecycle = Lifecycle::new();
        assert_eq!(lifecycle.stop_requested().now_or_never(), None);

        lifecycle.request_stop();

        lifecycle.stop_requested().await;
        assert_eq!(lifecycle.stopped().now_or_never(), None);
        lifecycle.mark_stopped();
        assert_eq!(lifecycle.stopped().await, None);
    }

    #[tokio::test]
    async fn first_failure_is_reported() {
        let lifecycle = Lifecycle::new();

        lifecycle.fail("disk".into());
        lifecycle.fail("later".into());
        lifecycle.mark_stopped();

        assert_eq!(lifecycle.stopped().await.as_deref(), Some("disk"));
    }

    #[test]
    #[should_panic(expected = "only after a stop request")]
    fn running_voter_cannot_be_marked_stopped() {
        Lifecycle::new().mark_stopped();
    }
}
