//! Reads the parts of packs, and keeps the most recently used files open. Each block of an index is
//! taken from whichever copy has it intact.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use palisade_engine_format::FormatError;
use palisade_engine_format::id::BLOCK_BYTES;
use palisade_engine_format::pack::{PackId, PackSummary, Run, decode_index_block};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{DiskError, OpenMode};

use super::index_cache::IndexCache;
use super::{Pacer, Pack};
use crate::parts::files::error::SharedError;
use crate::parts::files::file_io::FileIo;
use crate::parts::journal::LONG_ENTRY_BYTES_MIN;

/// The most open pack files: the inputs of a merge, and as many for readers.
const OPEN_FILES_MAX: usize = 64;

/// The index blocks in one read of a whole index.
const BLOCKS_PER_READ: u64 = 64;

pub struct PackReader {
    pub io: FileIo,
    /// The most recently used file is last.
    open: RefCell<VecDeque<(PackId, AnyFile)>>,
    cache: RefCell<IndexCache>,
}

impl PackReader {
    pub fn new(io: FileIo) -> PackReader {
        PackReader { io, open: RefCell::default(), cache: RefCell::default() }
    }

    pub(crate) fn close(&self, pack: PackId) {
        self.open.borrow_mut().retain(|(open, _)| *open != pack);
    }

    pub(crate) fn close_all(&self) {
        self.open.take();
    }

    pub(crate) async fn file(&self, pack: &Pack) -> Result<AnyFile, DiskError> {
        let id = pack.entry.id;
        let cached = self.open.borrow().iter().rfind(|(open, _)| *open == id).cloned();
        let file = match cached {
            Some((_, file)) => file,
            None => self.io.open(&pack.path, OpenMode::Read).await?,
        };
        self.close(id);
        let mut open = self.open.borrow_mut();
        if open.len() == OPEN_FILES_MAX {
            open.pop_front();
        }
        open.push_back((id, file.clone()));
        Ok(file)
    }

    /// Reads a byte range. The result is shorter if the file was truncated.
    pub(crate) fn bytes<'a>(
        &'a self,
        pack: &'a Pack,
        range: Range<u64>,
    ) -> LocalBoxFuture<'a, Result<Vec<u8>, DiskError>> {
        Box::pin(async move {
            let mut bytes = Vec::new();
            self.io.read(&self.file(pack).await?, range, &mut bytes).await?;
            Ok(bytes)
        })
    }

    /// Reads a run for a reader, who may keep it.
    pub(super) async fn run(&self, pack: &Pack, run: &Run) -> Result<Bytes, DiskError> {
        self.io.read_shared(&self.file(pack).await?, run.position, run.bytes as usize).await
    }

    /// Decodes the bytes at `range` of the index, from the second copy if necessary.
    async fn decode_either<T>(
        &self,
        pack: &Pack,
        range: Range<u64>,
        decode: impl Fn(&[u8]) -> Result<T, FormatError>,
    ) -> Result<T, SharedError> {
        let [first, second] = pack.entry.index_copies();
        let read = async |start: u64| {
            let range = start + range.start..start + range.end;
            let bytes = self.bytes(pack, range.clone()).await?;
            decode(&bytes).map_err(|source| SharedError::invalid(&pack.path, range, source))
        };
        let error = match read(first.0).await {
            Err(error) if !error.is_inconclusive() => error,
            done => return done,
        };
        match read(second.0).await {
            Ok(decoded) => {
                tracing::warn!(%error, "using the second copy of a pack's index");
                Ok(decoded)
            }
            Err(other) => Err(if other.is_inconclusive() { other } else { error }),
        }
    }

    pub(super) async fn summary(&self, pack: &Pack) -> Result<Rc<PackSummary>, SharedError> {
        if let Some(summary) = pack.cached_summary() {
            return Ok(summary);
        }
        let decode = |bytes: &[u8]| PackSummary::decode(bytes, &pack.entry);
        let summary = self.decode_either(pack, 0..pack.entry.summary_bytes, decode).await?;
        Ok(pack.cached_summary().unwrap_or_else(|| {
            let summary = Rc::new(summary);
            pack.summary.replace(Rc::downgrade(&summary));
            self.cache.borrow_mut().keep_summary(summary.clone());
            summary
        }))
    }

    /// Like [`index_block`](Self::index_block), for a search, which is likely to be repeated.
    pub(super) async fn cached_index_block(
        &self,
        pack: &Pack,
        number: u64,
    ) -> Result<Rc<[Run]>, SharedError> {
        let key = (pack.entry.id, number);
        if let Some(runs) = self.cache.borrow().get(key) {
            return Ok(runs);
        }
        let runs: Rc<[Run]> = self.index_block(pack, number).await?.into();
        self.cache.borrow_mut().insert(key, runs.clone());
        Ok(runs)
    }

    fn index_block<'a>(
        &'a self,
        pack: &'a Pack,
        number: u64,
    ) -> LocalBoxFuture<'a, Result<Vec<Run>, SharedError>> {
        Box::pin(async move {
            let decode = |bytes: &[u8]| decode_index_block(bytes, &pack.entry, number);
            self.decode_either(pack, block_range(pack, number..number + 1), decode).await
        })
    }

    /// Returns the first byte range of the index that is valid in only one copy. Reads never
    /// notice damage in the second copy.
    pub async fn find_damaged_copy(&self, pack: &Pack) -> Result<Option<Range<u64>>, DiskError> {
        let blocks = pack.entry.index_blocks();
        let index_bytes = block_range(pack, 0..blocks).end;
        let starts = pack.entry.index_copies().map(|start| start.0);
        let mut copies = Vec::new();
        for start in starts {
            copies.push(self.bytes(pack, start..start + index_bytes).await?);
        }
        let parts = (0..blocks).map(|number| (Some(number), block_range(pack, number..number + 1)));
        let mut parts = [(None, 0..pack.entry.summary_bytes)].into_iter().chain(parts);
        Ok(parts.find_map(|(number, range)| {
            let is_valid = |copy: usize| {
                let at = usize::try_from(range.start).unwrap_or(usize::MAX);
                let bytes = copies[copy].get(at..).unwrap_or_default();
                match number {
                    Some(number) => decode_index_block(bytes, &pack.entry, number).is_ok(),
                    None => PackSummary::decode(bytes, &pack.entry).is_ok(),
                }
            };
            let start = starts[usize::from(is_valid(0))];
            (is_valid(0) != is_valid(1)).then(|| start + range.start..start + range.end)
        }))
    }

    /// Passes every run of a pack to `visit`, in order.
    pub(crate) async fn for_each_run(
        &self,
        pack: &Pack,
        mut visit: impl FnMut(Run),
    ) -> Result<(), SharedError> {
        let blocks = pack.entry.index_blocks();
        let mut pacer = Pacer::new(self.io.runtime.as_ref());
        let mut read = Vec::new();
        for number in 0..blocks {
            if number.is_multiple_of(BLOCKS_PER_READ) {
                let range = block_range(pack, number..blocks.min(number + BLOCKS_PER_READ));
                // After an error, the blocks are read one by one, which reports it.
                read = self.bytes(pack, range).await.unwrap_or_default();
            }
            let at = usize::try_from(number % BLOCKS_PER_READ).expect("small") * BLOCK_BYTES;
            let runs = match decode_index_block(read.get(at..).unwrap_or(&[]), &pack.entry, number)
            {
                Ok(runs) => runs,
                Err(_) => self.index_block(pack, number).await?,
            };
            pacer.step(runs.len() / 2).await;
            runs.into_iter().for_each(&mut visit);
        }
        Ok(())
    }
}

/// The position of index blocks within one copy of the index.
fn block_range(pack: &Pack, blocks: Range<u64>) -> Range<u64> {
    let position = |block| pack.entry.summary_bytes + block * BLOCK_BYTES as u64;
    position(blocks.start)..position(blocks.end)
}

/// Reads the runs of one pack in the order of its index, a chunk at a time.
#[derive(Default)]
pub(super) struct RunCursor {
    start: u64,
    window: Vec<u8>,
    /// The last run that was read alone.
    alone: Vec<u8>,
}

impl RunCursor {
    /// Returns the bytes of `run`, or fewer if the file was truncated.
    pub(super) async fn read(
        &mut self,
        reader: &PackReader,
        pack: &Pack,
        run: &Run,
    ) -> Result<&[u8], DiskError> {
        let Range { start, end } = run.positions();
        if pack.entry.has_frames && run.bytes as usize >= LONG_ENTRY_BYTES_MIN {
            // The bytes after a run in a frame belong to other segments.
            self.alone = reader.bytes(pack, start.0..end.0).await?;
            return Ok(&self.alone);
        }
        if start.0 < self.start || end.0 > self.start + self.window.len() as u64 {
            let aligned = start.0 - start.0 % BLOCK_BYTES as u64;
            let ahead = (aligned + reader.io.chunk_bytes() as u64).min(pack.entry.data.end.0);
            let file = reader.file(pack).await?;
            self.window.clear();
            self.start = start.0;
            reader.io.read(&file, start.0..end.0.max(ahead), &mut self.window).await?;
        }
        let rest = &self.window[usize::try_from(start.0 - self.start).expect("in the window")..];
        Ok(&rest[..rest.len().min(run.bytes as usize)])
    }
}
