//! Sends a node the users, and again after each change, on a lookup connection. After a
//! recovery, it takes the node's own table.

use std::time::Duration;

use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::state::Command;
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_metadata::wire::WireError;
use palisade_sidecar_metadata::wire::frame::{send, within};
use palisade_sidecar_metadata::wire::users::{
    OfferAnswer, TableVersion, UserOffer, UserTable, UserUpdate,
};
use tokio::time::{Instant, timeout};

use super::server::SessionContext;

/// A heartbeat is sent after this much silence, or up to twice as much.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

/// Feeds the node until the connection ends.
pub(super) async fn feed(
    context: &SessionContext,
    stream: &mut Stream,
    mut known: TableVersion,
) -> Result<(), WireError> {
    let mut applied = context.role.applied();
    let mut sent_at = Instant::now();
    // A halted voter's metadata may differ from the cluster's.
    while context.role.halted().is_none() {
        applied.borrow_and_update();
        let newer = UserTable::newer_than(known, &context.role.view());
        if newer.is_some() || sent_at.elapsed() >= HEARTBEAT_INTERVAL {
            known = newer.as_ref().map_or(known, UserTable::version);
            within(SEND_TIMEOUT, send(stream, &UserUpdate(newer))).await?;
            sent_at = Instant::now();
        }
        if let Ok(Err(_stopped)) = timeout(HEARTBEAT_INTERVAL, applied.changed()).await {
            break;
        }
    }
    Err(WireError::Closed)
}

/// Commits a part of a node's table, if the users are paused and this voter leads.
pub(super) async fn take_offer(
    context: &SessionContext,
    node: &str,
    offer: UserOffer,
) -> OfferAnswer {
    if context.role.view().paused_users().is_none() {
        return OfferAnswer::NotPaused;
    }
    let Ok(confirmed) = context.confirm().await else { return OfferAnswer::Retry };
    let command = Command::OfferUsers { node: node.to_owned(), offer };
    match context.role.propose_in(confirmed.term, command, context.timings.lease).await {
        Answer::Admitted { .. } => OfferAnswer::Taken,
        _ => OfferAnswer::Retry,
    }
}
