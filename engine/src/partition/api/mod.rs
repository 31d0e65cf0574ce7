//! Requests, replies, errors, settings and status of a partition: plain values, without I/O.

pub(crate) mod append;
pub(crate) mod append_reply;
pub(crate) mod append_results;
pub(crate) mod bounds;
pub(crate) mod ended;
pub(crate) mod grant;
pub(crate) mod promise;
pub(crate) mod read;
pub(crate) mod reply;
pub(crate) mod shard_truncations;
pub(crate) mod status;
pub(crate) mod timestamp_index;
pub(crate) mod truncation_watch;
