//! What a broker that embeds a node needs from the metadata: a local routing table, and labels.

pub(crate) mod feed;
pub(crate) mod labels;
pub(crate) mod table;

use std::time::Duration;

use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::wire::frame::{MESSAGE_BYTES_MAX, read_frame, send_encoded, within};
use palisade_sidecar_metadata::wire::{WireError, decode_as, encode_as};

use super::context::NodeContext;
use super::session::connect::{self, ConnectError};
use super::session::lookup::hello_of;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before another voter is tried.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Opens a lookup connection to `voter`, and sends one request of the wire version `version`.
pub(super) async fn ask_as(
    version: u8,
    context: &NodeContext,
    voter: &str,
    request: &(impl serde::Serialize + Sync),
) -> Result<Stream, ConnectError> {
    ask_by_version(version, context, voter, |_| request).await
}

/// Like [`ask_as`], for a request that depends on the newest version that the voter supports.
async fn ask_by_version<R: serde::Serialize>(
    version: u8,
    context: &NodeContext,
    voter: &str,
    request: impl FnOnce(u8) -> R,
) -> Result<Stream, ConnectError> {
    let (mut stream, welcome) =
        connect::open(context.connector(), voter, &hello_of(context), CONNECT_TIMEOUT).await?;
    if welcome.version < version {
        return Err(WireError::Version { found: welcome.version, supported: version }.into());
    }
    let encoded = encode_as(version, &request(welcome.version));
    within(CONNECT_TIMEOUT, send_encoded(&mut stream, &encoded)).await?;
    Ok(stream)
}

pub(super) async fn receive_as<T: serde::de::DeserializeOwned>(
    version: u8,
    stream: &mut Stream,
    timeout: Duration,
) -> Result<T, WireError> {
    let frame = within(timeout, read_frame(stream, MESSAGE_BYTES_MAX)).await?;
    decode_as(version, &frame.ok_or(WireError::Closed)?)
}
