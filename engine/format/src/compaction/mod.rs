//! What compaction by key stores: its settings, its progress, and batches that have lost records.

mod batches;
mod marks;
mod settings;
mod state;

pub use batches::{Gap, opaque_batch, sparse_batch, without_role};
pub use marks::Marks;
pub use settings::Compaction;
pub use state::CompactionState;
