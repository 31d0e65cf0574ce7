//! A forward-moving window over a segment file. It reads chunks into the arena, with read-ahead.

use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;

use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use palisade_engine_format::id::{BLOCK_BYTES, Position};
use palisade_engine_io::arena::Extent;
use palisade_engine_io::disk::{Disk, DiskError, DiskFile};

/// The size of the first chunk, which is small so that a nearly empty segment is cheap to scan.
const CHUNK_BYTES_MIN: usize = 128 << 10;

/// The chunk size doubles up to this limit.
const CHUNK_BYTES_MAX: usize = 512 << 10;

/// The maximum number of chunks to read ahead. The depth grows by one with each sequential chunk.
///
/// Reads were slower than writes on the devices measured.
const AHEAD_MAX: usize = 4;

/// Why the window could not be moved.
#[derive(Debug)]
pub(super) enum WindowError {
    /// A disk operation failed.
    Disk(DiskError),
    /// The arena is full.
    ArenaFull {
        /// The size of the failed allocation.
        bytes: usize,
    },
}

/// A read in flight. It resolves to the requested size and the result.
type Reading = Pin<Box<dyn Future<Output = (usize, Result<Extent, DiskError>)>>>;

/// A range of the file in memory.
#[derive(Debug)]
struct Chunk {
    start: Position,
    bytes: Extent,
}

impl Chunk {
    fn end(&self) -> Position {
        self.start.plus(self.bytes.len() as u64)
    }

    fn holds(&self, position: Position, bytes: usize) -> bool {
        position >= self.start && position.0.saturating_add(bytes as u64) <= self.end().0
    }

    fn from(&self, position: Position) -> &[u8] {
        let skipped = usize::try_from(position.0 - self.start.0).expect("inside the chunk");
        self.bytes.as_slice().get(skipped..).unwrap_or_default()
    }
}

/// The buffered part of a file, and its reads in flight.
pub(super) struct Window<'a, D: Disk> {
    disk: &'a D,
    file: &'a D::File,
    /// The chunks that have been read. They are contiguous.
    chunks: VecDeque<Chunk>,
    /// The reads in flight for the following chunks, in order.
    in_flight: FuturesOrdered<Reading>,
    /// Where the next read begins.
    next: Position,
    chunk_bytes: usize,
    /// The number of chunks read sequentially so far.
    sequential_chunks: usize,
    has_ended: bool,
    /// A contiguous copy of a range that spans several chunks.
    joined: Option<Chunk>,
}

impl<'a, D: Disk> Window<'a, D> {
    pub(super) fn new(disk: &'a D, file: &'a D::File) -> Window<'a, D> {
        Window {
            disk,
            file,
            chunks: VecDeque::new(),
            in_flight: FuturesOrdered::new(),
            next: Position::ZERO,
            chunk_bytes: CHUNK_BYTES_MIN,
            sequential_chunks: 0,
            has_ended: false,
            joined: None,
        }
    }

    /// Returns the bytes from `position` on: at least `bytes` of them, unless the file ends first.
    pub(super) async fn at(
        &mut self,
        position: Position,
        bytes: usize,
    ) -> Result<&[u8], WindowError> {
        assert!(position.is_block_aligned());
        let loaded = self.load(position, bytes).await;
        if matches!(loaded, Err(WindowError::ArenaFull { .. })) && self.holds_memory() {
            // The window's own chunks and read-ahead may be using the memory. Release them and read
            // the range as one chunk.
            while self.in_flight.next().await.is_some() {}
            self.begin_at(position);
            self.load(position, bytes).await?;
        } else {
            loaded?;
        }
        Ok(self.buffered(position, bytes))
    }

    /// Buffers at least `bytes` from `position` contiguously, unless the file ends first.
    async fn load(&mut self, position: Position, bytes: usize) -> Result<(), WindowError> {
        self.move_to(position);
        let end = Position(position.0.saturating_add(bytes as u64));
        while !self.has_ended && self.read_end() < end {
            self.read_chunk(end).await?;
        }
        self.join(position, bytes)
    }

    fn holds_memory(&self) -> bool {
        !self.chunks.is_empty() || !self.in_flight.is_empty() || self.joined.is_some()
    }

    fn begin_at(&mut self, position: Position) {
        *self = Window { next: position, ..Window::new(self.disk, self.file) };
    }

    /// Drops the chunks before `position`, or resets the window if `position` is outside the
    /// buffered range.
    fn move_to(&mut self, position: Position) {
        self.joined.take_if(|joined| joined.end() <= position);
        let starts_before = self.chunks.front().is_none_or(|front| position < front.start);
        if starts_before || position > self.read_end() {
            // Reads in flight own their buffers, so they can complete and be discarded.
            self.begin_at(position);
            return;
        }
        while self.chunks.len() > 1 && self.chunks[0].end() <= position {
            self.chunks.pop_front();
        }
    }

    fn read_end(&self) -> Position {
        self.chunks.back().map_or(self.next, Chunk::end)
    }

    /// Awaits the next chunk, and starts read-ahead for the following ones.
    async fn read_chunk(&mut self, end: Position) -> Result<(), WindowError> {
        let start = self.read_end();
        let needed = usize::try_from(end.0 - start.0).unwrap_or(usize::MAX);
        if self.in_flight.is_empty() {
            let least = needed.next_multiple_of(BLOCK_BYTES);
            let chunk_bytes = self.chunk_bytes.max(least);
            let buffer = self.disk.arena().allocate(chunk_bytes);
            let buffer = buffer.or_else(|| self.disk.arena().allocate(least));
            self.begin(buffer.ok_or(WindowError::ArenaFull { bytes: least })?);
        }
        // Read ahead only while at least half of the arena is free, because other work needs memory
        // too.
        let arena = self.disk.arena();
        while self.in_flight.len() <= self.sequential_chunks.min(AHEAD_MAX)
            && arena.available_bytes() >= arena.capacity_bytes() / 2
        {
            let Some(buffer) = arena.allocate(self.chunk_bytes) else { break };
            self.begin(buffer);
        }
        let (asked_bytes, read) = self.in_flight.next().await.expect("a read is in flight");
        let bytes = read.map_err(WindowError::Disk)?;
        self.sequential_chunks += 1;
        self.chunk_bytes = (2 * self.chunk_bytes).min(CHUNK_BYTES_MAX);
        // A short read marks the end of the file. Reads in flight beyond it will be empty.
        self.has_ended = bytes.len() < asked_bytes;
        self.chunks.push_back(Chunk { start, bytes });
        Ok(())
    }

    fn begin(&mut self, buffer: Extent) {
        let file = self.file.clone();
        let position = self.next;
        let bytes = buffer.len();
        self.next = position.plus(bytes as u64);
        self.in_flight
            .push_back(Box::pin(async move { (bytes, file.read(buffer, position).await) }));
    }

    /// Returns the chunk that contains `position`, unless the next `bytes` span several chunks.
    fn whole_chunk(&self, position: Position, bytes: usize) -> Option<&Chunk> {
        let first = self.chunks.iter().position(|chunk| position < chunk.end())?;
        let is_whole = self.chunks[first].holds(position, bytes) || first + 1 == self.chunks.len();
        is_whole.then(|| &self.chunks[first])
    }

    /// Copies a range that spans several chunks into one buffer.
    fn join(&mut self, position: Position, bytes: usize) -> Result<(), WindowError> {
        let is_joined = self.joined.as_ref().is_some_and(|joined| joined.holds(position, bytes));
        let is_past_end = position >= self.read_end();
        if is_joined || is_past_end || self.whole_chunk(position, bytes).is_some() {
            return Ok(());
        }
        self.joined = None;
        let there = usize::try_from(self.read_end().0 - position.0).unwrap_or(usize::MAX);
        let wanted = bytes.next_multiple_of(BLOCK_BYTES).min(there);
        let buffer_bytes = wanted.next_multiple_of(BLOCK_BYTES);
        let buffer = self.disk.arena().allocate(buffer_bytes);
        let mut buffer = buffer.ok_or(WindowError::ArenaFull { bytes: buffer_bytes })?;
        let mut filled = 0;
        for chunk in self.chunks.iter().filter(|chunk| position < chunk.end()) {
            let from = chunk.from(position.plus(filled as u64));
            let taken = from.len().min(wanted - filled);
            buffer.as_mut_slice()[filled..][..taken].copy_from_slice(&from[..taken]);
            filled += taken;
        }
        buffer.truncate(wanted);
        self.joined = Some(Chunk { start: position, bytes: buffer });
        Ok(())
    }

    /// Returns the buffered bytes from `position` on.
    fn buffered(&self, position: Position, bytes: usize) -> &[u8] {
        if position >= self.read_end() {
            return &[];
        }
        let chunk = self.whole_chunk(position, bytes).or(self.joined.as_ref());
        chunk.map(|chunk| chunk.from(position)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use palisade_engine_io::arena::Arena;
    use palisade_engine_io::disk::{OpenMode, WriteMode};
    use palisade_engine_simulation::{
        SimulatedDisk, SimulatedFile, SimulatedRuntime, SimulatedStorage,
    };

    use super::*;

    /// The file's size is chosen so that it ends inside a chunk.
    const BLOCKS: usize = 1_001;

    fn bytes_of(block: usize) -> [u8; BLOCK_BYTES] {
        let mut bytes = [0; BLOCK_BYTES];
        fastrand::Rng::with_seed(block as u64).fill(&mut bytes);
        bytes
    }

    async fn write_file(disk: &SimulatedDisk) -> SimulatedFile {
        let file = disk.open(Path::new("/file"), OpenMode::CreateNew).await.unwrap();
        for block in 0..BLOCKS {
            let mut extent = disk.arena().allocate(BLOCK_BYTES).unwrap();
            extent.as_mut_slice().copy_from_slice(&bytes_of(block));
            let position = Position((block * BLOCK_BYTES) as u64);
            file.write(extent.freeze(), position, WriteMode::Written).await.unwrap();
        }
        file
    }

    async fn assert_shows(
        window: &mut Window<'_, SimulatedDisk>,
        block: usize,
        asked_bytes: usize,
    ) {
        let position = Position((block * BLOCK_BYTES) as u64);
        let bytes = window.at(position, asked_bytes).await.unwrap();
        let there = BLOCKS.saturating_sub(block) * BLOCK_BYTES;
        assert!(bytes.len() >= asked_bytes.min(there), "{block}: {} bytes", bytes.len());
        assert!(bytes.len() <= there);
        for (index, found) in bytes[..asked_bytes.min(there)].chunks(BLOCK_BYTES).enumerate() {
            assert_eq!(found, &bytes_of(block + index)[..found.len()], "block {}", block + index);
        }
    }

    fn with_file(arena_bytes: usize, test: impl AsyncFnOnce(SimulatedDisk, SimulatedFile)) {
        let runtime = SimulatedRuntime::new(1);
        let storage = SimulatedStorage::new(&runtime);
        let disk = storage.disk(Arena::new(arena_bytes));
        runtime.block_on(async {
            let file = write_file(&disk).await;
            test(disk, file).await;
        });
    }

    #[test]
    fn every_range_matches_the_file_across_chunks() {
        for (arena_bytes, asked_bytes) in [
            (16 << 20, 3 * BLOCK_BYTES),
            (16 << 20, 700_001),
            (1 << 20, 200_000),
            (256 << 10, 9_000),
        ] {
            with_file(arena_bytes, async |disk, file| {
                let mut window = Window::new(&disk, &file);
                for block in (0..BLOCKS).step_by(13) {
                    assert_shows(&mut window, block, BLOCK_BYTES).await;
                    assert_shows(&mut window, block, asked_bytes).await;
                }
            });
        }
    }

    #[test]
    fn seeks_reset_the_window_and_the_end_is_empty() {
        with_file(16 << 20, async |disk, file| {
            let mut window = Window::new(&disk, &file);
            for block in [0, 900, 3, 4, 600, BLOCKS - 1, BLOCKS, BLOCKS + 40, 0, BLOCKS - 1] {
                assert_shows(&mut window, block, 5 * BLOCK_BYTES).await;
            }
        });
    }

    /// Read-ahead occupies most of a small arena when the large range is requested.
    #[test]
    fn large_range_reclaims_read_ahead_memory() {
        for arena_bytes in [4 << 20, 2 << 20] {
            with_file(arena_bytes, async |disk, file| {
                let mut window = Window::new(&disk, &file);
                for block in 0..200 {
                    assert_shows(&mut window, block, BLOCK_BYTES).await;
                }
                assert_shows(&mut window, 200, 1 << 20).await;
                assert_shows(&mut window, 456, BLOCK_BYTES).await;
            });
        }
    }

    #[test]
    fn full_arena_reports_the_size_needed() {
        with_file(256 << 10, async |disk, file| {
            let mut window = Window::new(&disk, &file);
            let at = window.at(Position::ZERO, 1 << 20).await;
            assert!(matches!(at, Err(WindowError::ArenaFull { bytes }) if bytes == 1 << 20));
        });
    }
}
