//! Takes up granted epochs and gives them back, each durably before it is said.

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use tokio::sync::oneshot;

use super::authority::LeaseRule;
use super::promise_rule::{PromiseVerdict, judge_take_up};
use super::role::StepDown;
use crate::id::{Epoch, Offset};
use crate::io::disk::{Disk, DiskError};
use crate::partition::api::append::{AppendError, UnknownReason};
use crate::partition::api::change::ChangeError;
use crate::partition::api::grant::{Grant, GrantError, GrantOutcome};
use crate::partition::lifecycle::pause::Paused;
use crate::partition::lifecycle::start::TakeUp;
use crate::partition::log::PartitionLog;
use crate::partition::replication::reconciliation::TakingOver;
use crate::partition::write::pipeline::AckAt;
use crate::replica::LogPoint;
use crate::replica::rules::Rule;
use crate::resources::DESCRIPTOR_RETRY_AFTER;

/// How long an owner that gives its epoch back waits for its disk and its replicas to confirm what it has admitted.
const HANDOVER_WAIT: Duration = Duration::from_secs(1);

impl<D: Disk> PartitionLog<D> {
    /// Takes up a granted epoch; resolves once its promise and then its marker are durable.
    pub(crate) async fn grant(self: &Rc<Self>, grant: Grant) -> Result<GrantOutcome, GrantError> {
        let _changing = self.changing.lock().await;
        self.check_grant(&grant)?;
        let start = {
            let state = self.state.borrow();
            let owned = state.role.owned().map(|owned| owned.epoch);
            let owned = state.role.reconciliation().map(TakingOver::epoch).or(owned);
            match self.judge_grant(state.fence.promised(), owned, grant.epoch) {
                PromiseVerdict::Refuse { promised } => return Err(GrantError::Fenced { promised }),
                PromiseVerdict::Repeat => {
                    let start =
                        state.sequencer.epochs().last().map_or(Offset::ZERO, |last| last.start);
                    let ready =
                        state.role.reconciliation().is_none() && !state.role.awaits_quorum();
                    return Ok(GrantOutcome { epoch: grant.epoch, start, repeated: true, ready });
                }
                PromiseVerdict::Raise => {}
            }
            state.sequencer.watermarks().log_end
        };
        // What an earlier epoch of this run admitted is acknowledged in it or not at all.
        let _paused = self.pause();
        self.drain().await.map_err(grant_error)?;
        let start = start.max(self.state.borrow().sequencer.watermarks().log_end);
        let take_up = TakeUp {
            epoch: grant.epoch,
            descriptor: grant.descriptor,
            rule: LeaseRule::of(grant.policy),
        };
        let last = self.state.borrow().sequencer.points().last();
        let is_sole = take_up.descriptor.set.members.len() == 1;
        if !is_sole || grant.start.is_some_and(|start| start != last) {
            let start = match grant.start {
                Some(start) if self.context.gate.rules.keeps(Rule::StartsFromWinner) => start,
                None if last != LogPoint::START => return Err(GrantError::StartMissing { last }),
                _ => last,
            };
            return self.take_over(take_up, start, false).await;
        }
        if let Err(error) = self.begin_changes(Some(take_up)).await {
            return Err(self.fail_grant(error));
        }
        self.submit();
        self.drain().await.map_err(grant_error)?;
        let epoch = grant.epoch;
        {
            let state = self.state.borrow();
            self.heal(&state);
        }
        Ok(GrantOutcome { epoch, start, repeated: false, ready: true })
    }

    /// Promises the epoch, and goes on to own it in the background: from `start`, once `w` members have its marker. The
    /// caller holds `changing`, and the log is drained.
    pub(crate) async fn take_over(
        self: &Rc<Self>,
        take_up: TakeUp,
        start: LogPoint,
        elected_itself: bool,
    ) -> Result<GrantOutcome, GrantError> {
        let epoch = take_up.epoch;
        let outcome = GrantOutcome { epoch, start: start.end, repeated: false, ready: false };
        let is_there = self.state.borrow().sequencer.points().last() == start;
        if is_there {
            if let Err(error) = self.begin_changes(Some(take_up)).await {
                return Err(self.fail_grant(error));
            }
            self.lead(start.end, elected_itself);
            return Ok(outcome);
        }
        if let Err(error) = self.write_promise(epoch, take_up.descriptor.clone()).await {
            return Err(self.fail_grant(error));
        }
        let taking_over = TakingOver::new(epoch, &take_up.descriptor);
        self.state.borrow_mut().role.begin_reconciliation(taking_over);
        self.take_over_in_background(take_up, start, elected_itself);
        Ok(outcome)
    }

    fn judge_grant(&self, promised: Epoch, owned: Option<Epoch>, granted: Epoch) -> PromiseVerdict {
        match judge_take_up(promised, owned, granted) {
            PromiseVerdict::Refuse { promised }
                if promised == granted && !self.context.gate.rules.keeps(Rule::NeverResumed) =>
            {
                PromiseVerdict::Raise
            }
            verdict => verdict,
        }
    }

    fn check_grant(&self, grant: &Grant) -> Result<(), GrantError> {
        let mut state = self.state.borrow_mut();
        state.lifecycle.check_open()?;
        if state.fence.doubt_in(grant.descriptor.loss_generation).is_halted {
            return Err(GrantError::LogUnknown);
        }
        let storage = self.context.identity.storage;
        if grant.descriptor.set.members.iter().all(|member| member.storage != storage) {
            return Err(GrantError::NotMember { storage });
        }
        state.fence.accept_push(grant.point()).inspect_err(|_| self.context.gate.count_dropped())
    }

    pub(crate) fn fail_grant(self: &Rc<Self>, error: DiskError) -> GrantError {
        if error.is_out_of_files() {
            if self.state.borrow_mut().lifecycle.abort_start() {
                self.release_files();
            }
            return GrantError::Busy { retry_after: DESCRIPTOR_RETRY_AFTER };
        }
        if error.is_full() {
            self.state.borrow_mut().lifecycle.abort_start();
            return GrantError::DiskFull;
        }
        self.stop(std::sync::Arc::new(error));
        let stopped = self.state.borrow().lifecycle.stopped().cloned();
        GrantError::Stopped { error: stopped.expect("it was just stopped") }
    }

    /// Gives an epoch back: drains, and acknowledges nothing in it afterwards (I9). A disk that hangs or is full cannot keep
    /// the epoch: what is not durable by then is answered as unknown.
    pub(crate) async fn revoke(self: &Rc<Self>, epoch: Epoch) -> Result<Offset, GrantError> {
        // Held until nothing is owned any more: what waits must not be admitted in between.
        let mut paused = None;
        let settled = {
            let settling = pin!(self.settle_for_revocation(epoch, &mut paused));
            let over = self.context.runtime.sleep(HANDOVER_WAIT);
            match select(settling, over).await {
                Either::Left((settled, _)) => settled,
                Either::Right(_) => {
                    tracing::warn!(partition = %self.id, %epoch, "an epoch is given back with appends under way");
                    Ok(())
                }
            }
        };
        if self.give_up_taking_over(epoch) {
            return Ok(self.state.borrow().sequencer.watermarks().log_end);
        }
        let (log_end, promised) = {
            let state = self.state.borrow();
            if !state.role.owns(epoch) {
                return Err(GrantError::NotOwner { epoch });
            }
            (state.sequencer.watermarks().log_end, state.fence.promised())
        };
        self.resign();
        self.fail_acks(&[AckAt::Durable, AckAt::Accepted], &UnknownReason::EpochEnded { promised });
        self.refuse_waiting(&AppendError::NotOwner);
        drop(paused);
        settled.map_err(grant_error)?;
        self.note_revocation().await;
        Ok(log_end)
    }

    /// Lets what was admitted in an epoch become durable, and committed where others have to confirm it. It may take for ever.
    async fn settle_for_revocation(
        self: &Rc<Self>,
        epoch: Epoch,
        paused: &mut Option<Paused<D>>,
    ) -> Result<(), ChangeError> {
        let _changing = self.changing.lock().await;
        if !self.state.borrow().role.owns(epoch) {
            return Ok(());
        }
        *paused = Some(self.pause());
        self.drain().await?;
        self.wait_for_replicas().await;
        Ok(())
    }

    /// Writes a checkpoint behind what the epoch has left, for whoever is next. Nobody's safety depends on it, so a disk that
    /// does not take it is not waited for.
    async fn note_revocation(self: &Rc<Self>) {
        let (written, answer) = oneshot::channel::<()>();
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let _changing = log.changing.lock().await;
            let is_open = log.state.borrow().lifecycle.check_open().is_ok();
            if is_open && let Err(error) = log.persist_state().await {
                tracing::warn!(partition = %log.id, %error, "the state after a revocation was not saved");
            }
            // Whoever asked may have gone on.
            let _ = written.send(());
        }));
        select(answer, self.context.runtime.sleep(HANDOVER_WAIT)).await;
    }
    /// Has an epoch that has not begun here yet never begin. The caller holds `changing`.
    fn give_up_taking_over(&self, epoch: Epoch) -> bool {
        let was_reconciling = self.state.borrow().role.is_reconciling(epoch);
        self.step_down(&StepDown::Reconciled { epoch, has_failed: false });
        self.progress.notify_waiters();
        was_reconciling
    }

    /// Lets appends that are durable here become committed before the epoch is given back.
    async fn wait_for_replicas(&self) {
        loop {
            let progress = self.progress.notified();
            if self.state.borrow().pipeline.acks(AckAt::Quorum) == 0 {
                return;
            }
            progress.await;
        }
    }
}

pub(crate) fn grant_error(error: ChangeError) -> GrantError {
    match error {
        ChangeError::DiskFull { .. } => GrantError::DiskFull,
        ChangeError::Stopped { error } => GrantError::Stopped { error: Arc::clone(&error) },
        _ => GrantError::Closed,
    }
}
