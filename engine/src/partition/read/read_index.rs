//! Linearizable reads (Raft's ReadIndex): confirms with an ack quorum that no newer owner can have
//! acknowledged anything (`PROTOCOL.md` 25).

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};

use crate::format::{Doubt, Policy};
use crate::id::Epoch;
use crate::partition::api::bounds::LogBounds;
use crate::partition::api::read::{Freshness, ReadError};
use crate::partition::log::{LogState, PartitionLog};
use crate::replica::progress::ConfirmationRound;
use crate::replica::rules::Rule;

/// The timeout of a confirmation round.
const ROUND_WAIT: Duration = Duration::from_secs(1);

/// The retry delay after a round that did not reach a quorum.
pub(crate) const ROUND_RETRY_AFTER: Duration = Duration::from_millis(50);

impl PartitionLog {
    /// Serves [`Partition::bounds`](crate::Partition::bounds).
    pub(crate) async fn bounds(
        self: &Rc<Self>,
        freshness: Freshness,
    ) -> Result<LogBounds, ReadError> {
        let check =
            |state: &LogState| self.check_read(state, state.sequencer.watermarks().log_start);
        if freshness == Freshness::Latest {
            check(&self.state.borrow())?;
            self.confirm_complete().await?;
        }
        let state = self.state.borrow();
        check(&state)?;
        let epochs = state.sequencer.epochs().entries().to_vec();
        Ok(LogBounds::new(state.sequencer.watermarks(), epochs, state.fence.loss_generation()))
    }

    /// Like [`confirm_ownership`](Self::confirm_ownership), but also succeeds where the log is
    /// complete and merely cannot grow: without its followers, or on a sole replica's full disk.
    pub(crate) async fn confirm_complete(self: &Rc<Self>) -> Result<(), ReadError> {
        if self.context.is_standalone() || self.is_idle_sole_replica() {
            return Ok(());
        }
        let epoch = self.owned_epoch(&self.state.borrow())?;
        if self.status.served() != Some(epoch) {
            return Err(ReadError::NotConfirmed { retry_after: ROUND_RETRY_AFTER });
        }
        let (round, renewal) = (pin!(self.confirm_ownership()), pin!(self.lease_renewed()));
        if let Either::Left((confirmed, _)) = select(round, renewal).await {
            confirmed?;
        }
        if self.status.owned() == Some(epoch) { Ok(()) } else { Err(ReadError::NotOwner) }
    }

    /// Returns whether this intact replica is the only one, and owns no epoch. No other node can
    /// become the owner without its promise.
    fn is_idle_sole_replica(&self) -> bool {
        let state = self.state.borrow();
        let (fence, watermarks) = (&state.fence, state.sequencer.watermarks());
        let is_sole = fence.descriptor().is_some_and(|term| {
            let mut members = term.seal_sets.iter().chain([&term.set]).flat_map(|it| &it.members);
            members.all(|member| member.storage == self.context.identity.storage)
        });
        is_sole
            && state.role.owned().is_none()
            && fence.suspect_flags() == Doubt::default()
            && watermarks.committed == watermarks.log_end
    }

    /// Resolves when a lease that was requested after the call takes effect. By then the node has
    /// applied every earlier revocation. That proves nothing if a successor may elect itself.
    async fn lease_renewed(&self) {
        let asked = self.context.clock.now();
        let policy = self.state.borrow().fence.descriptor().map(|term| term.policy);
        if policy.is_none_or(|policy| policy == Policy::SelfElect) {
            return std::future::pending().await;
        }
        while !self.context.gate.lease.was_requested_after(asked) {
            self.context.runtime.sleep(ROUND_RETRY_AFTER).await;
        }
    }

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
            let progress = self.stored.progress.notified();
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

    pub(crate) fn owned_epoch(&self, state: &LogState) -> Result<Epoch, ReadError> {
        let lease = || self.context.gate.lease.state_at(self.context.clock.now());
        self.standing(state).admit(lease).map_err(|_shut| ReadError::NotOwner)
    }
}
