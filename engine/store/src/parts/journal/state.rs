//! The in-memory state of a shard's journal: its file, its live frames, and the owners that wait
//! for the next frame. It decides how large a frame is, and when write-back is needed.

use std::collections::VecDeque;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use palisade_engine_format::id::{
    BLOCK_BYTES, Epoch, JournalId, Offset, PartitionId, PartitionIndex, Position, StreamId,
};
use palisade_engine_format::{
    BATCH_BYTES_MAX, FRAME_BYTES_MAX, FRAME_ENTRY_BYTES, FrameHeader, FrameSequence,
    GROUP_HEADER_BYTES, JournalMark,
};
use palisade_engine_io::AnyFile;
use palisade_engine_io::arena::{Extent, SharedExtent};

use super::bulk::{BulkFiles, BulkFrame};
use super::bulk_file::bulk_path;
use super::entries::{EntryId, EntrySpan};
use super::file::journal_path;
use super::live_frames::LiveFrames;
use super::space::{Lap, Space};

/// The largest group that every shared frame can take: in a small journal, and in one that has this
/// much space and memory. A larger group may become a frame of its own.
const SHARED_BYTES_MAX_SMALL: usize = 32 << 10;
const SHARED_BYTES_MAX: usize = 72 << 10;
const LARGE_JOURNAL_BYTES_MIN: u64 = 1 << 20;

/// The fractions (1/n) of the file and of the memory that one group may take. With the default
/// sizes, they admit the largest batch.
const GROUP_FILE_SHARE: u64 = 15;
const GROUP_MEMORY_SHARE: usize = 3;

/// The fraction (1/n) of the file that a log uses while it is alone. The rest would only cost
/// zeros.
const LONE_LOG_FILE_SHARE: u64 = 4;

/// The most bytes of frames in one bulk file: in journals, and absolutely.
const BULK_JOURNALS_MAX: u64 = 4;
const BULK_BYTES_MAX: u64 = 512 << 20;

/// With this many bytes pending, a frame is submitted even while others are in flight.
const FRAME_BYTES_TARGET: usize = 64 << 10;

/// The maximum number of frames in flight. One at a time gives the best batching, and more hide the
/// device's latency when there is enough to write.
const FRAMES_IN_FLIGHT_MAX: usize = 4;

/// The same for frames of twice the target size, as long as they take a quarter of the memory, or
/// half of it if they leave memory when they are durable.
const LARGE_FRAMES_IN_FLIGHT_MAX: usize = 16;

/// The minimum size of a usable journal, which fits a few frames.
const JOURNAL_BYTES_MIN: u64 = 128 << 10;

/// The state of the journal's file.
#[derive(Debug)]
enum JournalFile<F> {
    /// The file has not been needed yet, or its creation may be tried again.
    NotCreated,
    Creating,
    /// The creation has failed recently.
    Unavailable,
    Ready {
        file: F,
        space: Space,
        /// The open frame is the last one, and takes no more entries.
        is_freezing: bool,
    },
    /// The file takes no more frames until the next restart, for example because a partition cannot
    /// write its entries back.
    Frozen,
    /// A write has failed. The frames in flight are no longer awaited.
    Failed,
}

/// A sealed frame with its position in the file, ready to be written.
pub(crate) struct FrameWrite<F> {
    pub(crate) file: F,
    pub(crate) bytes: SharedExtent,
    pub(crate) position: Position,
    pub(crate) sequence: FrameSequence,
}

/// The journal of one shard. `O` is the owner of an entry.
#[derive(Debug)]
pub(crate) struct Journal<O> {
    id: JournalId,
    file_bytes: u64,
    memory_bytes_max: usize,
    group_bytes_max: usize,
    shared_bytes_max: usize,
    file: JournalFile<AnyFile>,
    /// Whether the file has ever been durable.
    was_created: bool,
    /// The part of the file that is only allocated, and takes no frames.
    unfilled: Option<Range<Position>>,
    pub(crate) bulk: BulkFiles<AnyFile>,
    pub(crate) frames: LiveFrames<O>,
    /// The owners whose write buffers go into the next frame.
    waiting: VecDeque<O>,
    waiting_bytes: usize,
    /// The frames that have space in the circular file, oldest first.
    placed: VecDeque<FrameSequence>,
    last_frame_bytes: usize,
    /// The frames before this one are written back without waiting for the journal to fill.
    unwanted_end: FrameSequence,
}

impl<O> Journal<O> {
    /// Returns a journal whose file is created on first use. A size below 128 KiB disables the
    /// journal.
    pub(crate) fn new(id: JournalId, file_bytes: u64, memory_bytes_max: usize) -> Journal<O> {
        let is_large = file_bytes.min(memory_bytes_max as u64) >= LARGE_JOURNAL_BYTES_MIN;
        let shared_bytes_max = if is_large { SHARED_BYTES_MAX } else { SHARED_BYTES_MAX_SMALL };
        let share_bytes = usize::try_from(file_bytes / GROUP_FILE_SHARE).unwrap_or(usize::MAX);
        let share_bytes = share_bytes.min(memory_bytes_max / GROUP_MEMORY_SHARE);
        let bulk_bytes_max = file_bytes.saturating_mul(BULK_JOURNALS_MAX).min(BULK_BYTES_MAX);
        // A file's first frames stay in memory, and their size follows that of the smallest file.
        let bulk_bytes_min = (memory_bytes_max as u64).min(file_bytes / 3 * 4).min(bulk_bytes_max);
        Journal {
            id,
            file_bytes: file_bytes.next_multiple_of(BLOCK_BYTES as u64),
            memory_bytes_max: memory_bytes_max.max(2 * frame_for(SHARED_BYTES_MAX_SMALL)),
            group_bytes_max: if is_large {
                share_bytes.clamp(shared_bytes_max, GROUP_HEADER_BYTES + BATCH_BYTES_MAX)
            } else {
                shared_bytes_max
            },
            shared_bytes_max,
            bulk: if is_large {
                BulkFiles::new(bulk_bytes_min, bulk_bytes_max)
            } else {
                BulkFiles::new(0, 0)
            },
            file: if file_bytes < JOURNAL_BYTES_MIN {
                JournalFile::Frozen
            } else {
                JournalFile::NotCreated
            },
            was_created: false,
            unfilled: None,
            frames: LiveFrames::new(),
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            placed: VecDeque::new(),
            unwanted_end: FrameSequence(0),
            last_frame_bytes: 0,
        }
    }

    pub(crate) fn id(&self) -> JournalId {
        self.id
    }

    /// The largest group whose batches the journal takes.
    pub(crate) fn group_bytes_max(&self) -> usize {
        self.group_bytes_max
    }

    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.file, JournalFile::Failed)
    }

    /// Returns whether the journal accepts entries.
    pub(crate) fn is_ready(&self) -> bool {
        matches!(self.file, JournalFile::Ready { is_freezing: false, .. })
    }

    /// Returns whether the caller must create the file. If so, the file is marked as being created.
    pub(crate) fn begin_create(&mut self) -> bool {
        let is_due = matches!(self.file, JournalFile::NotCreated);
        if is_due {
            self.file = JournalFile::Creating;
        }
        is_due
    }

    /// Changes the size of the file that is about to be created.
    pub(crate) fn resize(&mut self, file_bytes: u64) {
        assert!(self.frames.next_sequence() == FrameSequence(1), "the journal has had no frame");
        let mut resized = Journal::new(self.id, file_bytes, self.memory_bytes_max);
        resized.bulk.recycled = std::mem::take(&mut self.bulk.recycled);
        *self = Journal { file: JournalFile::Creating, was_created: self.was_created, ..resized };
    }

    /// The bytes to zero-fill for a log that is alone. They fit the largest group and the spare
    /// space after it.
    pub(crate) fn bytes_for_lone_log(&self) -> u64 {
        let least_bytes = 3 * frame_for(self.group_bytes_max) + BLOCK_BYTES;
        let bytes = (self.file_bytes / LONE_LOG_FILE_SHARE).max(least_bytes as u64);
        bytes.next_multiple_of(BLOCK_BYTES as u64).min(self.file_bytes)
    }

    /// Records the result of creating the file: the file and the end of its zeros. A failure is
    /// `None`.
    pub(crate) fn finish_create(&mut self, created: Option<(AnyFile, Position)>) {
        self.file = match created {
            Some((file, end)) => {
                self.unfilled = Some(end..Position(self.file_bytes)).filter(|it| !it.is_empty());
                JournalFile::Ready { file, space: Space::new(end.0), is_freezing: false }
            }
            None => JournalFile::Unavailable,
        };
    }

    /// Takes the part of the file that has no zeros yet, and that the caller must then fill.
    pub(crate) fn take_unfilled(&mut self) -> Option<(AnyFile, Range<Position>)> {
        let JournalFile::Ready { file, .. } = &self.file else { return None };
        self.unfilled.take().map(|unfilled| (file.clone(), unfilled))
    }

    /// Lets frames use the file up to `end`, which is durably zero-filled.
    pub(crate) fn extend_to(&mut self, end: Position) {
        if let JournalFile::Ready { space, .. } = &mut self.file {
            space.extend_to(end);
        }
    }

    /// The files that new frames may go to, each with its length.
    pub(crate) fn files(&self, data_directory: &Path) -> Vec<(PathBuf, u64)> {
        if !self.is_ready() {
            return Vec::new();
        }
        let path = journal_path(data_directory, self.id);
        let bulk = self.bulk.ready().map(|(number, end)| (bulk_path(&path, number), end.0));
        bulk.chain([(path.clone(), self.file_bytes)]).collect()
    }

    /// Makes the marks from now on say that the file exists.
    pub(crate) fn note_created(&mut self) {
        self.was_created = true;
    }

    /// The mark of a partition whose oldest entry, if it has one, is in frame `first`.
    pub(crate) fn mark(&self, first: Option<FrameSequence>) -> JournalMark {
        let from = match first.unwrap_or(self.frames.next_sequence()) {
            FrameSequence(1) if self.was_created => FrameSequence(0),
            from => from,
        };
        JournalMark { journal: self.id, from }
    }

    /// Lets a failed creation be tried again.
    pub(crate) fn allow_create(&mut self) {
        if matches!(self.file, JournalFile::Unavailable) {
            self.file = JournalFile::NotCreated;
        }
    }

    pub(crate) fn is_being_created(&self) -> bool {
        matches!(self.file, JournalFile::Creating)
    }

    /// Stops accepting entries. The open frame is still written, and all frames stay live.
    pub(crate) fn freeze(&mut self) {
        match &mut self.file {
            JournalFile::Ready { is_freezing, .. } if self.frames.open_entries() > 0 => {
                *is_freezing = true;
            }
            JournalFile::Failed => {}
            _ => self.file = JournalFile::Frozen,
        }
    }

    /// Stops using the file after a failed write, and discards the open frame.
    pub(crate) fn fail(&mut self) {
        self.file = JournalFile::Failed;
        self.frames.open.clear();
    }

    /// Returns the time when the oldest frame in flight was submitted.
    pub(crate) fn oldest_submitted(&self) -> Option<Duration> {
        self.frames.oldest_submitted().filter(|_| !self.has_failed())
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

    pub(crate) fn first_waiting(&self) -> Option<&O> {
        self.waiting.front()
    }

    /// Returns whether a buffered group becomes a frame of its own.
    pub(crate) fn is_large(&self, group_bytes: usize) -> bool {
        group_bytes > self.shared_bytes_max
    }

    /// Dequeues the oldest owner. `bytes_of` must return the size that it is queued with.
    pub(crate) fn take_waiting(&mut self, bytes_of: impl Fn(&O) -> usize) -> Option<O> {
        let owner = self.waiting.pop_front()?;
        self.waiting_bytes -= bytes_of(&owner);
        Some(owner)
    }

    /// Moves owners to the back of the queue until `find` returns a value for the first one.
    pub(crate) fn rotate_waiting<T>(&mut self, find: impl Fn(&O) -> Option<T>) -> Option<T> {
        let (at, found) =
            self.waiting.iter().enumerate().find_map(|it| Some((it.0, find(it.1)?)))?;
        self.waiting.rotate_left(at);
        Some(found)
    }

    /// Returns an owner to the front of the queue, because the frame is full.
    pub(crate) fn put_back(&mut self, owner: O, bytes: usize) {
        self.waiting.push_front(owner);
        self.waiting_bytes += bytes;
    }

    /// The entries of the open frame, plus one for each queued owner.
    pub(crate) fn pending(&self) -> usize {
        self.frames.open_entries() + self.waiting.len()
    }

    /// The size of a frame with all pending entries.
    pub(crate) fn pending_bytes(&self) -> usize {
        self.frames.open.used_bytes() + self.waiting_bytes + self.waiting.len() * FRAME_ENTRY_BYTES
    }

    pub(crate) fn has_full_frame(&self) -> bool {
        self.pending_bytes() >= FRAME_BYTES_MAX
    }

    /// Returns whether the next frame should be submitted now.
    pub(crate) fn is_frame_due(&self) -> bool {
        let in_flight = self.frames.in_flight();
        let bytes_min = match in_flight {
            0 => 0,
            1..FRAMES_IN_FLIGHT_MAX => FRAME_BYTES_TARGET,
            FRAMES_IN_FLIGHT_MAX..LARGE_FRAMES_IN_FLIGHT_MAX
                if in_flight * self.last_frame_bytes < self.in_flight_bytes_max() =>
            {
                2 * FRAME_BYTES_TARGET
            }
            _ => return false,
        };
        self.pending() > 0 && self.pending_bytes() >= bytes_min
    }

    fn in_flight_bytes_max(&self) -> usize {
        let share = if self.bulk.evictable_bytes() > 0 { 2 } else { 4 };
        self.memory_bytes_max / share
    }

    /// Returns whether all pending entries and one more batch can be written without freeing any
    /// space first, which a full disk would prevent.
    #[inline]
    pub(crate) fn has_space_for(&self, batch_bytes: usize) -> bool {
        if self.waiting.is_empty() && self.frames.has_room(batch_bytes) {
            return true;
        }
        // Each frame is padded to a block.
        let pending_bytes = if self.pending() == 0 { 0 } else { self.pending_bytes() / 8 * 9 };
        self.fits((pending_bytes + frame_for(batch_bytes)).next_multiple_of(BLOCK_BYTES))
    }

    /// Returns whether the journal takes entries, but has no space for a batch of this size.
    pub(crate) fn is_full_for(&self, batch_bytes: usize) -> bool {
        self.is_ready() && !self.has_space_for(batch_bytes)
    }

    /// Returns the buffer size that lets the open frame take one more batch, or `None` if there is
    /// no space for it. Enough space stays free for a queued owner, which would otherwise starve.
    pub(crate) fn size_for_batch(&self, batch_bytes: usize) -> Option<usize> {
        let open = &self.frames.open;
        let needed = open.used_bytes() + batch_bytes + FRAME_ENTRY_BYTES;
        // A close guess matters: the freed rest of a larger buffer would sit between long-lived
        // frames and fragment the arena.
        let usual = self.last_frame_bytes.max(2 * open.capacity_bytes());
        let kept_free = if self.waiting.is_empty() { 0 } else { frame_for(self.shared_bytes_max) };
        let bytes = usual.max(needed).min(FRAME_BYTES_MAX - kept_free);
        let bytes = bytes.next_multiple_of(BLOCK_BYTES);
        let fits = self.fits(bytes) && (kept_free == 0 || self.fits(bytes + kept_free));
        (bytes >= needed && fits).then_some(bytes)
    }

    /// Yields the buffer sizes for the pending entries that there is space for, largest first. Each
    /// is enough for at least the first queued owner.
    pub(crate) fn sizes_for_pending(&self) -> impl Iterator<Item = usize> {
        let whole = |bytes: usize| bytes.next_multiple_of(BLOCK_BYTES);
        let wanted = whole(self.pending_bytes()).min(FRAME_BYTES_MAX);
        let least = self.frames.open.capacity_bytes() + frame_for(self.shared_bytes_max);
        let halve = move |bytes: &usize| (*bytes > least).then(|| whole(bytes / 2).max(least));
        std::iter::successors(Some(wanted), halve).filter(|bytes| self.fits(*bytes))
    }

    /// Returns whether the open frame has room for all queued owners.
    pub(crate) fn has_room_for_pending(&self) -> bool {
        self.pending_bytes().min(FRAME_BYTES_MAX) <= self.frames.open.capacity_bytes()
    }

    /// Returns whether the file and the memory have space for one more frame.
    pub(crate) fn fits(&self, frame_bytes: usize) -> bool {
        let JournalFile::Ready { space, .. } = &self.file else { return false };
        // Space is free only once a durable header has released it, so there must always be room
        // for the frame with that header. Without live frames, this frame is the one.
        let spare_bytes = frame_for(self.group_bytes_max);
        let has_space = if self.frames.has_sealed() {
            space.fits_with_spare(frame_bytes, spare_bytes)
        } else {
            space.fits_before_release(frame_bytes, spare_bytes)
        };
        has_space && self.frames.memory_bytes() + frame_bytes <= self.memory_bytes_max
    }

    /// Moves the open frame into a buffer of one of the sizes above. Only this frame takes space,
    /// so it still fits when it is sealed.
    pub(crate) fn grow_frame(&mut self, buffer: Extent) {
        assert!(self.fits(buffer.len()), "the journal has space for the frame");
        self.frames.open.grow(buffer);
    }

    /// How far the frames have got. `None` if the journal takes no frames, or has never had one.
    pub(crate) fn lap(&self) -> Option<Lap> {
        let JournalFile::Ready { space, is_freezing: false, .. } = &self.file else { return None };
        (self.frames.next_sequence() > FrameSequence(1)).then(|| space.lap())
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.pending() == 0 && self.frames.in_flight() == 0 && !self.needs_write_back()
    }

    /// Returns whether a closed bulk file waits only for the header of another frame.
    pub(crate) fn would_release_bulk_file(&self) -> bool {
        self.is_ready()
            && self.bulk.has_released(self.frames.next_tail())
            && !self.bulk.has_released(self.frames.durable_tail())
    }

    /// Adds an entry without batches, so that a frame is written only to overwrite or release old
    /// ones. The open frame must have room.
    pub(crate) fn push_filler(&mut self)
    where
        O: Default,
    {
        let partition = PartitionId { stream: StreamId(0), index: PartitionIndex(0) };
        let span =
            EntrySpan { base_offset: Offset::ZERO, next_offset: Offset::ZERO, epoch: Epoch::NONE };
        let id = self.frames.push((partition, O::default()), None, span, 0, |_| {});
        self.frames.disown(id, id);
    }

    /// Frees the buffer of an open frame without entries.
    pub(crate) fn free_unused_frame(&mut self) {
        if self.frames.open_entries() == 0 {
            self.frames.open.clear();
        }
    }

    /// Assigns the open frame its position, unless it is empty.
    pub(crate) fn seal(&mut self, now: Duration) -> Option<FrameWrite<AnyFile>> {
        self.free_unused_frame();
        if self.frames.open_entries() == 0 {
            return None;
        }
        let JournalFile::Ready { file, space, is_freezing } = &mut self.file else {
            panic!("a frame has entries only while the journal has a file")
        };
        self.last_frame_bytes = self.frames.open.used_bytes().next_multiple_of(BLOCK_BYTES);
        let sequence = self.frames.next_sequence();
        let (file, position) =
            self.bulk.place(sequence, self.last_frame_bytes).unwrap_or_else(|| {
                self.placed.push_back(sequence);
                (
                    file.clone(),
                    space.place(self.last_frame_bytes).expect("the frame's buffer fitted"),
                )
            });
        let header = FrameHeader {
            entries: 0,
            journal: self.id,
            sequence,
            position,
            durable: sequence,
            tail: sequence,
            table_at: 0,
        };
        let bytes = self.frames.seal(header, now);
        if *is_freezing {
            self.file = JournalFile::Frozen;
        }
        Some(FrameWrite { file, bytes, position, sequence })
    }

    /// Records that a frame's write has completed. Returns the entries that have become durable.
    pub(crate) fn complete(&mut self, sequence: FrameSequence) -> Range<EntryId> {
        let durable = self.frames.complete(sequence);
        self.release_space();
        durable
    }

    /// Takes the next durable frame that may leave memory, because its bulk file will become a
    /// pack.
    pub(crate) fn take_evictable(&mut self) -> Option<BulkFrame<AnyFile>> {
        self.bulk.take_evictable(self.frames.durable_frame_end())
    }

    /// Returns whether a flush would be due if all entries had stayed in memory.
    pub(crate) fn has_outgrown_memory(&self) -> bool {
        self.frames.journal_only_bytes() > self.memory_bytes_max / 2
    }

    /// Frees the memory of the oldest frames that no partition holds.
    pub(crate) fn reclaim(&mut self) {
        self.frames.reclaim();
    }

    fn release_space(&mut self) {
        let JournalFile::Ready { space, .. } = &mut self.file else { return };
        while self.placed.pop_front_if(|frame| *frame < self.frames.durable_tail()).is_some() {
            space.release_oldest();
        }
    }

    /// Makes write-back due until the memory of all sealed frames has been freed.
    pub(crate) fn free_sealed_frames(&mut self) {
        self.unwanted_end = self.frames.next_sequence();
    }

    /// Returns whether the oldest entries should be written back now, to free journal space or
    /// memory.
    pub(crate) fn needs_write_back(&self) -> bool {
        let is_occupied = match &self.file {
            JournalFile::Ready { space, .. } => {
                let group_bytes =
                    self.waiting_bytes.clamp(self.shared_bytes_max, self.group_bytes_max);
                let is_blocked = !self.waiting.is_empty() && !self.fits(frame_for(group_bytes));
                is_blocked || space.occupied_bytes() > space.bytes() / 2
            }
            _ => false,
        };
        // Frames that are about to be evicted free their memory without a flush.
        let exceeds = |bytes: usize, limit: usize| {
            bytes > limit && bytes > limit + self.bulk.evictable_bytes()
        };
        self.frames.journal_only_bytes() > 0
            && (is_occupied
                || self.frames.has_frame_before(self.unwanted_end)
                || exceeds(self.frames.journal_only_memory_bytes(), self.memory_bytes_max / 2)
                || exceeds(self.frames.memory_bytes(), self.memory_bytes_max / 4 * 3))
    }
}

/// A frame size that fits a group of `group_bytes`.
const fn frame_for(group_bytes: usize) -> usize {
    group_bytes + 2 * BLOCK_BYTES
}
