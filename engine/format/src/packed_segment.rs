//! A packed segment: a range of a log whose batches are in its shard's packs instead of in a file
//! of its own. A checkpoint lists it like any other segment, with all ones as its chain.

use super::checkpoint::{ActiveSegment, ClosedSegment, SegmentPoint, SegmentState};
use super::group::Chain;
use super::pack::Run;
use crate::WallTime;
use crate::id::{BLOCK_BYTES, Offset, Position, SegmentId};

/// A packed segment has no groups, and therefore no chain.
const PACKED: Chain = Chain(u64::MAX);

/// The part of a packed segment that is durable in packs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PackedSegment {
    pub segment: SegmentId,
    pub base_offset: Offset,
    pub end_offset: Offset,
    /// The size of its batches.
    pub bytes: u64,
    pub first_time: WallTime,
    pub last_time: WallTime,
    /// The sequence of the last pack whose runs are included, or 0.
    pub last_pack: u64,
}

#[doc(hidden)]
impl PackedSegment {
    pub fn empty(segment: SegmentId, base_offset: Offset) -> PackedSegment {
        PackedSegment {
            segment,
            base_offset,
            end_offset: base_offset,
            bytes: 0,
            first_time: WallTime::UNKNOWN,
            last_time: WallTime::UNKNOWN,
            last_pack: 0,
        }
    }

    /// Returns whether it has neither records, markers nor lost offsets.
    pub fn is_empty(&self) -> bool {
        self.bytes == 0 && self.base_offset == self.end_offset
    }

    /// Adds batches that pack `sequence` holds. The first of them has `first_time`.
    pub fn extend(&mut self, sequence: u64, first_time: WallTime, run: &Run) {
        assert!(self.end_offset <= run.base_offset, "a segment is packed in order");
        let first_time = first_time.min(run.last_time);
        self.first_time =
            if self.bytes == 0 { first_time } else { self.first_time.min(first_time) };
        self.last_time = self.last_time.max(run.last_time);
        self.end_offset = run.next_offset;
        self.bytes += u64::from(run.bytes);
        self.last_pack = sequence;
    }

    pub fn of_active(active: &ActiveSegment) -> Option<PackedSegment> {
        active.is_packed().then_some(PackedSegment {
            segment: active.segment,
            base_offset: active.base_offset,
            end_offset: active.durable.offset,
            bytes: active.file_bytes,
            first_time: active.first_time,
            last_time: active.last_time,
            last_pack: active.durable.group,
        })
    }

    pub fn as_active(&self) -> ActiveSegment {
        ActiveSegment {
            segment: self.segment,
            file_bytes: self.bytes,
            base_offset: self.base_offset,
            first_time: self.first_time,
            last_time: self.last_time,
            durable: SegmentPoint {
                position: self.end_position(),
                offset: self.end_offset,
                chain: PACKED,
                group: self.last_pack,
            },
        }
    }

    pub fn as_closed(&self) -> ClosedSegment {
        ClosedSegment {
            segment: self.segment,
            base_offset: self.base_offset,
            end_offset: self.end_offset,
            end_position: self.end_position(),
            last_chain: PACKED,
            first_time: self.first_time,
            last_time: self.last_time,
            state: SegmentState::Healthy,
        }
    }

    fn end_position(&self) -> Position {
        Position(self.bytes.next_multiple_of(BLOCK_BYTES as u64))
    }
}

impl ActiveSegment {
    /// Returns whether the segment is stored in its shard's packs, and has no file of its own.
    #[must_use]
    pub fn is_packed(&self) -> bool {
        self.durable.chain == PACKED
    }
}

impl ClosedSegment {
    /// Returns whether the segment is stored in its shard's packs, and has no file of its own.
    #[must_use]
    pub fn is_packed(&self) -> bool {
        self.last_chain == PACKED
    }

    /// The chain value that the following segment is chained to.
    #[doc(hidden)]
    pub fn chain_after(&self) -> Chain {
        if self.is_packed() { Chain::default() } else { self.last_chain }
    }
}
