//! What the partitions of one shard share: its seams, its limits and what is used of them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use atomic_waker::AtomicWaker;

use super::log::PartitionLog;
use crate::format::{DirectoryMode, Identity};
use crate::id::{JournalId, SegmentId};
use crate::io::Environment;
use crate::io::arena::Extent;
use crate::io::clock::{Clock, WallTime};
use crate::io::disk::Disk;
use crate::io::runtime::Runtime;
use crate::io::transport::Transport;
use crate::journal::{Journal, Replay};
use crate::partition::api::settings::ShardLimits;
use crate::partition::fencing::admission_clock::AdmissionClock;
use crate::partition::fencing::gate::GateState;
use crate::partition::lifecycle::retention_clock::RetentionClock;
use crate::partition::replication::send::Links;
use crate::partition::shared::counters::LogCounters;
use crate::partition::shared::file_cleaner::Clearing;
use crate::partition::shared::io_queue::{ColdLane, LaneLimits};
use crate::partition::shared::memory::may_lend;
use crate::partition::shared::read_ahead::ReadAhead;
use crate::partition::shared::resource_wait::Patience;
use crate::partition::shared::shared_sync::JointSyncs;
use crate::partition::store::checkpoint::promise_batch::Ledgers;
use crate::partition::store::journal::frames::FrameLists;
use crate::partition::store::journal::write_back::Storing;
use crate::partition::store::write::tasks::Writers;
use crate::partition::write::linger::Callers;
use crate::partition::write::reservation::ReservedBytes;
use crate::replica::LogPoint;
use crate::segment::Sharing;

/// Next segments of a shard's partitions that are made at a time. More would fill the device and the file system's
/// journal with the syncs of many files, and appends wait behind those.
const MAKERS_MAX: usize = 4;

/// Logs of a shard that retention is applied to at a time: those that began together expire together, and each stands still for a
/// moment.
const RETAINED_AT_ONCE: usize = 4;

/// How long a task that needs memory waits before it asks again.
const MEMORY_RETRY_AFTER: Duration = Duration::from_millis(1);

/// The journal of a shard, with its partitions as owners.
pub(crate) type ShardJournal<D> = Journal<D, Weak<PartitionLog<D>>>;

/// The share of the arena that frames of the journal may take: one in this many.
const JOURNAL_MEMORY_SHARE: usize = 4;

/// What is kept in memory of the tail while nobody reads there: half of a core's own cache, so that the next groups are
/// gathered in memory that is still in it (ADR-0029).
const TAIL_BYTES_UNREAD: usize = 1 << 20;

/// Watchdog rounds after a read at the tail until nobody is taken to read there any more: 10 s.
const TAIL_ROUNDS: u32 = 100;

/// One shard's common ground.
pub(crate) struct LogContext<D: Disk> {
    pub(crate) disk: D,
    pub(crate) runtime: Rc<dyn Runtime>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) admission_clock: AdmissionClock,
    pub(crate) directory: PathBuf,
    pub(crate) identity: Identity,
    pub(crate) gate: Arc<GateState>,
    pub(crate) limits: ShardLimits,
    pub(crate) counters: Arc<LogCounters>,
    pub(crate) appends_in_flight: Cell<usize>,
    pub(crate) reads_in_flight: Cell<usize>,
    pub(crate) readers_waiting: Cell<usize>,
    pub(crate) cold_lane: Rc<ColdLane>,
    pub(crate) read_ahead: Rc<ReadAhead>,
    pub(crate) reserved: ReservedBytes,
    pub(crate) writers: Writers<D>,
    pub(crate) frame_lists: FrameLists<D>,
    pub(crate) links: Links<D>,
    pub(crate) ledgers: Ledgers<D>,
    pub(crate) joint_syncs: JointSyncs,
    pub(crate) clearing: Rc<Clearing>,
    waker: Arc<AtomicWaker>,
    random: RefCell<fastrand::Rng>,
    dirty: RefCell<VecDeque<Rc<PartitionLog<D>>>>,
    /// To be looked at again after a turn of the ring.
    expecting: RefCell<Vec<Rc<PartitionLog<D>>>>,
    is_journal_expecting: Cell<bool>,
    /// Whom the last frame of the journal answered.
    pub(crate) frame_callers: Cell<Callers>,
    pub(crate) journal: RefCell<ShardJournal<D>>,
    /// The journal has something to do at the end of this turn.
    is_journal_dirty: Cell<bool>,
    /// Small groups on their way to segments.
    pub(crate) small_in_flight: Cell<usize>,
    /// Turns that are left until the shard sleeps although a short write is on its way.
    awake_turns: Cell<u32>,
    pub(crate) storing: Storing<D>,
    /// Segments whose index is being found.
    pub(crate) indexing: Cell<usize>,
    /// Memory for a group on its way from the journal when there is no other: so the journal always empties.
    spare: RefCell<Option<Extent>>,
    /// Partitions that take appends in this run.
    started: Cell<usize>,
    /// Bytes of the files that are being made.
    pub(crate) making_bytes: Cell<u64>,
    /// Held while a next segment is made.
    pub(crate) makers: tokio::sync::Semaphore,
    /// Held while retention is applied to a log.
    pub(crate) retaining: tokio::sync::Semaphore,
    /// Held by a recovery's walk that has found too little memory.
    pub(crate) long_walk: tokio::sync::Mutex<()>,
    pub(crate) patience: Patience,
    logs: RefCell<Vec<Weak<PartitionLog<D>>>>,
    retention_clock: Cell<RetentionClock>,
    /// A partition was recovered and found no room to say so: the next open needs what this one did.
    has_unstored: Cell<bool>,
    /// The journals of earlier runs that partitions needed, while they are opened.
    pub(crate) replays: tokio::sync::Mutex<BTreeMap<JournalId, Rc<Replay>>>,
    tail_bytes: Cell<usize>,
    /// Watchdog rounds for which groups are still kept for those who read at the tail.
    tail_rounds: Cell<u32>,
    /// The durable groups in memory, oldest first.
    tail: RefCell<VecDeque<CachedTail<D>>>,
}

/// A durable group that is kept for tail readers.
struct CachedTail<D: Disk> {
    log: Weak<PartitionLog<D>>,
    /// Behind the group: a cut may have taken it from the log since.
    after: LogPoint,
    bytes: usize,
}

impl<D: Disk> LogContext<D> {
    #[expect(clippy::too_many_arguments, reason = "each is one thing the shard has, named once")]
    pub(crate) fn new<T: Transport>(
        environment: &Environment<D, T>,
        directory: PathBuf,
        identity: Identity,
        gate: Arc<GateState>,
        limits: ShardLimits,
        counters: Arc<LogCounters>,
        waker: Arc<AtomicWaker>,
        seed: u64,
    ) -> Rc<LogContext<D>> {
        let arena_bytes = environment.disk.arena().capacity_bytes();
        let lane = LaneLimits::of(&limits, arena_bytes);
        // The time is mixed in so that a run with a fixed seed does not draw its predecessor's names.
        let mut random = fastrand::Rng::with_seed(
            seed ^ environment.clock.wall().0.wrapping_mul(0x9e37_79b9_7f4a_7c15),
        );
        let journal = JournalId(random.u64(1..));
        let memory = arena_bytes / JOURNAL_MEMORY_SHARE;
        Rc::new(LogContext {
            cold_lane: ColdLane::new(lane, environment.clock.clone()),
            read_ahead: ReadAhead::new(
                limits.read_ahead_bytes_max,
                arena_bytes,
                environment.clock.clone(),
            ),
            disk: environment.disk.clone(),
            runtime: environment.runtime.clone(),
            clock: environment.clock.clone(),
            admission_clock: AdmissionClock::new(environment.clock.clone()),
            directory,
            identity,
            gate,
            limits,
            counters,
            appends_in_flight: Cell::new(0),
            reads_in_flight: Cell::new(0),
            readers_waiting: Cell::new(0),
            reserved: ReservedBytes::default(),
            writers: Writers::default(),
            frame_lists: FrameLists::default(),
            links: Links::new(environment, &identity),
            ledgers: Ledgers::default(),
            joint_syncs: JointSyncs::default(),
            clearing: Rc::default(),
            waker,
            random: RefCell::new(random),
            dirty: RefCell::default(),
            expecting: RefCell::default(),
            is_journal_expecting: Cell::new(false),
            frame_callers: Cell::default(),
            journal: RefCell::new(Journal::new(journal, limits.journal_bytes, memory)),
            is_journal_dirty: Cell::new(false),
            small_in_flight: Cell::new(0),
            awake_turns: Cell::new(0),
            storing: Storing::default(),
            indexing: Cell::new(0),
            spare: RefCell::default(),
            started: Cell::new(0),
            making_bytes: Cell::new(0),
            makers: tokio::sync::Semaphore::new(MAKERS_MAX),
            retaining: tokio::sync::Semaphore::new(RETAINED_AT_ONCE),
            long_walk: tokio::sync::Mutex::default(),
            patience: Patience::default(),
            logs: RefCell::default(),
            retention_clock: Cell::default(),
            has_unstored: Cell::new(false),
            replays: tokio::sync::Mutex::default(),
            tail_bytes: Cell::new(0),
            tail_rounds: Cell::new(0),
            tail: RefCell::default(),
        })
    }

    /// Tells whether the engine grants itself.
    pub(crate) fn is_standalone(&self) -> bool {
        self.identity.mode == DirectoryMode::Standalone
    }

    /// Looks at the clock before anything is written by it: it may have to be doubted, and then would agree with the newest record.
    pub(crate) fn look_at_clock(&self) {
        if self.newest_time() != WallTime::UNKNOWN {
            self.retention_time();
        }
    }

    fn newest_time(&self) -> WallTime {
        let newest = self.logs().iter().map(|log| log.newest_time()).max();
        newest.unwrap_or(WallTime::UNKNOWN)
    }

    /// The wall time that retention goes by; unknown while the clock is not trusted.
    pub(crate) fn retention_time(&self) -> WallTime {
        let (mut clock, boottime) = (self.retention_clock.get(), self.clock.now().boottime);
        if clock.is_new() {
            clock.begin(self.newest_time(), boottime);
        }
        if !self.clock.is_wall_trusted() {
            self.retention_clock.set(clock);
            return WallTime::UNKNOWN;
        }
        let (was_doubting, wall) = (clock.is_doubting(), self.clock.wall());
        let time = clock.read(wall, boottime);
        if clock.is_doubting() && !was_doubting {
            tracing::error!(?wall, expected = ?time,
                "the wall clock has leapt ahead: set it right, or records expire by it in an hour");
        }
        self.retention_clock.set(clock);
        time
    }

    /// Notes that what a recovery found is not on the disk.
    pub(crate) fn note_unstored(&self) {
        self.has_unstored.set(true);
    }

    /// Tells whether the journals and promises of earlier runs are needed again, because a partition could not be written, or may
    /// be lost with a sync that failed.
    pub(crate) fn has_unstored(&self) -> bool {
        self.has_unstored.get() || !self.may_sync_later()
    }

    /// A name no segment ever had: 64 random bits.
    pub(crate) fn new_segment_id(&self) -> SegmentId {
        SegmentId(self.random.borrow_mut().u64(1..))
    }

    /// Notes that one more partition takes appends. From the second one on there is a journal: made only when their
    /// groups want it, it would be made while all of them write and sync files of their own, which takes seconds.
    pub(crate) fn note_started(self: &Rc<Self>) {
        self.started.set(self.started.get() + 1);
        if self.started.get() > 1 {
            self.make_journal_if_wanted();
        }
    }

    /// Has the shard's loop take a turn.
    pub(crate) fn wake(&self) {
        self.waker.wake();
    }

    /// Has the shard's loop let the partition submit at the end of this turn.
    pub(crate) fn mark_dirty(&self, log: Rc<PartitionLog<D>>) {
        let mut dirty = self.dirty.borrow_mut();
        // The loop does not sleep while one is left.
        if dirty.is_empty() {
            self.waker.wake();
        }
        dirty.push_back(log);
    }

    /// Lets go of the partitions that were to be looked at: the shard has ended, in order or not. They hold this context, so
    /// else nobody who waits for one of them would ever be answered.
    pub(crate) fn let_go_of_logs(&self) {
        // Moved out first: what is dropped may look here.
        let dirty = self.dirty.take();
        let expecting = self.expecting.take();
        drop((dirty, expecting, self.links.take_news()));
    }

    pub(crate) fn take_dirty(&self) -> Option<Rc<PartitionLog<D>>> {
        self.dirty.borrow_mut().pop_front()
    }

    pub(crate) fn has_dirty(&self) -> bool {
        !self.dirty.borrow().is_empty() || self.is_journal_dirty.get() || self.has_news()
    }

    /// Has the shard's loop let the partition submit after a turn of the ring, in which others may come.
    pub(crate) fn look_again(&self, log: Rc<PartitionLog<D>>) {
        self.expecting.borrow_mut().push(log);
    }

    /// Has the shard's loop look after the journal after a turn of the ring.
    pub(crate) fn look_at_journal_again(&self) {
        self.is_journal_expecting.set(true);
    }

    /// Tells whether a partition or the journal is to be looked at again.
    pub(crate) fn is_expecting(&self) -> bool {
        self.is_journal_expecting.get() || !self.expecting.borrow().is_empty()
    }

    /// Marks what was to be looked at again. Called at the start of a turn.
    pub(crate) fn end_expecting(&self) {
        if self.is_journal_expecting.take() {
            self.mark_journal_dirty();
        }
        let mut expecting = self.expecting.borrow_mut();
        for log in expecting.drain(..) {
            log.mark_dirty();
        }
    }

    /// Notes that a small group or frame is on its way: the shard stays awake for as long as its write usually takes.
    pub(crate) fn note_short_write(&self) {
        self.awake_turns.set(self.runtime.awake_turns_max());
    }

    /// Tells whether the shard is to take one more turn of the ring instead of sleeping.
    pub(crate) fn stays_awake(&self) -> bool {
        let left = self.awake_turns.get();
        self.awake_turns.set(left.saturating_sub(1));
        left > 0 && (self.small_in_flight.get() > 0 || self.journal.borrow().frames_in_flight() > 0)
    }

    /// Tells whether partitions other than `log` have something to submit at the end of this turn.
    pub(crate) fn has_dirty_beside(&self, log: &PartitionLog<D>) -> bool {
        self.dirty.borrow().iter().any(|dirty| !std::ptr::eq(Rc::as_ptr(dirty), log))
    }

    /// Has the shard's loop look after the journal at the end of this turn.
    pub(crate) fn mark_journal_dirty(&self) {
        if !self.is_journal_dirty.replace(true) {
            self.waker.wake();
        }
    }

    pub(crate) fn take_journal_dirty(&self) -> bool {
        self.is_journal_dirty.replace(false)
    }

    /// Notes a partition of the shard.
    pub(crate) fn add_log(&self, log: &Rc<PartitionLog<D>>) {
        let mut logs = self.logs.borrow_mut();
        if logs.len() == logs.capacity() {
            logs.retain(|log| log.strong_count() > 0);
        }
        logs.push(Rc::downgrade(log));
    }

    /// The partitions of the shard.
    pub(crate) fn logs(&self) -> Vec<Rc<PartitionLog<D>>> {
        self.logs.borrow().iter().filter_map(Weak::upgrade).collect()
    }

    /// Lends memory to move groups out of the journal, from the spare if there is no other.
    pub(crate) fn allocate_to_store(&self, bytes: usize) -> Option<Extent> {
        let lent = self.allocate(bytes);
        lent.or_else(|| self.spare.borrow_mut().take_if(|spare| spare.len() >= bytes))
    }

    /// Puts memory by for [`allocate_to_store`](Self::allocate_to_store) if there is none and some is free.
    pub(crate) fn keep_spare(&self, bytes: usize) {
        let mut spare = self.spare.borrow_mut();
        if spare.is_none() {
            *spare = self.disk.arena().allocate(bytes);
        }
    }

    /// Lends memory for writing, taking it from what was read ahead and then from tail readers if there is no
    /// other.
    pub(crate) fn allocate(&self, bytes: usize) -> Option<Extent> {
        loop {
            if let Some(extent) = self.disk.arena().allocate(bytes) {
                return Some(extent);
            }
            if !self.evict_one() {
                return None;
            }
        }
    }

    /// Lends memory for a caller's records, all but what the background needs to go on.
    pub(crate) fn allocate_for_append(&self, bytes: usize) -> Option<Extent> {
        let arena = self.disk.arena();
        let kept_bytes = arena.capacity_bytes() / self.limits.background_share.max(2);
        while arena.available_bytes() < bytes + kept_bytes {
            if !self.evict_one() {
                return None;
            }
        }
        self.allocate(bytes)
    }

    /// Tells whether records of `bytes` will find memory at all. In an arena only just large enough they would wait for
    /// every reader and every other partition to have let go of theirs at once.
    pub(crate) fn could_take(&self, bytes: usize) -> bool {
        self.disk.arena().could_lend(2 * bytes)
    }

    fn evict_one(&self) -> bool {
        self.read_ahead.evict_oldest() || self.evict_oldest()
    }

    /// Waits until there may be memory again, once nothing is left that is only kept for readers. For work in the
    /// background only.
    pub(crate) async fn wait_for_memory(&self) {
        if !self.evict_one() {
            self.runtime.sleep(MEMORY_RETRY_AFTER).await;
        }
    }

    /// Whose memory the next `bytes` for a reader come in: the arena's, until readers hold their share of it.
    pub(crate) fn sharing(&self, bytes: usize) -> Sharing {
        let arena = self.disk.arena();
        let lent_max = arena.capacity_bytes() / 100 * self.limits.lent_percent_max;
        if may_lend(arena.lent_bytes(), lent_max, bytes) {
            return Sharing::Lend;
        }
        self.counters.copied_reads.add(1);
        Sharing::Copy
    }

    /// Lends memory, waiting until there is some. For work in the background only.
    pub(crate) async fn allocate_waiting(&self, bytes: usize) -> Extent {
        loop {
            if let Some(extent) = self.allocate(bytes) {
                return extent;
            }
            self.wait_for_memory().await;
        }
    }

    /// Closes what is only open because it may be of use later.
    pub(crate) fn close_idle_files(&self) {
        for log in self.logs() {
            log.read_segments.clear();
            log.state.borrow_mut().close_idle_next();
        }
    }

    /// Notes a durable group kept for tail readers, and lets go of the oldest ones beyond the budget.
    pub(crate) fn note_cached(&self, log: &Rc<PartitionLog<D>>, after: LogPoint, bytes: usize) {
        self.tail.borrow_mut().push_back(CachedTail { log: Rc::downgrade(log), after, bytes });
        self.tail_bytes.set(self.tail_bytes.get() + bytes);
    }

    /// Keeps more in memory from now on: somebody reads what was just written.
    pub(crate) fn want_tail(&self) {
        self.tail_rounds.set(TAIL_ROUNDS);
    }

    /// A round of the watchdog has passed.
    pub(crate) fn age_tail(&self) {
        self.tail_rounds.set(self.tail_rounds.get().saturating_sub(1));
    }

    pub(crate) fn keep_tail_budget(&self) {
        let bytes_max = match self.tail_rounds.get() {
            0 => self.limits.tail_bytes_max.min(TAIL_BYTES_UNREAD),
            _ => self.limits.tail_bytes_max,
        };
        while self.tail_bytes.get() > bytes_max && self.evict_oldest() {}
        self.counters.tail_bytes.set(self.tail_bytes.get() as u64);
    }

    /// Lets go of the oldest durable group. Those of a log whose state is borrowed now are passed over: memory may be lent
    /// for what that log is about to write.
    fn evict_oldest(&self) -> bool {
        let mut tail = self.tail.borrow_mut();
        let is_gone = |cached: &CachedTail<D>| {
            cached.log.upgrade().is_none_or(|log| log.forget_until(cached.after))
        };
        let Some(place) = tail.iter().position(is_gone) else { return false };
        let evicted = tail.remove(place).expect("it was just found");
        self.tail_bytes.set(self.tail_bytes.get() - evicted.bytes);
        true
    }

    /// Notes for the session's renewals when the oldest write in flight was submitted.
    pub(crate) fn note_oldest_write<'a>(
        &self,
        logs: impl Iterator<Item = &'a Rc<PartitionLog<D>>>,
    ) {
        let oldest = logs.filter_map(|log| log.oldest_write());
        let oldest = oldest.chain(self.journal.borrow().oldest_submitted()).min();
        let micros =
            oldest.map_or(0, |at| u64::try_from(at.as_micros()).unwrap_or(u64::MAX).max(1));
        self.counters.oldest_write_us.set(micros);
    }
}

impl<D: Disk> std::fmt::Debug for LogContext<D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogContext")
            .field("directory", &self.directory)
            .field("limits", &self.limits)
            .finish_non_exhaustive()
    }
}
