//! The real file system.

use std::fs::{self, TryLockError};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use palisade_engine::Engine;
use palisade_engine::error::OpenError;
use palisade_engine::id::StorageId;
use palisade_engine::io::disk::DiskSpace;
use palisade_engine::io::{LockedFile, StorageFinding, probe_storage};
use palisade_engine::offline::kept_files;
use rustix::fs::{CWD, RenameFlags, renameat_with, stat, statfs, statvfs};
use rustix::io::Errno;

use super::files::{Exchange, File, FileLock, FileSystem, Mode};

pub(super) struct SystemFiles;

impl FileSystem for SystemFiles {
    fn open(&self, path: &Path, mode: Mode) -> io::Result<Box<dyn File>> {
        let mut options = fs::File::options();
        let writes = mode != Mode::Read;
        options.read(true).write(writes).create(writes).truncate(mode == Mode::Truncate);
        if matches!(mode, Mode::UpdatePrivate | Mode::CreatePrivate) {
            options.mode(0o600).create_new(mode == Mode::CreatePrivate);
        }
        Ok(Box::new(options.open(path)?))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        fs::read(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Option<FileLock>> {
        let file = fs::File::options().create(true).truncate(false).write(true).open(path)?;
        match file.try_lock() {
            Ok(()) => Ok(Some(Box::new(LockedFile(file)))),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    fn is_directory(&self, path: &Path) -> io::Result<bool> {
        Ok(fs::metadata(path)?.is_dir())
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect()
    }

    fn create_directories(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        fs::File::open(path)?.sync_all()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn exchange(&self, from: &Path, to: &Path) -> io::Result<Exchange> {
        match renameat_with(CWD, from, CWD, to, RenameFlags::EXCHANGE) {
            Ok(()) => Ok(Exchange::Swapped),
            Err(Errno::NOENT) => fs::rename(from, to).and(Ok(Exchange::NoTarget)),
            Err(Errno::INVAL | Errno::NOSYS) => fs::rename(from, to).and(Ok(Exchange::Unsupported)),
            Err(error) => Err(error.into()),
        }
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn space(&self, directory: &Path) -> io::Result<DiskSpace> {
        let disk = statvfs(directory)?;
        // Blocks reserved for root count as neither used nor free, as in `df`.
        let used = disk.f_blocks.saturating_sub(disk.f_bfree);
        Ok(DiskSpace {
            available_bytes: disk.f_bavail * disk.f_frsize,
            total_bytes: (used + disk.f_bavail) * disk.f_frsize,
        })
    }

    fn magic_number(&self, directory: &Path) -> io::Result<u64> {
        Ok(u64::try_from(statfs(directory)?.f_type).unwrap_or(0))
    }

    fn device_number(&self, directory: &Path) -> io::Result<u64> {
        Ok(stat(directory)?.st_dev)
    }

    fn findings(&self, directory: &Path) -> io::Result<Vec<StorageFinding>> {
        probe_storage(directory)
    }

    fn change_storage_id(
        &self,
        directory: &Path,
        from: StorageId,
        to: StorageId,
    ) -> Result<(), OpenError> {
        Engine::change_storage_id(directory, from, to)
    }

    fn count_kept_files(&self, data_directory: &Path) -> io::Result<usize> {
        Ok(kept_files(data_directory).map_err(io::Error::other)?.len())
    }
}

impl File for fs::File {
    fn length(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn set_length(&self, bytes: u64) -> io::Result<()> {
        self.set_len(bytes)
    }

    fn read(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        self.read_exact_at(buffer, position)
    }

    fn write(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.write_all_at(bytes, position)
    }

    fn sync_data(&self) -> io::Result<()> {
        fs::File::sync_data(self)
    }

    fn sync_all(&self) -> io::Result<()> {
        fs::File::sync_all(self)
    }
}
