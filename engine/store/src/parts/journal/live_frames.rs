//! The frames that a journal still needs, with their entries: the open frame, those in flight, and
//! the durable ones that have entries to write back. It does no I/O.

use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use palisade_engine_format::id::PartitionId;
use palisade_engine_format::{FrameHeader, FrameSequence};
use palisade_engine_io::arena::SharedExtent;

use super::entries::{Entries, Entry, EntryId, EntrySpan, Evicted};
use super::frame::OpenFrame;

/// The most released holds that are kept for reuse, so that the steady state does not allocate.
const SPARE_HOLDS_MAX: usize = 1024;

/// Keeps a frame, and all later ones, live. A partition holds the frame of its oldest entry that is
/// not durable in a segment.
pub(crate) type FrameHold = Rc<FrameSequence>;

#[derive(Debug)]
struct SealedFrame {
    hold: FrameHold,
    /// `None` once the frame is evicted.
    bytes: Option<SharedExtent>,
    /// The size of `bytes`, or else of the entries that were copied out of them.
    memory_bytes: usize,
    entries_end: EntryId,
    submitted: Duration,
    is_written: bool,
    /// The `tail` in this frame's header.
    tail: FrameSequence,
}

/// How far frames are durable: a frame counts once it and all before it are written.
#[derive(Clone, Copy, Debug)]
struct DurableEnd {
    frame: FrameSequence,
    entry: EntryId,
    /// The highest `tail` in a durable frame header.
    tail: FrameSequence,
}

/// The live frames of one journal. `O` is the owner of an entry.
#[derive(Debug)]
pub(crate) struct LiveFrames<O> {
    pub(crate) open: OpenFrame,
    open_hold: FrameHold,
    sealed: VecDeque<SealedFrame>,
    entries: Entries<O>,
    /// The first entry of the open frame.
    sealed_end: EntryId,
    durable: DurableEnd,
    /// The entries below this one need no write-back to be started.
    write_back_from: EntryId,
    memory_bytes: usize,
    /// The bytes of the entries whose write-back has not started.
    journal_only_bytes: usize,
    /// The part of `journal_only_bytes` that is only in bulk files.
    in_file_bytes: usize,
    spare_holds: Vec<FrameHold>,
}

impl<O> LiveFrames<O> {
    pub(super) fn new() -> LiveFrames<O> {
        let frame = FrameSequence(1);
        let entry = EntryId::FIRST;
        LiveFrames {
            open: OpenFrame::default(),
            open_hold: Rc::new(frame),
            sealed: VecDeque::new(),
            entries: Entries::new(),
            sealed_end: entry,
            durable: DurableEnd { frame, entry, tail: frame },
            write_back_from: entry,
            memory_bytes: 0,
            journal_only_bytes: 0,
            in_file_bytes: 0,
            spare_holds: Vec::new(),
        }
    }

    /// The sequence number of the open frame.
    pub(crate) fn next_sequence(&self) -> FrameSequence {
        *self.open_hold
    }

    pub(super) fn has_sealed(&self) -> bool {
        !self.sealed.is_empty()
    }

    /// Returns whether a sealed frame before `end` is still live.
    pub(super) fn has_frame_before(&self, end: FrameSequence) -> bool {
        self.sealed.front().is_some_and(|frame| *frame.hold < end)
    }

    pub(crate) fn open_entries(&self) -> usize {
        self.open.entries()
    }

    /// Returns whether the open frame has room for an entry of `bytes`.
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        self.open.fits(bytes)
    }

    pub(crate) fn in_flight(&self) -> usize {
        usize::try_from(self.open_hold.0 - self.durable.frame.0).expect("few frames are in flight")
    }

    pub(super) fn oldest_submitted(&self) -> Option<Duration> {
        Some(self.sealed.get(self.sealed.len() - self.in_flight())?.submitted)
    }

    /// When a frame in flight was submitted, and its size.
    pub(crate) fn write_of(&self, sequence: FrameSequence) -> (Duration, usize) {
        let frame = &self.sealed[self.index_of(sequence)];
        (frame.submitted, frame.memory_bytes)
    }

    /// The memory of the sealed frames.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    #[inline]
    pub(crate) fn journal_only_bytes(&self) -> usize {
        self.journal_only_bytes
    }

    /// The part of the journal-only bytes that is in memory.
    pub(super) fn journal_only_memory_bytes(&self) -> usize {
        self.journal_only_bytes - self.in_file_bytes
    }

    /// Adds an entry of `bytes` to the open frame, and lets `write` fill in its batches. `previous`
    /// is the partition's last entry.
    pub(crate) fn push(
        &mut self,
        (partition, owner): (PartitionId, O),
        previous: Option<EntryId>,
        span: EntrySpan,
        bytes: usize,
        write: impl FnOnce(&mut [u8]),
    ) -> EntryId {
        let range = self.open.push(partition, span.base_offset, bytes, write);
        self.journal_only_bytes += bytes;
        let owner = Some(owner);
        let frame = self.next_sequence();
        self.entries.push(Entry { owner, previous, span, frame, range, evicted: None })
    }

    pub(crate) fn entry(&self, id: EntryId) -> &Entry<O> {
        self.entries.get(id)
    }

    /// The owner of an entry whose write-back has not started.
    pub(crate) fn owner(&self, id: EntryId) -> Option<&O> {
        self.entries.get(id).owner.as_ref()
    }

    /// The owner of an entry, if it is that owner's oldest. No entry below `first` has an owner.
    pub(crate) fn owner_if_oldest(&self, id: EntryId, first: EntryId) -> Option<&O> {
        let entry = self.entries.get(id);
        let previous = entry.previous.filter(|previous| *previous >= first);
        entry.owner.as_ref().filter(|_| previous.is_none_or(|it| self.owner(it).is_none()))
    }

    /// The first entry that is not durable.
    pub(crate) fn durable_end(&self) -> EntryId {
        self.durable.entry
    }

    /// The first frame that is not durable.
    pub(super) fn durable_frame_end(&self) -> FrameSequence {
        self.durable.frame
    }

    /// The first entry of the open frame.
    pub(crate) fn sealed_end(&self) -> EntryId {
        self.sealed_end
    }

    /// The frames below this sequence may be overwritten or removed. A durable header has given
    /// them up, so recovery never finds a torn frame where it expects a live one.
    pub(crate) fn durable_tail(&self) -> FrameSequence {
        self.durable.tail
    }

    /// The tail that the open frame would have if it were sealed now.
    pub(super) fn next_tail(&self) -> FrameSequence {
        self.sealed.front().map_or(self.next_sequence(), |it| *it.hold).min(self.durable.frame)
    }

    /// Yields one partition's entries from `newest` back to, but not below, `oldest`.
    pub(crate) fn chain(
        &self,
        newest: EntryId,
        oldest: EntryId,
    ) -> impl Iterator<Item = (EntryId, &Entry<O>)> {
        self.entries.chain(newest, oldest)
    }

    pub(crate) fn is_sealed(&self, id: EntryId) -> bool {
        id < self.sealed_end
    }

    pub(crate) fn is_durable(&self, id: EntryId) -> bool {
        id < self.durable.entry
    }

    /// The batches of an entry, which must not be [only in a file](Entry::in_file).
    pub(crate) fn batches<'a>(&'a self, entry: &'a Entry<O>) -> &'a [u8] {
        if let Some(Evicted::Copied(batches)) = entry.evicted.as_deref() {
            return batches;
        }
        let frame = match self.sealed_frame(entry.frame) {
            Some(frame) => frame.bytes.as_ref().expect("the entry is in memory").as_slice(),
            None => self.open.as_slice(),
        };
        &frame[entry.range()]
    }

    /// The batches of an entry, without a copy. Returns `None` if its frame is open or evicted.
    pub(crate) fn shared_batches(&self, entry: &Entry<O>) -> Option<SharedExtent> {
        Some(self.sealed_frame(entry.frame)?.bytes.as_ref()?.slice(entry.range()))
    }

    /// The entries of a sealed frame. Returns `None` if the frame is no longer live.
    pub(crate) fn entries_of(&self, sequence: FrameSequence) -> Option<Range<EntryId>> {
        if sequence < *self.sealed.front()?.hold {
            return None;
        }
        let index = self.index_of(sequence);
        let before = index.checked_sub(1).map(|before| self.sealed[before].entries_end);
        Some(before.unwrap_or(self.entries.first())..self.sealed[index].entries_end)
    }

    /// Frees the memory of a durable frame. `places` says where each of its entries is from now on.
    pub(crate) fn evict(&mut self, sequence: FrameSequence, places: Vec<Evicted>) {
        assert!(sequence < self.durable.frame, "only a durable frame can be read from its file");
        let ids = self.entries_of(sequence).expect("the frame is live");
        assert!(ids.start.up_to(ids.end).count() == places.len(), "every entry has a place");
        let mut copied_bytes = 0;
        for (id, place) in ids.start.up_to(ids.end).zip(places) {
            let entry = self.entries.get_mut(id);
            assert!(entry.owner.is_some(), "the entry is journal-only");
            match place {
                Evicted::Copied(_) => copied_bytes += entry.bytes(),
                Evicted::InFile(_) => self.in_file_bytes += entry.bytes(),
            }
            entry.evicted = Some(Box::new(place));
        }
        let index = self.index_of(sequence);
        let frame = &mut self.sealed[index];
        self.memory_bytes = self.memory_bytes - frame.memory_bytes + copied_bytes;
        frame.memory_bytes = copied_bytes;
        frame.bytes = None;
    }

    /// Holds the frame of an entry.
    pub(crate) fn hold(&self, entry: &Entry<O>) -> FrameHold {
        self.sealed_frame(entry.frame).map_or(&self.open_hold, |frame| &frame.hold).clone()
    }

    fn sealed_frame(&self, sequence: FrameSequence) -> Option<&SealedFrame> {
        self.sealed.get(self.index_of(sequence))
    }

    fn index_of(&self, sequence: FrameSequence) -> usize {
        let later = usize::try_from(self.open_hold.0 - sequence.0).expect("few frames are live");
        self.sealed.len().checked_sub(later).expect("the frame is live")
    }

    /// Seals the open frame. `header` gets the frame's sequence numbers and sizes.
    pub(super) fn seal(&mut self, header: FrameHeader, now: Duration) -> SharedExtent {
        let sequence = self.next_sequence();
        let durable = self.durable.frame;
        let tail = self.next_tail();
        let bytes = self.open.finish(FrameHeader { sequence, durable, tail, ..header }).freeze();
        let mut next = self.spare_holds.pop().unwrap_or_default();
        *Rc::get_mut(&mut next).expect("a spare hold is unused") = FrameSequence(sequence.0 + 1);
        self.sealed_end = self.entries.end();
        self.memory_bytes += bytes.len();
        self.sealed.push_back(SealedFrame {
            hold: std::mem::replace(&mut self.open_hold, next),
            bytes: Some(bytes.clone()),
            memory_bytes: bytes.len(),
            entries_end: self.sealed_end,
            submitted: now,
            is_written: false,
            tail,
        });
        bytes
    }

    /// Records that a frame's write has completed. Returns the entries that have become durable.
    pub(super) fn complete(&mut self, sequence: FrameSequence) -> Range<EntryId> {
        let index = self.index_of(sequence);
        let start = self.durable.entry;
        self.sealed[index].is_written = true;
        while let Some(frame) = self.sealed_frame(self.durable.frame).filter(|it| it.is_written) {
            self.durable = DurableEnd {
                frame: FrameSequence(frame.hold.0 + 1),
                entry: frame.entries_end,
                tail: self.durable.tail.max(frame.tail),
            };
        }
        start..self.durable.entry
    }

    /// Frees the oldest durable frames that no partition holds.
    pub(super) fn reclaim(&mut self) {
        let durable = self.durable.frame;
        let is_free = |it: &mut SealedFrame| Rc::strong_count(&it.hold) == 1 && *it.hold < durable;
        while let Some(frame) = self.sealed.pop_front_if(is_free) {
            self.memory_bytes -= frame.memory_bytes;
            self.entries.release(frame.entries_end);
            if self.spare_holds.len() < SPARE_HOLDS_MAX {
                self.spare_holds.push(frame.hold);
            }
        }
    }

    /// Records that a partition's entries from `newest` back to `oldest` need no more write-back:
    /// it has started, or the partition has stopped.
    pub(crate) fn disown(&mut self, newest: EntryId, oldest: EntryId) {
        let mut next = Some(newest);
        while let Some(id) = next.filter(|id| *id >= oldest) {
            let entry = self.entries.get_mut(id);
            assert!(entry.owner.take().is_some(), "an entry is written back once");
            self.journal_only_bytes -= entry.bytes();
            if entry.in_file().is_some() {
                self.in_file_bytes -= entry.bytes();
            }
            next = entry.previous;
        }
    }

    /// The oldest durable entry whose write-back has not started.
    pub(crate) fn next_write_back(&mut self) -> Option<EntryId> {
        self.write_back_from = self.write_back_from.max(self.entries.first());
        while self.is_durable(self.write_back_from) {
            if self.owner(self.write_back_from).is_some() {
                return Some(self.write_back_from);
            }
            self.write_back_from = self.write_back_from.next();
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::{
        BLOCK_BYTES, Epoch, JournalId, Offset, PartitionIndex, Position, StreamId,
    };
    use palisade_engine_io::arena::Arena;

    use super::*;

    struct Frames(LiveFrames<()>, Arena);

    impl Frames {
        fn new() -> Frames {
            Frames(LiveFrames::new(), Arena::new(16 * BLOCK_BYTES))
        }

        fn push(&mut self, batches: &[u8]) -> EntryId {
            if !self.0.has_room(batches.len()) {
                let bytes = self.0.open.capacity_bytes() + BLOCK_BYTES;
                self.0.open.grow(self.1.allocate(bytes).unwrap());
            }
            let partition = PartitionId { stream: StreamId(1), index: PartitionIndex(0) };
            let span =
                EntrySpan { base_offset: Offset(0), next_offset: Offset(1), epoch: Epoch::NONE };
            self.0
                .push((partition, ()), None, span, batches.len(), |to| to.copy_from_slice(batches))
        }

        fn seal(&mut self) -> FrameHeader {
            let none = FrameSequence(0);
            let header = FrameHeader {
                entries: 0,
                journal: JournalId(1),
                sequence: none,
                position: Position(BLOCK_BYTES as u64),
                durable: none,
                tail: none,
                table_at: 0,
            };
            FrameHeader::decode_table(self.0.seal(header, Duration::ZERO).as_slice()).unwrap().0
        }
    }

    #[test]
    fn open_frame_keeps_its_batches_when_it_grows_and_when_it_is_sealed() {
        let mut frames = Frames::new();

        let first = frames.push(&[1; 3000]);
        let second = frames.push(&[2; 3000]);

        assert_eq!(frames.0.batches(frames.0.entry(first)), [1; 3000]);
        assert!(frames.0.shared_batches(frames.0.entry(first)).is_none());
        assert_eq!(frames.seal().entries, 2);
        let shared = frames.0.shared_batches(frames.0.entry(second)).unwrap();
        assert_eq!(shared.as_slice(), [2; 3000]);
    }

    #[test]
    fn entry_is_durable_only_after_all_earlier_frames() {
        let mut frames = Frames::new();
        let first = frames.push(b"first");
        let earlier = frames.seal().sequence;
        let second = frames.push(b"second");
        let later = frames.seal().sequence;

        assert!(frames.0.complete(later).is_empty());
        assert_eq!((frames.0.in_flight(), frames.0.next_write_back()), (2, None));
        assert_eq!(frames.0.complete(earlier), first..second.next());
        assert_eq!((frames.0.in_flight(), frames.0.next_write_back()), (0, Some(first)));
    }

    #[test]
    fn hold_keeps_its_frame_and_all_later_ones() {
        let mut frames = Frames::new();
        let first = frames.push(b"first");
        let hold = frames.0.hold(frames.0.entry(first));
        for _ in 0..2 {
            frames.push(b"more");
            let sequence = frames.seal().sequence;
            frames.0.complete(sequence);
        }

        frames.0.reclaim();
        assert_eq!(frames.0.memory_bytes(), 2 * BLOCK_BYTES);
        assert_eq!(frames.0.durable_tail(), *hold);
        drop(hold);
        frames.0.reclaim();

        assert_eq!(frames.1.available_bytes(), frames.1.capacity_bytes());
        assert_eq!(frames.0.durable_tail(), FrameSequence(1), "no header has released them yet");
    }
}
