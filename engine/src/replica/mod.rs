//! The connections between replicas, which carry the protocol crate's messages.
//!
//! A follower verifies checksums on the receiving thread, and copies each entry once more than
//! necessary, because receiving into the arena would let a peer hold memory that appends need.
//! Sending from registered buffers gains nothing without `SEND_ZC`, which tokio-uring cannot
//! complete.

pub(crate) mod catch_up_window;
pub(crate) mod connection;
pub(crate) mod environment;
pub(crate) mod outbox;

pub use connection::LinkError;

pub(crate) mod queue_limits;
