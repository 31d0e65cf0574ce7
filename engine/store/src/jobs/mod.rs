//! The top layer of the store: the work that runs at the open, or in the background.

pub(crate) mod compaction;
pub(crate) mod erasure;
pub(crate) mod flush;
pub(crate) mod recovery;
pub(crate) mod repair;
pub(crate) mod tick;
