//! The transactions of a standalone engine, whose participants are all in this process.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use palisade_engine_format::id::{Epoch, PartitionId};
use palisade_engine_format::transaction::{Decision, TransactionId};

use super::coordinator::{Coordinator, Renewal, Requester};
use super::participants::{Participant, Participants};
use super::producer::TransactionalProducer;
use super::{Phase, TIMEOUT_DEFAULT, TransactionError, TransactionStatus};
use crate::groups::Groups;
use crate::handles::{Engine, Partition};

/// Coordinates the transactions of a standalone engine. A handle is cheap to clone.
///
/// Its state lives in a partition of its own, which follows the rules of a
/// [`KeyedState`](crate::keyed::KeyedState).
#[derive(Clone, Debug)]
pub struct Transactions {
    pub(super) coordinator: Coordinator,
    pub(super) local: Arc<LocalParticipants>,
}

#[derive(Debug)]
pub(super) struct LocalParticipants {
    pub(super) engine: Engine,
    pub(super) groups: BTreeMap<PartitionId, Groups>,
}

impl Transactions {
    /// Loads the state from `log`, aborts the transactions that the last run has left open, and
    /// completes those that it has decided. `groups` are all that transactions store positions in.
    ///
    /// Call this after each start, even if the program begins no transaction. Until then, those of
    /// the last run hold back the readers of their partitions. A transaction that cannot be ended
    /// now, for example on a full disk, is ended in the background.
    ///
    /// # Errors
    ///
    /// [`TransactionError::StandaloneOnly`], [`TransactionError::Foreign`], or the
    /// [`State`](TransactionError::State) error of [`KeyedState::open`](crate::keyed::KeyedState).
    pub async fn open(
        engine: &Engine,
        log: Partition,
        groups: impl IntoIterator<Item = Groups>,
    ) -> Result<Transactions, TransactionError> {
        if !engine.holds(&log) {
            return Err(TransactionError::Foreign { partition: log.name().clone() });
        }
        if log.state_epoch() != Some(Epoch::NONE) {
            return Err(TransactionError::StandaloneOnly);
        }
        let groups = BTreeMap::from_iter(groups.into_iter().map(|it| (it.storage().0, it)));
        // Their failure to take an end would be mistaken for their deletion.
        if let Some((_, foreign)) = groups.iter().find(|(id, _)| engine.lacks(id)) {
            return Err(TransactionError::Foreign { partition: foreign.storage().1.clone() });
        }
        let local = Arc::new(LocalParticipants { engine: engine.clone(), groups });
        let coordinator = Coordinator::open(log, local.clone()).await?;
        engine.coordinators().add(&coordinator.hold);
        let transactions = Transactions { coordinator, local };
        if let Err(error) = transactions.recover().await {
            transactions.close().await;
            return Err(error);
        }
        Ok(transactions)
    }

    async fn recover(&self) -> Result<(), TransactionError> {
        let unfinished = self.list().await?;
        let mut participants = unfinished.iter().flat_map(|status| &status.participants);
        if let Some(participant) = participants.find(|it| self.local.lacks_groups(it)) {
            return Err(TransactionError::Foreign { partition: participant.name() });
        }
        let end = async |TransactionStatus { name, session, phase, .. }| {
            let requester = Requester { name: name.clone(), user: None };
            // A decided transaction keeps its decision.
            let renewal =
                if phase == Phase::Open { Renewal::NewSession } else { Renewal::KeepSession };
            let decided = self.coordinator.end(requester, session, Decision::Abort, renewal).await;
            if decided.is_err() && phase == Phase::Open {
                self.coordinator.abandon(name, session);
            }
            decided?.1.wait().await
        };
        for ended in join_all(unfinished.into_iter().map(end)).await {
            match ended {
                Err(TransactionError::State(error)) if !error.is_disk_full() => Err(error)?,
                Err(error) => tracing::warn!(%error, "a transaction of the last run has not ended"),
                Ok(()) => {}
            }
        }
        Ok(())
    }

    /// Starts the producer with the transactional id `name`. Any earlier producer of that name is
    /// fenced, and its open transaction is aborted before this returns.
    ///
    /// # Errors
    ///
    /// [`TransactionError::BadId`], [`TransactionError::PreviousUnfinished`] or
    /// [`TransactionError::State`].
    pub async fn producer(&self, name: &str) -> Result<TransactionalProducer, TransactionError> {
        self.producer_with_timeout(name, TIMEOUT_DEFAULT).await
    }

    /// Like [`producer`](Self::producer), with another timeout than [`TIMEOUT_DEFAULT`]. A
    /// transaction is aborted within a second after it has been open for that long.
    ///
    /// # Errors
    ///
    /// [`TransactionError::BadTimeout`], and those of [`producer`](Self::producer).
    pub async fn producer_with_timeout(
        &self,
        name: &str,
        timeout: Duration,
    ) -> Result<TransactionalProducer, TransactionError> {
        let requester = Requester { name: name.to_owned(), user: None };
        let (session, previous) = self
            .coordinator
            .start_producer(requester.clone(), timeout, None, String::new(), |_| false)
            .await?;
        previous.wait_for_previous().await?;
        Ok(TransactionalProducer::new(self.clone(), requester, session))
    }

    /// Returns the transactions that are open or ending, ordered by their transactional ids.
    ///
    /// # Errors
    ///
    /// Returns [`TransactionError::State`] if the state has closed.
    pub async fn list(&self) -> Result<Vec<TransactionStatus>, TransactionError> {
        Ok(self.coordinator.list(false, String::new(), usize::MAX).await?)
    }

    /// Closes the state for all clones of this handle and all their producers. Open transactions
    /// stay open until the next [`open`](Self::open).
    pub async fn close(&self) {
        self.coordinator.close().await;
    }
}

impl LocalParticipants {
    fn lacks_groups(&self, participant: &Participant) -> bool {
        participant.holds_positions
            && !self.groups.contains_key(&participant.id)
            && !self.engine.lacks(&participant.id)
    }
}

impl Participants for LocalParticipants {
    fn end<'a>(
        &'a self,
        participant: &'a Participant,
        id: TransactionId,
        decision: Decision,
    ) -> BoxFuture<'a, Result<(), Box<dyn Error + Send + Sync>>> {
        Box::pin(async move {
            let end = async {
                if participant.holds_positions {
                    let groups =
                        self.groups.get(&participant.id).ok_or("its groups are not open")?;
                    return Ok(groups.end_transaction(id, decision).await?);
                }
                let partition = self.engine.partition(&participant.id).ok_or("it is offline")?;
                Ok(partition.end_transaction(id, decision).await.map(drop)?)
            };
            end.await.or_else(
                |error| if self.engine.lacks(&participant.id) { Ok(()) } else { Err(error) },
            )
        })
    }
}
