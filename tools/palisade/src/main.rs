//! The entry point of the `palisade` command: parses the arguments, runs the subcommand and sets
//! the exit code.

mod bench;
mod client;
mod kafka_batch;
mod lines;
mod log;
mod output;
mod quickstart;

use std::process::ExitCode;

use clap::CommandFactory;
use palisade_cli::{Cli, Command, LogCommand, NodeCommand, SidecarCommand};
use palisade_process::outcome::Outcome;
use palisade_process::runtime::{run_detached, run_here, run_threaded, start_tracing};
use palisade_process::{manuals, node, outcome, sidecar, signals};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let cli = Cli::from_arguments(command_line());
    start_tracing(log_level(&cli), cli.json);
    let json = cli.json;
    match run(cli) {
        Ok(outcome) => outcome.into(),
        Err(error) => outcome::report(&error, json).into(),
    }
}

/// Returns the definition of the command line, with the version of this build.
fn command_line() -> clap::Command {
    Cli::command().version(palisade_process::version(option_env!("PALISADE_COMMIT")))
}

fn run(cli: Cli) -> anyhow::Result<Outcome> {
    let json = cli.json;
    match cli.command {
        Command::Quickstart(args) => run_threaded(quickstart::run(&args, json)),
        Command::Torture(args) => palisade_torture::run(&args, json),
        Command::Bench(command) => bench::run(&command, json),
        Command::Log(command) => run_here(run_log(&command, json)),
        Command::Sidecar(SidecarCommand::Run(args)) => run_detached(sidecar::run(*args, json)),
        Command::Node(NodeCommand::Run(args)) => run_detached(node::run(*args, json)),
        Command::Node(NodeCommand::Admin(command)) => palisade_admin::run_node(&command, json),
        Command::Admin(command) => palisade_admin::run(&command, json),
        Command::Produce(args) => run_detached(client::produce(&args, json)),
        Command::Consume(args) => run_detached(client::consume(&args, json)),
        Command::Group(command) => run_detached(client::group(&command, json)),
        Command::Queue(command) => run_detached(client::queue(&command, json)),
        Command::Backup(command) => run_detached(client::backup(&command, json)),
        Command::Restore(args) => run_detached(client::restore(&args, json)),
        Command::WriteManuals { share } => manuals::write(command_line(), &share),
    }
}

async fn run_log(command: &LogCommand, json: bool) -> anyhow::Result<Outcome> {
    match command {
        LogCommand::Append(args) => log::append::run(args, json).await,
        LogCommand::Read(args) => log::read::run(args, json),
        LogCommand::Delete(args) => log::delete::run(args, json).await,
        LogCommand::Kept { path, raw } => log::kept::run(path, *raw, json),
        LogCommand::Show(args) => log::show::run(args, json),
        LogCommand::Verify(args) => log::verify::run(args, json),
        LogCommand::Repair(args) => log::repair::run(args, json).await,
    }
}

/// The commands that inject faults on purpose are quieter than the others.
fn log_level(cli: &Cli) -> &'static str {
    match cli.command {
        Command::Quickstart(_) | Command::Torture(_) => "error,palisade_engine=warn",
        _ => "warn",
    }
}
