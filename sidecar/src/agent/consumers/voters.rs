//! Asks the voters for a queue's settings, for the streams that store consumer groups and
//! transactions, and whether a stream was deleted.

use futures_util::stream::{FuturesUnordered, StreamExt};
use palisade_sidecar_metadata::state::{QueueConfig, Refusal};
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::data::DataError;
use palisade_sidecar_metadata::wire::lookup::{Lookup, LookupAnswer};
use tokio::time::sleep;

use crate::agent::context::NodeContext;
use crate::agent::session::connect::ConnectError;
use crate::agent::session::voter_lookup::ask;

pub(super) async fn queue_config(
    context: &NodeContext,
    stream: u128,
) -> Result<QueueConfig, DataError> {
    match ask_all(context, &Lookup::QueueConfig { stream }).await {
        Ok(LookupAnswer::QueueConfig(config)) => Ok(config),
        _ => Err(DataError::Unavailable {
            reason: "no voter has reported the settings of this new queue".into(),
        }),
    }
}

/// This is idempotent.
pub(crate) async fn create_groups(context: &NodeContext, of: String) -> Result<(), DataError> {
    ask_all(context, &Lookup::CreateGroups { of }).await.map(drop).map_err(|refusal| {
        DataError::GroupsNotCreated { code: refusal.code().to_owned(), reason: refusal.to_string() }
    })
}

/// This is idempotent.
pub(super) async fn create_coordinators(context: &NodeContext) -> Result<(), DataError> {
    let mut created = ask_all(context, &Lookup::CreateCoordinators).await;
    if let Err(Refusal::NodeTooOld { .. }) = created {
        // The version of a node that has just started is recorded a moment after it registers.
        sleep(2 * context.timings().renew).await;
        created = ask_all(context, &Lookup::CreateCoordinators).await;
    }
    created.map(drop).map_err(|refusal| DataError::TransactionsNotCreated {
        code: refusal.code().to_owned(),
        reason: refusal.to_string(),
    })
}

/// Returns whether any voter has a tombstone for the stream.
pub(super) async fn is_deleted(context: &NodeContext, stream: u128) -> bool {
    ask_all(context, &Lookup::IsDeleted { stream }).await == Ok(LookupAnswer::Confirmed)
}

/// Asks all voters at once, so that a silent one costs no time. Returns the first useful answer.
async fn ask_all(context: &NodeContext, request: &Lookup) -> Result<LookupAnswer, Refusal> {
    let voters = context.config().sidecars.iter();
    let mut answers: FuturesUnordered<_> =
        voters.map(|voter| ask(context, voter, request)).collect();
    let mut refusal = Refusal::NoMajority;
    while let Some(answer) = answers.next().await {
        match answer {
            Ok(LookupAnswer::ConsumersUnknown | LookupAnswer::Unconfirmed) => {}
            Ok(LookupAnswer::GroupsRefused(reason) | LookupAnswer::CoordinatorsRefused(reason)) => {
                if reason != Refusal::NoMajority {
                    refusal = reason;
                }
            }
            Ok(answer) => return Ok(answer),
            Err(ConnectError::Wire(WireError::PeerTooOld)) => refusal = Refusal::VotersTooOld,
            Err(error) => tracing::debug!(%error, "a voter has not answered"),
        }
    }
    Err(refusal)
}
