//! Which partitions have deferred or periodic work, and when.

pub(crate) mod retention_clock;
pub(crate) mod retention_scheduler;
pub(crate) mod tail_signal;
pub(crate) mod task_flags;
pub(crate) mod watch_lists;
