//! A Palisade voter without its admin API: the Raft member, the controller, the server of node
//! sessions and disaster recovery.
//!
//! This crate is an internal part of `palisade-sidecar`. Depend on that crate instead, because
//! only the names that it exports are stable.

#![deny(unsafe_code)]
#![warn(missing_docs)]

// Outside tests, a module imports only modules to its right:
// recovery, session, what_if > controller, member > raft.
pub mod controller;
#[cfg(feature = "fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
#[cfg(test)]
mod golden;
pub mod member;
mod raft;
pub mod recovery;
pub mod session;
mod side_runtime;
pub mod what_if;
