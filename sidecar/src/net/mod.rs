//! Networking helpers that the listeners and clients of the sidecar share.

pub(crate) mod backoff;
pub(crate) mod connection_limit;
pub(crate) mod handshakes;
