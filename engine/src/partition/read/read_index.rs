//! Linearizable reads (Raft's ReadIndex): confirms with an ack quorum that no newer owner can have
//! acknowledged anything (`PROTOCOL.md` 25).

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};

use crate::id::Epoch;
use crate::io::disk::Disk;
use crate::partition::api::read::ReadError;
use crate::partition::log::{LogState, PartitionLog};
use crate::replica::progress::ConfirmationRound;
use crate::replica::rules::Rule;

/// The timeout of a confirmation round.
const ROUND_WAIT: Duration = Duration::from_secs(1);

/// The retry delay after a round that did not reach a quorum.
pub(crate) const ROUND_RETRY_AFTER: Duration = Duration::from_millis(50);

impl<D: Disk> PartitionLog<D> {
    /// Resolves once `committed` covers every record acknowledged before the call. It starts a
    /// round in which an ack quorum confirms this node's epoch. A sole replica needs no round.
    pub(crate) async fn confirm_ownership(self: &Rc<Self>) -> Result<(), ReadError> {
        let (epoch, ask) = {
            let mut state = self.state.borrow_mut();
            let epoch = self.owned_epoch(&state)?;
            let Some(leader) = state.role.leader_mut() else { return Ok(()) };
            if !leader.is_ready() {
                return Err(ReadError::Busy { retry_after: ROUND_RETRY_AFTER });
            }
            (epoch, leader.begin_confirmation())
        };
        self.context.schedule_send(self);
        let round = self.confirmed(epoch, &ask);
        match select(pin!(round), self.context.runtime.sleep(ROUND_WAIT)).await {
            Either::Left((confirmed, _)) => confirmed,
            Either::Right(_) => Err(ReadError::NotConfirmed { retry_after: ROUND_RETRY_AFTER }),
        }
    }

    async fn confirmed(&self, epoch: Epoch, ask: &ConfirmationRound) -> Result<(), ReadError> {
        let needs_quorum = self.context.gate.rules.keeps(Rule::FreshReadAsksQuorum);
        loop {
            let progress = self.progress.notified();
            {
                let state = self.state.borrow();
                if self.owned_epoch(&state)? != epoch {
                    return Err(ReadError::NotOwner);
                }
                let leader = state.role.leader().ok_or(ReadError::NotOwner)?;
                if leader.progress().is_answered(ask, needs_quorum) {
                    return Ok(());
                }
            }
            progress.await;
        }
    }

    pub(crate) fn owned_epoch(&self, state: &LogState<D>) -> Result<Epoch, ReadError> {
        let lease = || self.context.gate.lease.state_at(self.context.clock.now());
        self.standing(state).admit(lease).map_err(|_shut| ReadError::NotOwner)
    }
}
