//! The storage of one shard: its environment, and what its partitions share.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::rc::{Rc, Weak};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{BLOCK_BYTES, JournalId};
use palisade_engine_io::arena::Extent;
use palisade_engine_io::disk::{Disk, DiskError};
use tokio::sync::Mutex;

use crate::beat::Beat;
use crate::environment::{ShardEnv, StoreSetup};
use crate::gauge::Gauge;
use crate::jobs::flush::Flusher;
use crate::jobs::flush::bulk_files::BulkFileKeeper;
use crate::jobs::flush::hot_partitions::HotPartitions;
use crate::jobs::recovery::recoverer::Recoverer;
use crate::jobs::repair::file_audit::audit_shared_files;
use crate::jobs::tick::Tick;
use crate::log::StoredLog;
use crate::log::journaling::write_back_queue::WriteBack;
use crate::log::journaling::writer::JournalWriter;
use crate::log::segment_set::allocator::SegmentAllocator;
use crate::log::write::polling::Polling;
use crate::log::write::run_queue::RunQueue;
use crate::log::write::task_pool::TaskPool;
use crate::log::write::tasks::NextWrite;
use crate::log::write::work::WriteWork;
use crate::parts::files::budget::FileBudget;
use crate::parts::files::cleaner::FileCleaner;
use crate::parts::files::error::SharedError;
use crate::parts::files::file_io::Reclaim;
use crate::parts::files::parent_syncs::ParentSyncs;
use crate::parts::files::shared_sync::SharedSyncs;
use crate::parts::journal::Journal;
use crate::parts::memory::budget::MemoryBudget;
use crate::parts::memory::members::{Members, ShardMember};
use crate::parts::pack::Pack;
use crate::parts::pack::collector::{PackCollector, PackOwner};
use crate::parts::pack::packs::Packs;
use crate::parts::segment::Sharing;

/// The fraction (1/n) of the arena that journal frames may use.
const JOURNAL_MEMORY_SHARE: usize = 4;

/// The storage of one shard.
pub struct Store {
    pub env: Rc<ShardEnv>,

    pub memory: MemoryBudget<StoredLog>,
    pub run_queue: RunQueue<StoredLog>,
    pub polling: Polling,
    pub(crate) members: Members<StoredLog>,
    pub(crate) tasks: TaskPool<WriteWork>,
    pub(crate) next_write: RefCell<NextWrite>,
    pub(crate) journal: JournalWriter,
    pub(crate) write_back: WriteBack,
    pub(crate) packs: Rc<Packs>,
    pub(crate) syncs: SharedSyncs,
    /// The fsyncs of the directories above those of the partitions.
    pub(crate) parent_syncs: ParentSyncs,
    pub(crate) allocator: SegmentAllocator,

    pub(crate) flusher: Flusher,
    pub(crate) bulk_files: BulkFileKeeper,
    pub(crate) hot: HotPartitions,
    pub(crate) collector: Rc<PackCollector>,
    pub recoverer: Recoverer,
    pub(crate) cleaner: Rc<FileCleaner>,
    pub(crate) tick: Tick,
    pub beat: Rc<Beat>,

    /// Small groups that are being written to segments.
    pub(crate) small_writes: Gauge,
    /// Segments whose index is being rebuilt.
    pub(crate) index_rebuilds: Gauge,
    /// Partitions that have accepted appends since the shard opened.
    pub(crate) started: Gauge,
    /// The trims, truncations and deletions since the shard opened.
    pub(crate) drops: Cell<u64>,
    /// Held by a compaction pass, so that the shard has only one key map.
    pub(crate) compacting: Mutex<()>,
}

impl Store {
    pub fn new(setup: StoreSetup) -> Rc<Store> {
        Rc::new_cyclic(|this: &Weak<Store>| {
            let env = ShardEnv::new(&setup, Some(this.clone()));
            let StoreSetup { disk, clock, limits, counters, .. } = setup;
            let arena = disk.arena().clone();
            let journal = JournalId(env.new_id());
            let memory_bytes = arena.capacity_bytes() / JOURNAL_MEMORY_SHARE;
            // The table's id is random too, without another draw.
            let packs = Packs::new(env.clone(), setup.shard, journal.0.rotate_left(32));
            Store {
                memory: MemoryBudget::new(arena, clock, limits, counters),
                run_queue: RunQueue::new(setup.waker),
                polling: Polling::default(),
                members: Members::default(),
                tasks: TaskPool::default(),
                next_write: RefCell::default(),
                journal: JournalWriter::new(Journal::new(
                    journal,
                    limits.journal_bytes,
                    memory_bytes,
                )),
                write_back: WriteBack::default(),
                syncs: SharedSyncs::new(disk.clone()),
                parent_syncs: ParentSyncs::default(),
                allocator: SegmentAllocator::default(),
                flusher: Flusher::default(),
                bulk_files: BulkFileKeeper::default(),
                hot: HotPartitions::default(),
                collector: PackCollector::new(packs.clone(), this.clone()),
                recoverer: Recoverer::new(env.clone()),
                cleaner: FileCleaner::new(env.file_io()),
                tick: Tick::default(),
                beat: Beat::new(env.runtime.clone()),
                small_writes: Gauge::default(),
                index_rebuilds: Gauge::default(),
                started: Gauge::default(),
                drops: Cell::new(0),
                compacting: Mutex::default(),
                packs,
                env,
            }
        })
    }

    /// Does the work on packs that an open waits for, once the partitions are open.
    pub fn open_packs(self: &Rc<Self>) -> LocalBoxFuture<'_, Result<(), SharedError>> {
        Box::pin(async move {
            if self.recoverer.has_missed_packs() {
                audit_shared_files(self).await?;
            }
            self.collector.merge_tiny_packs().await;
            let stored_bytes = self.packs.table.state().packs().data_bytes();
            self.memory.read_ahead().prefault(self.env.disk.arena(), stored_bytes);
            Ok(())
        })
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
            self.env.runtime.turn().await;
            self.run_queue.wait_for_work().await;
        }
    }

    /// Ends the background work, and limits the waits for disk space and descriptors.
    pub fn begin_closing(&self) {
        self.env.waits.begin_closing(self.env.clock.now().boottime);
    }

    /// Closes the shared files, after all logs. The journal stays unless all of them `are_clean`.
    pub fn close(&self, are_clean: bool) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            // These wait for the jobs' current runs, and no new one begins.
            let locks = (
                self.collector.lock().await,
                self.packs.lock_additions().await,
                self.bulk_files.lock().await,
            );
            self.packs.close().await;
            drop(locks);
            self.bulk_files.release_recycled(self).await;
            self.cleaner.finished().await;
            if are_clean {
                self.remove_journal().await;
            } else if self.env.counters.stopped.get() > 0 {
                // The background task that records the failure may not have run yet.
                self.note_failure().await;
            }
        })
    }

    /// Records that a small group or frame is in flight. The shard may then poll instead of
    /// parking, for as long as such a write usually takes.
    pub(crate) fn note_short_write(&self, now: Duration) {
        self.polling.note_submitted(now, self.env.runtime.awake_turns_max());
    }

    /// Records that a group or frame of `bytes` has become durable.
    pub(crate) fn note_written(&self, bytes: usize, submitted: Duration, now: Duration) {
        self.env.gate.note_written(bytes, submitted, now);
        self.polling.note_completed(now);
        self.memory.note_reclaimable();
    }

    /// Does the store's part of a round of the shard's watchdog, which stands for `rounds` ordinary
    /// ones if the shard was idle.
    pub fn do_duties(&self, rounds: u32) {
        self.memory.age_tail(rounds);
        self.defragment_arena();
        self.env.gate.admit_waiting();
    }

    /// Returns whether no work of the store depends on the watchdog's next round.
    pub fn is_at_rest(&self) -> bool {
        !self.env.gate.has_waiters() && self.env.counters.oldest_write_us.get() == 0
    }

    /// Returns whether a flush runs, or appends wait for one.
    #[inline]
    pub fn is_flushing(&self) -> bool {
        self.flusher.is_running() || !self.journal.queue.is_open()
    }

    /// Returns whether the shard should poll the ring once more instead of parking.
    pub fn keeps_polling(&self, gap_max: Duration) -> bool {
        self.polling.take_iteration(gap_max) && self.has_short_write()
    }

    /// Records that all partitions are open. From now on they start within `file_budget`.
    pub fn end_opening(&self, file_budget: Option<FileBudget>) {
        self.env.waits.end_opening(file_budget);
        self.cleaner.start();
    }

    /// Closes the files of all partitions that are open only because they may be needed later.
    pub(crate) fn close_idle_files(&self) {
        self.packs.reader.close_all();
        self.members.all().iter().for_each(|log| log.close_idle_files());
    }

    /// Throttles to the catch-up rate while the shard has appends, to leave them the device and the
    /// network.
    pub async fn throttle_catch_up(&self, sent_bytes: usize) {
        if sent_bytes > 0 && self.env.gate.has_recent_appends() {
            let rate = self.env.limits.catch_up_bytes_per_second.max(1) as u64;
            let microseconds = sent_bytes as u64 * 1_000_000 / rate;
            self.env.runtime.sleep(Duration::from_micros(microseconds)).await;
        }
    }

    /// Wakes the work that waits for the disk space of files that were just deleted or recycled.
    pub(crate) async fn announce_space(&self) {
        if self.env.space.is_awaited() {
            if self.env.counters.recycled_bytes.get() > 0 {
                self.release_recycled().await;
            }
            self.env.measure_space().await;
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

impl PackOwner for Store {
    fn unsaved_rows(&self) -> usize {
        self.flusher.unsaved_rows()
    }

    fn save_rows(&self) -> LocalBoxFuture<'_, Result<(), DiskError>> {
        Box::pin(self.flusher.save_unsaved_rows(&self.env))
    }

    fn offer_file(&self, pack: &Pack) -> bool {
        self.bulk_files.keep_for_frames(self, pack)
    }
}
