//! The in-memory state of a shard's journal: its file, its live frames, and the owners that wait
//! for the next frame.

use std::cell::Cell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use super::frame::{FrameBuilder, FrameChunk};
use super::space::Space;
use crate::format::{
    FRAME_BYTES_MAX, FRAME_ENTRY_BYTES, FRAME_HEADER_BYTES, FrameHeader, FrameSequence,
};
use crate::id::{BLOCK_BYTES, JournalId, Position};
use crate::io::arena::SharedExtent;
use crate::io::disk::Disk;

/// A frame size that fits the largest group that is ever journaled.
pub(crate) const FRAME_BYTES_LARGE: usize = 40 << 10;

/// With this many bytes waiting, a frame is submitted even while others are in flight.
const FRAME_BYTES_TARGET: usize = 64 << 10;

/// The maximum number of frames in flight. One at a time gives the best batching, and more hide the
/// device's latency when there is enough to write.
const FRAMES_IN_FLIGHT_MAX: usize = 4;

/// Halves a frame size, but keeps it large enough for any journaled group.
pub(crate) fn shorter_frame(frame_bytes: usize) -> usize {
    (frame_bytes / 2).next_multiple_of(BLOCK_BYTES).max(FRAME_BYTES_LARGE)
}

/// The maximum number of released frame records that are kept for reuse.
const SPARE_MAX: usize = 1024;

/// The minimum size of a usable journal, which fits a few frames.
const JOURNAL_BYTES_MIN: u64 = 128 << 10;

/// The shared state of a frame. Each of its groups holds a reference until the group is durable in
/// its segment.
#[derive(Debug)]
pub(crate) struct LiveFrame {
    sequence: FrameSequence,
    submitted: Duration,
    is_durable: Cell<bool>,
}

impl LiveFrame {
    pub(crate) fn sequence(&self) -> FrameSequence {
        self.sequence
    }

    /// Whether this frame and all before it are durable.
    pub(crate) fn is_durable(&self) -> bool {
        self.is_durable.get()
    }
}

/// Keeps a frame from being overwritten.
pub(crate) type FrameHold = Rc<LiveFrame>;

/// The number of a submitted frame.
pub(crate) type FrameNumber = FrameSequence;

#[derive(Debug)]
struct Submitted<O> {
    hold: FrameHold,
    is_written: bool,
    /// The `tail` in this frame's header.
    tail: FrameSequence,
    memory_bytes: usize,
    owners: Vec<O>,
}

/// The state of the journal's file.
#[derive(Debug)]
enum JournalFile<F> {
    /// The file has not been needed yet, or its creation failed.
    NotCreated,
    Creating,
    Ready {
        file: F,
        space: Space,
    },
    /// The file takes no more frames until the next restart, for example because a partition cannot
    /// write its groups back.
    Frozen,
}

/// A finished frame with its position in the file, ready to be written.
pub(crate) struct SealedFrame<F, O> {
    pub(crate) file: F,
    pub(crate) bytes: SharedExtent,
    pub(crate) position: Position,
    pub(crate) number: FrameNumber,
    pub(crate) hold: FrameHold,
    pub(crate) chunks: Vec<FrameChunk<O>>,
}

/// The journal of one shard. `O` is the owner of a group and must be cheap to clone.
#[derive(Debug)]
pub(crate) struct Journal<D: Disk, O> {
    id: JournalId,
    file_bytes: u64,
    memory_bytes_max: usize,
    file: JournalFile<D::File>,
    waiting: VecDeque<O>,
    waiting_bytes: usize,
    frames: VecDeque<Submitted<O>>,
    /// Released frame records, kept for reuse so that the steady state does not allocate.
    spare: Vec<Submitted<O>>,
    next: FrameSequence,
    /// Frames below this sequence are durable.
    durable: FrameSequence,
    /// The highest `tail` in a durable frame header. Only frames below it may be overwritten, so
    /// that recovery never finds a torn frame where it expects a live one.
    durable_tail: FrameSequence,
    /// Frames below this sequence have released their space.
    released: FrameSequence,
    memory_bytes: usize,
    /// The bytes of journaled groups whose write-back to a segment has not started.
    journal_only_bytes: usize,
    /// The first frame whose owners may still need to start a write-back.
    write_back_from: FrameSequence,
    has_failed: bool,
}

impl<D: Disk, O: Clone> Journal<D, O> {
    /// Returns a journal whose file is created on first use. A size below 128 KiB disables the
    /// journal.
    pub(crate) fn new(id: JournalId, file_bytes: u64, memory_bytes_max: usize) -> Journal<D, O> {
        Journal {
            id,
            file_bytes: file_bytes.next_multiple_of(BLOCK_BYTES as u64),
            memory_bytes_max: memory_bytes_max.max(2 * FRAME_BYTES_LARGE),
            file: if file_bytes < JOURNAL_BYTES_MIN {
                JournalFile::Frozen
            } else {
                JournalFile::NotCreated
            },
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            frames: VecDeque::new(),
            spare: Vec::new(),
            next: FrameSequence(1),
            durable: FrameSequence(1),
            durable_tail: FrameSequence(1),
            released: FrameSequence(1),
            memory_bytes: 0,
            journal_only_bytes: 0,
            write_back_from: FrameSequence(1),
            has_failed: false,
        }
    }

    pub(crate) fn id(&self) -> JournalId {
        self.id
    }

    /// Returns the size with which the file is created.
    pub(crate) fn file_bytes(&self) -> u64 {
        self.file_bytes
    }

    /// Returns whether the journal accepts groups.
    pub(crate) fn is_ready(&self) -> bool {
        matches!(self.file, JournalFile::Ready { .. })
    }

    /// Returns whether the caller must create the file. If so, the file is marked as being created.
    pub(crate) fn begin_create(&mut self) -> bool {
        let is_due = matches!(self.file, JournalFile::NotCreated);
        if is_due {
            self.file = JournalFile::Creating;
        }
        is_due
    }

    /// Records the result of creating the file. After a failure (`None`), creation may be tried
    /// again.
    pub(crate) fn finish_create(&mut self, file: Option<D::File>) {
        self.file = match file {
            Some(file) => JournalFile::Ready { file, space: Space::new(self.file_bytes) },
            None => JournalFile::NotCreated,
        };
    }

    /// Stops writing to the file. The frames already written stay live.
    pub(crate) fn freeze(&mut self) {
        self.file = JournalFile::Frozen;
    }

    /// Returns the sequence number of the next frame.
    pub(crate) fn next_sequence(&self) -> FrameSequence {
        self.next
    }

    /// Stops using the file after a failed write. Frames in flight are no longer awaited.
    pub(crate) fn fail(&mut self) {
        self.has_failed = true;
        self.freeze();
    }

    /// Returns the time when the oldest frame in flight was submitted.
    pub(crate) fn oldest_submitted(&self) -> Option<Duration> {
        if self.has_failed {
            return None;
        }
        let in_flight = self.frames.get(self.frames.len() - self.frames_in_flight())?;
        Some(in_flight.hold.submitted)
    }

    pub(crate) fn frames_in_flight(&self) -> usize {
        self.frames.iter().rev().take_while(|frame| !frame.hold.is_durable()).count()
    }

    /// Returns the memory that live frames use.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// Returns the bytes that wait for a frame.
    pub(crate) fn waiting_bytes(&self) -> usize {
        self.waiting_bytes
    }

    /// Queues an owner that has `bytes` for the next frame.
    pub(crate) fn wait(&mut self, owner: O, bytes: usize) {
        self.waiting_bytes += bytes;
        self.waiting.push_back(owner);
    }

    /// Changes the size of an already queued owner from `before` to `bytes`.
    pub(crate) fn resize_waiting(&mut self, before: usize, bytes: usize) {
        self.waiting_bytes = self.waiting_bytes - before + bytes;
    }

    /// Returns the number of queued owners.
    pub(crate) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Dequeues the oldest owner. `bytes_of` must return the size that it is queued with.
    pub(crate) fn take_waiting(&mut self, bytes_of: impl Fn(&O) -> usize) -> Option<O> {
        let owner = self.waiting.pop_front()?;
        self.waiting_bytes -= bytes_of(&owner);
        Some(owner)
    }

    /// Returns an owner to the front of the queue, because the frame is full.
    pub(crate) fn put_back(&mut self, owner: O, bytes: usize) {
        self.waiting.push_front(owner);
        self.waiting_bytes += bytes;
    }

    /// Returns the buffer size for the next frame, or `None` if no frame should be submitted now.
    pub(crate) fn next_frame_bytes(&self) -> Option<usize> {
        let JournalFile::Ready { space, .. } = &self.file else { return None };
        let in_flight = self.frames_in_flight();
        let is_due = in_flight == 0
            || (in_flight < FRAMES_IN_FLIGHT_MAX && self.waiting_bytes >= FRAME_BYTES_TARGET);
        if self.waiting.is_empty() || !is_due {
            return None;
        }
        // Allocate no more than is needed. The freed rest of a larger buffer would sit between
        // long-lived frames and fragment the arena.
        let table_bytes = self.waiting.len() * FRAME_ENTRY_BYTES;
        let wanted = FRAME_HEADER_BYTES + self.waiting_bytes + table_bytes;
        let mut frame_bytes = wanted.next_multiple_of(BLOCK_BYTES).min(FRAME_BYTES_MAX);
        while !self.fits(space, frame_bytes) {
            if frame_bytes <= FRAME_BYTES_LARGE {
                return None;
            }
            frame_bytes = shorter_frame(frame_bytes);
        }
        Some(frame_bytes)
    }

    fn fits(&self, space: &Space, frame_bytes: usize) -> bool {
        self.memory_bytes + frame_bytes <= self.memory_bytes_max
            && space.find_space(frame_bytes).is_some()
    }

    /// Assigns a filled frame its position and sequence number.
    /// [`next_frame_bytes`](Self::next_frame_bytes) must have confirmed that there is space.
    pub(crate) fn seal<P>(
        &mut self,
        builder: FrameBuilder<(O, P)>,
        now: Duration,
    ) -> SealedFrame<D::File, (O, P)> {
        let tail = self.tail();
        let JournalFile::Ready { file, space } = &mut self.file else {
            panic!("cannot seal a frame without a journal file")
        };
        let bytes = builder.padded_bytes();
        let position = space.place(bytes).expect("space was checked for at least this size");
        let number = self.next;
        self.next = FrameSequence(number.0 + 1);
        let header = FrameHeader {
            entries: 0,
            journal: self.id,
            sequence: number,
            position,
            durable: self.durable,
            tail,
            table_at: 0,
        };
        let (extent, chunks) = builder.finish(header);
        let live = LiveFrame { sequence: number, submitted: now, is_durable: Cell::new(false) };
        let (hold, mut owners) = match self.spare.pop() {
            Some(mut spare) => {
                *Rc::get_mut(&mut spare.hold).expect("a spare frame has no other reference") = live;
                (spare.hold, spare.owners)
            }
            None => (Rc::new(live), Vec::new()),
        };
        owners.extend(chunks.iter().map(|chunk| chunk.owner.0.clone()));
        self.memory_bytes += bytes;
        self.journal_only_bytes += chunks.iter().map(|chunk| chunk.range.len()).sum::<usize>();
        self.frames.push_back(Submitted {
            hold: hold.clone(),
            is_written: false,
            tail,
            memory_bytes: bytes,
            owners,
        });
        let bytes = extent.freeze();
        SealedFrame { file: file.clone(), bytes, position, number, hold, chunks }
    }

    fn tail(&self) -> FrameSequence {
        self.frames.front().map_or(self.next, |frame| frame.hold.sequence).min(self.durable)
    }

    /// Records that a frame's write has completed. Appends to `owners`, in order, the owners in
    /// every frame that has become durable.
    pub(crate) fn complete(&mut self, number: FrameNumber, owners: &mut Vec<O>) {
        let first = self.frames.front().expect("a frame in flight is live").hold.sequence;
        let index = usize::try_from(number.0 - first.0).expect("few frames are live");
        self.frames[index].is_written = true;
        let durable = usize::try_from(self.durable.0.saturating_sub(first.0)).unwrap_or(0);
        for frame in self.frames.range(durable..) {
            if !frame.is_written {
                break;
            }
            frame.hold.is_durable.set(true);
            self.durable = FrameSequence(frame.hold.sequence.0 + 1);
            self.durable_tail = self.durable_tail.max(frame.tail);
            owners.extend(frame.owners.iter().cloned());
        }
        self.release();
    }

    /// Releases the oldest frames that are no longer referenced.
    pub(crate) fn reclaim(&mut self) {
        while let Some(frame) = self.frames.front() {
            if Rc::strong_count(&frame.hold) > 1 || !frame.hold.is_durable() {
                break;
            }
            self.memory_bytes -= frame.memory_bytes;
            let gone = self.frames.pop_front().expect("the front was just seen");
            self.keep_spare(gone);
        }
        self.release();
    }

    fn keep_spare(&mut self, mut frame: Submitted<O>) {
        if self.spare.len() < SPARE_MAX {
            frame.owners.clear();
            self.spare.push(frame);
        }
    }

    fn release(&mut self) {
        let JournalFile::Ready { space, .. } = &mut self.file else { return };
        // With no live frame, all space can be released: a torn frame cannot be mistaken for a live
        // one, and no later header would publish the new tail.
        let end = if self.frames.is_empty() { self.next } else { self.durable_tail };
        while self.released < end {
            space.release_oldest();
            self.released = FrameSequence(self.released.0 + 1);
        }
    }

    /// Records that `bytes` of groups are being written back to their segments, or were discarded.
    pub(crate) fn note_written_back(&mut self, bytes: usize) {
        self.journal_only_bytes -= bytes;
    }

    /// Returns whether the oldest groups should be written back now, to free journal space or
    /// memory.
    pub(crate) fn needs_write_back(&self) -> bool {
        let is_occupied = match &self.file {
            JournalFile::Ready { space, .. } => {
                let is_blocked = !self.waiting.is_empty() && !self.fits(space, FRAME_BYTES_LARGE);
                is_blocked || space.occupied_bytes() > self.file_bytes / 2
            }
            _ => false,
        };
        self.journal_only_bytes > 0
            && (is_occupied
                || self.journal_only_bytes > self.memory_bytes_max / 2
                || self.memory_bytes > self.memory_bytes_max / 4 * 3)
    }

    /// Returns an owner from the oldest durable frame whose groups may not have been written back
    /// yet.
    pub(crate) fn next_write_back(&mut self) -> Option<(O, FrameSequence)> {
        let first = self.frames.front()?.hold.sequence;
        self.write_back_from = self.write_back_from.max(first);
        loop {
            let index = usize::try_from(self.write_back_from.0 - first.0).ok()?;
            let frame = self.frames.get_mut(index).filter(|frame| frame.hold.is_durable())?;
            if let Some(owner) = frame.owners.pop() {
                return Some((owner, self.write_back_from));
            }
            self.write_back_from = FrameSequence(self.write_back_from.0 + 1);
        }
    }

    /// Requeues an owner that could not start its write-back.
    pub(crate) fn defer_write_back(&mut self, owner: O, sequence: FrameSequence) {
        let found = self.frames.iter_mut().find(|frame| frame.hold.sequence == sequence);
        if let Some(frame) = found {
            frame.owners.push(owner);
        }
    }
}
