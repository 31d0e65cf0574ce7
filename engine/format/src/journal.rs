//! The format of a shard's journal (write-ahead log): a header block, followed by frames that each
//! hold small groups from many partitions.
//!
//! A frame is one durable write. It starts on a block boundary of a circular file and never wraps;
//! a frame that does not fit after the previous one goes to the first block after the header. Its
//! batches have the same bytes as in a segment, each with its own checksums. A table after the
//! batches assigns them to partitions.
//!
//! The header block has magic `PJNL`, a wrapped header of 24 bytes, and then:
//!
//! | bytes | field |
//! |---|---|
//! | 8 | journal id |
//! | 8 | file bytes |
//! | 8 | creation time |
//!
//! Frame header:
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 12 | envelope, magic `PJFR`, version 1, header bytes 64 |
//! | 12 | 4 | entries |
//! | 16 | 8 | journal id |
//! | 24 | 8 | sequence of the frame, from 1 |
//! | 32 | 8 | position of this header in the file |
//! | 40 | 8 | durable: frames below this sequence were durable when this one was submitted |
//! | 48 | 8 | tail: frames below this sequence were no longer needed at that time |
//! | 56 | 4 | table position in the frame; the table ends the frame |
//! | 60 | 4 | table crc |
//! | 64 | | batches, back to back, in the order of the table |
//!
//! Table entry, 32 bytes: stream id 16, partition index 4, bytes of its batches 4, base offset 8.
//!
//! A frame above 256 KiB has version 2 and one entry. Its table comes before the batches, so that a
//! group's buffer can become the frame. The field at 56 is still 64 plus the size of the batches.

use super::envelope::{ENVELOPE_BYTES, Envelope};
use super::error::{FormatError, Structure};
use super::fields::{FieldReader, FieldVec, FieldWriter};
use crate::WallTime;
use crate::id::{BLOCK_BYTES, JournalId, Offset, PartitionId, PartitionIndex, Position, StreamId};

/// The size of a frame header. A frame's buffer reserves this much at its start.
pub const FRAME_HEADER_BYTES: usize = 64;

/// The size of one entry in a frame's table.
pub const FRAME_ENTRY_BYTES: usize = 32;

/// The maximum size of a frame with several entries, including padding.
pub const FRAME_BYTES_MAX: usize = 256 << 10;

/// The maximum size of a frame with one entry.
const LARGE_FRAME_BYTES_MAX: usize = crate::BATCH_BYTES_MAX + BLOCK_BYTES;

/// The position of a journal's first frame.
pub const FIRST_FRAME_POSITION: Position = Position(BLOCK_BYTES as u64);

const HEADER: Envelope = Envelope::of_payload(Structure::JournalHeader, *b"PJNL", 1);

const FRAME: Envelope =
    Envelope { what: Structure::JournalFrame, magic: *b"PJFR", version: 1, header_bytes: 64 };

const LARGE_FRAME: Envelope = Envelope { version: 2, ..FRAME };

const _: () = assert!(FRAME.header_bytes as usize == FRAME_HEADER_BYTES);

/// The positions of two fields in a frame header.
const JOURNAL_AT: usize = 16;
const POSITION_AT: usize = 32;

/// The number of a frame in its journal, from 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct FrameSequence(pub u64);

/// The first frame of a journal that a partition may need to replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalMark {
    /// The journal that the shard was using.
    pub journal: JournalId,
    /// Earlier frames are not replayed, because their records are in segments or were truncated.
    /// Both 0 and 1 mean all frames, and only 1 means that the journal may not have been created.
    pub from: FrameSequence,
}

/// The header of a journal file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JournalHeader {
    /// The id, which is also the file's name.
    pub journal: JournalId,
    /// The preallocated size of the file.
    pub file_bytes: u64,
    /// The time when the file was created.
    pub created: WallTime,
}

impl JournalHeader {
    /// Fills `block` with the header and zero padding.
    ///
    /// # Panics
    ///
    /// If `block` is not exactly one block long.
    pub fn write(&self, block: &mut [u8]) {
        assert!(block.len() == BLOCK_BYTES);
        let mut fields = FieldVec::default();
        fields.u64(self.journal.0);
        fields.u64(self.file_bytes);
        fields.u64(self.created.0);
        HEADER.wrap_into(&fields.bytes, block);
    }

    /// Decodes the header at the start of `bytes`.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the bytes are not a valid journal header.
    pub fn decode(bytes: &[u8]) -> Result<JournalHeader, FormatError> {
        let mut fields = HEADER.unwrap(bytes)?;
        let header = JournalHeader {
            journal: JournalId(fields.u64()?),
            file_bytes: fields.bounded("file bytes")?,
            created: WallTime(fields.u64()?),
        };
        fields.end()?;
        Ok(header)
    }
}

/// An entry of a frame's table, which describes consecutive batches of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameEntry {
    /// The partition.
    pub partition: PartitionId,
    /// The total size of the batches.
    pub batches_bytes: u32,
    /// The offset of the first record.
    pub base_offset: Offset,
}

/// The decoded header of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameHeader {
    /// The number of entries in the table.
    pub entries: u32,
    /// The journal that the frame was written for.
    pub journal: JournalId,
    /// The frame's sequence number.
    pub sequence: FrameSequence,
    /// The frame's position in the file.
    pub position: Position,
    /// Frames below this sequence were durable when this frame was submitted.
    pub durable: FrameSequence,
    /// Frames below this sequence were no longer needed when this frame was submitted.
    pub tail: FrameSequence,
    /// The size of the header and the batches. Up to [`FRAME_BYTES_MAX`], the table follows them.
    pub table_at: u32,
}

impl FrameHeader {
    /// Writes the header at the start of `frame`, and `entries` as its table.
    ///
    /// # Panics
    ///
    /// If `frame` is too short, or the number of `entries` differs from the header's count.
    pub fn write(&self, frame: &mut [u8], entries: impl Iterator<Item = FrameEntry>) {
        let mut table = FieldWriter::at(frame, self.table_range().start);
        let mut count = 0;
        for entry in entries {
            table.raw(&entry.partition.stream.0.to_le_bytes());
            table.u32(entry.partition.index.0);
            table.u32(entry.batches_bytes);
            table.u64(entry.base_offset.0);
            count += 1;
        }
        assert!(count == self.entries, "the table is as long as the header says");
        let table_crc = crc32fast::hash(&frame[self.table_range()]);
        let header = &mut frame[..FRAME_HEADER_BYTES];
        let mut fields = FieldWriter::at(header, ENVELOPE_BYTES);
        fields.u32(self.entries);
        fields.u64(self.journal.0);
        fields.u64(self.sequence.0);
        fields.u64(self.position.0);
        fields.u64(self.durable.0);
        fields.u64(self.tail.0);
        fields.u32(self.table_at);
        fields.u32(table_crc);
        debug_assert!(fields.position() == FRAME_HEADER_BYTES);
        self.envelope().seal(header);
    }

    /// Decodes only the header at the start of `bytes`.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: no valid frame starts here.
    pub fn decode(bytes: &[u8]) -> Result<FrameHeader, FormatError> {
        Ok(FrameHeader::decode_with_crc(bytes)?.0)
    }

    /// Returns whether `bytes`, which failed to decode, are the remains of a frame header that was
    /// written for `journal` at `position`.
    #[must_use]
    pub fn is_remnant(bytes: &[u8], journal: JournalId, position: Position) -> bool {
        FRAME.is_remnant(bytes, (JOURNAL_AT, journal.0), (POSITION_AT, position.0))
    }

    /// Decodes the header and table of a whole frame.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the header or table is corrupt, or the table's sizes do not add up to the
    /// batches.
    pub fn decode_table(frame: &[u8]) -> Result<(FrameHeader, Vec<FrameEntry>), FormatError> {
        let (header, stored) = FrameHeader::decode_with_crc(frame)?;
        let needed = header.length_bytes();
        let what = Structure::JournalFrame;
        let Some(table) = frame.get(..needed).map(|frame| &frame[header.table_range()]) else {
            return Err(FormatError::Truncated { what, bytes: frame.len(), needed });
        };
        let computed = crc32fast::hash(table);
        if stored != computed {
            return Err(FormatError::PayloadCrc { what, stored, computed });
        }
        let mut fields = FieldReader::at(table, 0, what);
        let mut entries = Vec::with_capacity(header.entries as usize);
        let mut covered = FRAME_HEADER_BYTES;
        for _ in 0..header.entries {
            let stream = StreamId(fields.u128()?);
            let index = PartitionIndex(fields.u32()?);
            let batches_bytes = fields.u32()?;
            let base_offset = Offset(fields.u64()?);
            covered = covered.saturating_add(batches_bytes as usize);
            let partition = PartitionId { stream, index };
            entries.push(FrameEntry { partition, batches_bytes, base_offset });
        }
        if covered != header.table_at as usize {
            return Err(FRAME.field("bytes of batches", covered as u64));
        }
        Ok((header, entries))
    }

    /// Returns the size of the header, batches and table, without padding.
    #[must_use]
    pub fn length_bytes(&self) -> usize {
        self.table_at as usize + self.entries as usize * FRAME_ENTRY_BYTES
    }

    /// Returns the size including padding.
    #[must_use]
    pub fn padded_bytes(&self) -> usize {
        self.length_bytes().next_multiple_of(BLOCK_BYTES)
    }

    /// Returns the position of the first batch in the frame.
    #[must_use]
    pub fn batches_at(&self) -> usize {
        if self.is_large() { self.table_range().end } else { FRAME_HEADER_BYTES }
    }

    fn table_range(&self) -> std::ops::Range<usize> {
        let start = if self.is_large() { FRAME_HEADER_BYTES } else { self.table_at as usize };
        start..start + self.entries as usize * FRAME_ENTRY_BYTES
    }

    fn is_large(&self) -> bool {
        self.entries == 1 && self.length_bytes() > FRAME_BYTES_MAX
    }

    fn envelope(&self) -> Envelope {
        if self.is_large() { LARGE_FRAME } else { FRAME }
    }

    fn decode_with_crc(bytes: &[u8]) -> Result<(FrameHeader, u32), FormatError> {
        let envelope = LARGE_FRAME.or_earlier(bytes);
        let (mut fields, _) = envelope.open(bytes)?;
        let header = FrameHeader {
            entries: fields.u32()?,
            journal: JournalId(fields.u64()?),
            sequence: FrameSequence(fields.bounded("sequence")?),
            position: Position(fields.u64()?),
            durable: FrameSequence(fields.u64()?),
            tail: FrameSequence(fields.u64()?),
            table_at: fields.u32()?,
        };
        let table_crc = fields.u32()?;
        header.check_limits()?;
        if header.envelope().version != envelope.version {
            return Err(FRAME.field("length", header.length_bytes() as u64));
        }
        Ok((header, table_crc))
    }

    fn check_limits(&self) -> Result<(), FormatError> {
        let table_at = self.table_at as usize;
        let bytes_max = if self.is_large() { LARGE_FRAME_BYTES_MAX } else { FRAME_BYTES_MAX };
        if !(FRAME_HEADER_BYTES..bytes_max).contains(&table_at) {
            return Err(FRAME.field("table position", table_at as u64));
        }
        if self.entries == 0 || self.entries as usize > FRAME_BYTES_MAX / FRAME_ENTRY_BYTES {
            return Err(FRAME.field("entries", u64::from(self.entries)));
        }
        if self.padded_bytes() > bytes_max {
            return Err(FRAME.field("length", self.length_bytes() as u64));
        }
        if self.sequence.0 == 0 || self.durable > self.sequence || self.tail > self.durable {
            return Err(FRAME.field("sequence", self.sequence.0));
        }
        if !self.position.is_block_aligned() {
            return Err(FRAME.field("position", self.position.0));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries() -> Vec<FrameEntry> {
        (0..3)
            .map(|index| FrameEntry {
                partition: PartitionId { stream: StreamId(7), index: PartitionIndex(index) },
                batches_bytes: 10 + index,
                base_offset: Offset(u64::from(index) << 33),
            })
            .collect()
    }

    fn header() -> FrameHeader {
        FrameHeader {
            entries: 3,
            journal: JournalId(0x1122_3344_5566_7788),
            sequence: FrameSequence(9),
            position: Position(8192),
            durable: FrameSequence(8),
            tail: FrameSequence(3),
            table_at: 64 + 33,
        }
    }

    fn frame() -> Vec<u8> {
        let mut frame = vec![0xab; BLOCK_BYTES];
        header().write(&mut frame, entries().into_iter());
        frame
    }

    #[test]
    fn frame_is_read_back() {
        assert_eq!(FrameHeader::decode_table(&frame()), Ok((header(), entries())));
    }

    #[test]
    fn every_flipped_bit_of_header_and_table_is_seen() {
        let header = header();
        let table = header.table_at as usize..header.length_bytes();
        for at in (0..FRAME_HEADER_BYTES).chain(table) {
            for bit in 0..8 {
                let mut damaged = frame();
                damaged[at] ^= 1 << bit;
                assert!(FrameHeader::decode_table(&damaged).is_err(), "byte {at}, bit {bit}");
            }
        }
    }

    #[test]
    fn corrupt_header_is_recognised_as_a_remnant() {
        let journal = header().journal;
        let position = header().position;
        for at in 0..FRAME_HEADER_BYTES {
            let mut damaged = frame();
            damaged[at..][..4].iter_mut().for_each(|byte| *byte ^= 0x10);
            assert!(FrameHeader::is_remnant(&damaged, journal, position), "byte {at}");
        }
        let mut burst = frame();
        burst[23..40].fill(0xee);
        assert!(FrameHeader::is_remnant(&burst, journal, position));
        assert!(!FrameHeader::is_remnant(&frame(), JournalId(1), position), "forged by a producer");
        assert!(!FrameHeader::is_remnant(&[0; 64], journal, position));
    }

    #[test]
    fn truncated_frame_is_rejected() {
        let whole = frame();
        for bytes in 0..header().length_bytes() {
            assert!(FrameHeader::decode_table(&whole[..bytes]).is_err(), "{bytes} bytes");
        }
    }

    #[test]
    fn table_must_cover_the_batches() {
        let mut frame = vec![0; BLOCK_BYTES];
        FrameHeader { table_at: header().table_at + 1, ..header() }
            .write(&mut frame, entries().into_iter());
        assert!(matches!(FrameHeader::decode_table(&frame), Err(FormatError::Field { .. })));
    }

    #[test]
    fn journal_header_is_read_back() {
        let header =
            JournalHeader { journal: JournalId(5), file_bytes: 1 << 20, created: WallTime(77) };
        let mut block = vec![1; BLOCK_BYTES];
        header.write(&mut block);
        assert_eq!(JournalHeader::decode(&block), Ok(header));
    }

    #[test]
    fn frame_of_version_2_keeps_its_bytes() {
        let entry = FrameEntry { batches_bytes: 1 << 20, ..entries()[1] };
        let header = FrameHeader { entries: 1, table_at: 64 + entry.batches_bytes, ..header() };
        let mut frame = vec![0xab; header.length_bytes()];

        header.write(&mut frame, [entry].into_iter());

        let (head, batches) = frame.split_at(header.batches_at());
        crate::assert_golden("journal_frame_head.v2.bin", head);
        assert!(batches == vec![0xab; 1 << 20]);
        assert_eq!(FrameHeader::decode_table(&frame), Ok((header, vec![entry])));
        assert!(FrameHeader::decode_table(&frame[..frame.len() - 1]).is_err());
    }
}
