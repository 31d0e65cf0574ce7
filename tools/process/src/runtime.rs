//! Starts the async runtime and the log of a process.

use std::io::IsTerminal;
use std::pin::Pin;

use anyhow::Context;
use palisade_sidecar::security::AUDIT_TARGET;
use tracing_subscriber::EnvFilter;

use crate::outcome::Outcome;

/// Runs a long-lived command. Tasks that are still running when it returns are abandoned.
pub fn run_detached(
    process: impl Future<Output = anyhow::Result<Outcome>>,
) -> anyhow::Result<Outcome> {
    let runtime = multi_threaded()?;
    // tokio compiles its event loops for each type of future.
    let outcome = runtime.block_on(Box::pin(process) as Pin<Box<dyn Future<Output = _>>>);
    runtime.shutdown_background();
    outcome
}

/// Creates a runtime with two worker threads.
pub fn multi_threaded() -> anyhow::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("starting a runtime")
}

/// Sends log events to standard error. `PALISADE_LOG` overrides the filter `default`.
///
/// openraft is silenced because it logs an error for every heartbeat that a stopped peer misses.
/// The quorum status has the useful part of that.
pub fn start_tracing(default: &str, json: bool) {
    let filter = EnvFilter::try_from_env("PALISADE_LOG")
        .unwrap_or_else(|_| EnvFilter::new(format!("{default},{AUDIT_TARGET}=info,openraft=off")));
    let events = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(std::io::stderr);
    if json { events.json().init() } else { events.init() }
}
