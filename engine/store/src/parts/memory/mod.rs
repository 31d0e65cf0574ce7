//! How a shard's arena is divided, and what is evicted when it is full.

pub(crate) mod budget;
pub(crate) mod members;
pub(crate) mod pin_budget;
pub(crate) mod queues;
pub(crate) mod read_ahead;
