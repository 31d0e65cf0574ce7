//! The arguments of `palisade produce` and `palisade consume`.

use std::time::Duration;

use clap::{Args, ValueEnum};
use palisade_engine::Compression;
use palisade_engine::compaction::TOMBSTONE_HEADER;
use palisade_engine::queue::DELAY_HEADER;

use super::{CredentialArgs, parse_address, parse_duration};
use crate::Start;

/// The flags that tell a client how to reach the cluster.
#[derive(Debug, Args)]
pub struct ClientArgs {
    /// Data addresses of one or more nodes. The client discovers the other nodes from these.
    #[arg(
        long,
        env = "PALISADE_NODES",
        value_delimiter = ',',
        value_name = "HOST:PORT",
        value_parser = parse_address,
        required_unless_present = "admin"
    )]
    pub nodes: Vec<String>,
    /// Admin API addresses for discovering the nodes. They are used at startup if --nodes is not
    /// given, and later if the nodes change their addresses.
    #[arg(long, env = "PALISADE_ADMIN", value_delimiter = ',', value_name = "URL")]
    pub admin: Vec<String>,
    /// How long to keep retrying one batch or one read.
    #[arg(long, default_value = "10s", value_parser = parse_duration, value_name = "TIME")]
    pub deadline: Duration,
    #[command(flatten)]
    pub credentials: CredentialArgs,
}

#[derive(Debug, Args)]
pub struct ProduceArgs {
    /// The name of the stream.
    pub stream: String,
    /// Send all records to the partition that this key hashes to. The key is not stored; see
    /// --key-separator. By default, batches go to the partitions round-robin.
    #[arg(long, conflicts_with = "partition")]
    pub key: Option<String>,
    /// Send all records to this partition.
    #[arg(long, value_name = "N")]
    pub partition: Option<u32>,
    /// Use only the first N partitions of the stream. After `stream grow`, pass the previous count
    /// so that a --key stays on its partition and a --producer can safely resend its input.
    #[arg(long, value_name = "N", conflicts_with = "partition",
        value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub partitions: Option<u32>,
    /// Append idempotently under this producer ID. If the same input is sent again with the same
    /// flags, it is compared with the stream and stored only once. Different input is refused; give
    /// it a higher EPOCH.
    #[arg(long, value_name = "ID[:EPOCH]")]
    pub producer: Option<ProducerName>,
    /// Declare that this producer ID and epoch have never been used. This is required if a
    /// partition has evicted older producers from its table and can no longer check.
    #[arg(long, requires = "producer")]
    pub first: bool,
    /// Append all of the input or none of it, in one transaction under this transactional ID. An
    /// earlier producer with that ID is fenced.
    #[arg(long, value_name = "ID", conflicts_with_all = ["producer", "delay"])]
    pub transaction: Option<String>,
    /// Abort the transaction if it stays open for this long, which is at most 1h. Until it ends, it
    /// holds back the readers of its partitions.
    #[arg(long, default_value = "60s", value_parser = parse_duration, value_name = "TIME",
        requires = "transaction")]
    pub transaction_timeout: Duration,
    /// The maximum number of records in a batch.
    #[arg(
        long,
        default_value_t = 1000,
        value_name = "N",
        value_parser = clap::value_parser!(u32).range(1..=1_000_000)
    )]
    pub batch: u32,
    /// How long a batch waits for more input before it is sent. With --producer it waits until it
    /// is full, so that the same input gives the same batches.
    #[arg(long, default_value = "2ms", value_name = "TIME",
        value_parser = parse_duration)]
    pub linger: Duration,
    /// Split each record at the first SEPARATOR into a key and a value, and send it to the
    /// partition that its key hashes to. A record without the separator has no key.
    #[arg(long, value_name = "SEPARATOR", conflicts_with = "key",
        value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub key_separator: Option<String>,
    /// Send a key with an empty value as a tombstone, which deletes it from a compacted stream.
    #[arg(long, requires = "key_separator")]
    pub tombstones: bool,
    /// How a key selects its partition. All producers of a stream must agree, or a key's records
    /// lose their order. Keyed input for a Kafka topic needs this flag [default: palisade].
    #[arg(long, value_enum, conflicts_with = "partition")]
    pub partitioner: Option<Partitioner>,
    /// Add a header to every record. Repeat the flag for more.
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_header)]
    pub header: Vec<(String, String)>,
    /// Hold the records back for this long. Only a queue accepts this.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub delay: Option<Duration>,
    /// Compress each batch.
    #[arg(long, value_enum, default_value = "none")]
    pub compression: Codec,
    /// Read length-prefixed records (little-endian u32) instead of lines.
    #[arg(long)]
    pub framed: bool,
    #[command(flatten)]
    pub client: ClientArgs,
}

#[derive(Debug, Args)]
pub struct ConsumeArgs {
    /// The name of the stream.
    pub stream: String,
    /// Where to start: an offset, `start`, `end`, or a time. A time is an age (`1h30m`), a
    /// timestamp (`2026-01-31T10:00:00Z`), or `@` followed by Unix seconds.
    #[arg(long, default_value = "start", value_name = "OFFSET|start|end|TIME")]
    pub from: Start,
    /// Wait for new records at the end of the stream, like `tail -f`.
    #[arg(long)]
    pub follow: bool,
    /// Resume at this consumer group's positions, and commit what has been written out. --from then
    /// applies only to partitions without a position. An earlier consumer of the group is fenced.
    #[arg(long, value_name = "NAME")]
    pub group: Option<String>,
    /// Read from the most advanced replica that answers, even if no owner can confirm the end of
    /// the log. The newest acknowledged records may be missing.
    #[arg(long, conflicts_with_all = ["group", "follow"])]
    pub stale: bool,
    /// Exit after this many records.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub max: Option<u64>,
    /// Read only this partition.
    #[arg(long, value_name = "N")]
    pub partition: Option<u32>,
    /// Write length-prefixed records (little-endian u32) instead of lines.
    #[arg(long, conflicts_with = "json")]
    pub framed: bool,
    #[command(flatten)]
    pub client: ClientArgs,
}

fn parse_header(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((TOMBSTONE_HEADER, _)) => Err(format!(
            "the header {TOMBSTONE_HEADER} is reserved; to delete keys, pass --tombstones"
        )),
        Some((DELAY_HEADER, value)) if value.parse::<u64>().is_err() => {
            Err(format!("{DELAY_HEADER} takes a number of milliseconds; or pass --delay 5s"))
        }
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("expected NAME=VALUE, such as `source=web`".to_owned()),
    }
}

/// The values of `--partitioner`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Partitioner {
    /// As Palisade's Rust client does.
    #[default]
    Palisade,
    /// As Kafka's Java client does.
    Murmur2,
    /// As librdkafka does.
    Crc32,
}

/// The values of `--compression` that this build has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Codec {
    None,
    #[cfg(feature = "lz4")]
    Lz4,
    #[cfg(feature = "zstd")]
    Zstd,
}

impl From<Codec> for Compression {
    fn from(codec: Codec) -> Compression {
        match codec {
            Codec::None => Compression::None,
            #[cfg(feature = "lz4")]
            Codec::Lz4 => Compression::Lz4,
            #[cfg(feature = "zstd")]
            Codec::Zstd => Compression::Zstd,
        }
    }
}

/// The value of `--producer`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerName {
    /// The producer ID, which is never 0.
    pub id: u64,
    /// The producer epoch. A higher epoch fences the lower ones.
    pub run: u32,
}

impl std::str::FromStr for ProducerName {
    type Err = String;

    fn from_str(text: &str) -> Result<ProducerName, String> {
        let (id, run) = text.split_once(':').unwrap_or((text, "0"));
        match (id.parse::<u64>(), run.parse::<u32>()) {
            (Ok(id), Ok(run)) if id > 0 => Ok(ProducerName { id, run }),
            _ => Err("expected ID or ID:EPOCH, such as `7` or `7:2`; the ID must be at least 1"
                .to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tombstone_header_is_refused() {
        assert!(parse_header("palisade-tombstone=no").unwrap_err().contains("--tombstones"));
        assert!(parse_header("tombstone=no").is_ok());
    }

    #[test]
    fn delay_header_needs_a_number() {
        assert!(parse_header("palisade-delay-ms=5s").unwrap_err().contains("--delay"));
        assert!(parse_header("palisade-delay-ms=5000").is_ok());
    }

    #[test]
    fn producer_epoch_is_optional() {
        assert_eq!("7".parse(), Ok(ProducerName { id: 7, run: 0 }));
        assert_eq!("7:2".parse(), Ok(ProducerName { id: 7, run: 2 }));
        assert!("0".parse::<ProducerName>().is_err());
        assert!("seven".parse::<ProducerName>().is_err());
    }
}
