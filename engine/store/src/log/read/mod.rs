//! Reads from the tail cache and from segments, and reads ahead for sequential readers.

pub(crate) mod background;
pub(crate) mod disk_read;
mod journaled;
pub(crate) mod map;
pub(crate) mod open_segments;
pub(crate) mod pack_scan;
pub(crate) mod packed;
pub(crate) mod scan;
pub(crate) mod scan_table;
pub(crate) mod tail_cache;
pub(crate) mod time_search;
mod waits;
