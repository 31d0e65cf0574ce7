//! Shares a shard's device between its appends and all other I/O.

mod append_priority;
pub(crate) mod gate;
mod read_window;
pub(crate) mod scan_window;
