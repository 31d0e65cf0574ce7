//! `palisade-kafka`: runs a node as `palisade node run` does, and a Kafka broker on it.

use std::net::SocketAddr;
use std::num::{NonZeroU8, NonZeroU32};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use palisade_kafka::{Broker, BrokerConfig};
use palisade_process::advertised::Advertised;
use palisade_process::args::{NodeRunArgs, Peer};
use palisade_process::outcome::{self, Outcome, UsageError};
use palisade_process::paths::expand_path_arguments;
use palisade_process::runtime::{run_detached, start_tracing};
use palisade_process::{configuration, manuals, node};
use palisade_sidecar::NodeAgent;
use serde::Deserialize;
use serde_json::json;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A Kafka broker on Palisade.
///
/// Without a command, it runs a single broker on 127.0.0.1:9092, with one shard, its own voter, and
/// its data in ./palisade-kafka-data. It takes the flags of `run`.
#[derive(Debug, Parser)]
#[command(name = "palisade-kafka", version, max_term_width = 100)]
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

#[derive(Debug, Default, Args, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
struct KafkaArgs {
    /// The address to listen on for Kafka clients [default: 127.0.0.1:9092].
    #[arg(long, env = "PALISADE_KAFKA_LISTEN", value_name = "IP:PORT")]
    kafka_listen: Option<SocketAddr>,
    /// The host name or address that Kafka clients use to reach this broker. 0.0.0.0 requires it
    /// [default: the same as --kafka-listen].
    #[arg(long, env = "PALISADE_KAFKA_ADVERTISE", value_name = "HOST[:PORT]")]
    kafka_advertise: Option<Advertised>,
    /// Whether a client that asks for a missing topic creates it [default: true].
    #[arg(long, env = "PALISADE_KAFKA_AUTO_CREATE_TOPICS", value_name = "BOOL")]
    kafka_auto_create_topics: Option<bool>,
    /// The partitions of a topic whose creator names no number [default: 1].
    #[arg(long, env = "PALISADE_KAFKA_PARTITIONS", value_name = "N")]
    kafka_partitions: Option<NonZeroU32>,
    /// The replicas of such a topic, and of the groups' coordinators [default: 3, or the number of
    /// hosts with a broker if that is less].
    #[arg(long, env = "PALISADE_KAFKA_REPLICAS", value_name = "N")]
    kafka_replicas: Option<NonZeroU8>,
    /// How long the first rebalance of a group waits for more members [default: 500].
    #[arg(long, env = "PALISADE_KAFKA_INITIAL_REBALANCE_DELAY_MS", value_name = "MS")]
    kafka_initial_rebalance_delay_ms: Option<u32>,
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
    let (node, config) = (node.over(node_file), broker_config(kafka, kafka_file)?);
    let node = if is_single { with_single_defaults(node) } else { node };
    let serve = async |node: &NodeAgent| match Broker::start(node, config.clone()).await {
        Ok(broker) => {
            let (id, listen) = (broker.id(), broker.address());
            let event = json!({ "event": "serving", "broker": id, "kafka_listen": listen });
            match json {
                true => println!("{event}"),
                false => println!("Kafka broker {id} at {listen}"),
            }
            std::future::pending().await
        }
        Err(error) => error.into(),
    };
    node::run_with(node, Some(("Kafka port", config.listen)), json, serve).await
}

/// The file has the keys of `palisade node run`, and those that start with `kafka-`.
fn read_configuration(path: Option<&Path>) -> anyhow::Result<(NodeRunArgs, KafkaArgs)> {
    let keys = configuration::<toml::Table>(path)?.into_iter();
    let (kafka, node): (toml::Table, toml::Table) = keys.partition(|it| it.0.starts_with("kafka-"));
    let invalid = |error| UsageError(format!("the configuration file: {error}"));
    Ok((node.try_into().map_err(invalid)?, kafka.try_into().map_err(invalid)?))
}

fn broker_config(flags: KafkaArgs, file: KafkaArgs) -> Result<BrokerConfig, UsageError> {
    let mut config = BrokerConfig::default();
    config.listen = flags.kafka_listen.or(file.kafka_listen).unwrap_or(config.listen);
    config.advertise =
        flags.kafka_advertise.or(file.kafka_advertise).map(|it| it.address(config.listen));
    if config.advertise.is_none() && config.listen.ip().is_unspecified() {
        return Err(UsageError(format!(
            "clients cannot connect to --kafka-listen {}: set --kafka-advertise to the host name \
             or address that they use for this machine",
            config.listen
        )));
    }
    let creates_topics = flags.kafka_auto_create_topics.or(file.kafka_auto_create_topics);
    config.creates_topics = creates_topics.unwrap_or(config.creates_topics);
    let partitions = flags.kafka_partitions.or(file.kafka_partitions);
    config.partitions = partitions.map_or(config.partitions, NonZeroU32::get);
    config.replicas = flags.kafka_replicas.or(file.kafka_replicas).map(NonZeroU8::get);
    if let Some(ms) =
        flags.kafka_initial_rebalance_delay_ms.or(file.kafka_initial_rebalance_delay_ms)
    {
        config.initial_rebalance_delay = Duration::from_millis(ms.into());
    }
    Ok(config)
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
