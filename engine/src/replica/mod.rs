//! The replication protocol's rules, messages and connections.
//!
//! `docs/PROTOCOL.md` is the normative text, and the code cites its rule numbers. The rules are
//! pure values and functions, without I/O, clocks or randomness. `partition/` applies them to a
//! log.

pub(crate) mod connection;
#[cfg(test)]
mod golden_tests;
pub(crate) mod log_start;
pub(crate) mod message;
pub(crate) mod outbox;
mod point;
pub(crate) mod progress;
pub mod rules;
pub mod seal;

pub use connection::LinkError;
pub use message::is_hello;
pub use point::LogPoint;
pub use progress::CopyStatus;
