//! The entry point of the `palisade` command: parses the arguments, runs the subcommand and sets
//! the exit code.

mod admin;
mod bench;
mod cert;
mod cli;
mod client;
mod input;
mod kafka_batch;
mod local;
mod log;
mod new_file;
mod output;
mod quickstart;
mod recover;
mod torture;

use std::process::ExitCode;

use anyhow::Context;
use clap::CommandFactory;
use futures_util::future::{FutureExt, LocalBoxFuture};

use cli::{Cli, Command, LogCommand, NodeCommand, SidecarCommand};
use outcome::Outcome;
use palisade_process::runtime::{multi_threaded, run_detached, start_tracing};
use palisade_process::{manuals, node, outcome, sidecar, signals};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let cli = Cli::from_arguments();
    start_tracing(log_level(&cli), cli.json);
    let json = cli.json;
    match run(cli) {
        Ok(outcome) => outcome.into(),
        Err(error) => outcome::report(&error, json).into(),
    }
}

fn run(cli: Cli) -> anyhow::Result<Outcome> {
    let json = cli.json;
    match cli.command {
        Command::Quickstart(args) => {
            multi_threaded()?.block_on(quickstart::run(&args, json).boxed_local())
        }
        Command::Torture(args) => torture::run(&args, json),
        Command::Bench(command) => bench::run(&command, json),
        Command::Log(command) => run_here(run_log(&command, json).boxed_local()),
        Command::Sidecar(SidecarCommand::Run(args)) => run_detached(sidecar::run(*args, json)),
        Command::Node(NodeCommand::Run(args)) => run_detached(node::run(*args, json)),
        Command::Status(args) => run_here(admin::status(&args, json).boxed_local()),
        Command::Node(NodeCommand::Admin(command)) => {
            run_here(admin::node(&command, json).boxed_local())
        }
        Command::Partition(command) => run_here(admin::partition(&command, json).boxed_local()),
        Command::Rebalance(args) => run_here(admin::rebalance(&args, json).boxed_local()),
        Command::Stream(command) => run_here(admin::stream(&command, json).boxed_local()),
        Command::Config(command) => run_here(admin::config(&command, json).boxed_local()),
        Command::Voter(command) => run_here(admin::voter(&command, json).boxed_local()),
        Command::Cert(command) => cert::run(&command, json),
        Command::User(command) => run_here(admin::user(&command, json).boxed_local()),
        Command::CanStop(args) => run_here(admin::can_stop(&args, json).boxed_local()),
        Command::Explain(args) => run_here(admin::explain(&args, json).boxed_local()),
        Command::Doctor(args) => run_here(admin::doctor(&args, json).boxed_local()),
        Command::Recover(command) => {
            multi_threaded()?.block_on(recover::recover(&command, json).boxed_local())
        }
        Command::Snapshot(command) => {
            multi_threaded()?.block_on(recover::snapshot(&command, json).boxed_local())
        }
        Command::Drill(command) => run_here(admin::drill(&command, json).boxed_local()),
        Command::Produce(args) => run_detached(client::produce(&args, json)),
        Command::Consume(args) => run_detached(client::consume(&args, json)),
        Command::Group(command) => run_detached(client::group(&command, json)),
        Command::Queue(command) => run_detached(client::queue(&command, json)),
        Command::Op(command) => run_here(admin::op(&command, json).boxed_local()),
        Command::WriteManuals { share } => manuals::write(Cli::command(), &share),
    }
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

/// Runs a command on this thread. It is boxed, because tokio compiles its event loops for each type
/// of future.
fn run_here(command: LocalBoxFuture<'_, anyhow::Result<Outcome>>) -> anyhow::Result<Outcome> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.context("starting a runtime")?.block_on(command)
}

/// The commands that inject faults on purpose are quieter than the others.
fn log_level(cli: &Cli) -> &'static str {
    match cli.command {
        Command::Quickstart(_) | Command::Torture(_) => "error,palisade_engine=warn",
        _ => "warn",
    }
}
