//! Networking helpers that the listeners and clients of the sidecar share.

#![expect(missing_docs, reason = "internal to the sidecar")]

pub mod backoff;
pub mod connection_limit;
pub mod descriptors;
pub(crate) mod drain;
pub mod handshakes;
pub mod ports;
pub mod refusals;
pub mod stream;
#[cfg_attr(not(feature = "tls"), path = "tls_disabled.rs")]
mod tls_stream;
