//! The groups of one partition that are in the journal and not yet durable in its segments.

use std::collections::VecDeque;

use crate::format::{BatchHeader, FrameSequence, GROUP_HEADER_BYTES};
use crate::id::{BLOCK_BYTES, Epoch, Offset};
use crate::io::arena::SharedExtent;
use crate::io::clock::WallTime;
use crate::journal::FrameHold;
use crate::partition::store::write::buffer::GATHER_BYTES_MAX;

/// The bytes of groups in the journal that one write takes to a segment, and from which a partition's are taken
/// there without waiting for the journal to fill up.
pub(crate) const STORE_BYTES: usize = GATHER_BYTES_MAX - GROUP_HEADER_BYTES;

/// One group in a frame.
#[derive(Debug)]
pub(crate) struct JournaledGroup {
    pub(crate) base_offset: Offset,
    pub(crate) next_offset: Offset,
    pub(crate) epoch: Epoch,
    /// Whole batches, in the frame's buffer.
    pub(crate) batches: SharedExtent,
    pub(crate) frame: FrameHold,
}

/// The groups in the journal, oldest first: some on their way to a segment, then some that are not.
#[derive(Debug, Default)]
pub(crate) struct Journaled {
    groups: VecDeque<JournaledGroup>,
    /// How many of the oldest are on their way to a segment.
    storing: usize,
    /// How many of the oldest lie below the durable end.
    covered: usize,
    /// The bytes of those that are not on their way.
    unstored_bytes: usize,
    /// The shard has asked for write-back, to free the journal.
    is_write_back_wanted: bool,
}

impl Journaled {
    pub(crate) fn push(&mut self, group: JournaledGroup) {
        self.unstored_bytes += group.batches.len();
        self.groups.push_back(group);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// The bytes that have no place in a segment yet.
    pub(crate) fn unstored_bytes(&self) -> usize {
        self.unstored_bytes
    }

    /// The most that they can take in a segment, padding included.
    pub(crate) fn padded_bytes(&self) -> usize {
        match self.unstored_bytes {
            0 => 0,
            bytes => bytes + (bytes / STORE_BYTES + 2) * 2 * BLOCK_BYTES,
        }
    }

    pub(crate) fn has_unstored(&self) -> bool {
        self.storing < self.groups.len()
    }

    pub(crate) fn want_write_back(&mut self) {
        self.is_write_back_wanted = true;
    }

    /// Ends the shard's request for write-back if nothing is left to write.
    pub(crate) fn end_write_back_if_done(&mut self) {
        self.is_write_back_wanted &= self.has_unstored();
    }

    /// Tells whether the shard has asked for write-back, or enough has accumulated for one write.
    pub(crate) fn is_write_back_due(&self) -> bool {
        self.is_write_back_wanted || self.unstored_bytes >= STORE_BYTES
    }

    /// The frame of the oldest group that has no place in a segment yet.
    pub(crate) fn first_unstored(&self) -> Option<FrameSequence> {
        self.groups.get(self.storing).map(|group| group.frame.sequence())
    }

    /// The frame of the oldest group.
    pub(crate) fn first(&self) -> Option<FrameSequence> {
        self.groups.front().map(|group| group.frame.sequence())
    }

    /// The groups that have no place in a segment yet and together take at most `bytes_max`, at least one.
    pub(crate) fn next_to_store(&self, bytes_max: usize) -> impl Iterator<Item = &JournaledGroup> {
        let mut bytes = 0;
        self.groups.range(self.storing..).enumerate().map_while(move |(place, group)| {
            bytes += group.batches.len();
            (place == 0 || bytes <= bytes_max).then_some(group)
        })
    }

    /// When the first batch was appended that has no place in a segment yet.
    pub(crate) fn first_time(&self) -> Option<WallTime> {
        let group = self.next_to_store(0).next()?;
        let header = BatchHeader::decode(group.batches.as_slice());
        Some(header.expect("it was written here").stamp.append_time)
    }

    /// Notes that the first `count` of them are on their way.
    pub(crate) fn begin_storing(&mut self, count: usize) {
        let begun = self.groups.range(self.storing..).take(count);
        self.unstored_bytes -= begun.map(|group| group.batches.len()).sum::<usize>();
        self.storing += count;
    }

    /// Lets go of what is durable in segments up to `end`.
    pub(crate) fn release(&mut self, end: Offset) {
        while self.storing > 0 && self.groups.front().is_some_and(|group| group.next_offset <= end)
        {
            self.groups.pop_front();
            self.storing -= 1;
            self.covered = self.covered.saturating_sub(1);
        }
    }

    /// How far the log is durable by the journal beyond `durable`, and the epoch there.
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
