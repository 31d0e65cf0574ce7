//! The sparse index of a segment, which maps offsets and append times to the positions of some of
//! its groups.
//!
//! The index is a cache. A lookup returns a group at or before the target, and the reader scans
//! forward from there.

use palisade_engine_format::id::Offset;
use palisade_engine_format::{
    ClosedSegment, FIRST_GROUP_POSITION, Footer, INDEX_ENTRIES_MAX, IndexEntry, WallTime,
};

use super::batch_index::BatchIndex;

/// The minimum distance between indexed groups. It doubles each time the index is full.
pub const INDEX_SPACING_BYTES: u64 = 64 << 10;

/// A sample of a segment's groups, in order, with a denser one of its batches.
#[derive(Clone, Debug)]
pub struct SparseIndex {
    entries: Vec<IndexEntry>,
    spacing_bytes: u64,
    pub(crate) batches: BatchIndex,
}

impl Default for SparseIndex {
    fn default() -> SparseIndex {
        let batches = BatchIndex::default();
        SparseIndex { entries: Vec::new(), spacing_bytes: INDEX_SPACING_BYTES, batches }
    }
}

impl SparseIndex {
    /// Takes the index of a footer, whose order was validated during decoding.
    pub(super) fn of_footer(footer: Footer) -> SparseIndex {
        let batches = BatchIndex::from_starts(footer.batches);
        SparseIndex { entries: footer.entries, spacing_bytes: INDEX_SPACING_BYTES, batches }
    }

    /// Returns the footer of the segment that this index covers.
    pub(crate) fn footer(&self, closed: &ClosedSegment) -> Footer {
        Footer {
            segment: closed.segment,
            base_offset: closed.base_offset,
            end_offset: closed.end_offset,
            end_position: closed.end_position,
            last_chain: closed.last_chain,
            first_time: closed.first_time,
            last_time: closed.last_time,
            entries: self.entries.clone(),
            batches: self.batches.starts().to_vec(),
        }
    }

    /// Adds the index of a later part of the segment.
    pub(crate) fn extend(&mut self, later: &SparseIndex) {
        later.entries.iter().for_each(|entry| self.note(*entry));
        self.batches.extend(&later.batches);
    }

    /// Offers the segment's next group to the index, which skips most groups.
    ///
    /// # Panics
    ///
    /// If the group is not after the last indexed one.
    pub fn note(&mut self, entry: IndexEntry) {
        if let Some(last) = self.entries.last() {
            assert!(last.position < entry.position, "groups must be indexed in order");
            if entry.position.0 - last.position.0 < self.spacing_bytes {
                return;
            }
        }
        if self.entries.len() == INDEX_ENTRIES_MAX {
            self.thin_out();
        }
        self.entries.push(entry);
    }

    /// Returns whether the index has a starting point for a scan to `offset`. The index may lack
    /// the groups written before a restart.
    #[must_use]
    pub fn covers(&self, offset: Offset) -> bool {
        let first = self.entries.first();
        first.is_some_and(|first| first.position == FIRST_GROUP_POSITION || first.offset <= offset)
    }

    /// Adds the segment's first group if it is missing. A scan starts there even if that group is
    /// corrupt.
    pub(super) fn begin_at_first(&mut self, closed: &ClosedSegment) {
        if !self.covers(closed.base_offset) {
            let offset = closed.base_offset;
            let time = closed.first_time;
            self.entries.insert(0, IndexEntry { offset, position: FIRST_GROUP_POSITION, time });
        }
    }

    /// Returns the entry from which to scan for `offset`: the first entry at that offset, or else
    /// the last one below it. `None` means that the scan starts at the segment's first group.
    #[must_use]
    pub fn locate(&self, offset: Offset) -> Option<IndexEntry> {
        let at_or_above = self.entries.partition_point(|entry| entry.offset < offset);
        match self.entries.get(at_or_above) {
            Some(entry) if entry.offset == offset => Some(*entry),
            _ => Some(self.entries[at_or_above.checked_sub(1)?]),
        }
    }

    /// Returns the entry from which to scan for the first batch appended at or after `time`.
    #[must_use]
    pub fn locate_time(&self, time: WallTime) -> Option<IndexEntry> {
        let at_or_after = self.entries.partition_point(|entry| entry.time < time);
        Some(self.entries[at_or_after.checked_sub(1)?])
    }

    /// All entries, in order.
    #[must_use]
    pub fn entries(&self) -> &[IndexEntry] {
        &self.entries
    }

    fn thin_out(&mut self) {
        let mut place = 0_usize;
        self.entries.retain(|_| {
            place += 1;
            !place.is_multiple_of(2)
        });
        self.spacing_bytes = self.spacing_bytes.saturating_mul(2);
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::Position;

    use super::*;

    fn entry(offset: u64, position: u64) -> IndexEntry {
        IndexEntry { offset: Offset(offset), position: Position(position), time: WallTime(offset) }
    }

    // L32: offsets more than 2^31 apart, and positions above 4 GiB.
    #[test]
    fn look_ups_are_exact_with_large_numbers() {
        let mut index = SparseIndex::default();
        let entries = [
            entry(0, 4096),
            entry(1 << 33, 5 << 30),
            entry(3 << 40, 9 << 40),
            entry(3 << 41, 9 << 41),
        ];
        entries.iter().for_each(|entry| index.note(*entry));

        assert_eq!(index.locate(Offset((1 << 33) - 1)), Some(entries[0]));
        assert_eq!(index.locate(Offset(1 << 33)), Some(entries[1]));
        assert_eq!(index.locate(Offset((3 << 40) - 1)), Some(entries[1]));
        assert_eq!(index.locate(Offset(u64::MAX)), Some(entries[3]));
        assert_eq!(index.locate_time(WallTime(3 << 40)), Some(entries[1]));
        assert_eq!(index.locate_time(WallTime(0)), None);
    }

    #[test]
    fn groups_close_to_the_last_entry_are_left_out() {
        let mut index = SparseIndex::default();
        (1..100).for_each(|number| index.note(entry(number, number * 4096)));

        let positions: Vec<_> =
            index.entries().iter().map(|entry| entry.position.0 / 4096).collect();

        assert_eq!(positions, [1, 17, 33, 49, 65, 81, 97]);
    }

    #[test]
    fn full_index_thins_itself_out_and_stays_in_order() {
        let mut index = SparseIndex::default();
        let noted = 3 * INDEX_ENTRIES_MAX as u64;
        (0..noted)
            .for_each(|number| index.note(entry(number, 4096 + number * INDEX_SPACING_BYTES)));

        assert!(index.entries().len() <= INDEX_ENTRIES_MAX);
        assert_eq!(index.entries()[0], entry(0, 4096));
        assert!(index.entries().is_sorted_by_key(|entry| entry.offset));
        assert!(index.locate(Offset(noted)).unwrap().offset.0 > noted - 8);
    }
}
