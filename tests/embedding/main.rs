//! The engine as a library: names, paths, limits, and partitions that are closed and reopened.

mod custom_disk;
mod links;
mod names;
mod open_files;
mod reopening;
mod truncations;

/// Where real files go.
const TARGET: &str = env!("CARGO_TARGET_TMPDIR");
