//! The arena's memory: one anonymous map, a reference count for each run of blocks, and a queue
//! through which any thread returns freed runs.
//!
//! This is the arena's only `unsafe` code. A run is either written by its single holder or read by
//! many holders, never both.

use std::ops::Range;
use std::ptr::NonNull;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use crossbeam::queue::ArrayQueue;
use memmap2::{Advice, MmapMut};
use palisade_engine_format::id::BLOCK_BYTES;
use tokio::sync::Notify;

use super::buddy::reserve_of;
use super::ref_count::{RefCount, Released};

/// A canary that debug builds write at the start of each freed block and check on reallocation. It
/// detects a write after free, even by the kernel. Memory checkers cannot do that, because the
/// region is a single map and they do not see the kernel's writes.
const CANARY: u64 = 0x5041_4c49_484f_4d45;

/// A run of blocks, by first block and count.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    pub(super) first: u32,
    pub(super) blocks: u32,
}

/// The mapped memory and its reference counts. It stays mapped until the arena and every extent are
/// dropped.
pub(crate) struct Region {
    start: NonNull<u8>,
    length_bytes: usize,
    /// The reference counts, indexed by the first block of an allocated run.
    ref_counts: Box<[RefCount]>,
    /// The number of blocks in runs that readers have pinned.
    pinned_blocks: AtomicU32,
    /// Freed runs that are not yet in the free list. Runs are disjoint and not empty, so one slot
    /// per block is always enough.
    returned: ArrayQueue<Run>,
    /// The blocks that readers must not pin.
    reserve: Range<u32>,
    /// The tasks that wait for memory. Without any, a free skips the lock in `changed`.
    waiters: AtomicU32,
    changed: Notify,
    /// For each block, whether it holds the canary. Empty in release builds.
    marked: Box<[AtomicBool]>,
    /// Owns the map. All access goes through `start`.
    map: MmapMut,
}

// SAFETY: the map is not bound to a thread, and `Region` hands out no reference to its bytes. Only
// `Hold` does, under the rules stated there. Every other field is `Send + Sync` by itself.
unsafe impl Send for Region {}
// SAFETY: as above.
unsafe impl Sync for Region {}

impl Region {
    /// Maps `blocks` blocks of zeros.
    pub(super) fn map(blocks: u32) -> std::io::Result<Region> {
        let length_bytes = blocks as usize * BLOCK_BYTES;
        let mut map = MmapMut::map_anon(length_bytes)?;
        // With scattered 4 KiB pages, a 1 MiB operation reaches the device as hundreds of fragments
        // and takes twice as long; see docs/STORAGE.md#the-read-path. Without huge pages the arena
        // is slower but still correct.
        if let Err(error) = map.advise(Advice::HugePage) {
            tracing::debug!(%error, "the arena has no huge pages");
        }
        // The ring pins the arena's pages, and a `fork` copies pinned pages at once.
        if let Err(error) = map.advise(Advice::DontFork) {
            tracing::debug!(%error, "a fork will copy the arena");
        }
        let start = NonNull::new(map.as_mut_ptr()).expect("a map is never at address zero");
        assert!(start.addr().get().is_multiple_of(BLOCK_BYTES), "maps start on a page");
        Ok(Region {
            start,
            length_bytes,
            ref_counts: (0..blocks).map(|_| RefCount::default()).collect(),
            pinned_blocks: AtomicU32::new(0),
            returned: ArrayQueue::new(blocks as usize),
            reserve: reserve_of(blocks),
            waiters: AtomicU32::new(0),
            changed: Notify::new(),
            marked: (0..if cfg!(debug_assertions) { blocks } else { 0 })
                .map(|_| AtomicBool::new(false))
                .collect(),
            map,
        })
    }

    /// Faults in all pages now instead of on first use. This changes no byte and takes 100 ms or
    /// more.
    pub(crate) fn populate(&self) -> std::io::Result<()> {
        self.map.advise(Advice::PopulateWrite)
    }

    /// The address of the first byte.
    pub(crate) fn start(&self) -> NonNull<u8> {
        self.start
    }

    /// The size of the map.
    pub(crate) fn length_bytes(&self) -> usize {
        self.length_bytes
    }

    /// Returns the size of the live runs that readers have pinned.
    pub(super) fn pinned_bytes(&self) -> usize {
        self.pinned_blocks.load(Ordering::Relaxed) as usize * BLOCK_BYTES
    }

    /// Pops one freed run from the return queue.
    pub(super) fn take_returned(&self) -> Option<Run> {
        self.returned.pop()
    }

    fn free_run(&self, run: Run) {
        for (block, is_marked) in self.marks_of(run) {
            // SAFETY: the block is inside the map and aligned. Its last holder has released it, and
            // it cannot be reallocated before it is pushed to the queue below, so this is the only
            // access.
            unsafe { self.head_of(block).write(CANARY) };
            is_marked.store(true, Ordering::Relaxed);
        }
        self.returned.push(run).expect("the queue has a slot for each block");
        self.wake_waiters();
    }

    /// Repeats `attempt` after each free and each [`wake_waiters`](Self::wake_waiters), until it
    /// succeeds.
    pub(super) async fn wait_until<T>(&self, mut attempt: impl FnMut() -> Option<T>) -> T {
        let _waiter = Waiter::new(&self.waiters);
        loop {
            let changed = self.changed.notified();
            if let Some(result) = attempt() {
                return result;
            }
            changed.await;
        }
    }

    #[inline]
    pub(super) fn wake_waiters(&self) {
        // The count and the return queue are sequentially consistent. So either a waiter's attempt
        // finds a freed run, or the thread that has freed it finds the waiter.
        if self.waiters.load(Ordering::SeqCst) > 0 {
            self.changed.notify_waiters();
        }
    }
}

/// Counts a waiting task until it is dropped.
struct Waiter<'a>(&'a AtomicU32);

impl<'a> Waiter<'a> {
    fn new(count: &'a AtomicU32) -> Waiter<'a> {
        count.fetch_add(1, Ordering::SeqCst);
        Waiter(count)
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Region {
    /// Checks the canaries of a run that is being allocated: nothing may have written to its blocks
    /// while they were free.
    fn assert_untouched(&self, run: Run) {
        for (block, is_marked) in self.marks_of(run) {
            if is_marked.swap(false, Ordering::Relaxed) {
                // SAFETY: as in `free_run`. The block has just left the free list and has not been
                // handed to a caller yet.
                let mark = unsafe { self.head_of(block).read_volatile() };
                assert!(mark == CANARY, "block {block} was written after it was freed");
            }
        }
    }

    fn marks_of(&self, run: Run) -> impl Iterator<Item = (usize, &AtomicBool)> {
        let blocks = run.first as usize..(run.first + run.blocks) as usize;
        self.marked.iter().enumerate().take(blocks.end).skip(blocks.start)
    }

    fn head_of(&self, block: usize) -> *mut u64 {
        self.start.as_ptr().wrapping_add(block * BLOCK_BYTES).cast()
    }
}

impl std::fmt::Debug for Region {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Region").field("length_bytes", &self.length_bytes).finish_non_exhaustive()
    }
}

/// A counted reference to a run of blocks. None of the blocks is reallocated while it lives.
#[derive(Debug)]
pub(super) struct Hold {
    region: Arc<Region>,
    run: Run,
}

impl Hold {
    /// Takes the first reference to a newly allocated run.
    pub(super) fn first(region: &Arc<Region>, run: Run) -> Hold {
        let is_free = region.ref_counts[run.first as usize].acquire_first();
        assert!(is_free, "block {} is allocated twice", run.first);
        region.assert_untouched(run);
        Hold { region: Arc::clone(region), run }
    }

    pub(super) fn region(&self) -> &Arc<Region> {
        &self.region
    }

    /// Returns the size of the run.
    pub(super) fn capacity_bytes(&self) -> usize {
        self.run.blocks as usize * BLOCK_BYTES
    }

    /// The address of the run's first byte, for the kernel.
    pub(super) fn start(&self) -> *mut u8 {
        let position = self.run.first as usize * BLOCK_BYTES;
        self.region.start.as_ptr().wrapping_add(position)
    }

    /// Returns the bytes in `range`.
    pub(super) fn bytes(&self, range: Range<usize>) -> &[u8] {
        let pointer = self.pointer_to(&range);
        // SAFETY: `pointer` is valid for `range.len()` bytes (checked by `pointer_to`) while the
        // region lives, which `self.region` ensures. The bytes are initialised, because the map
        // starts zeroed. Nothing writes them during the borrow: `bytes_mut` needs `&mut` on the
        // only reference, and a kernel operation that writes owns the only reference (`Extent`).
        unsafe { std::slice::from_raw_parts(pointer, range.len()) }
    }

    /// Returns the bytes in `range` for writing.
    pub(super) fn bytes_mut(&mut self, range: Range<usize>) -> &mut [u8] {
        self.assert_unique();
        let pointer = self.pointer_to(&range);
        // SAFETY: the bytes are valid and initialised as in `bytes`. This is the only `Hold` on the
        // run (asserted) and it is borrowed mutably, so no other reference to the bytes exists.
        unsafe { std::slice::from_raw_parts_mut(pointer, range.len()) }
    }

    /// Keeps the first `blocks` blocks and frees the rest.
    pub(super) fn shrink(&mut self, blocks: u32) {
        self.assert_unique();
        assert!(blocks > 0, "a run must not be empty");
        if blocks >= self.run.blocks {
            return;
        }
        let rest = Run { first: self.run.first + blocks, blocks: self.run.blocks - blocks };
        self.run.blocks = blocks;
        self.region.free_run(rest);
    }

    /// Marks the run as pinned by a reader until its last reference is dropped.
    pub(super) fn mark_pinned(&self) {
        if self.ref_count().mark_pinned() {
            self.region.pinned_blocks.fetch_add(self.run.blocks, Ordering::Relaxed);
        }
    }

    pub(super) fn is_pinned(&self) -> bool {
        self.ref_count().is_pinned()
    }

    pub(super) fn overlaps_reserve(&self) -> bool {
        let reserve = &self.region.reserve;
        self.run.first < reserve.end && reserve.start < self.run.first + self.run.blocks
    }

    fn pointer_to(&self, range: &Range<usize>) -> *mut u8 {
        assert!(range.start <= range.end, "a range must not end before it starts");
        assert!(range.end <= self.capacity_bytes(), "a range must end inside its run");
        self.start().wrapping_add(range.start)
    }

    fn ref_count(&self) -> &RefCount {
        &self.region.ref_counts[self.run.first as usize]
    }

    fn assert_unique(&self) {
        assert!(self.ref_count().is_unique(), "a shared run must not be changed");
    }
}

impl Clone for Hold {
    fn clone(&self) -> Hold {
        self.ref_count().acquire();
        Hold { region: Arc::clone(&self.region), run: self.run }
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        if let Released::Free { was_pinned } = self.ref_count().release() {
            if was_pinned {
                self.region.pinned_blocks.fetch_sub(self.run.blocks, Ordering::Relaxed);
            }
            self.region.free_run(self.run);
        }
    }
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use super::*;
    use crate::arena::Arena;

    #[test]
    #[should_panic(expected = "was written after it was freed")]
    fn write_after_free_is_detected() {
        let arena = Arena::new(4 * BLOCK_BYTES);
        let mut extent = arena.allocate(2 * BLOCK_BYTES).unwrap();
        let second = extent.start().wrapping_add(BLOCK_BYTES);
        drop(extent);

        // SAFETY: the block is mapped while `arena` lives, and no reference to it exists. The write
        // imitates the kernel completing an operation whose buffer was dropped.
        unsafe { second.write(7) };

        drop(arena.allocate(4 * BLOCK_BYTES));
    }
}
