//! Makes sure that nobody else can have acknowledged anything before a fresh read is answered (`PROTOCOL.md` 25).

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{Either, select};

use crate::id::Epoch;
use crate::io::disk::Disk;
use crate::partition::api::read::ReadError;
use crate::partition::log::{LogState, PartitionLog};
use crate::replica::progress::Ask;
use crate::replica::rules::Rule;

/// How long enough members have to answer.
const ROUND_WAIT: Duration = Duration::from_secs(1);

/// How long a caller should wait whose round found too few.
pub(crate) const ROUND_RETRY_AFTER: Duration = Duration::from_millis(50);

impl<D: Disk> PartitionLog<D> {
    /// Resolves once `committed` holds every record acknowledged before the call: by a round of `w` members that begins
    /// now and finds them still in this node's epoch. A sole copy need ask nobody.
    pub(crate) async fn confirm_ownership(self: &Rc<Self>) -> Result<(), ReadError> {
        let (epoch, ask) = {
            let mut state = self.state.borrow_mut();
            let epoch = self.owned_epoch(&state)?;
            let Some(leading) = state.role.leader_mut() else { return Ok(()) };
            if !leading.is_ready() {
                return Err(ReadError::Busy { retry_after: ROUND_RETRY_AFTER });
            }
            (epoch, leading.ask_all())
        };
        self.context.note_news(self);
        let round = self.confirmed(epoch, &ask);
        match select(pin!(round), self.context.runtime.sleep(ROUND_WAIT)).await {
            Either::Left((confirmed, _)) => confirmed,
            Either::Right(_) => Err(ReadError::NotConfirmed { retry_after: ROUND_RETRY_AFTER }),
        }
    }

    async fn confirmed(&self, epoch: Epoch, ask: &Ask) -> Result<(), ReadError> {
        let needs_quorum = self.context.gate.rules.keeps(Rule::FreshReadAsksQuorum);
        loop {
            let progress = self.progress.notified();
            {
                let state = self.state.borrow();
                if self.owned_epoch(&state)? != epoch {
                    return Err(ReadError::NotOwner);
                }
                let leading = state.role.leader().ok_or(ReadError::NotOwner)?;
                if leading.progress().is_answered(ask, needs_quorum) {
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
