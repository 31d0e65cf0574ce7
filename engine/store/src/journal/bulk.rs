//! Decides which frames go to a bulk file instead of the circular journal file. No I/O.
//!
//! A bulk file is filled once, and then becomes a pack in which the long entries stay where they
//! are. Source: `docs/STORAGE.md#shared-storage`.

use std::collections::VecDeque;
use std::ops::Range;

use palisade_engine_format::FrameSequence;
use palisade_engine_format::id::Position;
use palisade_engine_format::pack::index_bytes_max;

use super::entries::Entry;

/// An entry of this size reads well where it is, and needs no sorting.
pub(crate) const LONG_ENTRY_BYTES_MIN: usize = 4 << 10;

/// A frame with fewer bytes of long entries goes to the circular file. The device is not busy then,
/// and a write to zero-filled blocks takes half as long.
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
    frames: Vec<(FrameSequence, Position)>,
    end: Position,
}

impl<F> BulkFile<F> {
    /// The positions of the frames.
    pub(crate) fn used(&self) -> Range<Position> {
        self.space.start..self.end
    }

    fn used_quarters(&self) -> u64 {
        4 * (self.end.0 - self.space.start.0) / (self.space.end.0 - self.space.start.0)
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

/// The bulk files of one journal.
#[derive(Debug)]
pub(crate) struct BulkFiles<F> {
    /// The positions for frames in each file. `None` if the journal uses no bulk files.
    space: Option<Range<Position>>,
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
            space: (frame_bytes > 0).then(|| start..start.plus(frame_bytes)),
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
        if long_bytes < FRAME_BYTES_MIN.max(bytes / 4 * 3) {
            return None;
        }
        self.is_file_wanted = self.space.is_some() && self.ready.len() < 2;
        let has_room = |it: &&mut BulkFile<F>| it.end.plus(bytes as u64) <= it.space.end;
        let current = self.ready.front_mut().filter(has_room)?;
        let position = current.end;
        current.frames.push((frame, position));
        current.end = position.plus(bytes as u64);
        Some((current.file.clone(), position))
    }

    /// Returns whether the current file should become a pack, before it is full.
    pub(crate) fn is_flush_due(&self) -> bool {
        self.ready.front().is_some_and(|current| current.used_quarters() >= 2)
    }

    /// Ends the current file, if it has a frame. Returns it if it has enough to become a pack.
    pub(crate) fn close(&mut self) -> Option<BulkFile<F>> {
        let current = self.ready.pop_front_if(|current| !current.frames.is_empty())?;
        self.closed.extend(current.frames.last().map(|(last, _)| (current.number, *last)));
        (current.used_quarters() >= 1).then_some(current)
    }

    /// Returns whether a file should be created, or removed now that no frame below `tail` counts.
    pub(crate) fn has_work(&self, tail: FrameSequence) -> bool {
        self.is_file_wanted || self.closed.front().is_some_and(|(_, last)| *last < tail)
    }

    /// Takes the number of a file whose frames are all below `tail`.
    pub(crate) fn take_released(&mut self, tail: FrameSequence) -> Option<u64> {
        self.closed.pop_front_if(|(_, last)| *last < tail).map(|(number, _)| number)
    }

    /// Takes the number and the length of a file that should be created.
    pub(crate) fn take_wanted(&mut self) -> Option<(u64, u64)> {
        let is_wanted = std::mem::take(&mut self.is_file_wanted) && self.ready.len() < 2;
        let space = self.space.as_ref().filter(|_| is_wanted)?;
        self.last_number += 1;
        Some((self.last_number, space.end.0))
    }

    /// Adds a file from [`take_wanted`](Self::take_wanted).
    pub(crate) fn add(&mut self, number: u64, file: F) {
        let Some(space) = self.space.clone() else { return };
        let end = space.start;
        self.ready.push_back(BulkFile { file, number, space, frames: Vec::new(), end });
    }

    /// The numbers of the files that take frames or will, each with the end of its space for them.
    pub(super) fn ready(&self) -> impl Iterator<Item = (u64, Position)> {
        self.ready.iter().map(|file| (file.number, file.space.end))
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.space.is_some()
    }

    /// Wants no more files, because the file system cannot allocate them.
    pub(crate) fn disable(&mut self) {
        (self.space, self.is_file_wanted) = (None, false);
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
        let (number, _) = files.take_wanted().unwrap();
        files.add(number, 'a');
        files
    }

    #[test]
    fn only_frames_of_mostly_long_entries_are_placed() {
        let mut files = with_one_file();

        assert_eq!(place(&mut files, 2, FRAME / 2), None);
        assert_eq!(files.take_wanted(), None);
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
}
