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
use crate::partition::log::{LogContext, LogState, PartitionLog};
use crate::partition::read::read_index::ROUND_RETRY_AFTER;
use crate::resources::Duty;

impl<D: Disk> PartitionLog<D> {
    /// Drops the records below `to` and returns the new log start. Segments entirely below it are
    /// deleted once the checkpoint is durable.
    pub(crate) async fn trim(self: &Rc<Self>, to: Offset) -> Result<Offset, ChangeError> {
        let _changing = self.changing.lock().await;
        self.trim_locked(to).await
    }

    async fn trim_locked(self: &Rc<Self>, to: Offset) -> Result<Offset, ChangeError> {
        self.check_change(&self.state.borrow())?;
        self.confirm_trim().await?;
        self.trim_to(to).await
    }

    /// Confirms with an ack quorum that this node is still the owner. If the round times out, it is
    /// enough that a quorum is connected.
    ///
    /// Followers repeat the owner's trims. Without this check, an owner that does not know it was
    /// replaced could delete records on other replicas, for example by outdated retention limits.
    async fn confirm_trim(self: &Rc<Self>) -> Result<(), ChangeError> {
        if self.state.borrow().role.leader().is_none() {
            return Ok(());
        }
        let reaches_enough = || match self.state.borrow().role.leader() {
            Some(leader) if !leader.progress().reaches_quorum() => {
                Err(ChangeError::Busy { retry_after: ROUND_RETRY_AFTER })
            }
            _ => Ok(()),
        };
        reaches_enough()?;
        match self.confirm_ownership().await {
            Ok(()) => Ok(()),
            Err(ReadError::NotOwner) => Err(ChangeError::NotOwner),
            // A connected replica with a full disk does not respond until a trim frees space, so
            // being connected is enough.
            Err(_) => reaches_enough(),
        }
    }

    /// Drops the records below `to`, without checking ownership: writes the checkpoint, advances
    /// the log start, then deletes or recycles the segments below it.
    ///
    /// Trims, retention and followers all delete data through this function. The caller holds
    /// `changing`.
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
            // Followers trim to the owner's log start, and an idle partition sends no append that
            // would carry it.
            self.context.schedule_watermarks(self);
        }
        self.free(dropped).await;
        Ok(self.state.borrow().sequencer.watermarks().log_start)
    }

    /// Applies retention: rolls the active segment if its first record has expired, then trims the
    /// expired closed segments. Returns the new log start.
    pub(crate) async fn apply_retention(self: &Rc<Self>) -> Result<Offset, ChangeError> {
        let _changing = self.changing.lock().await;
        self.check_change(&self.state.borrow())?;
        self.roll_expired().await?;
        let now = self.context.retention_time();
        let start = self.state.borrow().retained_start(now);
        match start {
            Some(start) => self.trim_locked(start).await,
            None => Ok(self.state.borrow().sequencer.watermarks().log_start),
        }
    }

    /// Rolls the active segment if its first record has expired, because retention deletes only
    /// closed segments. The caller holds `changing`.
    pub(crate) async fn roll_expired(self: &Rc<Self>) -> Result<(), ChangeError> {
        let now = self.context.retention_time();
        let must_roll = self.must_roll_for_age(&self.state.borrow(), now);
        if must_roll {
            self.roll_locked().await?;
        }
        Ok(())
    }

    fn must_roll_for_age(&self, state: &LogState<D>, now: WallTime) -> bool {
        let limits = state.settings.retention;
        state.store.unrolled_times(&self.context).any(|time| must_roll_for_age(limits, time, now))
    }

    /// Starts a retention pass in the background if records have expired and this node owns the
    /// log. Otherwise sets a timer for the oldest record.
    pub(crate) fn apply_retention_if_due(self: &Rc<Self>) {
        self.context.retention.cancel(self.expiry.take());
        let state = self.state.borrow();
        let limits = state.settings.retention;
        match self.check_change(&state) {
            Ok(()) if limits.is_limited() => {}
            // A lease is renewed without a change to the partition.
            Err(ChangeError::LeaseExpired) => return self.watch(Duty::Retention),
            _ => return,
        }
        let now = self.context.retention_time();
        let is_due = self.must_roll_for_age(&state, now) || state.retained_start(now).is_some();
        let watermarks = state.sequencer.watermarks();
        // A pass may fail, and a commit may let a segment expire.
        if is_due || watermarks.committed < watermarks.log_end {
            self.watch(Duty::Retention);
        }
        if is_due {
            return self.apply_retention_in_background();
        }
        let oldest = state.store.unrolled_times(&self.context);
        let oldest = oldest.chain(state.store.oldest_closed_time());
        let expiry = oldest.filter_map(|time| limits.expiry_of(time)).min();
        self.expiry.set(expiry.map(|at| self.context.retention.start_timer(at, self)));
    }

    fn apply_retention_in_background(self: &Rc<Self>) {
        if !self.tasks.claim(Task::Retention) {
            return;
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let _permit = log.context.retention.acquire().await;
            match log.apply_retention().await {
                // `Busy` means that too few replicas confirmed ownership, which a gate event
                // already reports.
                Ok(_) | Err(ChangeError::Busy { .. }) => {}
                Err(error) => {
                    tracing::warn!(partition = %log.id, %error, "retention was not applied");
                }
            }
            log.tasks.finish(Task::Retention);
        }));
    }
}

impl<D: Disk> LogState<D> {
    /// The end of the last closed segment that has expired, if any has.
    fn retained_start(&self, now: WallTime) -> Option<Offset> {
        let (spans, active_bytes) = self.store.retention_spans();
        let committed = self.sequencer.watermarks().committed;
        retained_start(self.settings.retention, &spans, active_bytes, committed, now)
    }
}

impl<D: Disk> LogContext<D> {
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
