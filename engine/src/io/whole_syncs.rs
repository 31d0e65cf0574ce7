//! Syncs of whole file systems that miss no failed write-back.
//!
//! `syncfs` reports a failure once to each descriptor that was open when it happened. A descriptor
//! opened later learns nothing if another program has been told, so one is kept from before the
//! first write. Source: syncfs(2).

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::linux::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use rustix::fs::OFlags;

use super::file_system::{FileSystem, KernelVersion};
use super::regular::open_regular;

/// The directory through which a file system is synced, or `None` if its `syncfs` proves nothing.
/// It is locked during a sync, because only one of two concurrent calls would be told of a failure.
type Witness = Arc<Mutex<Option<File>>>;

/// The file systems that one disk writes to, by device number. Every call blocks.
#[derive(Debug, Default)]
pub(super) struct WholeSyncs {
    witnesses: Mutex<BTreeMap<u64, Witness>>,
}

impl WholeSyncs {
    /// Starts to watch the file system on which `file` lies or will lie. Call it before writing to
    /// the file.
    pub(super) fn watch(&self, file: &Path) -> io::Result<()> {
        self.witness_above(file).map(drop)
    }

    /// Syncs each file system that holds one of `files`.
    ///
    /// Fails with [`io::ErrorKind::Unsupported`] where only a sync of each file proves durability.
    pub(super) fn sync(&self, files: &[PathBuf]) -> io::Result<()> {
        let mut synced = BTreeSet::new();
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
            // After a failure the witness is gone for good: the next `syncfs` would succeed,
            // although the file whose write-back failed may be among those of a later call.
            rustix::fs::syncfs(&directory)?;
            // Where the file system keeps no journal, or an idle one, the device's cache is left
            // alone, or is flushed before the last blocks reach it. The sync of a file flushes it.
            // Source: linux/fs/sync.c, xfs_file_fsync.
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

    // Like FUSE, procfs answers `syncfs` with success and does nothing.
    #[test]
    fn file_system_that_is_not_known_to_sync_is_refused() {
        let refused = WholeSyncs::default().sync(&["/proc/version".into()]).unwrap_err();

        assert_eq!(refused.kind(), io::ErrorKind::Unsupported);
    }
}
