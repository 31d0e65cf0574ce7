//! The storage of one shard: its environment, and what its partitions share.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use atomic_waker::AtomicWaker;
use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{BLOCK_BYTES, JournalId, SegmentId};
use palisade_engine_format::rules::Rules;
use palisade_engine_io::AnyDisk;
use palisade_engine_io::arena::Extent;
use palisade_engine_io::clock::Clock;
use palisade_engine_io::disk::{Disk, DiskError};
use palisade_engine_io::runtime::Runtime;
use tokio::sync::Mutex;

use crate::counters::LogCounters;
use crate::files::budget::FileBudget;
use crate::files::cleaner::FileCleaner;
use crate::files::file_io::{FileIo, Reclaim};
use crate::files::layout::ShardDirectory;
use crate::files::parent_syncs::ParentSyncs;
use crate::files::resource_wait::{DESCRIPTOR_RETRY_AFTER, DescriptorWait, ResourceWaits};
use crate::files::shared_sync::SharedSyncs;
use crate::gauge::Gauge;
use crate::import::promise_batches::FoundPromises;
use crate::journal::queue::JournalQueue;
use crate::journal::write_back_queue::WriteBack;
use crate::journal::writer::JournalWriter;
use crate::journal::{Journal, Replay};
use crate::limits::ShardLimits;
use crate::log::StoredLog;
use crate::memory::budget::MemoryBudget;
use crate::memory::members::{Members, ShardMember};
use crate::pack::shared_store::SharedStore;
use crate::read::read_queue::{ReadQueue, ReadQueueLimits};
use crate::segment::Sharing;
use crate::segment_set::allocator::SegmentAllocator;
use crate::signal::Signal;
use crate::write::polling::Polling;
use crate::write::run_queue::RunQueue;
use crate::write::task_pool::TaskPool;
use crate::write::work::WriteWork;

/// The fraction (1/n) of the arena that journal frames may use.
const JOURNAL_MEMORY_SHARE: usize = 4;

/// What a [`Store`] is built from.
pub struct StoreSetup {
    pub disk: AnyDisk,
    pub runtime: Rc<dyn Runtime>,
    pub clock: Arc<dyn Clock>,
    /// The data directory.
    pub directory: PathBuf,
    pub shard: ShardDirectory,
    /// The logs have no other replicas and no coordinator.
    pub is_standalone: bool,
    pub rules: Rules,
    pub limits: ShardLimits,
    pub counters: Arc<LogCounters>,
    /// Woken when the store needs another [iteration](Store::end_iteration).
    pub waker: Arc<AtomicWaker>,
    pub seed: u64,
}

/// The storage of one shard.
pub struct Store {
    pub disk: AnyDisk,
    pub(crate) runtime: Rc<dyn Runtime>,
    pub(crate) clock: Arc<dyn Clock>,
    pub directory: PathBuf,
    is_standalone: bool,
    pub(crate) rules: Rules,
    pub(crate) limits: ShardLimits,
    pub(crate) counters: Arc<LogCounters>,
    pub(crate) read_queue: Rc<ReadQueue>,
    pub memory: MemoryBudget<StoredLog>,
    pub run_queue: RunQueue<StoredLog>,
    pub polling: Polling,
    pub(crate) waits: ResourceWaits,
    pub(crate) members: Members<StoredLog>,
    random: RefCell<fastrand::Rng>,
    pub(crate) journal: JournalWriter,
    pub(crate) journal_queue: JournalQueue<StoredLog>,
    pub(crate) write_back: WriteBack,
    pub(crate) tasks: TaskPool<WriteWork>,
    /// Notified when the creation of the journal ends.
    pub(crate) journal_created: Signal,
    /// Notified when the write of a frame ends.
    pub(crate) frame_completed: Signal,
    pub(crate) shared: SharedStore,
    pub(crate) found_promises: FoundPromises,
    pub(crate) syncs: SharedSyncs,
    /// The fsyncs of the directories above those of the partitions.
    pub(crate) parent_syncs: ParentSyncs,
    pub(crate) cleaner: Rc<FileCleaner>,
    pub(crate) allocator: SegmentAllocator,
    /// Small groups that are being written to segments.
    pub(crate) small_writes: Gauge,
    /// Segments whose index is being rebuilt.
    pub(crate) index_rebuilds: Gauge,
    /// Partitions that have accepted appends since the shard opened.
    pub(crate) started: Gauge,
    /// The trims, truncations and deletions since the shard opened.
    pub(crate) drops: Cell<u64>,
    /// Held by a recovery scan that is short of memory, so that such scans run one at a time.
    pub(crate) large_scan: Mutex<()>,
    /// Held by a compaction pass, so that the shard has only one key map.
    pub(crate) compacting: Mutex<()>,
    /// The journals of earlier incarnations, while partitions are recovered from them.
    pub(crate) replays: Mutex<BTreeMap<JournalId, Rc<Replay>>>,
    /// A recovered partition found no disk space for its checkpoint.
    has_unsaved_recovery: Cell<bool>,
}

impl Store {
    pub fn new(setup: StoreSetup) -> Rc<Store> {
        let StoreSetup { disk, runtime, clock, limits, counters, seed, .. } = setup;
        let arena = disk.arena().clone();
        // Mix in the time, so that an incarnation with a fixed seed does not generate its
        // predecessor's file names.
        let mut random =
            fastrand::Rng::with_seed(seed ^ clock.wall().0.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let journal = JournalId(random.u64(1..));
        let journal_bytes = limits.journal_bytes;
        // Another random id, without another draw.
        let table = journal.0.rotate_left(32);
        let memory_bytes = arena.capacity_bytes() / JOURNAL_MEMORY_SHARE;
        let read_limits = ReadQueueLimits::of(&limits, arena.capacity_bytes());
        Rc::new_cyclic(|this: &Weak<Store>| Store {
            directory: setup.directory,
            is_standalone: setup.is_standalone,
            rules: setup.rules,
            read_queue: ReadQueue::new(read_limits, clock.clone()),
            memory: MemoryBudget::new(arena, clock.clone(), limits, counters.clone()),
            run_queue: RunQueue::new(setup.waker),
            polling: Polling::default(),
            waits: ResourceWaits::default(),
            members: Members::default(),
            random: RefCell::new(random),
            journal: JournalWriter::new(Journal::new(journal, journal_bytes, memory_bytes)),
            journal_queue: JournalQueue::default(),
            write_back: WriteBack::default(),
            tasks: TaskPool::default(),
            journal_created: Signal::default(),
            frame_completed: Signal::default(),
            shared: SharedStore::new(
                FileIo::new(&disk, &runtime, Some(this.clone())),
                setup.shard,
                table,
            ),
            found_promises: FoundPromises::default(),
            syncs: SharedSyncs::new(disk.clone()),
            parent_syncs: ParentSyncs::default(),
            cleaner: FileCleaner::new(disk.clone(), runtime.clone()),
            allocator: SegmentAllocator::default(),
            small_writes: Gauge::default(),
            index_rebuilds: Gauge::default(),
            started: Gauge::default(),
            drops: Cell::new(0),
            large_scan: Mutex::default(),
            compacting: Mutex::default(),
            replays: Mutex::default(),
            has_unsaved_recovery: Cell::new(false),
            disk,
            runtime,
            clock,
            limits,
            counters,
        })
    }

    pub(crate) fn is_standalone(&self) -> bool {
        self.is_standalone
    }

    /// Begins an iteration of the shard's loop.
    pub fn begin_iteration(&self) {
        self.run_queue.end_linger(StoredLog::schedule_submit);
    }

    /// Ends an iteration of the shard's loop: submits the writes of all its appends together.
    pub fn end_iteration(self: &Rc<Self>) {
        while let Some(log) = self.run_queue.pop() {
            log.submit();
        }
        self.pump_journal();
    }

    /// Runs iterations in place of the shard's loop, which has ended when the logs close.
    pub async fn run_alone(self: &Rc<Self>) -> Infallible {
        loop {
            self.begin_iteration();
            self.end_iteration();
            self.runtime.turn().await;
            self.run_queue.wait_for_work().await;
        }
    }

    /// Ends the background work, and limits the waits for disk space and descriptors.
    pub fn begin_closing(&self) {
        self.waits.begin_closing(self.clock.now().boottime);
    }

    /// Closes the shared files, after all logs. The journal stays unless all of them `are_clean`.
    pub fn close(&self, are_clean: bool) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            self.shared.close().await;
            self.release_recycled_packs().await;
            self.cleaner.finished().await;
            if are_clean {
                self.remove_journal().await;
            } else if self.counters.stopped.get() > 0 {
                // The background task that records the failure may not have run yet.
                self.note_failure().await;
            }
        })
    }

    /// Returns a new segment id of 64 random bits.
    pub(crate) fn new_segment_id(&self) -> SegmentId {
        SegmentId(self.random.borrow_mut().u64(1..))
    }

    pub(crate) fn new_hash_key(&self) -> [u8; 16] {
        self.random.borrow_mut().u128(..).to_le_bytes()
    }

    /// Records that a small group or frame is in flight. The shard may then poll instead of
    /// parking, for as long as such a write usually takes.
    pub(crate) fn note_short_write(&self, now: Duration) {
        self.polling.note_submitted(now, self.runtime.awake_turns_max());
    }

    /// Records that a group or frame of `bytes` has become durable.
    pub(crate) fn note_written(&self, bytes: usize, submitted: Duration, now: Duration) {
        self.read_queue.note_written(bytes, now.saturating_sub(submitted));
        self.polling.note_completed(now);
        self.memory.note_reclaimable();
    }

    /// Returns whether the shard should poll the ring once more instead of parking.
    pub fn keeps_polling(&self, gap_max: Duration) -> bool {
        self.polling.take_iteration(gap_max) && self.has_short_write()
    }

    /// Records that all partitions are open. From now on they start within `file_budget`.
    pub fn end_opening(&self, file_budget: Option<FileBudget>) {
        self.waits.end_opening(file_budget);
        self.cleaner.start();
    }

    pub fn is_closing(&self) -> bool {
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
    pub async fn with_file_descriptor<T>(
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
        self.shared.close_cached_files();
        self.members.all().iter().for_each(|log| log.close_idle_files());
    }

    /// Throttles to the catch-up rate while the shard has appends, to leave them the device and the
    /// network.
    pub async fn throttle_catch_up(&self, sent_bytes: usize) {
        if sent_bytes > 0 && self.read_queue.has_recent_appends() {
            let rate = self.limits.catch_up_bytes_per_second.max(1) as u64;
            let microseconds = sent_bytes as u64 * 1_000_000 / rate;
            self.runtime.sleep(Duration::from_micros(microseconds)).await;
        }
    }

    pub(crate) fn note_drop(&self) {
        self.drops.set(self.drops.get() + 1);
    }

    /// Returns whether a write is in flight that is short enough to poll for.
    pub(crate) fn has_short_write(&self) -> bool {
        self.small_writes.get() > 0 || self.journal.borrow().frames.in_flight() > 0
    }

    /// When the oldest shared write in flight was submitted, on CLOCK_BOOTTIME.
    pub fn oldest_write(&self) -> Option<Duration> {
        self.journal.borrow().oldest_submitted()
    }

    pub(crate) fn note_unsaved_recovery(&self) {
        self.has_unsaved_recovery.set(true);
    }

    pub(crate) fn has_unsaved_recovery(&self) -> bool {
        self.has_unsaved_recovery.get()
    }
}

impl Reclaim for Store {
    fn may_lend(&self, bytes: usize) -> bool {
        self.memory.sharing(bytes) == Sharing::Lend
    }

    fn evict_cached(&self) -> bool {
        self.memory.evict_one()
    }

    fn wait_for_block(&self) -> LocalBoxFuture<'_, Extent> {
        Box::pin(self.memory.allocate_waiting(BLOCK_BYTES))
    }

    fn close_cached_files(&self) {
        self.close_idle_files();
    }
}
