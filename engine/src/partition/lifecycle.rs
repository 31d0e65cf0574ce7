//! Starts a log, changes its settings, and closes, deletes, stops or reopens it.
//!
//! A start makes the promise durable and begins the epoch before the first append gets an offset.
//! Changes run one at a time, through the store's `Change`.

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, LocalBoxFuture, select};
use palisade_engine_format::id::{Epoch, NodeId, Offset};
use palisade_engine_format::{Descriptor, Member, Policy, ReplicaSet};
use palisade_engine_io::disk::DiskError;
use palisade_engine_protocol::{GateError, LeaseRule, Ownership};
use palisade_engine_store::{
    Activity, Change, ChangeError, Drained, OpenLogError, PartitionSettings, ReadError, StartCause,
};

use super::api::append::{AppendError, UnknownReason};
use super::gate::events::GateEvent;
use super::log::{LogState, PartitionLog, is_sole};
use super::schedule::task_flags::Task;
use super::state::pipeline::AckAt;
use super::state::role::StepDown;

/// How long a close waits for the next queued append to be admitted.
const ADMISSION_WAIT_MAX: Duration = Duration::from_secs(5);

/// An epoch to activate, with its descriptor and lease rule.
#[derive(Clone, Debug)]
pub(crate) struct Activation {
    pub(crate) epoch: Epoch,
    pub(crate) descriptor: Descriptor,
    pub(crate) rule: LeaseRule,
}

impl PartitionLog {
    /// Starts the log in the background if it is idle.
    pub(crate) fn start_if_idle(self: &Rc<Self>) {
        if self.stored.lifecycle().claim_start() {
            let log = self.clone();
            self.context.runtime.spawn(Box::pin(async move { log.start_claimed().await }));
        }
    }

    async fn start_claimed(self: &Rc<Self>) {
        let change = self.stored.change().await;
        // The log may have been closed, truncated or started by a grant while this task waited.
        if self.activity() == Activity::Starting {
            let started = self.start_for_appends(&change).await;
            drop(change);
            // A follower keeps its backlog, and would start again at once.
            if matches!(started, Err(ChangeError::TooFewFiles { .. }))
                && self.state.borrow().role.follower().is_some()
            {
                if !self.tasks.claim(Task::Restart) {
                    return;
                }
                self.context.store.env.wait_for_descriptor().await;
                self.tasks.finish(Task::Restart);
            }
        }
        self.stored.resume();
    }

    /// Takes the log from idle to running. A standalone log grants itself a new epoch.
    async fn start_for_appends(self: &Rc<Self>, change: &Change<'_>) -> Result<(), ChangeError> {
        let grants_itself =
            self.context.is_standalone() && self.state.borrow().role.owned().is_none();
        let activation = grants_itself.then(|| self.own_grant()).flatten();
        if grants_itself && activation.is_none() {
            self.stored.stop_because("the log has the highest term; it can only be read");
            return Ok(());
        }
        let started = self.start(change, StartCause::Appends, activation).await;
        // The store has given the error to the queued appends.
        started.inspect_err(|error| {
            tracing::debug!(partition = %self.id, %error, "the log has not started");
        })
    }

    /// Starts the store and makes the promise durable. Then activates the epoch, and buffers its
    /// marker.
    pub(crate) async fn activate(
        self: &Rc<Self>,
        drained: &Drained<'_>,
        activation: Activation,
    ) -> Result<(), ChangeError> {
        self.start(drained, StartCause::Grant, Some(activation)).await
    }

    async fn start(
        self: &Rc<Self>,
        change: &Change<'_>,
        cause: StartCause,
        activation: Option<Activation>,
    ) -> Result<(), ChangeError> {
        let promise = activation.as_ref().map(|it| (it.epoch, it.descriptor.clone()));
        let activate = |Activation { epoch, rule, .. }| {
            let mut state = self.state.borrow_mut();
            assert!(epoch >= state.fence.promised(), "a stale epoch is never activated");
            let is_sole = is_sole(&self.context, state.fence.descriptor());
            state.role.own(Ownership { epoch, rule }, is_sole);
            let now = self.context.gate.backdated.marker_time(self.id.stream, &*self.context.clock);
            let is_replicated = !self.context.is_standalone();
            state.sequencer.assign_marker(epoch, now, is_replicated)
        };
        change.start(cause, promise, || activation.map(activate)).await?;
        self.publish(&self.state.borrow());
        Ok(())
    }

    /// Returns the grant that a standalone engine gives itself. It always uses a new term, so no
    /// epoch is ever resumed. Returns `None` if the terms are used up.
    fn own_grant(&self) -> Option<Activation> {
        let state = self.state.borrow();
        let term = state.fence.promised().term().checked_add(1)?;
        let member = Member { node: NodeId::STANDALONE, storage: self.context.identity.storage };
        let descriptor = Descriptor {
            term,
            set: ReplicaSet { members: vec![member], ack_quorum: 1 },
            seal_sets: Vec::new(),
            policy: Policy::ServeSettled,
            loss_generation: state.fence.loss_generation(),
            successors: Vec::new(),
        };
        let epoch = Epoch::named(term, NodeId::STANDALONE);
        Some(Activation { epoch, descriptor, rule: LeaseRule::Unbounded })
    }

    /// Fails if the log is closed or has stopped, or if this node is not its current owner.
    pub(crate) fn check_change(&self, state: &LogState) -> Result<(), ChangeError> {
        self.stored.lifecycle().check_open()?;
        if self.context.is_standalone() {
            return Ok(());
        }
        let lease = || self.context.gate.lease.state_at(self.context.clock.now());
        match self.standing(state).admit(lease) {
            Ok(_) => Ok(()),
            Err(GateError::NotOwner) => Err(ChangeError::NotOwner),
            Err(GateError::Fenced { promised }) => Err(ChangeError::Fenced { promised }),
            Err(GateError::LeaseExpired { .. }) => Err(ChangeError::LeaseExpired),
        }
    }

    /// Fails unless this node owns the partition in the epoch to which a caller's handle is bound.
    /// [`Epoch::NONE`] stands for a handle that is not bound.
    pub(crate) fn check_bound(&self, bound: Epoch) -> Result<(), ChangeError> {
        if bound == Epoch::NONE {
            return Ok(());
        }
        let state = self.state.borrow();
        self.check_change(&state)?;
        match (self.status.owned(), state.fence.promised()) {
            (Some(owned), _) if owned == bound => Ok(()),
            (_, promised) if promised > bound => Err(ChangeError::Fenced { promised }),
            _ => Err(ChangeError::NotOwner),
        }
    }

    /// Durably changes the settings and returns the log end. Existing segments keep their size, and
    /// the new retention limits apply from the next retention pass. No epoch is needed, because no
    /// record changes.
    pub(crate) async fn alter(
        self: &Rc<Self>,
        alter: impl FnOnce(PartitionSettings) -> PartitionSettings,
    ) -> Result<Offset, ChangeError> {
        let change = self.stored.change().await;
        self.stored.lifecycle().check_open()?;
        let log_end = self.state.borrow().sequencer.watermarks().log_end;
        change.set_settings(alter(self.stored.settings()).bounded()).await?;
        Ok(log_end)
    }

    pub(crate) fn settings(&self) -> Result<PartitionSettings, ReadError> {
        if self.is_closed() { Err(ReadError::Closed) } else { Ok(self.stored.settings()) }
    }

    /// Closes the active segment and returns the log end. The next append starts a new segment.
    pub(crate) async fn roll(self: &Rc<Self>) -> Result<Offset, ChangeError> {
        let change = self.stored.change().await;
        self.check_change(&self.state.borrow())?;
        change.roll().await
    }

    /// Waits until the queued appends have their offsets or have failed, so that a close writes
    /// what was submitted before it. It gives up if the queue stops shrinking.
    pub(crate) async fn admit_before_close(&self) {
        let waiting = || self.state.borrow().pipeline.waiting();
        if waiting() == 0 {
            return;
        }
        self.tasks.claim(Task::AdmitBeforeClose);
        while let before @ 1.. = waiting() {
            let shrunk = async {
                while waiting() >= before {
                    self.stored.progress().notified().await;
                }
            };
            let timeout = self.context.runtime.sleep(ADMISSION_WAIT_MAX);
            if let Either::Right(_) = select(pin!(shrunk), timeout).await {
                break;
            }
        }
        self.tasks.finish(Task::AdmitBeforeClose);
    }

    /// Drains and closes the log, and marks its checkpoint clean. If the checkpoint write fails,
    /// the call can be repeated.
    pub(crate) fn close(self: &Rc<Self>) -> LocalBoxFuture<'_, Result<Offset, ChangeError>> {
        Box::pin(async move {
            let change = self.stored.change().await;
            self.reject_queued(&AppendError::Closed);
            let apply = || {
                self.step_down(&StepDown::Closed);
                self.status.set_closed();
                self.reject_queued(&AppendError::Closed);
                self.tail_moved.notify_waiters();
            };
            change.close(apply).await?;
            Ok(self.state.borrow().sequencer.watermarks().log_end)
        })
    }

    /// Closes the log and deletes its files.
    pub(crate) async fn delete(self: &Rc<Self>) -> Result<(), ChangeError> {
        self.stored.delete(async || self.close().await).await
    }

    /// Stops the log at its durable end. After the first disk error nothing more is acknowledged
    /// (I9).
    #[cold]
    pub(crate) fn stop(&self, error: Arc<DiskError>) {
        {
            let mut state = self.state.borrow_mut();
            state.sequencer.stop_at_durable();

            self.status.stop(&error);
            self.status.set_repairable(error.is_missing() && state.fence.can_abstain());
            if !self.context.is_standalone() {
                let partition = self.id;
                let reason = error.to_string();
                let epoch = state.role.owned().map_or(state.fence.promised(), |owned| owned.epoch);
                self.context.gate.events.post(GateEvent::Stopped { partition, epoch, reason });
            }
        }

        self.step_down(&StepDown::Failed(error.clone()));
        self.fail_acks(&[AckAt::Durable, AckAt::Accepted], &UnknownReason::Device(error.clone()));
        self.reject_queued(&AppendError::Stopped { error });

        self.tail_moved.notify_waiters();
    }

    /// Recovers a new log from the files of this closed or stopped one. After an error, this log is
    /// as usable as before.
    pub(crate) async fn reopen(&self) -> Result<Rc<PartitionLog>, OpenLogError> {
        let mut successor = None;
        let mut attach = |opened| successor = Some(PartitionLog::new(self.context.clone(), opened));
        self.stored.reopen(&mut attach).await?;
        let successor = successor.expect("the store has opened a log");
        self.step_down(&StepDown::Closed);
        successor.status.revoke(self.status.revoked());
        successor.status.truncation_watches.adopt(&self.status.truncation_watches);
        self.status.set_closed();
        self.tail_moved.notify_waiters();
        Ok(successor)
    }
}
