//! Decides which frames go to a bulk file instead of the circular journal file. No I/O.
//!
//! A bulk file is filled once, and then becomes a pack in which the long entries stay where they
//! are. Source: `docs/STORAGE.md#bulk-files`.
//!
//! A flush gives the file a second name. A rename would not do, because recovery needs the frames
//! until the table names the pack, and while a hot partition has entries in them. Without hard
//! links, the flush copies everything.

use std::collections::VecDeque;
use std::ops::Range;

use palisade_engine_format::FrameSequence;
use palisade_engine_format::id::{BLOCK_BYTES, Position};
use palisade_engine_format::pack::index_bytes_max;

use super::bulk_sizes::BulkSizes;
use super::entries::Entry;
use super::recycled_packs::{RecycledPack, RecycledPacks};

/// An entry of this size reads well where it is, and needs no sorting.
pub(crate) const LONG_ENTRY_BYTES_MIN: usize = 4 << 10;

/// A frame with fewer bytes of long entries goes only to blocks that were written before: those of
/// a recycled pack, or else the circular file. The device is not busy then, and that halves the
/// latency.
const FRAME_BYTES_MIN: usize = 32 << 10;

/// A file has room for an index with one run per this many bytes of frames.
const BYTES_PER_RUN: u64 = 2 << 10;

/// A frame in a bulk file.
pub(crate) struct BulkFrame<F> {
    pub(crate) sequence: FrameSequence,
    pub(crate) file: F,
    pub(crate) position: Position,
}

/// One bulk file, and the frames in it.
#[derive(Debug)]
pub(crate) struct BulkFile<F> {
    pub(crate) file: F,
    number: u64,
    /// The positions that are allocated for frames.
    space: Range<Position>,
    is_recycled: bool,
    frames: Vec<(FrameSequence, Position)>,
    /// The number of frames that have been offered for eviction.
    offered: usize,
    end: Position,
}

impl<F> BulkFile<F> {
    fn used_bytes(&self) -> u64 {
        self.end.0 - self.space.start.0
    }

    fn capacity_bytes(&self) -> u64 {
        self.space.end.0 - self.space.start.0
    }

    /// The positions of the frames.
    pub(crate) fn used(&self) -> Range<Position> {
        self.space.start..self.end
    }

    /// The position of an entry's batches, if the entry is long and its frame is in this file.
    pub(crate) fn position_of<O>(&self, entry: &Entry<O>) -> Option<Position> {
        if entry.bytes() < LONG_ENTRY_BYTES_MIN {
            return None;
        }
        let index = self.frames.binary_search_by_key(&entry.frame, |(frame, _)| *frame).ok()?;
        Some(entry.position_in(self.frames[index].1))
    }
}

/// A bulk file that should be prepared.
#[derive(Debug)]
pub(crate) struct WantedFile {
    pub(crate) number: u64,
    /// The positions for its frames.
    pub(crate) space: Range<Position>,
    /// The file to reuse. Without one, a new file is allocated.
    pub(crate) recycled: Option<RecycledPack>,
}

/// The bulk files of one journal.
#[derive(Debug)]
pub(crate) struct BulkFiles<F> {
    sizes: BulkSizes,
    can_allocate: bool,
    pub(crate) recycled: RecycledPacks,
    /// The file that takes frames, and the one after it.
    ready: VecDeque<BulkFile<F>>,
    /// The numbers of the closed files that recovery may still need, each with its last frame.
    closed: VecDeque<(u64, FrameSequence)>,
    last_number: u64,
    is_file_wanted: bool,
    /// The bytes of the open frame's long entries that belong in a pack.
    long_bytes: usize,
}

impl<F: Clone> BulkFiles<F> {
    /// A new file will hold between `bytes_min` and `bytes_max` of frames. Zero disables bulk
    /// files.
    pub(super) fn new(bytes_min: u64, bytes_max: u64) -> BulkFiles<F> {
        BulkFiles {
            sizes: BulkSizes::new(bytes_min, bytes_max),
            can_allocate: bytes_min > 0,
            recycled: RecycledPacks::default(),
            ready: VecDeque::new(),
            closed: VecDeque::new(),
            last_number: 0,
            is_file_wanted: false,
            long_bytes: 0,
        }
    }

    /// Records that the open frame has a long entry of a packed partition.
    pub(crate) fn note_long_entry(&mut self, bytes: usize) {
        self.long_bytes += bytes;
    }

    /// Places the open frame, unless it belongs in the circular file.
    pub(super) fn place(&mut self, frame: FrameSequence, bytes: usize) -> Option<(F, Position)> {
        let long_bytes = std::mem::take(&mut self.long_bytes);
        if long_bytes < bytes / 4 * 3 || self.sizes.bytes_min == 0 {
            return None;
        }
        let is_large = long_bytes >= FRAME_BYTES_MIN;
        self.recycled.note_demand(bytes);
        self.sizes.note_frame(bytes);
        self.is_file_wanted |=
            self.ready.len() < 2 && ((is_large && self.can_allocate) || !self.recycled.is_empty());
        let current = self.ready.front_mut().filter(|it| {
            (is_large || it.is_recycled) && it.end.plus(bytes as u64) <= it.space.end
        })?;
        let position = current.end;
        current.frames.push((frame, position));
        current.end = position.plus(bytes as u64);
        Some((current.file.clone(), position))
    }

    /// Returns whether a file has enough frames to become a pack. The flush copies fewer.
    fn is_worth_a_pack(&self, file: &BulkFile<F>) -> bool {
        file.used_bytes() >= self.sizes.bytes_min / 4
    }

    /// Takes the current file's next frame below `durable_end`. A file that a flush would copy
    /// keeps its frames in memory.
    pub(super) fn take_evictable(&mut self, durable_end: FrameSequence) -> Option<BulkFrame<F>> {
        let (sequence, position) = self.next_evictable().filter(|(it, _)| *it < durable_end)?;
        let current = self.ready.front_mut()?;
        current.offered += 1;
        Some(BulkFrame { sequence, file: current.file.clone(), position })
    }

    fn next_evictable(&self) -> Option<(FrameSequence, Position)> {
        let current = self.ready.front().filter(|current| self.is_worth_a_pack(current))?;
        current.frames.get(current.offered).copied()
    }

    /// The size of the frames that will be offered for eviction when they are durable.
    pub(super) fn evictable_bytes(&self) -> usize {
        let range = self.next_evictable().zip(self.ready.front());
        let bytes = range.map_or(0, |((_, start), current)| current.end.0 - start.0);
        usize::try_from(bytes).expect("the frames are in memory")
    }

    /// Returns whether the current file should become a pack, before it is full.
    pub(crate) fn is_flush_due(&self) -> bool {
        let Some(current) = self.ready.front() else { return false };
        let Some((_, last)) = current.frames.last() else { return false };
        // The flush cuts off the unused space, so a recycled file would shrink with each use.
        let margin_bytes =
            if current.is_recycled { current.end.0 - last.0 } else { self.sizes.bytes_min / 2 };
        current.used_bytes() >= self.sizes.bytes_min / 2
            && current.end.plus(margin_bytes) >= current.space.end
    }

    /// Ends the current file, if it has a frame or keeps small frames from a recycled one. Returns
    /// it if it has enough to become a pack.
    pub(crate) fn close(&mut self) -> Option<BulkFile<F>> {
        let current = self.ready.front()?;
        if current.frames.is_empty() && (current.is_recycled || self.recycled.is_empty()) {
            return None;
        }
        self.sizes.note_closed(current.used_bytes());
        self.close_file(0).filter(|closed| self.is_worth_a_pack(closed))
    }

    /// Ends all files, and the next flush copies their entries. A file whose frames have left
    /// memory is not ended; returns whether there is one, which a flush should make a pack.
    pub(crate) fn close_all(&mut self) -> bool {
        let has_evicted = self.ready.front().is_some_and(|current| current.offered > 0);
        while self.close_file(usize::from(has_evicted)).is_some() {}
        has_evicted
    }

    /// Advances the time by a second. With light traffic, or if `is_space_short`, it ends the large
    /// files that are unused, and returns whether a flush should end the current one.
    pub(crate) fn tick(&mut self, is_space_short: bool) -> bool {
        if !(self.sizes.tick() || is_space_short) {
            return false;
        }
        while let Some(index) =
            self.ready.iter().position(|file| self.is_large(file) && file.frames.is_empty())
        {
            self.close_file(index);
        }
        self.ready.front().is_some_and(|current| self.is_large(current))
    }

    /// A recycled file of the smallest size may have grown a little.
    fn is_large(&self, file: &BulkFile<F>) -> bool {
        file.capacity_bytes() > self.sizes.bytes_min / 4 * 5
    }

    pub(crate) fn has_large_file(&self) -> bool {
        self.ready.iter().any(|file| self.is_large(file))
    }

    /// The allocated space that has no frames yet.
    pub(crate) fn unused_bytes(&self) -> u64 {
        self.ready.iter().map(|file| file.space.end.0 - file.end.0).sum()
    }

    fn close_file(&mut self, index: usize) -> Option<BulkFile<F>> {
        let file = self.ready.remove(index)?;
        let last = file.frames.last().map_or(FrameSequence(0), |(last, _)| *last);
        self.closed.push_back((file.number, last));
        Some(file)
    }

    /// Returns whether frames are likely to use a deleted pack's file, and it has a useful size.
    pub(crate) fn wants_recycled(&self, pack: &RecycledPack) -> bool {
        let space = self.space_in(pack);
        let bytes = space.end.0.saturating_sub(space.start.0);
        self.recycled.has_room_for(pack)
            && (self.sizes.bytes_min / 4..self.sizes.largest_bytes() / 4 * 5).contains(&bytes)
    }

    /// The positions for frames in the file of a deleted pack.
    fn space_in(&self, pack: &RecycledPack) -> Range<Position> {
        let data_bytes = pack.data.end.0 - pack.data.start.0;
        index_end_for(data_bytes.max(self.sizes.bytes_min))..pack.data.end
    }

    /// Returns whether a file should be created, or removed now that no frame below `tail` counts.
    pub(crate) fn has_work(&self, tail: FrameSequence) -> bool {
        self.is_file_wanted || self.has_released(tail)
    }

    pub(super) fn has_released(&self, tail: FrameSequence) -> bool {
        self.closed.front().is_some_and(|(_, last)| *last < tail)
    }

    /// Takes the number of a file whose frames are all below `tail`.
    pub(crate) fn take_released(&mut self, tail: FrameSequence) -> Option<u64> {
        self.closed.pop_front_if(|(_, last)| *last < tail).map(|(number, _)| number)
    }

    /// Takes the next file to prepare. A new one grows only up to `spare_bytes`. A recycled one is
    /// not extended: the frames that it has no room for are copied to its end by the flush, so it
    /// is large enough the next time.
    pub(crate) fn take_wanted(&mut self, spare_bytes: u64) -> Option<WantedFile> {
        if !std::mem::take(&mut self.is_file_wanted) || self.ready.len() >= 2 {
            return None;
        }
        let recycled = self.recycled.pop();
        let space = match &recycled {
            Some(pack) => self.space_in(pack),
            None if self.can_allocate => {
                let bytes = self.sizes.next_bytes(spare_bytes);
                let start = index_end_for(bytes);
                start..start.plus(bytes.next_multiple_of(BLOCK_BYTES as u64))
            }
            None => return None,
        };
        self.last_number += 1;
        Some(WantedFile { number: self.last_number, space, recycled })
    }

    /// Adds a file from [`take_wanted`](Self::take_wanted).
    pub(crate) fn add(&mut self, WantedFile { number, space, recycled }: WantedFile, file: F) {
        let end = space.start;
        let is_recycled = recycled.is_some();
        self.ready.push_back(BulkFile {
            file,
            number,
            space,
            is_recycled,
            frames: Vec::new(),
            offered: 0,
            end,
        });
    }

    /// The numbers of the files that take frames or will, each with the end of its space for them.
    pub(super) fn ready(&self) -> impl Iterator<Item = (u64, Position)> {
        self.ready.iter().map(|file| (file.number, file.space.end))
    }

    pub(crate) fn can_allocate(&self) -> bool {
        self.can_allocate
    }

    /// Wants only recycled files, because the file system cannot allocate new ones.
    pub(crate) fn stop_allocating(&mut self) {
        self.can_allocate = false;
    }
}

/// The end of the room for an index, in a file for `frame_bytes` of frames.
fn index_end_for(frame_bytes: u64) -> Position {
    let runs_max = usize::try_from(frame_bytes / BYTES_PER_RUN).expect("it fits in memory");
    Position(index_bytes_max(runs_max))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRAME: usize = 64 << 10;

    fn place(files: &mut BulkFiles<char>, frame: u64, long_bytes: usize) -> Option<char> {
        files.note_long_entry(long_bytes);
        files.place(FrameSequence(frame), FRAME).map(|(file, _)| file)
    }

    fn with_one_file() -> BulkFiles<char> {
        let mut files = BulkFiles::new(6 * FRAME as u64, 40 * FRAME as u64);
        assert_eq!(place(&mut files, 1, FRAME), None);
        let wanted = files.take_wanted(u64::MAX).unwrap();
        files.add(wanted, 'a');
        files
    }

    #[test]
    fn only_frames_of_mostly_long_entries_are_placed() {
        let mut files = with_one_file();

        assert_eq!(place(&mut files, 2, FRAME / 2), None);
        assert!(files.take_wanted(u64::MAX).is_none());
        assert_eq!(place(&mut files, 3, FRAME / 4 * 3), Some('a'));
        assert!(files.take_wanted(u64::MAX).is_some(), "the next file is prepared");
    }

    #[test]
    fn flush_is_due_before_the_file_is_full() {
        let mut files = with_one_file();

        let states: Vec<_> = (2..9)
            .map(|at| (place(&mut files, at, FRAME).is_some(), files.is_flush_due()))
            .collect();

        assert_eq!(
            states[1..],
            [(true, false), (true, true), (true, true), (true, true), (true, true), (false, true)]
        );
    }

    #[test]
    fn shortage_ends_a_large_file_at_once_only_if_it_is_unused() {
        for frames in [0, 1] {
            let mut files = with_one_file();
            (2..5).for_each(|frame| assert!(place(&mut files, frame, FRAME).is_some()));
            files.close();
            let wanted = files.take_wanted(u64::MAX).unwrap();
            files.add(wanted, 'b');
            (0..frames).for_each(|_| assert!(place(&mut files, 5, FRAME).is_some()));

            assert_eq!([files.tick(false), files.tick(true)], [false, frames > 0]);

            assert_eq!(files.ready().count(), frames);
        }
    }

    #[test]
    fn light_traffic_wants_no_large_recycled_file() {
        let mut files = with_one_file();
        let data = Position::ZERO..Position(20 * FRAME as u64);
        let large = RecycledPack { path: "b".into(), data };
        files.recycled.note_demand(40 * FRAME);
        assert!(files.wants_recycled(&large));

        for _ in 0..20 {
            files.tick(false);
        }

        assert!(!files.wants_recycled(&large));
    }

    #[test]
    fn frames_are_evicted_once_they_are_durable_and_worth_a_pack() {
        let mut files = with_one_file();
        let evict = |files: &mut BulkFiles<char>, durable_end| {
            files.take_evictable(FrameSequence(durable_end)).map(|frame| frame.sequence.0)
        };

        place(&mut files, 2, FRAME);
        assert_eq!(evict(&mut files, 3), None);
        place(&mut files, 3, FRAME);

        assert_eq!([evict(&mut files, 3), evict(&mut files, 3)], [Some(2), None]);
        assert_eq!(files.evictable_bytes(), FRAME);
        assert_eq!([evict(&mut files, 4), evict(&mut files, 4)], [Some(3), None]);
    }

    #[test]
    fn closed_file_stays_until_the_tail_has_passed_its_last_frame() {
        let mut files = with_one_file();
        place(&mut files, 5, FRAME);

        assert!(files.close().is_none(), "one frame is too little for a pack");

        assert_eq!(files.take_released(FrameSequence(5)), None);
        assert_eq!(files.take_released(FrameSequence(6)), Some(1));
    }

    #[test]
    fn small_frames_get_a_recycled_file_in_place_of_an_unused_new_one() {
        let mut files = with_one_file();
        let place_small = |files: &mut BulkFiles<char>| {
            files.note_long_entry(FRAME / 4);
            files.place(FrameSequence(2), FRAME / 4).map(|(file, _)| file)
        };
        for name in ["b", "c"] {
            let data = files.ready[0].space.clone();
            files.recycled.push(RecycledPack { path: name.into(), data });
        }

        assert_eq!(place_small(&mut files), None);
        let wanted = files.take_wanted(u64::MAX).unwrap();
        files.add(wanted, 'c');
        assert!(files.close().is_none());

        assert_eq!(place_small(&mut files), Some('c'));
        assert_eq!(files.take_released(FrameSequence(1)), Some(1));
    }
}
