//! Zero-fills a new file, so that later writes change neither its length nor its extent map.

use palisade_engine_format::id::{BLOCK_BYTES, Position};

use super::arena::{Arena, SharedExtent};
use super::disk::{DiskError, DiskFile, WriteMode};

/// The size of one write of zeros, if the arena has the space. The writes are sequential, because
/// concurrent ones block each other in the file system. Source: docs/STORAGE.md#segment-allocation.
const CHUNK_BYTES: usize = 1 << 20;

/// One zero buffer takes at most 1/`ARENA_SHARE` of the arena. Appends need the rest.
const ARENA_SHARE: usize = 32;

/// Allocates a zeroed extent that is reused for every write of a fill of `wanted_bytes`. Its size
/// is limited by the fill, by `CHUNK_BYTES` and by the arena's free space. Returns `None` if not
/// even one block is free.
pub fn zeros(arena: &Arena, wanted_bytes: u64) -> Option<SharedExtent> {
    let bytes_max = arena.capacity_bytes() / ARENA_SHARE;
    let mut chunk_bytes = CHUNK_BYTES;
    while chunk_bytes > BLOCK_BYTES
        && (chunk_bytes > bytes_max || chunk_bytes as u64 / 4 >= wanted_bytes)
    {
        chunk_bytes /= 4;
    }
    loop {
        if let Some(mut extent) = arena.allocate(chunk_bytes) {
            extent.as_mut_slice().fill(0);
            return Some(extent.freeze());
        }
        if chunk_bytes == BLOCK_BYTES {
            return None;
        }
        chunk_bytes /= 4;
    }
}

/// Writes zeros from `start` to `end_position`, which are both block-aligned. Does not sync.
///
/// # Errors
///
/// The first [`DiskError`]. It is unknown how much was written.
pub async fn write_zeros<F: DiskFile>(
    file: &F,
    zeros: &SharedExtent,
    start: Position,
    end_position: Position,
) -> Result<(), DiskError> {
    for position in (start.0..end_position.0).step_by(zeros.len()) {
        let left = end_position.0 - position;
        let chunk_bytes = usize::try_from(left).unwrap_or(usize::MAX).min(zeros.len());
        let chunk = zeros.slice(0..chunk_bytes);
        file.write(chunk, Position(position), WriteMode::Written).await?;
    }
    Ok(())
}

const _: () = assert!(CHUNK_BYTES == BLOCK_BYTES * 4 * 4 * 4 * 4);
