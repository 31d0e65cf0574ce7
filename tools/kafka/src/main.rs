//! `palisade-kafka`: runs a node as `palisade node run` does, and a Kafka broker on it.

mod settings;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use palisade_kafka::Broker;
use palisade_process::args::{NodeRunArgs, Peer};
use palisade_process::outcome::{self, Outcome, UsageError};
use palisade_process::paths::expand_path_arguments;
use palisade_process::runtime::{run_detached, start_tracing};
use palisade_process::{configuration, manuals, node};
use palisade_sidecar::NodeAgent;
use serde_json::json;

use self::settings::{KafkaArgs, broker_config};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A Kafka broker on Palisade.
///
/// Without a command, it runs a single broker on 127.0.0.1:9092, with one shard, its own voter, and
/// its data in ./palisade-kafka-data. It takes the flags of `run`.
#[derive(Debug, Parser)]
#[command(name = "palisade-kafka", max_term_width = 100)]
#[command(version = palisade_process::version(option_env!("PALISADE_COMMIT")))]
#[command(args_conflicts_with_subcommands = true)]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    single: RunArgs,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a broker of a cluster until SIGTERM or SIGINT.
    Run(Box<RunArgs>),
    /// Write the man pages and shell completions into a directory with the layout of /usr/share.
    #[command(hide = true)]
    WriteManuals { share: PathBuf },
}

#[derive(Debug, Args)]
struct RunArgs {
    /// Print events and errors as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten, next_help_heading = "Kafka")]
    kafka: KafkaArgs,
    #[command(flatten, next_help_heading = "Node")]
    node: NodeRunArgs,
}

fn main() -> ExitCode {
    let matches = expand_path_arguments(Cli::command()).get_matches();
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let (args, is_single) = match cli.command {
        Some(Command::Run(args)) => (*args, false),
        Some(Command::WriteManuals { share }) => {
            let written = manuals::write(Cli::command(), &share);
            return written.unwrap_or_else(|error| outcome::report(&error, false)).into();
        }
        None => (cli.single, true),
    };
    let json = args.json;
    start_tracing("warn", json);
    run_detached(run(args, is_single)).unwrap_or_else(|error| outcome::report(&error, json)).into()
}

async fn run(
    RunArgs { json, kafka, mut node }: RunArgs,
    is_single: bool,
) -> anyhow::Result<Outcome> {
    let (node_file, kafka_file) = read_configuration(node.config.take().as_deref())?;
    let node = node.over(node_file);
    let config = broker_config(kafka, kafka_file, node.tls_ca.as_deref())?;
    let node = if is_single { with_single_defaults(node) } else { node };
    let serve = async |node: &NodeAgent| match Broker::start(node, config.clone()).await {
        Ok(broker) => {
            let id = broker.id();
            let listen = broker.address();
            let event = json!({ "event": "serving", "broker": id, "kafka_listen": listen });
            if json {
                println!("{event}")
            } else {
                println!("Kafka broker {id} at {listen}")
            }
            std::future::pending().await
        }
        Err(error) => error.into(),
    };
    let addresses = [config.listen].into_iter().chain(config.listeners.iter().map(|it| it.listen));
    let ports: Vec<_> = addresses.collect();
    node::run_with(node, &ports, json, serve).await
}

/// The file has the keys of `palisade node run`, and those that start with `kafka-`.
fn read_configuration(path: Option<&Path>) -> anyhow::Result<(NodeRunArgs, KafkaArgs)> {
    let keys = configuration::<toml::Table>(path)?.into_iter();
    let (kafka, node): (toml::Table, toml::Table) = keys.partition(|it| it.0.starts_with("kafka-"));
    let invalid = |error| UsageError(format!("the configuration file: {error}"));
    Ok((node.try_into().map_err(invalid)?, kafka.try_into().map_err(invalid)?))
}

/// Adds the defaults of a broker that is a cluster of its own.
fn with_single_defaults(node: NodeRunArgs) -> NodeRunArgs {
    let name = node.name.clone().unwrap_or_else(|| "local".to_owned());
    let voter = node.voter_listen.unwrap_or(([127, 0, 0, 1], 7400).into());
    node.over(NodeRunArgs {
        voters: vec![Peer { name: name.clone(), address: voter.to_string() }],
        name: Some(name),
        data_dir: Some("palisade-kafka-data".into()),
        shards: Some(1),
        ..NodeRunArgs::default()
    })
}
