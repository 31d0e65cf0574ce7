//! The entries of a journal's live frames, in one queue. An entry is a run of batches of one
//! partition.
//!
//! Each entry links to the previous one of its partition. A partition therefore needs no queue of
//! its own, and adding an entry touches only memory that is in the CPU cache.

use std::collections::VecDeque;
use std::num::NonZeroU64;
use std::ops::Range;

use palisade_engine_format::id::{Epoch, Offset, Position};
use palisade_engine_format::pack::Run;
use palisade_engine_format::{FrameSequence, WallTime};
use palisade_engine_io::AnyFile;

/// The number of an entry. Later entries have higher numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EntryId(NonZeroU64);

impl EntryId {
    pub(crate) const FIRST: EntryId = EntryId(NonZeroU64::MIN);

    pub(crate) fn next(self) -> EntryId {
        EntryId(self.0.saturating_add(1))
    }

    /// Yields this entry and those after it, up to but not including `end`.
    pub(crate) fn up_to(self, end: EntryId) -> impl Iterator<Item = EntryId> + Clone {
        std::iter::successors(Some(self), |id| Some(id.next())).take_while(move |id| *id < end)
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

/// The batches of an entry that is only in a bulk file.
#[derive(Clone, Debug)]
pub(crate) struct BatchesInFile {
    pub(crate) file: AnyFile,
    /// The append time of the first batch.
    pub(crate) first_time: WallTime,
    /// The batches and their position. The flush decides which segment they belong to.
    pub(crate) run: Run,
}

/// Where an entry's batches are once its frame has left memory.
#[derive(Debug)]
pub(crate) enum Evicted {
    /// The entry has short batches, which a flush will sort.
    Copied(Vec<u8>),
    InFile(BatchesInFile),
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
    pub(super) evicted: Option<Box<Evicted>>,
}

impl<O> Entry<O> {
    /// The size of the entry's batches.
    pub(crate) fn bytes(&self) -> usize {
        self.range.len()
    }

    /// The position of the batches, given that of their frame.
    pub(crate) fn position_in(&self, frame: Position) -> Position {
        frame.plus(u64::from(self.range.start))
    }

    /// Returns the batches' description, unless they are in memory.
    pub(crate) fn in_file(&self) -> Option<&BatchesInFile> {
        match self.evicted.as_deref()? {
            Evicted::InFile(batches) => Some(batches),
            Evicted::Copied(_) => None,
        }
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
        entries.push(Entry { owner, previous, span, frame, range: 0..1, evicted: None })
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
