//! Sends a node the users, and again after each change, on a lookup connection.

use std::time::Duration;

use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::wire::frame::{send_encoded, within};
use palisade_sidecar_metadata::wire::users::{LookupV13, UserTable};
use palisade_sidecar_metadata::wire::version::VERSION_13;
use palisade_sidecar_metadata::wire::{WireError, encode_as};
use tokio::time::{Instant, timeout};

use super::server::SessionContext;

/// A heartbeat is sent after this much silence, or up to twice as much.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

/// Feeds the node until the connection ends.
pub(super) async fn feed(
    context: &SessionContext,
    stream: &mut Stream,
    LookupV13::WatchUsers { mut known }: LookupV13,
) -> Result<(), WireError> {
    let mut applied = context.role.applied();
    let mut sent_at = Instant::now();
    // A halted voter's metadata may differ from the cluster's.
    while context.role.halted().is_none() {
        applied.borrow_and_update();
        let newer = Some(UserTable::of(&context.role.view())).filter(|it| it.version() > known);
        if newer.is_some() || sent_at.elapsed() >= HEARTBEAT_INTERVAL {
            within(SEND_TIMEOUT, send_encoded(stream, &encode_as(VERSION_13, &newer))).await?;
            (known, sent_at) = (newer.map_or(known, |table| table.version()), Instant::now());
        }
        if let Ok(Err(_stopped)) = timeout(HEARTBEAT_INTERVAL, applied.changed()).await {
            break;
        }
    }
    Err(WireError::Closed)
}
