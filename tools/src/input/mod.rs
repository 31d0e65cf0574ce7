//! Parses user input: sizes, durations, times, paths and lines. Flags, environment variables and
//! configuration keys all go through this module, so a value means the same everywhere.

mod lines;

pub(crate) use lines::{RECORD_BYTES_MAX, read_line};
pub(crate) use palisade_process::paths::expand_path_arguments;
pub(crate) use palisade_process::quantities::{
    parse_bytes, parse_count, parse_duration, parse_millis, parse_seconds, parse_time_us,
};
