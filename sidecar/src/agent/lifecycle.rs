//! [`Lifecycle`]: whether a node is waiting, serving or failed, and whether it is stopping.

use tokio::sync::watch;

use super::config::NodeError;

/// The phase of a node and its stop flag. A failure is final, and the flag is never lowered.
#[derive(Debug)]
pub(crate) struct Lifecycle {
    phase: watch::Sender<Phase>,
    stopping: watch::Sender<bool>,
}

/// The state of a node as its status shows it.
#[derive(Clone, Debug)]
pub(crate) enum Phase {
    /// The node has no session and keeps retrying.
    Waiting {
        /// A description for operators.
        reason: String,
    },
    /// The node has a session and has applied its first full set of grants.
    Serving,
    /// The node has failed permanently.
    Failed(NodeError),
}

impl Default for Lifecycle {
    fn default() -> Lifecycle {
        let phase = Phase::Waiting { reason: "starting".to_owned() };
        Lifecycle { phase: watch::channel(phase).0, stopping: watch::channel(false).0 }
    }
}

impl Lifecycle {
    pub(crate) fn phase(&self) -> Phase {
        self.phase.borrow().clone()
    }

    pub(crate) fn watch_phase(&self) -> watch::Receiver<Phase> {
        self.phase.subscribe()
    }

    pub(crate) fn has_failed(&self) -> bool {
        matches!(*self.phase.borrow(), Phase::Failed(_))
    }

    /// Changes the phase unless the node has failed: tasks that still run must not hide a failure.
    pub(crate) fn set_phase(&self, phase: Phase) {
        self.phase.send_if_modified(|current| {
            let is_final = matches!(current, Phase::Failed(_));
            if !is_final {
                *current = phase;
            }
            !is_final
        });
    }

    /// Tells every task of the node to stop.
    pub(crate) fn stop(&self) {
        self.stopping.send_replace(true);
    }

    pub(crate) fn is_stopping(&self) -> bool {
        *self.stopping.borrow()
    }

    pub(crate) fn watch_stop(&self) -> watch::Receiver<bool> {
        self.stopping.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_is_final() {
        let lifecycle = Lifecycle::default();
        lifecycle.set_phase(Phase::Serving);
        assert!(!lifecycle.has_failed());

        lifecycle.set_phase(Phase::Failed(NodeError::Stopped));
        lifecycle.set_phase(Phase::Serving);

        assert!(matches!(lifecycle.phase(), Phase::Failed(NodeError::Stopped)));
    }

    #[test]
    fn task_that_starts_after_the_stop_sees_it() {
        let lifecycle = Lifecycle::default();

        lifecycle.stop();

        assert!(lifecycle.is_stopping());
        assert!(*lifecycle.watch_stop().borrow());
    }
}
