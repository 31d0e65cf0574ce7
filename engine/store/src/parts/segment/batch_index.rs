//! The positions of some of a segment's batches, so that a lookup reads only a few blocks.
//!
//! A reader cannot find a batch in the middle of a group by itself, because a record can contain
//! bytes that look like a batch.

use palisade_engine_format::id::{Offset, Position};
use palisade_engine_format::{BatchStart, INDEX_ENTRIES_MAX};

/// The batches from one indexed batch to the next take at most this, unless there is only one. They
/// then lie in at most four blocks. The spacing doubles each time the index is full.
const SPACING_BYTES: u64 = 8 << 10;

/// A sample of a segment's batches, in order.
#[derive(Clone, Debug)]
pub(crate) struct BatchIndex {
    starts: Vec<BatchStart>,
    spacing_bytes: u64,
}

impl Default for BatchIndex {
    fn default() -> BatchIndex {
        BatchIndex::from_starts(Vec::new())
    }
}

impl BatchIndex {
    pub(super) fn from_starts(starts: Vec<BatchStart>) -> BatchIndex {
        BatchIndex { starts, spacing_bytes: SPACING_BYTES }
    }

    /// Offers the segment's next batch, which has `bytes`.
    #[inline]
    pub(super) fn note(&mut self, start: BatchStart, bytes: usize) {
        let end = start.position.0 + bytes as u64;
        if self.starts.last().is_none_or(|last| end - last.position.0 > self.spacing_bytes) {
            self.push(start);
        }
    }

    /// Adds the index of a later part of the segment.
    pub(super) fn extend(&mut self, later: &BatchIndex) {
        later.starts.iter().for_each(|start| self.push(*start));
    }

    /// Returns the batch from which to walk to `offset`, and the position of the next indexed one.
    pub(crate) fn locate(&self, offset: Offset) -> Option<(BatchStart, Option<Position>)> {
        let after = self.starts.partition_point(|start| start.offset <= offset);
        Some((self.starts[after.checked_sub(1)?], self.starts.get(after).map(|next| next.position)))
    }

    pub(super) fn starts(&self) -> &[BatchStart] {
        &self.starts
    }

    fn push(&mut self, start: BatchStart) {
        if self.starts.len() == INDEX_ENTRIES_MAX {
            self.starts = self.starts.iter().copied().step_by(2).collect();
            self.spacing_bytes = self.spacing_bytes.saturating_mul(2);
        }
        self.starts.push(start);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn index_of(sizes: impl IntoIterator<Item = usize>) -> BatchIndex {
        let mut index = BatchIndex::default();
        let mut position = Position::ZERO;
        for (offset, bytes) in (0..).map(Offset).zip(sizes) {
            index.note(BatchStart { offset, position }, bytes);
            position = position.plus(bytes as u64);
        }
        index
    }

    #[test]
    fn small_batch_is_never_read_together_with_a_large_one() {
        let index = index_of([4_000, 4_000, 1_000, 1 << 20, 100, 100]);

        let indexed: Vec<_> = index.starts().iter().map(|start| start.offset.0).collect();

        assert_eq!(indexed, [0, 2, 3, 4]);
        assert_eq!(index.locate(Offset(2)), Some((index.starts[1], Some(Position(9_000)))));
        assert_eq!(index.locate(Offset(5)), Some((index.starts[3], None)));
    }

    #[test]
    fn full_index_thins_itself_out() {
        let count = 3 * INDEX_ENTRIES_MAX;
        let index = index_of(std::iter::repeat_n(8 << 10, count));

        assert!(index.starts().len() <= INDEX_ENTRIES_MAX);
        for offset in 0..count as u64 {
            assert!(offset - index.locate(Offset(offset)).unwrap().0.offset.0 < 8);
        }
    }
}
