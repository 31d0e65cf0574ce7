//! How long work in the background waits for what the machine lacks: file descriptors, and room on the disk.

use std::cell::Cell;
use std::time::Duration;

use super::context::LogContext;
use crate::io::disk::{Disk, DiskError};

/// How long a task that needs a file descriptor waits before it asks again.
pub(crate) const DESCRIPTOR_RETRY_AFTER: Duration = Duration::from_millis(50);

/// How long an engine that closes waits for file descriptors, or room on its disk. A partition that got none is left unclean,
/// and walked by the next open.
const CLOSING_WAIT_MAX: Duration = Duration::from_secs(5);

/// How long an engine that opens waits while no file can be opened at all: then other parts of the process keep the descriptors.
const OPENING_WAIT_MAX: Duration = Duration::from_secs(10);

/// How often at most the log says that file descriptors are wanting.
const WARNING_EVERY: Duration = Duration::from_secs(10);

/// Since when a shard does without.
#[derive(Debug, Default)]
pub(super) struct Patience {
    has_opened: Cell<bool>,
    closing_since: Cell<Option<Duration>>,
    /// Since when no file could be opened.
    without_files_since: Cell<Option<Duration>>,
    /// When the log last said that file descriptors are wanting.
    warned_of_files: Cell<Option<Duration>>,
}

impl<D: Disk> LogContext<D> {
    /// Runs an operation that needs a file descriptor, again while the process has none left: nothing was done then. For
    /// work in the background only.
    pub(crate) async fn with_descriptor<T>(
        &self,
        operation: impl AsyncFn() -> Result<T, DiskError>,
    ) -> Result<T, DiskError> {
        loop {
            match operation().await {
                Err(error) if error.is_out_of_files() => {
                    if !self.wait_for_descriptors(&error).await {
                        return Err(error);
                    }
                }
                answer => {
                    self.patience.without_files_since.set(None);
                    return answer;
                }
            }
        }
    }

    /// Waits until there may be file descriptors again. Returns `false` once the engine has been closing, or opening, for so long that
    /// it must do without.
    pub(super) async fn wait_for_descriptors(&self, error: &DiskError) -> bool {
        let patience = &self.patience;
        let now = self.clock.now().boottime;
        let since = patience.without_files_since.get().unwrap_or(now);
        patience.without_files_since.set(Some(since));
        let has_given_up = !patience.has_opened.get() && now >= since + OPENING_WAIT_MAX;
        if has_given_up || !self.may_wait() {
            return false;
        }
        let last = patience.warned_of_files.get();
        if last.is_none_or(|last| now >= last + WARNING_EVERY) {
            patience.warned_of_files.set(Some(now));
            tracing::warn!(%error, "no file descriptors are left: raise the limit on open files");
        }
        self.close_idle_files();
        self.runtime.sleep(DESCRIPTOR_RETRY_AFTER).await;
        true
    }

    /// Notes that a recovery goes on: it will give its files back.
    pub(super) fn note_recovering(&self) {
        self.patience.without_files_since.set(None);
    }

    /// Tells whether work in the background may go on waiting for what the machine lacks.
    pub(super) fn may_wait(&self) -> bool {
        let now = self.clock.now().boottime;
        self.patience.closing_since.get().is_none_or(|since| now < since + CLOSING_WAIT_MAX)
    }

    /// Notes that all partitions are open: from here on work in the background waits for as long as it takes.
    pub(crate) fn end_opening(&self) {
        self.patience.has_opened.set(true);
        self.clear_if_due();
    }

    pub(super) fn has_opened(&self) -> bool {
        self.patience.has_opened.get()
    }

    /// Notes that the engine closes: from here on nothing waits for long.
    pub(crate) fn begin_closing(&self) {
        self.patience.closing_since.set(Some(self.clock.now().boottime));
    }

    pub(super) fn is_closing(&self) -> bool {
        self.patience.closing_since.get().is_some()
    }
}
