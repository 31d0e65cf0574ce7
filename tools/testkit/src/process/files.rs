//! Blocking file calls on the simulated disk. The disk takes whole blocks, so a write reads its
//! blocks first, as the page cache would.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use futures_util::FutureExt as _;
use palisade_engine::error::OpenError;
use palisade_engine::id::{BLOCK_BYTES, Position, StorageId};
use palisade_engine::offline::KeptFile;
use palisade_engine_format::identity::{IDENTITY, Identity};
use palisade_engine_io::StorageFinding;
use palisade_engine_io::arena::Extent;
use palisade_engine_io::disk::{
    Disk as _, DiskError, DiskFile as _, DiskSpace, OpenMode, WriteMode,
};
use palisade_engine_simulation::disk::without_latency;
use palisade_engine_simulation::{SimulatedDisk, SimulatedFile, SimulatedStorage};
use palisade_sidecar_metadata::host::files::{Exchange, File, FileLock, FileSystem, Mode};
use send_wrapper::SendWrapper;

pub(super) const ARENA_BYTES: usize = 1 << 20;

/// The most bytes of one call to the disk.
const PIECE_BYTES: usize = 128 << 10;

/// The simulated disk follows the rules of ext4. Source: statfs(2).
const EXT4_MAGIC: u64 = 0xef53;

/// The files as one process sees them.
pub(super) struct Files {
    device: Rc<Device>,
    storage: SimulatedStorage,
    /// A lock is held while it has another reference.
    locks: RefCell<BTreeMap<PathBuf, Arc<()>>>,
}

#[derive(Debug)]
struct Device {
    disk: SimulatedDisk,
    is_connected: Cell<bool>,
}

impl Device {
    fn call<T>(&self, call: impl Future<Output = Result<T, DiskError>>) -> io::Result<T> {
        let result = self.is_connected.get().then(|| call.now_or_never()).flatten();
        result.ok_or_else(|| io::Error::other("the disk does not answer"))?.map_err(|it| it.source)
    }

    fn buffer(&self, bytes: usize) -> Extent {
        self.disk.arena().allocate(bytes).expect("the arena holds several pieces")
    }
}

impl Files {
    pub(super) fn new(disk: SimulatedDisk, storage: SimulatedStorage) -> Files {
        let device = Device { disk: without_latency(disk), is_connected: Cell::new(true) };
        Files { device: Rc::new(device), storage, locks: RefCell::default() }
    }

    /// Makes all further calls fail.
    pub(super) fn disconnect(&self) {
        self.device.is_connected.set(false);
    }
}

impl FileSystem for Files {
    fn open(&self, path: &Path, mode: Mode) -> io::Result<Box<dyn File>> {
        let device = self.device.clone();
        let open_mode = match mode {
            Mode::Read => OpenMode::Read,
            _ if self.exists(path)? && mode != Mode::CreatePrivate => OpenMode::Write,
            _ => OpenMode::CreateNew,
        };
        let file = device.call(device.disk.open(path, open_mode))?;
        if mode == Mode::Truncate {
            device.call(file.set_length(0))?;
        }
        Ok(Box::new(OpenFile { device: SendWrapper::new(device), file: SendWrapper::new(file) }))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.device.call(self.device.disk.read_file(path))
    }

    fn lock(&self, path: &Path) -> io::Result<Option<FileLock>> {
        self.open(path, Mode::Update)?;
        let mut locks = self.locks.borrow_mut();
        let lock = locks.entry(path.to_owned()).or_default();
        Ok((Arc::strong_count(lock) == 1).then(|| Box::new(lock.clone()) as FileLock))
    }

    fn is_directory(&self, path: &Path) -> io::Result<bool> {
        match self.device.call(self.device.disk.open(path, OpenMode::Read)) {
            Err(error) if error.kind() == ErrorKind::IsADirectory => Ok(true),
            opened => opened.map(|_| false),
        }
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        let entries = self.device.call(self.device.disk.list(directory))?;
        Ok(entries.into_iter().map(|entry| directory.join(entry.name)).collect())
    }

    fn create_directories(&self, path: &Path) -> io::Result<()> {
        path.parent().map(|parent| self.create_directories(parent)).transpose()?;
        self.device.call(self.device.disk.create_directory(path))
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        self.device.call(self.device.disk.sync_directory(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.device.call(self.device.disk.rename(from, to))
    }

    fn exchange(&self, from: &Path, to: &Path) -> io::Result<Exchange> {
        self.rename(from, to).and(Ok(Exchange::Unsupported))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.device.call(self.device.disk.remove(path))
    }

    fn space(&self, directory: &Path) -> io::Result<DiskSpace> {
        self.device.call(self.device.disk.space(directory))
    }

    fn magic_number(&self, _: &Path) -> io::Result<u64> {
        Ok(EXT4_MAGIC)
    }

    fn device_number(&self, _: &Path) -> io::Result<u64> {
        Ok(0)
    }

    fn findings(&self, _: &Path) -> io::Result<Vec<StorageFinding>> {
        Ok(Vec::new())
    }

    /// Leaves a missing, damaged or foreign identity to the engine's next open.
    fn change_storage_id(
        &self,
        directory: &Path,
        from: StorageId,
        to: StorageId,
    ) -> Result<(), OpenError> {
        let path = directory.join(IDENTITY);
        let found = self.storage.read_file(&path).ok().and_then(|it| Identity::decode(&it).ok());
        if let Some(found) = found.filter(|found| found.storage == from) {
            let changed = Identity { storage: to, ..found }.encode_shared();
            self.storage.corrupt(&path, Position(0), &changed).expect("the file was just read");
        }
        Ok(())
    }

    fn count_kept_files(&self, data_directory: &Path) -> io::Result<usize> {
        Ok(self.storage.files(data_directory).iter().filter_map(|it| KeptFile::at(it)).count())
    }
}

#[derive(Debug)]
struct OpenFile {
    device: SendWrapper<Rc<Device>>,
    file: SendWrapper<SimulatedFile>,
}

impl OpenFile {
    /// Reads the blocks around `bytes` at `position`, with zeros beyond the end of the file.
    /// Returns their position, their content, and where those bytes are in it.
    fn blocks(
        &self,
        position: u64,
        bytes: usize,
        is_overwrite: bool,
    ) -> io::Result<(Position, Extent, Range<usize>)> {
        let skipped = usize::try_from(position).map_err(io::Error::other)? % BLOCK_BYTES;
        let start = Position(position - skipped as u64);
        let mut blocks = self.device.buffer((skipped + bytes).next_multiple_of(BLOCK_BYTES));
        if is_overwrite && blocks.len() == bytes {
            return Ok((start, blocks, 0..bytes));
        }
        let found = self.device.call(self.file.read(self.device.buffer(blocks.len()), start))?;
        let (within, beyond) = blocks.as_mut_slice().split_at_mut(found.len());
        within.copy_from_slice(found.as_slice());
        beyond.fill(0);
        Ok((start, blocks, skipped..skipped + bytes))
    }
}

impl File for OpenFile {
    fn length(&self) -> io::Result<u64> {
        self.device.call(self.file.length())
    }

    fn set_length(&self, bytes: u64) -> io::Result<()> {
        self.device.call(self.file.set_length(bytes))
    }

    fn read(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        if position + buffer.len() as u64 > self.length()? {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        for (piece, at) in buffer.chunks_mut(PIECE_BYTES).zip((position..).step_by(PIECE_BYTES)) {
            let (_, blocks, range) = self.blocks(at, piece.len(), false)?;
            piece.copy_from_slice(&blocks.as_slice()[range]);
        }
        Ok(())
    }

    fn write(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        let length = self.length()?.max(position + bytes.len() as u64);
        for (piece, at) in bytes.chunks(PIECE_BYTES).zip((position..).step_by(PIECE_BYTES)) {
            let (start, mut blocks, range) = self.blocks(at, piece.len(), true)?;
            blocks.as_mut_slice()[range].copy_from_slice(piece);
            self.device.call(self.file.write(blocks.freeze(), start, WriteMode::Written))?;
        }
        if self.length()? > length { self.set_length(length) } else { Ok(()) }
    }

    fn sync_data(&self) -> io::Result<()> {
        self.device.call(self.file.sync())
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }
}
