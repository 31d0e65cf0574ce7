//! How far the running call of an archive has come.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// How far a backup, a restore or a verification has come.
///
/// It counts offsets, because a backup learns the size of its records only by reading them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Progress {
    /// The records that are done.
    pub records: u64,
    /// All records, or 0 while that is unknown. It grows if a backup has to catch up.
    pub records_total: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Counters {
    transferred_bytes: AtomicU64,
    records: AtomicU64,
    records_total: AtomicU64,
}

impl Counters {
    pub(crate) fn transferred_bytes(&self) -> u64 {
        self.transferred_bytes.load(Relaxed)
    }

    pub(crate) fn add_transferred(&self, bytes: u64) {
        self.transferred_bytes.fetch_add(bytes, Relaxed);
    }

    pub(crate) fn progress(&self) -> Progress {
        let records_total = self.records_total.load(Relaxed);
        Progress { records: self.records.load(Relaxed).min(records_total), records_total }
    }

    pub(crate) fn reset(&self) {
        self.records.store(0, Relaxed);
        self.records_total.store(0, Relaxed);
    }

    /// Sets the work that is left, from the records of each of its parts.
    pub(crate) fn set_left(&self, records: impl IntoIterator<Item = u64>) {
        let total = records.into_iter().fold(self.records.load(Relaxed), u64::saturating_add);
        self.records_total.store(total, Relaxed);
    }

    pub(crate) fn advance(&self, records: u64) {
        self.records.fetch_add(records, Relaxed);
    }
}
