//! One partition's write-back backlog: its entries that are in the journal but not yet durable in a
//! segment.
//!
//! The entries themselves are in the shard's journal, linked from newest to oldest. An entry is
//! *journal-only* until its write-back starts. The journal-only entries have no gaps, and follow
//! everything that was submitted to a segment.

use std::collections::VecDeque;
use std::num::NonZeroUsize;
use std::ops::Range;

use palisade_engine_format::id::{BLOCK_BYTES, Epoch, Offset, PartitionId};
use palisade_engine_format::{BatchHeader, FrameSequence, GROUP_HEADER_BYTES, LogPoint, WallTime};

use crate::log::read::tail_cache::TailCache;
use crate::log::write::buffer::GROUP_BUFFER_BYTES_MAX;
use crate::parts::journal::{Entry, EntryId, EntrySpan, FrameHold, LiveFrames};

/// The most journaled bytes in one write-back. A partition with this many is written back without
/// waiting for the journal to fill up.
pub(crate) const WRITE_BACK_BYTES: usize = GROUP_BUFFER_BYTES_MAX - GROUP_HEADER_BYTES;

/// The journal-only entries of one partition.
#[derive(Debug)]
struct JournalOnly {
    oldest: EntryId,
    newest: EntryId,
    /// The frame of the oldest entry.
    hold: FrameHold,
    base_offset: Offset,
    /// The end of the entries that are in durable frames.
    durable_end: LogPoint,
    bytes: usize,
}

/// The oldest journal-only entries, which become one group of a segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteBackPlan {
    pub(crate) newest: EntryId,
    /// The entry after them.
    next: Option<EntryId>,
    pub(crate) bytes: usize,
}

/// The journaled entries of one partition.
#[derive(Debug, Default)]
pub(crate) struct JournalBacklog {
    journal_only: Option<JournalOnly>,
    /// For each write-back in flight, its end and the frame of its oldest entry.
    writing_back: VecDeque<(Offset, FrameHold)>,
    /// The size of the write buffer when the partition was queued for the next frame, if it is.
    queued_bytes: Option<NonZeroUsize>,
    /// The shard has asked for write-back, to free the journal.
    is_write_back_wanted: bool,
    /// The partition's last group went to the journal and not to a segment.
    is_journaling: bool,
    /// The log has stopped or was deleted, and its entries have no owner any more.
    is_abandoned: bool,
}

impl JournalBacklog {
    /// Adds an entry of `bytes` to the open frame, and lets `write` fill in its batches.
    pub(crate) fn push<O>(
        &mut self,
        frames: &mut LiveFrames<O>,
        owner: (PartitionId, O),
        span: EntrySpan,
        bytes: usize,
        write: impl FnOnce(&mut [u8]),
    ) {
        let previous = self.journal_only.as_ref().map(|entries| entries.newest);
        let id = frames.push(owner, previous, span, bytes, write);
        let entries = self.journal_only.get_or_insert_with(|| JournalOnly {
            oldest: id,
            newest: id,
            hold: frames.hold(frames.entry(id)),
            base_offset: span.base_offset,
            durable_end: LogPoint::new(Epoch::NONE, span.base_offset),
            bytes: 0,
        });
        entries.newest = id;
        entries.bytes += bytes;
        self.is_journaling = true;
    }

    pub(crate) fn is_journaling(&self) -> bool {
        self.is_journaling
    }

    /// Records that a group has gone directly to its segment.
    pub(crate) fn end_journaling(&mut self) {
        self.is_journaling = false;
    }

    pub(crate) fn queued_bytes(&self) -> Option<usize> {
        self.queued_bytes.map(NonZeroUsize::get)
    }

    /// Sets the bytes that are queued for the next frame, and returns the previous value.
    pub(crate) fn set_queued(&mut self, bytes: usize) -> Option<usize> {
        std::mem::replace(&mut self.queued_bytes, NonZeroUsize::new(bytes)).map(NonZeroUsize::get)
    }

    pub(crate) fn take_queued(&mut self) -> Option<usize> {
        self.set_queued(0)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.journal_only.is_none() && self.writing_back.is_empty()
    }

    pub(crate) fn has_journal_only(&self) -> bool {
        self.journal_only.is_some()
    }

    pub(crate) fn journal_only_bytes(&self) -> usize {
        self.journal_only.as_ref().map_or(0, |entries| entries.bytes)
    }

    /// An upper bound on the segment space that the journal-only entries need, including padding.
    pub(crate) fn padded_bytes(&self) -> usize {
        match self.journal_only_bytes() {
            0 => 0,
            bytes => bytes + (bytes / WRITE_BACK_BYTES + 2) * 2 * BLOCK_BYTES,
        }
    }

    pub(crate) fn is_in_open_frame<O>(&self, frames: &LiveFrames<O>) -> bool {
        self.journal_only.as_ref().is_some_and(|entries| !frames.is_sealed(entries.newest))
    }

    /// The frame of the oldest entry.
    pub(crate) fn first(&self) -> Option<FrameSequence> {
        let writing_back = self.writing_back.front().map(|(_, hold)| hold);
        writing_back.or(self.journal_only.as_ref().map(|entries| &entries.hold)).map(|hold| **hold)
    }

    /// The append time of the oldest journal-only batch.
    pub(crate) fn first_time<O>(&self, frames: &LiveFrames<O>) -> Option<WallTime> {
        let oldest = frames.entry(self.journal_only.as_ref()?.oldest);
        if let Some(batches) = oldest.in_file() {
            return Some(batches.first_time);
        }
        let header = BatchHeader::decode(frames.batches(oldest));
        Some(header.expect("this process wrote the batch").stamp.append_time)
    }

    /// The end of the journal-only entries that are in durable frames.
    pub(crate) fn durable_end(&self) -> Option<Offset> {
        self.journal_only.as_ref().map(|entries| entries.durable_end.end)
    }

    /// Lists the journal-only entries with records in `offsets`, oldest first.
    pub(crate) fn entries_in<'a, O>(
        &self,
        frames: &'a LiveFrames<O>,
        offsets: Range<Offset>,
    ) -> Vec<&'a Entry<O>> {
        let chain = self.journal_only.iter().flat_map(|it| frames.chain(it.newest, it.oldest));
        let mut entries: Vec<_> = chain
            .map(|(_, entry)| entry)
            .take_while(|entry| entry.span.next_offset > offsets.start)
            .filter(|entry| entry.span.base_offset < entry.span.next_offset.min(offsets.end))
            .collect();
        entries.reverse();
        entries
    }

    /// Records that the frame of a journal-only entry is durable.
    pub(crate) fn mark_durable(&mut self, span: EntrySpan) {
        let entries = self.journal_only.as_mut().expect("the entry is journal-only");
        let after = LogPoint::new(span.epoch, span.next_offset);
        assert!(entries.durable_end < after, "entries become durable in order");
        entries.durable_end = after;
    }

    /// Returns how far durable frames extend a log that is durable up to `durable`.
    pub(crate) fn durable_beyond(&self, durable: LogPoint) -> Option<LogPoint> {
        let JournalOnly { base_offset, durable_end, .. } = *self.journal_only.as_ref()?;
        let is_beyond = durable.end < durable_end.end
            || (durable.end == durable_end.end && durable.epoch < durable_end.epoch);
        (base_offset <= durable.end && is_beyond).then_some(durable_end)
    }

    /// Returns whether every journal-only entry is in a durable frame.
    pub(crate) fn is_durable<O>(&self, frames: &LiveFrames<O>) -> bool {
        self.journal_only.as_ref().is_none_or(|entries| frames.is_durable(entries.newest))
    }

    /// Adds the sealed entries that end after `cache` and at or below `log_end` to the cache.
    pub(crate) fn fill_cache<O>(
        &self,
        frames: &LiveFrames<O>,
        cache: &mut TailCache,
        log_end: Offset,
    ) {
        let Some(entries) = &self.journal_only else { return };
        let cached_end = cache.end_point();
        let chain = frames.chain(entries.newest, entries.oldest).map(|(_, entry)| entry);
        // A marker takes no offset, so only its epoch shows that it comes after the cache.
        let key = |span: EntrySpan| (span.next_offset, span.epoch);
        let missing = chain.take_while(|it| key(it.span) > (cached_end.end, cached_end.epoch));
        let missing = missing.filter(|entry| entry.span.next_offset <= log_end);
        cache.extend_newest_first(missing.filter_map(|entry| {
            let EntrySpan { base_offset, next_offset, epoch } = entry.span;
            Some((base_offset, LogPoint::new(epoch, next_offset), frames.shared_batches(entry)?))
        }));
    }

    pub(crate) fn want_write_back(&mut self) {
        self.is_write_back_wanted = true;
    }

    /// Ends the shard's request for write-back if no entry in a durable frame is left.
    pub(crate) fn end_write_back_if_done<O>(&mut self, frames: &LiveFrames<O>) {
        self.is_write_back_wanted &=
            self.journal_only.as_ref().is_some_and(|entries| frames.is_durable(entries.oldest));
    }

    /// Returns whether the shard has asked for write-back, or enough has accumulated for one write.
    pub(crate) fn is_write_back_due(&self) -> bool {
        self.is_write_back_wanted || self.journal_only_bytes() >= WRITE_BACK_BYTES
    }

    /// The size of the oldest journal-only entry, if it is `eligible`.
    pub(crate) fn first_bytes<O>(
        &self,
        frames: &LiveFrames<O>,
        eligible: impl Fn(EntryId) -> bool,
    ) -> Option<usize> {
        let oldest = self.journal_only.as_ref()?.oldest;
        eligible(oldest).then(|| frames.entry(oldest).bytes())
    }

    /// Chooses the oldest journal-only entries that are `eligible`, up to `bytes_max` in total but
    /// at least one.
    pub(crate) fn plan_write_back<O>(
        &self,
        frames: &LiveFrames<O>,
        bytes_max: usize,
        eligible: impl Fn(EntryId) -> bool,
    ) -> Option<WriteBackPlan> {
        let entries = self.journal_only.as_ref()?;
        let mut bytes = entries.bytes;
        let mut next = None;
        for (id, entry) in frames.chain(entries.newest, entries.oldest) {
            if eligible(id) && (bytes <= bytes_max || id == entries.oldest) {
                return Some(WriteBackPlan { newest: id, next, bytes });
            }
            (bytes, next) = (bytes - entry.bytes(), Some(id));
        }
        None
    }

    /// Copies the planned entries into `target`, and records that their write-back has started.
    /// Returns the epoch of the last one.
    pub(crate) fn begin_write_back<O>(
        &mut self,
        frames: &mut LiveFrames<O>,
        plan: WriteBackPlan,
        target: &mut [u8],
    ) -> Epoch {
        let oldest = self.journal_only.as_ref().expect("the plan has entries").oldest;
        let mut end = plan.bytes;
        for (_, entry) in frames.chain(plan.newest, oldest) {
            target[end - entry.bytes()..end].copy_from_slice(frames.batches(entry));
            end -= entry.bytes();
        }
        assert!(end == 0, "the plan counts every entry");
        let (after, hold) = self.take_planned(frames, plan);
        self.writing_back.push_back((after.end, hold));
        after.epoch
    }

    /// Releases the entries below `end`, which are durable in a pack. Returns the point after them.
    pub(crate) fn release_packed<O>(
        &mut self,
        frames: &mut LiveFrames<O>,
        end: EntryId,
    ) -> LogPoint {
        let plan = self.plan_write_back(frames, usize::MAX, |id| id < end);
        self.take_planned(frames, plan.expect("the partition is in the pack")).0
    }

    /// Removes the planned entries. Returns the point after them, and the hold on their frames.
    fn take_planned<O>(
        &mut self,
        frames: &mut LiveFrames<O>,
        plan: WriteBackPlan,
    ) -> (LogPoint, FrameHold) {
        let entries = self.journal_only.take().expect("the plan has entries");
        if !self.is_abandoned {
            frames.disown(plan.newest, entries.oldest);
        }
        let EntrySpan { next_offset, epoch, .. } = frames.entry(plan.newest).span;
        self.journal_only = plan.next.map(|oldest| JournalOnly {
            oldest,
            hold: frames.hold(frames.entry(oldest)),
            base_offset: next_offset,
            bytes: entries.bytes - plan.bytes,
            ..entries
        });
        (LogPoint::new(epoch, next_offset), entries.hold)
    }

    /// Records that the log has ended and writes nothing back. It keeps its frames.
    pub(crate) fn abandon<O>(&mut self, frames: &mut LiveFrames<O>) {
        if !std::mem::replace(&mut self.is_abandoned, true)
            && let Some(entries) = &self.journal_only
        {
            frames.disown(entries.newest, entries.oldest);
        }
    }

    /// Releases the frames of the write-backs that are durable in segments up to `end`.
    pub(crate) fn release(&mut self, end: Offset) {
        while self.writing_back.pop_front_if(|(next_offset, _)| *next_offset <= end).is_some() {}
    }
}
