//! The entry point of the `palisade` command: parses the arguments, runs the subcommand and sets
//! the exit code.

mod admin;
mod bench;
mod cli;
mod client;
mod input;
mod log;
mod outcome;
mod output;
mod processes;
mod quickstart;
mod recover;
mod signals;

use std::io::IsTerminal;
use std::process::ExitCode;

use anyhow::Context;

use cli::{Cli, Command, Io, LogCommand, NodeCommand, SidecarCommand};
use outcome::Outcome;
use palisade_engine::engine::IoChoice;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let cli = Cli::from_arguments();
    start_tracing(&cli);
    let json = cli.json;
    match run(cli) {
        Ok(outcome) => outcome.into(),
        Err(error) => outcome::report(&error, json).into(),
    }
}

fn run(cli: Cli) -> anyhow::Result<Outcome> {
    let json = cli.json;
    match cli.command {
        Command::Quickstart(args) => multi_threaded()?.block_on(quickstart::run(&args, json)),
        Command::Bench(command) => bench::run(&command, json),
        Command::Log(command) => single_threaded()?.block_on(run_log(&command, json)),
        Command::Sidecar(SidecarCommand::Run(args)) => run_detached(processes::sidecar(args, json)),
        Command::Node(NodeCommand::Run(args)) => run_detached(processes::node(*args, json)),
        Command::Status(args) => single_threaded()?.block_on(admin::status(&args, json)),
        Command::Node(NodeCommand::Admin(command)) => {
            single_threaded()?.block_on(admin::node(&command, json))
        }
        Command::Partition(command) => {
            single_threaded()?.block_on(admin::partition(&command, json))
        }
        Command::Rebalance(args) => single_threaded()?.block_on(admin::rebalance(&args, json)),
        Command::Stream(command) => single_threaded()?.block_on(admin::stream(&command, json)),
        Command::Config(command) => single_threaded()?.block_on(admin::config(&command, json)),
        Command::Voter(command) => single_threaded()?.block_on(admin::voter(&command, json)),
        Command::CanStop(args) => single_threaded()?.block_on(admin::can_stop(&args, json)),
        Command::Explain(args) => single_threaded()?.block_on(admin::explain(&args, json)),
        Command::Doctor(args) => single_threaded()?.block_on(admin::doctor(&args, json)),
        Command::Recover(command) => multi_threaded()?.block_on(recover::recover(&command, json)),
        Command::Snapshot(command) => multi_threaded()?.block_on(recover::snapshot(&command, json)),
        Command::Drill(command) => single_threaded()?.block_on(admin::drill(&command, json)),
        Command::Produce(args) => run_detached(async move { client::produce(&args, json).await }),
        Command::Consume(args) => run_detached(async move { client::consume(&args, json).await }),
        Command::Group(command) => run_detached(async move { client::group(&command, json).await }),
        Command::Queue(command) => run_detached(async move { client::queue(&command, json).await }),
        Command::Op(command) => single_threaded()?.block_on(admin::op(&command, json)),
    }
}

/// Runs a long-lived command. Tasks that are still running when it returns are abandoned.
fn run_detached(process: impl Future<Output = anyhow::Result<Outcome>>) -> anyhow::Result<Outcome> {
    let runtime = multi_threaded()?;
    let outcome = runtime.block_on(process);
    runtime.shutdown_background();
    outcome
}

async fn run_log(command: &LogCommand, json: bool) -> anyhow::Result<Outcome> {
    match command {
        LogCommand::Append(args) => log::append::run(args, json).await,
        LogCommand::Read(args) => log::read::run(args, json),
        LogCommand::Delete(args) => log::delete::run(args, json).await,
        LogCommand::Kept { path } => log::kept::run(path, json),
        LogCommand::Show(args) => log::show::run(args, json),
        LogCommand::Verify(args) => log::verify::run(args, json),
        LogCommand::Repair(args) => log::repair::run(args, json).await,
    }
}

fn single_threaded() -> anyhow::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().context("starting a runtime")
}

fn multi_threaded() -> anyhow::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("starting a runtime")
}

/// Sends log events to standard error. The default level is `warn`, and `PALISADE_LOG` overrides
/// it.
///
/// openraft is silenced because it logs an error for every heartbeat that a stopped peer misses.
/// The quorum status has the useful part of that. Quickstart is quieter still, because it stops
/// voters on purpose.
fn start_tracing(cli: &Cli) {
    let default = match cli.command {
        Command::Quickstart(_) => "error,palisade_engine=warn,openraft=off",
        _ => "warn,openraft=off",
    };
    let filter = tracing_subscriber::EnvFilter::try_from_env("PALISADE_LOG")
        .unwrap_or_else(|_| tracing_subscriber::EnvFilter::new(default));
    let events = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(std::io::stderr);
    if cli.json { events.json().init() } else { events.init() }
}

impl From<Io> for IoChoice {
    fn from(io: Io) -> IoChoice {
        match io {
            Io::Uring => IoChoice::Uring,
            Io::Blocking => IoChoice::Blocking,
            Io::Auto => IoChoice::Auto,
        }
    }
}
