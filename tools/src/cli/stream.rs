//! `palisade stream ...`.

use clap::{Args, Subcommand};

use super::{AdminArgs, ChangeArgs};
use crate::input::{parse_bytes, parse_millis};

#[derive(Debug, Subcommand)]
pub(crate) enum StreamCommand {
    /// Create a stream.
    Create(StreamCreateArgs),
    /// List the streams.
    List(AdminArgs),
    /// Show one stream, and who owns its partitions.
    Show(StreamShowArgs),
    /// Change the policy, the sizes or the retention of a stream.
    Set(StreamSetArgs),
    /// Give a stream more partitions; they are never taken away. Most keys then go to another
    /// partition.
    Grow(StreamGrowArgs),
    /// Delete a stream.
    Delete(StreamDeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct StreamCreateArgs {
    /// The stream's name.
    pub(crate) name: String,
    /// Its partitions: the parallelism ceiling.
    #[arg(long, default_value_t = 1)]
    pub(crate) partitions: u32,
    /// Copies of each partition.
    #[arg(long, default_value_t = 1)]
    pub(crate) replicas: u8,
    /// Copies that must be synced before an acknowledgement; a majority of them by default.
    #[arg(long)]
    pub(crate) ack_quorum: Option<u8>,
    /// What happens when the metadata majority is lost: `fail-closed`, `serve-settled` or `self-elect`.
    #[arg(long, default_value = "serve-settled")]
    pub(crate) policy: String,
    /// `log` or `queue`.
    #[arg(long, default_value = "log")]
    pub(crate) kind: String,
    /// Bytes each partition keeps, such as `10G`; everything by default.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    pub(crate) retention_bytes: Option<u64>,
    /// How long each record is kept at least after its append: `7d`, or milliseconds; for ever by
    /// default.
    #[arg(long, value_name = "TIME", value_parser = parse_millis)]
    pub(crate) retention_ms: Option<u64>,
    /// The largest segment; the engine's default if left out.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    pub(crate) segment_bytes: Option<u64>,
    #[command(flatten)]
    pub(crate) change: ChangeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct StreamShowArgs {
    /// The stream's name.
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) admin: AdminArgs,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("settings").required(true).multiple(true))]
pub(crate) struct StreamSetArgs {
    /// The stream's name.
    pub(crate) name: String,
    /// What happens when the metadata majority is lost.
    #[arg(long, group = "settings")]
    pub(crate) policy: Option<String>,
    /// Bytes each partition keeps; 0 keeps everything.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, group = "settings")]
    pub(crate) retention_bytes: Option<u64>,
    /// How long each record is kept: `7d`, or milliseconds; 0 keeps it for ever.
    #[arg(long, value_name = "TIME", value_parser = parse_millis, group = "settings")]
    pub(crate) retention_ms: Option<u64>,
    /// The largest segment from here on; 0 is the engine's default.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, group = "settings")]
    pub(crate) segment_bytes: Option<u64>,
    /// Refuse unless this is still its version, as `stream show` told it.
    #[arg(long, value_name = "N")]
    pub(crate) expected_version: Option<u64>,
    #[command(flatten)]
    pub(crate) change: ChangeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct StreamGrowArgs {
    /// The stream's name.
    pub(crate) name: String,
    /// How many partitions it is to have.
    #[arg(long)]
    pub(crate) partitions: u32,
    /// Refuse unless this is still its version, as `stream show` told it.
    #[arg(long, value_name = "N")]
    pub(crate) expected_version: Option<u64>,
    #[command(flatten)]
    pub(crate) change: ChangeArgs,
}

#[derive(Debug, Args)]
pub(crate) struct StreamDeleteArgs {
    /// The stream's name.
    pub(crate) name: String,
    /// Refuse unless this is still its version, as `stream show` told it.
    #[arg(long, value_name = "N")]
    pub(crate) expected_version: Option<u64>,
    #[command(flatten)]
    pub(crate) change: ChangeArgs,
}
