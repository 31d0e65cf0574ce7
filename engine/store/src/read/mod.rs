//! Reads from the tail cache and from segments, with read-ahead for sequential readers.

pub(crate) mod disk_read;
pub(crate) mod map;
pub(crate) mod open_segments;
pub(crate) mod pack_scan;
pub(crate) mod packed;
pub(crate) mod read_ahead;
pub(crate) mod scan;
pub(crate) mod scan_table;
pub(crate) mod scan_window;
pub(crate) mod segment_pin;
pub(crate) mod tail_cache;
pub(crate) mod time_search;
mod waits;
