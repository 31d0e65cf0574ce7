//! What a program that embeds the engine meets: names, paths, limits, and partitions that end and
//! begin again.

mod custom_disk;
mod links;
mod names;
mod open_files;
mod reopening;
mod truncations;

/// Where real files go.
const TARGET: &str = env!("CARGO_TARGET_TMPDIR");
