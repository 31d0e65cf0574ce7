//! Where the entries of one partition are. It does no I/O.

use std::cell::{Ref, RefCell};
use std::mem::offset_of;

use palisade_engine_format::id::{Offset, Position, SegmentId};
use palisade_engine_format::pack::Run;
use palisade_engine_format::{ClosedSegment, FIRST_GROUP_POSITION, LogPoint, WallTime};
use palisade_engine_io::arena::Extent;

use crate::log::journaling::backlog::JournalBacklog;
use crate::log::read::tail_cache::TailCache;
use crate::log::segment_set::drop_plan::DropPlan;
use crate::log::segment_set::open_segment::WritableSegment;
use crate::log::segment_set::state::{Promotion, SegmentSet};
use crate::log::segment_set::truncated_groups::TruncatedGroups;
use crate::log::write::buffer::WriteBuffer;
use crate::log::write::group::GroupEnd;
use crate::log::write::in_flight::InFlight;
use crate::log::write::linger::Linger;
use crate::log::write::route::PACKED_GROUP_BYTES_MAX;
use crate::parts::segment::{ReservedWrite, SegmentWriter};
use crate::retention::SegmentSpan;
use crate::store::Store;

/// A packed segment may exceed the segment size by this fraction (1/n), and by one batch.
const PACKED_EXCESS_SHARE: u64 = 4;

/// Why a segment is being created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// For current or future appends.
    Appends,
    /// For the marker of an epoch that is being activated, which may use the disk reserve.
    Marker,
}

/// An empty segment that is too small for its first group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ShortSegment {
    pub(crate) segment: SegmentId,
    pub(crate) allocated_end: Position,
    pub(crate) needed_end: Position,
}

/// Where the entries of one partition are: buffered, in flight, in the journal or in segments.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct StoredState {
    pub(crate) buffer: WriteBuffer,
    pub(crate) in_flight: InFlight<GroupEnd>,
    pub(crate) journaled: JournalBacklog,
    pub(crate) segments: SegmentSet,
    /// Read it through [`cache`](Self::cache), which adds the journal entries.
    pub(crate) tail: RefCell<TailCache>,
    /// Everything below this offset is durable in segments.
    segments_end: Offset,
    pub(crate) truncated: TruncatedGroups,
    pub(crate) linger: Linger,
}

/// The smallest buffer that holds a batch of `batch_bytes`.
pub fn buffer_bytes_min(batch_bytes: usize) -> usize {
    WriteBuffer::extent_bytes_min(batch_bytes)
}

/// The longest batch that a buffer of `buffer_bytes` holds.
pub fn batch_bytes_fitting(buffer_bytes: usize) -> usize {
    WriteBuffer::largest_batch_in(buffer_bytes)
}

impl StoredState {
    /// How much of the start of the store a journaled append touches.
    pub(crate) const APPEND_BYTES: usize = offset_of!(Self, segments) + SegmentSet::APPEND_BYTES;

    /// The store of a log that ends at `end`, all of it in `segments`.
    pub(crate) fn new(segments: SegmentSet, end: LogPoint) -> StoredState {
        StoredState {
            buffer: WriteBuffer::default(),
            in_flight: InFlight::default(),
            journaled: JournalBacklog::default(),
            tail: RefCell::new(TailCache::starting_at(end)),
            segments,
            segments_end: end.end,
            truncated: TruncatedGroups::default(),
            linger: Linger::default(),
        }
    }

    /// The size of the buffer to open before a batch of `batch_bytes`; `None` if it fits into the
    /// open one.
    pub(crate) fn buffer_needed(&self, batch_bytes: usize) -> Option<usize> {
        if self.segments.is_packed() {
            self.buffer.extent_bytes_within(batch_bytes, PACKED_GROUP_BYTES_MAX)
        } else {
            self.buffer.extent_bytes_needed(batch_bytes)
        }
    }

    /// Returns whether disk space is allocated for everything buffered and one more batch. An
    /// append therefore fails on a full disk before it gets an offset, never after.
    #[inline]
    pub(crate) fn has_space(&self, store: &Store, batch_bytes: usize) -> bool {
        if self.segments.is_packed() {
            self.segments.promotion() != Promotion::Switching && store.can_pack(batch_bytes)
        } else {
            self.has_file_space(batch_bytes)
        }
    }

    /// Returns whether the packed segment has outgrown `segment_bytes`, counting the entries that
    /// the next flush adds. A small excess is not worth a flush of its own.
    pub(crate) fn is_packed_segment_full(&self, segment_bytes: u64) -> bool {
        let unflushed_bytes = (self.journaled.journal_only_bytes() + self.buffer.bytes()) as u64;
        unflushed_bytes >= segment_bytes / PACKED_EXCESS_SHARE
            && self.segments.packed().is_some_and(|it| it.bytes + unflushed_bytes >= segment_bytes)
    }

    fn has_file_space(&self, batch_bytes: usize) -> bool {
        let Some(active) = self.segments.active() else { return false };
        let journaled = self.journaled.padded_bytes();
        let needed = (self.buffer.padded_bytes_with(batch_bytes) + journaled) as u64;
        let point = active.writer.point();
        let left = active.writer.file_bytes().saturating_sub(point.position.0);
        // A batch that is alone in a segment's first group may exceed the segment's planned size.
        let end = self.is_next_first().then(|| first_end(batch_bytes));
        let fits_first = |allocated_end: Position| end.is_some_and(|end| end <= allocated_end);
        if needed <= left || (point.group == 0 && fits_first(active.allocated_end)) {
            return true;
        }
        self.segments.next().is_some_and(|next| {
            let space = next.checkpoint_entry.file_bytes.saturating_sub(FIRST_GROUP_POSITION.0);
            next.is_checkpointed && (needed <= space || fits_first(next.allocated_end))
        })
    }

    pub(crate) fn forget_wanted_space(&mut self) {
        self.segments.forget_wanted_space();
    }

    /// Returns whether new entries go to the shard's packs.
    pub(crate) fn is_packed(&self) -> bool {
        self.segments.is_packed()
    }

    /// Returns whether the journal has entries that no segment or pack has yet.
    pub(crate) fn needs_journal(&self) -> bool {
        !self.journaled.is_empty()
    }

    /// Returns whether every entry is durable and no segment is being preallocated or closed. Only
    /// a packed log may still need the journal then.
    pub(crate) fn is_drained(&self, store: &Store) -> bool {
        let is_durable = || self.journaled.is_durable(&store.journal.borrow().frames);
        self.buffer.is_empty()
            && self.in_flight.is_empty()
            && (self.journaled.is_empty() || (self.segments.is_packed() && is_durable()))
            && !self.segments.is_rolling()
            && self.segments.full_segment().is_none()
    }

    /// The latest entries, which are still in memory. The log ends at `log_end`.
    pub(crate) fn cache(&self, store: &Store, log_end: Offset) -> Ref<'_, TailCache> {
        let frames = &store.journal.borrow().frames;
        self.journaled.fill_cache(frames, &mut self.tail.borrow_mut(), log_end);
        self.tail.borrow()
    }

    /// Empties the cache of a log that now ends at `end`.
    pub(crate) fn restart_cache(&mut self, end: LogPoint) {
        self.tail.get_mut().restart(end);
    }

    /// Evicts cached entries up to `point`, except those that cannot be read from disk yet.
    pub(crate) fn evict_cache(&mut self, point: LogPoint) {
        let journal_end = self.journaled.durable_end().filter(|_| self.is_packed());
        self.tail.get_mut().forget_until(point, journal_end.unwrap_or(self.segments_end));
    }

    /// Returns whether a read that misses the cache finds `offset` in the journal.
    pub(crate) fn is_read_from_journal(&self, offset: Offset) -> bool {
        let journal_end = self.journaled.durable_end().filter(|_| self.is_packed());
        journal_end.is_some_and(|end| (self.segments_end..end).contains(&offset))
    }

    /// The closed segments that retention can delete, oldest first, and the bytes in the open
    /// segments or in the journal.
    pub(crate) fn retention_spans(&self) -> (Vec<SegmentSpan>, u64) {
        let spans = self.segments.closed().iter().map(|closed| SegmentSpan {
            end: closed.end_offset,
            bytes: self.truncated.retained_bytes(closed),
            last_time: closed.last_time,
        });
        (
            spans.collect(),
            self.segments.written_bytes() + self.journaled.journal_only_bytes() as u64,
        )
    }

    /// The last append time in the oldest closed segment, by which that segment expires.
    pub(crate) fn oldest_closed_time(&self) -> Option<WallTime> {
        self.segments.closed().first().map(|closed| closed.last_time)
    }

    /// The first append times of the records that retention can free only after a roll.
    pub(crate) fn unrolled_times(&self, store: &Store) -> impl Iterator<Item = WallTime> {
        let journaled = self.journaled.first_time(&store.journal.borrow().frames);
        let writer = self.segments.active().map(|active| &active.writer);
        let active = writer.filter(|writer| writer.point().offset > writer.base_offset());
        let packed = self.segments.packed().filter(|it| it.end_offset > it.base_offset);
        let first_time = active.map(SegmentWriter::first_time).or(packed.map(|it| it.first_time));
        first_time.into_iter().chain(journaled)
    }

    /// Records that the entries up to `after`, which `run` describes, are in pack `sequence`.
    pub(crate) fn mark_packed(
        &mut self,
        after: LogPoint,
        sequence: u64,
        first: WallTime,
        run: &Run,
    ) {
        assert!(self.segments_end == run.base_offset, "entries are packed in order");
        self.segments_end = after.end;
        self.segments.extend_packed(sequence, first, run);
        // The cached entries would keep their frames in memory.
        self.tail.get_mut().start_at(after);
    }

    /// Assigns a group its position in the active segment.
    pub(crate) fn frame(&mut self, extent: &mut Extent, filled_bytes: usize) -> ReservedWrite {
        // The mark excludes groups that are durable only in the journal: the recovery scan does not
        // find them in a segment.
        self.segments.frame(extent, filled_bytes, self.segments_end)
    }

    /// Takes the oldest group that is durable in its segment.
    pub(crate) fn pop_durable_group(&mut self) -> Option<GroupEnd> {
        let end = self.in_flight.pop_durable()?;
        assert!(self.segments_end <= end.after.offset, "groups become durable in order");
        self.segments_end = end.after.offset;
        self.journaled.release(self.segments_end);
        self.segments.mark_durable(end.segment, end.after);
        Some(end)
    }

    /// Applies a durable truncation or reset to a drained log that then ends at `end`. Returns the
    /// dropped segments.
    pub(crate) fn drop_suffix(&mut self, plan: &DropPlan, end: Offset) -> Vec<ClosedSegment> {
        assert!(self.in_flight.is_empty(), "the log must be drained");
        self.segments_end = end;
        self.segments.shorten(plan, self.segments.closed().len())
    }

    /// The bytes that the active segment holds or is about to hold.
    pub(crate) fn filled_bytes(&self, active: &WritableSegment) -> u64 {
        let coming = self.buffer.bytes() + self.journaled.journal_only_bytes();
        active.writer.point().position.0 + coming as u64
    }

    /// The segment that must be extended before the longest waiting batch can be its first group.
    pub(crate) fn short_segment(&self) -> Option<ShortSegment> {
        let wanted_bytes = self.segments.wanted_bytes();
        if !self.is_next_first() || self.has_file_space(wanted_bytes) {
            return None;
        }
        let active = self.segments.active()?;
        let (segment, allocated_end) = match self.segments.next() {
            _ if active.writer.point().group == 0 => {
                (active.writer.segment(), active.allocated_end)
            }
            Some(next) if next.is_checkpointed => {
                (next.checkpoint_entry.segment, next.allocated_end)
            }
            _ => return None,
        };
        let needed_end = first_end(wanted_bytes);
        (allocated_end < needed_end).then_some(ShortSegment { segment, allocated_end, needed_end })
    }

    /// Returns whether the preallocated segment is too short for a waiting batch, or no checkpoint
    /// is about to name it.
    pub(crate) fn has_unusable_next(&self) -> bool {
        let is_unnamed = self.segments.next().is_some_and(|next| !next.is_checkpointed);
        self.short_segment().is_some() || (is_unnamed && !self.segments.has_open_roll())
    }

    /// Returns whether the next batch would be the next thing written to a segment.
    fn is_next_first(&self) -> bool {
        self.buffer.is_empty() && !self.journaled.has_journal_only()
    }
}

/// Where the first group of a segment ends if it holds one batch.
fn first_end(batch_bytes: usize) -> Position {
    FIRST_GROUP_POSITION.plus(WriteBuffer::extent_bytes_min(batch_bytes) as u64)
}
