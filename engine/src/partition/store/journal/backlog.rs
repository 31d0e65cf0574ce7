//! One partition's write-back backlog: the groups that are in the journal but not yet durable in a
//! segment.

use std::collections::VecDeque;

use crate::format::{BatchHeader, FrameSequence, GROUP_HEADER_BYTES};
use crate::id::{BLOCK_BYTES, Epoch, Offset};
use crate::io::arena::SharedExtent;
use crate::io::clock::WallTime;
use crate::journal::FrameHold;
use crate::partition::store::write::buffer::GROUP_BUFFER_BYTES_MAX;

/// The most journaled bytes in one write-back. A partition with this many is written back without
/// waiting for the journal to fill up.
pub(crate) const WRITE_BACK_BYTES: usize = GROUP_BUFFER_BYTES_MAX - GROUP_HEADER_BYTES;

/// One group in a journal frame.
#[derive(Debug)]
pub(crate) struct JournaledGroup {
    pub(crate) base_offset: Offset,
    pub(crate) next_offset: Offset,
    pub(crate) epoch: Epoch,
    /// The group's batches, as a slice of the frame's buffer.
    pub(crate) batches: SharedExtent,
    pub(crate) frame: FrameHold,
}

/// The journaled groups, oldest first: those being written back, followed by the journal-only ones.
#[derive(Debug, Default)]
pub(crate) struct JournalBacklog {
    groups: VecDeque<JournaledGroup>,
    /// How many of the oldest groups are being written back.
    writing_back: usize,
    /// How many of the oldest groups are below the durable end.
    covered: usize,
    /// The bytes of the journal-only groups.
    journal_only_bytes: usize,
    /// The shard has asked for write-back, to free the journal.
    is_write_back_wanted: bool,
}

impl JournalBacklog {
    pub(crate) fn push(&mut self, group: JournaledGroup) {
        self.journal_only_bytes += group.batches.len();
        self.groups.push_back(group);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// The bytes of groups whose write-back has not started.
    pub(crate) fn journal_only_bytes(&self) -> usize {
        self.journal_only_bytes
    }

    /// An upper bound on the segment space that those groups need, including padding.
    pub(crate) fn padded_bytes(&self) -> usize {
        match self.journal_only_bytes {
            0 => 0,
            bytes => bytes + (bytes / WRITE_BACK_BYTES + 2) * 2 * BLOCK_BYTES,
        }
    }

    pub(crate) fn has_journal_only(&self) -> bool {
        self.writing_back < self.groups.len()
    }

    pub(crate) fn want_write_back(&mut self) {
        self.is_write_back_wanted = true;
    }

    /// Ends the shard's request for write-back if nothing is left to write.
    pub(crate) fn end_write_back_if_done(&mut self) {
        self.is_write_back_wanted &= self.has_journal_only();
    }

    /// Returns whether the shard has asked for write-back, or enough has accumulated for one write.
    pub(crate) fn is_write_back_due(&self) -> bool {
        self.is_write_back_wanted || self.journal_only_bytes >= WRITE_BACK_BYTES
    }

    /// The frame of the oldest journal-only group.
    pub(crate) fn first_journal_only(&self) -> Option<FrameSequence> {
        self.groups.get(self.writing_back).map(|group| group.frame.sequence())
    }

    /// The frame of the oldest group.
    pub(crate) fn first(&self) -> Option<FrameSequence> {
        self.groups.front().map(|group| group.frame.sequence())
    }

    /// The oldest journal-only groups, up to `bytes_max` in total but at least one.
    pub(crate) fn next_write_back(
        &self,
        bytes_max: usize,
    ) -> impl Iterator<Item = &JournaledGroup> {
        let mut bytes = 0;
        self.groups.range(self.writing_back..).enumerate().map_while(move |(index, group)| {
            bytes += group.batches.len();
            (index == 0 || bytes <= bytes_max).then_some(group)
        })
    }

    /// The append time of the oldest journal-only batch.
    pub(crate) fn first_time(&self) -> Option<WallTime> {
        let group = self.next_write_back(0).next()?;
        let header = BatchHeader::decode(group.batches.as_slice());
        Some(header.expect("this process wrote the batch").stamp.append_time)
    }

    /// Records that write-back has started for the oldest `count` journal-only groups.
    pub(crate) fn begin_write_back(&mut self, count: usize) {
        let begun = self.groups.range(self.writing_back..).take(count);
        self.journal_only_bytes -= begun.map(|group| group.batches.len()).sum::<usize>();
        self.writing_back += count;
    }

    /// Releases the groups that are durable in segments up to `end`.
    pub(crate) fn release(&mut self, end: Offset) {
        while self.writing_back > 0
            && self.groups.front().is_some_and(|group| group.next_offset <= end)
        {
            self.groups.pop_front();
            self.writing_back -= 1;
            self.covered = self.covered.saturating_sub(1);
        }
    }

    /// Returns how far durable journal frames extend the log beyond `durable`, and the epoch at
    /// that offset.
    pub(crate) fn durable_from(&mut self, mut durable: Offset) -> Option<(Offset, Epoch)> {
        let mut reached = None;
        while let Some(group) = self.groups.get(self.covered) {
            if group.next_offset > durable {
                if group.base_offset > durable || !group.frame.is_durable() {
                    break;
                }
                durable = group.next_offset;
                reached = Some((durable, group.epoch));
            }
            self.covered += 1;
        }
        reached
    }
}
