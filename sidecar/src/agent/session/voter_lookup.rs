//! A lookup connection to one voter.

use std::time::Duration;

use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::wire::frame::{MESSAGE_BYTES_MAX, receive, send, within};
use palisade_sidecar_metadata::wire::lookup::{Lookup, LookupAnswer};
use palisade_sidecar_metadata::wire::{Message, WireError};

use super::connect::{self, ConnectError};
use super::lookup::hello_of;
use crate::agent::context::NodeContext;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause before another voter is tried.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(100);

pub(crate) struct VoterLookup {
    stream: Stream,
    /// The voter's newest wire version.
    version: u8,
}

impl VoterLookup {
    pub(crate) async fn open(context: &NodeContext, voter: &str) -> Result<Self, ConnectError> {
        let (stream, welcome) =
            connect::open(context.connector(), voter, &hello_of(context), CONNECT_TIMEOUT).await?;
        Ok(VoterLookup { stream, version: welcome.version })
    }

    /// Returns whether the voter's release has the request.
    pub(crate) fn supports(&self, request: &Lookup) -> bool {
        self.version >= request.needed_version()
    }

    pub(crate) async fn send(&mut self, request: &Lookup) -> Result<(), WireError> {
        within(CONNECT_TIMEOUT, send(&mut self.stream, request)).await
    }

    /// Receives an answer, or the next message of a feed.
    pub(crate) async fn receive<M: Message>(&mut self, timeout: Duration) -> Result<M, WireError> {
        within(timeout, receive(&mut self.stream, MESSAGE_BYTES_MAX)).await
    }
}

/// Asks a voter on a new connection, and waits for as long as a change may take.
pub(crate) async fn ask(
    context: &NodeContext,
    voter: &str,
    request: &Lookup,
) -> Result<LookupAnswer, ConnectError> {
    let mut lookup = VoterLookup::open(context, voter).await?;
    lookup.send(request).await?;
    Ok(lookup.receive(2 * context.timings().lease).await?)
}
