//! Tracks a partition's sequential readers and their read-ahead, most recently used last.

use std::cell::RefCell;
use std::collections::VecDeque;

use palisade_engine_format::id::{Offset, Position, SegmentId};

use crate::parts::device::scan_window::{SCANS_MAX, ScanWindow};
use crate::parts::memory::read_ahead::ReadAheadChunk;
use crate::parts::segment::SegmentCursor;

/// One sequential reader, inferred from the offsets of its reads.
#[derive(Debug)]
pub(crate) struct Scan {
    /// The offset at which its next read is expected.
    pub(crate) next_offset: Offset,
    pub(crate) segment: SegmentId,
    /// The group that contains that offset.
    pub(crate) cursor: SegmentCursor,
    pub(crate) window: ScanWindow,
    /// The contiguous read-ahead chunks from the cursor on, possibly reaching into the next
    /// segment.
    pub(crate) chunks: VecDeque<ReadAheadChunk>,
}

impl Scan {
    pub(crate) fn new(segment: SegmentId, cursor: SegmentCursor, next_offset: Offset) -> Scan {
        let window = ScanWindow::default();
        Scan { next_offset, segment, cursor, window, chunks: VecDeque::new() }
    }

    /// Moves the scan to another segment, keeping the chunks already read from it.
    pub(crate) fn enter(&mut self, segment: SegmentId, cursor: SegmentCursor) {
        self.segment = segment;
        self.cursor = cursor;
        self.chunks.retain(|chunk| chunk.segment == segment);
        if self.chunks.front().is_some_and(|first| first.positions.start != cursor.position) {
            self.chunks.clear();
        }
    }

    /// Moves the scan to the start of its next read, and frees the chunks before that.
    pub(crate) fn advance(&mut self, cursor: SegmentCursor, next_offset: Offset) {
        self.cursor = cursor;
        self.next_offset = next_offset;
        let segment = self.segment;
        let is_behind = |chunk: &mut ReadAheadChunk| {
            chunk.segment == segment && chunk.positions.end <= cursor.position
        };
        while self.chunks.pop_front_if(is_behind).is_some() {}
    }

    /// Returns the end of the read-ahead in `segment`, or `None` if there is none. In the current
    /// segment, it is at least the cursor.
    pub(crate) fn ahead_end(&self, segment: SegmentId) -> Option<Position> {
        let last = self.chunks.iter().rev().find(|chunk| chunk.segment == segment);
        let own = (segment == self.segment).then_some(self.cursor.position);
        last.map(|chunk| chunk.positions.end).or(own)
    }

    /// Returns whether the first chunk is no longer in flight.
    pub(crate) fn is_ready(&self) -> bool {
        self.chunks.front().is_some_and(|chunk| chunk.slot.is_done())
    }

    pub(crate) fn ahead_bytes(&self) -> usize {
        self.chunks.iter().map(ReadAheadChunk::bytes).sum()
    }
}

/// The scans of one partition.
#[derive(Debug, Default)]
pub(crate) struct Scans {
    scans: RefCell<Vec<Scan>>,
}

impl Scans {
    /// Removes the scan that a read at `from` continues. The read puts it back when it is done.
    pub(crate) fn take(&self, from: Offset) -> Option<Scan> {
        let mut scans = self.scans.borrow_mut();
        let index = scans.iter().position(|scan| scan.next_offset == from)?;
        Some(scans.remove(index))
    }

    /// Tracks a scan, evicting the longest-idle one if there are too many.
    pub(crate) fn put(&self, scan: Scan) {
        let mut scans = self.scans.borrow_mut();
        // Of two readers at the same offset, keep the one that has read-ahead.
        if let Some(other) = scans.iter_mut().find(|other| other.next_offset == scan.next_offset) {
            if other.chunks.is_empty() {
                *other = scan;
            }
            return;
        }
        if scans.len() >= SCANS_MAX {
            scans.remove(0);
        }
        scans.push(scan);
    }

    /// Drops the scans of a segment that was deleted or truncated.
    pub(crate) fn forget(&self, segment: SegmentId) {
        let is_of = |scan: &Scan| {
            scan.segment == segment || scan.chunks.iter().any(|chunk| chunk.segment == segment)
        };
        self.scans.borrow_mut().retain(|scan| !is_of(scan));
    }

    pub(crate) fn clear(&self) {
        self.scans.borrow_mut().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scan(next: u64, segment: u64) -> Scan {
        let cursor = SegmentCursor { position: Position(4096), offset: Offset(next) };
        Scan::new(SegmentId(segment), cursor, Offset(next))
    }

    #[test]
    fn only_a_sequential_read_finds_its_scan() {
        let scans = Scans::default();
        scans.put(scan(10, 1));

        assert!(scans.take(Offset(9)).is_none());
        assert!(scans.take(Offset(11)).is_none());
        assert!(scans.take(Offset(10)).is_some());
        assert!(scans.take(Offset(10)).is_none(), "the scan was removed");
    }

    #[test]
    fn scans_are_bounded_and_the_longest_idle_goes_first() {
        let scans = Scans::default();
        (0..=SCANS_MAX as u64).for_each(|number| scans.put(scan(number, 1)));

        assert!(scans.take(Offset(0)).is_none());
        assert!(scans.take(Offset(1)).is_some());
        assert_eq!(scans.scans.borrow().len(), SCANS_MAX - 1);
    }

    #[test]
    fn truncating_a_segment_drops_its_scans() {
        let scans = Scans::default();
        scans.put(scan(1, 1));
        scans.put(scan(2, 2));

        scans.forget(SegmentId(1));

        assert!(scans.take(Offset(1)).is_none());
        assert!(scans.take(Offset(2)).is_some());
    }
}
