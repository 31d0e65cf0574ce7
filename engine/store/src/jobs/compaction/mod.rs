//! Compaction by key: rewrites closed segments without the records that later ones have replaced.
//! Source: `docs/STORAGE.md#compaction`.

mod chunk_gaps;
mod dirty_segments;
mod error;
mod filter;
mod input;
mod key_map;
mod keys;
mod mapper;
mod offloaded;
mod output;
mod pass;
mod sizes;

pub use dirty_segments::DirtySegments;
pub use error::CompactionError;
pub use keys::{OpaqueFormat, RecordKey};
pub use pass::Pass;
