//! Asks the voters for a queue's settings, and for the stream that stores consumer groups.

use futures_util::stream::{FuturesUnordered, StreamExt};
use palisade_sidecar_metadata::state::{QueueConfig, Refusal};
use palisade_sidecar_metadata::wire::consumers::{LookupAnswerV12, LookupV12};
use palisade_sidecar_metadata::wire::data::DataError;
use palisade_sidecar_metadata::wire::version::VERSION_12;

use crate::agent::context::NodeContext;
use crate::agent::routing::{ask_as, receive_as};
use crate::agent::session::connect::ConnectError;

pub(super) async fn queue_config(
    context: &NodeContext,
    stream: u128,
) -> Result<QueueConfig, DataError> {
    match ask_all(context, &LookupV12::QueueConfig { stream }).await {
        Ok(LookupAnswerV12::QueueConfig(config)) => Ok(config),
        _ => Err(DataError::Unavailable {
            reason: "no voter has reported the settings of this new queue".into(),
        }),
    }
}

/// This is idempotent.
pub(crate) async fn create_groups(context: &NodeContext, of: String) -> Result<(), DataError> {
    ask_all(context, &LookupV12::CreateGroups { of }).await.map(drop).map_err(|refusal| {
        DataError::GroupsNotCreated { code: refusal.code().to_owned(), reason: refusal.to_string() }
    })
}

/// Asks all voters at once, so that a silent one costs no time. Returns the first useful answer.
async fn ask_all(context: &NodeContext, request: &LookupV12) -> Result<LookupAnswerV12, Refusal> {
    let voters = context.config().sidecars.iter();
    let mut answers: FuturesUnordered<_> =
        voters.map(|voter| ask(context, voter, request)).collect();
    let mut refusal = Refusal::NoMajority;
    while let Some(answer) = answers.next().await {
        match answer {
            Ok(LookupAnswerV12::Unknown | LookupAnswerV12::Refused(Refusal::NoMajority)) => {}
            Ok(LookupAnswerV12::Refused(reason)) => refusal = reason,
            Ok(answer) => return Ok(answer),
            Err(error) => tracing::debug!(%error, "a voter has not answered"),
        }
    }
    Err(refusal)
}

async fn ask(
    context: &NodeContext,
    voter: &str,
    request: &LookupV12,
) -> Result<LookupAnswerV12, ConnectError> {
    let mut stream = ask_as(VERSION_12, context, voter, request).await?;
    Ok(receive_as(VERSION_12, &mut stream, 2 * context.timings().lease).await?)
}
