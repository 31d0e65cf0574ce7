//! The rules by which the copies of a partition agree, what they say to each other, and the connections between them.
//!
//! `PROTOCOL.md` is the normative text; each rule names its number. Rules are values and functions: no I/O, no clock, no
//! randomness. What is done by them on a log lies in `partition/`.

#[cfg(test)]
mod golden_tests;
pub(crate) mod link;
pub(crate) mod message;
pub(crate) mod outbox;
mod point;
pub(crate) mod progress;
pub mod rules;
pub mod seal;

pub use link::LinkError;
pub use message::is_hello;
pub use point::LogPoint;
pub use progress::CopyStatus;
