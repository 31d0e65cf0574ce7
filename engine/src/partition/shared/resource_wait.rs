//! How long work in the background waits for what the machine lacks: file descriptors, and room on the disk.

use std::cell::Cell;
use std::time::Duration;

use crate::io::disk::{Disk, DiskError};
use crate::partition::context::LogContext;
use crate::partition::store::segments::file_budget::FileBudget;

/// How long a task that needs a file descriptor waits before it asks again.
pub(crate) const DESCRIPTOR_RETRY_AFTER: Duration = Duration::from_millis(50);

/// How long an engine that closes waits for file descriptors, or room on its disk. A partition that got none is left unclean,
/// and walked by the next open.
const CLOSING_WAIT_MAX: Duration = Duration::from_secs(5);

/// How long an engine that opens waits while no file can be opened at all: then other parts of the process keep the descriptors.
const OPENING_WAIT_MAX: Duration = Duration::from_secs(10);

/// How long a running engine waits for a file descriptor before it answers the caller with an
/// error. Partitions that roll together give theirs back within a few syncs.
const RUNNING_WAIT_MAX: Duration = Duration::from_secs(3);

/// How often at most the log says that file descriptors are wanting.
const WARNING_EVERY: Duration = Duration::from_secs(10);

/// Since when a shard does without.
#[derive(Debug, Default)]
pub(crate) struct Patience {
    has_opened: Cell<bool>,
    closing_since: Cell<Option<Duration>>,
    /// Since when no file could be opened.
    without_files_since: Cell<Option<Duration>>,
    /// When the log last said that file descriptors are wanting.
    warned_of_files: Cell<Option<Duration>>,
    file_budget: Cell<Option<FileBudget>>,
}

impl Patience {
    pub(crate) fn file_budget(&self) -> Option<FileBudget> {
        self.file_budget.get()
    }
}

/// Since when one operation has been waiting for a file descriptor.
#[derive(Debug, Default)]
pub(crate) struct DescriptorWait(Option<Duration>);

impl<D: Disk> LogContext<D> {
    /// Runs an operation that needs a file descriptor, again for a while if the process has none
    /// left: nothing was done then. For work in the background only.
    pub(crate) async fn with_descriptor<T>(
        &self,
        operation: impl AsyncFn() -> Result<T, DiskError>,
    ) -> Result<T, DiskError> {
        let mut wait = DescriptorWait::default();
        loop {
            match operation().await {
                Err(error) if error.is_out_of_files() => {
                    if !self.wait_for_descriptors(&error, &mut wait).await {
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

    /// Waits until there may be file descriptors again. Returns `false` once the operation, or its
    /// whole shard, has done without for too long. A running engine always waits once, so a task
    /// that tries again does not spin.
    pub(crate) async fn wait_for_descriptors(
        &self,
        error: &DiskError,
        wait: &mut DescriptorWait,
    ) -> bool {
        let patience = &self.patience;
        let now = self.clock.now().boottime;
        let since = patience.without_files_since.get().unwrap_or(now);
        patience.without_files_since.set(Some(since));
        let has_given_up = if self.is_closing() {
            !self.may_wait()
        } else if self.has_opened() {
            wait.0.is_some_and(|own| now >= own.min(since) + RUNNING_WAIT_MAX)
        } else {
            now >= since + OPENING_WAIT_MAX
        };
        if has_given_up {
            return false;
        }
        wait.0.get_or_insert(now);
        self.warn_of_files(error);
        self.close_idle_files();
        self.runtime.sleep(DESCRIPTOR_RETRY_AFTER).await;
        true
    }

    /// Logs that file descriptors are wanting, unless that was logged a moment ago.
    pub(crate) fn warn_of_files(&self, error: &DiskError) {
        let (last, now) = (&self.patience.warned_of_files, self.clock.now().boottime);
        if last.get().is_none_or(|last| now >= last + WARNING_EVERY) {
            last.set(Some(now));
            tracing::warn!(%error, "no file descriptors are left: raise the limit on open files");
        }
    }

    /// Tells whether an error is a lack of file descriptors that is worth another attempt later.
    pub(crate) fn is_shortage(&self, error: &DiskError) -> bool {
        error.is_out_of_files() && self.may_wait()
    }

    /// Notes that a recovery goes on: it will give its files back.
    pub(crate) fn note_recovering(&self) {
        self.patience.without_files_since.set(None);
    }

    /// Tells whether work in the background may go on waiting for what the machine lacks.
    pub(crate) fn may_wait(&self) -> bool {
        let now = self.clock.now().boottime;
        self.patience.closing_since.get().is_none_or(|since| now < since + CLOSING_WAIT_MAX)
    }

    /// Notes that all partitions are open: from here on they start within `file_budget`.
    pub(crate) fn end_opening(&self, file_budget: Option<FileBudget>) {
        self.patience.file_budget.set(file_budget);
        self.patience.has_opened.set(true);
        self.clear_if_due();
    }

    pub(crate) fn has_opened(&self) -> bool {
        self.patience.has_opened.get()
    }

    /// Notes that the engine closes: from here on nothing waits for long.
    pub(crate) fn begin_closing(&self) {
        self.patience.closing_since.set(Some(self.clock.now().boottime));
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.patience.closing_since.get().is_some()
    }
}
