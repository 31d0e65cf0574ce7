//! Notifies readers on any thread that committed records were truncated, even between their reads.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use palisade_engine_format::id::Offset;

/// The value for "no truncation". A truncation to this offset would drop nothing.
const NO_TRUNCATION: u64 = u64::MAX;

/// The watches of all readers of one partition.
#[derive(Debug, Default)]
pub(crate) struct TruncationWatches(Mutex<Vec<Weak<AtomicU64>>>);

/// The lowest offset that a partition was truncated to since one reader last checked.
#[derive(Debug)]
pub(crate) struct TruncationWatch(Arc<AtomicU64>);

impl TruncationWatches {
    /// Creates a watch that sees every later truncation.
    pub(crate) fn watch(&self) -> TruncationWatch {
        let lowest = Arc::new(AtomicU64::new(NO_TRUNCATION));
        let mut watches = self.lock();
        if watches.len() == watches.capacity() {
            watches.retain(|watch| watch.strong_count() > 0);
        }
        watches.push(Arc::downgrade(&lowest));
        TruncationWatch(lowest)
    }

    /// Records a truncation. The shard calls this before it admits another record at or above `to`.
    pub(crate) fn note(&self, to: Offset) {
        for watch in self.lock().iter().filter_map(Weak::upgrade) {
            watch.fetch_min(to.0, Ordering::AcqRel);
        }
    }

    /// Adopts the watches of the log that this one replaces, whose readers may still hold batches.
    pub(crate) fn adopt(&self, earlier: &TruncationWatches) {
        self.lock().append(&mut earlier.lock());
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Weak<AtomicU64>>> {
        // Every change leaves the list consistent, so a poisoned lock is harmless.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TruncationWatch {
    /// Returns the lowest truncation offset since the last call, if any.
    pub(crate) fn take(&self) -> Option<Offset> {
        let is_truncated = self.0.load(Ordering::Acquire) != NO_TRUNCATION;
        is_truncated.then(|| Offset(self.0.swap(NO_TRUNCATION, Ordering::AcqRel)))
    }
}
