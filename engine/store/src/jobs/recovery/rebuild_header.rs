//! Rebuilds the damaged header of a recovered segment, which would otherwise hide the file's intact
//! groups.

use std::path::Path;

use palisade_engine_format::id::{BLOCK_BYTES, PartitionId, Position};
use palisade_engine_format::{
    ClosedSegment, FIRST_GROUP_POSITION, FormatError, GROUP_HEADER_BYTES, SegmentHeader,
};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{DiskError, DiskFile, WriteMode};

use crate::parts::segment::group_check::find_group;
use crate::parts::segment::segment_path;
use crate::store::Store;

/// Rewrites a segment's header if it is invalid. Returns whether it did.
///
/// The file is changed only if its first group proves that it belongs to this segment. The original
/// creation time is lost, so the first record's append time replaces it.
pub(crate) async fn rebuild_header(
    store: &Store,
    directory: &Path,
    partition: PartitionId,
    file: &AnyFile,
    closed: &ClosedSegment,
) -> Result<bool, DiskError> {
    let head = store.memory.allocate_waiting(2 * BLOCK_BYTES).await;
    let head = file.read(head, Position::ZERO).await?;
    let found = SegmentHeader::decode(head.as_slice());
    let is_ours = found
        .as_ref()
        .is_ok_and(|found| found.partition == partition && found.segment == closed.segment);
    // Leave a header from a newer release untouched.
    if is_ours || matches!(found, Err(FormatError::NewerVersion { .. })) {
        return Ok(false);
    }
    let first =
        head.as_slice().get(BLOCK_BYTES..).filter(|first| first.len() >= GROUP_HEADER_BYTES);
    let first = first.map(|first| find_group(first, closed.segment, FIRST_GROUP_POSITION));
    if !matches!(first, Some(Ok(_))) {
        return Ok(false);
    }
    let header = SegmentHeader {
        partition,
        segment: closed.segment,
        file_bytes: file.length().await?,
        created: closed.first_time,
    };
    drop(head);
    let mut block = store.memory.allocate_waiting(BLOCK_BYTES).await;
    header.write(block.as_mut_slice());
    file.write(block.freeze(), Position::ZERO, WriteMode::Durable).await?;
    let path = segment_path(directory, closed.segment);
    tracing::warn!(path = %path.display(), "rebuilt a damaged segment header");
    Ok(true)
}
