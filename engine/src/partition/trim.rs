//! Deletes the prefix of a log, on request or by retention. The new log start is durable before the
//! store frees anything.
//!
//! Followers trim first and the owner last, so that no failover brings records back (`PROTOCOL.md`
//! 35 and 36). The owner learns their log start by repeating `Begin`, which every release answers.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, select};
use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::{LogPoint, Member, WallTime, Watermarks};
use palisade_engine_protocol::{Body, Leader, LeaseState, Stage, Unable};
use palisade_engine_store::{Change, ChangeError, RetentionLimits};

use super::context::LogContext;
use super::log::{LogState, PartitionLog};
use super::read::ROUND_RETRY_AFTER;
use super::schedule::task_flags::Task;
use super::schedule::watch_lists::Duty;
use super::transactions::{REPLAY_RETRY_AFTER, Replayer};

/// How often retention checks whether the coordinator has confirmed its limits.
const CONFIRMATION_PAUSE: Duration = Duration::from_millis(100);

/// How long a standalone engine keeps the records of a partition that the program has not opened.
/// The program may be about to open it with higher limits.
const UNOPENED_GRACE: Duration = Duration::from_secs(60);

/// How long a trim waits for the followers.
const TRIM_WAIT: Duration = Duration::from_secs(5);

/// The pause before the followers are asked again. It doubles from the first value to the second.
const POLL_PAUSE_MIN: Duration = Duration::from_millis(10);
const POLL_PAUSE_MAX: Duration = Duration::from_millis(500);

impl PartitionLog {
    /// Drops the records below `to` and returns the new log start. Segments entirely below it are
    /// deleted once the checkpoint is durable. `bound` is the epoch of the caller's handle, if any.
    pub(crate) async fn trim(
        self: &Rc<Self>,
        to: Offset,
        bound: Epoch,
    ) -> Result<Offset, ChangeError> {
        let is_standalone = self.context.is_standalone();
        if !is_standalone {
            // Later appends go ahead while this trim waits, and must not bring `to` into range.
            self.check_change(&self.state.borrow())?;
            self.state.borrow().check_trim(to)?;
        }
        let change = self.stored.change().await;
        self.check_bound(bound)?;
        let Watermarks { committed, log_end, .. } = self.state.borrow().sequencer.watermarks();
        if is_standalone && committed < to && to <= log_end {
            // The caller has not waited for its earlier appends.
            change.drain().await?;
        }
        self.trim_as_owner(change, to).await
    }

    async fn trim_as_owner(
        self: &Rc<Self>,
        change: Change<'_>,
        to: Offset,
    ) -> Result<Offset, ChangeError> {
        self.check_change(&self.state.borrow())?;
        self.state.borrow().check_trim(to)?;
        self.state.borrow().check_stable(to)?;
        let led = self.state.borrow().role.leader().map(Leader::epoch);
        let Some(epoch) = led else { return self.trim_to(&change, to).await };
        // Slow followers must not hold up a promise or a handover.
        drop(change);
        self.trim_quorum(epoch, to).await
    }

    /// Drops the records below `to`, without checking ownership: writes the checkpoint, advances
    /// the log start, then deletes or recycles the segments below it.
    ///
    /// Trims, retention and followers all delete data through this function.
    pub(crate) async fn trim_to(
        self: &Rc<Self>,
        change: &Change<'_>,
        to: Offset,
    ) -> Result<Offset, ChangeError> {
        let start = self.state.borrow().check_trim(to)?;
        if to <= start {
            return Ok(start);
        }
        let apply = || {
            self.state.borrow_mut().sequencer.trim(to);
            self.publish(&self.state.borrow());
            if self.status.has_transactions() {
                // The owner may have trimmed a transaction whose end has not arrived here yet.
                self.tail_moved.notify_waiters();
            }
            // A follower may have become the owner since it began this trim.
            self.raise_log_start(to);
        };
        change.trim(to, apply).await?;
        Ok(self.state.borrow().sequencer.watermarks().log_start)
    }

    /// Applies retention: rolls the active segment if its first record has expired, then trims the
    /// expired closed segments. Returns the new log start.
    pub(crate) fn apply_retention(
        self: &Rc<Self>,
    ) -> LocalBoxFuture<'_, Result<Offset, ChangeError>> {
        Box::pin(async move {
            let (limits, start) = {
                let _permit = self.context.retention.acquire().await;
                let change = self.stored.change().await;
                self.check_change(&self.state.borrow())?;
                self.roll_expired(&change).await?;
                let now = self.context.retention_time();
                let state = self.state.borrow();
                match self.stored.expiry(now).start {
                    Some(start) => (self.stored.settings().retention, start),
                    None => return Ok(state.sequencer.watermarks().log_start),
                }
            };
            self.confirm_limits(limits).await?;
            let _permit = self.context.retention.acquire().await;
            // The first measurement after a restart takes long, so it must not hold up a promise.
            self.stored.measure_if_size_limited().await;
            let change = self.stored.change().await;
            self.stored.measure_if_size_limited().await;
            // The log or its settings may have changed meanwhile.
            let now = self.context.retention_time();
            let expired = self.stored.expiry(now).start;
            match expired {
                Some(expired) => self.trim_as_owner(change, expired.min(start)).await,
                None => Ok(self.state.borrow().sequencer.watermarks().log_start),
            }
        })
    }

    /// Waits until the coordinator has confirmed that `limits` were still in force at the time of
    /// the call (`PROTOCOL.md` 37). A valid lease is not enough, because it may be older than a
    /// change of the limits.
    async fn confirm_limits(&self, limits: RetentionLimits) -> Result<(), ChangeError> {
        let gate = &self.context.gate;
        let since = self.context.clock.now();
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
    /// closed segments.
    pub(crate) async fn roll_expired(&self, change: &Change<'_>) -> Result<(), ChangeError> {
        let now = self.context.retention_time();
        if self.stored.expiry(now).needs_roll {
            change.roll().await?;
        }
        Ok(())
    }

    /// Starts a retention pass in the background if records have expired and this node owns the
    /// log. Otherwise sets a timer for the oldest record.
    pub(crate) fn apply_retention_if_due(self: &Rc<Self>) {
        self.context.retention.cancel(self.expiry.take());
        let state = self.state.borrow();
        let limits = self.stored.settings().retention;
        match self.check_change(&state).and_then(|()| self.check_limits(limits)) {
            Ok(()) if limits.is_limited() => {}
            // The lease and the committed limits change without a change to the partition.
            Err(ChangeError::LeaseExpired | ChangeError::Busy { .. }) => {
                return self.watch(Duty::Retention);
            }
            _ => return,
        }
        let running_for = self.context.clock.now().boottime.saturating_sub(self.context.opened_at);
        if self.context.is_standalone() && !self.is_in_use() && running_for < UNOPENED_GRACE {
            return self.watch(Duty::Retention);
        }
        let now = self.context.retention_time();
        let expiry = self.stored.expiry(now);
        let is_due = expiry.needs_roll || expiry.start.is_some();
        // A pass may fail, and a commit or the end of a transaction may let a segment expire.
        if is_due || state.sequencer.stable() < state.sequencer.watermarks().log_end {
            self.watch(Duty::Retention);
        }
        if is_due {
            return self.apply_retention_in_background();
        }
        self.expiry.set(expiry.next.map(|at| self.context.retention.start_timer(at, self)));
    }

    /// Returns whether the program has opened this standalone partition, or has appended to it.
    fn is_in_use(&self) -> bool {
        self.status.is_opened() || (self.status.owned().is_some() && !self.status.has_own_ends())
    }

    /// Applies retention before a standalone engine closes. A short run has had no periodic check.
    pub(crate) async fn finish_retention(self: &Rc<Self>) {
        if self.context.is_standalone()
            && self.stored.settings().retention.is_limited()
            && self.is_in_use()
            && !self.has_ended()
            && let Err(error) = self.apply_retention().await
        {
            tracing::warn!(partition = %self.id, %error, "retention was not applied");
        }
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

    /// Trims an ack quorum of `epoch` to `to`, which is committed, and returns the log start. If
    /// the followers are too slow, this fails and the trim continues in the background.
    pub(crate) async fn trim_quorum(
        self: &Rc<Self>,
        epoch: Epoch,
        to: Offset,
    ) -> Result<Offset, ChangeError> {
        let busy = ChangeError::Busy { retry_after: ROUND_RETRY_AFTER };
        if !self.with_leader(epoch, |leader, _| leader.progress().reaches_quorum())? {
            return Err(busy);
        }
        self.raise_log_start(to);
        let is_over = |it: &Leader, _| it.agreed_start() >= to || !it.progress().reaches_quorum();
        self.wait_as_leader(epoch, TRIM_WAIT, is_over).await;
        if self.with_leader(epoch, |leader, _| leader.agreed_start() < to)? {
            return Err(busy);
        }
        self.trim_to_agreed(epoch).await
    }

    /// Makes the replicas trim to `to` in the background, if this node leads them.
    pub(crate) fn raise_log_start(self: &Rc<Self>, to: Offset) {
        let mut state = self.state.borrow_mut();
        let own = state.sequencer.watermarks().log_start;
        let Some(leader) = state.role.leader_mut() else { return };
        if to > leader.log_start().target() {
            leader.log_start_mut().raise(to);
            // An idle partition sends no append that would carry the new start.
            self.context.schedule_watermarks(self);
        }
        if leader.is_trimmed(own) || leader.set_trimming(true) {
            return;
        }
        let log = self.clone();
        let epoch = leader.epoch();
        self.context.runtime.spawn(Box::pin(async move { log.keep_trimming(epoch).await }));
    }

    /// Takes a replica's log start from its reply to `Begin`. Returns whether `body` had one.
    pub(crate) fn handle_start_reply(
        self: &Rc<Self>,
        from: Member,
        epoch: Epoch,
        body: &Body,
    ) -> bool {
        let is_asked = |it: &Leader| epoch == it.sealing_epoch() && it.awaits_former(from);
        let Body::Begun { last, committed, log_start, has_lost_end } = *body else {
            if matches!(body, Body::Unable(Unable::Busy))
                && self.state.borrow().role.leader().is_some_and(is_asked)
            {
                self.retry_begin_later(from.node);
            }
            return false;
        };
        let mut state = self.state.borrow_mut();
        let own = state.sequencer.watermarks();
        let shared_end = if state.shares(committed, last) { committed.end } else { own.log_start };
        let leader = state.role.leader_mut().filter(|it| it.epoch() == epoch || is_asked(it));
        let Some(leader) = leader else { return false };
        leader.record_start(from, log_start.min(shared_end), !has_lost_end);
        let target = leader.log_start().target();
        if target > own.committed {
            // Only committed records can be trimmed, and that replica knows more of them.
            let epoch = state.sequencer.epochs().epoch_below(committed.end);
            state.sequencer.commit(LogPoint::new(epoch, committed.end));
            self.publish_watermarks(&state);
            self.tail_moved.notify_waiters();
        }
        drop(state);
        Replayer(self).start_if_due();
        self.raise_log_start(target);
        true
    }

    /// Runs until an ack quorum has the epoch's log start, or the epoch ends.
    async fn keep_trimming(self: &Rc<Self>, epoch: Epoch) {
        let mut pause = POLL_PAUSE_MIN;
        let is_needed = |leader: &mut Leader, own| {
            let is_needed = !leader.is_trimmed(own);
            leader.set_trimming(is_needed);
            is_needed
        };
        while let Ok(true) = self.with_leader(epoch, is_needed) {
            self.ask_followers_to_trim();
            let has_news = |it: &Leader, own| it.agreed_start() > own || it.is_trimmed(own);
            self.wait_as_leader(epoch, pause, has_news).await;
            pause = (2 * pause).min(POLL_PAUSE_MAX);
            match self.trim_to_agreed(epoch).await {
                Ok(_) | Err(ChangeError::NotOwner) => {}
                Err(error) => {
                    tracing::warn!(partition = %self.id, %error, "cannot trim the log yet; retrying");
                    self.context.runtime.sleep(TRIM_WAIT).await;
                }
            }
        }
    }

    /// Sends the log start to the followers that lack it, and asks the members for theirs.
    fn ask_followers_to_trim(&self) {
        let mut state = self.state.borrow_mut();
        let begin = self.begin_message(&state);
        let committed = state.sequencer.committed_point();
        let Some(leader) = state.role.leader_in(begin.epoch) else { return };
        let target = leader.log_start().target();
        let needs_answers = leader.agreed_start() < target;
        for replica in leader.untrimmed() {
            let connection = self.context.connection(replica.member.node);
            // A catch-up sends the log start with each chunk, unless it waits for a full disk.
            if replica.stage == Stage::Following || !replica.has_window() {
                let append = replica.watermarks(committed, target);
                connection.send(self.message(begin.epoch, Body::Append(append)));
            }
            if needs_answers && replica.is_voter {
                connection.send(begin.clone());
            }
        }
    }

    /// Trims the owner's log as far as the followers have trimmed theirs.
    async fn trim_to_agreed(self: &Rc<Self>, epoch: Epoch) -> Result<Offset, ChangeError> {
        // A promise is a change too, so the next owner either learns of the trim or fences it.
        let change = self.stored.change().await;
        let to = self.with_leader(epoch, |leader, _| leader.agreed_start())?;
        self.stored.lifecycle().check_open()?;
        let start = self.trim_to(&change, to).await?;
        self.process_reports();
        Ok(start)
    }

    /// Waits until `is_over` holds, the epoch ends or the timeout passes.
    async fn wait_as_leader(
        &self,
        epoch: Epoch,
        timeout: Duration,
        is_over: impl Fn(&Leader, Offset) -> bool,
    ) {
        let over = async {
            loop {
                let progress = self.stored.progress().notified();
                match self.with_leader(epoch, |leader, own| is_over(leader, own)) {
                    Ok(false) => progress.await,
                    Ok(true) | Err(_) => return,
                }
            }
        };
        select(pin!(over), self.context.runtime.sleep(timeout)).await;
    }

    /// Calls `with` with the leader state of `epoch` and the owner's own log start.
    fn with_leader<T>(
        &self,
        epoch: Epoch,
        with: impl FnOnce(&mut Leader, Offset) -> T,
    ) -> Result<T, ChangeError> {
        let mut state = self.state.borrow_mut();
        let own = state.sequencer.watermarks().log_start;
        state.role.leader_in(epoch).map(|leader| with(leader, own)).ok_or(ChangeError::NotOwner)
    }
}

impl LogState {
    /// Rejects a trim of uncommitted records. Returns the log start.
    fn check_trim(&self, to: Offset) -> Result<Offset, ChangeError> {
        let watermarks = self.sequencer.watermarks();
        let start = watermarks.log_start;
        let end = watermarks.committed;
        if to > end { Err(ChangeError::OutOfRange { offset: to, start, end }) } else { Ok(start) }
    }

    /// Rejects a trim of records that no reader could see yet. Only the owner checks this, because
    /// a follower may learn of a trim before it learns of a transaction's end.
    fn check_stable(&self, to: Offset) -> Result<(), ChangeError> {
        let stable = self.sequencer.stable();
        if to <= stable {
            return Ok(());
        }
        match self.sequencer.transactions().and_then(|table| table.unreplayed()) {
            Some(_) => Err(ChangeError::Busy { retry_after: REPLAY_RETRY_AFTER }),
            None => Err(ChangeError::OpenTransaction { stable }),
        }
    }
}

impl LogContext {
    /// Takes the retention clock's first reading, against which a later jump shows. This comes
    /// before the first append, because the reading is compared with the newest record.
    pub(crate) fn check_clock(&self) {
        self.retention_time();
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

impl LogState {
    /// Returns whether this log has the records that another replica has committed. After an
    /// unclean election, that replica may have trimmed other records at the same offsets.
    fn shares(&self, committed: LogPoint, last: LogPoint) -> bool {
        let points = self.sequencer.points();
        let is_same = if committed.epoch == Epoch::NONE {
            // A replica that restarts after a reset no longer knows that epoch.
            self.fence.loss_generation() == 0 || points.has(last)
        } else {
            points.has(committed)
        };
        is_same && committed.end <= self.sequencer.watermarks().durable
    }
}
