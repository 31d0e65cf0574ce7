//! The metadata role of a Palisade cluster: admission by majority, sessions and leases.
//!
//! `state` decides, `raft` makes it durable on a majority, `role` is the handle everything else
//! uses, `admin` shows it over HTTP. Only `agent` imports the engine.

#![deny(unsafe_code)]
#![warn(missing_docs)]

pub mod admin;
pub mod agent;
pub mod client;
mod controller;
mod descriptors;
#[cfg(test)]
mod golden;
mod locked_file;
mod net;
mod raft;
mod rare_warning;
pub mod recovery;
pub mod role;
pub mod session;
mod side_runtime;
pub mod state;
mod status;
mod stop_flag;
mod testing;
pub mod voter;
pub mod wire;
