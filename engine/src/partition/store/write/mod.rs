//! Group commit: buffers batches, chooses between journal and segment, and submits the writes.

pub(crate) mod background_sync;
pub(crate) mod buffer;
pub(crate) mod completion;
pub(crate) mod group;
pub mod group_commit;
pub mod in_flight;
pub(crate) mod push;
pub mod route;
pub(crate) mod submit;
pub(crate) mod tasks;
pub(crate) mod work;
