//! The memory budget of a shard: how the arena is divided, and what is evicted when it is full.
//!
//! Appends have priority. They evict read-ahead and then the tail cache, but leave a share for
//! background work.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use palisade_engine_format::{BATCH_BYTES_MAX, LogPoint};
use palisade_engine_io::arena::{Arena, Extent, SharedExtent};
use palisade_engine_io::clock::Clock;

use super::members::ShardMember;
use super::pin_budget::may_pin;
use super::queues::{MemoryQueues, Need};
use crate::counters::LogCounters;
use crate::limits::ShardLimits;
use crate::parts::memory::read_ahead::ReadAhead;
use crate::parts::segment::Sharing;

/// The fraction (1/n) of the arena that stays free for the other appends and the journal's frames
/// while readers pin their whole share and the largest batch is buffered.
const OTHER_APPENDS_SHARE: usize = 16;

/// The tail cache budget while there are no tail readers: half of a core's private cache, so that
/// new groups reuse memory that is still in it. Source: `docs/STORAGE.md#the-read-path`.
const TAIL_BYTES_UNREAD: usize = 1 << 20;

/// How many watchdog rounds the full tail cache budget lasts after a tail read: 10 s.
const TAIL_ROUNDS: u32 = 100;

/// The arena of one shard, and the caches that live in it.
pub struct MemoryBudget<L> {
    arena: Arena,
    queues: MemoryQueues,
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
        clock: Arc<dyn Clock>,
        limits: ShardLimits,
        counters: Arc<LogCounters>,
    ) -> MemoryBudget<L> {
        let read_ahead = ReadAhead::new(limits.read_ahead_bytes_max, arena.capacity_bytes(), clock);
        MemoryBudget {
            arena,
            queues: MemoryQueues::default(),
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
            *spare = self.arena.allocate_outside_reserve(bytes);
        }
    }

    /// Allocates from the arena, evicting read-ahead and then the tail cache if necessary.
    pub(crate) fn allocate(&self, bytes: usize) -> Option<Extent> {
        self.allocate_with(bytes, Arena::allocate)
    }

    #[inline]
    fn allocate_with(
        &self,
        bytes: usize,
        allocate: impl Fn(&Arena, usize) -> Option<Extent>,
    ) -> Option<Extent> {
        loop {
            if let Some(extent) = allocate(&self.arena, bytes) {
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
    /// If an earlier append waits for memory, this leaves that append its bytes and the arena's
    /// reserve, so a large batch is not overtaken for ever.
    pub(crate) fn allocate_for_append(&self, bytes: usize) -> Option<Extent> {
        match self.queues.first_append_bytes() {
            0 => self.allocate_for(Need::Append, bytes),
            awaited_bytes => {
                self.make_free(bytes + awaited_bytes + self.background_bytes())?;
                self.allocate_with(bytes, Arena::allocate_outside_reserve)
            }
        }
    }

    /// Markers go before appends, but they are buffered by the thousand, and must leave memory for
    /// the frames that write them.
    fn allocate_for(&self, need: Need, bytes: usize) -> Option<Extent> {
        match need {
            Need::Append => self.make_free(bytes + self.background_bytes())?,
            Need::Marker => self.make_free(bytes + self.background_bytes() / 4 * 3)?,
            Need::Background => {}
        }
        self.allocate(bytes)
    }

    /// Allocates from the arena, and waits in the queue for `need` if it has no memory.
    pub(crate) async fn allocate_waiting_for(&self, need: Need, bytes: usize) -> Extent {
        let allocate = || self.allocate_for(need, bytes);
        // An append that gets here has already failed to allocate beside the earlier ones.
        if need != Need::Append
            && let Some(extent) = allocate()
        {
            return extent;
        }
        // Boxed, because few calls wait, and thousands of tasks may have room for this one.
        Box::pin(self.queues.wait(&self.arena, need, bytes, allocate)).await
    }

    /// Allocates from the arena, waiting until memory is free. For background work only.
    pub(crate) async fn allocate_waiting(&self, bytes: usize) -> Extent {
        self.allocate_waiting_for(Need::Background, bytes).await
    }

    /// Waits until background work that has failed to allocate `bytes` can try again.
    pub(crate) async fn wait_for_memory(&self, bytes: usize) {
        drop(self.allocate_waiting(bytes).await);
    }

    /// Records that a cache or the journal has more memory that it could give up.
    pub(crate) fn note_reclaimable(&self) {
        self.arena.wake_waiters();
    }

    fn background_bytes(&self) -> usize {
        self.arena.capacity_bytes() / self.limits.background_share.max(2)
    }

    /// Evicts until `bytes` are free. Returns `None` if the caches do not have that much.
    #[inline]
    fn make_free(&self, bytes: usize) -> Option<()> {
        while self.arena.available_bytes() < bytes {
            if !self.evict_one() {
                // Readers may keep their part indefinitely, so the journal must give up frames.
                let is_pinned = self.arena.available_bytes() + self.arena.lent_bytes() >= bytes;
                self.is_fragmented.update(|it| it || is_pinned);
                return None;
            }
        }
        Some(())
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

    /// Decides whether a reader gets `bytes` as zero-copy slices of the arena, or as a copy because
    /// readers already pin their share.
    pub(crate) fn sharing(&self, bytes: usize) -> Sharing {
        if may_pin(self.arena.lent_bytes(), self.lent_bytes_max(), bytes) {
            return Sharing::Lend;
        }
        self.counters.copied_reads.add(1);
        Sharing::Copy
    }

    /// Like [`sharing`](Self::sharing), for an extent that exists already.
    pub(crate) fn sharing_of(&self, extent: &SharedExtent) -> Sharing {
        if extent.is_in_reserve() {
            self.counters.copied_reads.add(1);
            return Sharing::Copy;
        }
        self.sharing(extent.held_bytes())
    }

    /// The readers' share of the arena. Whatever the limit says, it leaves appends enough.
    fn lent_bytes_max(&self) -> usize {
        let capacity = self.arena.capacity_bytes();
        let batch_bytes = BATCH_BYTES_MAX.min(capacity / 4);
        let kept_bytes = batch_bytes + self.background_bytes() + capacity / OTHER_APPENDS_SHARE;
        (capacity / 100 * self.limits.lent_percent_max).min(capacity - kept_bytes)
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

    /// Counts down the time since the last tail read. The unit is the watchdog's round.
    pub(crate) fn age_tail(&self, rounds: u32) {
        self.tail_rounds.set(self.tail_rounds.get().saturating_sub(rounds));
    }

    pub(crate) fn keep_tail_budget(&self) {
        // A larger cache would push new groups into the arena's reserve, where readers get copies.
        let bytes_max = self.limits.tail_bytes_max.min(self.arena.capacity_bytes() / 2);
        let bytes_max = match self.tail_rounds.get() {
            0 => bytes_max.min(TAIL_BYTES_UNREAD),
            _ => bytes_max,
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
    use futures_util::FutureExt;
    use palisade_engine_io::SystemClock;

    use super::*;

    const ARENA_BYTES: usize = 1 << 20;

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
        MemoryBudget::new(arena, clock, ShardLimits::default(), Arc::default())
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
    fn later_appends_leave_a_waiting_one_its_memory() {
        let budget = budget();
        let append = || budget.allocate_for_append(4096);
        let mut small: Vec<_> = std::iter::from_fn(append).map(Some).collect();
        let mut large = std::pin::pin!(budget.allocate_waiting_for(Need::Append, ARENA_BYTES / 4));

        // Each small append ends, and a new one tries to take its place.
        let is_served = (0..small.len()).rev().any(|at| {
            let is_served = large.as_mut().now_or_never().is_some();
            small[at] = None;
            small[at] = append();
            is_served
        });

        assert!(is_served);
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
