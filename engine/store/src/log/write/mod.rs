//! Group commit: buffers batches, chooses between journal and segment, and submits the writes.

pub(crate) mod background_sync;
pub(crate) mod batch;
pub(crate) mod buffer;
pub(crate) mod completion;
pub(crate) mod group;
pub(crate) mod group_commit;
pub(crate) mod in_flight;
pub(crate) mod linger;
pub(crate) mod polling;
pub(crate) mod push;
pub(crate) mod route;
pub(crate) mod run_queue;
pub(crate) mod submit;
pub(crate) mod task_pool;
pub(crate) mod tasks;
pub(crate) mod work;
