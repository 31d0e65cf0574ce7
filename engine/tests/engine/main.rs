//! Tests of the engine's public API on real disks. Each test has its own directory.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod append_read;
mod changes;
mod gate;
mod promises;
mod reads;
mod refusals;
mod support;
