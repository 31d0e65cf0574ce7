//! Asks the voters for a queue's settings, for the streams that store consumer groups and
//! transactions, and whether a stream was deleted.

use futures_util::stream::{FuturesUnordered, StreamExt};
use palisade_sidecar_metadata::state::{QueueConfig, Refusal};
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::consumers::{LookupAnswerV12, LookupV12};
use palisade_sidecar_metadata::wire::data::DataError;
use palisade_sidecar_metadata::wire::transactions::{LookupAnswerV17, LookupV17};
use palisade_sidecar_metadata::wire::version::{VERSION_12, VERSION_17};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::sleep;

use crate::agent::context::NodeContext;
use crate::agent::routing::{ask_as, receive_as};
use crate::agent::session::connect::ConnectError;

pub(super) async fn queue_config(
    context: &NodeContext,
    stream: u128,
) -> Result<QueueConfig, DataError> {
    match ask_v12(context, &LookupV12::QueueConfig { stream }).await {
        Ok(LookupAnswerV12::QueueConfig(config)) => Ok(config),
        _ => Err(DataError::Unavailable {
            reason: "no voter has reported the settings of this new queue".into(),
        }),
    }
}

/// This is idempotent.
pub(crate) async fn create_groups(context: &NodeContext, of: String) -> Result<(), DataError> {
    ask_v12(context, &LookupV12::CreateGroups { of }).await.map(drop).map_err(|refusal| {
        DataError::GroupsNotCreated { code: refusal.code().to_owned(), reason: refusal.to_string() }
    })
}

/// This is idempotent.
pub(super) async fn create_coordinators(context: &NodeContext) -> Result<(), DataError> {
    let mut created = ask_v17(context, &LookupV17::CreateCoordinators).await;
    if let Err(Refusal::NodeTooOld { .. }) = created {
        // The version of a node that has just started is recorded a moment after it registers.
        sleep(2 * context.timings().renew).await;
        created = ask_v17(context, &LookupV17::CreateCoordinators).await;
    }
    created.map_err(|refusal| DataError::TransactionsNotCreated {
        code: refusal.code().to_owned(),
        reason: refusal.to_string(),
    })
}

/// Returns whether any voter has a tombstone for the stream.
pub(super) async fn is_deleted(context: &NodeContext, stream: u128) -> bool {
    ask_v17(context, &LookupV17::IsDeleted { stream }).await.is_ok()
}

async fn ask_v12(context: &NodeContext, request: &LookupV12) -> Result<LookupAnswerV12, Refusal> {
    ask_all(context, VERSION_12, request, |answer| match answer {
        LookupAnswerV12::Unknown => Err(Refusal::NoMajority),
        LookupAnswerV12::Refused(reason) => Err(reason),
        answer => Ok(answer),
    })
    .await
}

async fn ask_v17(context: &NodeContext, request: &LookupV17) -> Result<(), Refusal> {
    ask_all(context, VERSION_17, request, |answer| match answer {
        LookupAnswerV17::Unknown => Err(Refusal::NoMajority),
        LookupAnswerV17::Refused(reason) => Err(reason),
        LookupAnswerV17::Yes => Ok(()),
    })
    .await
}

/// Asks all voters at once, so that a silent one costs no time. Returns the first useful answer.
async fn ask_all<A: DeserializeOwned, T>(
    context: &NodeContext,
    version: u8,
    request: &(impl Serialize + Sync),
    result_of: fn(A) -> Result<T, Refusal>,
) -> Result<T, Refusal> {
    let voters = context.config().sidecars.iter();
    let mut answers: FuturesUnordered<_> =
        voters.map(|voter| ask(context, voter, version, request)).collect();
    let mut refusal = Refusal::NoMajority;
    while let Some(answer) = answers.next().await {
        match answer.map(result_of) {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(Refusal::NoMajority)) => {}
            Ok(Err(reason)) => refusal = reason,
            Err(ConnectError::Wire(WireError::Version { .. })) => refusal = Refusal::VotersTooOld,
            Err(error) => tracing::debug!(%error, "a voter has not answered"),
        }
    }
    Err(refusal)
}

async fn ask<A: DeserializeOwned>(
    context: &NodeContext,
    voter: &str,
    version: u8,
    request: &(impl Serialize + Sync),
) -> Result<A, ConnectError> {
    let mut stream = ask_as(version, context, voter, request).await?;
    Ok(receive_as(version, &mut stream, 2 * context.timings().lease).await?)
}
