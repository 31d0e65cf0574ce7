//! The builder of an [`EngineConfig`].

use std::path::PathBuf;

use palisade_engine_format::id::StorageId;
use palisade_engine_store::{PartitionSettings, ShardLimits};

use super::Engine;
use super::config::{Coordinator, EngineConfig, IoChoice, SHARDS_MAX};
use super::open_error::OpenError;

/// Configures and opens an [`Engine`]. Create one with [`Engine::builder`].
///
/// [`EngineConfig`] describes each setting and its default.
#[derive(Clone, Debug)]
pub struct EngineBuilder {
    config: EngineConfig,
}

impl EngineBuilder {
    pub(super) fn new(data_directory: PathBuf) -> EngineBuilder {
        EngineBuilder { config: EngineConfig::new(data_directory) }
    }

    /// Makes the open fail unless an engine has used the directory before, so that a misspelt path
    /// does not look like an empty log.
    #[must_use]
    pub fn must_exist(mut self) -> EngineBuilder {
        self.config.must_exist = true;
        self
    }

    /// Sets the number of shard threads, clamped to between 1 and [`SHARDS_MAX`].
    #[must_use]
    pub fn shards(mut self, shards: usize) -> EngineBuilder {
        self.config.shards = shards.clamp(1, SHARDS_MAX);
        self
    }

    /// Sets whether each shard is pinned to a core; see [`EngineConfig::pin_shards`].
    #[must_use]
    pub fn pin_shards(mut self, pin_shards: bool) -> EngineBuilder {
        self.config.pin_shards = pin_shards;
        self
    }

    /// Chooses between io_uring and blocking I/O.
    #[must_use]
    pub fn io(mut self, io: IoChoice) -> EngineBuilder {
        self.config.io = io;
        self
    }

    /// Sets the size of each shard's buffer arena, 64 MiB by default.
    ///
    /// With io_uring the whole arena becomes resident once the shard has written half of its size.
    #[must_use]
    pub fn arena_bytes(mut self, arena_bytes: usize) -> EngineBuilder {
        self.config.arena_bytes = arena_bytes;
        self
    }

    /// Sets the limits that apply to each shard.
    #[must_use]
    pub fn limits(mut self, limits: ShardLimits) -> EngineBuilder {
        self.config.limits = limits;
        self
    }

    /// Sets whether disk reads verify payload checksums by default; see
    /// [`EngineConfig::verify_payloads`].
    #[must_use]
    pub fn verify_payloads(mut self, verify_payloads: bool) -> EngineBuilder {
        self.config.verify_payloads = verify_payloads;
        self
    }

    /// Sets whether to accept a disk whose syncs are known not to flush; see
    /// [`EngineConfig::allows_unflushed_syncs`].
    #[must_use]
    pub fn allow_unflushed_syncs(mut self, is_allowed: bool) -> EngineBuilder {
        self.config.allows_unflushed_syncs = is_allowed;
        self
    }

    /// Sets the segment sizes and retention of partitions that [`Engine::open_partition`] creates.
    ///
    /// Existing partitions keep their settings; change those with
    /// [`Engine::open_partition_with`]. A partition that holds state gets no retention limits.
    #[must_use]
    pub fn settings(mut self, settings: PartitionSettings) -> EngineBuilder {
        self.config.settings = settings;
        self
    }

    /// Makes the engine a node of a cluster: it accepts appends only for partitions that the
    /// coordinator has granted through the [`Gate`](super::Gate).
    #[must_use]
    pub fn coordinator(mut self, coordinator: Coordinator) -> EngineBuilder {
        self.config.coordinator = Some(coordinator);
        self
    }

    /// Sets the expected id of the data directory; see [`EngineConfig::storage`].
    #[must_use]
    pub fn storage(mut self, storage: StorageId) -> EngineBuilder {
        self.config.storage = Some(storage);
        self
    }

    /// Seeds the generator of random ids, which makes them repeatable.
    #[must_use]
    pub fn seed(mut self, seed: u64) -> EngineBuilder {
        self.config.seed = Some(seed);
        self
    }

    /// Returns the configuration that has been built so far.
    #[must_use]
    pub fn config(&self) -> &EngineConfig {
        &self.config
    }

    /// Opens the engine; see [`Engine::open`].
    ///
    /// # Errors
    ///
    /// Returns an [`OpenError`] that names the cause and its remedy.
    pub fn open(self) -> Result<Engine, OpenError> {
        Engine::open(self.config)
    }
}
