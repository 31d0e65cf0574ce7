//! Makes promises. A promise and its descriptor are durable before the reply, and fence every lower
//! epoch (`PROTOCOL.md` 5 and 6).

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};

use super::events::GateEvent;
use super::promise_rule::{PromiseVerdict, judge_promise};
use super::role::StepDown;
use crate::format::Descriptor;
use crate::id::Epoch;
use crate::partition::api::change::ChangeError;
use crate::partition::api::promise::{
    HeldTerm, PromiseError, PromiseRequest, Promised, UnknownLog,
};
use crate::partition::log::{LogState, PartitionLog};
use crate::replica::rules::Rule;
use crate::resources::LIMIT_RETRY_AFTER;

/// How long a promise waits for another change to the log.
const CHANGE_WAIT: Duration = Duration::from_millis(100);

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
        let _changing =
            match select(pin!(self.stored.changing.lock()), pin!(self.promise_timeout())).await {
                Either::Left((changing, _)) => changing,
                // Do not hold up the other partitions in the same request.
                Either::Right(_) => {
                    return Err(PromiseError::Busy { retry_after: LIMIT_RETRY_AFTER });
                }
            };
        {
            let state = self.state.borrow_mut();
            self.check_promise(&state, descriptor.loss_generation)?;
            match judge_promise(state.fence.promised(), epoch) {
                PromiseVerdict::Raise => self.stored.settings.set(settings.bounded()),
                PromiseVerdict::Repeat => return Ok(self.promised(&state)),
                PromiseVerdict::Refuse { .. } => return Err(state.fence.promise_refusal()),
            }
        }
        let is_durable = self.state.borrow().fence.is_durable_already(epoch);
        if is_durable || !self.context.gate.rules.keeps(Rule::PromiseDurable) {
            self.apply_promise(epoch, descriptor);
        } else {
            self.stored.persist_promise(epoch, descriptor).await.map_err(promise_error)?;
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
        let _settled = self.stored.changing.try_lock().ok()?;
        let state = self.state.borrow();
        if self.stored.is_persisting() || self.stored.lifecycle.has_ended() {
            return None;
        }
        let (promised, descriptor) = (state.fence.promised(), state.fence.descriptor().cloned());
        Some(HeldTerm { storage: self.context.identity.storage, promised, descriptor })
    }

    pub(crate) fn check_promise(
        &self,
        state: &LogState,
        loss_generation: u64,
    ) -> Result<(), PromiseError> {
        self.stored.lifecycle.check_open()?;
        if state.fence.suspect_flags_in(loss_generation).is_halted {
            return Err(PromiseError::Unknown { reason: UnknownLog::Halted });
        }
        Ok(())
    }

    fn promised(&self, state: &LogState) -> Promised {
        // Such a replica still knows where its log ends, so it votes if no election works without it.
        let has_lost_files = self.stored.has_loss() && state.fence.can_abstain();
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
            let (partition, epoch, promised) = (self.id, ended.epoch, epoch);
            self.context.gate.events.post(GateEvent::Fenced { partition, epoch, promised });
        }
        state.fence.record_promise(epoch, descriptor);
        self.status.set_halted(state.fence.suspect_flags().is_halted);
        drop(state);
        let keeps_leader = !self.context.gate.rules.keeps(Rule::LateWritesIgnored);
        self.step_down(&StepDown::Promised { epoch, keeps_leader });
        self.stored.progress.notify_waiters();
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
