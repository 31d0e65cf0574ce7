//! The state machine of one open partition: whether it accepts appends, and if not, why.
//!
//! ```text
//! Idle -> Starting -> Running -> Idle (after a roll or truncation)
//!   any phase -> Closed; a disk error stops the log in any phase, permanently
//! ```

use std::path::Path;
use std::sync::Arc;

use crate::io::disk::DiskError;
use crate::partition::api::append::AppendError;
use crate::partition::api::change::ChangeError;
use crate::partition::api::grant::{GrantError, SelfElectError};
use crate::partition::api::promise::PromiseError;

/// A log's lifecycle phase in this incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The log has no open segment to append to. This is the phase after opening, and after a
    /// manual roll, a truncation or a reset.
    Idle,
    /// The log is preparing for its first append: a segment, an epoch and an unclean checkpoint.
    Starting,
    /// The log accepts appends.
    Running,
    /// The log rejects all requests.
    Closed,
}

/// The lack of disk space for which appends are rejected.
#[derive(Clone, Debug)]
pub(crate) struct NoSpace {
    /// The partition's directory.
    pub(crate) path: Arc<Path>,
    pub(crate) available_bytes: u64,
    pub(crate) needed_bytes: u64,
}

/// Why a log rejects all further requests.
#[derive(Clone, Debug)]
pub(crate) enum Ended {
    Stopped(Arc<DiskError>),
    Closed,
}

/// The lifecycle of one partition, from its opening to its close.
#[derive(Debug)]
pub(crate) struct Lifecycle {
    phase: Phase,
    /// Whether the log has ever been running since it was opened.
    has_started: bool,
    /// New appends wait while a change drains the log.
    is_paused: bool,
    is_deleting: bool,
    /// The first disk error.
    stopped: Option<Arc<DiskError>>,
    no_space: Option<Box<NoSpace>>,
}

impl Lifecycle {
    pub(crate) fn new() -> Lifecycle {
        Lifecycle {
            phase: Phase::Idle,
            has_started: false,
            is_paused: false,
            is_deleting: false,
            stopped: None,
            no_space: None,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.phase == Phase::Idle
    }

    pub(crate) fn is_starting(&self) -> bool {
        self.phase == Phase::Starting
    }

    /// Returns whether the log has started and has not stopped. A paused log is running.
    pub(crate) fn is_running(&self) -> bool {
        self.phase == Phase::Running && self.stopped.is_none()
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Returns whether new entries may get their offsets now.
    pub(crate) fn is_admitting(&self) -> bool {
        self.is_running() && !self.is_paused
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.phase == Phase::Closed
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.stopped.is_some()
    }

    pub(crate) fn is_deleting(&self) -> bool {
        self.is_deleting
    }

    /// Returns whether the log is closed or has stopped.
    pub(crate) fn has_ended(&self) -> bool {
        self.is_closed() || self.is_stopped()
    }

    pub(crate) fn stopped(&self) -> Option<&Arc<DiskError>> {
        self.stopped.as_ref()
    }

    pub(crate) fn no_space(&self) -> Option<&NoSpace> {
        self.no_space.as_deref()
    }

    /// Fails if the log has ended. Every error type of a partition converts from [`Ended`].
    pub(crate) fn check_open(&self) -> Result<(), Ended> {
        match &self.stopped {
            Some(error) => Err(Ended::Stopped(error.clone())),
            None if self.is_closed() => Err(Ended::Closed),
            None => Ok(()),
        }
    }

    /// Begins the start of an idle log for an append. Returns `false` if no start is needed or
    /// possible.
    pub(crate) fn claim_start(&mut self) -> bool {
        // After a full disk, the failed start schedules the next attempt.
        self.is_idle() && !self.is_stopped() && self.no_space.is_none() && self.begin_start()
    }

    /// Begins the start unless the log is running. Returns whether the log is starting.
    pub(crate) fn begin_start(&mut self) -> bool {
        assert!(!self.is_closed(), "a closed log cannot start");
        if self.is_idle() {
            self.phase = Phase::Starting;
        }
        self.is_starting()
    }

    /// Returns a starting log to idle. Returns whether it was starting.
    pub(crate) fn abort_start(&mut self) -> bool {
        let was_starting = self.is_starting();
        if was_starting {
            self.phase = Phase::Idle;
        }
        was_starting
    }

    /// Completes the start. Returns `true` the first time.
    pub(crate) fn finish_start(&mut self) -> bool {
        assert!(!self.has_ended(), "a log that has ended cannot run");
        self.phase = Phase::Running;
        !std::mem::replace(&mut self.has_started, true)
    }

    /// Makes a drained log idle: its next append starts it again.
    pub(crate) fn make_idle(&mut self) {
        assert!(!self.is_closed(), "a closed log stays closed");
        self.phase = Phase::Idle;
    }

    /// Queues new appends from now on. Returns whether the log was already paused.
    pub(crate) fn pause(&mut self) -> bool {
        std::mem::replace(&mut self.is_paused, true)
    }

    pub(crate) fn unpause(&mut self) {
        self.is_paused = false;
    }

    /// Stops the log. Returns `false` if it had stopped before; the first error stays.
    pub(crate) fn stop(&mut self, error: &Arc<DiskError>) -> bool {
        let is_first = self.stopped.is_none();
        self.stopped.get_or_insert_with(|| error.clone());
        is_first
    }

    pub(crate) fn close(&mut self) {
        self.phase = Phase::Closed;
    }

    pub(crate) fn set_deleting(&mut self, is_deleting: bool) {
        self.is_deleting = is_deleting;
    }

    /// Records that the disk is full, or that it has space again.
    pub(crate) fn set_no_space(&mut self, no_space: Option<NoSpace>) {
        self.no_space = no_space.map(Box::new);
    }
}

/// Converts [`Ended`] into the variants that each of these errors has for it.
macro_rules! convert_ended {
    ($($error:ident),*) => {$(
        impl From<Ended> for $error {
            fn from(ended: Ended) -> $error {
                match ended {
                    Ended::Stopped(error) => $error::Stopped { error },
                    Ended::Closed => $error::Closed,
                }
            }
        }
    )*};
}

convert_ended!(AppendError, ChangeError, GrantError, PromiseError, SelfElectError);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::disk::DiskOperation;

    fn disk_error() -> Arc<DiskError> {
        let source = std::io::ErrorKind::Other.into();
        Arc::new(DiskError::new(DiskOperation::Sync, Path::new("segment"), None, source))
    }

    #[test]
    fn only_one_caller_claims_the_start() {
        let mut lifecycle = Lifecycle::new();

        assert!(lifecycle.claim_start());
        assert!(!lifecycle.claim_start());
        assert!(!lifecycle.is_admitting());
        assert!(lifecycle.finish_start());
        assert!(lifecycle.is_admitting());
        assert!(!lifecycle.abort_start());
    }

    #[test]
    fn full_disk_blocks_the_start_for_an_append_but_not_for_a_grant() {
        let mut lifecycle = Lifecycle::new();
        let path = Path::new("partition").into();

        lifecycle.set_no_space(Some(NoSpace { path, available_bytes: 0, needed_bytes: 1 }));

        assert!(!lifecycle.claim_start());
        assert!(lifecycle.begin_start());
    }

    #[test]
    fn first_disk_error_is_reported_even_after_the_close() {
        let (mut lifecycle, first) = (Lifecycle::new(), disk_error());

        assert!(lifecycle.stop(&first));
        assert!(!lifecycle.stop(&disk_error()));
        lifecycle.close();

        let ended = lifecycle.check_open();
        assert!(matches!(ended, Err(Ended::Stopped(error)) if Arc::ptr_eq(&error, &first)));
    }

    #[test]
    #[should_panic(expected = "a closed log stays closed")]
    fn closed_log_cannot_become_idle() {
        let mut lifecycle = Lifecycle::new();
        lifecycle.close();

        lifecycle.make_idle();
    }
}
