//! The entries of a journal's live frames, in one queue. An entry is a run of batches of one
//! partition.
//!
//! Each entry links to the previous one of its partition. A partition therefore needs no queue of
//! its own, and adding an entry touches only memory that is in the CPU cache.

use std::collections::VecDeque;
use std::num::NonZeroU64;
use std::ops::Range;

use palisade_engine_format::FrameSequence;
use palisade_engine_format::id::{Epoch, Offset};

/// The number of an entry. Later entries have higher numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EntryId(NonZeroU64);

impl EntryId {
    pub(super) const FIRST: EntryId = EntryId(NonZeroU64::MIN);

    pub(crate) fn next(self) -> EntryId {
        EntryId(self.0.saturating_add(1))
    }
}

/// The place of an entry's batches in their partition's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntrySpan {
    pub(crate) base_offset: Offset,
    pub(crate) next_offset: Offset,
    /// The epoch of the last batch.
    pub(crate) epoch: Epoch,
}

/// One entry. `O` is its owner.
#[derive(Debug)]
pub(crate) struct Entry<O> {
    /// `None` once the write-back of the entry has started.
    pub(super) owner: Option<O>,
    pub(super) previous: Option<EntryId>,
    pub(crate) span: EntrySpan,
    pub(super) frame: FrameSequence,
    /// The position of the batches in the frame.
    pub(super) range: Range<u32>,
}

impl<O> Entry<O> {
    /// The size of the entry's batches.
    pub(crate) fn bytes(&self) -> usize {
        self.range.len()
    }

    pub(super) fn range(&self) -> Range<usize> {
        self.range.start as usize..self.range.end as usize
    }
}

/// The live entries, oldest first.
#[derive(Debug)]
pub(super) struct Entries<O> {
    first: EntryId,
    entries: VecDeque<Entry<O>>,
}

impl<O> Entries<O> {
    pub(super) fn new() -> Entries<O> {
        Entries { first: EntryId::FIRST, entries: VecDeque::new() }
    }

    pub(super) fn first(&self) -> EntryId {
        self.first
    }

    /// The number that the next entry gets.
    pub(super) fn end(&self) -> EntryId {
        EntryId(self.first.0.saturating_add(self.entries.len() as u64))
    }

    pub(super) fn push(&mut self, entry: Entry<O>) -> EntryId {
        let id = self.end();
        self.entries.push_back(entry);
        id
    }

    pub(super) fn get(&self, id: EntryId) -> &Entry<O> {
        &self.entries[self.index_of(id)]
    }

    pub(super) fn get_mut(&mut self, id: EntryId) -> &mut Entry<O> {
        let index = self.index_of(id);
        &mut self.entries[index]
    }

    fn index_of(&self, id: EntryId) -> usize {
        let index = id.0.get().checked_sub(self.first.0.get()).expect("the entry is live");
        usize::try_from(index).expect("the entry is in memory")
    }

    /// Yields one partition's entries from `newest` back to, but not below, `oldest`.
    pub(super) fn chain(
        &self,
        newest: EntryId,
        oldest: EntryId,
    ) -> impl Iterator<Item = (EntryId, &Entry<O>)> {
        let visit = move |id: EntryId| (id >= oldest).then(|| (id, self.get(id)));
        std::iter::successors(visit(newest), move |(_, entry)| visit(entry.previous?))
    }

    /// Drops the entries below `end`.
    pub(super) fn release(&mut self, end: EntryId) {
        self.entries.drain(..self.index_of(end));
        self.first = end;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push(entries: &mut Entries<char>, owner: char, previous: Option<EntryId>) -> EntryId {
        let span = EntrySpan { base_offset: Offset(0), next_offset: Offset(1), epoch: Epoch::NONE };
        let owner = Some(owner);
        let frame = FrameSequence(1);
        entries.push(Entry { owner, previous, span, frame, range: 0..1 })
    }

    #[test]
    fn chain_skips_other_owners_and_stops_before_released_entries() {
        let mut entries = Entries::new();
        let released = push(&mut entries, 'a', None);
        let oldest = push(&mut entries, 'a', Some(released));
        push(&mut entries, 'b', None);
        let newest = push(&mut entries, 'a', Some(oldest));

        entries.release(oldest);

        let chain: Vec<_> = entries.chain(newest, oldest).map(|(id, it)| (id, it.owner)).collect();
        assert_eq!(chain, [(newest, Some('a')), (oldest, Some('a'))]);
        assert_eq!(entries.chain(newest, newest.next()).count(), 0);
    }
}
