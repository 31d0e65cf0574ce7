//! Networking helpers that the listeners and clients of the sidecar share.

pub(crate) mod backoff;
pub(crate) mod connection_limit;
pub(crate) mod drain;
pub(crate) mod handshakes;
pub(crate) mod refusals;
pub(crate) mod stream;
#[cfg_attr(not(feature = "tls"), path = "tls_disabled.rs")]
mod tls_stream;
