//! The read path above the store: bounds, waiting at the tail and linearizable reads.

pub(crate) mod fetch;
pub(crate) mod read_index;
