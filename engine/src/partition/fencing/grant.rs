//! Activates granted epochs and revokes them. A grant is confirmed only after its promise is
//! durable.

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use tokio::sync::oneshot;

use super::authority::LeaseRule;
use super::promise_rule::{PromiseVerdict, judge_take_up};
use super::role::StepDown;
use crate::format::Descriptor;
use crate::id::{Epoch, Offset};
use crate::io::disk::DiskError;
use crate::partition::api::append::{AppendError, UnknownReason};
use crate::partition::api::change::ChangeError;
use crate::partition::api::grant::{Grant, GrantError, GrantOutcome};
use crate::partition::lifecycle::start::Activation;
use crate::partition::log::PartitionLog;
use crate::partition::replication::reconciliation::Reconciliation;
use crate::partition::store::pause::Paused;
use crate::partition::write::pipeline::AckAt;
use crate::replica::LogPoint;
use crate::replica::rules::Rule;
use crate::replica::seal::seal_quorum;
use crate::resources::DESCRIPTOR_RETRY_AFTER;

/// How long a revocation waits for the disk and the followers to confirm the appends in flight.
const HANDOVER_WAIT: Duration = Duration::from_secs(1);

impl PartitionLog {
    /// Activates a granted epoch, unless it is stale.
    ///
    /// Resolves once the promise is durable. A sole replica also waits for its marker; otherwise a
    /// gate event reports when the epoch is ready.
    pub(crate) async fn grant(self: &Rc<Self>, grant: Grant) -> Result<GrantOutcome, GrantError> {
        let _changing = self.stored.changing.lock().await;
        self.check_grant(&grant)?;
        let start = {
            let state = self.state.borrow();
            let owned = state.role.owned().map(|owned| owned.epoch);
            let owned = state.role.reconciliation().map(Reconciliation::epoch).or(owned);
            match self.compare_grant(state.fence.promised(), owned, grant.epoch) {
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
        // Drain first: an append admitted in an earlier epoch is acknowledged in that epoch or not
        // at all.
        let _paused = self.stored.pause();
        self.stored.drain().await.map_err(grant_error)?;
        let start = start.max(self.state.borrow().sequencer.watermarks().log_end);
        let activation = Activation {
            epoch: grant.epoch,
            descriptor: grant.descriptor,
            rule: LeaseRule::of(grant.policy),
        };
        let last = self.state.borrow().sequencer.points().last();
        let is_sole = activation.descriptor.set.members.len() == 1;
        // A former member may know of a trim that this replica has missed (`PROTOCOL.md` 36).
        let Descriptor { set, seal_sets, .. } = &activation.descriptor;
        let must_ask = grant.start.is_some()
            && seal_sets.iter().any(|sealed| {
                sealed.members.iter().filter(|it| set.members.contains(it)).count()
                    < seal_quorum(sealed)
            });
        if !is_sole || must_ask || grant.start.is_some_and(|start| start != last) {
            let start = match grant.start {
                Some(start) if self.context.gate.rules.keeps(Rule::StartsFromWinner) => start,
                None if last != LogPoint::START => return Err(GrantError::StartMissing { last }),
                _ => last,
            };
            return self.become_owner(activation, start, false).await;
        }
        if let Err(error) = self.begin_changes(Some(activation)).await {
            return Err(self.fail_grant(error));
        }
        self.stored.submit();
        self.stored.drain().await.map_err(grant_error)?;
        let epoch = grant.epoch;
        {
            let state = self.state.borrow();
            self.clear_lost_tail(&state);
            self.publish(&state);
        }
        Ok(GrantOutcome { epoch, start, repeated: false, ready: true })
    }

    /// Promises the epoch and starts to become its owner. If the log does not end at `start`, it is
    /// reconciled in the background first. The epoch is ready once an ack quorum has its marker.
    ///
    /// The caller holds `changing` and has drained the log.
    pub(crate) async fn become_owner(
        self: &Rc<Self>,
        activation: Activation,
        start: LogPoint,
        elected_itself: bool,
    ) -> Result<GrantOutcome, GrantError> {
        let epoch = activation.epoch;
        let outcome = GrantOutcome { epoch, start: start.end, repeated: false, ready: false };
        let is_there = self.state.borrow().sequencer.points().last() == start;
        if is_there {
            if let Err(error) = self.begin_changes(Some(activation)).await {
                return Err(self.fail_grant(error));
            }
            self.lead(start.end, elected_itself);
            return Ok(outcome);
        }
        if let Err(error) = self.stored.write_promise(epoch, activation.descriptor.clone()).await {
            return Err(self.fail_grant(error));
        }
        let reconciliation = Reconciliation::new(epoch, &activation.descriptor);
        self.state.borrow_mut().role.begin_reconciliation(reconciliation);
        self.reconcile_in_background(activation, start, elected_itself);
        Ok(outcome)
    }

    fn compare_grant(
        &self,
        promised: Epoch,
        owned: Option<Epoch>,
        granted: Epoch,
    ) -> PromiseVerdict {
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
        self.stored.lifecycle.check_open()?;
        if state.fence.suspect_flags_in(grant.descriptor.loss_generation).is_halted {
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
            if self.stored.lifecycle.abort_start() {
                self.stored.release_files();
            }
            return GrantError::Busy { retry_after: DESCRIPTOR_RETRY_AFTER };
        }
        if error.is_full() {
            self.stored.lifecycle.abort_start();
            return GrantError::DiskFull;
        }
        self.stored.stop(std::sync::Arc::new(error));
        let stopped = self.stored.lifecycle.stopped().cloned();
        GrantError::Stopped { error: stopped.expect("the log has stopped") }
    }

    /// Revokes an epoch: drains the log, and acknowledges nothing in that epoch afterwards (I9). A
    /// hung or full disk cannot block the revocation: appends still in flight after the timeout
    /// fail with [`AppendError::Unknown`].
    pub(crate) async fn revoke(self: &Rc<Self>, epoch: Epoch) -> Result<Offset, GrantError> {
        // Keep the pause until ownership has ended, so that queued appends are not admitted in
        // between.
        let mut paused = None;
        let drained = {
            let draining = pin!(self.drain_for_revocation(epoch, &mut paused));
            let over = self.context.runtime.sleep(HANDOVER_WAIT);
            match select(draining, over).await {
                Either::Left((drained, _)) => drained,
                Either::Right(_) => {
                    tracing::warn!(partition = %self.id, %epoch,
                        "revoking an epoch with appends still in flight");
                    Ok(())
                }
            }
        };
        if self.cancel_reconciliation(epoch) {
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
        self.reject_queued(&AppendError::NotOwner);
        drop(paused);
        drained.map_err(grant_error)?;
        self.checkpoint_revocation().await;
        Ok(log_end)
    }

    /// Waits until the epoch's admitted appends are durable and, if replicated, committed. Has no
    /// timeout of its own.
    async fn drain_for_revocation(
        self: &Rc<Self>,
        epoch: Epoch,
        paused: &mut Option<Paused>,
    ) -> Result<(), ChangeError> {
        let _changing = self.stored.changing.lock().await;
        if !self.state.borrow().role.owns(epoch) {
            return Ok(());
        }
        *paused = Some(self.stored.pause());
        self.stored.drain().await?;
        self.wait_for_replicas().await;
        Ok(())
    }

    /// Checkpoints the end of a revoked epoch. Safety does not depend on this checkpoint, so the
    /// wait for a slow disk times out.
    async fn checkpoint_revocation(self: &Rc<Self>) {
        let (written, answer) = oneshot::channel::<()>();
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let _changing = log.stored.changing.lock().await;
            let is_open = log.stored.lifecycle.check_open().is_ok();
            if is_open && let Err(error) = log.stored.persist_state().await {
                tracing::warn!(partition = %log.id, %error,
                    "the state after a revocation was not saved");
            }
            // The caller may have timed out.
            let _ = written.send(());
        }));
        select(answer, self.context.runtime.sleep(HANDOVER_WAIT)).await;
    }
    /// Cancels the reconciliation for `epoch`, so that the epoch never starts here. Returns whether
    /// one was running.
    fn cancel_reconciliation(&self, epoch: Epoch) -> bool {
        let was_reconciling = self.state.borrow().role.is_reconciling(epoch);
        self.step_down(&StepDown::Reconciled { epoch, has_failed: false });
        self.stored.progress.notify_waiters();
        was_reconciling
    }

    /// Waits until no append is waiting for the ack quorum.
    async fn wait_for_replicas(&self) {
        loop {
            let progress = self.stored.progress.notified();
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
        ChangeError::TooFewFiles { .. } => GrantError::Busy { retry_after: DESCRIPTOR_RETRY_AFTER },
        ChangeError::Stopped { error } => GrantError::Stopped { error: Arc::clone(&error) },
        _ => GrantError::Closed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::disk::DiskOperation;
    use crate::partition::SelfElectError;

    #[test]
    fn lack_of_file_descriptors_is_retryable_for_a_grant_and_a_self_election() {
        let source = rustix::io::Errno::MFILE.into();
        let error = Arc::new(DiskError::new(DiskOperation::Open, "f".as_ref(), None, source));

        let error = grant_error(ChangeError::TooFewFiles { error });

        assert!(matches!(error, GrantError::Busy { .. }));
        assert!(matches!(error.into(), SelfElectError::Busy { .. }));
    }
}
