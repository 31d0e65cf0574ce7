//! Tests of the engine's public API, on real disks (each test has its own directory) and on a
//! simulated one. They form one binary, so that the simulated engine is compiled once.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod append_read;
mod changes;
mod crash;
mod faults;
mod gate;
mod promises;
mod reads;
mod refusals;
mod support;
