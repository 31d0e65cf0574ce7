//! The configuration of an engine: its settings and their defaults.

use std::path::PathBuf;

use crate::id::{NodeId, StorageId};
use crate::partition::{PartitionSettings, ShardLimits};
use crate::replica::rules::Rules;

/// The maximum number of shards in one engine.
pub const SHARDS_MAX: usize = 64;

/// The minimum size of a shard's arena. Checkpoints, the journal and segment preallocation all need
/// buffers from it.
pub const ARENA_BYTES_MIN: usize = 1 << 20;

/// How the engine performs disk and socket I/O.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IoChoice {
    /// Uses io_uring. If it is unavailable, opening fails with
    /// [`OpenError::ProbeFailed`](super::OpenError::ProbeFailed), which names the cause.
    #[default]
    Uring,
    /// Uses blocking system calls on helper threads.
    Blocking,
    /// Uses io_uring if it is available. Otherwise logs a warning and uses blocking I/O.
    Auto,
}

/// Identifies the cluster whose coordinator decides which partitions this engine owns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Coordinator {
    /// This node's id in the cluster.
    pub node: NodeId,
    /// The cluster's id.
    pub cluster: u128,
}

/// The configuration of an [`Engine`](super::Engine).
///
/// Start from [`EngineConfig::new`], or use [`Engine::builder`](super::Engine::builder).
#[derive(Clone, Debug)]
pub struct EngineConfig {
    /// The directory that holds all data. It is created if it is missing. A relative path is
    /// resolved when the engine opens.
    pub data_directory: PathBuf,
    /// The number of shard threads, at most [`SHARDS_MAX`]. The default is one for each core.
    /// Opening a directory with another number copies its packs.
    pub shards: usize,
    /// Whether each shard is pinned to a core; `true` by default.
    ///
    /// All engines on a machine choose the same cores. If you run several, give each process its
    /// own cores with `taskset`, or turn pinning off.
    pub pin_shards: bool,
    /// The choice of io_uring or blocking I/O; io_uring by default.
    pub io: IoChoice,
    /// The size of each shard's buffer arena, which holds pending writes, read buffers and the tail
    /// cache. The default is 64 MiB and the minimum is [`ARENA_BYTES_MIN`].
    pub arena_bytes: usize,
    /// The limits that apply to each shard.
    pub limits: ShardLimits,
    /// Whether disk reads verify payload checksums by default; `true` by default. Header checksums
    /// are always verified. See [`Verification`](crate::Verification) for the trade-off.
    pub verify_payloads: bool,
    /// The settings of partitions that [`Engine::open_partition`](super::Engine::open_partition)
    /// creates. Existing partitions keep their own.
    pub settings: PartitionSettings,
    /// The cluster that this engine belongs to. With `None`, the default, the engine is standalone
    /// and owns all of its partitions.
    pub coordinator: Option<Coordinator>,
    /// The expected id of the data directory, for a coordinator that must know it in advance.
    ///
    /// A new directory gets this id, and a directory with another id is rejected. With `None`, a
    /// new directory gets a random id and any existing id is accepted.
    pub storage: Option<StorageId>,
    /// A seed that makes random ids repeatable, for simulations. With `None` the seed is random.
    pub seed: Option<u64>,
    /// The protocol's safety rules that are enforced. Only a test that shows what breaks without a
    /// rule may turn one off.
    #[doc(hidden)]
    pub rules: Rules,
}

impl EngineConfig {
    /// Returns the default configuration for a data directory.
    #[must_use]
    pub fn new(data_directory: impl Into<PathBuf>) -> EngineConfig {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        EngineConfig {
            data_directory: data_directory.into(),
            shards: cores.min(SHARDS_MAX),
            pin_shards: true,
            io: IoChoice::default(),
            arena_bytes: 64 << 20,
            limits: ShardLimits::default(),
            verify_payloads: true,
            settings: PartitionSettings::default(),
            coordinator: None,
            storage: None,
            seed: None,
            rules: Rules::default(),
        }
    }
}
