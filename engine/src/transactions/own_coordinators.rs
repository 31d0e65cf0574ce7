//! The coordinators that a standalone engine owns. It opens them, ends what their last run has
//! left, and reaches their participants, which are all in this process.
//!
//! New transactions use the log `__transactions/0`. Release 0.4.0 and restored backups have logs
//! under other names, whose coordinators only finish their transactions.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use palisade_engine_format::id::{PartitionId, PartitionName};
use palisade_engine_format::transaction::{Decision, TransactionId};
use palisade_engine_format::usage::{Purpose, Usage};

use super::commit_hold::Held;
use super::coordinator::{Requester, SessionRule, TransactionCoordinator};
use super::participants::{Participant, Participants};
use super::{Phase, TransactionError, TransactionStatus};
use crate::groups::Groups;
use crate::handles::{Engine, Partition};
use crate::keyed::{KeyedState, StateError};

const OWN_STREAM: &str = "__transactions";

/// The open coordinator of each log. None of them keeps the engine open.
#[derive(Default)]
struct OwnCoordinators(tokio::sync::Mutex<BTreeMap<PartitionId, TransactionCoordinator>>);

/// Set while the engine opens, when no producer can have an append in flight.
#[derive(Default)]
struct IsOpening(AtomicBool);

/// Returns whether this is the log of the engine's new transactions.
pub(crate) fn is_own_log(name: &PartitionName, usage: Usage) -> bool {
    usage == Usage::State(Purpose::Transactions) && name.stream.as_str() == OWN_STREAM
}

/// Returns whether a transaction might never end without this log.
pub(crate) fn depend_on(engine: &Engine, log: &Partition) -> bool {
    is_own_log(log.name(), log.usage())
        || (log.usage() == Usage::State(Purpose::Transactions)
            && !engine.held_back_partitions().is_empty())
}

/// Aborts the transactions that the last run has left open, and completes those that it has
/// decided. A log that cannot be loaded leaves the other partitions in service.
pub(crate) async fn end_last_run(engine: &Engine) {
    let is_opening = engine.component::<IsOpening>();
    is_opening.0.store(true, Ordering::Release);
    for log in engine.partitions_for(Purpose::Transactions) {
        if let Err(error) = coordinator_of(engine, log.name()).await {
            tracing::error!(partition = %log.name(), %error,
                "cannot load the transactions of the last run; they may hold readers back");
        }
    }
    is_opening.0.store(false, Ordering::Release);
}

/// Returns the coordinator for new transactions.
pub(super) async fn coordinator(
    engine: &Engine,
) -> Result<TransactionCoordinator, TransactionError> {
    if !engine.is_standalone() {
        return Err(TransactionError::StandaloneOnly);
    }
    coordinator_of(engine, &format!("{OWN_STREAM}/0").parse().expect("the name is valid")).await
}

/// Holds the commits of each open coordinator; see [`TransactionCoordinator::hold_commits`].
pub(crate) async fn hold_commits(
    engine: &Engine,
    length: Duration,
) -> Result<Vec<Held>, StateError> {
    let open = engine.component::<OwnCoordinators>().0.lock().await.clone();
    let mut all = Vec::new();
    for coordinator in open.into_values() {
        match coordinator.hold_commits(length).await {
            Err(StateError::Closed) => {}
            held => all.push(held?),
        }
    }
    Ok(all)
}

/// Returns the coordinator of a log. One that has closed is opened again, as after a restart.
async fn coordinator_of(
    engine: &Engine,
    name: &PartitionName,
) -> Result<TransactionCoordinator, TransactionError> {
    let engine = engine.detached();
    let coordinators = engine.component::<OwnCoordinators>();
    let mut open = coordinators.0.lock().await;
    let log = engine.open_partition(name).await.map_err(StateError::from)?;
    if let Some(known) = open.get(&log.id()) {
        if !known.table.task().is_closed() && !known.log.is_closed() {
            return Ok(known.clone());
        }
        known.close().await;
    }
    let id = log.id();
    let coordinator =
        TransactionCoordinator::open(log, Arc::new(LocalParticipants(engine))).await?;
    if let Err(error) = end_unfinished(&coordinator).await {
        coordinator.close().await;
        return Err(error);
    }
    open.insert(id, coordinator.clone());
    Ok(coordinator)
}

/// A transaction that cannot be ended now, for example on a full disk, is ended in the background.
async fn end_unfinished(coordinator: &TransactionCoordinator) -> Result<(), TransactionError> {
    let unfinished = coordinator.list(false, String::new(), usize::MAX).await?;
    let end = async |TransactionStatus { name, session, phase, .. }| {
        let requester = Requester { name: name.clone(), user: None };
        // A decided transaction keeps its decision.
        let renewal =
            if phase == Phase::Open { SessionRule::NewSession } else { SessionRule::KeepSession };
        let decided = coordinator.end(requester, session, Decision::Abort, renewal).await;
        if decided.is_err() && phase == Phase::Open {
            coordinator.abandon(name, session);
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

struct LocalParticipants(Engine);

impl LocalParticipants {
    async fn deliver(
        &self,
        participant: &Participant,
        id: TransactionId,
        decision: Decision,
    ) -> Result<(), Box<dyn Error + Send + Sync>> {
        let mut log = self.0.partition(&participant.id).ok_or("it is offline")?;
        // Otherwise a program that closes one partition would block its producer in all others.
        if log.is_closed() && log.stopped().is_none() {
            log = self.0.reopen_partition(participant.id).await?;
        }
        if !participant.holds_positions {
            // The coordinator notes an end late, so the last run may have delivered this one.
            let needs_no_end = self.0.component::<IsOpening>().0.load(Ordering::Acquire)
                && log.open_transactions().await?.iter().all(|open| open.id != id);
            if !needs_no_end {
                log.end_own_transaction(id, decision).await?;
            }
        } else if log.usage() == Usage::State(Purpose::Keyed) {
            KeyedState::open(log).await?.end_transaction(id, decision).await?;
        } else {
            Groups::open(log).await?.end_transaction(id, decision).await?;
        }
        Ok(())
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
            let delivered = self.deliver(participant, id, decision).await;
            delivered
                .or_else(|error| if self.0.lacks(&participant.id) { Ok(()) } else { Err(error) })
        })
    }
}
