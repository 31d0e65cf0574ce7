//! [`Disk`] on a [`SimulatedStorage`], for one process.
//!
//! It panics on requests that a real device would reject or that the engine must never make,
//! because those are engine bugs.

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use palisade_engine_format::id::{BLOCK_BYTES, BootId, Position};

use crate::request::{Answer, OpenFile, Request};
use crate::storage::SimulatedStorage;
use palisade_engine_io::FailedSyncs;
use palisade_engine_io::arena::{Arena, Extent, SharedExtent};
use palisade_engine_io::disk::{
    DirectoryEntry, Disk, DiskError, DiskFile, DiskOperation, DiskSpace, OpenMode, WriteMode,
};

/// The disk of one simulated process. When the process has been killed, its operations never
/// resolve.
#[derive(Clone, Debug)]
pub struct SimulatedDisk {
    storage: SimulatedStorage,
    process: u64,
    arena: Arena,
    failed_syncs: Arc<FailedSyncs>,
    has_latency: bool,
}

/// Returns a disk whose calls complete when they are first polled, to serve blocking system calls.
/// A call stays pending only if it hangs, or if its process has died.
pub fn without_latency(disk: SimulatedDisk) -> SimulatedDisk {
    SimulatedDisk { has_latency: false, failed_syncs: Arc::default(), ..disk }
}

impl SimulatedDisk {
    pub(crate) fn new(
        storage: SimulatedStorage,
        process: u64,
        arena: Arena,
        failed_syncs: Arc<FailedSyncs>,
    ) -> SimulatedDisk {
        SimulatedDisk { storage, process, arena, failed_syncs, has_latency: true }
    }

    async fn perform(&self, request: Request) -> Result<Answer, DiskError> {
        let performed = self.storage.perform(self.process, request, self.has_latency).await;
        performed.map_err(|error| self.failed_syncs.note(error))
    }

    async fn perform_sync(&self, request: Request) -> Result<(), DiskError> {
        let _running = self.failed_syncs.begin();
        self.perform(request).await.map(drop)
    }
}

impl Disk for SimulatedDisk {
    type File = SimulatedFile;

    fn arena(&self) -> &Arena {
        &self.arena
    }

    fn failed_syncs(&self) -> &FailedSyncs {
        &self.failed_syncs
    }

    fn boot(&self) -> Option<BootId> {
        Some(self.storage.boot())
    }

    async fn wait_for_writes(&self, path: &Path) -> Result<(), DiskError> {
        self.storage.land_late_writes(path);
        Ok(())
    }

    async fn open(&self, path: &Path, mode: OpenMode) -> Result<SimulatedFile, DiskError> {
        match self.perform(Request::Open { path: path.into(), mode }).await? {
            Answer::Opened(file) => Ok(SimulatedFile { disk: self.clone(), file: Rc::new(file) }),
            answer => unreachable!("{answer:?}"),
        }
    }

    async fn create_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.perform(Request::CreateDirectory { path: path.into() }).await.map(drop)
    }

    async fn read_file(&self, path: &Path) -> Result<Vec<u8>, DiskError> {
        match self.perform(Request::ReadFile { path: path.into() }).await? {
            Answer::Content(bytes) => Ok(bytes),
            answer => unreachable!("{answer:?}"),
        }
    }

    async fn list(&self, path: &Path) -> Result<Vec<DirectoryEntry>, DiskError> {
        match self.perform(Request::List { path: path.into() }).await? {
            Answer::Entries(entries) => Ok(entries),
            answer => unreachable!("{answer:?}"),
        }
    }

    async fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        self.perform(Request::Rename { from: from.into(), to: to.into() }).await.map(drop)
    }

    async fn link(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        self.perform(Request::Link { from: from.into(), to: to.into() }).await.map(drop)
    }

    async fn remove(&self, path: &Path) -> Result<(), DiskError> {
        self.perform(Request::Remove { path: path.into(), is_directory: false }).await.map(drop)
    }

    async fn remove_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.perform(Request::Remove { path: path.into(), is_directory: true }).await.map(drop)
    }

    async fn sync_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.perform_sync(Request::SyncDirectory { path: path.into() }).await
    }

    async fn sync_all(&self, files: Vec<PathBuf>) -> Result<(), DiskError> {
        self.perform_sync(Request::SyncAll { files }).await
    }

    async fn sync_in_place(&self, files: &[SimulatedFile]) -> Result<(), DiskError> {
        let files = files.iter().map(|file| file.file.clone()).collect();
        self.perform_sync(Request::SyncInPlace { files }).await
    }

    async fn space(&self, path: &Path) -> Result<DiskSpace, DiskError> {
        match self.perform(Request::Space { path: path.into() }).await? {
            Answer::Space(space) => Ok(space),
            answer => unreachable!("{answer:?}"),
        }
    }
}

/// An open file of a [`SimulatedDisk`].
#[derive(Clone, Debug)]
pub struct SimulatedFile {
    disk: SimulatedDisk,
    file: Rc<OpenFile>,
}

impl SimulatedFile {
    fn check_writable(
        &self,
        operation: DiskOperation,
        position: Option<Position>,
    ) -> Result<(), DiskError> {
        if self.file.is_writable {
            return Ok(());
        }
        Err(DiskError::new(operation, &self.file.path, position, rustix::io::Errno::BADF.into()))
    }
}

impl DiskFile for SimulatedFile {
    fn path(&self) -> &Path {
        &self.file.path
    }

    async fn write(
        &self,
        bytes: SharedExtent,
        position: Position,
        mode: WriteMode,
    ) -> Result<(), DiskError> {
        let length = bytes.as_slice().len();
        let path = self.file.path.display();
        assert!(position.is_block_aligned(), "{path}: a write at {position}, inside a block");
        assert!(length.is_multiple_of(BLOCK_BYTES), "{path}: a write of {length} bytes");
        self.check_writable(DiskOperation::Write, Some(position))?;
        let file = self.file.clone();
        let _running = (mode == WriteMode::Durable).then(|| self.disk.failed_syncs.begin());
        let written = self.disk.perform(Request::Write { file, bytes, position, mode }).await;
        written.map(drop).map_err(|error| self.disk.failed_syncs.note_write(mode, error))
    }

    async fn read(&self, buffer: Extent, position: Position) -> Result<Extent, DiskError> {
        let path = self.file.path.display();
        assert!(position.is_block_aligned(), "{path}: a read at {position}, inside a block");
        let file = self.file.clone();
        match self.disk.perform(Request::Read { file, buffer, position }).await? {
            Answer::Read(buffer) => Ok(buffer),
            answer => unreachable!("{answer:?}"),
        }
    }

    fn shares_syncs(&self) -> bool {
        self.is_prewritten()
    }

    fn has_one_name(&self) -> bool {
        self.file.has_one_name
    }

    fn is_prewritten(&self) -> bool {
        self.file.is_prewritten.get()
    }

    fn can_allocate(&self) -> bool {
        true
    }

    async fn allocate(&self, length_bytes: u64) -> Result<bool, DiskError> {
        self.check_writable(DiskOperation::Length, None)?;
        self.file.is_prewritten.set(false);
        let file = self.file.clone();
        self.disk.perform(Request::Allocate { file, length_bytes }).await.map(|_| true)
    }

    async fn sync(&self) -> Result<(), DiskError> {
        self.disk.perform_sync(Request::Sync { file: self.file.clone() }).await
    }

    async fn length(&self) -> Result<u64, DiskError> {
        match self.disk.perform(Request::Length { file: self.file.clone() }).await? {
            Answer::Length(length_bytes) => Ok(length_bytes),
            answer => unreachable!("{answer:?}"),
        }
    }

    async fn set_length(&self, length_bytes: u64) -> Result<(), DiskError> {
        self.check_writable(DiskOperation::Length, None)?;
        let file = self.file.clone();
        self.disk.perform(Request::SetLength { file, length_bytes }).await.map(drop)
    }
}
