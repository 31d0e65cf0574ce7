//! Syncs whole file systems without missing a failed write-back.
//!
//! `syncfs` reports a failure once to each descriptor that was open when the failure occurred. A
//! descriptor opened later misses it if another program has already seen it. This module therefore
//! keeps a descriptor open from before the first write. Source: syncfs(2).

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io;
use std::os::linux::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use rustix::fs::OFlags;

use super::file_system::{FileSystem, KernelVersion};
use super::regular::open_regular;

/// The open directory through which a file system is synced, or `None` if its `syncfs` proves
/// nothing. It is locked during a sync, because only one of two concurrent calls would see a
/// failure.
type Witness = Arc<Mutex<Option<File>>>;

/// The file systems that one disk writes to, by device number. Every call blocks.
#[derive(Debug, Default)]
pub(crate) struct FileSystemSyncs {
    witnesses: Mutex<HashMap<u64, Witness>>,
}

impl FileSystemSyncs {
    /// Opens the witness for the file system that holds, or will hold, `file`. Call this before
    /// writing to the file.
    pub(crate) fn watch(&self, file: &Path) -> io::Result<()> {
        self.witness_above(file).map(drop)
    }

    /// Syncs each file system that holds one of `files`.
    ///
    /// Fails with [`io::ErrorKind::Unsupported`] where only a sync of each file proves durability.
    pub(crate) fn sync(&self, files: &[PathBuf]) -> io::Result<()> {
        let mut synced = HashSet::new();
        for path in files {
            let device = std::fs::metadata(path)?.st_dev();
            if !synced.insert(device) {
                continue;
            }
            let file = open_regular(path, OFlags::RDONLY)?;
            let (watched, witness) = self.witness_above(path)?;
            let mut witness = witness.lock().unwrap_or_else(PoisonError::into_inner);
            let Some(directory) = witness.take_if(|_| watched == device) else {
                let reason = "a sync of this file system would prove nothing";
                return Err(io::Error::new(io::ErrorKind::Unsupported, reason));
            };
            // A failure drops the witness permanently. The next `syncfs` would succeed, although a
            // later call may include the file whose write-back failed.
            rustix::fs::syncfs(&directory)?;
            // If the file system has no journal, or an idle one, `syncfs` does not flush the
            // device's cache, or flushes it before the last blocks arrive. An fsync of a file does
            // flush it. Source: linux/fs/sync.c, xfs_file_fsync.
            rustix::fs::fsync(&file)?;
            *witness = Some(directory);
        }
        Ok(())
    }

    fn witness_above(&self, file: &Path) -> io::Result<(u64, Witness)> {
        let parent = file.parent().filter(|parent| !parent.as_os_str().is_empty());
        let directory = parent.unwrap_or(Path::new("."));
        let device = std::fs::metadata(directory)?.st_dev();
        let mut witnesses = self.witnesses.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(witness) = witnesses.get(&device) {
            return Ok((device, Arc::clone(witness)));
        }
        let file_system = FileSystem::of(&rustix::fs::statfs(directory)?);
        let is_reliable = file_system.has_reliable_syncfs(KernelVersion::running());
        let opened = is_reliable.then(|| File::open(directory)).transpose()?;
        let witness = Arc::new(Mutex::new(opened));
        witnesses.insert(device, Arc::clone(&witness));
        Ok((device, witness))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // Like FUSE, procfs returns success from `syncfs` and does nothing.
    #[test]
    fn file_system_that_is_not_known_to_sync_is_refused() {
        let refused = FileSystemSyncs::default().sync(&["/proc/version".into()]).unwrap_err();

        assert_eq!(refused.kind(), io::ErrorKind::Unsupported);
    }
}
