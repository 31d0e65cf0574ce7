//! What the partitions of a shard share.

pub(crate) mod counters;
pub(crate) mod file_cleaner;
pub(crate) mod io_queue;
pub(crate) mod memory;
pub(crate) mod read_ahead;
pub(crate) mod resource_wait;
pub(crate) mod shared_sync;
