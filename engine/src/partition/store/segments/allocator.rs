//! Limits and counts the segment files that a shard preallocates at the same time.

use std::cell::Cell;

use tokio::sync::{Semaphore, SemaphorePermit};

/// The most segments that a shard preallocates at once. More would fill the device and the file
/// system's journal with fsyncs, and delay appends.
const PREALLOCATIONS_MAX: usize = 4;

/// The preallocations of one shard.
#[derive(Debug)]
pub(crate) struct SegmentAllocator {
    permits: Semaphore,
    bytes_in_flight: Cell<u64>,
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

    pub(crate) fn bytes_in_flight(&self) -> u64 {
        self.bytes_in_flight.get()
    }
}

impl Drop for Allocating<'_> {
    fn drop(&mut self) {
        self.total.set(self.total.get() - self.bytes);
    }
}
