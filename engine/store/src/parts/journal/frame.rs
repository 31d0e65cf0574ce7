//! The open frame: batches are written directly into the buffer that goes to the device.

use std::ops::Range;

use palisade_engine_format::id::{BLOCK_BYTES, Offset, PartitionId};
use palisade_engine_format::{
    FRAME_BYTES_MAX, FRAME_ENTRY_BYTES, FRAME_HEADER_BYTES, FrameEntry, FrameHeader,
    GROUP_HEADER_BYTES,
};
use palisade_engine_io::arena::Extent;

const _: () = assert!(GROUP_HEADER_BYTES == FRAME_HEADER_BYTES + FRAME_ENTRY_BYTES);

/// Collects the batches of many partitions for the next frame.
#[derive(Debug, Default)]
pub(crate) struct OpenFrame {
    /// `None` until there is something to write. Its length is whole blocks.
    buffer: Option<Extent>,
    batches_bytes: usize,
    table: Vec<FrameEntry>,
}

impl OpenFrame {
    pub(super) fn entries(&self) -> usize {
        self.table.len()
    }

    /// The size of the header, the batches and the table.
    pub(super) fn used_bytes(&self) -> usize {
        FRAME_HEADER_BYTES + self.batches_bytes + self.table.len() * FRAME_ENTRY_BYTES
    }

    pub(super) fn capacity_bytes(&self) -> usize {
        self.buffer.as_ref().map_or(0, Extent::len)
    }

    /// Returns whether batches of that size and their table entry still fit.
    pub(super) fn fits(&self, batches_bytes: usize) -> bool {
        self.used_bytes() + batches_bytes + FRAME_ENTRY_BYTES <= self.capacity_bytes()
    }

    /// Moves the frame into a larger buffer.
    pub(super) fn grow(&mut self, mut buffer: Extent) {
        assert!(buffer.len().is_multiple_of(BLOCK_BYTES), "a frame is whole blocks");
        assert!(buffer.len() > self.capacity_bytes(), "a frame only grows");
        if let Some(old) = &self.buffer {
            let batches = FRAME_HEADER_BYTES..FRAME_HEADER_BYTES + self.batches_bytes;
            buffer.as_mut_slice()[batches.clone()].copy_from_slice(&old.as_slice()[batches]);
        }
        self.buffer = Some(buffer);
    }

    /// Takes the buffer of a group with `filled_bytes`. Its batches are then where the first
    /// [`push`](Self::push) would write them. The frame must be sealed right after that push.
    pub(crate) fn adopt(&mut self, mut group: Extent, filled_bytes: usize) {
        assert!(self.table.is_empty(), "a group's buffer becomes a frame of its own");
        if filled_bytes <= FRAME_BYTES_MAX {
            group.as_mut_slice().copy_within(GROUP_HEADER_BYTES..filled_bytes, FRAME_HEADER_BYTES);
        }
        self.buffer = Some(group);
    }

    /// Adds an entry, which must fit, and lets `write` fill in its batches. Returns their position.
    pub(super) fn push(
        &mut self,
        partition: PartitionId,
        base_offset: Offset,
        bytes: usize,
        write: impl FnOnce(&mut [u8]),
    ) -> Range<u32> {
        assert!(self.fits(bytes), "the caller has made room");
        let start = if GROUP_HEADER_BYTES + bytes > FRAME_BYTES_MAX {
            GROUP_HEADER_BYTES
        } else {
            FRAME_HEADER_BYTES + self.batches_bytes
        };
        let buffer = self.buffer.as_mut().expect("a frame with room has a buffer");
        write(&mut buffer.as_mut_slice()[start..start + bytes]);
        self.batches_bytes += bytes;
        let start = within_frame(start);
        let batches_bytes = within_frame(bytes);
        self.table.push(FrameEntry { partition, batches_bytes, base_offset });
        start..start + batches_bytes
    }

    pub(super) fn as_slice(&self) -> &[u8] {
        self.buffer.as_ref().map_or(&[], Extent::as_slice)
    }

    /// Fills in the entry count and table position of `header`, and writes the header, table and
    /// padding. Returns the frame, and leaves this one empty.
    pub(super) fn finish(&mut self, header: FrameHeader) -> Extent {
        let header = FrameHeader {
            entries: within_frame(self.table.len()),
            table_at: within_frame(FRAME_HEADER_BYTES + self.batches_bytes),
            ..header
        };
        let mut frame = self.buffer.take().expect("a frame with entries has a buffer");
        header.write(frame.as_mut_slice(), self.table.iter().copied());
        frame.as_mut_slice()[header.length_bytes()..header.padded_bytes()].fill(0);
        frame.truncate(header.padded_bytes());
        self.clear();
        frame
    }

    /// Discards the entries and frees the buffer.
    pub(super) fn clear(&mut self) {
        self.buffer = None;
        self.batches_bytes = 0;
        self.table.clear();
    }
}

fn within_frame(value: usize) -> u32 {
    u32::try_from(value).expect("a frame is shorter than 4 GiB")
}
