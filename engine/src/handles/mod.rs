//! The engine and its handles: partitions, readers and the gate. This layer opens the data
//! directory, starts the shard threads, and turns calls into requests to a shard.
//!
//! A handle (`partition.rs`) puts its request into the shard's mailbox, which is the only change of
//! thread. The shard (`crate::shard`) passes it to the partition's log (`crate::partition`).
//! `docs/ARCHITECTURE.md` follows an append and a read from there to the disk.

mod append_future;
mod append_queue;
mod appender;
mod builder;
mod catalog;
mod config;
mod directory;
mod feed_handle;
mod gate;
mod lifecycle;
mod lookup;
mod mapped;
mod metrics;
mod open;
mod open_error;
mod ownership;
mod partition;
mod producers;
mod promise_fanout;
mod reader;
mod record_stream;
mod registry;
mod replica_lag;
mod replica_port;
mod reservation;
mod restoring;
mod retention_gate;
mod shard_task;
mod shards;
mod shutdown;
mod state_claims;
mod streams;
mod subscription;
mod ticket;
mod timestamp_search;
mod tombstone_check;

use std::any::Any;
use std::future::Future;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use palisade_engine_format::id::{Epoch, PartitionId, PartitionName, StorageId};
use palisade_engine_format::usage::{Purpose, Usage};
use palisade_engine_format::{DirectoryMode, Identity};
use palisade_engine_io::ShardMain;
use palisade_engine_io::clock::Clock;
use palisade_engine_io::disk::Disk;
use palisade_engine_io::transport::Transport;
use palisade_engine_protocol::{AppendTerms, Sequences};
use palisade_engine_store::{CompactionError, OpaqueFormat};

use self::catalog::Catalog;
use self::shard_task::EnvironmentType;
use self::shards::ShardHandle;
use crate::partition::{GateState, Isolation, ReplicaFault};
use crate::shard::{PartitionRecord, Request, ShardCounters, Task};

pub use crate::shard::{CloseError, CreateError, PartitionOpened};
pub use append_future::Append;
pub use append_queue::{AppendMany, AppendQueue};
pub use appender::Appender;
pub use builder::EngineBuilder;
pub use config::{ARENA_BYTES_MIN, Coordinator, EngineConfig, IoChoice, SHARDS_MAX};
pub use directory::LockedFile;
pub use feed_handle::Delivery;
pub use gate::{Gate, GateEvents, GateStatus, Lease};
pub use mapped::MappedSegment;
pub use metrics::{EngineMetrics, PartitionCounts, PartitionStatus, ShardMetrics};
pub(crate) use open::LocalShardTask;
pub use open::OpenReport;
pub use open_error::OpenError;
pub use ownership::{OwnershipEvent, OwnershipEvents};
pub use partition::Partition;
pub use producers::ProducerStatus;
pub use reader::Reader;
pub use record_stream::{Offsets, RecordStream};
pub use replica_port::{ListenError, ReplicaPort};
pub use reservation::Reservation;
pub use restoring::Restoring;
pub use retention_gate::RetentionGate;
pub use shards::ShardIndex;
pub use shutdown::CloseReport;
pub use subscription::Subscription;
pub use ticket::Ticket;

/// An open data directory with its partitions and shard threads.
///
/// An `Engine` is cheap to clone and can be used from any thread. It closes gracefully when its
/// last handle is dropped, counting those of its partitions, its state and its [`Gate`]. Call
/// [`close`](Engine::close) to learn whether that succeeded.
///
/// # Examples
///
/// Records survive a restart:
///
/// ```
/// # use palisade_engine::*;
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let directory = tempfile::tempdir_in(".")?;
/// let builder = Engine::builder(directory.path());
/// let name = "orders/0".parse()?;
///
/// let engine = builder.clone().open()?;
/// let orders = engine.open_partition(&name).await?;
/// orders.append(RecordBatch::single(b"tea")?, AppendOptions::default()).await?;
/// engine.close().await?;
///
/// let engine = builder.open()?;
/// let orders = engine.open_partition(&name).await?;
/// assert_eq!(orders.watermarks().committed, Offset(1));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Engine {
    shared: Arc<OpenEngine>,
}

/// The state that handles hold. The engine closes when the last handle drops it.
///
/// The engine's own tasks on the shards hold only `engine`, or a [detached](Self::detached) value.
/// If such a task held the last handle, the directory would still be locked after the caller had
/// dropped all of its own.
#[derive(Debug)]
pub(crate) struct OpenEngine {
    engine: Arc<EngineShared>,
    running: Mutex<Running>,
    closing: tokio::sync::Mutex<shutdown::Closing>,
    is_detached: bool,
}

impl OpenEngine {
    /// Returns a value for handles that do not keep the engine open.
    fn detached(&self) -> Arc<OpenEngine> {
        Arc::new(OpenEngine {
            engine: self.engine.clone(),
            running: Mutex::default(),
            closing: tokio::sync::Mutex::default(),
            is_detached: true,
        })
    }
}

impl std::ops::Deref for OpenEngine {
    type Target = EngineShared;

    fn deref(&self) -> &EngineShared {
        &self.engine
    }
}

/// The state that handles and the engine's own tasks share.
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
    state_claims: state_claims::StateClaims,
    components: registry::Registry,
}

/// The threads to join when the engine closes.
#[derive(Debug, Default)]
struct Running {
    threads: Vec<std::thread::JoinHandle<()>>,
    close_local: Option<CloseLocal>,
}

/// Asks a local engine to close, with the given call, and runs its shard to the end.
pub(crate) type CloseLocal = fn(&dyn Fn());

/// Returns the shard that runs a partition in an engine with `shards` shards. A client can use it
/// to choose its connection.
///
/// # Panics
///
/// If `shards` is 0.
#[must_use]
pub fn shard_of(id: &PartitionId, shards: usize) -> ShardIndex {
    ShardIndex(crate::shard::shard_of(id, shards))
}

/// An error from starting a task on a shard.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SpawnError {
    /// There is no such shard.
    #[error("there is no shard {shard}; the engine has {shards}")]
    NoSuchShard {
        /// The requested shard.
        shard: ShardIndex,
        /// The number of shards.
        shards: usize,
    },
    /// The engine is closed, or its shard has ended.
    #[error("the engine is closed")]
    Closed,
    /// The shards use a different disk or transport type than the call expects.
    #[error("the shards use another disk or transport type; pass it to spawn_main_as")]
    OtherEnvironment,
}

impl Engine {
    /// Returns the engine's component of a type, which the first call creates.
    pub(crate) fn component<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        self.shared.components.get()
    }

    /// Returns a handle that does not keep the engine open, for the engine's own components.
    pub(crate) fn detached(&self) -> Engine {
        Engine { shared: self.shared.detached() }
    }

    pub(crate) fn is_standalone(&self) -> bool {
        self.shared.identity.mode == DirectoryMode::Standalone
    }

    /// Returns the partitions that hold one kind of state, ordered by id.
    pub(crate) fn partitions_for(&self, purpose: Purpose) -> Vec<Partition> {
        let holds = |record: &&Arc<PartitionRecord>| record.status.usage() == Usage::State(purpose);
        let records: Vec<_> =
            self.shared.catalog(|catalog| catalog.records().filter(holds).cloned().collect());
        records.into_iter().map(|record| self.handle(record)).collect()
    }

    /// Returns a builder for an engine on `data_directory`, with the default configuration.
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

    /// Returns an open partition by name.
    ///
    /// Under a coordinator, several partitions can have one name if a stream was deleted and
    /// created again. The newest one is returned, or after a restart the one with the highest
    /// promise. A standalone engine returns `None` for an ambiguous name; see
    /// [`CreateError::NameAmbiguous`].
    #[must_use]
    pub fn find(&self, name: &PartitionName) -> Option<Partition> {
        let record = self.shared.catalog(|catalog| {
            catalog
                .find(name)
                .ok()
                .flatten()
                .filter(|_| !catalog.is_restoring(&name.stream))
                .cloned()
        })?;
        Some(self.handle(record))
    }

    /// Returns the status of each open partition, ordered by id.
    #[must_use]
    pub fn partitions(&self) -> Vec<PartitionStatus> {
        let shards = self.shared.shards.len();
        self.shared.catalog(|catalog| {
            let status = |record: &Arc<PartitionRecord>| PartitionStatus::of(record, shards);
            catalog.records().map(status).collect()
        })
    }

    /// Sums [`partitions`](Self::partitions) up without listing them. `select` must not call the
    /// engine.
    #[doc(hidden)]
    pub fn count_partitions(&self, select: impl Fn(PartitionId) -> bool) -> PartitionCounts {
        let mut counts = PartitionCounts::default();
        self.shared.catalog(|catalog| {
            catalog.records().for_each(|record| counts.add(record, select(record.id)));
        });
        counts
    }

    /// Lists the partitions of a stream that this node owns, with their epochs.
    ///
    /// This is much cheaper than [`partitions`](Self::partitions), which matters when clients look
    /// for owners while thousands of partitions fail over.
    #[must_use]
    pub fn owned(&self, stream: &str) -> Vec<(PartitionId, Epoch)> {
        let owned = |record: &Arc<PartitionRecord>| {
            let epoch = record.status.owned()?;
            (record.name.stream.as_str() == stream).then_some((record.id, epoch))
        };
        self.shared.catalog(|catalog| catalog.records().filter_map(owned).collect())
    }

    /// Lists the replicas that this cluster node had but whose files are gone.
    ///
    /// A missing replica does not promise, replicate or serve reads, because an empty replica in
    /// its place would vote as if it had never held a record. Restore its directory and reopen the
    /// engine, or remove it from the replica set and call [`Gate::remove_copy`].
    #[must_use]
    pub fn missing_copies(&self) -> Vec<PartitionId> {
        self.shared.catalog(|catalog| catalog.missing().iter().copied().collect())
    }

    /// Lists the offline replicas with their faults, including those that are missing or could not
    /// be opened.
    #[must_use]
    pub fn failed_copies(&self) -> Vec<(PartitionId, ReplicaFault)> {
        self.shared.catalog(|catalog| {
            catalog
                .failed(self.shared.gate.has_had_fault.load(std::sync::atomic::Ordering::Acquire))
        })
    }

    /// Tells [compaction](crate::compaction) how to read opaque batches. Call it after each open,
    /// on every node.
    pub fn set_opaque_format(&self, format: Arc<dyn OpaqueFormat>) {
        let mut shared = self.shared.gate.compactions.lock();
        shared.opaque_format = Some(format);
        shared.failures.retain(|_, it| !matches!(it.0, CompactionError::NoOpaqueFormat { .. }));
    }

    /// Lists the partitions whose last compaction pass has failed. It never waits for a shard.
    #[must_use]
    pub fn compaction_errors(&self) -> Vec<(PartitionId, CompactionError)> {
        let shared = self.shared.gate.compactions.lock();
        shared.failures.iter().map(|(id, (error, _))| (*id, error.clone())).collect()
    }

    /// Returns the gate, through which a coordinator controls ownership.
    #[must_use]
    pub fn gate(&self) -> Gate {
        Gate { engine: self.shared.clone() }
    }

    /// Returns the clock that all shards read.
    #[must_use]
    pub fn clock(&self) -> Arc<dyn Clock> {
        self.shared.clock.clone()
    }

    /// Returns the id of this data directory. Replica sets name each member by node id and storage
    /// id.
    #[must_use]
    pub fn storage(&self) -> StorageId {
        self.shared.identity.storage
    }

    /// Returns the configuration that the engine was opened with.
    #[must_use]
    pub fn config(&self) -> &EngineConfig {
        &self.shared.config
    }

    /// Returns the report of what the engine found and recovered when it opened.
    #[must_use]
    pub fn report(&self) -> &OpenReport {
        &self.shared.report
    }

    /// Returns a snapshot of the metrics of all shards.
    #[must_use]
    pub fn metrics(&self) -> EngineMetrics {
        EngineMetrics::of(&self.shared.counters)
    }

    /// Sets when the shards poll for a small write instead of sleeping, which saves a wake-up and
    /// costs CPU time. They poll if the write began less than `gap_max` after the last one ended,
    /// unless another process keeps their core busy. The default is 250 µs; zero turns polling off.
    pub fn set_polling(&self, gap_max: std::time::Duration) {
        self.shared.shards.iter().for_each(|shard| shard.mailbox.set_polling_gap(gap_max));
    }

    /// Returns the number of shards.
    #[must_use]
    pub fn shards(&self) -> usize {
        self.shared.shards.len()
    }

    /// Runs a task on a shard's thread. Its calls to that shard's partitions bypass the mailbox.
    ///
    /// Nothing on a shard is preempted, so the task must yield and must not block. It is dropped
    /// when the engine closes, and a panic ends only the task. A handle that the task holds keeps
    /// the engine open and its directory locked, so call [`close`](Self::close) to end such an
    /// engine. Threads that the task starts inherit the shard's core.
    ///
    /// With io_uring, the task may use tokio-uring's sockets and files. When the engine closes,
    /// their operations in flight are cancelled before their buffers are freed. Tasks started with
    /// `tokio_uring::spawn` are dropped after that, and should end when an operation fails.
    ///
    /// # Errors
    ///
    /// After any [`SpawnError`] the task has not been started.
    ///
    /// # Examples
    ///
    /// ```
    /// # use palisade_engine::*;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let directory = tempfile::tempdir_in(".")?;
    /// # let engine = Engine::open(directory.path())?;
    /// # let orders = engine.open_partition(&"orders/0".parse()?).await?;
    /// let (sender, receiver) = tokio::sync::oneshot::channel();
    /// let batch = RecordBatch::single(b"tea")?;
    ///
    /// engine.spawn_on(orders.shard(), move || async move {
    ///     let _ = sender.send(orders.append(batch, AppendOptions::default()).await);
    /// })?;
    ///
    /// assert_eq!(receiver.await??.base_offset, Offset(0));
    /// # engine.close().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn spawn_on<F, T>(&self, shard: ShardIndex, task: F) -> Result<(), SpawnError>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Future<Output = ()> + 'static,
    {
        // Call the closure inside the future, so that a panic in it also ends only this task.
        self.spawn(shard, Box::new(move |_environment: &dyn Any| Box::pin(async { task().await })))
    }

    /// Runs `main` on a shard's thread with the shard's own disk, transport and runtime.
    ///
    /// Use this to run a server next to its partitions with either kind of I/O. As with
    /// [`spawn_on`](Self::spawn_on), the task is dropped when the engine closes.
    ///
    /// # Errors
    ///
    /// After any [`SpawnError`] the task has not been started. [`SpawnError::OtherEnvironment`]
    /// means that the engine runs on a custom disk or transport; use
    /// [`spawn_main_as`](Self::spawn_main_as).
    pub fn spawn_main<M>(&self, shard: ShardIndex, main: M) -> Result<(), SpawnError>
    where
        M: ShardMain + Send + 'static,
    {
        let task = self.shared.environment.built_in().ok_or(SpawnError::OtherEnvironment)?;
        self.spawn(shard, task(main))
    }

    /// Like [`spawn_main`](Self::spawn_main), for an engine that was [opened on](Self::open_on) a
    /// custom disk `D` and transport `T`.
    ///
    /// # Errors
    ///
    /// After any [`SpawnError`] the task has not been started. [`SpawnError::OtherEnvironment`]
    /// means that `D` and `T` are not the engine's types.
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
        handle.send(Request::Spawn(task));
        // A closed mailbox accepts a task and drops it.
        if handle.mailbox.is_ended() { Err(SpawnError::Closed) } else { Ok(()) }
    }

    fn handle(&self, record: Arc<PartitionRecord>) -> Partition {
        let shard = self.shared.shard_of(&record.id).clone();
        Partition {
            slot: record.slot,
            record,
            shard,
            engine: self.shared.clone(),
            sequences: Sequences::default(),
            append_time_max: AppendTerms::NOW,
            bound_epoch: Epoch::NONE,
            transaction: None,
            may_change_state: false,
            isolation: Isolation::default(),
        }
    }

    /// Returns whether the partition is known not to exist, and so has no records.
    pub(crate) fn lacks(&self, id: &PartitionId) -> bool {
        self.shared.catalog(|catalog| catalog.lacks(id))
    }

    /// Returns the partitions that have committed records above their stable offset.
    #[must_use]
    pub fn held_back_partitions(&self) -> Vec<Partition> {
        let is_held_back = |record: &&Arc<PartitionRecord>| {
            let status = &record.status;
            // The committed end is read first, so that its growth cannot count.
            status.has_transactions() && status.watermarks.load().committed > status.stable()
        };
        let records: Vec<_> =
            self.shared.catalog(|it| it.records().filter(is_held_back).cloned().collect());
        records.into_iter().map(|record| self.handle(record)).collect()
    }

    pub(crate) fn holds(&self, partition: &Partition) -> bool {
        Arc::ptr_eq(&self.shared.engine, &partition.engine.engine)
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

/// Creates an empty directory on the build's file system, so that it is on a real disk and not on
/// `tmpfs`.
#[cfg(test)]
fn scratch_directory() -> tempfile::TempDir {
    let target = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/tmp");
    std::fs::create_dir_all(&target).expect("the target directory is writable");
    tempfile::tempdir_in(target).expect("the target directory is writable")
}
