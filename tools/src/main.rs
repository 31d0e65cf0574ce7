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
        Command::Quickstart(args) => multi_threaded()?.block_on(quickstart::run(&args, json)),
        Command::Torture(args) => torture::run(&args, json),
        Command::Bench(command) => bench::run(&command, json),
        Command::Log(command) => single_threaded()?.block_on(run_log(&command, json)),
        Command::Sidecar(SidecarCommand::Run(args)) => run_detached(sidecar::run(*args, json)),
        Command::Node(NodeCommand::Run(args)) => run_detached(node::run(*args, json)),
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
        Command::Cert(command) => cert::run(&command, json),
        Command::User(command) => single_threaded()?.block_on(admin::user(&command, json)),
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

fn single_threaded() -> anyhow::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().context("starting a runtime")
}

/// The commands that inject faults on purpose are quieter than the others.
fn log_level(cli: &Cli) -> &'static str {
    match cli.command {
        Command::Quickstart(_) | Command::Torture(_) => "error,palisade_engine=warn",
        _ => "warn",
    }
}
