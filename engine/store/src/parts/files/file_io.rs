//! Reads and writes byte ranges of any size through buffers of the arena.

use std::ops::Range;
use std::path::Path;
use std::rc::{Rc, Weak};

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{BLOCK_BYTES, Position};
use palisade_engine_io::arena::Extent;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile, OpenMode, WriteMode};
use palisade_engine_io::runtime::Runtime;
use palisade_engine_io::{AnyDisk, AnyFile};

use super::listing::Listing;
use crate::parts::device::gate::IoGate;

/// The size of one read or write. A journal frame that is submitted meanwhile waits for it.
const CHUNK_BYTES_MAX: usize = 256 << 10;

/// One buffer takes at most this fraction (1/n) of the arena.
const ARENA_SHARE: usize = 32;

/// A shorter range is cheap to copy, and would fragment the arena if a reader kept it.
const LENT_BYTES_MIN: usize = 64 << 10;

/// A shard that can give up cached resources.
pub trait Reclaim {
    /// Returns whether a reader may pin an extent of `bytes`.
    fn may_lend(&self, bytes: usize) -> bool;

    /// Frees one cached buffer. Returns `false` if there is none.
    fn evict_cached(&self) -> bool;

    /// Allocates one block, once the shard has one.
    fn wait_for_block(&self) -> LocalBoxFuture<'_, Extent>;

    /// Closes the files that are open only because they may be needed later.
    fn close_cached_files(&self);
}

/// A disk, and the means to wait for its memory.
#[derive(Clone)]
pub struct FileIo {
    pub(crate) disk: AnyDisk,
    pub(crate) runtime: Rc<dyn Runtime>,
    /// `None` for a tool that has the device to itself.
    pub(crate) gate: Option<Rc<IoGate>>,
    shard: Option<Weak<dyn Reclaim>>,
}

impl FileIo {
    /// `shard` is the other user of the disk's arena, if there is one.
    pub fn new(
        disk: &AnyDisk,
        runtime: &Rc<dyn Runtime>,
        shard: Option<Weak<dyn Reclaim>>,
    ) -> FileIo {
        FileIo { disk: disk.clone(), runtime: runtime.clone(), gate: None, shard }
    }

    pub(crate) fn with_gate(self, gate: Rc<IoGate>) -> FileIo {
        FileIo { gate: Some(gate), ..self }
    }

    /// Waits until background work may start its next write or deletion.
    pub(crate) async fn yield_to_appends(&self) {
        if let Some(gate) = &self.gate {
            gate.yield_to_appends().await;
        }
    }

    fn shard(&self) -> Option<Rc<dyn Reclaim>> {
        self.shard.as_ref()?.upgrade()
    }

    /// The size of one read or write, in whole blocks.
    pub(crate) fn chunk_bytes(&self) -> usize {
        let share = self.disk.arena().capacity_bytes() / ARENA_SHARE;
        share.next_multiple_of(BLOCK_BYTES).min(CHUNK_BYTES_MAX)
    }

    /// Allocates up to `wanted_bytes`, and less if the arena is fragmented or nearly full.
    async fn buffer(&self, wanted_bytes: usize) -> Extent {
        let mut bytes = wanted_bytes.next_multiple_of(BLOCK_BYTES).min(self.chunk_bytes());
        loop {
            if let Some(extent) = self.disk.arena().allocate(bytes) {
                return extent;
            }
            if self.shard().is_some_and(|shard| shard.evict_cached()) {
                continue;
            }
            if bytes == BLOCK_BYTES {
                let arena = self.disk.arena();
                return match self.shard() {
                    Some(shard) => shard.wait_for_block().await,
                    None => arena.wait_until(|| arena.allocate(bytes)).await,
                };
            }
            bytes = (bytes / 2).next_multiple_of(BLOCK_BYTES);
        }
    }

    /// Allocates a chunk that the caller may keep while it waits for other buffers, if the shard
    /// can spare one.
    pub(crate) fn spare_chunk(&self) -> Option<Extent> {
        let bytes = self.chunk_bytes();
        self.shard().filter(|shard| shard.may_lend(bytes))?;
        self.disk.arena().allocate_outside_reserve(bytes)
    }

    /// Runs an operation that needs a descriptor. If none is free, frees some and tries once more.
    async fn with_descriptor<T>(
        &self,
        operation: impl AsyncFn() -> Result<T, DiskError>,
    ) -> Result<T, DiskError> {
        match operation().await {
            Err(error) if error.is_out_of_files() => {
                self.shard().inspect(|shard| shard.close_cached_files());
                operation().await
            }
            done => done,
        }
    }

    pub(crate) fn open<'a>(
        &'a self,
        path: &'a Path,
        mode: OpenMode,
    ) -> LocalBoxFuture<'a, Result<AnyFile, DiskError>> {
        Box::pin(
            async move { self.with_descriptor(async || self.disk.open(path, mode).await).await },
        )
    }

    pub(crate) fn sync_directory<'a>(
        &'a self,
        path: &'a Path,
    ) -> LocalBoxFuture<'a, Result<(), DiskError>> {
        Box::pin(async move {
            self.with_descriptor(async || self.disk.sync_directory(path).await).await
        })
    }

    /// Writes `bytes` at the block-aligned `position`, padded with zeros. Does not sync.
    pub(crate) fn write<'a>(
        &'a self,
        file: &'a AnyFile,
        mut position: Position,
        mut bytes: &'a [u8],
    ) -> LocalBoxFuture<'a, Result<(), DiskError>> {
        Box::pin(async move {
            while !bytes.is_empty() {
                let mut extent = self.buffer(bytes.len()).await;
                let (chunk, rest) = bytes.split_at(extent.len().min(bytes.len()));
                let (filled, padding) = extent.as_mut_slice().split_at_mut(chunk.len());
                filled.copy_from_slice(chunk);
                padding.fill(0);
                file.write(extent.freeze(), position, WriteMode::Written).await?;
                (position, bytes) = (position.plus(chunk.len() as u64), rest);
            }
            Ok(())
        })
    }

    /// Like [`write`](Self::write), but lets appends go before each chunk.
    pub(crate) async fn write_in_background(
        &self,
        file: &AnyFile,
        mut position: Position,
        bytes: &[u8],
    ) -> Result<(), DiskError> {
        for chunk in bytes.chunks(self.chunk_bytes()) {
            self.yield_to_appends().await;
            self.write(file, position, chunk).await?;
            position = position.plus(chunk.len() as u64);
        }
        Ok(())
    }

    /// Appends the bytes in `positions` to `target`. Appends fewer only if the file ends first.
    pub(crate) fn read<'a>(
        &'a self,
        file: &'a AnyFile,
        positions: Range<u64>,
        target: &'a mut Vec<u8>,
    ) -> LocalBoxFuture<'a, Result<(), DiskError>> {
        Box::pin(async move {
            let size = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX / 2);
            let mut next = positions.start;
            while next < positions.end {
                let start = next - next % BLOCK_BYTES as u64;
                let buffer = self.buffer(size(positions.end - start)).await;
                let asked_bytes = buffer.len();
                let chunk = file.read(buffer, Position(start)).await?;
                let wanted = size(next - start)..size(positions.end - start).min(chunk.len());
                target.extend_from_slice(chunk.as_slice().get(wanted).unwrap_or_default());
                if chunk.len() < asked_bytes {
                    break;
                }
                next = start + asked_bytes as u64;
            }
            Ok(())
        })
    }

    /// Like [`read`](Self::read), but returns a long range as a slice of the arena if it can.
    pub(crate) async fn read_shared(
        &self,
        file: &AnyFile,
        position: Position,
        bytes: usize,
    ) -> Result<Bytes, DiskError> {
        let skipped =
            usize::try_from(position.0 % BLOCK_BYTES as u64).expect("it is within a block");
        let held_bytes = (skipped + bytes).next_power_of_two();
        if bytes >= LENT_BYTES_MIN
            && self.shard().is_some_and(|shard| shard.may_lend(held_bytes))
            && let Some(buffer) =
                self.disk.arena().allocate_padded((skipped + bytes).next_multiple_of(BLOCK_BYTES))
        {
            let extent = file.read(buffer, Position(position.0 - skipped as u64)).await?.freeze();
            let end = extent.len().min(skipped + bytes);
            let wanted = extent.slice(skipped.min(end)..end);
            if wanted.is_in_reserve() {
                return Ok(Bytes::copy_from_slice(wanted.as_slice()));
            }
            wanted.mark_lent();
            return Ok(wanted.into_bytes());
        }
        let mut copy = Vec::with_capacity(bytes);
        self.read(file, position.0..position.0 + bytes as u64, &mut copy).await?;
        Ok(copy.into())
    }

    /// Removes a file. A missing one is no error.
    pub(crate) async fn remove(&self, path: &Path) -> Result<(), DiskError> {
        match self.disk.remove(path).await {
            Err(error) if error.is_missing() => Ok(()),
            removed => removed,
        }
    }

    pub(crate) async fn listing(&self, directory: &Path) -> Result<Listing, DiskError> {
        self.with_descriptor(async || Listing::read(&self.disk, directory).await).await
    }

    /// Lists the names in a directory, sorted. Returns `None` if it does not exist.
    pub(crate) fn list<'a>(
        &'a self,
        directory: &'a Path,
    ) -> LocalBoxFuture<'a, Result<Option<Vec<String>>, DiskError>> {
        Box::pin(async move {
            let entries = match self.with_descriptor(async || self.disk.list(directory).await).await
            {
                Err(error) if error.is_missing() => return Ok(None),
                entries => entries?,
            };
            let mut names: Vec<_> = entries.into_iter().map(|entry| entry.name).collect();
            names.sort();
            Ok(Some(names))
        })
    }
}
