//! The state machine of one open partition: whether it accepts appends, and if not, why.
//!
//! ```text
//! Idle -> Starting -> Running -> Idle (after a roll or truncation)
//!   any phase -> Closed; a disk error stops the log in any phase, permanently
//! ```

use std::cell::{Cell, OnceCell, RefCell};
use std::path::Path;
use std::sync::Arc;

use palisade_engine_io::disk::DiskError;

use crate::error::ChangeError;

/// A log's lifecycle phase in this incarnation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// The log has no open segment to append to. This is the phase after opening, and after a
    /// manual roll, a truncation or a reset.
    #[default]
    Idle,
    /// The log is preparing for its first append: a segment, an epoch and an unclean checkpoint.
    Starting,
    /// The log accepts appends.
    Running,
    /// The log rejects all requests.
    Closed,
}

/// What a log does with a new entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// The entry waits for a start, which its caller must claim.
    Idle,
    /// The entry waits for the start that is in progress.
    Starting,
    /// The entry gets its offsets now.
    Admitting,
    /// The entry waits for a change.
    Paused,
    /// A disk error has stopped the log, and it has not been closed yet.
    Stopped,
    Closed,
}

/// The lack of disk space for which appends are rejected.
#[derive(Clone, Debug)]
pub struct NoSpace {
    /// The partition's directory.
    pub path: Arc<Path>,
    pub available_bytes: u64,
    pub needed_bytes: u64,
}

/// Why a log rejects all further requests.
#[derive(Clone, Debug)]
pub enum Ended {
    Stopped(Arc<DiskError>),
    Closed,
}

/// The lifecycle of one partition, from its opening to its close.
#[derive(Debug, Default)]
pub struct Lifecycle {
    phase: Cell<Phase>,
    /// Whether the log has ever been running since it was opened.
    has_started: Cell<bool>,
    /// New appends wait while a change drains the log.
    is_paused: Cell<bool>,
    is_deleting: Cell<bool>,
    /// The first disk error.
    stopped: OnceCell<Arc<DiskError>>,
    no_space: RefCell<Option<Box<NoSpace>>>,
}

impl Lifecycle {
    #[inline]
    pub fn activity(&self) -> Activity {
        match self.phase.get() {
            Phase::Closed => Activity::Closed,
            _ if self.is_stopped() => Activity::Stopped,
            Phase::Running if self.is_paused.get() => Activity::Paused,
            Phase::Running => Activity::Admitting,
            Phase::Idle => Activity::Idle,
            Phase::Starting => Activity::Starting,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.phase.get() == Phase::Idle
    }

    pub(crate) fn is_starting(&self) -> bool {
        self.phase.get() == Phase::Starting
    }

    /// Returns whether the log has started and has not stopped. A paused log is running.
    #[inline]
    pub(crate) fn is_running(&self) -> bool {
        self.phase.get() == Phase::Running && self.stopped.get().is_none()
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.is_paused.get()
    }

    /// Returns whether new entries may get their offsets now.
    #[inline]
    pub(crate) fn is_admitting(&self) -> bool {
        self.activity() == Activity::Admitting
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.phase.get() == Phase::Closed
    }

    #[inline]
    pub(crate) fn is_stopped(&self) -> bool {
        self.stopped.get().is_some()
    }

    pub(crate) fn is_deleting(&self) -> bool {
        self.is_deleting.get()
    }

    /// Returns whether the log is closed or has stopped.
    #[inline]
    pub(crate) fn has_ended(&self) -> bool {
        self.is_closed() || self.is_stopped()
    }

    pub(crate) fn stopped(&self) -> Option<&Arc<DiskError>> {
        self.stopped.get()
    }

    pub(crate) fn is_disk_full(&self) -> bool {
        self.no_space.borrow().is_some()
    }

    pub fn no_space(&self) -> Option<NoSpace> {
        self.no_space.borrow().as_deref().cloned()
    }

    /// Fails if the log has ended. Every error type of a partition converts from [`Ended`].
    #[inline]
    pub fn check_open(&self) -> Result<(), Ended> {
        match self.stopped.get() {
            Some(error) => Err(Ended::Stopped(error.clone())),
            None if self.is_closed() => Err(Ended::Closed),
            None => Ok(()),
        }
    }

    /// Begins the start of an idle log for an append. Returns `false` if no start is needed or
    /// possible.
    pub fn claim_start(&self) -> bool {
        // After a full disk, the failed start schedules the next attempt.
        self.is_idle() && !self.is_stopped() && !self.is_disk_full() && self.begin_start()
    }

    /// Begins the start unless the log is running. Returns whether the log is starting.
    pub(crate) fn begin_start(&self) -> bool {
        assert!(!self.is_closed(), "a closed log cannot start");
        if self.is_idle() {
            self.phase.set(Phase::Starting);
        }
        self.is_starting()
    }

    /// Returns a starting log to idle.
    pub(crate) fn abort_start(&self) {
        if self.is_starting() {
            self.phase.set(Phase::Idle);
        }
    }

    /// Completes the start. Returns `true` the first time.
    pub(crate) fn finish_start(&self) -> bool {
        assert!(!self.has_ended(), "a log that has ended cannot run");
        self.phase.set(Phase::Running);
        !self.has_started.replace(true)
    }

    /// Makes a drained log idle: its next append starts it again.
    pub(crate) fn make_idle(&self) {
        assert!(!self.is_closed(), "a closed log stays closed");
        self.phase.set(Phase::Idle);
    }

    /// Queues new appends from now on. Returns whether the log was already paused.
    pub(crate) fn pause(&self) -> bool {
        self.is_paused.replace(true)
    }

    pub(crate) fn unpause(&self) {
        self.is_paused.set(false);
    }

    /// Stops the log. Returns `false` if it had stopped before; the first error stays.
    pub(crate) fn stop(&self, error: &Arc<DiskError>) -> bool {
        let is_first = self.stopped.get().is_none();
        self.stopped.get_or_init(|| error.clone());
        is_first
    }

    pub(crate) fn close(&self) {
        self.phase.set(Phase::Closed);
    }

    pub(crate) fn set_deleting(&self, is_deleting: bool) {
        self.is_deleting.set(is_deleting);
    }

    /// Records that the disk is full, or that it has space again.
    pub(crate) fn set_no_space(&self, no_space: Option<NoSpace>) {
        self.no_space.replace(no_space.map(Box::new));
    }
}

impl From<Ended> for ChangeError {
    fn from(ended: Ended) -> ChangeError {
        match ended {
            Ended::Stopped(error) => ChangeError::Stopped { error },
            Ended::Closed => ChangeError::Closed,
        }
    }
}

impl From<NoSpace> for ChangeError {
    fn from(NoSpace { path, available_bytes, needed_bytes }: NoSpace) -> ChangeError {
        ChangeError::DiskFull { path, available_bytes, needed_bytes }
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_io::disk::DiskOperation;

    use super::*;

    fn disk_error() -> Arc<DiskError> {
        let source = std::io::ErrorKind::Other.into();
        Arc::new(DiskError::new(DiskOperation::Sync, Path::new("segment"), None, source))
    }

    #[test]
    fn only_one_caller_claims_the_start() {
        let lifecycle = Lifecycle::default();

        assert!(lifecycle.claim_start());
        assert!(!lifecycle.claim_start());
        assert!(!lifecycle.is_admitting());
        assert!(lifecycle.finish_start());
        lifecycle.abort_start();
        assert!(lifecycle.is_admitting());
    }

    #[test]
    fn full_disk_blocks_the_start_for_an_append_but_not_for_a_grant() {
        let lifecycle = Lifecycle::default();
        let path = Path::new("partition").into();

        lifecycle.set_no_space(Some(NoSpace { path, available_bytes: 0, needed_bytes: 1 }));

        assert!(!lifecycle.claim_start());
        assert!(lifecycle.begin_start());
    }

    #[test]
    fn first_disk_error_is_reported_even_after_the_close() {
        let lifecycle = Lifecycle::default();
        let first = disk_error();

        assert!(lifecycle.stop(&first));
        assert!(!lifecycle.stop(&disk_error()));
        lifecycle.close();

        let ended = lifecycle.check_open();
        assert!(matches!(ended, Err(Ended::Stopped(error)) if Arc::ptr_eq(&error, &first)));
    }

    #[test]
    #[should_panic(expected = "a closed log stays closed")]
    fn closed_log_cannot_become_idle() {
        let lifecycle = Lifecycle::default();
        lifecycle.close();

        lifecycle.make_idle();
    }
}
