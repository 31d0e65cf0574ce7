//! Gives promises: durable together with their descriptor before anything is said (`PROTOCOL.md` 5 and 6).

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};

use super::events::GateEvent;
use super::promise_rule::{PromiseVerdict, judge_promise};
use super::role::StepDown;
use crate::format::Descriptor;
use crate::id::Epoch;
use crate::io::disk::Disk;
use crate::partition::api::change::ChangeError;
use crate::partition::api::promise::{
    HeldTerm, PromiseError, PromiseRequest, Promised, UnknownLog,
};
use crate::partition::log::{LogState, PartitionLog};
use crate::replica::rules::Rule;
use crate::resources::LIMIT_RETRY_AFTER;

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
            match judge_promise(state.fence.promised(), epoch) {
                PromiseVerdict::Raise => state.settings = settings.bounded(),
                PromiseVerdict::Repeat => return Ok(self.promised(&state)),
                PromiseVerdict::Refuse { .. } => return Err(state.fence.promise_refusal()),
            }
        }
        let is_durable = self.state.borrow().fence.is_durable_already(epoch);
        if is_durable || !self.context.gate.rules.keeps(Rule::PromiseDurable) {
            self.note_promise(epoch, descriptor);
        } else {
            self.persist_promise(epoch, descriptor, is_shared).await.map_err(promise_error)?;
        }
        let state = self.state.borrow();
        // The device may have failed while the promise was written.
        self.check_promise(&state, state.fence.loss_generation())?;
        Ok(self.promised(&state))
    }

    /// How long a promise waits for a change that is under way: a hand-over, or a device that hangs.
    async fn patience(&self) {
        self.context.runtime.sleep(CHANGE_WAIT).await;
    }

    /// What is promised, if that is certain now: not while the log is being changed, which may bring a promise, nor
    /// after the device has failed.
    pub(crate) fn held_term(&self) -> Option<HeldTerm> {
        let _settled = self.changing.try_lock().ok()?;
        let state = self.state.borrow();
        if self.files.is_persisting() || state.lifecycle.has_ended() {
            return None;
        }
        let (promised, descriptor) = (state.fence.promised(), state.fence.descriptor().cloned());
        Some(HeldTerm { storage: self.context.identity.storage, promised, descriptor })
    }

    pub(crate) fn check_promise(
        &self,
        state: &LogState<D>,
        loss_generation: u64,
    ) -> Result<(), PromiseError> {
        state.lifecycle.check_open()?;
        if state.fence.doubt_in(loss_generation).is_halted {
            return Err(PromiseError::Unknown { reason: UnknownLog::Halted });
        }
        Ok(())
    }

    fn promised(&self, state: &LogState<D>) -> Promised {
        Promised {
            partition: self.id,
            epoch: state.fence.promised(),
            storage: self.context.identity.storage,
            last: state.sequencer.durable_point(),
            committed: state.sequencer.committed_point(),
            log_start: state.sequencer.watermarks().log_start,
            has_lost_end: state.fence.doubt().lost_end.is_some(),
        }
    }

    /// Takes note of a promise that has just become durable. The gate of every lower epoch is shut from here on.
    pub(crate) fn note_promise(&self, epoch: Epoch, descriptor: Descriptor) {
        let mut state = self.state.borrow_mut();

        let ended = state.role.owned().filter(|owned| owned.epoch < epoch);
        if let Some(ended) = ended.filter(|ended| ended.epoch.node() != epoch.node()) {
            let (partition, epoch, promised) = (self.id, ended.epoch, epoch);
            self.context.gate.events.post(GateEvent::Fenced { partition, epoch, promised });
        }
        state.fence.record_promise(epoch, descriptor);
        self.status.set_halted(state.fence.doubt().is_halted);
        drop(state);
        let keeps_leader = !self.context.gate.rules.keeps(Rule::LateWritesIgnored);
        self.step_down(&StepDown::Promised { epoch, keeps_leader });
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
