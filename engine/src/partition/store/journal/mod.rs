//! The partitions' use of the shard's journal (write-ahead log), and write-back to segments.

pub(crate) mod backlog;
pub(crate) mod frames;
pub(crate) mod write_back;
