//! The configuration of an engine: its settings and their defaults.

use std::path::{Path, PathBuf};

use palisade_engine_format::id::{NodeId, StorageId};
use palisade_engine_format::rules::Rules;
use palisade_engine_io::memory_limit::memory_bytes_max;
use palisade_engine_store::{Layout, PartitionSettings, SHARED, ShardLimits};

/// The maximum number of shards in one engine.
pub const SHARDS_MAX: usize = 64;

/// The minimum size of a shard's arena. Checkpoints, the journal and segment preallocation all need
/// buffers from it.
pub const ARENA_BYTES_MIN: usize = 1 << 20;

const ARENA_BYTES_DEFAULT: usize = 64 << 20;

/// With a shard for each core, the arenas take at most this fraction (1/n) of the memory that the
/// process may use.
const ARENAS_SHARE: u64 = 4;

/// How the engine performs disk and socket I/O.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IoChoice {
    /// Uses io_uring. If it is unavailable, opening fails with
    /// [`OpenError::ProbeFailed`](super::OpenError::ProbeFailed), which names the cause.
    Uring,
    /// Uses blocking system calls on helper threads.
    Blocking,
    /// Uses io_uring if it is available. Otherwise logs a warning and uses blocking I/O.
    #[default]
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
    /// The directory that holds all data. A relative path is resolved when the engine opens.
    pub data_directory: PathBuf,
    /// Whether opening fails with [`OpenError::Missing`](super::OpenError::Missing) unless an engine
    /// has used the directory before. With `false`, the default, the directory is created.
    pub must_exist: bool,
    /// The number of shard threads, at most [`SHARDS_MAX`]. Opening a directory with another
    /// number copies its packs, so the default is the directory's own. A new directory gets one
    /// shard; see [`shard_per_core`](Self::shard_per_core) for more.
    pub shards: usize,
    /// Whether each shard is pinned to a core; `false` by default.
    ///
    /// All engines on a machine choose the same cores. If you run several, give each process its
    /// own cores with `taskset`.
    pub pin_shards: bool,
    /// The choice of io_uring or blocking I/O; [`IoChoice::Auto`] by default.
    pub io: IoChoice,
    /// The size of each shard's buffer arena, which holds pending writes, read buffers and the tail
    /// cache. The default is 64 MiB and the minimum is [`ARENA_BYTES_MIN`].
    pub arena_bytes: usize,
    /// The limits that apply to each shard.
    pub limits: ShardLimits,
    /// Whether disk reads verify payload checksums by default; `true` by default. Header checksums
    /// are always verified. See [`Verification`](crate::Verification) for the trade-off.
    pub verify_payloads: bool,
    /// Whether to open a directory on a disk whose syncs are known not to flush, such as ext4 with
    /// `nobarrier`. A power cut can then lose acknowledged records. With `false`, the default,
    /// opening fails with [`OpenError::UnflushedSyncs`](super::OpenError::UnflushedSyncs).
    pub allows_unflushed_syncs: bool,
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
    /// Returns the default configuration for a data directory. It reads the number of shards from
    /// the directory, if that exists.
    #[must_use]
    pub fn new(data_directory: impl Into<PathBuf>) -> EngineConfig {
        let data_directory = data_directory.into();
        EngineConfig {
            shards: EngineConfig::stored_shards(&data_directory).unwrap_or(1),
            data_directory,
            must_exist: false,
            pin_shards: false,
            io: IoChoice::default(),
            arena_bytes: ARENA_BYTES_DEFAULT,
            limits: ShardLimits::default(),
            verify_payloads: true,
            allows_unflushed_syncs: false,
            settings: PartitionSettings::default(),
            coordinator: None,
            storage: None,
            seed: None,
            rules: Rules::default(),
        }
    }

    /// Returns the number of shards for a program that has the machine to itself: one for each core,
    /// or fewer if their arenas would take more than a quarter of the memory that the process may
    /// use. A directory that has had partitions keeps its number.
    #[must_use]
    pub fn shard_per_core(&self) -> usize {
        EngineConfig::stored_shards(&self.data_directory).unwrap_or_else(|| {
            let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
            let arena_bytes = self.arena_bytes.max(ARENA_BYTES_MIN) as u64;
            let fitting = usize::try_from(memory_bytes_max() / ARENAS_SHARE / arena_bytes);
            fitting.unwrap_or(usize::MAX).min(cores).clamp(1, SHARDS_MAX)
        })
    }

    /// Returns the number of shards that a data directory was last opened with, even while it is in
    /// use. Returns `None` if it has never had a partition, or cannot be read; opening it reports
    /// why.
    #[must_use]
    pub fn stored_shards(data_directory: &Path) -> Option<usize> {
        let entries = std::fs::read_dir(data_directory.join(SHARED)).ok()?.flatten();
        let layout =
            entries.filter_map(|entry| Layout::parse(entry.file_name().to_str()?)).max()?;
        Some(layout.shards as usize)
    }
}

impl<P: AsRef<Path>> From<P> for EngineConfig {
    fn from(data_directory: P) -> EngineConfig {
        EngineConfig::new(data_directory.as_ref())
    }
}
