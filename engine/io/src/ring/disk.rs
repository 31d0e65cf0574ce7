//! [`Disk`] on io_uring: `O_DIRECT` reads and writes of arena memory, made durable with
//! `RWF_DSYNC` or by a sync that follows them.
//!
//! Metadata operations are rare and run on helper threads. Nothing here blocks the shard.

use std::cell::Cell;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::{Arc, Once};

use io_uring::{opcode, squeue, types};
use palisade_engine_format::id::{BootId, Position};
use rustix::io::Errno;
use tokio::sync::Notify;

use super::operation::submit;
use super::registration;
use super::retries::Retries;
use crate::arena::{Arena, Extent, Region, SharedExtent};
use crate::cores::spawn_helper;
use crate::disk::{
    DirectoryEntry, Disk, DiskError, DiskFile, DiskOperation, DiskSpace, Listed, OpenMode,
    WriteMode,
};
use crate::disk_calls;
use crate::disk_calls::{DiskCalls, OpenedFile};
use crate::failed_syncs::FailedSyncs;
use crate::in_flight::InFlight;

/// `RWF_DSYNC`. Source: pwritev2(2), linux/fs.h.
const RWF_DSYNC: types::RwFlags = 2;

/// The maximum number of concurrent metadata operations. Further operations are queued.
const CALLS_MAX: usize = 16;

/// Shorter writes do not make the disk register its arena.
const BUSY_WRITE_BYTES_MIN: usize = 32 << 10;

/// Whether files bypass the page cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Caching {
    /// Use `O_DIRECT` if the file system supports it.
    Direct,
    /// Use the page cache, as on a file system without `O_DIRECT`.
    #[cfg(test)]
    Buffered,
}

/// A disk on a shard's ring. It must be created and used inside that ring's runtime.
#[derive(Clone, Debug)]
pub struct RingDisk {
    shared: Rc<Shared>,
}

#[derive(Debug)]
struct Shared {
    arena: Arena,
    in_flight: InFlight,
    calls: DiskCalls,
    caching: Caching,
    is_registered: Cell<bool>,
    /// The bytes of long writes before the arena was registered.
    written_bytes: Cell<usize>,
    became_busy: Notify,
    /// Cleared once a file is opened for writing through the page cache. See [`Disk::boot`].
    boot: Cell<Option<BootId>>,
}

impl RingDisk {
    /// Creates a disk that reads into and writes from `arena`.
    pub(super) fn new(
        arena: Arena,
        in_flight: InFlight,
        failed_syncs: Arc<FailedSyncs>,
        caching: Caching,
    ) -> RingDisk {
        let calls = DiskCalls::new(in_flight.clone(), failed_syncs, CALLS_MAX);
        let is_registered = Cell::new(false);
        let boot = Cell::new(read_boot_id());
        let (written_bytes, became_busy) = Default::default();
        let shared = Shared {
            arena,
            in_flight,
            calls,
            caching,
            is_registered,
            written_bytes,
            became_busy,
            boot,
        };
        RingDisk { shared: Rc::new(shared) }
    }

    /// Waits until the disk has written half of its arena's size. Registering makes all of the
    /// arena resident, which a small log never needs.
    pub(super) async fn until_busy(&self) {
        self.shared.became_busy.notified().await;
    }

    /// Registers the arena with this thread's ring, if the memlock limit allows it. A helper thread
    /// first faults in the pages; until then, operations use unregistered buffers.
    pub(crate) async fn register(&self) {
        let arena = &self.shared.arena;
        let region = Arc::clone(arena.region());
        if let Ok(Err(error)) = spawn_helper(move || region.populate()).await {
            tracing::debug!(%error, "cannot prefault the arena; registration will do it");
        }
        match registration::register(arena) {
            Ok(()) => self.shared.is_registered.set(true),
            Err(error) => UNREGISTERED.call_once(|| warn_unregistered(arena, &error)),
        }
    }

    /// Returns whether the arena is registered with the ring.
    #[must_use]
    pub fn is_registered(&self) -> bool {
        self.shared.is_registered.get()
    }

    /// Returns the counter of this ring's operations in flight.
    #[cfg(test)]
    pub(super) fn in_flight(&self) -> &InFlight {
        &self.shared.in_flight
    }
}

/// Reads the boot id, or returns `None` if `/proc` is not mounted. Source: random(4).
fn read_boot_id() -> Option<BootId> {
    let uuid = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    u128::from_str_radix(&uuid.trim().replace('-', ""), 16).ok().map(BootId)
}

/// These warnings are logged once per process, not once per shard.
static UNREGISTERED: Once = Once::new();
static DIRECT_REFUSED: Once = Once::new();

fn warn_unregistered(arena: &Arena, error: &io::Error) {
    tracing::warn!(
        arena_bytes = arena.capacity_bytes(),
        %error,
        "the arena is not registered with the ring, so writes are slightly slower: raise the \
         memlock limit (ulimit -l, LimitMEMLOCK=) above the sum of all arenas"
    );
}

fn warn_direct_refused(path: &Path) {
    tracing::warn!(
        path = %path.display(),
        "the file system does not support O_DIRECT, so files go through the page cache: put the \
         data directory on ext4 or xfs for full speed"
    );
}

impl Disk for RingDisk {
    type File = RingFile;

    fn arena(&self) -> &Arena {
        &self.shared.arena
    }

    fn failed_syncs(&self) -> &FailedSyncs {
        self.shared.calls.failed_syncs()
    }

    fn boot(&self) -> Option<BootId> {
        self.shared.boot.get()
    }

    async fn wait_for_writes(&self, path: &Path) -> Result<(), DiskError> {
        self.shared.calls.wait_for_writes(path).await
    }

    async fn open(&self, path: &Path, mode: OpenMode) -> Result<RingFile, DiskError> {
        let direct = self.shared.caching == Caching::Direct;
        let file = self.shared.calls.open(path, mode, direct).await?;
        if mode != OpenMode::Read && !file.writes_to_device {
            self.shared.boot.set(None);
        }
        if direct && !file.is_direct {
            DIRECT_REFUSED.call_once(|| warn_direct_refused(path));
        }
        Ok(RingFile { file: Arc::new(file), shared: Rc::clone(&self.shared) })
    }

    async fn create_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.shared.calls.create_directory(path).await
    }

    async fn read_file(&self, path: &Path) -> Result<Vec<u8>, DiskError> {
        self.shared.calls.read_file(path).await
    }

    async fn list(&self, path: &Path) -> Result<Vec<DirectoryEntry>, DiskError> {
        self.shared.calls.list(path).await
    }

    async fn list_all(&self, directories: Vec<PathBuf>) -> Result<Vec<Listed>, DiskError> {
        self.shared.calls.list_all(directories).await
    }

    async fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        self.shared.calls.rename(from, to).await
    }

    async fn link(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        self.shared.calls.link(from, to).await
    }

    async fn remove(&self, path: &Path) -> Result<(), DiskError> {
        self.shared.calls.remove(path).await
    }

    async fn remove_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.shared.calls.remove_directory(path).await
    }

    async fn sync_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.shared.calls.sync_directory(path).await
    }

    async fn sync_all(&self, files: Vec<PathBuf>) -> Result<(), DiskError> {
        self.shared.calls.sync_all(files).await
    }

    async fn sync_in_place(&self, files: &[RingFile]) -> Result<(), DiskError> {
        RingFile::sync_in_place(files, |file| file).await
    }

    async fn space(&self, path: &Path) -> Result<DiskSpace, DiskError> {
        self.shared.calls.space(path).await
    }
}

/// An open file of a [`RingDisk`].
#[derive(Clone, Debug)]
pub struct RingFile {
    file: Arc<OpenedFile>,
    shared: Rc<Shared>,
}

impl RingFile {
    /// [`Disk::sync_in_place`] for values that each hold a file.
    pub(crate) async fn sync_in_place<F>(
        holders: &[F],
        file_of: fn(&F) -> &RingFile,
    ) -> Result<(), DiskError> {
        for holder in disk_calls::one_per_cache(holders, |holder| &file_of(holder).file) {
            file_of(holder).sync().await?;
        }
        Ok(())
    }

    fn failed(
        &self,
        operation: DiskOperation,
        position: Option<Position>,
        source: io::Error,
    ) -> DiskError {
        let error = DiskError::new(operation, &self.file.path, position, source);
        self.shared.calls.failed_syncs().note(error)
    }

    fn fd(&self) -> types::Fd {
        types::Fd(self.file.descriptor().as_raw_fd())
    }

    /// Writes all of `bytes`, continuing after a short write.
    async fn write_all(
        &self,
        mut bytes: SharedExtent,
        position: Position,
        flags: types::RwFlags,
    ) -> io::Result<()> {
        let mut at = position;
        let mut retries = Retries::default();
        while !bytes.is_empty() {
            let entry = self.write_entry(&bytes, at, flags);
            // SAFETY: the entry's address and length are those of `bytes`, and its descriptor is
            // that of `file`. The operation owns both, and a shared extent is immutable.
            let write =
                unsafe { submit(&self.shared.in_flight, (bytes, Arc::clone(&self.file)), entry) };
            let (answer, (returned, _)) = write.await;
            let done = match answer {
                Ok(written) => self.file.whole_blocks(written),
                Err(error) => {
                    retries.pause_after(error).await?;
                    bytes = returned;
                    continue;
                }
            };
            if done == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            if done >= returned.len() {
                return Ok(());
            }
            bytes = returned.slice(done..returned.len());
            at = at.plus(done as u64);
        }
        Ok(())
    }

    fn write_entry(
        &self,
        bytes: &SharedExtent,
        at: Position,
        flags: types::RwFlags,
    ) -> squeue::Entry {
        let address = bytes.as_slice().as_ptr();
        let length = length_of(bytes.len());
        match self.buffer_index(bytes.region(), address) {
            Some(index) => opcode::WriteFixed::new(self.fd(), address, length, index)
                .offset(at.0)
                .rw_flags(flags)
                .build(),
            None => {
                let Shared { arena, written_bytes, became_busy, .. } = &*self.shared;
                // A light load makes only short writes and zero-fills. No header starts with zero.
                if bytes.len() >= BUSY_WRITE_BYTES_MIN && bytes.as_slice()[0] != 0 {
                    written_bytes.update(|it| it.saturating_add(bytes.len()));
                }
                if written_bytes.get() >= arena.capacity_bytes() / 2 {
                    became_busy.notify_one();
                }
                opcode::Write::new(self.fd(), address, length).offset(at.0).rw_flags(flags).build()
            }
        }
    }

    /// Issues one read from `position + filled` into the rest of the extent.
    async fn read_once(
        &self,
        mut buffer: Extent,
        position: Position,
        filled: usize,
    ) -> (io::Result<usize>, Extent) {
        // O_DIRECT reads whole blocks. An extent always owns whole blocks, regardless of its
        // length.
        let end = if self.file.is_direct { buffer.block_bytes() } else { buffer.len() };
        let address = buffer.start().wrapping_add(filled);
        let length = length_of(end - filled);
        let at = position.plus(filled as u64).0;
        let entry = match self.buffer_index(buffer.region(), address) {
            Some(index) => {
                opcode::ReadFixed::new(self.fd(), address, length, index).offset(at).build()
            }
            None => opcode::Read::new(self.fd(), address, length).offset(at).build(),
        };
        // SAFETY: the entry writes `length` bytes at `address`, a range inside the blocks of
        // `buffer`, which has no other holder. Its descriptor is that of `file`. The operation owns
        // both.
        let read =
            unsafe { submit(&self.shared.in_flight, (buffer, Arc::clone(&self.file)), entry) };
        let (answer, (buffer, _)) = read.await;
        (answer, buffer)
    }

    async fn read_all(&self, mut buffer: Extent, position: Position) -> io::Result<Extent> {
        let mut filled = 0;
        let mut retries = Retries::default();
        while filled < buffer.len() {
            // After a short read, O_DIRECT resumes at the start of the partly read block. Only a
            // read that makes no progress means end of file; a short read alone does not.
            let start = self.file.whole_blocks(filled);
            let (answer, returned) = self.read_once(buffer, position, start).await;
            buffer = returned;
            let reached = match answer {
                Ok(read) => start + read,
                Err(error) => {
                    retries.pause_after(error).await?;
                    continue;
                }
            };
            if reached <= filled {
                break;
            }
            filled = reached;
        }
        buffer.truncate(filled);
        Ok(buffer)
    }

    fn buffer_index(&self, region: &Arc<Region>, address: *const u8) -> Option<u16> {
        if !self.shared.is_registered.get() {
            return None;
        }
        registration::buffer_index(&self.shared.arena, region, address)
    }
}

fn length_of(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("an extent is at most EXTENT_BYTES_MAX")
}

impl DiskFile for RingFile {
    fn path(&self) -> &Path {
        &self.file.path
    }

    async fn write(
        &self,
        bytes: SharedExtent,
        position: Position,
        mode: WriteMode,
    ) -> Result<(), DiskError> {
        disk_calls::assert_writable(&bytes, position);
        let failed = |source| {
            let error = self.failed(DiskOperation::Write, Some(position), source);
            self.shared.calls.failed_syncs().note_write(mode, error)
        };
        if mode == WriteMode::Written {
            return self.write_all(bytes, position, 0).await.map_err(failed);
        }
        // With `RWF_DSYNC` a kernel worker would start the flush, and on busy cores it waits for the
        // scheduler's next tick. Source: docs/STORAGE.md#durable-writes.
        let failed_syncs = self.shared.calls.failed_syncs();
        let failures_before = failed_syncs.count();
        // Appends wait for this write, so it does not wait for the syncs of other files.
        let check = || failed_syncs.check_reported_since(failures_before, &self.file.path);
        if !self.file.needs_flushes {
            let _running = failed_syncs.begin();
            match self.write_all(bytes.clone(), position, RWF_DSYNC).await {
                // The file system rejected the flag before writing anything.
                Err(refused) if Errno::from_io_error(&refused) == Some(Errno::OPNOTSUPP) => {}
                Ok(()) if self.file.may_write_then_flush() => return check(),
                answer => return answer.map_err(failed),
            }
        }
        // Never link the sync to the write. If the link is cut, the sync can run first and succeed.
        self.write_all(bytes, position, 0).await.map_err(failed)?;
        self.sync().await?;
        check()
    }

    async fn read(&self, buffer: Extent, position: Position) -> Result<Extent, DiskError> {
        assert!(position.is_block_aligned(), "a read must be block-aligned, got {position}");
        let failed = |source| self.failed(DiskOperation::Read, Some(position), source);
        self.read_all(buffer, position).await.map_err(failed)
    }

    fn shares_syncs(&self) -> bool {
        self.file.shares_syncs()
    }

    fn has_one_name(&self) -> bool {
        self.file.has_one_name
    }

    fn is_prewritten(&self) -> bool {
        self.file.is_prewritten()
    }

    fn can_allocate(&self) -> bool {
        self.file.can_allocate()
    }

    async fn allocate(&self, length_bytes: u64) -> Result<bool, DiskError> {
        let file = Arc::clone(&self.file);
        let allocate = move |_: &Path| disk_calls::allocate(&file, length_bytes);
        self.shared.calls.run(DiskOperation::Length, &self.file.path, None, allocate).await
    }

    async fn sync(&self) -> Result<(), DiskError> {
        let _running = self.shared.calls.failed_syncs().begin();
        let mut retries = Retries::default();
        loop {
            let entry = opcode::Fsync::new(self.fd()).flags(types::FsyncFlags::DATASYNC).build();
            // SAFETY: the entry has no address; its descriptor is that of `file`, which the
            // operation owns.
            let sync = unsafe { submit(&self.shared.in_flight, Arc::clone(&self.file), entry) };
            let (Err(error), _) = sync.await else { return Ok(()) };
            let paused = retries.pause_after(error).await;
            paused.map_err(|source| self.failed(DiskOperation::Sync, None, source))?;
        }
    }

    async fn length(&self) -> Result<u64, DiskError> {
        // The inode of an open file is in memory, so this call does no device I/O.
        disk_calls::length(&self.file)
            .map_err(|source| self.failed(DiskOperation::Length, None, source))
    }

    async fn set_length(&self, length_bytes: u64) -> Result<(), DiskError> {
        let file = Arc::clone(&self.file);
        let set_length = move |_: &Path| disk_calls::set_length(&file, length_bytes);
        let path = &self.file.path;
        self.shared.calls.run(DiskOperation::Length, path, None, set_length).await
    }
}
