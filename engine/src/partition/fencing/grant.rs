//! Takes up granted epochs and gives them back, each durably before it is said.

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use tokio::sync::oneshot;

use super::authority::LeaseRule;
use super::promise_rule::{PromiseVerdict, judge_take_up};
use crate::id::{Epoch, Offset};
use crate::io::disk::{Disk, DiskError};
use crate::partition::api::append::{AppendError, UnknownReason};
use crate::partition::api::change::ChangeError;
use crate::partition::api::grant::{Grant, GrantError, GrantOutcome};
use crate::partition::lifecycle::change::Paused;
use crate::partition::lifecycle::start::TakeUp;
use crate::partition::log::{PartitionLog, Phase};
use crate::partition::replication::reconcile::TakingOver;
use crate::partition::shared::resource_wait::DESCRIPTOR_RETRY_AFTER;
use crate::partition::store::checkpoint::snapshot::Intent;
use crate::replica::LogPoint;
use crate::replica::rules::Rule;

/// How long an owner that gives its epoch back waits for its disk and its replicas to confirm what it has admitted.
const HANDOVER_WAIT: Duration = Duration::from_secs(1);

impl<D: Disk> PartitionLog<D> {
    /// Takes up a granted epoch; resolves once its promise and then its marker are durable.
    pub(crate) async fn grant(self: &Rc<Self>, grant: Grant) -> Result<GrantOutcome, GrantError> {
        let _changing = self.changing.lock().await;
        self.check_grant(&grant)?;
        let start = {
            let state = self.state.borrow();
            let owned = state.owned.map(|owned| owned.epoch);
            let owned = state.taking_over.as_ref().map(|taking| taking.epoch).or(owned);
            match self.judge_grant(state.promised, owned, grant.epoch) {
                PromiseVerdict::Refuse { promised } => return Err(GrantError::Fenced { promised }),
                PromiseVerdict::Repeat => {
                    let start = state.epochs.last().map_or(Offset::ZERO, |last| last.start);
                    let ready = state.taking_over.is_none()
                        && state.leading.as_ref().is_none_or(|leading| leading.is_ready);
                    return Ok(GrantOutcome { epoch: grant.epoch, start, repeated: true, ready });
                }
                PromiseVerdict::Raise => {}
            }
            state.watermarks.log_end
        };
        // What an earlier epoch of this run admitted is acknowledged in it or not at all.
        let _paused = self.pause();
        self.drain().await.map_err(grant_error)?;
        let start = start.max(self.state.borrow().watermarks.log_end);
        let take_up = TakeUp {
            epoch: grant.epoch,
            descriptor: grant.descriptor,
            rule: LeaseRule::of(grant.policy),
        };
        let last = self.state.borrow().points().last();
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
        let is_there = self.state.borrow().points().last() == start;
        if is_there {
            if let Err(error) = self.begin_changes(Some(take_up)).await {
                return Err(self.fail_grant(error));
            }
            self.lead(start.end, elected_itself);
            return Ok(outcome);
        }
        let promise = Some((epoch, take_up.descriptor.clone()));
        let promised = self.write_checkpoint(Intent { promise, ..Intent::default() }).await;
        if let Err(error) = promised {
            return Err(self.fail_grant(error));
        }
        let taking_over = TakingOver::new(epoch, &take_up.descriptor);
        self.state.borrow_mut().taking_over = Some(taking_over);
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
        if let Some(error) = &state.stopped {
            return Err(GrantError::Stopped { error: error.clone() });
        }
        if state.phase == Phase::Closed {
            return Err(GrantError::Closed);
        }
        if state.doubt_in(grant.descriptor.loss_generation).is_halted {
            return Err(GrantError::LogUnknown);
        }
        let storage = self.context.identity.storage;
        if grant.descriptor.set.members.iter().all(|member| member.storage != storage) {
            return Err(GrantError::NotMember { storage });
        }
        let (push, applied) = (grant.point(), state.pushes.applied());
        if !state.pushes.accept(push) {
            self.context.gate.count_dropped();
            return Err(GrantError::Older { push, applied });
        }
        Ok(())
    }

    pub(crate) fn fail_grant(self: &Rc<Self>, error: DiskError) -> GrantError {
        if error.is_out_of_files() {
            if self.state.borrow().phase == Phase::Starting {
                self.state.borrow_mut().phase = Phase::Idle;
                self.release_files();
            }
            return GrantError::Busy { retry_after: DESCRIPTOR_RETRY_AFTER };
        }
        if error.is_full() {
            let mut state = self.state.borrow_mut();
            if state.phase == Phase::Starting {
                state.phase = Phase::Idle;
            }
            return GrantError::DiskFull;
        }
        self.stop(std::sync::Arc::new(error));
        let stopped = self.state.borrow().stopped.clone();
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
            return Ok(self.state.borrow().watermarks.log_end);
        }
        let (log_end, leading, promised, acks) = {
            let mut state = self.state.borrow_mut();
            if state.owned.is_none_or(|owned| owned.epoch != epoch) {
                return Err(GrantError::NotOwner { epoch });
            }
            state.owned = None;
            self.publish(&state);
            let state = &mut *state;
            let mut acks = std::mem::take(&mut state.acks);
            acks.append(&mut state.accepted);
            (state.watermarks.log_end, state.leading.take(), state.promised, acks)
        };
        let reason = UnknownReason::EpochEnded { promised };
        if let Some(leading) = leading {
            self.end_leading(*leading, &reason);
        }
        self.uncount_appends(acks.len());
        for ack in acks {
            let base_offset = Some(ack.appended.base_offset);
            ack.reply.send(Err(AppendError::Unknown { base_offset, reason: reason.clone() }));
        }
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
        if self.state.borrow().owned.is_none_or(|owned| owned.epoch != epoch) {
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
            let is_open = log.check_open(&log.state.borrow()).is_ok();
            if is_open && let Err(error) = log.checkpoint_change(Intent::default()).await {
                tracing::warn!(partition = %log.id, %error, "a revocation left no checkpoint");
            }
            // Whoever asked may have gone on.
            let _ = written.send(());
        }));
        select(answer, self.context.runtime.sleep(HANDOVER_WAIT)).await;
    }
}

impl<D: Disk> PartitionLog<D> {
    /// Has an epoch that has not begun here yet never begin. The caller holds `changing`.
    fn give_up_taking_over(&self, epoch: Epoch) -> bool {
        let given_up = self.state.borrow_mut().taking_over.take_if(|own| own.epoch == epoch);
        self.progress.notify_waiters();
        given_up.is_some()
    }

    /// Lets appends that are durable here become committed before the epoch is given back.
    async fn wait_for_replicas(&self) {
        loop {
            let progress = self.progress.notified();
            let is_waiting =
                self.state.borrow().leading.as_ref().is_some_and(|own| !own.acks.is_empty());
            if !is_waiting {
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
