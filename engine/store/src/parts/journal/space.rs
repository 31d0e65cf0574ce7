//! Allocates space for frames in the circular journal file. It works on positions only and does no
//! I/O.

use std::collections::VecDeque;
use std::ops::Range;

use palisade_engine_format::FIRST_FRAME_POSITION;
use palisade_engine_format::id::Position;

/// How far the frames have gone round the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Lap {
    count: u64,
    position: u64,
}

impl Lap {
    /// The point at which every frame before this one has been overwritten.
    pub(crate) fn next(self) -> Lap {
        Lap { count: self.count + 1, ..self }
    }
}

/// The space between the header and the end of a journal file.
#[derive(Debug)]
pub(super) struct Space {
    end: u64,
    head: u64,
    /// The highest end of any frame.
    used_end: u64,
    /// The laps that reached `used_end`. A shorter one leaves old frames behind it.
    laps: u64,
    /// The live frames, oldest first.
    live: VecDeque<Range<u64>>,
}

impl Space {
    pub(super) fn new(file_bytes: u64) -> Space {
        Space {
            end: file_bytes,
            head: FIRST_FRAME_POSITION.0,
            used_end: 0,
            laps: 0,
            live: VecDeque::new(),
        }
    }

    /// The size of the part of the file that takes frames.
    pub(super) fn bytes(&self) -> u64 {
        self.end
    }

    pub(super) fn extend_to(&mut self, end: Position) {
        self.end = self.end.max(end.0);
    }

    /// Returns the position for a frame of `bytes`, or `None` if it would overlap a live frame.
    pub(super) fn find_space(&self, bytes: usize) -> Option<Position> {
        self.find_between(self.head, self.live.front().map(|frame| frame.start), bytes)
    }

    /// Returns whether a frame of `bytes` fits, and one of `spare_bytes` after it.
    pub(super) fn fits_with_spare(&self, bytes: usize, spare_bytes: usize) -> bool {
        self.find_space(bytes).is_some_and(|position| {
            let tail = self.live.front().map_or(position.0, |frame| frame.start);
            self.find_between(position.0 + bytes as u64, Some(tail), spare_bytes).is_some()
        })
    }

    /// Returns whether a frame of `bytes` fits, and one of `spare_bytes` once it alone is live.
    pub(super) fn fits_before_release(&self, bytes: usize, spare_bytes: usize) -> bool {
        self.find_space(bytes).is_some_and(|Position(start)| {
            self.find_between(start + bytes as u64, Some(start), spare_bytes).is_some()
        })
    }

    fn find_between(&self, head: u64, tail: Option<u64>, bytes: usize) -> Option<Position> {
        let bytes = bytes as u64;
        let first = FIRST_FRAME_POSITION.0;
        let is_wrapped = tail.is_some_and(|tail| head <= tail);
        let ahead_end = if is_wrapped { tail.unwrap_or(self.end) } else { self.end };
        if head + bytes <= ahead_end {
            return Some(Position(head));
        }
        let behind_end = tail.unwrap_or(self.end);
        (!is_wrapped && first + bytes <= behind_end).then_some(Position(first))
    }

    /// Allocates the range that [`find_space`](Self::find_space) finds.
    pub(super) fn place(&mut self, bytes: usize) -> Option<Position> {
        let position = self.find_space(bytes)?;
        self.laps += u64::from(position.0 < self.head && self.head == self.used_end);
        self.head = position.0 + bytes as u64;
        self.used_end = self.used_end.max(self.head);
        self.live.push_back(position.0..self.head);
        Some(position)
    }

    pub(super) fn lap(&self) -> Lap {
        Lap { count: self.laps, position: self.head }
    }

    /// Frees the oldest frame's space.
    pub(super) fn release_oldest(&mut self) {
        self.live.pop_front();
    }

    /// Returns the bytes from the oldest live frame to the head, including any space skipped at the
    /// end of the file.
    pub(super) fn occupied_bytes(&self) -> u64 {
        match self.live.front() {
            None => 0,
            Some(tail) if self.head > tail.start => self.head - tail.start,
            Some(tail) => self.end - tail.start + self.head - FIRST_FRAME_POSITION.0,
        }
    }
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::id::BLOCK_BYTES;
    use proptest::prelude::{any, prop, proptest};

    use super::*;

    const BLOCK: u64 = BLOCK_BYTES as u64;

    #[test]
    fn frames_follow_each_other_and_wrap_to_the_first_block() {
        let mut space = Space::new(5 * BLOCK);
        assert_eq!(space.place(2 * BLOCK_BYTES), Some(Position(BLOCK)));
        assert_eq!(space.place(BLOCK_BYTES), Some(Position(3 * BLOCK)));
        assert_eq!(space.place(2 * BLOCK_BYTES), None);
        space.release_oldest();
        assert_eq!(space.place(2 * BLOCK_BYTES), Some(Position(BLOCK)));
        assert_eq!(space.occupied_bytes(), 4 * BLOCK);
        assert_eq!(space.place(BLOCK_BYTES), None);
        space.release_oldest();
        space.release_oldest();
        assert_eq!(space.occupied_bytes(), 0);
    }

    #[test]
    fn spare_space_counts_the_live_frames_only_until_their_release() {
        let mut space = Space::new(7 * BLOCK);
        space.place(3 * BLOCK_BYTES);

        assert!(space.fits_with_spare(BLOCK_BYTES, 2 * BLOCK_BYTES));
        assert!(!space.fits_with_spare(2 * BLOCK_BYTES, 2 * BLOCK_BYTES));
        assert!(space.fits_before_release(3 * BLOCK_BYTES, 3 * BLOCK_BYTES));
        assert!(!space.fits_before_release(3 * BLOCK_BYTES, 4 * BLOCK_BYTES));
    }

    #[test]
    fn frame_longer_than_the_file_never_fits() {
        assert_eq!(Space::new(3 * BLOCK).find_space(3 * BLOCK_BYTES), None);
        assert!(Space::new(3 * BLOCK).find_space(2 * BLOCK_BYTES).is_some());
    }

    proptest! {
        #[test]
        fn live_frames_never_overlap(
            blocks in 2u64..20,
            steps in prop::collection::vec((any::<bool>(), 1usize..6), 1..200),
        ) {
            let mut space = Space::new(blocks * BLOCK);
            for (is_release, frame_blocks) in steps {
                if is_release {
                    space.release_oldest();
                } else if let Some(position) = space.place(frame_blocks * BLOCK_BYTES) {
                    assert!(position >= FIRST_FRAME_POSITION);
                }
                let frames: Vec<_> = space.live.iter().cloned().collect();
                for (place, frame) in frames.iter().enumerate() {
                    assert!(frame.end <= blocks * BLOCK);
                    for other in &frames[place + 1..] {
                        assert!(frame.end <= other.start || other.end <= frame.start);
                    }
                }
                let needed: u64 = frames.iter().map(|frame| frame.end - frame.start).sum();
                assert!(space.occupied_bytes() >= needed);
                assert!(space.occupied_bytes() <= (blocks - 1) * BLOCK);
            }
        }
    }
}
