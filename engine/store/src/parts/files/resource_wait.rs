//! Decides how long background work waits for file descriptors and disk space. It reads no clock.

use std::cell::Cell;
use std::time::Duration;

use palisade_engine_io::disk::DiskError;

use super::budget::FileBudget;

/// The retry delay when no file descriptor is free.
pub const DESCRIPTOR_RETRY_AFTER: Duration = Duration::from_millis(50);

/// How long a closing engine waits for file descriptors or disk space. A partition that times out
/// stays unclean, and the next open recovers it.
const CLOSING_WAIT_MAX: Duration = Duration::from_secs(5);

/// How long an opening engine waits while it cannot open any file. After that, other parts of the
/// process must be holding the descriptors.
const OPENING_WAIT_MAX: Duration = Duration::from_secs(10);

/// How long a running engine waits for a file descriptor before it fails the request. Partitions
/// that roll at the same time release theirs within a few fsyncs.
pub(crate) const RUNNING_WAIT_MAX: Duration = Duration::from_secs(3);

/// The minimum interval between warnings about file descriptors.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// When one operation began to wait for a file descriptor.
#[derive(Debug, Default)]
pub(crate) struct DescriptorWait(Option<Duration>);

/// Whether a shard is opening, running or closing, and since when it has lacked file descriptors.
#[derive(Debug, Default)]
pub(crate) struct ResourceWaits {
    has_opened: Cell<bool>,
    closing_since: Cell<Option<Duration>>,
    shortage_since: Cell<Option<Duration>>,
    last_warning: Cell<Option<Duration>>,
    file_budget: Cell<Option<FileBudget>>,
}

impl ResourceWaits {
    /// Records that all partitions are open. From now on they start within `file_budget`.
    pub(crate) fn end_opening(&self, file_budget: Option<FileBudget>) {
        self.file_budget.set(file_budget);
        self.has_opened.set(true);
    }

    pub(crate) fn file_budget(&self) -> Option<FileBudget> {
        self.file_budget.get()
    }

    /// Records that the engine is closing. From now on nothing waits for long.
    pub(crate) fn begin_closing(&self, now: Duration) {
        self.closing_since.set(Some(now));
    }

    pub(crate) fn is_opening(&self) -> bool {
        !self.has_opened.get()
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.closing_since.get().is_some()
    }

    /// Returns whether background work may keep waiting for descriptors or disk space.
    pub(crate) fn may_wait(&self, now: Duration) -> bool {
        self.closing_since.get().is_none_or(|since| now < since + CLOSING_WAIT_MAX)
    }

    /// Records that a file was opened, or that a recovery is making progress and will close its
    /// files.
    pub(crate) fn note_progress(&self) {
        self.shortage_since.set(None);
    }

    /// Decides until when an operation that found no descriptor waits for one. Returns `None` if it
    /// gives up. A running engine always retries once, so that a task which loops does not spin.
    pub(crate) fn deadline(&self, wait: &mut DescriptorWait, now: Duration) -> Option<Duration> {
        let since = self.shortage_since.get().unwrap_or(now);
        self.shortage_since.set(Some(since));
        let is_first = wait.0.is_none();
        let own = *wait.0.get_or_insert(now);
        let (deadline, always_retries) = match self.closing_since.get() {
            Some(closing_since) => (closing_since + CLOSING_WAIT_MAX, false),
            None if self.has_opened.get() => (own.min(since) + RUNNING_WAIT_MAX, is_first),
            None => (since + OPENING_WAIT_MAX, false),
        };
        (now < deadline || always_retries).then_some(deadline)
    }

    /// Logs the shortage of descriptors, unless it was logged a moment ago.
    pub(crate) fn warn(&self, error: &DiskError, now: Duration) {
        if self.last_warning.get().is_none_or(|last| now >= last + WARNING_INTERVAL) {
            self.last_warning.set(Some(now));
            tracing::warn!(%error, "no file descriptors are left: raise the limit on open files");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn running_shard_gives_up_but_every_operation_retries_once() {
        let waits = ResourceWaits::default();
        let mut first = DescriptorWait::default();
        waits.end_opening(None);

        assert!(waits.deadline(&mut first, Duration::ZERO).is_some());
        assert!(waits.deadline(&mut first, RUNNING_WAIT_MAX).is_none());
        let mut second = DescriptorWait::default();
        assert!(waits.deadline(&mut second, RUNNING_WAIT_MAX).is_some());
        assert!(waits.deadline(&mut second, RUNNING_WAIT_MAX).is_none());
    }

    #[test]
    fn closing_shard_waits_only_until_its_deadline() {
        let waits = ResourceWaits::default();

        waits.begin_closing(Duration::ZERO);

        assert!(waits.may_wait(CLOSING_WAIT_MAX / 2));
        assert!(waits.deadline(&mut DescriptorWait::default(), CLOSING_WAIT_MAX).is_none());
    }
}
