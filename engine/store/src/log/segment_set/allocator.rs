//! Limits and counts the segment files that a shard preallocates at the same time.

use std::cell::Cell;

use tokio::sync::{Semaphore, SemaphorePermit};

/// The most segments that a shard preallocates at once. More would fill the device and the file
/// system's journal with fsyncs, and delay appends.
const PREALLOCATIONS_MAX: usize = 4;

/// Allocated disk space that holds no records yet.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Preallocated {
    pub(crate) active_bytes: u64,
    pub(crate) next_bytes: u64,
}

/// The preallocations of one shard.
#[derive(Debug)]
pub(crate) struct SegmentAllocator {
    permits: Semaphore,
    bytes_in_flight: Cell<u64>,
    /// The sum of the shares of all partitions.
    shares: Cell<Preallocated>,
}

/// Counts a file that is being preallocated, until it is dropped.
#[derive(Debug)]
pub(crate) struct Allocating<'a> {
    total: &'a Cell<u64>,
    bytes: u64,
}

impl Default for SegmentAllocator {
    fn default() -> Self {
        SegmentAllocator {
            permits: Semaphore::new(PREALLOCATIONS_MAX),
            bytes_in_flight: Cell::new(0),
            shares: Cell::default(),
        }
    }
}

impl SegmentAllocator {
    /// Waits until one more partition may preallocate its next segment.
    pub(crate) async fn acquire(&self) -> SemaphorePermit<'_> {
        self.permits.acquire().await.expect("the semaphore is never closed")
    }

    pub(crate) fn count(&self, bytes: u64) -> Allocating<'_> {
        self.bytes_in_flight.set(self.bytes_in_flight.get() + bytes);
        Allocating { total: &self.bytes_in_flight, bytes }
    }

    /// The total size of the files that are being created.
    pub(crate) fn bytes_in_flight(&self) -> u64 {
        self.bytes_in_flight.get()
    }

    /// Changes one partition's share of the total from `old` to `new`.
    pub(crate) fn replace_share(&self, old: Preallocated, new: Preallocated) {
        let total = self.shares.get();
        self.shares.set(Preallocated {
            active_bytes: total.active_bytes - old.active_bytes + new.active_bytes,
            next_bytes: total.next_bytes - old.next_bytes + new.next_bytes,
        });
    }

    /// The total of the shard. Files that are being created count as next segments.
    pub(crate) fn preallocated(&self) -> Preallocated {
        let shares = self.shares.get();
        Preallocated { next_bytes: shares.next_bytes + self.bytes_in_flight.get(), ..shares }
    }
}

impl Drop for Allocating<'_> {
    fn drop(&mut self) {
        self.total.set(self.total.get() - self.bytes);
    }
}
