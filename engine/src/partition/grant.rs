//! Promises, grants and revocations, and the end of a role. A promise and its descriptor are
//! durable before the reply, and fence every lower epoch (`PROTOCOL.md` 5 and 6). A replica keeps
//! its promise even after it has left the replica set (`PROTOCOL.md` 8).

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use palisade_engine_format::compaction::Marks;
use palisade_engine_format::entries::Reset;
use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::rules::{CompactionRule, Rule};
use palisade_engine_format::{Descriptor, LogPoint};
use palisade_engine_protocol::seal::seal_quorum;
use palisade_engine_protocol::{
    Body, Fence, LeaseRule, PromiseVerdict, Reconciliation, Unable, judge_promise, judge_take_up,
};
use palisade_engine_store::{
    ChangeError, DESCRIPTOR_RETRY_AFTER, Damage, Drained, LIMIT_RETRY_AFTER, Paused,
};
use tokio::sync::oneshot;

use super::api::append::{AppendError, UnknownReason};
use super::api::grant::{Grant, GrantError, GrantOutcome};
use super::api::promise::{HeldTerm, PromiseError, PromiseRequest, Promised, UnknownLog};
use super::gate::events::GateEvent;
use super::lifecycle::Activation;
use super::log::{LogState, PartitionLog};
use super::schedule::task_flags::Task;
use super::state::pipeline::AckAt;
use super::state::role::{StepDown, SteppedDown};

/// How long a promise waits for another change to the log.
const CHANGE_WAIT: Duration = Duration::from_millis(100);

/// How long a revocation waits for the disk and the followers to confirm the appends in flight.
const HANDOVER_WAIT: Duration = Duration::from_secs(1);

impl LogState {
    /// The point below which no owner may truncate (I10): the committed point, unless an unclean
    /// election has happened since it was learned.
    pub(crate) fn truncation_floor(&self) -> LogPoint {
        if self.fence.is_confirmed() { self.sequencer.committed_point() } else { LogPoint::START }
    }

    /// Returns whether the log must be reset because `point` cannot be matched: it has been
    /// trimmed or compacted, and an unclean election may have replaced the records after it.
    pub(crate) fn must_reset(&self, point: LogPoint, log: &PartitionLog) -> bool {
        let rules = log.context.gate.rules;
        let is_compacted = |marks: Marks| {
            point.end < marks.horizon
                && marks.generation != self.fence.loss_generation()
                && CompactionRule::OwnHorizonChecked.is_in(rules)
        };
        !self.fence.is_confirmed()
            && (point.end < self.sequencer.watermarks().log_start
                || is_compacted(log.stored.compaction().marks))
    }

    /// The marks that this log must have before it appends entries from a log with `sender`.
    /// Returns `None` if it must be emptied first.
    pub(crate) fn marks_after_taking(&self, sender: Marks, log: &PartitionLog) -> Option<Marks> {
        let rules = log.context.gate.rules;
        let own = log.stored.compaction().marks;
        let generation = self.fence.loss_generation();
        let watermarks = self.sequencer.watermarks();
        let end = watermarks.log_end;
        let is_empty = watermarks.log_start == watermarks.log_end;
        // The winner of an unclean election may have copied gaps, but not the records that caused
        // them. This log may have records in those gaps.
        let is_outdated = !self.fence.is_confirmed() && own.generation != generation;
        if is_outdated
            && !is_empty
            && end <= sender.horizon
            && CompactionRule::OwnersHorizonChecked.is_in(rules)
        {
            return None;
        }
        let marks = match own.after_taking(end, sender) {
            _ if !CompactionRule::MarksAdopted.is_in(rules) => own,
            _ if is_empty && sender.horizon > end => sender,
            None if !CompactionRule::CatchUpChecked.is_in(rules) => own,
            marks => marks?,
        };
        Some(Marks { generation, ..marks })
    }
}

impl PartitionLog {
    /// Promises an epoch, and returns the state of the durable log at that moment.
    ///
    /// Writes from lower epochs may still complete later, but do not count: this replica neither
    /// acknowledges nor reports them.
    pub(crate) async fn promise(
        self: &Rc<Self>,
        request: PromiseRequest,
    ) -> Result<Promised, PromiseError> {
        let PromiseRequest { epoch, descriptor, settings, .. } = request;
        if descriptor.term != epoch.term() {
            return Err(PromiseError::OtherTerm { epoch, descriptor: descriptor.term });
        }
        let change = match select(pin!(self.stored.change()), pin!(self.promise_timeout())).await {
            Either::Left((change, _)) => change,
            // Do not hold up the other partitions in the same request.
            Either::Right(_) => {
                return Err(PromiseError::Busy { retry_after: LIMIT_RETRY_AFTER });
            }
        };
        {
            let state = self.state.borrow_mut();
            self.check_promise(&state, descriptor.loss_generation)?;
            match judge_promise(state.fence.promised(), epoch) {
                PromiseVerdict::Raise => {}
                PromiseVerdict::Repeat => return Ok(self.promised(&state)),
                PromiseVerdict::Refuse { .. } => return Err(promise_refusal(&state.fence)),
            }
        }
        let is_durable = self.state.borrow().fence.is_durable_already(epoch);
        if is_durable || !self.context.gate.rules.keeps(Rule::PromiseDurable) {
            change.set_settings(settings.bounded()).await.map_err(promise_error)?;
            self.apply_promise(epoch, descriptor);
        } else {
            change.promise(epoch, descriptor, settings.bounded()).await.map_err(promise_error)?;
        }
        let state = self.state.borrow();
        // The log may have stopped while the promise was being written.
        self.check_promise(&state, state.fence.loss_generation())?;
        Ok(self.promised(&state))
    }

    /// Resolves when a promise has waited too long for a change in progress, such as a handover or
    /// a hung write.
    async fn promise_timeout(&self) {
        self.context.runtime.sleep(CHANGE_WAIT).await;
    }

    /// Returns the current promise, if it is certain. It is not during a change, which may raise
    /// it, or after the log has stopped or closed.
    pub(crate) fn held_term(&self) -> Option<HeldTerm> {
        let _settled = self.stored.try_change()?;
        let state = self.state.borrow();
        let is_persisting = self.stored.saved_committed().is_none();
        if is_persisting || self.has_ended() {
            return None;
        }
        let promised = state.fence.promised();
        let descriptor = state.fence.descriptor().cloned();
        Some(HeldTerm { storage: self.context.identity.storage, promised, descriptor })
    }

    pub(crate) fn check_promise(
        &self,
        state: &LogState,
        loss_generation: u64,
    ) -> Result<(), PromiseError> {
        self.stored.lifecycle().check_open()?;
        if state.fence.suspect_flags_in(loss_generation).is_halted {
            return Err(PromiseError::Unknown { reason: UnknownLog::Halted });
        }
        Ok(())
    }

    fn promised(&self, state: &LogState) -> Promised {
        // Such a replica still knows where its log ends, so it votes if no election works without
        // it.
        let has_lost_files =
            self.stored.damage() == Some(Damage::Lost) && state.fence.can_abstain();
        Promised {
            partition: self.id,
            epoch: state.fence.promised(),
            storage: self.context.identity.storage,
            last: state.sequencer.durable_point(),
            committed: state.sequencer.committed_point(),
            log_start: state.sequencer.watermarks().log_start,
            has_lost_end: state.fence.suspect_flags().lost_end.is_some() || has_lost_files,
            has_lost_files,
        }
    }

    /// Applies a promise that has become durable. From now on the gate rejects every lower epoch,
    /// and any role in a lower epoch ends.
    pub(crate) fn apply_promise(&self, epoch: Epoch, descriptor: Descriptor) {
        let mut state = self.state.borrow_mut();

        let ended = state.role.owned().filter(|owned| owned.epoch < epoch);
        if let Some(ended) = ended.filter(|ended| ended.epoch.node() != epoch.node()) {
            let partition = self.id;
            let promised = epoch;
            let epoch = ended.epoch;
            self.context.gate.events.post(GateEvent::Fenced { partition, epoch, promised });
        }
        state.fence.record_promise(epoch, descriptor);
        self.status.set_halted(state.fence.suspect_flags().is_halted);
        drop(state);
        let keeps_leader = !self.context.gate.rules.keeps(Rule::LateWritesIgnored);
        self.step_down(&StepDown::Promised { epoch, keeps_leader });
        self.stored.progress().notify_waiters();
    }

    /// Activates a granted epoch, unless it is stale.
    ///
    /// Resolves once the promise is durable. A sole replica also waits for its marker; otherwise a
    /// gate event reports when the epoch is ready.
    pub(crate) async fn grant(self: &Rc<Self>, grant: Grant) -> Result<GrantOutcome, GrantError> {
        let change = self.stored.change().await;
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
        let drained = change.drain().await.map_err(grant_error)?;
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
            return self.become_owner(&drained, activation, start, false).await;
        }
        self.activate(&drained, activation).await.map_err(grant_error)?;
        // The marker is an entry too.
        change.drain().await.map_err(grant_error)?;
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
    pub(crate) async fn become_owner(
        self: &Rc<Self>,
        drained: &Drained<'_>,
        activation: Activation,
        start: LogPoint,
        elected_itself: bool,
    ) -> Result<GrantOutcome, GrantError> {
        let epoch = activation.epoch;
        let outcome = GrantOutcome { epoch, start: start.end, repeated: false, ready: false };
        let is_there = self.state.borrow().sequencer.points().last() == start;
        if is_there {
            self.activate(drained, activation).await.map_err(grant_error)?;
            self.lead(start.end, elected_itself);
            return Ok(outcome);
        }
        let descriptor = activation.descriptor.clone();
        drained.promise(epoch, descriptor, self.stored.settings()).await.map_err(grant_error)?;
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
        self.stored.lifecycle().check_open()?;
        if state.fence.suspect_flags_in(grant.descriptor.loss_generation).is_halted {
            return Err(GrantError::LogUnknown);
        }
        let storage = self.context.identity.storage;
        if grant.descriptor.set.members.iter().all(|member| member.storage != storage) {
            return Err(GrantError::NotMember { storage });
        }
        state.fence.accept_push(grant.point()).map_err(|applied| {
            self.context.gate.count_dropped();
            GrantError::Older { push: grant.point(), applied }
        })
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
        let change = self.stored.change().await;
        if !self.state.borrow().role.owns(epoch) {
            return Ok(());
        }
        *paused = Some(change.pause());
        change.drain().await?;
        self.wait_for_replicas().await;
        Ok(())
    }

    /// Checkpoints the end of a revoked epoch. Safety does not depend on this checkpoint, so the
    /// wait for a slow disk times out.
    async fn checkpoint_revocation(self: &Rc<Self>) {
        let (written, answer) = oneshot::channel::<()>();
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let change = log.stored.change().await;
            let is_open = log.stored.lifecycle().check_open().is_ok();
            if is_open && let Err(error) = change.save().await {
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
        self.stored.progress().notify_waiters();
        was_reconciling
    }

    /// Waits until no append is waiting for the ack quorum.
    async fn wait_for_replicas(&self) {
        loop {
            let progress = self.stored.progress().notified();
            if self.state.borrow().pipeline.acks(AckAt::Quorum) == 0 {
                return;
            }
            progress.await;
        }
    }

    /// Ends the roles that `cause` makes impossible. The appends that waited for the ack quorum get
    /// an unknown outcome, because the next owner may still commit them.
    pub(crate) fn step_down(&self, cause: &StepDown) {
        let SteppedDown { was_leader, follower } = {
            let mut state = self.state.borrow_mut();
            let ended = state.role.step_down(cause);
            self.publish(&state);
            ended
        };
        if was_leader {
            self.stored.set_replicating(false);
            self.status.set_lagging(Vec::new());
            self.context.connections.unsubscribe(self.id);
            self.wake_catch_up();
            let reason = match cause {
                StepDown::Failed(error) => UnknownReason::Device(error.clone()),
                StepDown::Resigned { promised } | StepDown::Promised { epoch: promised, .. } => {
                    UnknownReason::EpochEnded { promised: *promised }
                }
                _ => UnknownReason::Closed,
            };
            self.fail_acks(&[AckAt::Quorum], &reason);
        }
        if let Some(follower) = follower {
            let reason = match cause {
                StepDown::Promised { .. } => self.state.borrow().fence.refusal(),
                _ => Body::Unable(Unable::Offline),
            };
            follower.leave(self.id, reason);
        }
    }

    /// Gives up the owned epoch without waiting for anything.
    pub(crate) fn resign(&self) {
        let promised = self.state.borrow().fence.promised();
        self.step_down(&StepDown::Resigned { promised });
    }

    /// Clears the lost-tail flag, first in a checkpoint and then in memory.
    ///
    /// Call this once the replica has fsynced the current epoch's marker and everything that the
    /// owner had committed when it learned of the loss. No other record was ever acknowledged on
    /// the strength of this replica's reports.
    pub(crate) fn clear_lost_tail(self: &Rc<Self>, state: &LogState) {
        if state.fence.suspect_flags().lost_end.is_none() || !self.tasks.claim(Task::ClearLostTail)
        {
            return;
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let change = log.stored.change().await;
            if log.is_closed() {
                return;
            }
            let cleared = change.clear_lost_tail().await;
            log.tasks.finish(Task::ClearLostTail);
            match cleared {
                Ok(()) => {
                    log.state.borrow_mut().fence.clear_lost_tail();
                    tracing::info!(partition = %log.id,
                        "the lost tail of the log has been restored");
                }
                Err(error) => {
                    tracing::warn!(partition = %log.id, %error,
                        "cannot clear the lost-tail flag; the replica stays suspect");
                }
            }
        }));
    }

    /// Promises the term whose replica set excludes this replica, then drops all its records.
    ///
    /// The promise comes first, so that any later request to this storage learns of the current
    /// replica set. It also rejects a stale removal: a replica that has been added back since has
    /// promised a higher term. A learner whose change was withdrawn has promised the owner's epoch
    /// of the same term, and no quorum has ever counted it.
    pub(crate) async fn remove_replica(
        self: &Rc<Self>,
        request: PromiseRequest,
    ) -> Result<(), PromiseError> {
        let term = request.descriptor.clone();
        let is_excluded = |state: &LogState| {
            state.fence.promised().term() == term.term
                && state.fence.descriptor().is_some_and(|own| own.set == term.set)
        };
        if !is_excluded(&self.state.borrow()) {
            self.promise(request).await?;
        }
        let change = self.stored.change().await;
        let drained = change.drain().await.map_err(promise_error)?;
        {
            let state = self.state.borrow();
            self.check_promise(&state, state.fence.loss_generation())?;
            if !is_excluded(&state) {
                return Err(promise_refusal(&state.fence));
            }
        }
        let emptied = self.reset_log(&drained, Reset::default()).await;
        // If the owner has taken the learner back meanwhile, it must begin again.
        self.step_down(&StepDown::CannotFollow);
        emptied.map_err(promise_error)?;
        tracing::info!(partition = %self.id,
            "deleted the records of a replica that left the replica set");
        Ok(())
    }
}

pub(crate) fn promise_error(error: ChangeError) -> PromiseError {
    match error {
        ChangeError::DiskFull { .. } => PromiseError::DiskFull,
        ChangeError::TooFewFiles { .. } => PromiseError::Busy { retry_after: LIMIT_RETRY_AFTER },
        ChangeError::Stopped { error } => PromiseError::Stopped { error },
        _ => PromiseError::Closed,
    }
}

/// The error for a request to promise a lower epoch.
fn promise_refusal(fence: &Fence) -> PromiseError {
    PromiseError::Refused {
        promised: fence.promised(),
        descriptor: fence.descriptor().cloned().map(Box::new),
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
    use palisade_engine_io::disk::{DiskError, DiskOperation};

    use super::*;
    use crate::partition::api::grant::SelfElectError;

    #[test]
    fn lack_of_file_descriptors_is_retryable_for_a_grant_and_a_self_election() {
        let source = rustix::io::Errno::MFILE.into();
        let error = Arc::new(DiskError::new(DiskOperation::Open, "f".as_ref(), None, source));

        let error = grant_error(ChangeError::TooFewFiles { error });

        assert!(matches!(error, GrantError::Busy { .. }));
        assert!(matches!(error.into(), SelfElectError::Busy { .. }));
    }
}
