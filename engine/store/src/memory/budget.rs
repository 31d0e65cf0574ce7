//! The memory budget of a shard: how the arena is divided, and what is evicted when it is full.
//!
//! Appends have priority. They evict read-ahead and then the tail cache, but leave a share for
//! background work.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use palisade_engine_format::LogPoint;
use palisade_engine_io::arena::{Arena, Extent};
use palisade_engine_io::clock::Clock;
use palisade_engine_io::runtime::Runtime;

use super::members::ShardMember;
use super::pin_budget::may_pin;
use crate::counters::LogCounters;
use crate::limits::ShardLimits;
use crate::read::read_ahead::ReadAhead;
use crate::segment::Sharing;

/// The retry delay of a background task that is waiting for memory.
const MEMORY_RETRY_AFTER: Duration = Duration::from_millis(1);

/// The tail cache budget while there are no tail readers: half of a core's private cache, so that
/// new groups reuse memory that is still in it. Source: `docs/STORAGE.md#the-read-path`.
const TAIL_BYTES_UNREAD: usize = 1 << 20;

/// How many watchdog rounds the full tail cache budget lasts after a tail read: 10 s.
const TAIL_ROUNDS: u32 = 100;

/// The arena of one shard, and the caches that live in it.
pub struct MemoryBudget<L> {
    arena: Arena,
    runtime: Rc<dyn Runtime>,
    limits: ShardLimits,
    counters: Arc<LogCounters>,
    read_ahead: Rc<ReadAhead>,
    reserved: ReservedBytes,
    /// A buffer kept for write-back, so that the journal can always be emptied.
    spare: RefCell<Option<Extent>>,
    /// The durable groups in the tail caches of all partitions, oldest first.
    tail: RefCell<VecDeque<CachedTail<L>>>,
    tail_bytes: Cell<usize>,
    /// The watchdog rounds for which the tail cache keeps its full size.
    tail_rounds: Cell<u32>,
    /// Whether an allocation has failed although enough bytes were free.
    is_fragmented: Cell<bool>,
}

/// A durable group in a partition's tail cache.
struct CachedTail<L> {
    log: Weak<L>,
    /// The point after the group. A truncation may have removed the group since.
    after: LogPoint,
    bytes: usize,
}

/// The bytes of a shard's arena that reservations hold.
#[derive(Clone, Debug, Default)]
struct ReservedBytes(Arc<AtomicUsize>);

impl ReservedBytes {
    fn get(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    /// Counts `bytes` as reserved until the claim is dropped, on any thread.
    fn claim(&self, bytes: usize) -> Claim {
        self.0.fetch_add(bytes, Ordering::Relaxed);
        Claim { reserved: self.clone(), bytes }
    }
}

/// Counts reserved memory until it is dropped.
#[derive(Debug)]
pub struct Claim {
    reserved: ReservedBytes,
    bytes: usize,
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.reserved.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl<L: ShardMember> MemoryBudget<L> {
    pub(crate) fn new(
        arena: Arena,
        runtime: Rc<dyn Runtime>,
        clock: Arc<dyn Clock>,
        limits: ShardLimits,
        counters: Arc<LogCounters>,
    ) -> MemoryBudget<L> {
        let read_ahead = ReadAhead::new(limits.read_ahead_bytes_max, arena.capacity_bytes(), clock);
        MemoryBudget {
            arena,
            runtime,
            limits,
            counters,
            read_ahead,
            reserved: ReservedBytes::default(),
            spare: RefCell::default(),
            tail: RefCell::default(),
            tail_bytes: Cell::new(0),
            tail_rounds: Cell::new(0),
            is_fragmented: Cell::new(false),
        }
    }

    pub(crate) fn read_ahead(&self) -> &Rc<ReadAhead> {
        &self.read_ahead
    }

    /// The most bytes that reservations may hold together.
    pub fn reserved_bytes_max(&self) -> usize {
        self.arena.capacity_bytes() * self.limits.reserved_percent_max / 100
    }

    /// Allocates memory that a caller fills itself. Returns `None` at the limit.
    pub fn reserve(&self, bytes: usize) -> Option<(Extent, Claim)> {
        if self.reserved.get() + bytes > self.reserved_bytes_max() {
            return None;
        }
        Some((self.allocate_for_append(bytes)?, self.reserved.claim(bytes)))
    }

    /// Allocates a write-back buffer, falling back to the emergency buffer.
    pub(crate) fn allocate_for_write_back(&self, bytes: usize) -> Option<Extent> {
        let lent = self.allocate(bytes);
        lent.or_else(|| self.spare.borrow_mut().take_if(|spare| spare.len() >= bytes))
    }

    /// Refills the emergency write-back buffer, if it is empty and memory is free.
    pub(crate) fn keep_spare(&self, bytes: usize) {
        let mut spare = self.spare.borrow_mut();
        if spare.is_none() {
            *spare = self.arena.allocate(bytes);
        }
    }

    /// Allocates from the arena, evicting read-ahead and then the tail cache if necessary.
    pub(crate) fn allocate(&self, bytes: usize) -> Option<Extent> {
        loop {
            if let Some(extent) = self.arena.allocate(bytes) {
                return Some(extent);
            }
            if !self.evict_one() {
                self.is_fragmented.update(|it| it || self.arena.available_bytes() >= bytes);
                return None;
            }
        }
    }

    /// Returns whether fragmentation has failed an allocation since `take_fragmented`.
    pub(crate) fn is_fragmented(&self) -> bool {
        self.is_fragmented.get()
    }

    pub(crate) fn take_fragmented(&self) -> bool {
        self.is_fragmented.take()
    }

    /// Allocates a buffer for appended records, but leaves the share reserved for background work.
    pub(crate) fn allocate_for_append(&self, bytes: usize) -> Option<Extent> {
        self.allocate_leaving(bytes, self.background_bytes())
    }

    /// Waits for the buffer of a marker. Markers go before appends, but they are buffered by the
    /// thousand, and must leave memory for the frames that write them.
    pub(crate) async fn allocate_for_marker(&self, bytes: usize) -> Extent {
        loop {
            if let Some(extent) = self.allocate_leaving(bytes, self.background_bytes() / 4 * 3) {
                return extent;
            }
            self.wait_for_memory().await;
        }
    }

    fn background_bytes(&self) -> usize {
        self.arena.capacity_bytes() / self.limits.background_share.max(2)
    }

    fn allocate_leaving(&self, bytes: usize, kept_bytes: usize) -> Option<Extent> {
        while self.arena.available_bytes() < bytes + kept_bytes {
            if !self.evict_one() {
                return None;
            }
        }
        self.allocate(bytes)
    }

    /// Returns whether an allocation of `bytes` can be expected to succeed eventually. In an arena
    /// that is only just large enough, it would need every reader and every other partition to
    /// release their memory at the same time.
    pub fn could_allocate(&self, bytes: usize) -> bool {
        self.arena.could_lend(2 * bytes)
    }

    /// Evicts one cached item. Returns `false` if there is none.
    pub(crate) fn evict_one(&self) -> bool {
        self.read_ahead.evict_oldest() || self.evict_oldest()
    }

    /// Evicts one cached item or, if there is none, sleeps briefly. For background work only.
    pub(crate) async fn wait_for_memory(&self) {
        if !self.evict_one() {
            self.runtime.sleep(MEMORY_RETRY_AFTER).await;
        }
    }

    /// Decides whether a reader gets `bytes` as zero-copy slices of the arena, or as a copy because
    /// readers already pin their share.
    pub(crate) fn sharing(&self, bytes: usize) -> Sharing {
        let arena = &self.arena;
        let lent_max = arena.capacity_bytes() / 100 * self.limits.lent_percent_max;
        if may_pin(arena.lent_bytes(), lent_max, bytes) {
            return Sharing::Lend;
        }
        self.counters.copied_reads.add(1);
        Sharing::Copy
    }

    /// Allocates from the arena, waiting until memory is free. For background work only.
    pub(crate) async fn allocate_waiting(&self, bytes: usize) -> Extent {
        loop {
            if let Some(extent) = self.allocate(bytes) {
                return extent;
            }
            self.wait_for_memory().await;
        }
    }

    /// Charges a durable group to the tail cache budget and makes it evictable.
    pub(crate) fn record_cached(&self, log: &Rc<L>, after: LogPoint, bytes: usize) {
        self.tail.borrow_mut().push_back(CachedTail { log: Rc::downgrade(log), after, bytes });
        self.tail_bytes.set(self.tail_bytes.get() + bytes);
    }

    /// Records a tail read, which raises the tail cache to its full budget.
    pub fn want_tail(&self) {
        self.tail_rounds.set(TAIL_ROUNDS);
    }

    /// Counts down the time since the last tail read. Called once per watchdog round.
    pub fn age_tail(&self) {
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

    /// Evicts the oldest durable group from the tail cache. Skips logs whose state is currently
    /// borrowed, because the allocation may be for such a log's own write.
    fn evict_oldest(&self) -> bool {
        let mut tail = self.tail.borrow_mut();
        let is_gone = |cached: &CachedTail<L>| {
            cached.log.upgrade().is_none_or(|log| log.evict_tail(cached.after))
        };
        let Some(index) = tail.iter().position(is_gone) else { return false };
        let evicted = tail.remove(index).expect("the entry is in the queue");
        self.tail_bytes.set(self.tail_bytes.get() - evicted.bytes);
        true
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_io::SystemClock;
    use palisade_engine_io::runtime::{LocalFuture, Turn};

    use super::*;

    const ARENA_BYTES: usize = 1 << 20;

    #[derive(Debug)]
    struct NoTasks;

    impl Runtime for NoTasks {
        fn spawn(&self, _: LocalFuture<()>) {
            panic!("the budget spawns no task");
        }

        fn sleep(&self, _: Duration) -> LocalFuture<()> {
            Box::pin(async {})
        }

        fn turn(&self) -> Turn {
            Turn::new(Box::pin(async {}))
        }
    }

    /// A partition that caches one group.
    struct Cache {
        group: RefCell<Option<Extent>>,
        is_borrowed: Cell<bool>,
    }

    impl ShardMember for Cache {
        fn evict_tail(&self, _: LogPoint) -> bool {
            if !self.is_borrowed.get() {
                self.group.take();
            }
            !self.is_borrowed.get()
        }

        fn close_idle_files(&self) {}
    }

    fn budget() -> MemoryBudget<Cache> {
        let arena = Arena::new(ARENA_BYTES);
        let clock = Arc::new(SystemClock);
        MemoryBudget::new(arena, Rc::new(NoTasks), clock, ShardLimits::default(), Arc::default())
    }

    #[test]
    fn allocation_evicts_the_tail_cache_unless_its_partition_is_borrowed() {
        let budget = budget();
        let group = RefCell::new(budget.allocate(ARENA_BYTES));
        let cache = Rc::new(Cache { group, is_borrowed: Cell::new(true) });
        budget.record_cached(&cache, LogPoint::START, ARENA_BYTES);

        assert!(budget.allocate(4096).is_none());
        cache.is_borrowed.set(false);
        assert!(budget.allocate(4096).is_some());
    }

    #[test]
    fn appends_leave_a_share_to_background_work() {
        let budget = budget();

        let _appends: Vec<_> = std::iter::from_fn(|| budget.allocate_for_append(4096)).collect();

        assert!(budget.allocate(ARENA_BYTES / 16).is_some());
    }

    #[test]
    fn reservation_counts_until_it_is_dropped() {
        let budget = budget();
        let all = budget.reserve(budget.reserved_bytes_max());

        assert!(all.is_some());
        assert!(budget.reserve(4096).is_none());
        drop(all);
        assert!(budget.reserve(4096).is_some());
    }
}
