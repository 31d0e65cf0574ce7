//! The table of a shard: the checkpoints of its partitions and the list of its packs, as a log of
//! commits in two identical files.

pub(crate) mod end_mark;
pub(crate) mod files;
pub(crate) mod garbage_scope;
pub(crate) mod load;
pub(crate) mod reshard;
pub(crate) mod state;
pub(crate) mod writer;
