//! The arguments of `palisade stream`.

use std::num::NonZeroU8;
use std::time::Duration;

use clap::{Args, Subcommand};
use palisade_process::quantities::{parse_bytes, parse_duration, parse_duration_ms, parse_millis};

use super::{AdminArgs, ChangeArgs, ConfirmArgs};

#[derive(Debug, Subcommand)]
pub enum StreamCommand {
    /// Create a stream, a named set of partitions like a Kafka topic.
    Create(StreamCreateArgs),
    /// List the streams.
    List(AdminArgs),
    /// Show the settings of a stream, and the owners, offsets and sizes of its partitions.
    Show(StreamShowArgs),
    /// Change the replicas, policy, segment size, retention or compaction of a stream.
    Set(StreamSetArgs),
    /// Add partitions to a stream. This cannot be undone, and most keys will hash to a different
    /// partition.
    ///
    /// A running `produce` uses new partitions within about two seconds, unless it has `--key`,
    /// `--key-separator`, `--producer`, `--partition` or `--partitions`.
    Grow(StreamGrowArgs),
    /// Delete the oldest records of a stream. The remaining ones keep their offsets.
    Trim(StreamTrimArgs),
    /// Delete a stream, with its records and its consumer groups.
    Delete(StreamDeleteArgs),
    /// Take back a stream that the nodes have, but that restored metadata does not know.
    ///
    /// The command also takes back added partitions, the stream's consumer groups, and the
    /// transaction coordinators, whose name is `__transactions`.
    Adopt(StreamAdoptArgs),
}

#[derive(Debug, Args)]
pub struct CompactionArgs {
    /// Compact a partition when this percentage of its closed segments is new [default: 50].
    #[arg(long, value_name = "N", requires = "compact")]
    pub compact_dirty_percent: Option<u64>,
    /// Keep every record for at least this long [default: 0].
    #[arg(long, value_name = "TIME", value_parser = parse_duration_ms, requires = "compact")]
    pub compact_lag_min: Option<u64>,
    /// Also compact when a new record has reached this age. 0 means no limit [default: 0].
    #[arg(long, value_name = "TIME", value_parser = parse_duration_ms, requires = "compact")]
    pub compact_lag_max: Option<u64>,
    /// How long a tombstone stays after every replica has removed the key [default: 1d].
    #[arg(long, value_name = "TIME", value_parser = parse_duration_ms, requires = "compact")]
    pub tombstone_delay: Option<u64>,
}

#[derive(Debug, Args)]
pub struct StreamCreateArgs {
    /// The name of the stream.
    pub name: String,
    /// The number of partitions, which limits how parallel the stream can be.
    #[arg(long, default_value_t = 1)]
    pub partitions: u32,
    /// The number of replicas of each partition [default: one on each host, up to the setting
    /// `default.replicas`, which is 3; more are added as hosts join].
    #[arg(long)]
    pub replicas: Option<NonZeroU8>,
    /// How many replicas must sync a batch before it is acknowledged [default: a majority].
    #[arg(long)]
    pub ack_quorum: Option<u8>,
    /// If too few replicas are left for the ack quorum, continue with as few as this many. New
    /// records then have only that many copies. 0 turns this off.
    #[arg(long, value_name = "M")]
    pub min_replicas: Option<u8>,
    /// What the stream does while the voters have no majority.
    ///
    /// `fail-closed`: each owner stops serving when its lease expires.
    ///
    /// `serve-settled`: the current owners keep serving, but a failed owner is not replaced.
    ///
    /// `self-elect`: the current owners keep serving, and the replicas elect a successor if an
    /// owner fails.
    ///
    /// The default is the setting `default.policy`. Unless that was changed, the stream is
    /// `self-elect` whenever it has three replicas, and otherwise `serve-settled`.
    #[arg(long)]
    pub policy: Option<String>,
    /// `log`: every reader reads all records. `queue`: each record goes to one consumer.
    #[arg(long, default_value = "log")]
    pub kind: String,
    /// For a queue: how long a received record stays locked [default: 30s].
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub visibility: Option<Duration>,
    /// For a queue: after this many deliveries a record is dead [default: 5].
    #[arg(long, value_name = "N")]
    pub max_deliveries: Option<u32>,
    /// For a queue: the pause before the first retry, which doubles for each later one [default:
    /// 1s].
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub retry_backoff: Option<Duration>,
    /// For a queue: the stream that receives dead records [default: they stay in the queue].
    #[arg(long, value_name = "STREAM")]
    pub dead_letter: Option<String>,
    /// How much data each partition keeps, for example `10G`. 0 means no limit [default: the
    /// setting `default.retention.bytes`, or no limit].
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    pub retention_bytes: Option<u64>,
    /// How long to keep a record after it is appended, for example `7d`. A number without a unit is
    /// in milliseconds. 0 means no limit [default: the setting `default.retention.time`, or no
    /// limit].
    #[arg(long, value_name = "TIME", value_parser = parse_millis)]
    pub retention_ms: Option<u64>,
    /// The maximum size of a segment file [default: the engine's default].
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    pub segment_bytes: Option<u64>,
    /// Keep only the latest record of each key. Every record then needs a key.
    #[arg(long)]
    pub compact: bool,
    #[command(flatten)]
    pub compaction: CompactionArgs,
    #[command(flatten)]
    pub change: ChangeArgs,
}

#[derive(Debug, Args)]
pub struct StreamShowArgs {
    /// The name of the stream.
    pub name: String,
    #[command(flatten)]
    pub admin: AdminArgs,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("settings").required(true).multiple(true).args([
    "compact_dirty_percent", "compact_lag_min", "compact_lag_max", "tombstone_delay",
]))]
pub struct StreamSetArgs {
    /// The name of the stream.
    pub name: String,
    /// What the stream does while the voters have no majority: `fail-closed`, `serve-settled` or
    /// `self-elect` (see `stream create --help`).
    #[arg(long, group = "settings")]
    pub policy: Option<String>,
    /// The number of replicas of each partition. They are added or dropped in the background. The
    /// stream then no longer gains replicas as hosts join.
    #[arg(long, value_name = "N", group = "settings")]
    pub replicas: Option<u8>,
    /// How many replicas must sync a batch before it is acknowledged. By default, a majority stays
    /// a majority.
    #[arg(long, value_name = "W", group = "settings")]
    pub ack_quorum: Option<u8>,
    /// If too few replicas are left for the ack quorum, continue with as few as this many. New
    /// records then have only that many copies. 0 turns this off.
    #[arg(long, value_name = "M", group = "settings")]
    pub min_replicas: Option<u8>,
    /// How much data each partition keeps, for example `10G`. 0 means no limit.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, group = "settings")]
    pub retention_bytes: Option<u64>,
    /// How long to keep a record, for example `7d`. A number without a unit is in milliseconds, and
    /// 0 means no limit.
    #[arg(long, value_name = "TIME", value_parser = parse_millis, group = "settings")]
    pub retention_ms: Option<u64>,
    /// The maximum size of new segment files. 0 selects the engine's default.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, group = "settings")]
    pub segment_bytes: Option<u64>,
    /// Keep only the latest record of each key. This cannot be turned off again. The next four
    /// flags need it each time; settings that you omit keep their values.
    #[arg(long, group = "settings")]
    pub compact: bool,
    #[command(flatten)]
    pub compaction: CompactionArgs,
    /// Refuse the change unless the stream still has this version (see `stream show`).
    #[arg(long, value_name = "N")]
    pub expected_version: Option<u64>,
    #[command(flatten)]
    pub confirm: ConfirmArgs,
    #[command(flatten)]
    pub change: ChangeArgs,
}

#[derive(Debug, Args)]
pub struct StreamGrowArgs {
    /// The name of the stream.
    pub name: String,
    /// The new total number of partitions.
    #[arg(long)]
    pub partitions: u32,
    /// Refuse the change unless the stream still has this version (see `stream show`).
    #[arg(long, value_name = "N")]
    pub expected_version: Option<u64>,
    #[command(flatten)]
    pub confirm: ConfirmArgs,
    #[command(flatten)]
    pub change: ChangeArgs,
}

#[derive(Debug, Args)]
pub struct StreamTrimArgs {
    /// The name of the stream.
    pub name: String,
    /// Trim only this partition. `--before` needs it if the stream has several.
    #[arg(long, value_name = "NUMBER")]
    pub partition: Option<u32>,
    /// Delete the records below this offset.
    #[arg(long, value_name = "OFFSET", required_unless_present = "all")]
    pub before: Option<u64>,
    /// Delete all records that are committed now.
    #[arg(long, conflicts_with = "before")]
    pub all: bool,
    /// Show where the partitions would start, without trimming them.
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub confirm: ConfirmArgs,
    #[command(flatten)]
    pub admin: AdminArgs,
}

#[derive(Debug, Args)]
pub struct StreamDeleteArgs {
    /// The name of the stream.
    pub name: String,
    /// Refuse the change unless the stream still has this version (see `stream show`).
    #[arg(long, value_name = "N")]
    pub expected_version: Option<u64>,
    #[command(flatten)]
    pub confirm: ConfirmArgs,
    #[command(flatten)]
    pub change: ChangeArgs,
}

#[derive(Debug, Args)]
pub struct StreamAdoptArgs {
    /// The name of the stream, as `palisade doctor` reports it.
    pub name: String,
    /// The stream's id, if the nodes have several unknown streams of that name.
    #[arg(long, value_name = "UUID")]
    pub id: Option<uuid::Uuid>,
    #[command(flatten)]
    pub change: ChangeArgs,
}
