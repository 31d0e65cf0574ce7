//! The partitions' use of the shard's journal (write-ahead log), and write-back to segments.

pub(crate) mod backlog;
pub(crate) mod entries;
mod file;
pub(crate) mod frames;
pub(crate) mod write_back;
pub(crate) mod write_back_queue;
