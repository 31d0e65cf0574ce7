//! Records failed syncs, because one failure puts the unsynced writes to every file in doubt.
//!
//! A sync flushes the device's write cache for all files. If the flush fails, any unsynced write
//! may be lost, and the next sync of any file finds nothing to do and succeeds.
//!
//! Headers, footers, files that are replaced whole and recovery's writes then get three attempts in
//! all. A segment repair or a file of saved records fails at once. A write whose own sync fails is
//! never repeated.
//!
//! Likewise, a failed sync of a directory can drop its new names, and the next sync succeeds.
//!
//! That next sync can return before the failed one does. Each check therefore first waits for the
//! syncs that are still running, on any thread.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use super::disk::{DiskError, DiskOperation, WriteMode};
use super::running_syncs::RunningSyncs;

/// How often data is written before the failed syncs of other files count as its own failure.
const ATTEMPTS_MAX: usize = 3;

/// The failed syncs of all threads that share this value through
/// [`ThreadOptions`](super::ThreadOptions).
#[derive(Debug, Default)]
pub struct FailedSyncs {
    first: OnceLock<Arc<DiskError>>,
    count: AtomicU64,
    /// Each directory whose sync has failed, with the count just after its last failure.
    directories: Mutex<BTreeMap<PathBuf, u64>>,
    running: RunningSyncs,
}

impl FailedSyncs {
    /// Returns the first failure. From then on, data that was only [`Written`](WriteMode::Written)
    /// may be lost even though a later sync succeeded.
    #[must_use]
    pub fn first(&self) -> Option<&Arc<DiskError>> {
        self.first.get()
    }

    /// Returns the number of failures. Data is durable if the count did not change between its
    /// write and the end of the [`wait_for_running`](Self::wait_for_running) after its sync.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.count.load(Ordering::Acquire)
    }

    /// Waits until every sync and durable write that is running now has reported its result.
    pub async fn wait_for_running(&self) {
        self.running.wait().await;
    }

    /// Counts a sync or a durable write as running until the result is dropped.
    #[inline]
    #[doc(hidden)]
    pub fn begin(&self) -> impl Sized + '_ {
        self.running.begin()
    }

    /// Runs `write_and_sync`, and repeats it if any sync failed in the meantime: that failure may
    /// have dropped these writes, and their own sync then proves nothing.
    #[doc(hidden)]
    pub async fn repeat_if_any_fails<T, E: From<DiskError>>(
        &self,
        path: &Path,
        write_and_sync: impl AsyncFn() -> Result<T, E>,
    ) -> Result<T, E> {
        let mut attempts = 1;
        loop {
            let before = self.count();
            let written = write_and_sync().await?;
            match self.check_since(before, path).await {
                Ok(()) => return Ok(written),
                Err(error) if attempts == ATTEMPTS_MAX => return Err(error.into()),
                Err(_) => attempts += 1,
            }
        }
    }

    /// Fails if a sync has failed since [`count`](Self::count) returned `before`. Writers that
    /// cannot repeat their writes to `path` call this after their sync.
    #[doc(hidden)]
    pub async fn check_since(&self, before: u64, path: &Path) -> Result<(), DiskError> {
        self.wait_for_running().await;
        self.check_reported_since(before, path)
    }

    /// Like [`check_since`](Self::check_since), but does not wait for running syncs.
    pub(crate) fn check_reported_since(&self, before: u64, path: &Path) -> Result<(), DiskError> {
        if self.count() == before {
            return Ok(());
        }
        let source = std::io::Error::other(
            "the sync of another file failed and may have dropped these writes",
        );
        Err(DiskError::new(DiskOperation::Sync, path, None, source))
    }

    /// Fails if a sync of `directory` has failed since [`count`](Self::count) returned `before`.
    /// Code that has made a name since then calls this after its own sync of the directory.
    #[doc(hidden)]
    pub async fn check_names_since(&self, before: u64, directory: &Path) -> Result<(), DiskError> {
        self.wait_for_running().await;
        let directories = self.directories.lock().unwrap_or_else(PoisonError::into_inner);
        if directories.get(directory).is_none_or(|count| *count <= before) {
            return Ok(());
        }
        let source =
            std::io::Error::other("an earlier sync failed and may have dropped a new file's name");
        Err(DiskError::new(DiskOperation::SyncDirectory, directory, None, source))
    }

    /// Records `error` if it comes from a sync, and returns it.
    #[doc(hidden)]
    pub fn note(&self, error: DiskError) -> DiskError {
        if error.operation.is_sync() {
            self.add(&error);
        }
        error
    }

    /// Records the error of a durable write, which includes a cache flush, and returns it.
    #[doc(hidden)]
    pub fn note_write(&self, mode: WriteMode, error: DiskError) -> DiskError {
        // ENOSPC from a write occurs before its flush. ENOSPC from a sync means that a write-back
        // was lost.
        if mode == WriteMode::Durable && !error.is_full() {
            self.add(&error);
        }
        error
    }

    fn add(&self, error: &DiskError) {
        // These errors occur before the device is involved.
        if error.is_out_of_files() || error.is_missing() || error.is_declined_sync() {
            return;
        }
        self.first.get_or_init(|| Arc::new(error.duplicate()));
        let mut directories = self.directories.lock().unwrap_or_else(PoisonError::into_inner);
        let count = self.count.fetch_add(1, Ordering::AcqRel) + 1;
        if error.operation == DiskOperation::SyncDirectory {
            directories.insert(error.path.clone(), count);
        }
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

    #[test]
    fn write_is_repeated_after_a_failed_sync_but_not_for_ever() {
        let attempts_with = |failures: usize| {
            let failed = FailedSyncs::default();
            let attempts = std::cell::Cell::new(0);
            let write = async || {
                if attempts.replace(attempts.get() + 1) < failures {
                    failed.note(DiskError::new(
                        DiskOperation::Sync,
                        "g".as_ref(),
                        None,
                        Errno::IO.into(),
                    ));
                }
                Ok::<_, DiskError>(attempts.get())
            };
            futures_executor::block_on(failed.repeat_if_any_fails("f".as_ref(), write)).ok()
        };

        assert_eq!([0, 1, ATTEMPTS_MAX].map(attempts_with), [Some(1), Some(2), None]);
    }

    #[test]
    fn failed_directory_sync_puts_only_its_earlier_names_in_doubt() {
        let failed = FailedSyncs::default();
        let before = failed.count();

        let operation = DiskOperation::SyncDirectory;
        failed.note(DiskError::new(operation, "d".as_ref(), None, Errno::IO.into()));

        let check = |before, directory: &str| {
            futures_executor::block_on(failed.check_names_since(before, directory.as_ref()))
        };
        assert!(check(before, "d").is_err());
        assert!(check(before, "other").is_ok());
        assert!(check(failed.count(), "d").is_ok());
    }

    // A thin-provisioned device that is out of space fails write-backs with ENOSPC.
    #[test]
    fn enospc_counts_as_a_failed_sync_for_syncs_but_not_for_writes() {
        assert!(counts(DiskOperation::Sync, Errno::NOSPC));
        assert!(counts(DiskOperation::SyncAll, Errno::NOSPC));
        assert!(!counts(DiskOperation::Write, Errno::NOSPC));
        assert!(counts(DiskOperation::Write, Errno::IO));
    }

    #[test]
    fn unsupported_directory_sync_is_not_a_failed_sync() {
        for errno in [Errno::INVAL, Errno::ROFS, Errno::ACCESS] {
            assert!(!counts(DiskOperation::SyncDirectory, errno), "{errno}");
        }
        assert!(counts(DiskOperation::SyncDirectory, Errno::IO));
    }
}
