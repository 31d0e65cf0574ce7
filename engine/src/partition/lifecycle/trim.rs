//! Deletes the prefix of a log, on request or by retention. This is where retention deletes data.
//!
//! The new log start is durable before the store frees anything.

use std::rc::Rc;
use std::time::Duration;

use tokio::sync::MutexGuard;

use super::retention::RetentionLimits;
use super::task_flags::Task;
use crate::id::Offset;
use crate::io::clock::WallTime;
use crate::partition::api::change::ChangeError;
use crate::partition::context::LogContext;
use crate::partition::fencing::lease::LeaseState;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::replication::leader::Leader;
use crate::resources::Duty;

/// How often retention checks whether the coordinator has confirmed its limits.
const CONFIRMATION_PAUSE: Duration = Duration::from_millis(100);

impl PartitionLog {
    /// Drops the records below `to` and returns the new log start. Segments entirely below it are
    /// deleted once the checkpoint is durable.
    pub(crate) async fn trim(self: &Rc<Self>, to: Offset) -> Result<Offset, ChangeError> {
        let changing = self.stored.changing.lock().await;
        self.trim_locked(to, changing).await
    }

    async fn trim_locked(
        self: &Rc<Self>,
        to: Offset,
        changing: MutexGuard<'_, ()>,
    ) -> Result<Offset, ChangeError> {
        self.check_change(&self.state.borrow())?;
        let led = self.state.borrow().role.leader().map(Leader::epoch);
        let Some(epoch) = led else { return self.trim_to(to).await };
        self.state.borrow().check_trim(to)?;
        // Slow followers must not hold up a promise or a handover.
        drop(changing);
        self.trim_quorum(epoch, to).await
    }

    /// Drops the records below `to`, without checking ownership: writes the checkpoint, advances
    /// the log start, then deletes or recycles the segments below it.
    ///
    /// Trims, retention and followers all delete data through this function. The caller holds
    /// `changing`.
    pub(crate) async fn trim_to(self: &Rc<Self>, to: Offset) -> Result<Offset, ChangeError> {
        let start = self.state.borrow().check_trim(to)?;
        if to <= start {
            return Ok(start);
        }
        let dropped = self.stored.persist_trim(to).await?;
        self.state.borrow_mut().sequencer.trim(to);
        self.publish(&self.state.borrow());
        // A follower may have become the owner since it began this trim.
        self.raise_log_start(to);
        self.stored.free(dropped).await;
        Ok(self.state.borrow().sequencer.watermarks().log_start)
    }

    /// Applies retention: rolls the active segment if its first record has expired, then trims the
    /// expired closed segments. Returns the new log start.
    pub(crate) async fn apply_retention(self: &Rc<Self>) -> Result<Offset, ChangeError> {
        let (limits, start) = {
            let _permit = self.context.retention.acquire().await;
            let _changing = self.stored.changing.lock().await;
            self.check_change(&self.state.borrow())?;
            self.roll_expired().await?;
            let now = self.context.retention_time();
            let state = self.state.borrow();
            match self.stored.retained_start(now) {
                Some(start) => (self.stored.settings.get().retention, start),
                None => return Ok(state.sequencer.watermarks().log_start),
            }
        };
        self.confirm_limits(limits).await?;
        let _permit = self.context.retention.acquire().await;
        // The first measurement after a restart takes long, so it must not hold up a promise.
        self.stored.measure_if_size_limited().await;
        let changing = self.stored.changing.lock().await;
        self.stored.measure_if_size_limited().await;
        // The log or its settings may have changed meanwhile.
        let now = self.context.retention_time();
        let expired = self.stored.retained_start(now);
        match expired {
            Some(expired) => self.trim_locked(expired.min(start), changing).await,
            None => Ok(self.state.borrow().sequencer.watermarks().log_start),
        }
    }

    /// Waits until the coordinator has confirmed that `limits` were still in force at the time of
    /// the call (`PROTOCOL.md` 37). A valid lease is not enough, because it may be older than a
    /// change of the limits.
    async fn confirm_limits(&self, limits: RetentionLimits) -> Result<(), ChangeError> {
        let (gate, since) = (&self.context.gate, self.context.clock.now());
        loop {
            // In this order, the limits are at least as new as the renewal.
            let is_confirmed =
                !gate.retention.is_required() || gate.lease.was_requested_after(since);
            self.check_limits(limits)?;
            if is_confirmed {
                return Ok(());
            }
            self.context.runtime.sleep(CONFIRMATION_PAUSE).await;
            self.check_change(&self.state.borrow())?;
        }
    }

    /// Fails if the coordinator must confirm `limits`, and is not about to do so.
    fn check_limits(&self, limits: RetentionLimits) -> Result<(), ChangeError> {
        let gate = &self.context.gate;
        let Some(committed) = gate.retention.limits_of(&self.id) else { return Ok(()) };
        match gate.lease.state_at(self.context.clock.now()) {
            LeaseState::Usable { .. } if committed == limits => Ok(()),
            LeaseState::Usable { .. } => Err(ChangeError::Busy { retry_after: CONFIRMATION_PAUSE }),
            LeaseState::Expired | LeaseState::ClocksParted => Err(ChangeError::LeaseExpired),
        }
    }

    /// Rolls the active segment if its first record has expired, because retention deletes only
    /// closed segments. The caller holds `changing`.
    pub(crate) async fn roll_expired(self: &Rc<Self>) -> Result<(), ChangeError> {
        let now = self.context.retention_time();
        let must_roll = self.stored.must_roll_for_age(now);
        if must_roll {
            self.stored.roll_locked().await?;
        }
        Ok(())
    }

    /// Starts a retention pass in the background if records have expired and this node owns the
    /// log. Otherwise sets a timer for the oldest record.
    pub(crate) fn apply_retention_if_due(self: &Rc<Self>) {
        self.context.retention.cancel(self.expiry.take());
        let state = self.state.borrow();
        let limits = self.stored.settings.get().retention;
        match self.check_change(&state).and_then(|()| self.check_limits(limits)) {
            Ok(()) if limits.is_limited() => {}
            // The lease and the committed limits change without a change to the partition.
            Err(ChangeError::LeaseExpired | ChangeError::Busy { .. }) => {
                return self.watch(Duty::Retention);
            }
            _ => return,
        }
        let now = self.context.retention_time();
        let is_due =
            self.stored.must_roll_for_age(now) || self.stored.retained_start(now).is_some();
        let watermarks = state.sequencer.watermarks();
        // A pass may fail, and a commit may let a segment expire.
        if is_due || watermarks.committed < watermarks.log_end {
            self.watch(Duty::Retention);
        }
        if is_due {
            return self.apply_retention_in_background();
        }
        let expiry = self.stored.next_expiry();
        self.expiry.set(expiry.map(|at| self.context.retention.start_timer(at, self)));
    }

    fn apply_retention_in_background(self: &Rc<Self>) {
        if !self.tasks.claim(Task::Retention) {
            return;
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            match log.apply_retention().await {
                // The replicas or the coordinator did not confirm. The next pass tries again.
                Ok(_) | Err(ChangeError::Busy { .. } | ChangeError::LeaseExpired) => {}
                Err(error) => {
                    tracing::warn!(partition = %log.id, %error, "retention was not applied");
                }
            }
            log.tasks.finish(Task::Retention);
        }));
    }
}

impl LogState {
    /// Rejects a trim of uncommitted records. Returns the log start.
    fn check_trim(&self, to: Offset) -> Result<Offset, ChangeError> {
        let watermarks = self.sequencer.watermarks();
        let (start, end) = (watermarks.log_start, watermarks.committed);
        if to > end { Err(ChangeError::OutOfRange { offset: to, start, end }) } else { Ok(start) }
    }
}

impl LogContext {
    /// Initializes the retention clock before the first append. A wrong wall clock is detected by
    /// comparing it with the newest record, which stops working once it has stamped a record.
    pub(crate) fn check_clock(&self) {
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
