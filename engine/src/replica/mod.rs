//! The connections between replicas, which carry the protocol crate's messages.

pub(crate) mod catch_up_window;
pub(crate) mod connection;
pub(crate) mod environment;
pub(crate) mod outbox;

pub use connection::LinkError;

pub use crate::compat::replica::*;
