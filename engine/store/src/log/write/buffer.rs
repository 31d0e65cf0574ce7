//! The write buffer: batches that are admitted but not yet submitted, in the extents that the
//! device will read from.
//!
//! Each batch is copied here once, from the caller's memory. A batch never spans two groups.

use std::collections::VecDeque;

use palisade_engine_format::id::{BLOCK_BYTES, Epoch, Offset};
use palisade_engine_format::{
    BATCH_HEADER_BYTES, BatchHeader, BatchKind, BatchStamp, GROUP_HEADER_BYTES,
};
use palisade_engine_io::arena::Extent;

use super::batch::{AppendBatch, ReservedBatch};

/// The smallest extent allocated for a group.
const GROUP_BUFFER_BYTES_MIN: usize = 16 << 10;

/// The largest extent allocated for a group of small batches: four times the size at which a group
/// is submitted.
pub(crate) const GROUP_BUFFER_BYTES_MAX: usize = 256 << 10;

const _: () = assert!(GROUP_BUFFER_BYTES_MIN.is_multiple_of(BLOCK_BYTES));

/// A group that is being filled, or is full and waiting to be submitted.
#[derive(Debug)]
pub(crate) struct BufferedGroup {
    pub(crate) extent: Extent,
    /// The bytes used by the group header and the batches.
    pub(crate) filled_bytes: usize,
    pub(crate) base_offset: Offset,
    pub(crate) next_offset: Offset,
    /// The epoch of its last entry.
    pub(crate) epoch: Epoch,
    /// Whether the group contains an epoch marker.
    pub(crate) has_marker: bool,
}

/// One partition's unsubmitted groups, oldest first. Only the last group accepts more batches.
#[derive(Debug, Default)]
pub(crate) struct WriteBuffer {
    groups: VecDeque<BufferedGroup>,
    bytes: usize,
    /// The size of the last group. The next extent is twice that, so idle partitions hold little
    /// memory.
    last_bytes: usize,
}

impl WriteBuffer {
    /// The buffered bytes, including headers.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Returns the size of the extent to allocate before a batch of this size can be added, or
    /// `None` if it fits in the open group.
    pub(crate) fn extent_bytes_needed(&self, batch_bytes: usize) -> Option<usize> {
        let fits = self
            .groups
            .back()
            .is_some_and(|group| group.extent.len() - group.filled_bytes >= batch_bytes);
        if fits {
            return None;
        }
        let needed = WriteBuffer::extent_bytes_min(batch_bytes);
        let usual = (2 * self.last_bytes).next_power_of_two();
        Some(needed.max(usual.clamp(GROUP_BUFFER_BYTES_MIN, GROUP_BUFFER_BYTES_MAX)))
    }

    /// Like [`extent_bytes_needed`](Self::extent_bytes_needed), for groups of at most `bytes_max`.
    pub(crate) fn extent_bytes_within(
        &self,
        batch_bytes: usize,
        bytes_max: usize,
    ) -> Option<usize> {
        let room =
            |it: &BufferedGroup| it.extent.len().min(bytes_max).saturating_sub(it.filled_bytes);
        let fits = self.groups.back().is_some_and(|group| room(group) >= batch_bytes);
        // A first batch is often the only one, also behind a marker.
        let usual = if self.groups.back().is_none_or(|it| it.has_marker) { 0 } else { bytes_max };
        (!fits).then(|| WriteBuffer::extent_bytes_min(batch_bytes).max(usual))
    }

    /// The size of the smallest group that holds a batch of this size.
    pub(crate) fn extent_bytes_min(batch_bytes: usize) -> usize {
        (GROUP_HEADER_BYTES + batch_bytes).next_multiple_of(BLOCK_BYTES)
    }

    /// The size of the largest batch that fits in an extent of `buffer_bytes` bytes.
    pub(crate) fn largest_batch_in(buffer_bytes: usize) -> usize {
        (buffer_bytes / BLOCK_BYTES * BLOCK_BYTES).saturating_sub(GROUP_HEADER_BYTES)
    }

    /// An upper bound on the segment space, including padding, for the buffered groups plus one
    /// more batch.
    pub(crate) fn padded_bytes_with(&self, batch_bytes: usize) -> usize {
        let groups = self.groups.len() + 1;
        self.bytes + batch_bytes + groups * (BLOCK_BYTES + GROUP_HEADER_BYTES)
    }

    /// Opens a new group in `extent`, starting at the log end `base_offset`.
    pub(crate) fn open(&mut self, extent: Extent, base_offset: Offset) {
        let filled_bytes = GROUP_HEADER_BYTES;
        self.bytes += filled_bytes;
        self.groups.push_back(BufferedGroup {
            extent,
            filled_bytes,
            base_offset,
            next_offset: base_offset,
            epoch: Epoch::NONE,
            has_marker: false,
        });
    }

    /// Copies a batch into the open group, which must have space; see
    /// [`extent_bytes_needed`](Self::extent_bytes_needed).
    pub(crate) fn push(&mut self, batch: &AppendBatch, stamp: &BatchStamp) {
        let group = self.groups.back_mut().expect("the caller opened a group");
        let target = &mut group.extent.as_mut_slice()[group.filled_bytes..];
        let bytes = batch.write_into(target, stamp);
        group.filled_bytes += bytes;
        group.next_offset =
            stamp.base_offset.checked_add(u64::from(batch.records())).expect("admitted");
        group.epoch = stamp.epoch;
        self.bytes += bytes;
    }

    /// Turns a reserved batch into a new group without copying it. Later batches may fill the rest
    /// of its extent.
    pub(crate) fn push_in_place(&mut self, batch: ReservedBatch, stamp: &BatchStamp) {
        let records = u64::from(batch.records());
        let (extent, filled_bytes) = batch.into_group(stamp);
        self.bytes += filled_bytes;
        self.groups.push_back(BufferedGroup {
            extent,
            filled_bytes,
            base_offset: stamp.base_offset,
            next_offset: stamp.base_offset.checked_add(records).expect("admitted"),
            epoch: stamp.epoch,
            has_marker: false,
        });
    }

    /// Copies a replicated entry, unchanged, into the open group, which must have space.
    pub(crate) fn push_replicated(&mut self, entry: &[u8], header: &BatchHeader) {
        let group = self.groups.back_mut().expect("the caller opened a group");
        group.extent.as_mut_slice()[group.filled_bytes..][..entry.len()].copy_from_slice(entry);
        group.filled_bytes += entry.len();
        group.next_offset = header.next_offset();
        group.epoch = header.stamp.epoch;
        group.has_marker |= header.kind == BatchKind::Marker;
        self.bytes += entry.len();
    }

    /// Writes an epoch marker into the open group, which must have space.
    pub(crate) fn push_marker(&mut self, descriptor: &[u8], stamp: &BatchStamp) {
        let group = self.groups.back_mut().expect("the caller opened a group");
        let bytes = BATCH_HEADER_BYTES + descriptor.len();
        let target = &mut group.extent.as_mut_slice()[group.filled_bytes..][..bytes];
        target[BATCH_HEADER_BYTES..].copy_from_slice(descriptor);
        BatchHeader::write(target, BatchKind::Marker, 0, crc32fast::hash(descriptor), stamp);
        group.filled_bytes += bytes;
        group.next_offset = stamp.base_offset;
        group.epoch = stamp.epoch;
        group.has_marker = true;
        self.bytes += bytes;
    }

    /// The bytes of the oldest group.
    pub(crate) fn oldest_bytes(&self) -> Option<usize> {
        self.groups.front().map(|group| group.filled_bytes)
    }

    /// Returns whether an epoch marker is buffered.
    pub(crate) fn has_marker(&self) -> bool {
        self.groups.iter().any(|group| group.has_marker)
    }

    /// Takes the oldest group.
    pub(crate) fn take_oldest(&mut self) -> Option<BufferedGroup> {
        let group = self.groups.pop_front()?;
        self.bytes -= group.filled_bytes;
        self.last_bytes = group.filled_bytes;
        if group.has_marker && self.groups.is_empty() {
            // Most partitions of a large shard buffer nothing but their markers.
            self.groups.shrink_to_fit();
        }
        Some(group)
    }

    /// Discards all buffered groups.
    pub(crate) fn clear(&mut self) {
        self.groups.clear();
        self.bytes = 0;
    }
}
