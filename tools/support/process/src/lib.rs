//! What the `palisade` and `palisade-kafka` binaries share: the flags and the configuration files
//! of a voter and a node, their life cycle until SIGTERM or SIGINT, and the exit codes.
//!
//! This crate is internal to those binaries. Its API may change.

#![expect(clippy::missing_errors_doc, reason = "every error here is a message for the user")]

/// Like `eprintln!`, which panics if the log is on a full or failed disk. A server must outlive
/// that, and has nowhere to report it.
macro_rules! print_to_stderr {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        drop(writeln!(std::io::stderr(), $($text)*));
    }};
}

pub mod advertised;
pub mod args;
pub mod certificate_details;
pub mod certificates;
pub mod confirm;
mod cores;
mod inner_voter;
pub mod manuals;
pub mod node;
pub mod outcome;
pub mod paths;
pub mod quantities;
mod repeat_filter;
pub mod runtime;
pub mod security;
pub mod sidecar;
pub mod signals;
mod timings;

use std::fs::File;
use std::io::Read;
use std::path::Path;

use anyhow::Context;
use serde::de::DeserializeOwned;

use crate::outcome::UsageError;

/// The largest configuration file that is read.
const CONFIG_BYTES_MAX: u64 = 1 << 20;

/// Returns what `--version` prints after the name: the release, and the commit if it is known.
#[must_use]
pub fn version(commit: Option<&str>) -> &'static str {
    let release = palisade_sidecar::RELEASE;
    // clap keeps the text for the life of the process.
    commit.map_or(release, |commit| format!("{release} ({commit})").leak())
}

/// Reads a configuration file. Without a path, all settings are unset.
pub fn configuration<T: DeserializeOwned + Default>(path: Option<&Path>) -> anyhow::Result<T> {
    let Some(path) = path else { return Ok(T::default()) };
    let bad = |what: String| UsageError(format!("{}: {what}", path.display()));
    // A pipe or a device has no length to check beforehand.
    let mut text = String::new();
    let read =
        File::open(path).and_then(|file| file.take(CONFIG_BYTES_MAX + 1).read_to_string(&mut text));
    if read.with_context(|| path.display().to_string())? as u64 > CONFIG_BYTES_MAX {
        return Err(
            bad(format!("a configuration file must not exceed {CONFIG_BYTES_MAX} bytes")).into()
        );
    }
    toml::from_str(&text).map_err(|error| bad(error.to_string()).into())
}

/// Returns the value of a required setting.
fn required<T>(value: Option<T>, flag: &str) -> Result<T, UsageError> {
    value.ok_or_else(|| {
        UsageError(format!(
            "--{flag} is required, as a flag or as `{flag}` in the configuration file"
        ))
    })
}
