//! The engine as a library: names, paths, limits, and partitions that are closed and reopened.

mod backpressure;
mod custom_disk;
mod foreign_protocols;
mod group_positions;
mod keyed_state;
mod links;
mod managing;
mod names;
mod open_files;
mod partition_limit;
mod programs;
mod queues;
mod reopening;
mod state_protection;
mod transactions;
mod truncations;

/// Where real files go.
const TARGET: &str = env!("CARGO_TARGET_TMPDIR");
