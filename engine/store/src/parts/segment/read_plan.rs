//! Selects the batches that a read returns from an in-memory chunk of a segment. It does no I/O.

use std::ops::Range;

use palisade_engine_format::id::{Offset, Position, SegmentId};
use palisade_engine_format::runs::BatchRanges;
use palisade_engine_format::{BatchHeader, BatchKind, FormatError};

use super::group_check::{FoundGroup, GroupBatches, find_group};
use super::reader::{PayloadCheck, SegmentCursor, SegmentRead};

/// A chunk of a segment, its position in the file, and the read to serve from it.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadPlanner<'a> {
    pub(super) segment: SegmentId,
    pub(super) read: &'a SegmentRead,
    pub(super) chunk: &'a [u8],
    pub(super) chunk_start: Position,
}

/// The batches selected from a chunk, and where the read continues.
#[derive(Debug)]
pub(super) struct ReadPlan {
    /// The batches to return, as ranges of the chunk.
    pub(super) batches: BatchRanges,
    /// The offset after the last selected batch, or the read's start offset if there is none.
    pub(super) next_offset: Offset,
    /// The group in which the next read starts.
    pub(super) cursor: SegmentCursor,
    /// The reason why the plan ends there.
    pub(super) stop: PlanStop,
}

/// The reason why a plan ends.
#[derive(Debug)]
pub(super) enum PlanStop {
    /// The read is satisfied, or has reached the end of the readable data.
    Done,
    /// The group at the cursor extends past the chunk, and needs this many bytes.
    NeedsBytes(usize),
    /// No group starts at the cursor.
    NoGroup,
    /// Part of a group is corrupt. The offsets come from the headers that are still intact.
    Damaged { positions: Range<Position>, offsets: Range<Offset> },
    /// A newer release wrote the data at the cursor.
    Newer(FormatError),
}

impl ReadPlanner<'_> {
    /// Scans the chunk from `cursor`, which must be inside it, for records from `next_offset` on.
    pub(super) fn plan(&self, cursor: SegmentCursor, next_offset: Offset) -> ReadPlan {
        let stop = PlanStop::Done;
        let mut plan = ReadPlan { batches: BatchRanges::default(), next_offset, cursor, stop };
        loop {
            let cursor = plan.cursor;
            if cursor.position >= self.read.end.position || cursor.offset >= self.read.end.offset {
                return plan;
            }
            // The size limit never applies before the first batch, because an empty result means
            // the end of the data.
            if !plan.batches.is_empty() && plan.batches.bytes() >= self.read.bytes_max {
                return plan;
            }
            let group = self.from(cursor.position);
            if group.is_empty() {
                return plan
                    .stop_with(PlanStop::NeedsBytes(palisade_engine_format::id::BLOCK_BYTES));
            }
            let found = match find_group(group, self.segment, cursor.position) {
                Ok(found) if found.header.base_offset == cursor.offset => found,
                Err(error @ FormatError::NewerVersion { .. }) => {
                    return plan.stop_with(PlanStop::Newer(error));
                }
                _ => return plan.stop_with(PlanStop::NoGroup),
            };
            if found.header.end_position() > self.read.end.position {
                return plan;
            }
            // A read that includes markers also wants a marker at exactly the start offset.
            let is_below = found.header.next_offset < plan.next_offset
                || (found.header.next_offset == plan.next_offset && !self.read.markers);
            if !is_below && group.len() < found.header.length_bytes as usize {
                return plan.stop_with(PlanStop::NeedsBytes(found.header.padded_bytes()));
            }
            if !is_below && !self.take_group(&mut plan, &found, group) {
                return plan;
            }
            plan.cursor = SegmentCursor {
                position: found.header.end_position(),
                offset: found.header.next_offset,
            };
        }
    }

    /// Selects batches from a group that is entirely in the chunk. Returns whether to continue with
    /// the next group.
    fn take_group(&self, plan: &mut ReadPlan, found: &FoundGroup, group: &[u8]) -> bool {
        let start = found.header.position;
        let group_end = start.plus(u64::from(found.header.length_bytes));
        let in_chunk = self.skipped(start);
        let mut batches = GroupBatches::new(group, &found.header);
        loop {
            let at = batches.next_at();
            let offset = batches.next_offset();
            let damaged = |end: Position, next_offset: Offset| PlanStop::Damaged {
                positions: start.plus(at as u64)..end,
                offsets: offset..next_offset,
            };
            let (batch, range) = match batches.next() {
                None => return true,
                Some(Ok(batch)) => batch,
                Some(Err(error @ FormatError::NewerVersion { .. })) => {
                    plan.stop = PlanStop::Newer(error);
                    return false;
                }
                Some(Err(_)) => {
                    plan.stop = damaged(group_end, found.header.next_offset);
                    return false;
                }
            };
            if !self.wants(plan, &batch) {
                continue;
            }
            let exceeds = plan.batches.bytes() + batch.total_bytes() > self.read.bytes_max;
            if batch.next_offset() > self.read.end.offset || (exceeds && !plan.batches.is_empty()) {
                return false;
            }
            let is_checked_now = self.read.payloads == PayloadCheck::Now;
            if is_checked_now && batch.check_payload(&group[range.clone()]).is_err() {
                plan.stop = damaged(start.plus(range.end as u64), batch.next_offset());
                return false;
            }
            plan.next_offset = batch.next_offset();
            plan.batches.push(in_chunk + range.start..in_chunk + range.end);
        }
    }

    fn wants(&self, plan: &ReadPlan, batch: &BatchHeader) -> bool {
        match batch.kind {
            BatchKind::Records => batch.next_offset() > plan.next_offset,
            BatchKind::Marker => self.read.markers && batch.stamp.base_offset >= plan.next_offset,
        }
    }

    fn from(&self, position: Position) -> &[u8] {
        self.chunk.get(self.skipped(position)..).unwrap_or_default()
    }

    fn skipped(&self, position: Position) -> usize {
        usize::try_from(position.0 - self.chunk_start.0).unwrap_or(usize::MAX)
    }
}

impl ReadPlan {
    fn stop_with(mut self, stop: PlanStop) -> ReadPlan {
        self.stop = stop;
        self
    }
}
