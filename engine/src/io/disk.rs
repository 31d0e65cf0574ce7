//! The disk seam: files, directories, and the three ways their bytes become durable.
//!
//! Holds no policy: it does not retry, does not choose, and never reports more durability than it reached.

use std::future::Future;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use super::arena::{Arena, Extent, SharedExtent};
use super::failed_syncs::FailedSyncs;
use crate::id::{BootId, Position};

/// How far a write has to come before it resolves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteMode {
    /// Handed to the kernel; lost in a power cut until a [`DiskFile::sync`] that began later succeeds.
    Written,
    /// On the medium, with what is needed to find it again (`RWF_DSYNC`).
    Durable,
}

/// How a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// An existing file, to read.
    Read,
    /// An existing file, to read and write.
    Write,
    /// A new file, to read and write; an existing one is an error.
    CreateNew,
}

/// What a directory holds under one name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryEntry {
    /// The name, without its directory. Names that are not UTF-8 are reported lossily and never ours.
    pub name: String,
    /// Whether it is a directory.
    pub is_directory: bool,
    /// The length of a file; 0 for a directory.
    pub length_bytes: u64,
    /// Which file system holds a file, as a number; 0 for a directory.
    pub file_system: u64,
}

/// What a look into a directory found.
#[derive(Debug)]
pub struct DirectoryLook {
    /// What it holds.
    pub entries: Result<Vec<DirectoryEntry>, DiskError>,
    /// The file that was asked for.
    pub content: Result<Vec<u8>, DiskError>,
}

/// Room on the file system that holds a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// What an unprivileged process may still use.
    pub available_bytes: u64,
    /// The whole.
    pub total_bytes: u64,
}

impl DiskSpace {
    /// Asks the file system that holds `path`; the call blocks.
    ///
    /// A file system that states no size (ramfs, tmpfs with `size=0`, some FUSE mounts) has no
    /// limit that could be known in advance, and counts as having 4 EiB free.
    ///
    /// # Errors
    ///
    /// The path does not exist or cannot be reached.
    pub fn of(path: &Path) -> std::io::Result<DiskSpace> {
        const UNLIMITED_BYTES: u64 = 1 << 62;
        let system = rustix::fs::statvfs(path)?;
        if system.f_blocks == 0 {
            return Ok(DiskSpace {
                available_bytes: UNLIMITED_BYTES,
                total_bytes: UNLIMITED_BYTES,
            });
        }
        Ok(DiskSpace {
            available_bytes: system.f_bavail.saturating_mul(system.f_frsize),
            total_bytes: system.f_blocks.saturating_mul(system.f_frsize),
        })
    }
}

/// Opens files and arranges directories. One per shard; not `Send`.
///
/// Nothing made, renamed or removed is durable before [`sync_directory`](Disk::sync_directory) of the
/// directory that holds the name has succeeded.
pub trait Disk: Clone + std::fmt::Debug + 'static {
    /// An open file.
    type File: DiskFile;

    /// The arena whose buffers this disk reads into and writes from.
    fn arena(&self) -> &Arena;

    /// The syncs that have failed in this process, this disk's and those of its other threads.
    fn failed_syncs(&self) -> &FailedSyncs;

    /// The machine's present boot, if within one a write that does not fail lands whole or not at all, however its process
    /// ends. `None` where files go through the page cache: a kill ends such a write between two pages.
    fn boot(&self) -> Option<BootId>;

    /// Waits until no write to a file is half way: those of a killed process may still be landing (ADR-0027).
    ///
    /// # Errors
    ///
    /// [`DiskError`]: one may be.
    fn wait_for_writes(&self, path: &Path) -> impl Future<Output = Result<(), DiskError>>;

    /// Opens a file. The path is absolute, or relative to the process's directory.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: missing, existing ([`OpenMode::CreateNew`]), not permitted, too many open files.
    fn open(
        &self,
        path: &Path,
        mode: OpenMode,
    ) -> impl Future<Output = Result<Self::File, DiskError>>;

    /// Makes a directory; one that exists already is no error, a file of that name is.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: nothing was made.
    fn create_directory(&self, path: &Path) -> impl Future<Output = Result<(), DiskError>>;

    /// Reads a small file whole, in one go: for what is read once, not for a log.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: missing, or unreadable.
    fn read_file(&self, path: &Path) -> impl Future<Output = Result<Vec<u8>, DiskError>>;

    /// Lists a directory, in no order.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: missing, or no directory.
    fn list(&self, path: &Path) -> impl Future<Output = Result<Vec<DirectoryEntry>, DiskError>>;

    /// Lists directories and reads the small file `name` in each, in their order. One call for many where the disk can: an
    /// open looks into thousands.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: nothing is known of any of them. Each look has errors of its own.
    fn look_into(
        &self,
        directories: Vec<PathBuf>,
        name: &'static str,
    ) -> impl Future<Output = Result<Vec<DirectoryLook>, DiskError>> {
        async move {
            let mut looks = Vec::with_capacity(directories.len());
            for directory in &directories {
                let entries = self.list(directory).await;
                let content = self.read_file(&directory.join(name)).await;
                looks.push(DirectoryLook { entries, content });
            }
            Ok(looks)
        }
    }

    /// Gives a file a new name, replacing what had it.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the old name still stands.
    fn rename(&self, from: &Path, to: &Path) -> impl Future<Output = Result<(), DiskError>>;

    /// Removes the name of a file.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the name still stands.
    fn remove(&self, path: &Path) -> impl Future<Output = Result<(), DiskError>>;

    /// Removes an empty directory.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the directory still stands.
    fn remove_directory(&self, path: &Path) -> impl Future<Output = Result<(), DiskError>>;

    /// Makes the names in a directory durable.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: which of the changes since the last success are durable is unknown.
    fn sync_directory(&self, path: &Path) -> impl Future<Output = Result<(), DiskError>>;

    /// Makes everything durable that had been written or named before this call on the file systems that hold `files`,
    /// whoever did it. One for thousands of files; it waits for what others have written, too.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: what is durable is unknown. A sync of each file and directory tells. The
    /// source is of the kind [`Unsupported`](std::io::ErrorKind::Unsupported) where a sync of the
    /// file system proves nothing and was not tried.
    fn sync_all(&self, files: Vec<PathBuf>) -> impl Future<Output = Result<(), DiskError>>;

    /// Makes durable what was written, before this call, to blocks of `files` that had been durable before: no length and no place
    /// of a block has changed. One sync does for all that [share syncs](DiskFile::shares_syncs); `files` are of this disk.
    ///
    /// # Errors
    ///
    /// As those of [`DiskFile::sync`], for each of them.
    fn sync_in_place(&self, files: &[Self::File]) -> impl Future<Output = Result<(), DiskError>> {
        async move {
            for file in files {
                file.sync().await?;
            }
            Ok(())
        }
    }

    /// Asks how much room is left where `path` lies.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: unknown.
    fn space(&self, path: &Path) -> impl Future<Output = Result<DiskSpace, DiskError>>;
}

/// An open file. `Clone` shares it; the last one dropped closes it.
///
/// A future dropped before it resolves leaves its operation running: the buffer belongs to the operation
/// until its completion arrives.
pub trait DiskFile: Clone + std::fmt::Debug + 'static {
    /// The path it was opened by.
    fn path(&self) -> &Path;

    /// Writes all of `bytes` at `position`. Position, length and the start of `bytes` in its extent are whole
    /// blocks; anything else is the caller's mistake and panics. Writes in flight are not ordered among each
    /// other.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: any part of the range may hold old or new bytes. Do not retry: the page cache cannot
    /// be trusted after a failed write.
    fn write(
        &self,
        bytes: SharedExtent,
        position: Position,
        mode: WriteMode,
    ) -> impl Future<Output = Result<(), DiskError>>;

    /// Reads into `buffer` from `position`, a whole block, and returns it with its length cut to what was
    /// there: shorter than asked only at the end of the file.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the buffer is given up.
    fn read(
        &self,
        buffer: Extent,
        position: Position,
    ) -> impl Future<Output = Result<Extent, DiskError>>;

    /// Tells whether one [`sync_in_place`](Disk::sync_in_place) costs about the same for this file and many others as for one.
    fn shares_syncs(&self) -> bool {
        false
    }

    /// Tells whether all of its blocks have been written before, as far as is known. Where not, a durable write has the file system
    /// note that, too, and a short one takes twice as long.
    fn is_prewritten(&self) -> bool;

    /// Makes the file `length_bytes` long, if it is shorter, and takes the room for that without writing it: it reads as zeros.
    /// Durable with the next [`sync`](Self::sync). Returns `false`, with nothing changed, where the file system cannot, or
    /// is not trusted with it.
    ///
    /// From here on the file is not [pre-written](Self::is_prewritten), and [shares no syncs](Self::shares_syncs).
    ///
    /// # Errors
    ///
    /// [`DiskError`], a full disk say: the file may have some of the room.
    fn allocate(&self, length_bytes: u64) -> impl Future<Output = Result<bool, DiskError>>;

    /// Makes every write that resolved before this call durable, and the file's length.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: none of those writes can be trusted to be on the medium, now or after a later success.
    fn sync(&self) -> impl Future<Output = Result<(), DiskError>>;

    /// Returns the file's length.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: unknown.
    fn length(&self) -> impl Future<Output = Result<u64, DiskError>>;

    /// Cuts or extends (with zeros) the file to `length_bytes`.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the length is as before.
    fn set_length(&self, length_bytes: u64) -> impl Future<Output = Result<(), DiskError>>;
}

/// What was asked of the disk when it failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DiskOperation {
    /// Open or create a file.
    Open,
    /// Read bytes.
    Read,
    /// Write bytes.
    Write,
    /// Make bytes durable.
    Sync,
    /// Ask for or change a length.
    Length,
    /// Make a directory.
    CreateDirectory,
    /// List a directory.
    List,
    /// Rename a file.
    Rename,
    /// Remove a name.
    Remove,
    /// Make names durable.
    SyncDirectory,
    /// Make everything on a file system durable.
    SyncAll,
    /// Ask for room.
    Space,
}

/// A failed disk operation: what, where, and what the system said.
#[derive(Debug, thiserror::Error)]
#[error("{operation:?} {}{}: {source}", path.display(), At(*position))]
pub struct DiskError {
    /// What was asked.
    pub operation: DiskOperation,
    /// Of which file or directory.
    pub path: PathBuf,
    /// Where in it, for reads and writes.
    pub position: Option<Position>,
    /// What the system said.
    pub source: std::io::Error,
}

impl DiskError {
    /// Says that `operation` failed.
    #[must_use]
    pub fn new(
        operation: DiskOperation,
        path: &Path,
        position: Option<Position>,
        source: std::io::Error,
    ) -> DiskError {
        DiskError { operation, path: path.to_path_buf(), position, source }
    }

    /// The same once more: a [`std::io::Error`] has only one owner.
    pub(super) fn duplicate(&self) -> DiskError {
        let source = match self.source.raw_os_error() {
            Some(code) => std::io::Error::from_raw_os_error(code),
            None => std::io::Error::new(self.source.kind(), self.source.to_string()),
        };
        DiskError::new(self.operation, &self.path, self.position, source)
    }

    /// Tells whether the process or the system has no file descriptors left (`EMFILE`, `ENFILE`): it may have later.
    #[must_use]
    pub fn is_out_of_files(&self) -> bool {
        let code = self.source.raw_os_error();
        [Errno::MFILE, Errno::NFILE].map(|errno| Some(errno.raw_os_error())).contains(&code)
    }

    /// Tells whether the file system had no room (`ENOSPC`, `EDQUOT`).
    #[must_use]
    pub fn is_full(&self) -> bool {
        matches!(
            self.source.kind(),
            std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded
        )
    }

    /// Tells whether a sync was declined before it reached a device: the directory may not be read,
    /// or its file system is read-only or has no such sync (squashfs, erofs, autofs). Source:
    /// fsync(2).
    pub(crate) fn is_declined_sync(&self) -> bool {
        use std::io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem, Unsupported};
        matches!(
            (self.operation, self.source.kind()),
            (DiskOperation::SyncAll, Unsupported)
                | (
                    DiskOperation::SyncDirectory,
                    InvalidInput | PermissionDenied | ReadOnlyFilesystem | Unsupported
                )
        )
    }

    /// Tells whether the name did not exist.
    #[must_use]
    pub fn is_missing(&self) -> bool {
        self.source.kind() == std::io::ErrorKind::NotFound
    }
}

struct At(Option<Position>);

impl std::fmt::Display for At {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            Some(position) => write!(f, " at {position}"),
            None => Ok(()),
        }
    }
}
