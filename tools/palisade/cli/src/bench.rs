//! The arguments of `palisade bench`. Flags are named after fio's where fio has an equivalent.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use palisade_engine::Durability;
use palisade_process::quantities::{parse_bytes, parse_count, parse_seconds};

use crate::{CredentialArgs, Io};

#[derive(Debug, Subcommand)]
pub enum BenchCommand {
    /// Measure append throughput and acknowledgement latency.
    Append(AppendArgs),
    /// Measure sequential reads of data that is on disk and not cached.
    Read(ReadArgs),
    /// Measure repeated reads of recently appended data, which is served from memory.
    Tail(TailArgs),
    /// Compare appends spread over many partitions with appends to one partition.
    Partitions(PartitionsArgs),
    /// Measure appends through the network, like `bench append`.
    Produce(ProduceArgs),
    /// Measure reads through the network. With --raw, the comparison is a bare TCP stream.
    Consume(ConsumeArgs),
    /// Compare appending and reading back with a bare io_uring loop, over batch sizes and partition
    /// counts.
    ///
    /// In each round of a `sweep`, the engine appends, is reopened, and reads those records back
    /// from all partitions through one subscription. The raw ring writes each batch separately, at
    /// the mean size, and reads 512 KiB at depth 8. `mix` has batches of 100 B, 4, 16, 128 and
    /// 1,024 KiB, each half as frequent as the one before.
    Sweep(SweepArgs),
    /// Measure producers at a fixed rate, a consumer that tails them, a consumer that drains a
    /// backlog, and retention, all at once.
    Steady(SteadyArgs),
}

/// The flags that every benchmark accepts.
#[derive(Debug, Args)]
pub struct CommonArgs {
    /// A directory on the disk to measure. The benchmark creates a temporary directory in it and
    /// removes that at the end.
    #[arg(long, value_name = "D", default_value = ".")]
    pub data_dir: PathBuf,
    /// How long to measure. In a comparison, each side gets this much time over all rounds.
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = parse_seconds)]
    pub runtime: Duration,
    /// How long to warm up before each round.
    #[arg(long, value_name = "TIME", default_value = "250ms", value_parser = parse_seconds)]
    pub ramp: Duration,
    /// The number of appends or reads in flight.
    #[arg(long, value_name = "N", default_value_t = 16,
        value_parser = clap::value_parser!(u32).range(1..=16_384))]
    pub depth: u32,
    /// The size of a record. The suffixes k, m and g are powers of 1024.
    #[arg(long, value_name = "BYTES", default_value = "1k", value_parser = parse_bytes)]
    pub size: u64,
    /// The number of client threads.
    #[arg(long, value_name = "N", default_value_t = 1,
        value_parser = clap::value_parser!(u16).range(1..=256))]
    pub threads: u16,
    /// The number of shards (engine threads).
    #[arg(long, value_name = "N", default_value_t = 1,
        value_parser = clap::value_parser!(u16).range(1..=64))]
    pub shards: u16,
    /// The I/O buffer memory of each shard.
    #[arg(long, value_name = "BYTES", default_value = "64m", value_parser = parse_bytes)]
    pub arena: u64,
    /// The I/O backend.
    #[arg(long, value_enum, default_value = "auto")]
    pub io: Io,
    /// Write an HTML page with plots of throughput and latency over time.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Do not print a progress line every second.
    #[arg(long)]
    pub quiet: bool,
}

/// The flags that control a comparison.
#[derive(Debug, Args)]
pub struct RawArgs {
    /// Also run the same I/O on a bare io_uring loop, in alternating rounds, and report the ratio
    /// of the medians.
    #[arg(long)]
    pub raw: bool,
    /// The number of rounds for each side of a comparison.
    #[arg(long, value_name = "N", default_value_t = 5,
        value_parser = clap::value_parser!(u16).range(1..=100))]
    pub rounds: u16,
}

impl RawArgs {
    /// The number of rounds, which is 1 without a comparison.
    pub fn rounds(&self) -> u32 {
        if self.raw { u32::from(self.rounds) } else { 1 }
    }
}

/// The flags that choose the cluster of a network benchmark.
#[derive(Debug, Args)]
pub struct ClusterArgs {
    /// Measure the cluster with this admin API, on a temporary stream. By default, the benchmark
    /// starts a cluster in its own process, to which --shards, --arena and --io apply.
    #[arg(long, value_delimiter = ',', value_name = "URL")]
    pub admin: Vec<String>,
    #[command(flatten)]
    pub credentials: CredentialArgs,
    /// The number of replicas of each partition. A local cluster gets this many nodes.
    #[arg(long, value_name = "N", default_value_t = 1,
        value_parser = clap::value_parser!(u8).range(1..=16))]
    pub replicas: u8,
    /// The number of partitions. Requests go to them round-robin.
    #[arg(long, value_name = "N", default_value = "1", value_parser = parse_count)]
    pub partitions: u64,
}

impl ClusterArgs {
    /// The local disk space that is needed if each replica takes `replica_bytes`.
    pub fn local_bytes(&self, replica_bytes: u64) -> u64 {
        if self.admin.is_empty() { replica_bytes.saturating_mul(self.replicas.into()) } else { 0 }
    }
}

#[derive(Debug, Args)]
pub struct ProduceArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub write: WriteArgs,
    #[command(flatten)]
    pub raw: RawArgs,
}

#[derive(Debug, Args)]
pub struct ConsumeArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    #[command(flatten)]
    pub read: ReadArgs,
}

/// The flags that describe the append workload.
#[derive(Debug, Args)]
pub struct WriteArgs {
    /// The number of records in a batch.
    #[arg(long, value_name = "N", default_value = "1", value_parser = parse_count)]
    pub batch: u64,
    /// When an append is acknowledged.
    #[arg(long, value_enum, default_value = "committed")]
    pub durability: AckLevel,
    /// Append this many records per second on a fixed schedule (open loop). Latency is measured
    /// from the scheduled start. By default, appends run as fast as --depth allows.
    #[arg(long, value_name = "N", value_parser = parse_count)]
    pub rate: Option<u64>,
    /// Roughly how much data to keep on disk during the run. Older records are trimmed.
    #[arg(long, value_name = "BYTES", default_value = "512m", value_parser = parse_bytes)]
    pub keep: u64,
}

#[derive(Debug, Args)]
pub struct AppendArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub write: WriteArgs,
    #[command(flatten)]
    pub raw: RawArgs,
    /// The number of partitions. Batches go to them round-robin.
    #[arg(long, value_name = "N", default_value = "1", value_parser = parse_count)]
    pub partitions: u64,
    /// Run the writers on the shards instead of on client threads. The shards divide --depth, and
    /// each writes to its own partitions.
    #[arg(long, conflicts_with_all = ["threads", "rate"])]
    pub on_shard: bool,
}

#[derive(Debug, Args)]
pub struct PartitionsArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub write: WriteArgs,
    #[command(flatten)]
    pub raw: RawArgs,
    /// The number of partitions. Batches go to them round-robin.
    #[arg(long, value_name = "N", default_value = "1k", value_parser = parse_count)]
    pub partitions: u64,
}

#[derive(Debug, Args)]
pub struct ReadArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    #[command(flatten)]
    pub raw: RawArgs,
    /// The number of records in a batch.
    #[arg(long, value_name = "N", default_value = "60", value_parser = parse_count)]
    pub batch: u64,
    /// The size of each read.
    #[arg(long, value_name = "BYTES", default_value = "1m", value_parser = parse_bytes)]
    pub read_size: u64,
    /// The size of the log to read.
    #[arg(long, value_name = "BYTES", default_value = "256m", value_parser = parse_bytes)]
    pub data: u64,
}

#[derive(Debug, Args)]
pub struct TailArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// The number of records in a batch.
    #[arg(long, value_name = "N", default_value = "60", value_parser = parse_count)]
    pub batch: u64,
    /// The size of each read.
    #[arg(long, value_name = "BYTES", default_value = "1m", value_parser = parse_bytes)]
    pub read_size: u64,
}

#[derive(Debug, Args)]
#[command(
    mut_arg("runtime", |arg| arg.help("How long each cell appends, over all rounds")),
    mut_arg("html", |arg| arg.help("Write an HTML page with heat maps")),
    mut_arg("quiet", |arg| arg.help("Do not print a progress line for each cell"))
)]
pub struct SweepArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// The bytes of records in a batch. `mix` has sizes from 100 bytes to 1 MiB.
    #[arg(long, value_name = "BYTES,...", value_delimiter = ',',
        default_value = "100,4k,16k,128k,1m,mix", value_parser = BatchSize::parse)]
    pub batch_sizes: Vec<BatchSize>,
    /// The numbers of partitions.
    #[arg(long, value_name = "N,...", value_delimiter = ',', default_value = "1,100,1k,10k",
        value_parser = parse_count)]
    pub partitions: Vec<u64>,
    /// How the batches are spread over the partitions.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "even,zipf")]
    pub skews: Vec<Skew>,
    /// The number of rounds in each cell.
    #[arg(long, value_name = "N", default_value_t = 5,
        value_parser = clap::value_parser!(u16).range(1..=100))]
    pub rounds: u16,
    /// Roughly the most that a cell appends. On a fast disk, its rounds end early.
    #[arg(long, value_name = "BYTES", default_value = "4g", value_parser = parse_bytes)]
    pub data: u64,
}

#[derive(Debug, Args)]
#[command(mut_arg("runtime", |arg| arg.default_value("30s").help("How long to measure")))]
pub struct SteadyArgs {
    #[command(flatten)]
    pub common: CommonArgs,
    /// The bytes of records to append per second. Latency is measured from the scheduled start.
    #[arg(long, value_name = "BYTES", default_value = "20m", value_parser = parse_bytes)]
    pub rate: u64,
    /// The bytes of records in a batch. `mix` has sizes from 100 bytes to 1 MiB.
    #[arg(long, value_name = "BYTES", default_value = "16k", value_parser = BatchSize::parse)]
    pub batch_size: BatchSize,
    /// The number of partitions that take appends. The backlog has as many again.
    #[arg(long, value_name = "N", default_value = "1k", value_parser = parse_count)]
    pub partitions: u64,
    /// How the batches are spread over the partitions.
    #[arg(long, value_enum, default_value = "even")]
    pub skew: Skew,
    /// The size of the backlog, which is read again and again. With 0, nothing is drained.
    #[arg(long, value_name = "BYTES", default_value = "1g", value_parser = parse_bytes)]
    pub backlog: u64,
    /// The retention limit, shared equally by the partitions. This much is appended before the run.
    #[arg(long, value_name = "BYTES", default_value = "512m", value_parser = parse_bytes)]
    pub keep: u64,
}

/// The size of a load's batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchSize {
    /// This many bytes of records, at least one.
    Bytes(u64),
    Mix,
}

impl BatchSize {
    fn parse(text: &str) -> Result<BatchSize, String> {
        if text == "mix" {
            return Ok(BatchSize::Mix);
        }
        match parse_bytes(text)? {
            0 => Err("a batch needs at least one byte".into()),
            bytes => Ok(BatchSize::Bytes(bytes)),
        }
    }
}

impl fmt::Display for BatchSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            BatchSize::Mix => write!(f, "mix"),
            BatchSize::Bytes(bytes) => match bytes.trailing_zeros() {
                20.. => write!(f, "{} MiB", bytes >> 20),
                10.. => write!(f, "{} KiB", bytes >> 10),
                _ => write!(f, "{bytes} B"),
            },
        }
    }
}

/// How a load is spread over its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Skew {
    /// Round-robin.
    Even,
    /// The nth partition gets 1/n of the first one's batches.
    Zipf,
}

impl Skew {
    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Skew::Even => "even",
            Skew::Zipf => "zipf",
        }
    }
}

/// The values of `--durability`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum AckLevel {
    /// When the batch is in memory.
    Accepted,
    /// When the batch is synced on this machine.
    Local,
    /// When the batch is synced on the ack quorum. With one replica, this is the same as `local`.
    Committed,
}

impl From<AckLevel> for Durability {
    fn from(ack_level: AckLevel) -> Durability {
        match ack_level {
            AckLevel::Accepted => Durability::Accepted,
            AckLevel::Local => Durability::Local,
            AckLevel::Committed => Durability::Committed,
        }
    }
}

impl From<AckLevel> for palisade_sidecar::client::Durability {
    fn from(ack_level: AckLevel) -> Self {
        match ack_level {
            AckLevel::Accepted => Self::Accepted,
            AckLevel::Local => Self::Local,
            AckLevel::Committed => Self::Committed,
        }
    }
}
