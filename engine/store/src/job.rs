//! The run state of a background job.

use std::cell::Cell;

/// A background task that runs at most once at a time, and again if it was requested meanwhile.
#[derive(Debug, Default)]
pub(crate) struct Job {
    is_running: Cell<bool>,
    is_requested: Cell<bool>,
}

impl Job {
    /// Requests a run. Returns `true` if the caller must start the task.
    pub(crate) fn request(&self) -> bool {
        self.is_requested.set(true);
        !self.is_running.replace(true)
    }

    /// Returns whether the task has another run to do. If not, it must end.
    pub(crate) fn next_run(&self) -> bool {
        self.is_running.set(self.is_requested.take());
        self.is_running.get()
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.is_requested.get()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.is_running.get()
    }
}
