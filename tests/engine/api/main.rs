//! Tests of the engine's public API, on real disks (each test has its own directory) and on a
//! simulated one.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod append_read;
mod changes;
mod crash;
mod faults;
mod gate;
mod local_engine;
mod many_appends;
mod promises;
mod reads;
mod refusals;
mod simulated_storage;
mod support;
