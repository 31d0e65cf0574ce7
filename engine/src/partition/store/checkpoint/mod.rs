//! The durable metadata of a partition: its checkpoint, which is a row of the shard's table.

pub(crate) mod persist;
pub(crate) mod row_writer;
pub(crate) mod snapshot;
