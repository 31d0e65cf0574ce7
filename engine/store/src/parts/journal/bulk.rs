//! Decides which frames go to a bulk file instead of the circular journal file. No I/O.
//!
//! A bulk file is filled once, and then becomes a pack in which the long entries stay where they
//! are. Source: `docs/STORAGE.md#shared-storage`.
//!
//! A flush gives the file a second name. A rename would not do, because recovery needs the frames
//! until the table names the pack, and while a hot partition has entries in them. Without hard
//! links, the flush copies everything.

use std::collections::VecDeque;
use std::ops::Range;

use palisade_engine_format::FrameSequence;
use palisade_engine_format::id::Position;
use palisade_engine_format::pack::index_bytes_max;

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

/// One bulk file, and the frames in it.
#[derive(Debug)]
pub(crate) struct BulkFile<F> {
    pub(crate) file: F,
    number: u64,
    /// The positions that are allocated for frames.
    space: Range<Position>,
    is_recycled: bool,
    frames: Vec<(FrameSequence, Position)>,
    end: Position,
}

impl<F> BulkFile<F> {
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
        Some(self.frames[index].1.plus(u64::from(entry.range.start)))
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
    /// The positions for frames in a new file. Empty if the journal uses no bulk files.
    space: Range<Position>,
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
    /// Each file will hold up to `frame_bytes` of frames. Zero disables bulk files.
    pub(super) fn new(frame_bytes: u64) -> BulkFiles<F> {
        let runs_max = usize::try_from(frame_bytes / BYTES_PER_RUN).expect("it fits in memory");
        let start = Position(index_bytes_max(runs_max));
        BulkFiles {
            space: start..start.plus(frame_bytes),
            can_allocate: frame_bytes > 0,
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
        if long_bytes < bytes / 4 * 3 || self.space.is_empty() {
            return None;
        }
        let is_large = long_bytes >= FRAME_BYTES_MIN;
        self.recycled.note_demand(bytes);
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

    /// How many quarters of a new file's space lie before `end`.
    fn quarters_before(&self, end: Position) -> u64 {
        4 * end.0.saturating_sub(self.space.start.0) / (self.space.end.0 - self.space.start.0)
    }

    /// Returns whether the current file should become a pack, before it is full.
    pub(crate) fn is_flush_due(&self) -> bool {
        self.ready.front().is_some_and(|current| self.quarters_before(current.end) >= 2)
    }

    /// Ends the current file, if it has a frame or keeps small frames from a recycled one. Returns
    /// it if it has enough to become a pack.
    pub(crate) fn close(&mut self) -> Option<BulkFile<F>> {
        let current = self.ready.front()?;
        if current.frames.is_empty() && (current.is_recycled || self.recycled.is_empty()) {
            return None;
        }
        self.close_current().filter(|closed| self.quarters_before(closed.end) >= 1)
    }

    /// Ends all files. The next flush copies their entries.
    pub(crate) fn close_all(&mut self) {
        while self.close_current().is_some() {}
    }

    fn close_current(&mut self) -> Option<BulkFile<F>> {
        let current = self.ready.pop_front()?;
        let last = current.frames.last().map_or(FrameSequence(0), |(last, _)| *last);
        self.closed.push_back((current.number, last));
        Some(current)
    }

    /// Returns whether frames are likely to use a deleted pack's file, and it has a useful size.
    pub(crate) fn wants_recycled(&self, pack: &RecycledPack) -> bool {
        self.recycled.has_room_for(pack) && (1..=4).contains(&self.quarters_before(pack.data.end))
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

    /// Takes the next file to prepare. A recycled one is not extended: the frames that it has no
    /// room for are copied to its end by the flush, so it is large enough the next time.
    pub(crate) fn take_wanted(&mut self) -> Option<WantedFile> {
        if !std::mem::take(&mut self.is_file_wanted) || self.ready.len() >= 2 {
            return None;
        }
        let recycled = self.recycled.pop();
        let end = recycled
            .as_ref()
            .map(|it| it.data.end)
            .or(self.can_allocate.then_some(self.space.end))?;
        self.last_number += 1;
        Some(WantedFile { number: self.last_number, space: self.space.start..end, recycled })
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

#[cfg(test)]
mod tests {
    use super::*;

    const FRAME: usize = 64 << 10;

    fn place(files: &mut BulkFiles<char>, frame: u64, long_bytes: usize) -> Option<char> {
        files.note_long_entry(long_bytes);
        files.place(FrameSequence(frame), FRAME).map(|(file, _)| file)
    }

    fn with_one_file() -> BulkFiles<char> {
        let mut files = BulkFiles::new(6 * FRAME as u64);
        assert_eq!(place(&mut files, 1, FRAME), None);
        let wanted = files.take_wanted().unwrap();
        files.add(wanted, 'a');
        files
    }

    #[test]
    fn only_frames_of_mostly_long_entries_are_placed() {
        let mut files = with_one_file();

        assert_eq!(place(&mut files, 2, FRAME / 2), None);
        assert!(files.take_wanted().is_none());
        assert_eq!(place(&mut files, 3, FRAME / 4 * 3), Some('a'));
        assert!(files.take_wanted().is_some(), "the next file is prepared");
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
            files.recycled.push(RecycledPack { path: name.into(), data: files.space.clone() });
        }

        assert_eq!(place_small(&mut files), None);
        let wanted = files.take_wanted().unwrap();
        files.add(wanted, 'c');
        assert!(files.close().is_none());

        assert_eq!(place_small(&mut files), Some('c'));
        assert_eq!(files.take_released(FrameSequence(1)), Some(1));
    }
}
