//! [`Disk`] by `pread` and `pwritev2` on helper threads.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use palisade_engine_format::id::{BootId, Position};
use tokio::sync::Semaphore;

use crate::arena::{Arena, Extent, SharedExtent};
use crate::disk::{
    DirectoryEntry, Disk, DiskError, DiskFile, DiskOperation, DiskSpace, Listed, OpenMode,
    WriteMode,
};
use crate::disk_calls;
use crate::disk_calls::{DiskCalls, OpenedFile};
use crate::failed_syncs::FailedSyncs;
use crate::in_flight::InFlight;

/// A disk that does not need io_uring. It works inside any tokio runtime.
#[derive(Clone, Debug)]
pub struct BlockingDisk {
    arena: Arena,
    calls: DiskCalls,
    inline_bytes_max: usize,
}

impl BlockingDisk {
    /// Creates a disk that reads into and writes from `arena`.
    #[must_use]
    pub fn new(arena: Arena) -> BlockingDisk {
        BlockingDisk::counted(arena, InFlight::default(), Arc::default())
    }

    /// Creates a disk that counts its operations in `in_flight` and records failed syncs in
    /// `failed_syncs`.
    pub(super) fn counted(
        arena: Arena,
        in_flight: InFlight,
        failed_syncs: Arc<FailedSyncs>,
    ) -> BlockingDisk {
        // Only the thread pool limits concurrency here, so that a write starts at its first poll.
        let calls = DiskCalls::new(in_flight, failed_syncs, Semaphore::MAX_PERMITS);
        BlockingDisk { arena, calls, inline_bytes_max: 0 }
    }

    /// Makes durable writes of up to `bytes_max` on the thread that polls them.
    pub(super) fn writing_inline(self, bytes_max: usize) -> BlockingDisk {
        BlockingDisk { inline_bytes_max: bytes_max, ..self }
    }
}

impl Disk for BlockingDisk {
    type File = BlockingFile;

    fn arena(&self) -> &Arena {
        &self.arena
    }

    fn failed_syncs(&self) -> &FailedSyncs {
        self.calls.failed_syncs()
    }

    fn boot(&self) -> Option<BootId> {
        None
    }

    async fn wait_for_writes(&self, path: &Path) -> Result<(), DiskError> {
        self.calls.wait_for_writes(path).await
    }

    async fn open(&self, path: &Path, mode: OpenMode) -> Result<BlockingFile, DiskError> {
        let file = self.calls.open(path, mode, true).await?;
        let inline_bytes_max = self.inline_bytes_max;
        Ok(BlockingFile { file: Arc::new(file), calls: self.calls.clone(), inline_bytes_max })
    }

    async fn create_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.calls.create_directory(path).await
    }

    async fn read_file(&self, path: &Path) -> Result<Vec<u8>, DiskError> {
        self.calls.read_file(path).await
    }

    async fn list(&self, path: &Path) -> Result<Vec<DirectoryEntry>, DiskError> {
        self.calls.list(path).await
    }

    async fn list_all(&self, directories: Vec<PathBuf>) -> Result<Vec<Listed>, DiskError> {
        self.calls.list_all(directories).await
    }

    async fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        self.calls.rename(from, to).await
    }

    async fn link(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        self.calls.link(from, to).await
    }

    async fn remove(&self, path: &Path) -> Result<(), DiskError> {
        self.calls.remove(path).await
    }

    async fn remove_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.calls.remove_directory(path).await
    }

    async fn sync_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.calls.sync_directory(path).await
    }

    async fn sync_all(&self, files: Vec<PathBuf>) -> Result<(), DiskError> {
        self.calls.sync_all(files).await
    }

    async fn space(&self, path: &Path) -> Result<DiskSpace, DiskError> {
        self.calls.space(path).await
    }
}

/// An open file of a [`BlockingDisk`].
#[derive(Clone, Debug)]
pub struct BlockingFile {
    file: Arc<OpenedFile>,
    calls: DiskCalls,
    inline_bytes_max: usize,
}

impl BlockingFile {
    async fn call<R: Send + 'static>(
        &self,
        operation: DiskOperation,
        position: Option<Position>,
        call: impl FnOnce(&OpenedFile) -> std::io::Result<R> + Send + 'static,
    ) -> Result<R, DiskError> {
        let file = Arc::clone(&self.file);
        self.calls.run(operation, &self.file.path, position, move |_| call(&file)).await
    }
}

impl DiskFile for BlockingFile {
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
        let is_inline = mode == WriteMode::Durable && bytes.len() <= self.inline_bytes_max;
        // An engine that writes inline has one shard, so no check can run during this write.
        let may_race = mode == WriteMode::Durable && !is_inline;
        let failed_syncs = self.calls.failed_syncs();
        let failures_before = failed_syncs.count();
        let _running = may_race.then(|| failed_syncs.begin());
        let write = move |file: &OpenedFile| disk_calls::write(file, &bytes, position, mode);
        let written = if is_inline {
            let path = &self.file.path;
            let failed = |error| DiskError::new(DiskOperation::Write, path, Some(position), error);
            write(&self.file).map_err(failed)
        } else {
            self.call(DiskOperation::Write, Some(position), write).await
        };
        written.map_err(|error| failed_syncs.note_write(mode, error))?;
        if may_race && self.file.may_write_then_flush() {
            failed_syncs.check_reported_since(failures_before, &self.file.path)?;
        }
        Ok(())
    }

    async fn read(&self, buffer: Extent, position: Position) -> Result<Extent, DiskError> {
        assert!(position.is_block_aligned(), "a read must be block-aligned, got {position}");
        let read = move |file: &OpenedFile| disk_calls::read(file, buffer, position);
        self.call(DiskOperation::Read, Some(position), read).await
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
        let allocate = move |file: &OpenedFile| disk_calls::allocate(file, length_bytes);
        self.call(DiskOperation::Length, None, allocate).await
    }

    async fn sync(&self) -> Result<(), DiskError> {
        self.call(DiskOperation::Sync, None, disk_calls::sync).await
    }

    async fn length(&self) -> Result<u64, DiskError> {
        self.call(DiskOperation::Length, None, disk_calls::length).await
    }

    async fn set_length(&self, length_bytes: u64) -> Result<(), DiskError> {
        let set_length = move |file: &OpenedFile| disk_calls::set_length(file, length_bytes);
        self.call(DiskOperation::Length, None, set_length).await
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;
    use palisade_engine_format::id::BLOCK_BYTES;
    use rustix::io::Errno;

    use super::*;
    use crate::conformance;

    #[test]
    fn blocking_disk_conforms() {
        let directory = conformance::scratch_directory();
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();

        runtime.block_on(async {
            let disk = BlockingDisk::new(Arena::new(2 << 20));
            conformance::check_disk(&disk, directory.path()).await;
            let directory = conformance::scratch_directory();
            let inline = crate::AnyDisk::new(disk.writing_inline(64 << 10));
            conformance::check_disk(&inline, directory.path()).await;
        });
    }

    /// The only helper thread is kept busy, so the write is still running when the sync fails.
    #[test]
    fn durable_write_through_the_page_cache_fails_if_another_sync_fails_meanwhile() {
        let directory = conformance::scratch_directory();
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.max_blocking_threads(1).build().unwrap();

        let (overlapping, later) = runtime.block_on(async {
            let disk = BlockingDisk::new(Arena::new(2 << 20));
            let path = directory.path().join("file");
            let opened = disk.calls.open(&path, OpenMode::CreateNew, false).await.unwrap();
            let calls = disk.calls.clone();
            let file = BlockingFile { file: Arc::new(opened), calls, inline_bytes_max: 0 };
            let block = disk.arena().allocate(BLOCK_BYTES).unwrap().freeze();
            let (release, released) = std::sync::mpsc::channel::<()>();
            crate::cores::spawn_helper(move || released.recv());
            let mut write = pin!(file.write(block.clone(), Position::ZERO, WriteMode::Durable));
            assert!(write.as_mut().now_or_never().is_none());

            let error = DiskError::new(DiskOperation::Sync, "g".as_ref(), None, Errno::IO.into());
            disk.failed_syncs().note(error);
            drop(release);
            (write.await, file.write(block, Position::ZERO, WriteMode::Durable).await)
        });

        assert_eq!(overlapping.unwrap_err().operation, DiskOperation::Sync);
        later.unwrap();
    }
}
