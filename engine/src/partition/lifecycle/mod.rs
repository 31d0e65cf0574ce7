//! Changes other than appends: start, trim, retention, truncation, stop, close and delete.

pub(crate) mod change;
pub(crate) mod close;
mod committed_saver;
pub(crate) mod drop_replica;

pub(crate) mod producer_search;
pub mod retention;
pub(crate) mod retention_clock;
pub(crate) mod retention_scheduler;
pub(crate) mod start;

pub(crate) mod task_flags;
pub(crate) mod trim;
pub(crate) mod truncate;
mod watch;
