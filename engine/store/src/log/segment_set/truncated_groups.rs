//! Keeps truncated records from counting towards a size limit.
//!
//! A segment that was truncated inside a group still ends after that group, and its checkpoint does
//! not say so. Retention therefore looks at each closed file once before it deletes by size.

use std::collections::HashMap;

use palisade_engine_format::id::{BLOCK_BYTES, Offset, Position, SegmentId};
use palisade_engine_format::{ClosedSegment, GroupHeader};
use palisade_engine_io::disk::{Disk, DiskFile, OpenMode};

use crate::log::StoredLog;
use crate::log::write::buffer::GROUP_BUFFER_BYTES_MAX;
use crate::parts::segment::{ScanError, load_footer, segment_path};

/// The size of the truncated group, or 0, of each segment file that was measured, by its end.
#[derive(Debug, Default)]
pub(crate) struct TruncatedGroups(HashMap<(SegmentId, Offset), u64>);

impl TruncatedGroups {
    /// Returns the size of a segment without its truncated group, as far as that is known.
    pub(crate) fn retained_bytes(&self, segment: &ClosedSegment) -> u64 {
        segment.end_position.0.saturating_sub(self.get(segment).unwrap_or(0))
    }

    fn get(&self, segment: &ClosedSegment) -> Option<u64> {
        self.0.get(&(segment.segment, segment.end_offset)).copied()
    }

    /// Measures the closed segment files of a log that are new or were truncated since the last
    /// call. The first segment is skipped, because only the size of later ones lets it expire.
    pub(crate) async fn measure(log: &StoredLog) {
        let closed = log.state.borrow().segments.closed().to_vec();
        let mut measured = HashMap::new();
        for segment in closed.iter().skip(1).filter(|it| !it.is_packed()) {
            let known = log.state.borrow().truncated.get(segment);
            let bytes = match known {
                Some(bytes) => bytes,
                None => truncated_group_bytes(log, segment).await.unwrap_or_else(|error| {
                    tracing::warn!(partition = %log.id, %error,
                        "cannot measure a segment; retention keeps slightly more records");
                    GROUP_BUFFER_BYTES_MAX as u64
                }),
            };
            measured.insert((segment.segment, segment.end_offset), bytes);
        }
        log.state.borrow_mut().truncated = TruncatedGroups(measured);
    }
}

async fn truncated_group_bytes(log: &StoredLog, segment: &ClosedSegment) -> Result<u64, ScanError> {
    let disk = &log.store.env.disk;
    let path = segment_path(&log.directory, segment.segment);
    let open = async || disk.open(&path, OpenMode::Read).await;
    let file = log.store.env.with_file_descriptor(open).await.map_err(ScanError::Disk)?;
    // A footer matches only a segment that was not truncated.
    if load_footer(disk, &file, segment).await?.is_some() {
        return Ok(0);
    }
    // A longer group holds only one batch, and a truncation never splits a batch.
    let end = segment.end_position.0;
    for bytes in (0..=end.min(GROUP_BUFFER_BYTES_MAX as u64)).step_by(BLOCK_BYTES).skip(1) {
        let position = Position(end - bytes);
        let block = log.store.memory.allocate_waiting(BLOCK_BYTES).await;
        let block = file.read(block, position).await.map_err(ScanError::Disk)?;
        if let Ok((header, _)) = GroupHeader::decode(block.as_slice())
            && (header.segment, header.position) == (segment.segment, position)
        {
            return Ok(if header.next_offset > segment.end_offset { bytes } else { 0 });
        }
    }
    Ok(0)
}
