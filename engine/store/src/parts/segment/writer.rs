//! The write state of a segment: the next group's position, chain and header.
//!
//! This module frames groups, and the caller issues the writes. A group that does not fit changes
//! nothing, and the caller rolls the segment.

use std::ops::Range;

use palisade_engine_format::id::{BLOCK_BYTES, Offset, Position, SegmentId};
use palisade_engine_format::{
    ActiveSegment, BatchHeader, BatchStart, Chain, ClosedSegment, DurableMark,
    FIRST_GROUP_POSITION, Footer, GROUP_BYTES_MAX, GROUP_HEADER_BYTES, GroupHeader, IndexEntry,
    NextSegment, SegmentPoint, SegmentState, WallTime,
};
use palisade_engine_io::arena::Extent;

use super::batch_index::BatchIndex;
use super::index::SparseIndex;

/// A framed group's location in the segment, and the segment's state once the group is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReservedWrite {
    /// The group's position.
    pub position: Position,
    /// The group's size including padding, which is the whole extent.
    pub bytes: usize,
    /// The log end offset before the group.
    pub base_offset: Offset,
    /// The point after the group, which is valid once this group and all earlier ones are durable.
    pub after: SegmentPoint,
}

/// The group does not fit into the rest of the segment file. Roll, and frame it in the next
/// segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{needed_bytes} bytes do not fit into the {left_bytes} left")]
pub struct SegmentFull {
    /// The group's size, including padding.
    pub needed_bytes: u64,
    /// The space left in the file.
    pub left_bytes: u64,
}

/// The state of a segment that takes appends.
#[derive(Debug)]
pub struct SegmentWriter {
    segment: SegmentId,
    file_bytes: u64,
    base_offset: Offset,
    point: SegmentPoint,
    index: SparseIndex,
    /// The part of the segment written before the last restart, for as long as `index` does not
    /// cover it.
    unindexed: Option<Box<ClosedSegment>>,
    first_time: WallTime,
    last_time: WallTime,
}

impl SegmentWriter {
    /// Starts writing a preallocated segment. Its first record gets `base_offset`. `before` is the
    /// chain at the end of the previous segment, or the default for the first segment.
    #[must_use]
    pub fn begin(segment_file: NextSegment, base_offset: Offset, before: Chain) -> SegmentWriter {
        SegmentWriter {
            segment: segment_file.segment,
            file_bytes: segment_file.file_bytes,
            base_offset,
            point: SegmentPoint {
                position: FIRST_GROUP_POSITION,
                offset: base_offset,
                chain: Chain::seed(segment_file.segment, before),
                group: 0,
            },
            index: SparseIndex::default(),
            unindexed: None,
            first_time: WallTime::UNKNOWN,
            last_time: WallTime::UNKNOWN,
        }
    }

    /// Resumes a segment after a graceful close. The index does not cover the existing groups until
    /// [`add_index`](Self::add_index) is called, so lookups scan from the first group.
    #[must_use]
    pub fn resume(active: &ActiveSegment) -> SegmentWriter {
        let mut writer = SegmentWriter {
            segment: active.segment,
            file_bytes: active.file_bytes,
            base_offset: active.base_offset,
            point: active.durable,
            index: SparseIndex::default(),
            unindexed: None,
            first_time: active.first_time,
            last_time: active.last_time,
        };
        writer.unindexed = (active.durable.group > 0).then(|| Box::new(writer.framed()));
        writer
    }

    /// Frames the group in `extent` and assigns its position.
    ///
    /// This writes the header into the [`GROUP_HEADER_BYTES`] reserved at the start, zero-pads the
    /// group to whole blocks, and truncates the extent there. `filled_bytes` covers the header and
    /// the batches, whose own headers must be final. `durable` is the log's current durable mark in
    /// this segment.
    ///
    /// # Errors
    ///
    /// [`SegmentFull`]: nothing was changed. Roll the segment.
    ///
    /// # Panics
    ///
    /// If the extent does not hold whole batches that start at the log end, or is shorter than the
    /// padded group.
    pub fn frame(
        &mut self,
        extent: &mut Extent,
        filled_bytes: usize,
        durable: DurableMark,
    ) -> Result<ReservedWrite, SegmentFull> {
        let padded_bytes = self.reserve(filled_bytes)?;
        assert!(extent.len() >= padded_bytes);
        let bytes = extent.as_mut_slice();
        let group = &bytes[..filled_bytes];
        let batches = BatchSummary::of(group, &self.point, &mut self.index.batches);
        assert!(batches.base_offset == self.point.offset, "a group must start at the log end");
        let header = GroupHeader {
            segment: self.segment,
            position: self.point.position,
            number: self.point.group,
            batches: batches.count,
            length_bytes: u32::try_from(filled_bytes).expect("below GROUP_BYTES_MAX"),
            base_offset: batches.base_offset,
            next_offset: batches.next_offset,
            durable,
            chain: self.point.chain,
        };
        let header_crc = header.write(bytes);
        bytes[filled_bytes..padded_bytes].fill(0);
        extent.truncate(padded_bytes);
        self.advance(&header, &batches, batches.chain.with_crc(header_crc));
        Ok(ReservedWrite {
            position: header.position,
            bytes: padded_bytes,
            base_offset: header.base_offset,
            after: self.point,
        })
    }

    /// Skips one block in place of the lost records up to `until`, and returns the skipped range.
    /// The gap reads like a corrupt group, and the next group starts at `until`.
    ///
    /// # Panics
    ///
    /// If `until` is not above the log end.
    pub fn leave_out(&mut self, until: Offset) -> Range<Position> {
        assert!(until > self.point.offset);
        let start = self.point.position;
        self.point.position = start.plus(BLOCK_BYTES as u64);
        self.point.offset = until;
        self.point.group += 1;
        start..self.point.position
    }

    /// Returns whether a group of `filled_bytes`, including its header, fits. Any group fits into
    /// an empty segment: a batch may exceed the preallocated size, and the write then extends the
    /// file.
    #[must_use]
    pub fn fits(&self, filled_bytes: usize) -> bool {
        self.reserve(filled_bytes).is_ok()
    }

    /// The point after the last framed group.
    #[must_use]
    pub fn point(&self) -> SegmentPoint {
        self.point
    }

    /// The segment's id.
    #[must_use]
    pub fn segment(&self) -> SegmentId {
        self.segment
    }

    /// The offset of its first record.
    #[must_use]
    pub fn base_offset(&self) -> Offset {
        self.base_offset
    }

    /// The preallocated size of the file.
    #[must_use]
    pub fn file_bytes(&self) -> u64 {
        self.file_bytes
    }

    /// The append time of the first batch, or unknown if there is none.
    #[must_use]
    pub fn first_time(&self) -> WallTime {
        self.first_time
    }

    /// The append time of the last framed batch, or unknown if there is none.
    #[must_use]
    pub fn last_time(&self) -> WallTime {
        self.last_time
    }

    /// The index over the framed groups.
    #[must_use]
    pub fn index(&self) -> &SparseIndex {
        &self.index
    }

    /// The part of the segment that the index does not cover, described as a closed segment.
    #[must_use]
    pub fn unindexed(&self) -> Option<&ClosedSegment> {
        self.unindexed.as_deref()
    }

    /// Adds the index of the part that [`unindexed`](Self::unindexed) returns.
    pub fn add_index(&mut self, before: SparseIndex) {
        let later = std::mem::replace(&mut self.index, before);
        self.index.extend(&later);
        self.unindexed = None;
    }

    /// Returns the footer for a segment that ends after the last framed group. It holds the current
    /// index entries, which may not cover the whole segment.
    #[must_use]
    pub fn footer(&self) -> Footer {
        self.index.footer(&self.framed())
    }

    /// Describes the framed groups as a closed segment.
    fn framed(&self) -> ClosedSegment {
        ClosedSegment {
            segment: self.segment,
            base_offset: self.base_offset,
            end_offset: self.point.offset,
            end_position: self.point.position,
            last_chain: self.point.chain,
            first_time: self.first_time,
            last_time: self.last_time,
            state: SegmentState::Healthy,
        }
    }

    fn advance(&mut self, header: &GroupHeader, batches: &BatchSummary, chain: Chain) {
        let time = batches.first_time;
        self.index.note(IndexEntry { offset: header.base_offset, position: header.position, time });
        if self.first_time == WallTime::UNKNOWN {
            self.first_time = batches.first_time;
        }
        self.last_time = batches.last_time;
        self.point = SegmentPoint {
            position: header.end_position(),
            offset: header.next_offset,
            chain,
            group: header.number + 1,
        };
    }

    /// Returns a group's padded size, if the group fits.
    fn reserve(&self, filled_bytes: usize) -> Result<usize, SegmentFull> {
        assert!(filled_bytes > GROUP_HEADER_BYTES);
        assert!(filled_bytes <= GROUP_BYTES_MAX);
        let padded_bytes = filled_bytes.next_multiple_of(BLOCK_BYTES);
        let left_bytes = self.file_bytes.saturating_sub(self.point.position.0);
        let needed_bytes = padded_bytes as u64;
        if needed_bytes > left_bytes && self.point.group > 0 {
            return Err(SegmentFull { needed_bytes, left_bytes });
        }
        Ok(padded_bytes)
    }
}

/// A summary of the batch headers in a group's buffer.
struct BatchSummary {
    count: u32,
    base_offset: Offset,
    next_offset: Offset,
    first_time: WallTime,
    last_time: WallTime,
    /// The previous chain, with the header crc of every batch mixed in.
    chain: Chain,
}

impl BatchSummary {
    /// Walks the batches of a group that will be written at `point`, and offers them to `index`.
    fn of(group: &[u8], point: &SegmentPoint, index: &mut BatchIndex) -> BatchSummary {
        let batches = &group[GROUP_HEADER_BYTES..];
        let decode =
            |batches| BatchHeader::decode_own(batches).expect("the caller wrote whole batches");
        let mut header = decode(batches);
        let mut summary = BatchSummary {
            count: 0,
            base_offset: header.stamp.base_offset,
            next_offset: header.stamp.base_offset,
            first_time: header.stamp.append_time,
            last_time: header.stamp.append_time,
            chain: point.chain,
        };
        let mut at = 0;
        loop {
            assert!(header.stamp.base_offset == summary.next_offset, "batches must be consecutive");
            let position = point.position.plus((GROUP_HEADER_BYTES + at) as u64);
            index.note(BatchStart { offset: summary.next_offset, position }, header.total_bytes());
            summary.count += 1;
            summary.next_offset = header.next_offset();
            summary.last_time = header.stamp.append_time;
            summary.chain = summary.chain.with_crc(header.header_crc);
            at += header.total_bytes();
            if at >= batches.len() {
                break;
            }
            header = decode(&batches[at..]);
        }
        assert!(at == batches.len(), "the last batch is whole");
        summary
    }
}
