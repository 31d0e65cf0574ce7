//! Reads batches from a memory-mapped closed segment, with the same checks and results as a read
//! from disk.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use palisade_engine_format::FormatError;
use palisade_engine_format::id::{BLOCK_BYTES, Offset, Position, SegmentId};
use palisade_engine_format::runs::BatchRuns;

use super::group_check::find_group;
use super::index::SparseIndex;
use super::read_plan::{PlanStop, ReadPlanner};
use super::reader::{
    PayloadCheck, SegmentCursor, SegmentEnd, SegmentRead, SegmentReadAnswer, SegmentReadError,
    Sharing,
};

/// A mapped closed segment, from the start of its file to the end of its last group.
#[derive(Clone, Debug)]
pub struct SegmentMap {
    bytes: Bytes,
    path: PathBuf,
    segment: SegmentId,
    base_offset: Offset,
    end: SegmentEnd,
    index: Arc<SparseIndex>,
}

impl SegmentMap {
    /// Wraps the bytes of `segment`, which starts at `base_offset` and is readable up to `end`.
    ///
    /// # Panics
    ///
    /// If the bytes end before `end`.
    #[must_use]
    pub fn new(
        bytes: Bytes,
        path: PathBuf,
        segment: SegmentId,
        base_offset: Offset,
        end: SegmentEnd,
        index: Arc<SparseIndex>,
    ) -> SegmentMap {
        assert!(bytes.len() as u64 >= end.position.0);
        SegmentMap { bytes, path, segment, base_offset, end, index }
    }

    /// Returns the offsets of the segment's records.
    #[must_use]
    pub fn offsets(&self) -> Range<Offset> {
        self.base_offset..self.end.offset
    }

    /// Reads about `bytes_max` of batches, starting with the one that contains `from`. Returns no
    /// batches at the end of the segment.
    ///
    /// # Errors
    ///
    /// [`SegmentReadError::Corrupt`] or [`SegmentReadError::NewerVersion`]: nothing was read.
    pub fn read(
        &self,
        from: Offset,
        bytes_max: usize,
        payloads: PayloadCheck,
    ) -> Result<SegmentReadAnswer, SegmentReadError> {
        let first = SegmentCursor::first(self.base_offset);
        let mut cursor = self.index.locate(from).map_or(first, SegmentCursor::from);
        let end = self.end;
        let sharing = Sharing::Lend;
        let read = SegmentRead { from, cursor, end, bytes_max, markers: false, payloads, sharing };
        loop {
            let chunk = &self.bytes[offset_in_map(cursor.position)..offset_in_map(end.position)];
            let chunk_start = cursor.position;
            let planner = ReadPlanner { segment: self.segment, read: &read, chunk, chunk_start };
            let plan = planner.plan(cursor, from);
            if !plan.batches.is_empty() || matches!(plan.stop, PlanStop::Done) {
                let mut runs = BatchRuns::default();
                runs.share(&self.bytes.slice(offset_in_map(chunk_start)..), &plan.batches);
                return Ok(SegmentReadAnswer {
                    batches: runs.decode(),
                    next_offset: plan.next_offset,
                    cursor: plan.cursor,
                });
            }
            cursor = plan.cursor;
            match plan.stop {
                PlanStop::Damaged { positions, offsets } => {
                    return Err(self.corrupt(positions, offsets));
                }
                PlanStop::Newer(source) => {
                    let path = self.path.clone();
                    let position = cursor.position;
                    return Err(SegmentReadError::NewerVersion { path, position, source });
                }
                _ => cursor = self.resume_after(from, cursor)?,
            }
        }
    }

    /// Finds the next valid group after a position where none starts. If that skips records at or
    /// after `from`, it returns an error with the unreadable range.
    fn resume_after(
        &self,
        from: Offset,
        cursor: SegmentCursor,
    ) -> Result<SegmentCursor, SegmentReadError> {
        let ahead = (cursor.position.0..self.end.position.0).step_by(BLOCK_BYTES).skip(1);
        let mut next = SegmentCursor { position: self.end.position, offset: self.end.offset };
        for position in ahead.map(Position) {
            match find_group(&self.bytes[offset_in_map(position)..], self.segment, position) {
                Ok(found) if found.header.base_offset >= cursor.offset => {
                    let offset = found.header.base_offset.min(self.end.offset);
                    next = SegmentCursor { position, offset };
                    break;
                }
                Err(source @ FormatError::NewerVersion { .. }) => {
                    let path = self.path.clone();
                    return Err(SegmentReadError::NewerVersion { path, position, source });
                }
                _ => {}
            }
        }
        if next.offset > from {
            return Err(self.corrupt(cursor.position..next.position, cursor.offset..next.offset));
        }
        Ok(next)
    }

    fn corrupt(&self, positions: Range<Position>, offsets: Range<Offset>) -> SegmentReadError {
        SegmentReadError::Corrupt { path: self.path.clone(), positions, offsets }
    }
}

/// Converts a position inside the map, which always fits in a `usize`.
fn offset_in_map(position: Position) -> usize {
    usize::try_from(position.0).expect("a position inside a map")
}
