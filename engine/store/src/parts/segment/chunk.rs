//! A range of a segment file in memory, from which a read takes its batches.

use palisade_engine_format::id::Position;
use palisade_engine_io::arena::{Arena, Extent};
use palisade_engine_io::disk::DiskFile;

use super::reader::{READ_BYTES_MIN, SegmentReadError};

/// Where a chunk may be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChunkMemory {
    /// Only in one extent.
    Arena,
    /// On the heap, if it has to be read in pieces. Readers may pin extents for as long as they
    /// like, so the arena may never have a large one.
    ArenaOrHeap,
}

pub(super) enum Chunk {
    Arena(Extent),
    Heap(Vec<u8>),
}

impl Chunk {
    /// Reads `bytes`, a multiple of the block size, or up to the end of the file.
    pub(super) async fn read(
        arena: &Arena,
        file: &impl DiskFile,
        position: Position,
        bytes: usize,
        memory: ChunkMemory,
    ) -> Result<Chunk, SegmentReadError> {
        let piece_bytes_min = match memory {
            // A repair would wait forever to write a group that the arena can never hold.
            ChunkMemory::ArenaOrHeap if arena.could_lend(bytes) => READ_BYTES_MIN,
            _ => bytes,
        };
        let mut joined = Vec::new();
        while joined.len() < bytes {
            let piece = allocate_up_to(arena, bytes - joined.len(), piece_bytes_min)?;
            let asked_bytes = piece.len();
            let piece = file.read(piece, position.plus(joined.len() as u64)).await?;
            if asked_bytes == bytes {
                return Ok(Chunk::Arena(piece));
            }
            joined.reserve_exact(bytes - joined.len());
            joined.extend_from_slice(piece.as_slice());
            if piece.len() < asked_bytes {
                break;
            }
        }
        Ok(Chunk::Heap(joined))
    }

    pub(super) fn as_slice(&self) -> &[u8] {
        match self {
            Chunk::Arena(extent) => extent.as_slice(),
            Chunk::Heap(bytes) => bytes,
        }
    }
}

/// Allocates `bytes`, or else the largest power of two that is free, down to `bytes_min`.
fn allocate_up_to(
    arena: &Arena,
    mut bytes: usize,
    bytes_min: usize,
) -> Result<Extent, SegmentReadError> {
    loop {
        match arena.allocate(bytes) {
            Some(extent) => return Ok(extent),
            None if bytes <= bytes_min => return Err(SegmentReadError::ArenaFull { bytes }),
            None => bytes = bytes.next_power_of_two() / 2,
        }
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_io::disk::Disk;

    use super::*;
    use crate::parts::segment::test_segments::{FILE_BYTES, TestSegment};

    #[test]
    fn chunk_larger_than_the_arena_is_refused() {
        let TestSegment { runtime, disk, file, .. } = &TestSegment::new(FILE_BYTES);
        let arena = disk.arena();
        let memory = ChunkMemory::ArenaOrHeap;
        let asked = 2 * arena.capacity_bytes();

        let read = runtime.block_on(Chunk::read(arena, file, Position::ZERO, asked, memory));

        assert!(matches!(read, Err(SegmentReadError::ArenaFull { bytes }) if bytes == asked));
    }
}
