//! Builds a journal frame directly in the buffer that is written to the device.

use std::ops::Range;

use crate::format::{FRAME_ENTRY_BYTES, FRAME_HEADER_BYTES, FrameEntry, FrameHeader};
use crate::id::{BLOCK_BYTES, Offset, PartitionId};
use crate::io::arena::Extent;

/// One partition's batches in a frame: their table entry, their byte range, and the caller's data
/// `O`.
#[derive(Debug)]
pub(crate) struct FrameChunk<O> {
    entry: FrameEntry,
    pub(crate) range: Range<usize>,
    pub(crate) owner: O,
}

/// Collects the groups of many partitions into one frame.
#[derive(Debug)]
pub(crate) struct FrameBuilder<O> {
    extent: Extent,
    filled_bytes: usize,
    chunks: Vec<FrameChunk<O>>,
}

impl<O> FrameBuilder<O> {
    /// Starts a frame in `extent`, whose length must be whole blocks. `chunks` must be empty; it is
    /// passed in to reuse an earlier frame's allocation.
    pub(crate) fn new(extent: Extent, chunks: Vec<FrameChunk<O>>) -> FrameBuilder<O> {
        assert!(extent.len().is_multiple_of(BLOCK_BYTES) && !extent.is_empty());
        assert!(chunks.is_empty(), "a new frame must be empty");
        FrameBuilder { extent, filled_bytes: FRAME_HEADER_BYTES, chunks }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Returns whether batches of that size and their table entry still fit.
    pub(crate) fn fits(&self, batches_bytes: usize) -> bool {
        let table_bytes = (self.chunks.len() + 1) * FRAME_ENTRY_BYTES;
        self.filled_bytes + batches_bytes + table_bytes <= self.extent.len()
    }

    /// Appends a copy of whole batches, which must fit.
    pub(crate) fn push(
        &mut self,
        partition: PartitionId,
        base_offset: Offset,
        batches: &[u8],
        owner: O,
    ) {
        assert!(self.fits(batches.len()));
        let range = self.filled_bytes..self.filled_bytes + batches.len();
        self.extent.as_mut_slice()[range.clone()].copy_from_slice(batches);
        self.filled_bytes = range.end;
        let batches_bytes = u32::try_from(batches.len()).expect("shorter than a frame");
        let entry = FrameEntry { partition, batches_bytes, base_offset };
        self.chunks.push(FrameChunk { entry, range, owner });
    }

    /// Returns the frame's size in the file: header, batches, table and padding.
    pub(super) fn padded_bytes(&self) -> usize {
        (self.filled_bytes + self.chunks.len() * FRAME_ENTRY_BYTES).next_multiple_of(BLOCK_BYTES)
    }

    /// Fills in the entry count and table position of `header`, then writes the header, table and
    /// padding.
    pub(super) fn finish(mut self, header: FrameHeader) -> (Extent, Vec<FrameChunk<O>>) {
        let header = FrameHeader {
            entries: u32::try_from(self.chunks.len()).expect("fewer than blocks in a frame"),
            table_at: u32::try_from(self.filled_bytes).expect("shorter than a frame"),
            ..header
        };
        let padded_bytes = self.padded_bytes();
        let frame = self.extent.as_mut_slice();
        header.write(frame, self.chunks.iter().map(|chunk| chunk.entry));
        frame[header.length_bytes()..padded_bytes].fill(0);
        self.extent.truncate(padded_bytes);
        (self.extent, self.chunks)
    }
}
