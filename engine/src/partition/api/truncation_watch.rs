//! Tells readers on any thread that committed records were truncated, also while they have no read
//! under way.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use crate::id::Offset;

/// No cut can go there: it would drop nothing.
const NO_CUT: u64 = u64::MAX;

/// The watches of all readers of one partition.
#[derive(Debug, Default)]
pub(crate) struct CutWatches(Mutex<Vec<Weak<AtomicU64>>>);

/// The lowest offset that a partition was cut to since one reader last looked.
#[derive(Debug)]
pub(crate) struct CutWatch(Arc<AtomicU64>);

impl CutWatches {
    /// Starts a watch that sees every later cut.
    pub(crate) fn watch(&self) -> CutWatch {
        let lowest = Arc::new(AtomicU64::new(NO_CUT));
        let mut watches = self.lock();
        if watches.len() == watches.capacity() {
            watches.retain(|watch| watch.strong_count() > 0);
        }
        watches.push(Arc::downgrade(&lowest));
        CutWatch(lowest)
    }

    /// Notes a cut. The shard calls this before it admits another record at or above `to`.
    pub(crate) fn note(&self, to: Offset) {
        for watch in self.lock().iter().filter_map(Weak::upgrade) {
            watch.fetch_min(to.0, Ordering::AcqRel);
        }
    }

    /// Takes over the watches of the log that this one replaces: its readers may still hold
    /// batches.
    pub(crate) fn adopt(&self, earlier: &CutWatches) {
        self.lock().append(&mut earlier.lock());
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Weak<AtomicU64>>> {
        // Every change leaves the list whole, so a panic elsewhere harms nothing.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CutWatch {
    /// Returns the lowest cut since the last call, if there was one.
    pub(crate) fn take(&self) -> Option<Offset> {
        let is_cut = self.0.load(Ordering::Acquire) != NO_CUT;
        is_cut.then(|| Offset(self.0.swap(NO_CUT, Ordering::AcqRel)))
    }
}
