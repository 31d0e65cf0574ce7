//! The committed entries of a producer table, in log order. A checkpoint encodes only those that
//! have changed, and the longest-idle producers are at their start.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;

use super::producer_list::{ProducerList, block_of};
use crate::ProducerEntry;
use crate::id::Offset;

/// The holes that any list may have, so that a short list is not closed up after each removal.
const HOLES_MIN: usize = 3;

/// A list grows by this fraction (1/n) of its length, and has at most as many holes.
const SLACK_SHARE: usize = 4;

/// The most entries in a block, all of which are encoded again if one is removed.
const BLOCK_ENTRIES_MAX: usize = 1024;

/// A shorter block is not kept, so that it can grow with its neighbours.
const BLOCK_ENTRIES_MIN: usize = 256;

/// Encoded runs of a list's entries. The key is the last offset of a run, and the value has its
/// first.
#[derive(Clone, Debug, Default)]
struct Blocks(BTreeMap<Offset, (Offset, Bytes)>);

impl Blocks {
    /// Returns the first block that lies within `offsets`, with its first and last offset.
    fn first_in(&self, offsets: Range<Offset>) -> Option<(Offset, Offset, Bytes)> {
        let start = offsets.start;
        let found = self.0.range(offsets).find(|(_, (first, _))| *first >= start);
        found.map(|(last, (first, block))| (*first, *last, block.clone()))
    }

    fn forget_around(&mut self, offset: Offset) {
        if let Some((&last, &(first, _))) = self.0.range(offset..).next()
            && first <= offset
        {
            self.0.remove(&last);
        }
    }

    /// No other block may lie within the new one.
    fn keep(&mut self, first: Offset, last: Offset, block: Bytes) {
        self.forget_around(first);
        self.forget_around(last);
        self.0.insert(last, (first, block));
    }
}

/// A removed entry leaves a *hole*: an entry with producer id 0, which keeps its offset.
#[derive(Clone, Debug, Default)]
pub(super) struct EntryList {
    entries: Vec<ProducerEntry>,
    holes: usize,
    blocks: RefCell<Blocks>,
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
        self.blocks.get_mut().forget_around(offset);
        if self.holes > self.slack() {
            self.entries.retain(|entry| entry.producer.id != 0);
            self.holes = 0;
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

    /// Adds the entries in `offsets` to `list`.
    pub(super) fn encode(&self, mut offsets: Range<Offset>, list: &mut ProducerList) {
        let mut blocks = self.blocks.borrow_mut();
        while !offsets.is_empty() {
            let kept = blocks.first_in(offsets.clone());
            let end = kept.as_ref().map_or(offsets.end, |(first, ..)| *first);
            let run = self.starting_at(offsets.start).take_while(|entry| entry.base_offset < end);
            let run = Vec::from_iter(run.take(BLOCK_ENTRIES_MAX).copied());
            let encoded = run.first().zip(run.last());
            let encoded =
                encoded.map(|(first, last)| (first.base_offset, last.base_offset, block_of(&run)));
            let Some((first, last, block)) = encoded.or(kept) else { return };
            if run.len() >= BLOCK_ENTRIES_MIN {
                blocks.keep(first, last, block.clone());
            }
            list.push(block);
            offsets.start = Offset(last.0 + 1);
        }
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
