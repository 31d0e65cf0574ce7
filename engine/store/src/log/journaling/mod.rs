//! How the logs use the shard's journal: they fill its frames, and later write the entries back.

pub(crate) mod append;
pub(crate) mod backlog;
mod eviction;
pub(crate) mod lifecycle;
pub(crate) mod submit;
pub(crate) mod write_back;
pub(crate) mod write_back_queue;
pub(crate) mod writer;
