//! The blocking file calls of voters and nodes. The engine has its own seam for its files.

use std::fmt::Debug;
use std::io;
use std::path::{Path, PathBuf};

use palisade_engine::error::OpenError;
use palisade_engine::id::StorageId;
use palisade_engine::io::StorageFinding;
use palisade_engine::io::disk::DiskSpace;

/// Every mode but `Read` also writes, and creates a missing file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Read,
    Update,
    /// Only the owner may read a file that this creates.
    UpdatePrivate,
    /// Like `UpdatePrivate`, but fails if the name exists, even as a symbolic link.
    CreatePrivate,
    Truncate,
}

/// What [`FileSystem::exchange`] has done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exchange {
    /// The two files have swapped their names.
    Swapped,
    /// The file was renamed, because the target did not exist.
    NoTarget,
    /// The file was renamed, because the file system cannot swap names.
    Unsupported,
}

/// An exclusive lock, which lasts until it is dropped.
pub type FileLock =
    Box<dyn Debug + Send + Sync + std::panic::RefUnwindSafe + std::panic::UnwindSafe>;

pub trait File: Debug + Send + Sync {
    fn length(&self) -> io::Result<u64>;
    fn set_length(&self, bytes: u64) -> io::Result<()>;
    /// Fills all of `buffer`.
    fn read(&self, buffer: &mut [u8], position: u64) -> io::Result<()>;
    fn write(&self, bytes: &[u8], position: u64) -> io::Result<()>;
    fn sync_data(&self) -> io::Result<()>;
    fn sync_all(&self) -> io::Result<()>;
}

pub trait FileSystem {
    fn open(&self, path: &Path, mode: Mode) -> io::Result<Box<dyn File>>;
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// Creates and locks a file. Returns `None` if it is locked already.
    fn lock(&self, path: &Path) -> io::Result<Option<FileLock>>;
    /// Fails if there is nothing at `path`.
    fn is_directory(&self, path: &Path) -> io::Result<bool>;
    fn list(&self, directory: &Path) -> io::Result<Vec<PathBuf>>;
    /// Creates a directory and its parents, without a sync.
    fn create_directories(&self, path: &Path) -> io::Result<()>;
    fn sync_directory(&self, path: &Path) -> io::Result<()>;
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Like `rename`, but leaves the replaced file at `from` if the file system can.
    fn exchange(&self, from: &Path, to: &Path) -> io::Result<Exchange>;
    fn remove(&self, path: &Path) -> io::Result<()>;
    fn space(&self, directory: &Path) -> io::Result<DiskSpace>;
    /// The type of the file system. Source: statfs(2).
    fn magic_number(&self, directory: &Path) -> io::Result<u64>;
    /// A number that tells the file system from the others of this machine, until it reboots.
    fn device_number(&self, directory: &Path) -> io::Result<u64>;
    fn findings(&self, directory: &Path) -> io::Result<Vec<StorageFinding>>;
    /// Counts an engine's files of kept records.
    fn count_kept_files(&self, data_directory: &Path) -> io::Result<usize>;
    /// See [`palisade_engine::Engine::change_storage_id`].
    fn change_storage_id(
        &self,
        directory: &Path,
        from: StorageId,
        to: StorageId,
    ) -> Result<(), OpenError>;

    fn exists(&self, path: &Path) -> io::Result<bool> {
        match self.is_directory(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            found => found.map(|_| true),
        }
    }

    /// Creates a directory and its parents, so that they survive a power cut.
    fn create_durable_directories(&self, path: &Path) -> io::Result<()> {
        let path = std::path::absolute(path)?;
        let missing: Vec<_> =
            path.ancestors().take_while(|it| self.is_directory(it).is_err()).collect();
        self.create_directories(&path)?;
        missing.into_iter().filter_map(Path::parent).try_for_each(|it| self.sync_directory(it))
    }
}
