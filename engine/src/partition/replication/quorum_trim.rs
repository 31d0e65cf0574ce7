//! Trims a replicated log, so that no failover brings the records back (`PROTOCOL.md` 35 and 36).
//!
//! The followers trim first and the owner last, so the owner shows only a log start that an ack
//! quorum has. It learns theirs by repeating `Begin`, which every release answers.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::select;

use super::leader::Leader;
use crate::format::Member;
use crate::id::{Epoch, Offset};
use crate::partition::api::change::ChangeError;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::read::read_index::ROUND_RETRY_AFTER;
use crate::replica::LogPoint;
use crate::replica::message::{Body, Unable};
use crate::replica::progress::Stage;

/// How long a trim waits for the followers.
const TRIM_WAIT: Duration = Duration::from_secs(5);

/// The pause before the followers are asked again. It doubles from the first value to the second.
const POLL_PAUSE_MIN: Duration = Duration::from_millis(10);
const POLL_PAUSE_MAX: Duration = Duration::from_millis(500);

impl PartitionLog {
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
        let (log, epoch) = (self.clone(), leader.epoch());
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
            self.tail_moved.notify_waiters();
        }
        drop(state);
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
        let (begin, committed) = (self.begin_message(&state), state.sequencer.committed_point());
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
        // A promise takes this lock too, so the next owner either learns of the trim or fences it.
        let _changing = self.stored.changing.lock().await;
        let to = self.with_leader(epoch, |leader, _| leader.agreed_start())?;
        self.stored.lifecycle.check_open()?;
        let start = self.trim_to(to).await?;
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
                let progress = self.stored.progress.notified();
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
    /// Returns whether this log has the records that another replica has committed. After an
    /// unclean election, that replica may have trimmed other records at the same offsets.
    fn shares(&self, committed: LogPoint, last: LogPoint) -> bool {
        let points = self.sequencer.points();
        let is_same = match committed.epoch == Epoch::NONE {
            // A replica that restarts after a reset no longer knows that epoch.
            true => self.fence.loss_generation() == 0 || points.has(last),
            false => points.has(committed),
        };
        is_same && committed.end <= self.sequencer.watermarks().durable
    }
}
