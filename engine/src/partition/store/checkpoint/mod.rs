//! The durable metadata of a partition: its checkpoint, in a file or in a row of the table.

pub(crate) mod committed_saver;
pub(crate) mod file;
pub(crate) mod found_promises;
pub(crate) mod persist;
pub(crate) mod snapshot;
