//! Changes other than appends: start, trim, retention, truncation, stop, close and delete.

pub(crate) mod change;
pub(crate) mod drop_replica;
pub(crate) mod producer_search;
pub mod retention;
pub(crate) mod retention_clock;
pub(crate) mod start;
pub(crate) mod truncate;
