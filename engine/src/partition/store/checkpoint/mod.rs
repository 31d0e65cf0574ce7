//! The durable metadata of a partition: its checkpoint file and batched promises.

pub(crate) mod committed_saver;
pub(crate) mod file;
pub(crate) mod persist;
pub(crate) mod promise_batch;
pub(crate) mod promise_queue;
pub(crate) mod snapshot;
