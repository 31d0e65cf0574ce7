//! Wires the environment and the resources of one shard together for its partitions.
//!
//! Each resource owns its state. The context is generic over the type of a log, so it does not
//! depend on `PartitionLog`.

use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use atomic_waker::AtomicWaker;
use tokio::sync::Semaphore;

use crate::format::{DirectoryMode, Identity};
use crate::id::{JournalId, SegmentId};
use crate::io::AnyDisk;
use crate::io::clock::Clock;
use crate::io::disk::{Disk, DiskError};
use crate::io::runtime::Runtime;
use crate::partition::fencing::admission_clock::AdmissionClock;
use crate::partition::fencing::gate::GateState;
use crate::partition::lifecycle::retention_scheduler::RetentionScheduler;
use crate::partition::store::packs::shared_store::SharedStore;
use crate::partition::store::shard_store::ShardStore;
use crate::partition::write::pipeline::SpareQueues;
use crate::resources::{
    Connections, DESCRIPTOR_RETRY_AFTER, DescriptorWait, FileBudget, Gauge, LogCounters, Members,
    MemoryBudget, ReadQueue, ReadQueueLimits, ResourceWaits, RunQueue, ShardEnvironment,
    ShardLimits, ShardMember, WatchLists,
};
use crate::shared::{FileIo, Reclaim, ShardDirectory};

/// The environment and the resources that the partitions of one shard share. `L` is the type of a
/// partition's log.
pub(crate) struct ShardContext<L> {
    pub(crate) disk: AnyDisk,
    pub(crate) runtime: Rc<dyn Runtime>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) directory: PathBuf,
    pub(crate) identity: Identity,
    pub(crate) gate: Arc<GateState>,
    pub(crate) limits: ShardLimits,
    pub(crate) counters: Arc<LogCounters>,
    pub(crate) admission_clock: AdmissionClock,
    pub(crate) load: ShardLoad,
    pub(crate) read_queue: Rc<ReadQueue>,
    pub(crate) memory: MemoryBudget<L>,
    pub(crate) connections: Connections<L>,
    pub(crate) run_queue: RunQueue<L>,
    pub(crate) store: ShardStore<L>,
    pub(crate) retention: RetentionScheduler<L>,
    pub(crate) waits: ResourceWaits,
    pub(crate) members: Members<L>,
    pub(crate) watched: WatchLists<L>,
    random: RefCell<fastrand::Rng>,
}

/// The requests in flight on a shard. Each kind has its limit in [`ShardLimits`].
#[derive(Debug)]
pub(crate) struct ShardLoad {
    pub(crate) appends: Gauge,
    pub(crate) spare_queues: SpareQueues,
    /// One permit for each read that is served from the disk. Readers queue for them in order.
    pub(crate) disk_reads: Semaphore,
    pub(crate) waiting_readers: Gauge,
}

impl<L: ShardMember> ShardContext<L> {
    #[expect(clippy::too_many_arguments, reason = "each argument is a separate part of the shard")]
    pub(crate) fn new(
        environment: &ShardEnvironment,
        (directory, place): (PathBuf, ShardDirectory),
        identity: Identity,
        gate: Arc<GateState>,
        limits: ShardLimits,
        counters: Arc<LogCounters>,
        waker: Arc<AtomicWaker>,
        seed: u64,
    ) -> Rc<ShardContext<L>> {
        let ShardEnvironment { disk, runtime, clock, .. } = environment;
        let arena = disk.arena().clone();
        // Mix in the time, so that an incarnation with a fixed seed does not generate its
        // predecessor's file names.
        let mut random =
            fastrand::Rng::with_seed(seed ^ clock.wall().0.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let journal = JournalId(random.u64(1..));
        Rc::new_cyclic(|this: &Weak<Self>| ShardContext {
            read_queue: ReadQueue::new(
                ReadQueueLimits::of(&limits, arena.capacity_bytes()),
                clock.clone(),
            ),
            memory: MemoryBudget::new(
                arena,
                runtime.clone(),
                clock.clone(),
                limits,
                counters.clone(),
            ),
            connections: Connections::new(environment, &identity, place.shard_and_count()),
            run_queue: RunQueue::new(waker),
            store: ShardStore::new(disk, runtime.clone(), journal, limits.journal_bytes, {
                let io = FileIo::new(disk, runtime, Some(this.clone()));
                // Another random id, without another draw.
                SharedStore::new(io, place, journal.0.rotate_left(32))
            }),
            retention: RetentionScheduler::default(),
            waits: ResourceWaits::default(),
            members: Members::default(),
            watched: WatchLists::default(),
            load: ShardLoad {
                appends: Gauge::default(),
                spare_queues: SpareQueues::default(),
                disk_reads: Semaphore::new(
                    limits.reads_in_flight_max.clamp(1, Semaphore::MAX_PERMITS),
                ),
                waiting_readers: Gauge::default(),
            },
            admission_clock: AdmissionClock::new(clock.clone()),
            random: RefCell::new(random),
            disk: disk.clone(),
            runtime: runtime.clone(),
            clock: clock.clone(),
            directory,
            identity,
            gate,
            limits,
            counters,
        })
    }

    /// Returns whether the engine runs without a coordinator and grants its own epochs.
    pub(crate) fn is_standalone(&self) -> bool {
        self.identity.mode == DirectoryMode::Standalone
    }

    /// Returns a new segment id of 64 random bits.
    pub(crate) fn new_segment_id(&self) -> SegmentId {
        SegmentId(self.random.borrow_mut().u64(1..))
    }

    /// Records that a small group or frame is in flight. The shard then polls instead of parking,
    /// for as long as such a write usually takes.
    pub(crate) fn note_short_write(&self) {
        self.run_queue.poll_for(self.runtime.awake_turns_max());
    }

    /// Returns whether the shard should poll the ring once more instead of parking.
    pub(crate) fn keeps_polling(&self) -> bool {
        self.run_queue.take_polling_iteration() && self.store.has_short_write()
    }

    /// Records that all partitions are open. From now on they start within `file_budget`.
    pub(crate) fn end_opening(&self, file_budget: Option<FileBudget>) {
        self.waits.end_opening(file_budget);
        self.store.cleaner().start();
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.waits.is_closing()
    }

    /// Returns whether background work may keep waiting for descriptors or disk space.
    pub(crate) fn may_wait(&self) -> bool {
        self.waits.may_wait(self.clock.now().boottime)
    }

    /// Returns whether an error is a file descriptor shortage that should be retried.
    pub(crate) fn is_shortage(&self, error: &DiskError) -> bool {
        error.is_out_of_files() && self.may_wait()
    }

    /// Runs an operation that opens a file, and retries it until a timeout while the process has no
    /// free descriptor. For background work only.
    pub(crate) async fn with_file_descriptor<T>(
        &self,
        operation: impl AsyncFn() -> Result<T, DiskError>,
    ) -> Result<T, DiskError> {
        let mut wait = DescriptorWait::default();
        loop {
            match operation().await {
                Err(error) if error.is_out_of_files() => {
                    if !self.wait_for_descriptors(&error, &mut wait).await {
                        return Err(error);
                    }
                }
                answer => {
                    self.waits.note_progress();
                    return answer;
                }
            }
        }
    }

    /// Closes idle files and waits until descriptors may be available again. Returns `false` once
    /// the operation, or the whole shard, has waited too long.
    pub(crate) async fn wait_for_descriptors(
        &self,
        error: &DiskError,
        wait: &mut DescriptorWait,
    ) -> bool {
        let now = self.clock.now().boottime;
        if !self.waits.retries(wait, now) {
            return false;
        }
        self.waits.warn(error, now);
        self.close_idle_files();
        self.runtime.sleep(DESCRIPTOR_RETRY_AFTER).await;
        true
    }

    /// Closes the files of all partitions that are open only because they may be needed later.
    pub(crate) fn close_idle_files(&self) {
        self.store.shared.close_cached_files();
        self.members.all().iter().for_each(|log| log.close_idle_files());
    }
}

impl<L: ShardMember> Reclaim for ShardContext<L> {
    fn evict_cached(&self) -> bool {
        self.memory.evict_one()
    }

    fn close_cached_files(&self) {
        self.close_idle_files();
    }
}

impl<L> std::fmt::Debug for ShardContext<L> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ShardContext")
            .field("directory", &self.directory)
            .field("limits", &self.limits)
            .finish_non_exhaustive()
    }
}
