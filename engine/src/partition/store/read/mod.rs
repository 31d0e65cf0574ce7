//! Reads from segment files, with read-ahead for sequential readers.

pub(crate) mod disk_read;
pub(crate) mod map;
pub(crate) mod open_segments;
pub(crate) mod scan;
pub(crate) mod scan_table;
pub mod scan_window;
pub(crate) mod time_search;
