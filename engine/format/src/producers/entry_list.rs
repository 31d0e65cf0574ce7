//! The committed entries of a producer table, in log order. A checkpoint copies them without
//! sorting, and the longest-idle producers are at their start.

use crate::ProducerEntry;
use crate::id::Offset;

/// The holes that any list may have, so that a short list is not closed up after each removal.
const HOLES_MIN: usize = 3;

/// A list grows by this fraction (1/n) of its length, and has at most as many holes.
const SLACK_SHARE: usize = 4;

/// A removed entry leaves a *hole*: an entry with producer id 0, which keeps its offset.
#[derive(Clone, Debug, Default)]
pub(super) struct EntryList {
    entries: Vec<ProducerEntry>,
    holes: usize,
    first_hole: Option<usize>,
}

impl EntryList {
    pub(super) fn len(&self) -> usize {
        self.entries.len() - self.holes
    }

    /// Adds an entry whose offset is above all others.
    pub(super) fn push(&mut self, entry: ProducerEntry) {
        if self.entries.len() == self.entries.capacity() {
            self.entries.reserve_exact(self.slack());
        }
        self.entries.push(entry);
    }

    pub(super) fn get(&self, offset: Offset) -> &ProducerEntry {
        &self.entries[self.index_of(offset)]
    }

    pub(super) fn remove(&mut self, offset: Offset) {
        let index = self.index_of(offset);
        self.entries[index].producer.id = 0;
        self.holes += 1;
        self.first_hole = Some(self.first_hole.map_or(index, |first| first.min(index)));
        if self.holes > self.slack() {
            self.entries.retain(|entry| entry.producer.id != 0);
            self.holes = 0;
            self.first_hole = None;
            if self.entries.capacity() > 2 * (self.entries.len() + self.slack()) {
                self.entries.shrink_to(self.entries.len() + self.slack());
            }
        }
    }

    /// Iterates over the entries at or above `start`.
    pub(super) fn starting_at(&self, start: Offset) -> impl Iterator<Item = &ProducerEntry> {
        let first = self.entries.partition_point(|entry| entry.base_offset < start);
        self.entries[first..].iter().filter(|entry| entry.producer.id != 0)
    }

    /// Returns the first entries, as far as they are below `end` and have no hole between them.
    pub(super) fn dense_start(&self, end: Offset) -> &[ProducerEntry] {
        let below = &self.entries[..self.entries.partition_point(|entry| entry.base_offset < end)];
        &below[..self.first_hole.map_or(below.len(), |hole| hole.min(below.len()))]
    }

    fn slack(&self) -> usize {
        HOLES_MIN + self.len() / SLACK_SHARE
    }

    /// Searches from the end, so that an active producer does not pay for the idle ones.
    fn index_of(&self, offset: Offset) -> usize {
        let mut start = self.entries.len();
        let mut step = 8;
        while start > 0 && self.entries.get(start).is_none_or(|entry| entry.base_offset > offset) {
            start = start.saturating_sub(step);
            step *= 2;
        }
        let found = self.entries[start..].binary_search_by_key(&offset, |entry| entry.base_offset);
        start + found.expect("a producer names only entries that the list has")
    }
}
