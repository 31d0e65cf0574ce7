//! The read-ahead window: decides which chunks of a segment to read ahead of a sequential reader.
//! No I/O.
//!
//! A read that starts where another ended continues a scan. The window opens on the scan's second
//! read, and doubles with each further one. Any other read starts a new scan with no read-ahead.

use std::ops::Range;

use palisade_engine_format::IndexEntry;
use palisade_engine_format::id::Position;

use crate::limits::SEQUENTIAL_READERS_MAX;

/// The most scans tracked per partition. A new scan replaces the one that has been idle longest.
pub const SCANS_MAX: usize = SEQUENTIAL_READERS_MAX;

/// The size of one read-ahead chunk, unless a single group is larger. Source:
/// `docs/STORAGE.md#the-read-path`.
pub const PIECE_BYTES: u64 = 512 << 10;

/// The smallest chunk size while there are appends, which queue behind reads at the device.
pub const PIECE_BYTES_BESIDE_APPENDS: u64 = 128 << 10;

/// The initial window of a scan.
const WINDOW_BYTES_FIRST: usize = 512 << 10;

/// How far to read ahead of one reader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScanWindow {
    bytes: usize,
}

impl ScanWindow {
    /// Returns the window after one more sequential read.
    #[must_use]
    pub fn grown(self, bytes_max: usize) -> ScanWindow {
        let doubled = self.bytes.saturating_mul(2).max(WINDOW_BYTES_FIRST);
        ScanWindow { bytes: doubled.min(bytes_max) }
    }

    /// Returns whether to read further ahead when `ahead_bytes` are ready or in flight.
    #[must_use]
    pub fn wants_more(self, ahead_bytes: usize) -> bool {
        ahead_bytes < self.bytes
    }
}

/// Returns the next chunk from the group boundary `start`, up to at most `end`. A chunk ends at a
/// group boundary, so that no group spans two chunks. Returns `None` at the end, or if the index
/// has no such boundary.
#[must_use]
pub fn next_piece(
    entries: &[IndexEntry],
    start: Position,
    end: Position,
    chunk_bytes: u64,
) -> Option<Range<Position>> {
    let left = end.0.checked_sub(start.0).filter(|left| *left > 0)?;
    if left <= chunk_bytes {
        return Some(start..end);
    }
    let behind = entries.partition_point(|entry| entry.position <= start);
    let fitting = entries.partition_point(|entry| entry.position.0 <= start.0 + chunk_bytes);
    let last = if fitting > behind { fitting - 1 } else { behind };
    let found = entries.get(last)?.position;
    Some(start..found.min(end))
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::WallTime;
    use palisade_engine_format::id::Offset;

    use super::*;

    const KIB: u64 = 1 << 10;

    fn index(positions_kib: &[u64]) -> Vec<IndexEntry> {
        let entry = |kib: &u64| IndexEntry {
            offset: Offset(*kib),
            position: Position(kib * KIB),
            time: WallTime(1),
        };
        positions_kib.iter().map(entry).collect()
    }

    fn chunk(entries: &[IndexEntry], start_kib: u64, end_kib: u64) -> Option<(u64, u64)> {
        let start = Position(start_kib * KIB);
        let end = Position(end_kib * KIB);
        let found = next_piece(entries, start, end, 256 * KIB)?;
        Some((found.start.0 / KIB, found.end.0 / KIB))
    }

    #[test]
    fn window_opens_with_the_second_read_and_doubles_to_its_limit() {
        let closed = ScanWindow::default();
        assert!(!closed.wants_more(0));

        let opened = closed.grown(2 << 20);
        assert!(opened.wants_more(WINDOW_BYTES_FIRST - 1));
        assert!(!opened.wants_more(WINDOW_BYTES_FIRST));

        let mut window = opened;
        for _ in 0..100 {
            window = window.grown(2 << 20);
        }
        assert_eq!(window, ScanWindow { bytes: 2 << 20 });
        assert_eq!(closed.grown(1), ScanWindow { bytes: 1 });
    }

    #[test]
    fn chunks_end_at_group_boundaries_without_gaps() {
        let entries = index(&[4, 84, 164, 244, 324, 404, 1404, 1484]);
        let mut start = 4;
        let mut ends = Vec::new();
        while let Some((from, end)) = chunk(&entries, start, 1500) {
            assert_eq!(from, start);
            ends.push(end);
            start = end;
        }

        // 404 to 1404 is one large group, or several groups that the index does not list.
        assert_eq!(ends, [244, 404, 1404, 1500]);
    }

    #[test]
    fn without_an_index_only_a_short_remainder_is_a_chunk() {
        assert_eq!(chunk(&[], 4, 260), Some((4, 260)));
        assert_eq!(chunk(&[], 4, 264), None);
        assert_eq!(chunk(&index(&[4]), 4, 264), None);
        assert_eq!(chunk(&index(&[4]), 264, 264), None);
        assert_eq!(chunk(&index(&[4]), 268, 264), None);
    }

    #[test]
    fn no_chunk_passes_the_end() {
        let entries = index(&[4, 800, 900]);

        assert_eq!(chunk(&entries, 4, 300), Some((4, 300)));
    }
}
