//! `palisade sidecar run` and `palisade node run`: one process each, until SIGTERM or SIGINT.

mod advertised;
mod node;
mod sidecar;
mod timings;

use std::fs::File;
use std::io::Read;
use std::net::SocketAddr;
use std::path::Path;

use anyhow::Context;
use serde::de::DeserializeOwned;

use crate::outcome::UsageError;

pub(crate) use advertised::Advertised;
pub(crate) use node::run as node;
pub(crate) use sidecar::run as sidecar;
pub(crate) use timings::TimingChanges;

/// The largest configuration file that is read.
const CONFIG_BYTES_MAX: u64 = 1 << 20;

/// Reads a configuration file; without one nothing is set.
fn configuration<T: DeserializeOwned + Default>(path: Option<&Path>) -> anyhow::Result<T> {
    let Some(path) = path else { return Ok(T::default()) };
    let bad = |what: String| UsageError(format!("{}: {what}", path.display()));
    // A pipe or a device has no length to check beforehand.
    let mut text = String::new();
    let read =
        File::open(path).and_then(|file| file.take(CONFIG_BYTES_MAX + 1).read_to_string(&mut text));
    if read.with_context(|| path.display().to_string())? as u64 > CONFIG_BYTES_MAX {
        return Err(
            bad(format!("more than {CONFIG_BYTES_MAX} bytes are no configuration file")).into()
        );
    }
    toml::from_str(&text).map_err(|error| bad(error.to_string()).into())
}

/// The value of a setting that has no default.
fn needed<T>(value: Option<T>, flag: &str) -> Result<T, UsageError> {
    value.ok_or_else(|| {
        UsageError(format!("--{flag} is missing, and so is `{flag}` in the configuration"))
    })
}

/// Nothing here asks who is calling, so an address that others can reach is worth a loud line.
fn warn_if_open(what: &str, address: SocketAddr) {
    if !address.ip().is_loopback() {
        eprintln!(
            "palisade: WARNING: the {what} listens on {address}, where other machines may reach it. \
             There is neither encryption nor a password: whoever reaches it is served."
        );
    }
}
