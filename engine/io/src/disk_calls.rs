//! The blocking system calls behind both real disks, and the code that runs them on helper threads.
//!
//! A failed call is never retried, and no fallback weakens a call's guarantee.

use std::any::Any;
use std::ffi::OsStr;
use std::io::{self, IoSlice, Read};
use std::os::fd::OwnedFd;
use std::os::linux::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use palisade_engine_format::id::{BLOCK_BYTES, Position};
use rustix::fs::{AtFlags, FallocateFlags, Mode, OFlags, StatxFlags};
use rustix::io::{Errno, ReadWriteFlags};
use tokio::sync::Semaphore;

use super::arena::{Extent, SharedExtent};
use super::block_device::BlockDevice;
use super::cores::spawn_helper;
use super::disk::{
    DirectoryEntry, DiskError, DiskOperation, DiskSpace, Listed, OpenMode, WriteMode,
};
use super::extents::is_written;
use super::failed_syncs::FailedSyncs;
use super::file_system::FileSystem;
use super::in_flight::InFlight;
use super::regular::open_regular;
use super::syncfs::FileSystemSyncs;

/// Runs blocking calls on the blocking pool of this thread's tokio runtime.
#[derive(Clone, Debug)]
pub(crate) struct DiskCalls {
    in_flight: InFlight,
    failed_syncs: Arc<FailedSyncs>,
    file_system_syncs: Arc<FileSystemSyncs>,
    /// Limits the number of concurrent calls.
    permits: Arc<Semaphore>,
}

type BoxedCall = Box<dyn FnOnce(&Path) -> io::Result<Box<dyn Any + Send>> + Send>;

impl DiskCalls {
    /// Creates a runner that allows `calls_max` concurrent calls. Further calls wait.
    pub(crate) fn new(
        in_flight: InFlight,
        failed_syncs: Arc<FailedSyncs>,
        calls_max: usize,
    ) -> DiskCalls {
        let permits = Arc::new(Semaphore::new(calls_max));
        DiskCalls { in_flight, failed_syncs, file_system_syncs: Arc::default(), permits }
    }

    pub(crate) fn failed_syncs(&self) -> &FailedSyncs {
        &self.failed_syncs
    }

    /// Runs `call` on a helper thread. Once the call has a permit, dropping the future does not
    /// cancel it, and its captures live until it returns.
    pub(crate) async fn run<R: Send + 'static>(
        &self,
        operation: DiskOperation,
        path: &Path,
        position: Option<Position>,
        call: impl FnOnce(&Path) -> io::Result<R> + Send + 'static,
    ) -> Result<R, DiskError> {
        let call = Box::new(|path: &Path| Ok(Box::new(call(path)?) as Box<dyn Any + Send>));
        let answer = self.run_boxed(operation, path, position, call).await?;
        Ok(*answer.downcast().expect("the call has returned this type"))
    }

    /// Not generic, because tokio compiles a task's whole life cycle for each type of call.
    async fn run_boxed(
        &self,
        operation: DiskOperation,
        path: &Path,
        position: Option<Position>,
        call: BoxedCall,
    ) -> Result<Box<dyn Any + Send>, DiskError> {
        let permit =
            Arc::clone(&self.permits).acquire_owned().await.expect("the semaphore is never closed");
        let _running = operation.is_sync().then(|| self.failed_syncs.begin());
        let ticket = self.in_flight.ticket();
        let owned_path = path.to_path_buf();
        let task = spawn_helper(move || {
            let answer = call(&owned_path);
            drop(permit);
            drop(ticket);
            answer
        });
        let answer = match task.await {
            Ok(answer) => answer,
            Err(stopped) if stopped.is_panic() => std::panic::resume_unwind(stopped.into_panic()),
            Err(stopped) => Err(io::Error::other(stopped)),
        };
        let failed = |source| DiskError::new(operation, path, position, source);
        answer.map_err(|source| self.failed_syncs.note(failed(source)))
    }

    /// Opens a file. With `direct`, it uses `O_DIRECT` if the file system supports that.
    pub(crate) async fn open(
        &self,
        path: &Path,
        mode: OpenMode,
        direct: bool,
    ) -> Result<OpenedFile, DiskError> {
        let file_system_syncs = Arc::clone(&self.file_system_syncs);
        let open = move |path: &Path| {
            if mode != OpenMode::Read {
                file_system_syncs.watch(path)?;
            }
            open(path, mode, direct)
        };
        self.run(DiskOperation::Open, path, None, open).await
    }

    pub(crate) async fn create_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.run(DiskOperation::CreateDirectory, path, None, create_directory).await
    }

    pub(crate) async fn wait_for_writes(&self, path: &Path) -> Result<(), DiskError> {
        self.run(DiskOperation::Open, path, None, wait_for_writes).await
    }

    pub(crate) async fn read_file(&self, path: &Path) -> Result<Vec<u8>, DiskError> {
        self.run(DiskOperation::Read, path, None, read_file).await
    }

    pub(crate) async fn list(&self, path: &Path) -> Result<Vec<DirectoryEntry>, DiskError> {
        self.run(DiskOperation::List, path, None, list).await
    }

    pub(crate) async fn list_all(
        &self,
        directories: Vec<PathBuf>,
    ) -> Result<Vec<Listed>, DiskError> {
        let first = directories.first().cloned().unwrap_or_default();
        let list_one = |path: &PathBuf| {
            list(path).map_err(|source| DiskError::new(DiskOperation::List, path, None, source))
        };
        let list_all = move |_: &Path| Ok(directories.iter().map(list_one).collect());
        self.run(DiskOperation::List, &first, None, list_all).await
    }

    pub(crate) async fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        let to = to.to_path_buf();
        self.run(DiskOperation::Rename, from, None, move |from| std::fs::rename(from, to)).await
    }

    pub(crate) async fn link(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        let to = to.to_path_buf();
        self.run(DiskOperation::Link, from, None, move |from| std::fs::hard_link(from, to)).await
    }

    pub(crate) async fn remove(&self, path: &Path) -> Result<(), DiskError> {
        self.run(DiskOperation::Remove, path, None, |path| std::fs::remove_file(path)).await
    }

    pub(crate) async fn remove_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.run(DiskOperation::Remove, path, None, |path| std::fs::remove_dir(path)).await
    }

    pub(crate) async fn sync_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.run(DiskOperation::SyncDirectory, path, None, sync_directory).await
    }

    pub(crate) async fn sync_all(&self, files: Vec<PathBuf>) -> Result<(), DiskError> {
        let first = files.first().cloned().unwrap_or_default();
        let file_system_syncs = Arc::clone(&self.file_system_syncs);
        self.run(DiskOperation::SyncAll, &first, None, move |_: &Path| {
            file_system_syncs.sync(&files)
        })
        .await
    }

    pub(crate) async fn space(&self, path: &Path) -> Result<DiskSpace, DiskError> {
        self.run(DiskOperation::Space, path, None, DiskSpace::of).await
    }
}

/// An open file descriptor and its I/O properties. It is closed after its last operation ends.
#[derive(Debug)]
pub(crate) struct OpenedFile {
    pub(crate) path: PathBuf,
    descriptor: Descriptor,
    /// Whether `O_DIRECT` is set.
    pub(crate) is_direct: bool,
    /// Whether the file is writable and its writes really bypass the page cache. tmpfs, and ext4
    /// with data journalling, accept `O_DIRECT` but still buffer.
    pub(crate) writes_to_device: bool,
    /// Whether a direct write becomes durable only by a flush of the device's cache.
    pub(crate) needs_flushes: bool,
    pub(crate) has_one_name: bool,
    /// The device whose write cache receives in-place overwrites of this file. A sync of any file
    /// with the same value covers them all. `None` if that is not known to hold.
    cache: Option<u64>,
    /// Whether the file is known to have had holes or unwritten extents since it was opened.
    has_unwritten: AtomicBool,
}

impl OpenedFile {
    pub(crate) fn descriptor(&self) -> &OwnedFd {
        self.descriptor.open.as_ref().expect("the descriptor is open until it is dropped")
    }

    /// Rounds `bytes` down to whole blocks under `O_DIRECT`, where the next operation must be
    /// block-aligned.
    pub(crate) fn whole_blocks(&self, bytes: usize) -> usize {
        if self.is_direct { bytes - bytes % BLOCK_BYTES } else { bytes }
    }

    /// Returns whether `RWF_DSYNC` may be a write and then a flush, between which the device can
    /// drop its cache. Linux uses FUA only for a direct write to blocks that were written before.
    /// Source: iomap_dio_bio_iter in linux/fs/iomap/direct-io.c.
    pub(crate) fn may_write_then_flush(&self) -> bool {
        !self.writes_to_device || self.needs_flushes || !self.is_prewritten()
    }

    pub(crate) fn shares_syncs(&self) -> bool {
        self.cache.is_some() && self.is_prewritten()
    }

    /// Only for direct writes on ext4. During a shutdown, XFS reports writes to allocated blocks as
    /// durable and then loses them; see docs/STORAGE.md#why-only-ext4.
    pub(crate) fn can_allocate(&self) -> bool {
        self.cache.is_some()
    }

    pub(crate) fn is_prewritten(&self) -> bool {
        !self.has_unwritten.load(Ordering::Relaxed)
    }
}

/// Returns the files whose syncs cover all of `files`: one per device, plus every file that does
/// not share syncs.
pub(crate) fn one_per_cache<F>(
    files: &[F],
    opened: impl Fn(&F) -> &OpenedFile,
) -> impl Iterator<Item = &F> {
    let is_done = move |index: usize| {
        let file = opened(&files[index]);
        file.shares_syncs()
            && files[..index].iter().any(|before| opened(before).cache == file.cache)
    };
    files.iter().enumerate().filter(move |(index, _)| !is_done(*index)).map(|(_, file)| file)
}

/// A descriptor that is closed on a helper thread. Closing an unlinked file frees its blocks, which
/// takes milliseconds.
#[derive(Debug)]
struct Descriptor {
    /// `None` only in `drop`.
    open: Option<OwnedFd>,
}

impl Drop for Descriptor {
    fn drop(&mut self) {
        let open = self.open.take();
        if tokio::runtime::Handle::try_current().is_ok() {
            spawn_helper(move || drop(open));
        }
    }
}

fn open(path: &Path, mode: OpenMode, direct: bool) -> io::Result<OpenedFile> {
    let access = match mode {
        OpenMode::Read => OFlags::RDONLY,
        OpenMode::Write => OFlags::RDWR,
        OpenMode::CreateNew => OFlags::RDWR | OFlags::CREATE | OFlags::EXCL,
    };
    let descriptor = open_regular(path, access)?.into();
    // O_DIRECT is set after the open, because open(2) may create the file before it rejects the
    // flag.
    let is_direct = direct && !has_large_sectors(&descriptor) && set_direct(&descriptor)?;
    let writes_direct = is_direct && mode != OpenMode::Read;
    let device = writes_direct.then(|| direct_device(&descriptor)).flatten();
    // `None` if this is unknown or irrelevant.
    let is_prewritten =
        if writes_direct { is_written(&descriptor, length_of(&descriptor)?).ok() } else { None };
    let cache = device.filter(|_| is_prewritten.is_some() && writes_in_place(&descriptor));
    let has_unwritten = AtomicBool::new(is_prewritten == Some(false));
    let has_one_name = mode == OpenMode::Write && rustix::fs::fstat(&descriptor)?.st_nlink == 1;
    let descriptor = Descriptor { open: Some(descriptor) };
    Ok(OpenedFile {
        path: path.to_path_buf(),
        descriptor,
        is_direct,
        writes_to_device: device.is_some(),
        needs_flushes: device.is_some_and(|it| BlockDevice::of(it).needs_flushes()),
        has_one_name,
        cache,
        has_unwritten,
    })
}

/// Returns whether a direct overwrite changes only the device's write cache, which a sync of any
/// file on the device flushes. That holds for ext4. Other file systems may relocate the data, and
/// must then commit metadata for each file.
///
/// Source: ext4_sync_file and ext4_dio_alignment in linux/fs/ext4. XFS has reflinks, and btrfs
/// never overwrites a block.
fn writes_in_place(descriptor: &OwnedFd) -> bool {
    rustix::fs::fstatfs(descriptor).is_ok_and(|system| FileSystem::of(&system) == FileSystem::Ext4)
}

/// Returns the file's device if the file is known to support direct I/O. Linux reports this since
/// 6.1. Source: statx(2).
fn direct_device(descriptor: &OwnedFd) -> Option<u64> {
    let asked = StatxFlags::DIOALIGN;
    let file = rustix::fs::statx(descriptor, c"", AtFlags::EMPTY_PATH, asked).ok()?;
    let takes_direct =
        file.stx_mask & asked.bits() == asked.bits() && file.stx_dio_offset_align > 0;
    takes_direct.then(|| rustix::fs::makedev(file.stx_dev_major, file.stx_dev_minor))
}

/// Returns whether direct I/O would reject a single block.
fn has_large_sectors(descriptor: &OwnedFd) -> bool {
    let asked = StatxFlags::DIOALIGN;
    rustix::fs::statx(descriptor, c"", AtFlags::EMPTY_PATH, asked)
        .is_ok_and(|file| file.stx_dio_offset_align as usize > BLOCK_BYTES)
}

/// Sets `O_DIRECT`. Returns `false` if the file system rejects it.
pub(crate) fn set_direct(descriptor: &OwnedFd) -> io::Result<bool> {
    let flags = rustix::fs::fcntl_getfl(descriptor)?;
    match rustix::fs::fcntl_setfl(descriptor, flags | OFlags::DIRECT) {
        Ok(()) => Ok(true),
        Err(Errno::INVAL) => Ok(false),
        Err(refused) => Err(refused.into()),
    }
}

/// Writes all of `bytes`. With [`WriteMode::Durable`], every byte is on stable storage on return.
pub(crate) fn write(
    file: &OpenedFile,
    bytes: &SharedExtent,
    position: Position,
    mode: WriteMode,
) -> io::Result<()> {
    let flags = match mode {
        WriteMode::Written => ReadWriteFlags::empty(),
        WriteMode::Durable => ReadWriteFlags::DSYNC,
    };
    let mut rest = bytes.as_slice();
    let mut at = position;
    while !rest.is_empty() {
        let written =
            match rustix::io::pwritev2(file.descriptor(), &[IoSlice::new(rest)], at.0, flags) {
                Ok(written) => file.whole_blocks(written),
                Err(Errno::INTR) => continue,
                Err(refused) if is_unsupported(refused) && mode == WriteMode::Durable => {
                    write(file, bytes, position, WriteMode::Written)?;
                    return sync(file);
                }
                Err(failed) => return Err(failed.into()),
            };
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        rest = &rest[written..];
        at = at.plus(written as u64);
    }
    Ok(())
}

/// Returns whether the kernel or file system lacks the call or flag. Source: pwritev2(2),
/// fallocate(2).
fn is_unsupported(refused: Errno) -> bool {
    matches!(refused, Errno::OPNOTSUPP | Errno::NOSYS)
}

/// Fills the extent from `position`, and truncates it if the file ends first.
pub(crate) fn read(
    file: &OpenedFile,
    mut buffer: Extent,
    position: Position,
) -> io::Result<Extent> {
    let asked = buffer.len();
    let mut filled = 0;
    while filled < asked {
        let start = file.whole_blocks(filled);
        let rest = &mut buffer.blocks_mut()[start..];
        let at = position.plus(start as u64);
        match rustix::io::pread(file.descriptor(), rest, at.0) {
            Ok(read) if start + read <= filled => break,
            Ok(read) => filled = start + read,
            Err(Errno::INTR) => {}
            Err(failed) => return Err(failed.into()),
        }
    }
    buffer.truncate(filled);
    Ok(buffer)
}

/// Makes the file's data and length durable. Source: fdatasync(2).
pub(crate) fn sync(file: &OpenedFile) -> io::Result<()> {
    Ok(rustix::fs::fdatasync(file.descriptor())?)
}

pub(crate) fn length(file: &OpenedFile) -> io::Result<u64> {
    length_of(file.descriptor())
}

fn length_of(descriptor: &OwnedFd) -> io::Result<u64> {
    u64::try_from(rustix::fs::fstat(descriptor)?.st_size).map_err(io::Error::other)
}

/// Reserves blocks up to `length_bytes` without writing them. Returns `false` if the file system
/// cannot do that, or is not known to preserve later writes to such blocks.
pub(crate) fn allocate(file: &OpenedFile, length_bytes: u64) -> io::Result<bool> {
    if !file.can_allocate() {
        return Ok(false);
    }
    let call =
        || rustix::fs::fallocate(file.descriptor(), FallocateFlags::empty(), 0, length_bytes);
    let allocated = rustix::io::retry_on_intr(call);
    if allocated.is_err_and(is_unsupported) {
        return Ok(false);
    }
    // A failed call may have reserved some blocks.
    file.has_unwritten.store(true, Ordering::Relaxed);
    Ok(allocated.map(|()| true)?)
}

/// Calls `fallocate` on a byte that the file already has. That changes nothing, but the call first
/// waits for all direct writes in flight, which a sync does not do.
///
/// Source: inode_dio_wait in ext4_fallocate and xfs_file_fallocate.
fn wait_for_writes(path: &Path) -> io::Result<()> {
    let file = open_regular(path, OFlags::RDWR)?;
    let call = || rustix::fs::fallocate(&file, FallocateFlags::KEEP_SIZE, 0, 1);
    match rustix::io::retry_on_intr(call) {
        // On a full XFS the call fails, but only after it has waited.
        Err(refused) if is_unsupported(refused) || refused == Errno::NOSPC => Ok(()),
        waited => Ok(waited?),
    }
}

pub(crate) fn set_length(file: &OpenedFile, length_bytes: u64) -> io::Result<()> {
    Ok(rustix::fs::ftruncate(file.descriptor(), length_bytes)?)
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    open_regular(path, OFlags::RDONLY)?.read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn create_directory(path: &Path) -> io::Result<()> {
    match std::fs::create_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        answer => answer,
    }
}

fn list(path: &Path) -> io::Result<Vec<DirectoryEntry>> {
    let mut entries = Vec::new();
    for entry in std::fs::read_dir(path)? {
        match describe(&entry?) {
            Ok(entry) => entries.push(entry),
            // The entry was removed during the listing. Returning the error would suggest that the
            // directory is missing.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(entries)
}

fn describe(entry: &std::fs::DirEntry) -> io::Result<DirectoryEntry> {
    let name = lossy(&entry.file_name());
    let is_directory = entry.file_type()?.is_dir();
    let (length_bytes, file_system) = if is_directory {
        (0, 0)
    } else {
        entry.metadata().map(|file| (file.len(), file.st_dev()))?
    };
    Ok(DirectoryEntry { name, is_directory, length_bytes, file_system })
}

fn lossy(name: &OsStr) -> String {
    name.to_string_lossy().into_owned()
}

fn sync_directory(path: &Path) -> io::Result<()> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let directory = rustix::fs::open(path, flags, Mode::empty())?;
    Ok(rustix::fs::fsync(&directory)?)
}

/// Asserts the alignment that [`DiskFile::write`](super::disk::DiskFile::write) requires.
pub(crate) fn assert_writable(bytes: &SharedExtent, position: Position) {
    assert!(position.is_block_aligned(), "a write must be block-aligned, got {position}");
    assert!(bytes.len().is_multiple_of(BLOCK_BYTES), "a write must consist of whole blocks");
    assert!(
        bytes.as_slice().as_ptr().addr().is_multiple_of(BLOCK_BYTES),
        "a write's buffer must be block-aligned"
    );
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conformance::scratch_directory;

    #[test]
    fn file_with_holes_or_reserved_blocks_shares_no_sync() {
        let directory = scratch_directory();
        let path = directory.path().join("file");
        let shares = || open(&path, OpenMode::Write, true).unwrap().shares_syncs();
        std::fs::write(&path, vec![0; 4 * BLOCK_BYTES]).unwrap();
        std::fs::File::open(&path).unwrap().sync_all().unwrap();
        let is_shared_here = shares();

        let file = std::fs::OpenOptions::new().write(true).open(&path).unwrap();
        file.set_len(8 * BLOCK_BYTES as u64).unwrap();
        let with_hole = shares();
        let start = 4 * BLOCK_BYTES as u64;
        let bytes = 4 * BLOCK_BYTES as u64;
        let is_reserved =
            rustix::fs::fallocate(&file, FallocateFlags::empty(), start, bytes).is_ok();
        // Read the file as a backup would, so that the page cache holds zeros for those blocks.
        std::fs::read(&path).unwrap();
        let reserved = is_reserved && shares();

        assert!(!with_hole && !reserved, "{with_hole} {reserved}");
        let system = FileSystem::of(&rustix::fs::statfs(directory.path()).unwrap());
        assert!(is_shared_here || system != FileSystem::Ext4, "ext4 takes direct writes in place");
    }

    #[test]
    fn one_sync_covers_only_the_files_of_one_device() {
        let directory = scratch_directory();
        let open = |name: &str, cache| {
            let file = open(&directory.path().join(name), OpenMode::CreateNew, false).unwrap();
            assert!(!file.shares_syncs(), "buffered files are synced one by one");
            OpenedFile { cache, ..file }
        };
        let files = [
            open("a", Some(1)),
            open("b", Some(1)),
            open("c", None),
            open("d", Some(2)),
            open("e", None),
            open("f", Some(2)),
        ];

        let synced: Vec<_> = one_per_cache(&files, |file| file).map(|file| &file.path).collect();

        let names = ["a", "c", "d", "e"].map(|name| directory.path().join(name));
        assert_eq!(synced, names.iter().collect::<Vec<_>>());
    }

    #[test]
    fn entries_removed_during_a_listing_are_skipped() {
        let directory = scratch_directory();
        let path = directory.path();
        std::fs::write(path.join("stays"), []).unwrap();
        let is_over = AtomicBool::new(false);

        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    let names: Vec<_> = (0..50).map(|name| path.join(name.to_string())).collect();
                    names.iter().for_each(|name| std::fs::write(name, []).unwrap());
                    names.iter().for_each(|name| std::fs::remove_file(name).unwrap());
                }
            });
            let listed: Vec<_> = (0..2000).map(|_| list(path)).collect();
            is_over.store(true, Ordering::Relaxed);
            for entries in listed {
                assert!(entries.unwrap().iter().any(|entry| entry.name == "stays"));
            }
        });
    }
}
