//! The table of a shard: the checkpoints of its partitions and the list of its packs, as a log of
//! commits in two identical files.

mod end_mark;
mod files;
pub(super) mod load;
pub(super) mod state;
pub(super) mod writer;
