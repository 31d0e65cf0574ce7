//! What a failed sync leaves behind: doubt about every other one.
//!
//! A sync empties the device's cache for all files there. Where that fails, what anybody had written and not synced by then may be
//! lost, and the next sync, of whichever file, finds nothing to do and succeeds.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use super::disk::{DiskError, DiskOperation, WriteMode};

/// The syncs that have failed in this process, over all threads that were [given](super::ThreadOptions) the same one.
#[derive(Debug, Default)]
pub struct FailedSyncs {
    first: OnceLock<Arc<DiskError>>,
    count: AtomicU64,
}

impl FailedSyncs {
    /// The first that failed. Since then bytes that were [`Written`](WriteMode::Written) may be lost although a later sync succeeded.
    #[must_use]
    pub fn first(&self) -> Option<&Arc<DiskError>> {
        self.first.get()
    }

    /// How many have failed. What was written and synced while this did not change is durable.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.count.load(Ordering::Acquire)
    }

    /// Takes note of an error if it is that of a sync, and returns it.
    pub(super) fn note(&self, error: DiskError) -> DiskError {
        use DiskOperation::{Sync, SyncAll, SyncDirectory};
        if matches!(error.operation, Sync | SyncAll | SyncDirectory) {
            self.add(&error);
        }
        error
    }

    /// Takes note of the error of a write, and returns it: one that was to be durable ends with a sync of the device's cache.
    pub(super) fn note_write(&self, mode: WriteMode, error: DiskError) -> DiskError {
        // A write that finds no room fails before its sync. A sync that finds none has lost a
        // write-back.
        if mode == WriteMode::Durable && !error.is_full() {
            self.add(&error);
        }
        error
    }

    fn add(&self, error: &DiskError) {
        // Then nothing was asked of the device.
        if error.is_out_of_files() || error.is_missing() || error.is_declined_sync() {
            return;
        }
        self.first.get_or_init(|| Arc::new(error.duplicate()));
        self.count.fetch_add(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    fn counts(operation: DiskOperation, errno: Errno) -> bool {
        let failed = FailedSyncs::default();
        let error = failed.note(DiskError::new(operation, "f".as_ref(), None, errno.into()));
        if operation == DiskOperation::Write {
            failed.note_write(WriteMode::Durable, error);
        }
        failed.first().is_some()
    }

    // A thin device that has run out of room fails write-backs with ENOSPC.
    #[test]
    fn sync_without_room_has_failed_but_a_write_without_room_has_not_synced() {
        assert!(counts(DiskOperation::Sync, Errno::NOSPC));
        assert!(counts(DiskOperation::SyncAll, Errno::NOSPC));
        assert!(!counts(DiskOperation::Write, Errno::NOSPC));
        assert!(counts(DiskOperation::Write, Errno::IO));
    }

    #[test]
    fn directory_that_takes_no_sync_casts_no_doubt_on_others() {
        for errno in [Errno::INVAL, Errno::ROFS, Errno::ACCESS] {
            assert!(!counts(DiskOperation::SyncDirectory, errno), "{errno}");
        }
        assert!(counts(DiskOperation::SyncDirectory, Errno::IO));
    }
}
