//! The binary's `--kafka-*` flags, which are also keys of its configuration file.

use std::net::SocketAddr;
use std::num::{NonZeroU8, NonZeroU32};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use palisade_kafka::{BrokerConfig, ListenerConfig};
use palisade_process::advertised::Advertised;
use palisade_process::outcome::UsageError;
use palisade_process::quantities::parse_duration;
use palisade_sidecar::security::{Tls, TlsFiles, TlsMode};
use serde::Deserialize;

#[derive(Debug, Default, Args, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct KafkaArgs {
    /// The address to listen on for Kafka clients [default: 127.0.0.1:9092].
    #[arg(long, env = "PALISADE_KAFKA_LISTEN", value_name = "IP:PORT")]
    kafka_listen: Option<SocketAddr>,
    /// The host name or address that Kafka clients use to reach this broker. 0.0.0.0 requires it
    /// [default: the same as --kafka-listen].
    #[arg(long, env = "PALISADE_KAFKA_ADVERTISE", value_name = "HOST[:PORT]")]
    kafka_advertise: Option<Advertised>,
    /// A further port, as NAME=IP:PORT. Commas add advertise=HOST:PORT, and cert=FILE with
    /// key=FILE. Give every broker the same names. Repeat the flag for more, or separate them with
    /// semicolons.
    #[arg(long, env = "PALISADE_KAFKA_LISTENER", value_name = "LISTENER", value_delimiter = ';')]
    kafka_listener: Vec<String>,
    /// Whether a client that asks for a missing topic creates it [default: true].
    #[arg(long, env = "PALISADE_KAFKA_AUTO_CREATE_TOPICS", value_name = "BOOL")]
    kafka_auto_create_topics: Option<bool>,
    /// The partitions of a topic whose creator names no number [default: 1].
    #[arg(long, env = "PALISADE_KAFKA_PARTITIONS", value_name = "N")]
    kafka_partitions: Option<NonZeroU32>,
    /// The replicas of such a topic, and of the groups' coordinators [default: one on each host, up
    /// to the cluster's setting `default.replicas`, which is 3; more are added as hosts join].
    #[arg(long, env = "PALISADE_KAFKA_REPLICAS", value_name = "N")]
    kafka_replicas: Option<NonZeroU8>,
    /// How long the first rebalance of a group waits for more members [default: 500].
    #[arg(long, env = "PALISADE_KAFKA_INITIAL_REBALANCE_DELAY_MS", value_name = "MS")]
    kafka_initial_rebalance_delay_ms: Option<u32>,
    /// How long a silent member keeps its partitions under group.protocol=consumer [default: 45s].
    #[arg(long, env = "PALISADE_KAFKA_SESSION_TIMEOUT", value_name = "TIME")]
    kafka_session_timeout: Option<String>,
    /// When the offsets of a group without members and commits expire, or "never" [default: 7d].
    #[arg(long, env = "PALISADE_KAFKA_OFFSETS_RETENTION", value_name = "TIME")]
    kafka_offsets_retention: Option<String>,
}

/// `authorities` is the node's `--tls-ca`.
pub(crate) fn broker_config(
    flags: KafkaArgs,
    file: KafkaArgs,
    authorities: Option<&Path>,
) -> anyhow::Result<BrokerConfig> {
    let mut config = BrokerConfig::default();
    config.listen = flags.kafka_listen.or(file.kafka_listen).unwrap_or(config.listen);
    config.advertise =
        flags.kafka_advertise.or(file.kafka_advertise).map(|it| it.address(config.listen));
    if config.advertise.is_none() && config.listen.ip().is_unspecified() {
        return Err(UsageError(format!(
            "clients cannot connect to --kafka-listen {}: set --kafka-advertise to the host name \
             or address that they use for this machine",
            config.listen
        ))
        .into());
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
    if let Some(text) = flags.kafka_session_timeout.or(file.kafka_session_timeout) {
        config.session_timeout = parse_time("--kafka-session-timeout", &text)?;
    }
    if let Some(text) = flags.kafka_offsets_retention.or(file.kafka_offsets_retention) {
        config.offsets_retention = (text != "never")
            .then(|| parse_time("--kafka-offsets-retention", &text))
            .transpose()?;
    }
    let listeners = Some(flags.kafka_listener).filter(|given| !given.is_empty());
    for text in listeners.unwrap_or(file.kafka_listener) {
        let invalid = |error| UsageError(format!("--kafka-listener {text}: {error:#}"));
        let (mut listener, files) = parse_listener(&text, authorities).map_err(invalid)?;
        // This is no usage error, because the files may be written later.
        let tls = files.map(|files| Tls::load(files, TlsMode::Require)).transpose();
        listener.tls = tls.with_context(|| format!("--kafka-listener {text}"))?;
        config.listeners.push(listener);
    }
    config.check().map_err(|error| UsageError(error.to_string()))?;
    Ok(config)
}

fn parse_time(flag: &str, text: &str) -> Result<Duration, UsageError> {
    match parse_duration(text) {
        Ok(time) if time >= Duration::from_secs(1) => Ok(time),
        Ok(_) => Err(UsageError(format!("{flag} must be at least 1s"))),
        Err(error) => Err(UsageError(format!("{flag} {text}: {error}"))),
    }
}

/// Also returns the files of the listener's own certificate.
fn parse_listener(
    text: &str,
    authorities: Option<&Path>,
) -> anyhow::Result<(ListenerConfig, Option<TlsFiles>)> {
    let mut pairs = text.split(',').map(|pair| pair.trim().split_once('='));
    let (name, address) = pairs.next().flatten().context("it must start with NAME=IP:PORT")?;
    let mut listener = ListenerConfig::new(&name.to_ascii_lowercase(), address.parse()?);
    let mut certificate = None;
    let mut key = None;
    for pair in pairs {
        match pair {
            Some(("advertise", host)) => {
                let host = host.parse::<Advertised>().map_err(|rule| anyhow!(rule))?;
                listener.advertise = Some(host.address(listener.listen));
            }
            Some(("cert", path)) => certificate = Some(PathBuf::from(path)),
            Some(("key", path)) => key = Some(PathBuf::from(path)),
            _ => bail!("the options are advertise=HOST[:PORT], cert=FILE and key=FILE"),
        }
    }
    let is_reachable = listener.advertise.is_some() || !listener.listen.ip().is_unspecified();
    ensure!(is_reachable, "clients cannot connect to that address; add advertise=HOST");
    ensure!(certificate.is_some() == key.is_some(), "cert and key go together");
    let Some((certificate, key)) = certificate.zip(key) else { return Ok((listener, None)) };
    let files = TlsFiles::new(authorities.context("a certificate needs a node with --tls-ca")?);
    Ok((listener, Some(files.with_certificate(certificate, key))))
}
