//! The lock files of data directories.

use std::fs::File;

/// A locked file that is explicitly unlocked on drop.
///
/// Closing it is not always enough: a forked child holds a duplicate descriptor until it calls
/// `exec`.
#[derive(Debug)]
pub(crate) struct LockedFile(pub(crate) File);

impl Drop for LockedFile {
    fn drop(&mut self) {
        if let Err(error) = self.0.unlock() {
            tracing::debug!(%error, "unlock failed; the lock is released when its file closes");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_descriptor_does_not_keep_the_lock() {
        let scratch = tempfile::tempdir_in(".").unwrap();
        let open = || File::create(scratch.path().join("lock")).unwrap();
        let held = LockedFile(open());
        held.0.try_lock().unwrap();
        let _copy = held.0.try_clone().unwrap();
        assert!(open().try_lock().is_err());

        drop(held);

        open().try_lock().unwrap();
    }
}
