//! Selects the batches of a small read from a few blocks in the middle of a group. No I/O.
//!
//! A lookup reports no damage. If it finds no batch, the caller reads the whole group, whose header
//! tells which records are lost.

use std::ops::Range;

use palisade_engine_format::id::{BLOCK_BYTES, Offset, Position, SegmentId};
use palisade_engine_format::runs::BatchRanges;
use palisade_engine_format::{BatchHeader, BatchKind, BatchStart, GROUP_HEADER_BYTES};

use super::batch_index::BatchIndex;
use super::group_check::find_group;
use super::reader::{PayloadCheck, READ_BYTES_MAX, SegmentRead};

/// The largest read that counts as a lookup.
const LOOKUP_BYTES_MAX: usize = 16 << 10;

/// The blocks that hold the batches of a small read.
#[derive(Clone, Debug)]
pub(crate) struct Lookup {
    /// A batch in the first block.
    first: BatchStart,
    pub(super) blocks: Range<Position>,
}

impl Lookup {
    /// Returns `None` if the read is not small, or if the index has no batch near its start.
    pub(crate) fn plan(index: &BatchIndex, read: &SegmentRead) -> Option<Lookup> {
        if read.bytes_max > LOOKUP_BYTES_MAX || read.markers {
            return None;
        }
        let (first, next) = index.locate(read.from)?;
        let wanted_end = next.map(|next| next.plus(read.bytes_max.saturating_sub(1) as u64));
        let end = wanted_end.map_or(read.end.position, |end| end.min(read.end.position));
        let block = BLOCK_BYTES as u64;
        let start = first.position.0 - first.position.0 % block;
        let blocks = Position(start)..Position(end.0.next_multiple_of(block));
        let bytes = blocks.end.0.checked_sub(start)?;
        (1..=READ_BYTES_MAX as u64).contains(&bytes).then_some(Lookup { first, blocks })
    }

    pub(crate) fn bytes(&self) -> usize {
        self.distance_to(self.blocks.end)
    }

    /// Returns the wanted batches among `blocks`, and the offset after them.
    pub(super) fn select(
        &self,
        blocks: &[u8],
        segment: SegmentId,
        read: &SegmentRead,
    ) -> (BatchRanges, Offset) {
        let mut selected = BatchRanges::default();
        let mut next_offset = read.from;
        let mut at = self.distance_to(self.first.position);
        let mut offset = self.first.offset;
        while let Some((header, range)) = self.next_batch(blocks, segment, at, offset) {
            (at, offset) = (range.end, header.next_offset());
            if header.kind == BatchKind::Marker || offset <= read.from {
                continue;
            }
            let is_full = !selected.is_empty() && selected.bytes() + range.len() > read.bytes_max;
            let is_damaged = read.payloads == PayloadCheck::Now
                && header.check_payload(&blocks[range.clone()]).is_err();
            if is_full || is_damaged || offset > read.end.offset {
                break;
            }
            selected.push(range);
            next_offset = offset;
        }
        (selected, next_offset)
    }

    /// The batch with the base offset `offset`. It starts at `at`, unless its group has ended there.
    fn next_batch(
        &self,
        blocks: &[u8],
        segment: SegmentId,
        at: usize,
        offset: Offset,
    ) -> Option<(BatchHeader, Range<usize>)> {
        let batch_at = |at: usize| {
            let header = BatchHeader::decode(blocks.get(at..)?).ok()?;
            let range = at..at + header.total_bytes();
            (header.stamp.base_offset == offset && range.end <= blocks.len())
                .then_some((header, range))
        };
        batch_at(at).or_else(|| {
            let at = at.next_multiple_of(BLOCK_BYTES);
            find_group(blocks.get(at..)?, segment, self.blocks.start.plus(at as u64)).ok()?;
            batch_at(at + GROUP_HEADER_BYTES)
        })
    }

    fn distance_to(&self, position: Position) -> usize {
        usize::try_from(position.0 - self.blocks.start.0).expect("a lookup is short")
    }
}
