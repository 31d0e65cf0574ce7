//! Transactions in Kafka's terms. The node hosts their coordinators, so a coordinator is elected,
//! fenced and replaced like any other owner, also without a majority.

use std::time::Duration;

use palisade_engine::keyed::StateError;
use palisade_engine::transactions::coordinator::{Joining, Requester, TransactionCoordinator};
use palisade_engine::transactions::{Decision, Participant, Phase, Session, TransactionError};
use palisade_sidecar::client::{DataError, TransactionCalls};
use palisade_sidecar::types::{TRANSACTION_PARTITIONS, TRANSACTIONS_STREAM};
use palisade_sidecar::{RoutingTable, StreamRoute};
use tokio::time::timeout;

use crate::admin::topics;
use crate::cluster::Cluster;
use crate::wire::{ErrorCode, Failure};

/// After this long, the client is told to look for the coordinator again.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// Kafka's name for each phase.
pub(crate) const STATES: [(Phase, &str); 6] = [
    (Phase::Idle, "Empty"),
    (Phase::Open, "Ongoing"),
    (Phase::Ending(Decision::Commit), "PrepareCommit"),
    (Phase::Ending(Decision::Abort), "PrepareAbort"),
    (Phase::Ended(Decision::Commit), "CompleteCommit"),
    (Phase::Ended(Decision::Abort), "CompleteAbort"),
];

pub(crate) fn state_of(phase: Phase) -> &'static str {
    STATES.iter().find(|(known, _)| *known == phase).map_or("Unknown", |(_, name)| name)
}

/// Kafka's producer ids start at 0, which means no producer to the engine.
pub(crate) fn session_of(id: i64, epoch: i16) -> Result<Session, ErrorCode> {
    let session = u64::try_from(id).ok().zip(u16::try_from(epoch).ok());
    let session = session.map(|(id, epoch)| Session::new(id + 1, epoch));
    session.ok_or(ErrorCode::INVALID_PRODUCER_ID_MAPPING)
}

/// Undoes [`session_of`].
pub(crate) fn producer_of(session: Session) -> (i64, i16) {
    (session.producer.wrapping_sub(1).cast_signed(), session.epoch.cast_signed())
}

pub(crate) fn stream(table: &RoutingTable) -> Option<&StreamRoute> {
    table.stream(TRANSACTIONS_STREAM).filter(|stream| !stream.is_log())
}

/// Creates the stream of the coordinators, unless it exists. This needs the majority.
pub(crate) async fn create_coordinators(cluster: &Cluster) -> Result<(), Failure> {
    if stream(&cluster.table()).is_some() {
        return Ok(());
    }
    cluster.node.transactions().create_coordinators().await.map_err(|error| {
        let needs_operator = matches!(&error, DataError::TransactionsNotCreated { code, .. }
            if ["node_too_old", "voters_too_old", "stream_exists"].contains(&code.as_str()));
        if needs_operator {
            // Clients give up at once after this code. They retry most others until a timeout.
            ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED.because(error)
        } else {
            ErrorCode::COORDINATOR_NOT_AVAILABLE.because(error)
        }
    })?;
    topics::wait_for_leaders(cluster, TRANSACTIONS_STREAM, TRANSACTION_PARTITIONS).await;
    Ok(())
}

/// Runs `work` on the coordinator of a transactional id, if this broker has it.
pub(crate) async fn coordinate<T, F: Future<Output = Result<T, TransactionError>>>(
    cluster: &Cluster,
    name: &str,
    work: impl FnOnce(TransactionCoordinator) -> F,
) -> Result<T, ErrorCode> {
    in_partition(cluster, TransactionCalls::partition_of(name), work).await
}

/// Begins or extends the transaction of a client from before KIP-890.
pub(crate) async fn join(
    cluster: &Cluster,
    requester: Requester,
    session: Session,
    participants: Vec<Participant>,
) -> Result<(), ErrorCode> {
    let name = &requester.name.clone();
    let joining = coordinate(cluster, name, |coordinator| async move {
        match coordinator.join(requester, session, participants, Joining::Begin).await {
            // The producer of a forgotten id has no successor, and starts again after this code.
            Err(TransactionError::Fenced)
                if coordinator.describe(name.clone()).await?.is_none() =>
            {
                Ok(Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING))
            }
            joined => joined.map(|_| Ok(())),
        }
    });
    joining.await?
}

/// Like [`coordinate`], for one partition of the coordinators' stream.
pub(crate) async fn in_partition<T, F: Future<Output = Result<T, TransactionError>>>(
    cluster: &Cluster,
    partition: u32,
    work: impl FnOnce(TransactionCoordinator) -> F,
) -> Result<T, ErrorCode> {
    let coordinator = cluster.node.transactions().coordinator(partition);
    let working = work(coordinator.or(Err(ErrorCode::NOT_COORDINATOR))?);
    timeout(CALL_TIMEOUT, working).await.or(Err(ErrorCode::NOT_COORDINATOR))?.map_err(code_of)
}

/// Clients repeat a request whose outcome may be unknown, and then learn the outcome.
fn code_of(error: TransactionError) -> ErrorCode {
    match error {
        TransactionError::BadId => ErrorCode::INVALID_REQUEST,
        TransactionError::BadTimeout => ErrorCode::INVALID_TRANSACTION_TIMEOUT,
        TransactionError::Fenced | TransactionError::Expired => ErrorCode::PRODUCER_FENCED,
        TransactionError::NotOpen => ErrorCode::INVALID_TXN_STATE,
        TransactionError::OtherUser => ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        TransactionError::TooLarge => ErrorCode::POLICY_VIOLATION,
        TransactionError::PreviousUnfinished { .. } => ErrorCode::CONCURRENT_TRANSACTIONS,
        TransactionError::State(StateError::NotOwner | StateError::Closed) => {
            ErrorCode::NOT_COORDINATOR
        }
        error => {
            // Every producer retries during an outage, which the cluster's status reports already.
            tracing::info!(%error, "a transaction coordinator is unavailable");
            ErrorCode::COORDINATOR_NOT_AVAILABLE
        }
    }
}

/// Returns the code that a client which does not know `PRODUCER_FENCED` expects instead.
pub(crate) fn for_version(code: ErrorCode, version: i16, fenced_since: i16) -> ErrorCode {
    if code == ErrorCode::PRODUCER_FENCED && version < fenced_since {
        ErrorCode::INVALID_PRODUCER_EPOCH
    } else {
        code
    }
}

/// Returns the code for a batch or an offset that the coordinator has refused for good.
pub(crate) fn refusal_of(error: &DataError) -> Option<ErrorCode> {
    match error {
        DataError::TransactionFenced | DataError::TransactionExpired => {
            Some(ErrorCode::INVALID_PRODUCER_EPOCH)
        }
        DataError::TransactionNotOpen => Some(ErrorCode::INVALID_TXN_STATE),
        DataError::Denied { .. } => Some(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED),
        _ => None,
    }
}
