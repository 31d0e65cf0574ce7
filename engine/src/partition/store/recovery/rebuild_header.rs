//! Gives a recovered segment its header back: a damaged one hides a file whose groups are whole.

use std::path::Path;

use crate::format::{
    ClosedSegment, FIRST_GROUP_POSITION, FormatError, GROUP_HEADER_BYTES, SegmentHeader,
};
use crate::id::{BLOCK_BYTES, PartitionId, Position};
use crate::io::disk::{Disk, DiskError, DiskFile, WriteMode};
use crate::partition::log::LogContext;
use crate::segment::group_walk::find_group;
use crate::segment::segment_path;

/// Writes the header of a segment anew if it cannot be believed. Returns whether it did.
///
/// The first group has to say that the file is the segment's; without it nothing is touched. When the file was made is not
/// known any more, and its first record was appended soon after.
pub(crate) async fn mend_header<D: Disk>(
    context: &LogContext<D>,
    directory: &Path,
    partition: PartitionId,
    file: &D::File,
    closed: &ClosedSegment,
) -> Result<bool, DiskError> {
    let head = context.memory.allocate_waiting(2 * BLOCK_BYTES).await;
    let head = file.read(head, Position::ZERO).await?;
    let found = SegmentHeader::decode(head.as_slice());
    let is_ours = found
        .as_ref()
        .is_ok_and(|found| found.partition == partition && found.segment == closed.segment);
    // What a newer release wrote is its own to judge.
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
    let mut block = context.memory.allocate_waiting(BLOCK_BYTES).await;
    header.write(block.as_mut_slice());
    file.write(block.freeze(), Position::ZERO, WriteMode::Durable).await?;
    let path = segment_path(directory, closed.segment);
    tracing::warn!(path = %path.display(), "the header was damaged and is written anew");
    Ok(true)
}
