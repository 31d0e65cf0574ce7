//! Deletes the prefix of a log, on request or by retention. This is where retention deletes data.
//!
//! The new log start is durable before the store frees anything.

use std::rc::Rc;

use super::retention::{must_roll_for_age, retained_start};
use super::task_flags::Task;
use crate::id::Offset;
use crate::io::clock::WallTime;
use crate::io::disk::Disk;
use crate::partition::api::change::ChangeError;
use crate::partition::api::read::ReadError;
use crate::partition::log::{LogContext, PartitionLog};
use crate::partition::read::read_index::ROUND_RETRY_AFTER;

impl<D: Disk> PartitionLog<D> {
    /// Drops the records below `to`; whole segments below it are removed once a checkpoint says so.
    pub(crate) async fn trim(self: &Rc<Self>, to: Offset) -> Result<Offset, ChangeError> {
        let _changing = self.changing.lock().await;
        self.trim_locked(to).await
    }

    async fn trim_locked(self: &Rc<Self>, to: Offset) -> Result<Offset, ChangeError> {
        self.check_change(&self.state.borrow())?;
        self.confirm_trim().await?;
        self.trim_to(to).await
    }

    /// What an owner drops its copies drop, too: one that was replaced unawares must not take records along, by limits that were
    /// changed since, for example. So enough copies have to be there.
    async fn confirm_trim(self: &Rc<Self>) -> Result<(), ChangeError> {
        if self.state.borrow().role.leader().is_none() {
            return Ok(());
        }
        let reaches_enough = || match self.state.borrow().role.leader() {
            Some(leading) if !leading.progress().reaches_quorum() => {
                Err(ChangeError::Busy { retry_after: ROUND_RETRY_AFTER })
            }
            _ => Ok(()),
        };
        reaches_enough()?;
        match self.confirm_ownership().await {
            Ok(()) => Ok(()),
            Err(ReadError::NotOwner) => Err(ChangeError::NotOwner),
            // A copy that is there and has no room answers nothing until something is dropped.
            Err(_) => reaches_enough(),
        }
    }

    /// Drops what lies below `to`, whoever says so. The caller holds `changing`.
    pub(crate) async fn trim_to(self: &Rc<Self>, to: Offset) -> Result<Offset, ChangeError> {
        {
            let state = self.state.borrow();
            let (start, committed) =
                (state.sequencer.watermarks().log_start, state.sequencer.watermarks().committed);
            if to > committed {
                return Err(ChangeError::OutOfRange { offset: to, start, end: committed });
            }
            if to <= start {
                return Ok(start);
            }
        }
        let dropped = self.persist_trim(to).await?;
        self.state.borrow_mut().sequencer.trim(to);
        self.publish(&self.state.borrow());
        if self.state.borrow().role.is_leader() {
            // Followers drop what their owner has dropped, and an idle partition sends them nothing else.
            self.context.tell_committed(self);
        }
        self.free(dropped).await;
        Ok(self.state.borrow().sequencer.watermarks().log_start)
    }

    /// Lets expired segments go, and rolls an active one whose records have all expired.
    pub(crate) async fn apply_retention(self: &Rc<Self>) -> Result<Offset, ChangeError> {
        let _changing = self.changing.lock().await;
        self.check_change(&self.state.borrow())?;
        self.roll_expired().await?;
        let now = self.context.retention_time();
        let start = {
            let state = self.state.borrow();
            let (spans, active_bytes) = state.store.retention_spans();
            let limits = state.settings.retention;
            retained_start(
                limits,
                &spans,
                active_bytes,
                state.sequencer.watermarks().committed,
                now,
            )
        };
        match start {
            Some(start) => self.trim_locked(start).await,
            None => Ok(self.state.borrow().sequencer.watermarks().log_start),
        }
    }

    /// Closes the active segment if its first record has expired: only closed ones can go, each once its last one has. The caller
    /// holds `changing`.
    pub(crate) async fn roll_expired(self: &Rc<Self>) -> Result<(), ChangeError> {
        let now = self.context.retention_time();
        let must_roll = {
            let state = self.state.borrow();
            let limits = state.settings.retention;
            state.store.unrolled_times().any(|time| must_roll_for_age(limits, time, now))
        };
        if must_roll {
            self.roll_locked().await?;
        }
        Ok(())
    }

    /// Applies retention if this log has limits, in its own time.
    pub(crate) fn apply_retention_in_background(self: &Rc<Self>) {
        {
            let state = self.state.borrow();
            let limits = state.settings.retention;
            let has_limits = limits.bytes_max.is_some() || limits.age_max.is_some();
            if !has_limits
                || self.check_change(&state).is_err()
                || !self.tasks.claim(Task::Retention)
            {
                return;
            }
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let _turn = log.context.retention.acquire().await;
            match log.apply_retention().await {
                // Too few copies are there to say who owns it; that is told elsewhere.
                Ok(_) | Err(ChangeError::Busy { .. }) => {}
                Err(error) => {
                    tracing::warn!(partition = %log.id, %error, "retention was not applied");
                }
            }
            log.tasks.finish(Task::Retention);
        }));
    }
}

impl<D: Disk> LogContext<D> {
    /// Looks at the clock before anything is written by it: it may have to be doubted, and then would agree with the newest record.
    pub(crate) fn look_at_clock(&self) {
        if self.newest_time() != WallTime::UNKNOWN {
            self.retention_time();
        }
    }

    fn newest_time(&self) -> WallTime {
        let newest =
            self.members.all().iter().map(|log| log.state.borrow().sequencer.last_time()).max();
        newest.unwrap_or(WallTime::UNKNOWN)
    }

    /// The wall time by which records expire.
    pub(crate) fn retention_time(&self) -> WallTime {
        self.retention.now(self.clock.as_ref(), || self.newest_time())
    }
}
