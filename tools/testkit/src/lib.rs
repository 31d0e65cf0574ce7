//! Runs real voters, node agents and clients on simulated machines, in virtual time. One build and
//! one seed give one history.
//!
//! This crate is internal to the project's tests. Its API may change.

#![deny(unsafe_code)]

mod cluster;
mod faults;
mod operator;
mod process;
mod run;
mod world;

pub use run::{Report, simulate};
