//! The disk seam: files, directories, and the calls that make them durable.
//!
//! An implementation holds no policy. It does not retry failed I/O, and it never reports more
//! durability than it achieved.

use std::future::Future;
use std::path::{Path, PathBuf};

use palisade_engine_format::id::{BootId, Position};
use rustix::io::Errno;

use super::arena::{Arena, Extent, SharedExtent};
use super::failed_syncs::FailedSyncs;

/// The durability that a write must reach before its future resolves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteMode {
    /// The kernel has the data. A power cut can lose it until a [`DiskFile::sync`] that started
    /// after the write has succeeded.
    Written,
    /// The data is on stable storage, with the metadata needed to read it back (`RWF_DSYNC`).
    Durable,
}

/// How a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Opens an existing file for reading.
    Read,
    /// Opens an existing file for reading and writing.
    Write,
    /// Creates a file for reading and writing. Fails if the file exists.
    CreateNew,
}

/// One entry of a directory listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryEntry {
    /// The name, without its directory. A name that is not UTF-8 is converted lossily; the engine
    /// never creates such names.
    pub name: String,
    /// Whether the entry is a directory.
    pub is_directory: bool,
    /// The length of a file; 0 for a directory.
    pub length_bytes: u64,
    /// The device number of the file system that holds the file; 0 for a directory.
    pub file_system: u64,
}

/// The entries of one directory, or why it could not be listed.
pub type Listed = Result<Vec<DirectoryEntry>, DiskError>;

/// The free and total space of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// The free space available to an unprivileged process.
    pub available_bytes: u64,
    /// The size of the file system.
    pub total_bytes: u64,
}

impl DiskSpace {
    /// Queries the file system that holds `path`. The call blocks.
    ///
    /// A file system that reports no size (ramfs, tmpfs with `size=0`, some FUSE mounts) has no
    /// known limit and counts as having 4 EiB free.
    ///
    /// # Errors
    ///
    /// The path does not exist or is not accessible.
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

/// File system access for one shard. It is not `Send`.
///
/// A create, rename or remove is durable only after a successful
/// [`sync_directory`](Disk::sync_directory) of the parent directory.
pub trait Disk: Clone + std::fmt::Debug + 'static {
    /// An open file.
    type File: DiskFile;

    /// Returns the arena whose buffers this disk reads into and writes from.
    fn arena(&self) -> &Arena;

    /// Returns the record of failed syncs, which the disks of all shards of an engine share.
    fn failed_syncs(&self) -> &FailedSyncs;

    /// Returns the machine's boot id if, within one boot, a write that does not fail is
    /// all-or-nothing even when its process is killed.
    ///
    /// Returns `None` if files go through the page cache, where a kill can end a write between two
    /// pages.
    fn boot(&self) -> Option<BootId>;

    /// Waits until no write to the file is partly done. The writes of a killed process can still be
    /// in flight; see `docs/STORAGE.md#crash-recovery`.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: a write may still be in progress.
    fn wait_for_writes(&self, path: &Path) -> impl Future<Output = Result<(), DiskError>>;

    /// Opens a file. The path is absolute, or relative to the working directory.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the file is missing or already exists ([`OpenMode::CreateNew`]), access is
    /// denied, or too many files are open.
    fn open(
        &self,
        path: &Path,
        mode: OpenMode,
    ) -> impl Future<Output = Result<Self::File, DiskError>>;

    /// Creates a directory. Succeeds if the directory exists, and fails if a file has that name.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: nothing was created.
    fn create_directory(&self, path: &Path) -> impl Future<Output = Result<(), DiskError>>;

    /// Reads the whole of a small file. This is meant for metadata that is read once, not for logs.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the file is missing or unreadable.
    fn read_file(&self, path: &Path) -> impl Future<Output = Result<Vec<u8>, DiskError>>;

    /// Lists a directory in unspecified order.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the path is missing or is not a directory.
    fn list(&self, path: &Path) -> impl Future<Output = Result<Vec<DirectoryEntry>, DiskError>>;

    /// Lists each directory. The results are in the order of `directories`.
    ///
    /// The engine does this for thousands of directories when it opens, and for hundreds every few
    /// seconds, so an implementation should batch the work if it can.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the whole call failed. The error of a single directory is in its result.
    fn list_all(
        &self,
        directories: Vec<PathBuf>,
    ) -> impl Future<Output = Result<Vec<Listed>, DiskError>> {
        async move {
            let mut listings = Vec::with_capacity(directories.len());
            for directory in &directories {
                listings.push(self.list(directory).await);
            }
            Ok(listings)
        }
    }

    /// Renames a file, replacing any file at `to`.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the file still has its old name.
    fn rename(&self, from: &Path, to: &Path) -> impl Future<Output = Result<(), DiskError>>;

    /// Gives a file a second name, which must not exist (`link`).
    ///
    /// # Errors
    ///
    /// [`DiskError`]: nothing has changed. The default is the kind
    /// [`Unsupported`](std::io::ErrorKind::Unsupported), and the engine then copies instead.
    fn link(&self, from: &Path, _to: &Path) -> impl Future<Output = Result<(), DiskError>> {
        let source = std::io::ErrorKind::Unsupported.into();
        std::future::ready(Err(DiskError::new(DiskOperation::Link, from, None, source)))
    }

    /// Unlinks a file.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the file still exists.
    fn remove(&self, path: &Path) -> impl Future<Output = Result<(), DiskError>>;

    /// Removes an empty directory.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the directory still exists.
    fn remove_directory(&self, path: &Path) -> impl Future<Output = Result<(), DiskError>>;

    /// Makes a directory's entries durable (`fsync`).
    ///
    /// # Errors
    ///
    /// [`DiskError`]: it is unknown which changes since the last successful sync are durable.
    fn sync_directory(&self, path: &Path) -> impl Future<Output = Result<(), DiskError>>;

    /// Syncs every file system that holds one of `files` (`syncfs`).
    ///
    /// All data and directory entries written there before this call become durable. One call
    /// replaces thousands of file syncs, but it also waits for the writes of other programs.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: it is unknown what is durable; sync each file and directory to find out. The
    /// source has the kind [`Unsupported`](std::io::ErrorKind::Unsupported) if the sync was not
    /// attempted because it would prove nothing on this file system.
    fn sync_all(&self, files: Vec<PathBuf>) -> impl Future<Output = Result<(), DiskError>>;

    /// Makes earlier in-place overwrites of `files` durable.
    ///
    /// This covers only writes to blocks that were already durable, which changed neither the
    /// file's length nor its block map. One sync covers all files that [share
    /// syncs](DiskFile::shares_syncs). The files must belong to this disk.
    ///
    /// # Errors
    ///
    /// The errors of [`DiskFile::sync`]. A failure applies to every one of the files.
    fn sync_in_place(&self, files: &[Self::File]) -> impl Future<Output = Result<(), DiskError>> {
        async move {
            for file in files {
                file.sync().await?;
            }
            Ok(())
        }
    }

    /// Returns the free and total space of the file system that holds `path`.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the file system could not be queried.
    fn space(&self, path: &Path) -> impl Future<Output = Result<DiskSpace, DiskError>>;
}

/// An open file. Clones share the file, and dropping the last one closes it.
///
/// Dropping a future does not cancel its operation. The operation owns its buffer until it
/// completes.
pub trait DiskFile: Clone + std::fmt::Debug + 'static {
    /// Returns the path that the file was opened with.
    fn path(&self) -> &Path;

    /// Writes all of `bytes` at `position`. Concurrent writes may complete in any order.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: any part of the range may hold old or new bytes. Do not retry: the page cache
    /// cannot be trusted after a failed write.
    ///
    /// # Panics
    ///
    /// If the position, the length or the start of `bytes` in its extent is not block-aligned.
    fn write(
        &self,
        bytes: SharedExtent,
        position: Position,
        mode: WriteMode,
    ) -> impl Future<Output = Result<(), DiskError>>;

    /// Fills `buffer` from the block-aligned `position`, and returns it truncated to the bytes
    /// read. The result is short only at the end of the file.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the read failed, and the buffer is freed.
    fn read(
        &self,
        buffer: Extent,
        position: Position,
    ) -> impl Future<Output = Result<Extent, DiskError>>;

    /// Returns whether one [`sync_in_place`](Disk::sync_in_place) can cover this file and many
    /// others at about the cost of a single sync.
    fn shares_syncs(&self) -> bool {
        false
    }

    /// Returns whether, as far as is known, every block of the file has been written before.
    ///
    /// If not, a durable write must also commit file system metadata, which doubles the latency of
    /// a small write.
    fn is_prewritten(&self) -> bool;

    /// Returns whether the file is known to have had no other hard link when it was opened with
    /// [`OpenMode::Write`].
    fn has_one_name(&self) -> bool {
        false
    }

    /// Returns whether [`allocate`](Self::allocate) is expected to reserve blocks on this file's
    /// file system.
    fn can_allocate(&self) -> bool {
        false
    }

    /// Extends the file to `length_bytes`, if it is shorter, and reserves the blocks without
    /// writing them (`fallocate`). The new range reads as zeros and becomes durable with the next
    /// [`sync`](Self::sync).
    ///
    /// Returns `false` and changes nothing if the file system does not support this or is not
    /// trusted with it. Otherwise the file is no longer [pre-written](Self::is_prewritten) and no
    /// longer [shares syncs](Self::shares_syncs).
    ///
    /// # Errors
    ///
    /// [`DiskError`], for example on a full disk. Part of the space may have been reserved.
    fn allocate(&self, length_bytes: u64) -> impl Future<Output = Result<bool, DiskError>>;

    /// Makes the file's length, and every write that completed before this call, durable
    /// (`fdatasync`).
    ///
    /// # Errors
    ///
    /// [`DiskError`]: none of those writes can be assumed durable, even after a later sync
    /// succeeds.
    fn sync(&self) -> impl Future<Output = Result<(), DiskError>>;

    /// Returns the file's length.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the length could not be read.
    fn length(&self) -> impl Future<Output = Result<u64, DiskError>>;

    /// Truncates the file to `length_bytes`, or extends it with zeros.
    ///
    /// # Errors
    ///
    /// [`DiskError`]: the length is unchanged.
    fn set_length(&self, length_bytes: u64) -> impl Future<Output = Result<(), DiskError>>;
}

/// The kind of disk operation that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DiskOperation {
    /// Open or create a file.
    Open,
    /// Read bytes.
    Read,
    /// Write bytes.
    Write,
    /// Sync a file.
    Sync,
    /// Read or change a file's length.
    Length,
    /// Create a directory.
    CreateDirectory,
    /// List a directory.
    List,
    /// Rename a file.
    Rename,
    /// Remove a file or directory.
    Remove,
    /// Sync a directory.
    SyncDirectory,
    /// Sync a whole file system.
    SyncAll,
    /// Query free space.
    Space,
    /// Give a file a second name.
    Link,
}

impl DiskOperation {
    /// Returns whether this is a sync of a file, of a directory or of a file system.
    #[must_use]
    pub fn is_sync(self) -> bool {
        matches!(self, DiskOperation::Sync | DiskOperation::SyncAll | DiskOperation::SyncDirectory)
    }
}

/// A failed disk operation, with its path, position and OS error.
#[derive(Debug, thiserror::Error)]
#[error("{operation:?} {}{}: {source}", path.display(), At(*position))]
pub struct DiskError {
    /// The operation that failed.
    pub operation: DiskOperation,
    /// The file or directory.
    pub path: PathBuf,
    /// The position in the file, for reads and writes.
    pub position: Option<Position>,
    /// The underlying OS error.
    pub source: std::io::Error,
}

impl DiskError {
    /// Builds the error for a failed `operation`.
    #[must_use]
    pub fn new(
        operation: DiskOperation,
        path: &Path,
        position: Option<Position>,
        source: std::io::Error,
    ) -> DiskError {
        DiskError { operation, path: path.to_path_buf(), position, source }
    }

    /// Copies the error as closely as possible; [`std::io::Error`] is not `Clone`.
    #[doc(hidden)]
    pub fn duplicate(&self) -> DiskError {
        let source = match self.source.raw_os_error() {
            Some(code) => std::io::Error::from_raw_os_error(code),
            None => std::io::Error::new(self.source.kind(), self.source.to_string()),
        };
        DiskError::new(self.operation, &self.path, self.position, source)
    }

    /// Returns whether the process or the system ran out of file descriptors (`EMFILE`, `ENFILE`).
    /// A later retry may succeed.
    #[must_use]
    pub fn is_out_of_files(&self) -> bool {
        let code = self.source.raw_os_error();
        [Errno::MFILE, Errno::NFILE].map(|errno| Some(errno.raw_os_error())).contains(&code)
    }

    /// Returns whether the file system or the quota is full (`ENOSPC`, `EDQUOT`).
    #[must_use]
    pub fn is_full(&self) -> bool {
        matches!(
            self.source.kind(),
            std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded
        )
    }

    /// Returns whether a sync was rejected before it reached a device: the directory is not
    /// readable, or its file system is read-only or does not support the sync (squashfs, erofs,
    /// autofs). Source: fsync(2).
    #[doc(hidden)]
    pub fn is_declined_sync(&self) -> bool {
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

    /// Returns whether the path did not exist.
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
