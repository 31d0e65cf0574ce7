//! Starts the async runtime and the log of a process.

use std::io::IsTerminal;
use std::pin::Pin;

use anyhow::Context;
use palisade_sidecar::security::AUDIT_TARGET;
use tokio::runtime::{Builder, Runtime};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::outcome::Outcome;
use crate::repeat_filter::RepeatFilter;

/// A running command. It is boxed, because tokio compiles its event loops for each type of future.
type Command<'a> = Pin<Box<dyn Future<Output = anyhow::Result<Outcome>> + 'a>>;

/// Runs a command on this thread.
pub fn run_here(command: impl Future<Output = anyhow::Result<Outcome>>) -> anyhow::Result<Outcome> {
    run(&mut Builder::new_current_thread(), Box::pin(command), drop)
}

/// Runs a command with worker threads, and waits for its blocking tasks.
pub fn run_threaded(
    command: impl Future<Output = anyhow::Result<Outcome>>,
) -> anyhow::Result<Outcome> {
    run(&mut Builder::new_multi_thread(), Box::pin(command), drop)
}

/// Runs a long-lived command. Tasks that are still running when it returns are abandoned.
pub fn run_detached(
    command: impl Future<Output = anyhow::Result<Outcome>>,
) -> anyhow::Result<Outcome> {
    run(&mut Builder::new_multi_thread(), Box::pin(command), Runtime::shutdown_background)
}

fn run(builder: &mut Builder, command: Command<'_>, stop: fn(Runtime)) -> anyhow::Result<Outcome> {
    let runtime = builder.worker_threads(2).enable_all().build().context("starting a runtime")?;
    let outcome = runtime.block_on(command);
    stop(runtime);
    outcome
}

/// Sends log events to standard error. `PALISADE_LOG` overrides the filter `default`, and also
/// shows the warnings that repeat for many partitions.
///
/// openraft is silenced because it logs an error for every heartbeat that a stopped peer misses.
/// The quorum status has the useful part of that.
pub fn start_tracing(default: &str, json: bool) {
    let chosen = EnvFilter::try_from_env("PALISADE_LOG");
    let repeats = chosen.is_err().then(RepeatFilter::default);
    let filter = chosen
        .unwrap_or_else(|_| EnvFilter::new(format!("{default},{AUDIT_TARGET}=info,openraft=off")));
    let events = tracing_subscriber::fmt()
        .with_env_filter(filter)
        // It would report a failed write to standard error there too, and panic.
        .log_internal_errors(false)
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(std::io::stderr);
    if json {
        events.json().finish().with(repeats).init()
    } else {
        events.finish().with(repeats).init()
    }
}
