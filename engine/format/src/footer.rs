//! The footer of a closed segment file, which holds a sparse index of its groups and batches.
//!
//! The footer is a cache. If it is missing or invalid, it is rebuilt from the groups, and it is
//! never trusted past the validated end of the segment.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 24 | wrapped header, magic `PFTR`, version 1 or 2 |
//! | 24 | 8 | segment id |
//! | 32 | 8 | base offset |
//! | 40 | 8 | end offset |
//! | 48 | 8 | end position, where this footer starts |
//! | 56 | 8 | last chain |
//! | 64 | 8 | first append time |
//! | 72 | 8 | last append time |
//! | 80 | 4 | index entries, at most 2^17; they may start after the first group |
//!
//! Each index entry has 24 bytes: offset, position of the group, append time of its first batch.
//!
//! In version 2, a count of 4 bytes and at most 2^17 batch starts follow. Each has 8 bytes: the
//! distance of its offset, and that of its position, from the start before it. The first one counts
//! from the base offset and from position 0.

use super::envelope::{Envelope, WRAPPED_HEADER_BYTES};
use super::error::{FormatError, Structure};
use super::fields::{FieldReader, FieldVec};
use super::group::Chain;
use crate::WallTime;
use crate::id::{BLOCK_BYTES, Offset, Position, SegmentId};

/// The maximum number of index entries per segment, and of batch starts. It bounds the footer to
/// about 4 MiB.
pub const INDEX_ENTRIES_MAX: usize = 1 << 17;

const ENVELOPE: Envelope = Envelope::of_payload(Structure::Footer, *b"PFTR", 2);

const ENTRY_BYTES: usize = 24;
const BATCH_START_BYTES: usize = 8;

/// Where a group of a segment starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexEntry {
    /// The group's base offset.
    pub offset: Offset,
    /// The position of its header.
    pub position: Position,
    /// The append time of its first batch.
    pub time: WallTime,
}

/// Where a batch of a segment starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchStart {
    /// The batch's base offset.
    pub offset: Offset,
    /// The position of its header.
    pub position: Position,
}

/// The summary and sparse index of a closed segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Footer {
    /// The segment.
    pub segment: SegmentId,
    /// The offset of its first record.
    pub base_offset: Offset,
    /// The offset after its last record.
    pub end_offset: Offset,
    /// Where its last group ends, and this footer starts.
    pub end_position: Position,
    /// The chain after its last group.
    pub last_chain: Chain,
    /// The append time of its first batch.
    pub first_time: WallTime,
    /// The append time of its last batch.
    pub last_time: WallTime,
    /// A sample of its groups, in order. Leading entries may be missing for groups written before a
    /// restart.
    pub entries: Vec<IndexEntry>,
    /// A denser sample of its batches, in order. Any of them may be missing.
    pub batches: Vec<BatchStart>,
}

impl Footer {
    /// Encodes the footer, padded with zeros to whole blocks.
    ///
    /// # Panics
    ///
    /// If there are more than [`INDEX_ENTRIES_MAX`] entries. The sparse index thins itself out
    /// before that.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        assert!(self.entries.len() <= INDEX_ENTRIES_MAX);
        let mut fields = FieldVec::default();
        fields.u64(self.segment.0);
        fields.u64(self.base_offset.0);
        fields.u64(self.end_offset.0);
        fields.u64(self.end_position.0);
        fields.u64(self.last_chain.0);
        fields.u64(self.first_time.0);
        fields.u64(self.last_time.0);
        fields.count(self.entries.len());
        for entry in &self.entries {
            fields.u64(entry.offset.0);
            fields.u64(entry.position.0);
            fields.u64(entry.time.0);
        }
        let distances = self.batch_distances();
        if !distances.is_empty() {
            fields.count(distances.len());
            distances.iter().flatten().for_each(|distance| fields.u32(*distance));
        }
        let version = if distances.is_empty() { 1 } else { 2 };
        let mut bytes = Envelope { version, ..ENVELOPE }.wrap(&fields.bytes);
        bytes.resize(bytes.len().next_multiple_of(BLOCK_BYTES), 0);
        bytes
    }

    /// The batch starts as they are stored. The list ends early at a distance that does not fit.
    fn batch_distances(&self) -> Vec<[u32; 2]> {
        let mut last = BatchStart { offset: self.base_offset, position: Position::ZERO };
        let distance = |start: &BatchStart| {
            let records = u32::try_from(start.offset.0 - last.offset.0).ok()?;
            let bytes = u32::try_from(start.position.0 - last.position.0).ok()?;
            last = *start;
            Some([records, bytes])
        };
        self.batches.iter().take(INDEX_ENTRIES_MAX).map_while(distance).collect()
    }

    /// Decodes the footer at the start of `bytes`.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the footer is invalid. Rebuild it from the segment's groups.
    pub fn decode(bytes: &[u8]) -> Result<Footer, FormatError> {
        let envelope = ENVELOPE.or_earlier(bytes);
        let mut fields = envelope.unwrap(bytes)?;
        let mut footer = Footer {
            segment: SegmentId(fields.u64()?),
            base_offset: Offset(fields.u64()?),
            end_offset: Offset(fields.u64()?),
            end_position: Position(fields.u64()?),
            last_chain: Chain(fields.u64()?),
            first_time: WallTime(fields.u64()?),
            last_time: WallTime(fields.u64()?),
            entries: fields.list(ENTRY_BYTES, |fields| {
                Ok(IndexEntry {
                    offset: Offset(fields.u64()?),
                    position: Position(fields.u64()?),
                    time: WallTime(fields.u64()?),
                })
            })?,
            batches: Vec::new(),
        };
        if envelope.version > 1 {
            footer.batches = footer.decode_batches(&mut fields)?;
        }
        fields.end()?;
        footer.check_order()?;
        Ok(footer)
    }

    /// Returns a footer's size, including padding, given its first block.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the block does not start a footer.
    pub fn padded_bytes(head: &[u8]) -> Result<usize, FormatError> {
        let bytes = ENVELOPE.or_earlier(head).wrapped_bytes(head)?;
        Ok(bytes.next_multiple_of(BLOCK_BYTES))
    }

    /// Returns the segment id in a footer's first block, or `None` if the block does not start a
    /// footer.
    #[doc(hidden)]
    pub fn segment_of(head: &[u8]) -> Option<SegmentId> {
        ENVELOPE.or_earlier(head).wrapped_bytes(head).ok()?;
        let id = head.get(WRAPPED_HEADER_BYTES..)?.first_chunk()?;
        Some(SegmentId(u64::from_le_bytes(*id)))
    }

    fn decode_batches(&self, fields: &mut FieldReader<'_>) -> Result<Vec<BatchStart>, FormatError> {
        let mut last = BatchStart { offset: self.base_offset, position: Position::ZERO };
        let batches = fields.list(BATCH_START_BYTES, |fields| {
            let offset = last.offset.checked_add(fields.u32()?.into());
            let position = Position(last.position.0.saturating_add(fields.u32()?.into()));
            let is_inside = last.position < position && position < self.end_position;
            let offset = offset.filter(|offset| is_inside && *offset <= self.end_offset);
            let offset = offset.ok_or_else(|| fields.refuse("batch start", position.0))?;
            last = BatchStart { offset, position };
            Ok(last)
        })?;
        if !(1..=INDEX_ENTRIES_MAX).contains(&batches.len()) {
            return Err(fields.refuse("batch starts", batches.len() as u64));
        }
        Ok(batches)
    }

    fn check_order(&self) -> Result<(), FormatError> {
        if self.entries.len() > INDEX_ENTRIES_MAX {
            return Err(ENVELOPE.field("index entries", self.entries.len() as u64));
        }
        if self.end_offset < self.base_offset {
            return Err(ENVELOPE.field("end offset", self.end_offset.0));
        }
        let in_order = |pair: &[IndexEntry]| {
            pair[0].offset <= pair[1].offset && pair[0].position < pair[1].position
        };
        let aligned = |entry: &IndexEntry| entry.position.is_block_aligned();
        if !self.entries.windows(2).all(in_order) || !self.entries.iter().all(aligned) {
            return Err(ENVELOPE.field("index order", self.entries.len() as u64));
        }
        let first_is_base =
            self.entries.first().is_none_or(|first| first.offset >= self.base_offset);
        let last_is_inside = self
            .entries
            .last()
            .is_none_or(|last| last.offset <= self.end_offset && last.position < self.end_position);
        if !first_is_base || !last_is_inside {
            return Err(ENVELOPE.field("index range", self.entries.len() as u64));
        }
        Ok(())
    }
}
