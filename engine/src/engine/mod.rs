//! The engine: opened on a data directory, it hands out partitions, the gate, and its shards' threads.
//!
//! The append path, file by file:
//!
//! 1. `engine/partition.rs` puts the request into the shard's mailbox: the one change of thread.
//! 2. `shard/shard.rs` takes it in its turn.
//! 3. `partition/appending.rs` asks the gate and the limits, assigns the offset and copies the batch, once,
//!    into the group being gathered. At the end of the turn
//! 4. `segment/writer.rs` frames the group, and
//! 5. `io/ring/disk.rs` writes it.
//!
//! The completion comes back to `partition/completion.rs`: durable and committed move, the gate is asked again
//! with a fresh clock, acknowledgements go out.
//!
//! The read path: `engine/partition.rs` → mailbox → `shard/shard.rs` → `partition/reading.rs`, which takes
//! batches from `partition/tail_cache.rs` (groups still in memory) or, below that, from `segment/`.

mod append_future;
mod builder;
mod catalog;
mod config;
mod directory;
mod gate;
mod lifecycle;
mod mapped;
mod metrics;
mod open;
mod open_error;
mod partition;
mod promising;
mod reader;
mod replica_lag;
mod replica_port;
mod reservation;
mod serving;
mod shards;
mod shutdown;

use std::any::Any;
use std::future::Future;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

pub use crate::journal::{JournalFault, JournalFaultKind};
pub use crate::shard::{CloseError, CreateError, PartitionOpened};
pub use append_future::Append;
pub use builder::EngineBuilder;
pub use config::{ARENA_BYTES_MIN, Coordinator, EngineConfig, IoChoice, SHARDS_MAX};
pub(crate) use directory::{IDENTITY, LockedFile};
pub use gate::{Gate, GateEvents, GateStatus, Lease};
pub use mapped::MappedSegment;
pub use metrics::{EngineMetrics, PartitionStatus, ShardMetrics};
pub use open::OpenReport;
pub use open_error::OpenError;
pub use partition::Partition;
pub use reader::Reader;
pub use replica_port::{ListenError, ReplicaPort};
pub use reservation::Reservation;
pub use shards::ShardIndex;
pub use shutdown::CloseReport;

use self::catalog::Catalog;
use self::partition::MAILBOX_RETRY_AFTER;
use self::serving::EnvironmentType;
use self::shards::ShardHandle;
use crate::format::Identity;
use crate::id::{Epoch, PartitionId, PartitionName, StorageId};
use crate::io::ShardMain;
use crate::io::clock::Clock;
use crate::io::disk::Disk;
use crate::io::transport::Transport;
use crate::partition::{CopyFault, GateState};
use crate::shard::{PartitionRecord, Request, Sent, ShardCounters, Task};

/// The partition logs of one data directory. `Clone` counts a reference; any thread may use it.
///
/// The engine closes in order when its last handle is dropped, partitions and gates included; only
/// [`close`](Engine::close) can report how that went.
#[derive(Clone, Debug)]
pub struct Engine {
    shared: Arc<OpenEngine>,
}

/// The engine as its handles hold it: it closes when the last of them goes.
///
/// Tasks on the shards hold only what is in `engine`. One of them may go on for as long as a write takes: with the last handle in its
/// hands, whoever dropped his before would find the directory still locked.
#[derive(Debug)]
pub(crate) struct OpenEngine {
    engine: Arc<EngineShared>,
    running: Mutex<Running>,
    closing: tokio::sync::Mutex<shutdown::Closing>,
}

impl std::ops::Deref for OpenEngine {
    type Target = EngineShared;

    fn deref(&self) -> &EngineShared {
        &self.engine
    }
}

/// What handles and tasks share.
pub(crate) struct EngineShared {
    pub(crate) config: EngineConfig,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) gate: Arc<GateState>,
    identity: Identity,
    report: OpenReport,
    shards: Vec<ShardHandle>,
    environment: EnvironmentType,
    counters: Vec<Arc<ShardCounters>>,
    catalog: RwLock<Catalog>,
    random: Mutex<fastrand::Rng>,
}

/// What ends with the engine.
#[derive(Debug, Default)]
struct Running {
    threads: Vec<std::thread::JoinHandle<()>>,
}

/// Why a task was not started.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SpawnError {
    /// There is no such shard.
    #[error("there is no shard {shard}; the engine has {shards}")]
    NoSuchShard {
        /// Which.
        shard: ShardIndex,
        /// How many there are.
        shards: usize,
    },
    /// The mailbox is full.
    #[error("the shard is at a limit; try again in {retry_after:?}")]
    Busy {
        /// How long to wait before the next attempt.
        retry_after: std::time::Duration,
    },
    /// The engine is closed, or its shard has ended.
    #[error("the engine is closed")]
    Closed,
    /// The shards run on another disk or transport than the task was made for.
    #[error("the shards run on another disk or transport; name their types with spawn_main_as")]
    OtherEnvironment,
}

impl Engine {
    /// Collects settings for an engine on `data_directory`.
    #[must_use]
    pub fn builder(data_directory: impl Into<PathBuf>) -> EngineBuilder {
        EngineBuilder::new(data_directory.into())
    }

    /// Returns an open partition by id.
    #[must_use]
    pub fn partition(&self, id: &PartitionId) -> Option<Partition> {
        let record = self.shared.catalog(|catalog| catalog.get(id).cloned())?;
        Some(self.handle(record))
    }

    /// Returns an open partition by name. Under a coordinator several may have one, if a stream was deleted and created
    /// again: then the one that came last, or after a restart the one with the highest promise. A
    /// standalone engine returns none of several ([`CreateError::NameAmbiguous`]).
    #[must_use]
    pub fn find(&self, name: &PartitionName) -> Option<Partition> {
        let record = self.shared.catalog(|catalog| catalog.find(name).ok().flatten().cloned())?;
        Some(self.handle(record))
    }

    /// Lists the open partitions, in the order of their ids.
    #[must_use]
    pub fn partitions(&self) -> Vec<PartitionStatus> {
        let shards = self.shared.shards.len();
        self.shared.catalog(|catalog| {
            let status = |record: &Arc<PartitionRecord>| PartitionStatus::of(record, shards);
            catalog.records().map(status).collect()
        })
    }

    /// Lists the partitions of a stream that this node owns, with their epochs: far cheaper than
    /// [`partitions`](Self::partitions), for clients that look for owners while thousands change.
    #[must_use]
    pub fn owned(&self, stream: &str) -> Vec<(PartitionId, Epoch)> {
        let owned = |record: &Arc<PartitionRecord>| {
            let epoch = record.status.owned()?;
            (record.name.stream.as_str() == stream).then_some((record.id, epoch))
        };
        self.shared.catalog(|catalog| catalog.records().filter_map(owned).collect())
    }

    /// Lists the copies of a cluster node that were here and whose files are gone. They promise, follow and answer nothing:
    /// an empty copy in their place would vote as one that never had a record. Bring their directories back and open the
    /// engine again, or have the other replicas do without them ([`Gate::remove_copy`]).
    #[must_use]
    pub fn missing_copies(&self) -> Vec<PartitionId> {
        self.shared.catalog(|catalog| catalog.missing().iter().copied().collect())
    }

    /// Lists the copies that take no part in their partition, those included that were set aside at open or are missed.
    #[must_use]
    pub fn failed_copies(&self) -> Vec<(PartitionId, CopyFault)> {
        self.shared.catalog(|catalog| catalog.failed())
    }

    /// The gate, for a coordinator.
    #[must_use]
    pub fn gate(&self) -> Gate {
        Gate { engine: self.shared.clone() }
    }

    /// The clocks every shard reads.
    #[must_use]
    pub fn clock(&self) -> Arc<dyn Clock> {
        self.shared.clock.clone()
    }

    /// The id of this data directory: a replica is a member of a set under it, and never under another.
    #[must_use]
    pub fn storage(&self) -> StorageId {
        self.shared.identity.storage
    }

    /// The settings the engine was opened with.
    #[must_use]
    pub fn config(&self) -> &EngineConfig {
        &self.shared.config
    }

    /// What was found and done at open.
    #[must_use]
    pub fn report(&self) -> &OpenReport {
        &self.shared.report
    }

    /// Counters of every shard.
    #[must_use]
    pub fn metrics(&self) -> EngineMetrics {
        EngineMetrics::of(&self.shared.counters)
    }

    /// How many shards there are.
    #[must_use]
    pub fn shards(&self) -> usize {
        self.shared.shards.len()
    }

    /// Runs a task on a shard's thread. Calls it makes to partitions of that shard need no hop.
    ///
    /// The task must park to let others run: on a shard nothing is preempted. It is dropped when the engine closes. Its panic
    /// ends nothing but itself. A handle that the task holds keeps the engine open and its
    /// directory locked, so call [`close`](Self::close) to end such an engine. Threads that the
    /// task starts inherit the shard's core.
    ///
    /// On the ring it may use sockets and files of tokio-uring: what they have in flight is cancelled when the engine closes,
    /// before their buffers go. Tasks that it starts by `tokio_uring::spawn` itself are dropped after that, and should end
    /// when an operation fails.
    ///
    /// # Errors
    ///
    /// [`SpawnError`]: the task was not started.
    pub fn spawn_on<F, T>(&self, shard: ShardIndex, task: F) -> Result<(), SpawnError>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Future<Output = ()> + 'static,
    {
        // Called by the task itself: its panic is the caller's, too.
        self.spawn(shard, Box::new(move |_environment: &dyn Any| Box::pin(async { task().await })))
    }

    /// Runs `main` on a shard's thread with the shard's own disk, transport and runtime: how a server is put
    /// where its partitions live, whichever kind of I/O the engine has. As with [`spawn_on`](Self::spawn_on),
    /// it is dropped when the engine closes.
    ///
    /// # Errors
    ///
    /// [`SpawnError`]: it was not started. [`SpawnError::OtherEnvironment`]: the engine was opened
    /// on a disk or transport of the caller's own; use [`spawn_main_as`](Self::spawn_main_as).
    pub fn spawn_main<M>(&self, shard: ShardIndex, main: M) -> Result<(), SpawnError>
    where
        M: ShardMain + Send + 'static,
    {
        let task = self.shared.environment.built_in().ok_or(SpawnError::OtherEnvironment)?;
        self.spawn(shard, task(main))
    }

    /// As [`spawn_main`](Self::spawn_main), for an engine that was [opened on](Self::open_on) a
    /// disk `D` and a transport `T` of any type.
    ///
    /// # Errors
    ///
    /// [`SpawnError`]: it was not started. [`SpawnError::OtherEnvironment`]: `D` and `T` are not
    /// the engine's.
    pub fn spawn_main_as<D: Disk, T: Transport>(
        &self,
        shard: ShardIndex,
        main: impl ShardMain + Send + 'static,
    ) -> Result<(), SpawnError> {
        let task = self.shared.environment.exactly::<_, D, T>();
        self.spawn(shard, task.ok_or(SpawnError::OtherEnvironment)?(main))
    }

    fn spawn(&self, shard: ShardIndex, task: Task) -> Result<(), SpawnError> {
        let shards = self.shared.shards.len();
        let handle =
            self.shared.shards.get(shard.0).ok_or(SpawnError::NoSuchShard { shard, shards })?;
        match handle.send(Request::Spawn(task)) {
            // A mailbox that has ended takes a task by dropping it.
            Sent::Taken if handle.mailbox.is_ended() => Err(SpawnError::Closed),
            Sent::Taken => Ok(()),
            Sent::Full => Err(SpawnError::Busy { retry_after: MAILBOX_RETRY_AFTER }),
        }
    }

    fn handle(&self, record: Arc<PartitionRecord>) -> Partition {
        let shard = self.shared.shard_of(&record.id).clone();
        Partition { record, shard, engine: self.shared.clone() }
    }
}

impl EngineShared {
    /// Finds an open partition and its shard.
    pub(crate) fn locate(&self, id: &PartitionId) -> Option<(Arc<PartitionRecord>, ShardHandle)> {
        let record = self.catalog(|catalog| catalog.get(id).cloned())?;
        Some((record, self.shard_of(id).clone()))
    }

    fn shard_of(&self, id: &PartitionId) -> &ShardHandle {
        &self.shards[crate::shard::shard_of(id, self.shards.len())]
    }

    fn catalog<T>(&self, look: impl FnOnce(&Catalog) -> T) -> T {
        look(&self.catalog.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn catalog_mut<T>(&self, change: impl FnOnce(&mut Catalog) -> T) -> T {
        change(&mut self.catalog.write().unwrap_or_else(PoisonError::into_inner))
    }

    fn random_u128(&self) -> u128 {
        self.random.lock().unwrap_or_else(PoisonError::into_inner).u128(..)
    }
}

impl std::fmt::Debug for EngineShared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Engine")
            .field("data_directory", &self.config.data_directory)
            .field("shards", &self.shards.len())
            .finish_non_exhaustive()
    }
}
