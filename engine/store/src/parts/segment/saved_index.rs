//! The file in which a closed partition leaves the index of its active segment.
//!
//! It has the format of a footer, and is a cache too: it is never synced, and counts only if it
//! matches the segment exactly. A real footer would be overwritten by the next append.

use std::path::Path;

use palisade_engine_format::id::{BLOCK_BYTES, Position};
use palisade_engine_format::{ClosedSegment, Footer, SegmentHeader};
use palisade_engine_io::disk::{DiskError, OpenMode};

use super::closing::decode_footer_of;
use super::file::segment_path;
use super::index::SparseIndex;
use crate::parts::files::file_io::FileIo;

/// The file's name in a partition's directory.
pub const SAVED_INDEX: &str = "active.index";

/// Replaces the file in `directory`.
pub(crate) async fn save(io: &FileIo, directory: &Path, footer: &Footer) -> Result<(), DiskError> {
    let path = directory.join(SAVED_INDEX);
    io.remove(&path).await?;
    let file = io.open(&path, OpenMode::CreateNew).await?;
    io.write(&file, Position::ZERO, &footer.encode()).await
}

/// Returns the saved index, if it is that of `written`.
pub(crate) async fn load(
    io: &FileIo,
    directory: &Path,
    written: &ClosedSegment,
) -> Result<Option<SparseIndex>, DiskError> {
    let read = async |path: &Path, bytes: usize| {
        let mut content = Vec::new();
        io.read(&io.open(path, OpenMode::Read).await?, 0..bytes as u64, &mut content).await?;
        Ok::<_, DiskError>(content)
    };
    let path = directory.join(SAVED_INDEX);
    let head = match read(&path, BLOCK_BYTES).await {
        Err(error) if error.is_missing() => return Ok(None),
        head => head?,
    };
    let Ok(bytes) = Footer::padded_bytes(&head) else { return Ok(None) };
    let Some(footer) = decode_footer_of(written, &read(&path, bytes).await?) else {
        return Ok(None);
    };
    // A lookup sees no group header, so it would not notice another segment's file in this place.
    let header = read(&segment_path(directory, written.segment), BLOCK_BYTES).await?;
    let is_own = SegmentHeader::decode(&header).is_ok_and(|found| found.segment == written.segment);
    Ok(is_own.then(|| SparseIndex::of_footer(footer)))
}
