//! The arena: one region of block-aligned memory per shard, allocated in extents that can be shared
//! without copying.
//!
//! The arena's size is the shard's memory bound. Only the owning thread allocates, but any thread
//! may free. After [`Arena::new`], allocating, freezing, sharing and freeing an extent make no heap
//! allocation.
//!
//! A child process does not inherit an arena. Code that runs between `fork` and `exec` must not
//! touch an extent, or a batch that was read without a copy.

mod buddy;
mod ref_count;
#[expect(unsafe_code, reason = "references into the arena's map, guarded by its counts")]
mod region;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use palisade_engine_format::id::BLOCK_BYTES;

use self::buddy::{FreeBlocks, ORDER_MAX};
use self::region::{Hold, Run};

pub(crate) use self::region::Region;

/// The largest extent that an arena allocates: four times the largest batch.
pub const EXTENT_BYTES_MAX: usize = BLOCK_BYTES << ORDER_MAX;

const _: () = assert!(EXTENT_BYTES_MAX >= 8 << 20);

/// A shard's I/O buffer pool. It is cheap to clone on its own thread and is not `Send`.
#[derive(Clone, Debug)]
pub struct Arena {
    region: Arc<Region>,
    free: Rc<RefCell<FreeBlocks>>,
}

impl Arena {
    /// Creates an arena of `capacity_bytes`, rounded up to whole blocks.
    ///
    /// # Panics
    ///
    /// If the memory cannot be mapped. [`Arena::map`] returns an error instead.
    #[must_use]
    pub fn new(capacity_bytes: usize) -> Arena {
        Arena::map(capacity_bytes).unwrap_or_else(|error| {
            panic!("cannot map an arena of {capacity_bytes} bytes: {error}")
        })
    }

    /// Creates an arena of `capacity_bytes`, rounded up to whole blocks.
    ///
    /// # Errors
    ///
    /// The memory cannot be mapped (`ENOMEM`), or the capacity exceeds 2^32 blocks.
    pub fn map(capacity_bytes: usize) -> std::io::Result<Arena> {
        let blocks = u32::try_from(capacity_bytes.max(1).div_ceil(BLOCK_BYTES))
            .map_err(|error| std::io::Error::new(std::io::ErrorKind::OutOfMemory, error))?;
        Ok(Arena {
            region: Arc::new(Region::map(blocks)?),
            free: Rc::new(RefCell::new(FreeBlocks::new(blocks))),
        })
    }

    /// Allocates a block-aligned extent of `bytes`.
    ///
    /// Returns `None` if no contiguous run of that size is free, or if `bytes` exceeds
    /// [`EXTENT_BYTES_MAX`].
    #[must_use]
    pub fn allocate(&self, bytes: usize) -> Option<Extent> {
        let blocks = blocks_of(bytes)?;
        let first = self.collect_returned().take(blocks)?;
        Some(self.extent(Run { first, blocks }, bytes))
    }

    /// Like [`allocate`](Self::allocate), but leaves the reserve for the largest batch free.
    #[doc(hidden)]
    #[must_use]
    pub fn allocate_outside_reserve(&self, bytes: usize) -> Option<Extent> {
        let blocks = blocks_of(bytes)?;
        let first = self.collect_returned().take_outside_reserve(blocks)?;
        Some(self.extent(Run { first, blocks }, bytes))
    }

    fn extent(&self, run: Run, bytes: usize) -> Extent {
        Extent { hold: Hold::first(&self.region, run), length: bytes }
    }

    /// Repeats an attempt to allocate whenever memory has been freed, on any thread. An attempt
    /// that fails must not allocate and free an extent, or it would wake itself.
    #[doc(hidden)]
    pub async fn wait_until<T>(&self, attempt: impl FnMut() -> Option<T>) -> T {
        self.region.wait_until(attempt).await
    }

    /// Has the attempts of [`wait_until`](Self::wait_until) repeated, because they can evict more.
    #[doc(hidden)]
    #[inline]
    pub fn wake_waiters(&self) {
        self.region.wake_waiters();
    }

    /// Like [`allocate`](Self::allocate), but the extent also holds the blocks up to the next power
    /// of two. Beside a short-lived extent, they would attract small ones that fragment the arena.
    #[must_use]
    pub fn allocate_padded(&self, bytes: usize) -> Option<Extent> {
        Some(Extent { length: bytes, ..self.allocate(bytes.checked_next_power_of_two()?)? })
    }

    /// Returns whether an extent of `bytes` could be allocated if the arena were empty.
    #[must_use]
    pub fn could_lend(&self, bytes: usize) -> bool {
        // The buddy allocator takes a run from a chunk of the next power of two.
        let blocks = blocks_of(bytes).and_then(u32::checked_next_power_of_two);
        let bytes = blocks.map(|blocks| blocks as usize * BLOCK_BYTES);
        bytes.is_some_and(|bytes| bytes <= self.capacity_bytes().min(EXTENT_BYTES_MAX))
    }

    /// Returns the arena's size.
    #[must_use]
    #[inline]
    pub fn capacity_bytes(&self) -> usize {
        self.region.length_bytes()
    }

    /// Returns the number of free bytes. They may be fragmented, so an allocation of that size can
    /// still fail.
    #[must_use]
    pub fn available_bytes(&self) -> usize {
        self.collect_returned().count() as usize * BLOCK_BYTES
    }

    /// Returns the bytes that readers have pinned: the total size of the live extents marked by
    /// [`SharedExtent::mark_lent`].
    #[must_use]
    pub fn lent_bytes(&self) -> usize {
        self.region.pinned_bytes()
    }

    /// Returns whether `bytes` points into this arena.
    #[must_use]
    pub fn contains(&self, bytes: &[u8]) -> bool {
        let start = self.region.start().addr().get();
        let arena = start..start + self.region.length_bytes();
        let bytes = bytes.as_ptr_range();
        arena.contains(&bytes.start.addr()) && bytes.end.addr() <= arena.end
    }

    /// Returns the mapped memory, for registration with a ring.
    pub(crate) fn region(&self) -> &Arc<Region> {
        &self.region
    }

    /// Moves freed runs from the return queue to the free list, and borrows the free list. Runs
    /// that are freed later wait for the next call.
    fn collect_returned(&self) -> std::cell::RefMut<'_, FreeBlocks> {
        let mut free = self.free.borrow_mut();
        while let Some(run) = self.region.take_returned() {
            free.free_run(run.first, run.blocks);
        }
        free
    }
}

/// Returns the number of blocks that `bytes` need. An empty extent takes one block, so that it has
/// an address.
fn blocks_of(bytes: usize) -> Option<u32> {
    u32::try_from(bytes.max(1).div_ceil(BLOCK_BYTES)).ok()
}

/// A writable buffer in the arena with a single owner.
#[derive(Debug)]
pub struct Extent {
    /// The only reference to the run until [`freeze`](Extent::freeze).
    hold: Hold,
    length: usize,
}

impl Extent {
    /// Returns the bytes.
    #[must_use]
    #[inline]
    pub fn as_slice(&self) -> &[u8] {
        self.hold.bytes(0..self.length)
    }

    /// Returns the bytes for writing. A new extent is initialised, but its content is unspecified.
    #[inline]
    pub fn as_mut_slice(&mut self) -> &mut [u8] {
        self.hold.bytes_mut(0..self.length)
    }

    /// Returns the length in bytes: the requested size, or less after
    /// [`truncate`](Extent::truncate).
    #[must_use]
    pub fn len(&self) -> usize {
        self.length
    }

    /// Returns whether the length is zero.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Shortens the extent to `bytes` and frees the blocks past the new end. Does nothing if the
    /// extent is already that short.
    pub fn truncate(&mut self, bytes: usize) {
        if let Some(blocks) = blocks_of(bytes).filter(|_| bytes < self.length) {
            self.length = bytes;
            self.hold.shrink(blocks);
        }
    }

    /// Makes the extent immutable, so that it can be shared.
    #[must_use]
    pub fn freeze(self) -> SharedExtent {
        SharedExtent { hold: self.hold, range: 0..self.length }
    }

    /// Returns a pointer for the kernel to write through. The extent must outlive the operation.
    pub(crate) fn start(&mut self) -> *mut u8 {
        self.hold.start()
    }

    /// Returns all of the extent's blocks, because direct I/O reads whole ones.
    pub(crate) fn blocks_mut(&mut self) -> &mut [u8] {
        self.hold.bytes_mut(0..self.block_bytes())
    }

    /// Returns the length, rounded up to whole blocks. The kernel may write that much from
    /// [`start`](Extent::start).
    pub(crate) fn block_bytes(&self) -> usize {
        self.length.next_multiple_of(BLOCK_BYTES)
    }

    pub(crate) fn region(&self) -> &Arc<Region> {
        self.hold.region()
    }
}

/// An immutable, reference-counted buffer in the arena.
///
/// `Clone` does not copy the bytes. The memory is freed when the last reference is dropped.
#[derive(Clone, Debug)]
pub struct SharedExtent {
    hold: Hold,
    range: Range<usize>,
}

impl SharedExtent {
    /// Returns the bytes.
    #[must_use]
    #[inline]
    pub fn as_slice(&self) -> &[u8] {
        self.hold.bytes(self.range.clone())
    }

    /// Returns a sub-range that shares the same memory.
    ///
    /// # Panics
    ///
    /// If `range` is out of bounds.
    #[must_use]
    pub fn slice(&self, range: Range<usize>) -> SharedExtent {
        assert!(range.start <= range.end && range.end <= self.range.len());
        let start = self.range.start + range.start;
        SharedExtent { hold: self.hold.clone(), range: start..start + range.len() }
    }

    /// Returns the length in bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.range.len()
    }

    /// Returns whether the length is zero.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.range.is_empty()
    }

    /// Marks the extent as pinned by a reader, which may keep its part indefinitely.
    ///
    /// The whole extent counts towards [`Arena::lent_bytes`] until its last reference is dropped.
    pub fn mark_lent(&self) {
        self.hold.mark_pinned();
    }

    /// Returns whether the extent takes a part of the reserve for the largest batch. A reader then
    /// gets a copy.
    #[doc(hidden)]
    #[must_use]
    pub fn is_in_reserve(&self) -> bool {
        self.hold.overlaps_reserve()
    }

    /// Returns whether [`mark_lent`](Self::mark_lent) has been called on any part of the extent.
    #[must_use]
    pub fn is_lent(&self) -> bool {
        self.hold.is_pinned()
    }

    /// Returns the arena bytes that this reference keeps allocated: the whole extent, even if this
    /// is only a slice of it.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        self.hold.capacity_bytes()
    }

    /// Converts to [`Bytes`] without copying. The extent stays allocated while the `Bytes` lives.
    ///
    /// This makes one small heap allocation, for the owner that `Bytes` needs.
    #[must_use]
    pub fn into_bytes(self) -> Bytes {
        Bytes::from_owner(self)
    }

    pub(crate) fn region(&self) -> &Arc<Region> {
        self.hold.region()
    }
}

impl AsRef<[u8]> for SharedExtent {
    fn as_ref(&self) -> &[u8] {
        self.as_slice()
    }
}
