//! Gives promises: durable together with their descriptor before anything is said (`PROTOCOL.md` 5 and 6).

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};

use super::events::GateEvent;
use super::promise_rule::{PromiseVerdict, judge_promise};
use crate::format::Descriptor;
use crate::id::Epoch;
use crate::io::disk::Disk;
use crate::partition::api::append::UnknownReason;
use crate::partition::api::change::ChangeError;
use crate::partition::api::promise::{
    HeldTerm, PromiseError, PromiseRequest, Promised, UnknownLog,
};
use crate::partition::log::{LogState, PartitionLog, Phase};
use crate::partition::replication::lead::Leading;
use crate::partition::store::checkpoint::snapshot::Intent;
use crate::partition::write::admission::LIMIT_RETRY_AFTER;
use crate::replica::rules::Rule;

/// How long a promise waits for another change of the log.
const CHANGE_WAIT: Duration = Duration::from_millis(100);

impl<D: Disk> PartitionLog<D> {
    /// Promises an epoch, and says what the durable log is at that moment.
    ///
    /// Writes of lower epochs that are on their way may land later. They count for nothing: from here on nothing is
    /// acknowledged in a lower epoch, and this replica reports none of them.
    ///
    /// `is_shared` says that many partitions are asked at once, so that one write may do for all.
    pub(crate) async fn promise(
        self: &Rc<Self>,
        request: PromiseRequest,
        is_shared: bool,
    ) -> Result<Promised, PromiseError> {
        let PromiseRequest { epoch, descriptor, settings, .. } = request;
        if descriptor.term != epoch.term() {
            return Err(PromiseError::OtherTerm { epoch, descriptor: descriptor.term });
        }
        let _changing = match select(pin!(self.changing.lock()), pin!(self.patience())).await {
            Either::Left((changing, _)) => changing,
            // Others wait for their answers beside this one.
            Either::Right(_) => return Err(PromiseError::Busy { retry_after: LIMIT_RETRY_AFTER }),
        };
        {
            let mut state = self.state.borrow_mut();
            self.check_promise(&state, descriptor.loss_generation)?;
            match judge_promise(state.promised, epoch) {
                PromiseVerdict::Raise => state.settings = settings.bounded(),
                PromiseVerdict::Repeat => return Ok(self.promised(&state)),
                PromiseVerdict::Refuse { promised } => {
                    let descriptor = state.descriptor.clone().map(Box::new);
                    return Err(PromiseError::Refused { promised, descriptor });
                }
            }
        }
        if self.is_durable_already(epoch) || !self.context.gate.rules.keeps(Rule::PromiseDurable) {
            self.note_promise(epoch, descriptor);
        } else if is_shared && self.share_promise(epoch, &descriptor).await {
            self.state.borrow_mut().shared_promise = Some(epoch);
            self.note_promise(epoch, descriptor);
        } else {
            let intent = Intent { promise: Some((epoch, descriptor)), ..Intent::default() };
            // Boxed, or each of thousands of promises would carry the room for it.
            Box::pin(self.checkpoint_change(intent)).await.map_err(promise_error)?;
        }
        let state = self.state.borrow();
        // The device may have failed while the promise was written.
        self.check_promise(&state, state.loss_generation)?;
        Ok(self.promised(&state))
    }

    /// How long a promise waits for a change that is under way: a hand-over, or a device that hangs.
    async fn patience(&self) {
        self.context.runtime.sleep(CHANGE_WAIT).await;
    }

    /// Makes a promise durable with others. One that accepts a loss changes more than that.
    pub(crate) async fn share_promise(
        self: &Rc<Self>,
        epoch: Epoch,
        descriptor: &Descriptor,
    ) -> bool {
        let accepts_loss = descriptor.loss_generation > self.state.borrow().loss_generation;
        !accepts_loss && self.context.share_promise(self, epoch, descriptor).await
    }

    /// What is promised, if that is certain now: not while the log is being changed, which may bring a promise, nor
    /// after the device has failed.
    pub(crate) fn held_term(&self) -> Option<HeldTerm> {
        let _settled = (self.changing.try_lock().ok()?, self.checkpoints.try_lock().ok()?);
        let state = self.state.borrow();
        if state.stopped.is_some() || state.phase == Phase::Closed {
            return None;
        }
        let (promised, descriptor) = (state.promised, state.descriptor.clone());
        Some(HeldTerm { storage: self.context.identity.storage, promised, descriptor })
    }

    /// Tells whether a crash would leave a promise that refuses as much. Between `(t, 0, 0)`, which is on disk with the
    /// descriptor of `t`, and the owner that the coordinator names for `t` there is no epoch anybody could have.
    fn is_durable_already(&self, epoch: Epoch) -> bool {
        let promised = self.state.borrow().promised;
        epoch.ballot() == 0 && promised == Epoch::promise_of(epoch.term())
    }

    pub(crate) fn check_promise(
        &self,
        state: &LogState<D>,
        loss_generation: u64,
    ) -> Result<(), PromiseError> {
        if let Some(error) = &state.stopped {
            return Err(PromiseError::Stopped { error: error.clone() });
        }
        if state.phase == Phase::Closed {
            return Err(PromiseError::Closed);
        }
        if state.doubt_in(loss_generation).is_halted {
            return Err(PromiseError::Unknown { reason: UnknownLog::Halted });
        }
        Ok(())
    }

    fn promised(&self, state: &LogState<D>) -> Promised {
        Promised {
            partition: self.id,
            epoch: state.promised,
            storage: self.context.identity.storage,
            last: state.durable_point(),
            committed: state.committed_point(),
            log_start: state.watermarks.log_start,
            has_lost_end: state.doubt.lost_end.is_some(),
        }
    }

    /// Takes note of a promise that has just become durable. The gate of every lower epoch is shut from here on.
    pub(crate) fn note_promise(&self, epoch: Epoch, descriptor: Descriptor) {
        let mut state = self.state.borrow_mut();
        assert!(epoch >= state.promised, "a promise never falls");
        let ended = state.owned.filter(|owned| owned.epoch < epoch);
        if let Some(ended) = ended.filter(|ended| ended.epoch.node() != epoch.node()) {
            let (partition, epoch, promised) = (self.id, ended.epoch, epoch);
            self.context.gate.events.post(GateEvent::Fenced { partition, epoch, promised });
        }
        state.promised = epoch;
        state.doubt = state.doubt_in(descriptor.loss_generation);
        self.status.set_halted(state.doubt.is_halted);
        state.loss_generation = state.loss_generation.max(descriptor.loss_generation);
        state.descriptor = Some(descriptor);
        self.publish(&state);
        let is_over = |own: &mut Box<Leading>| {
            own.epoch < epoch && self.context.gate.rules.keeps(Rule::LateWritesIgnored)
        };
        let leading = state.leading.take_if(is_over);
        let following = state.following.take_if(|known| known.epoch < epoch);
        state.taking_over.take_if(|own| own.epoch < epoch);
        state.electing.take_if(|own| own.epoch < epoch);
        let refusal = state.refusal();
        drop(state);
        if let Some(leading) = leading {
            self.end_leading(*leading, &UnknownReason::EpochEnded { promised: epoch });
        }
        if let Some(following) = following {
            following.leave(self, refusal);
        }
        self.progress.notify_waiters();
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
