//! The command line: what can be asked, with every flag that scripts rely on. Decides nothing.

mod client;
mod config;
mod log;
mod node;
mod op;
mod partition;
mod processes;
mod rebalance;
mod recover;
mod status;
mod stream;
mod voter;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::input::{expand_path_arguments, parse_duration};

pub(crate) use client::{ClientArgs, ConsumeArgs, ProduceArgs, ProducerName};
pub(crate) use config::{ConfigCommand, ConfigGetArgs, ConfigSetArgs};
pub(crate) use log::{LogAppendArgs, LogCommand, LogDirectoryArgs, LogReadArgs, LogRepairArgs};
pub(crate) use node::{NodeCommand, NodeDutyArgs, NodeQuestion, NodeShowArgs};
pub(crate) use op::{OpCommand, OpShowArgs};
pub(crate) use partition::{PartitionCommand, PartitionListArgs, PartitionShowArgs};
pub(crate) use processes::{NodeRunArgs, Profile, SidecarCommand, SidecarRunArgs};
pub(crate) use rebalance::RebalanceArgs;
pub(crate) use recover::{RecoverCommand, SnapshotCommand, SnapshotRestoreArgs};
pub(crate) use status::StatusArgs;
pub(crate) use stream::{
    StreamCommand, StreamCreateArgs, StreamDeleteArgs, StreamGrowArgs, StreamSetArgs,
    StreamShowArgs,
};
pub(crate) use voter::{
    CanStopArgs, DrillCommand, ExplainArgs, VoterChangeArgs, VoterCommand, VoterReplaceArgs,
};

/// Fenced partition logs, and the metadata role that says who may write them.
///
/// Exit codes: 0 done, 1 failed, 2 usage, 3 refused, 4 outcome unknown.
#[derive(Debug, Parser)]
#[command(name = "palisade", version, max_term_width = 100)]
pub(crate) struct Cli {
    /// Answer with JSON on standard output.
    #[arg(long, global = true)]
    pub(crate) json: bool,

    #[command(subcommand)]
    pub(crate) command: Command,
}

impl Cli {
    /// Parses the arguments and the environment of this process, or ends it with a usage error.
    pub(crate) fn from_arguments() -> Cli {
        let matches = expand_path_arguments(Cli::command()).get_matches();
        Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a whole cluster on this machine: append, read back, lose owners and the majority, get everything back.
    Quickstart(QuickstartArgs),
    /// Measure what the log does on this machine, beside a raw ring.
    #[command(subcommand)]
    Bench(crate::bench::args::BenchCommand),
    /// Work on a data directory with no cluster running on it.
    #[command(subcommand)]
    Log(LogCommand),
    /// Run a voter of the metadata role.
    #[command(subcommand)]
    Sidecar(SidecarCommand),
    /// Run a node that serves records; list, drain and retire nodes.
    #[command(subcommand)]
    Node(NodeCommand),
    /// Show the majority, what continues and what stops.
    Status(StatusArgs),
    /// Create, show, change and delete streams.
    #[command(subcommand)]
    Stream(StreamCommand),
    /// Show partitions and their elections; change owners and replicas.
    #[command(subcommand)]
    Partition(PartitionCommand),
    /// Spread replicas and owners evenly over the nodes, a few partitions at a time.
    Rebalance(RebalanceArgs),
    /// Show and change the configuration of the cluster.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Show and change who votes on the metadata.
    #[command(subcommand)]
    Voter(VoterCommand),
    /// Tell whether a voter or node can stop for a while without anything else stopping.
    CanStop(CanStopArgs),
    /// Tell what would go on and what would stop without some voters and nodes.
    Explain(ExplainArgs),
    /// Look for what will hurt one day: even voter sets, shared failure domains, slow disks.
    Doctor(AdminArgs),
    /// Go on from one voter after a majority of them was lost for good.
    #[command(subcommand)]
    Recover(RecoverCommand),
    /// Save the metadata, look at what was saved, and begin anew from it.
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Rehearse an outage.
    #[command(subcommand)]
    Drill(DrillCommand),
    /// Append standard input to a stream, a record a line.
    Produce(ProduceArgs),
    /// Write the records of a stream to standard output.
    Consume(ConsumeArgs),
    /// Show what became of a change.
    #[command(subcommand)]
    Op(OpCommand),
}

#[derive(Debug, Args)]
pub(crate) struct QuickstartArgs {
    /// Where voters and nodes keep their files; a scratch directory by default, removed at the end.
    #[arg(long, value_name = "D")]
    pub(crate) data_dir: Option<PathBuf>,

    /// Records to append, one a line; `-` is standard input. By default the text files of this
    /// directory, repeated to a million records.
    #[arg(long, value_name = "FILE")]
    pub(crate) input: Option<PathBuf>,

    /// Keep the cluster running at the end, until interrupted.
    #[arg(long)]
    pub(crate) hold: bool,

    /// How the nodes do their I/O.
    #[arg(long, value_enum, default_value = "auto")]
    pub(crate) io: Io,
}

/// The engine's ways of doing I/O.
#[derive(Clone, Copy, Debug, clap::ValueEnum, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Io {
    /// io_uring, or an error that names what is missing.
    Uring,
    /// Blocking system calls on a pool of threads.
    Blocking,
    /// io_uring, else one loud line and blocking.
    Auto,
}

impl Io {
    /// How it is written on a command line.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Io::Uring => "uring",
            Io::Blocking => "blocking",
            Io::Auto => "auto",
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct AdminArgs {
    /// Admin addresses of voters or nodes, tried in turn.
    #[arg(
        long,
        env = "PALISADE_ADMIN",
        value_delimiter = ',',
        value_name = "URL",
        required = true
    )]
    pub(crate) admin: Vec<String>,
    /// When to give up waiting.
    #[arg(long, default_value = "2s", value_parser = parse_duration, value_name = "TIME")]
    pub(crate) deadline: Duration,
}

/// What every change of the metadata can be asked with.
#[derive(Debug, Args)]
pub(crate) struct ChangeArgs {
    /// Say what would be answered, and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Ask under this id: repeating a change under its id returns the first answer.
    #[arg(long, value_name = "UUID")]
    pub(crate) operation_id: Option<uuid::Uuid>,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
}

/// Checks `HOST:PORT`. The host is looked up when somebody connects.
pub(crate) fn parse_address(text: &str) -> Result<String, String> {
    let is_host = |host: &str| !host.is_empty() && (!host.contains(':') || host.ends_with(']'));
    match text.rsplit_once(':') {
        Some((host, port)) if is_host(host) && port.parse::<u16>().is_ok() => Ok(text.to_owned()),
        _ => Err("an address is written HOST:PORT, for example 127.0.0.1:7410".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_line_is_consistent() {
        expand_path_arguments(Cli::command()).debug_assert();
    }

    #[test]
    fn addresses_have_a_port() {
        for good in ["127.0.0.1:7410", "n1.example:7410", "[::1]:7410"] {
            assert_eq!(parse_address(good).as_deref(), Ok(good));
        }
        for bad in ["127.0.0.1", "::1", "n1:", ":7410", "n1:http"] {
            assert!(parse_address(bad).is_err(), "{bad}");
        }
    }
}
