//! The first block of a segment file, written when the file is created.
//!
//! It contains no offsets, because a file is preallocated before the end of the previous segment is
//! known.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 24 | wrapped header, magic `PSEG`, version 1 |
//! | 24 | 16 | stream id |
//! | 40 | 4 | partition index |
//! | 44 | 8 | segment id, random |
//! | 52 | 8 | file bytes planned; a recycled file may be longer |
//! | 60 | 8 | created, microseconds since 1970 |
//! | 68 | | zeros to the end of the block |

use super::envelope::Envelope;
use super::error::{FormatError, Structure};
use super::fields::FieldVec;
use crate::WallTime;
use crate::id::{BLOCK_BYTES, PartitionId, PartitionIndex, Position, SegmentId, StreamId};

/// The position of a segment's first group.
pub const FIRST_GROUP_POSITION: Position = Position(BLOCK_BYTES as u64);

const ENVELOPE: Envelope = Envelope::of_payload(Structure::SegmentHeader, *b"PSEG", 1);

/// The header of a segment file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentHeader {
    /// The partition it belongs to.
    pub partition: PartitionId,
    /// The id, which is also the file's name.
    pub segment: SegmentId,
    /// The preallocated size of the file.
    pub file_bytes: u64,
    /// The time when the file was created.
    pub created: WallTime,
}

impl SegmentHeader {
    /// Fills `block` with the header and zero padding.
    ///
    /// # Panics
    ///
    /// If `block` is not exactly one block long.
    pub fn write(&self, block: &mut [u8]) {
        assert!(block.len() == BLOCK_BYTES);
        let mut fields = FieldVec::default();
        fields.u128(self.partition.stream.0);
        fields.u32(self.partition.index.0);
        fields.u64(self.segment.0);
        fields.u64(self.file_bytes);
        fields.u64(self.created.0);
        ENVELOPE.wrap_into(&fields.bytes, block);
    }

    /// Decodes the header at the start of `bytes`.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the bytes are not a valid segment header. The file is treated as orphaned
    /// and never deleted.
    pub fn decode(bytes: &[u8]) -> Result<SegmentHeader, FormatError> {
        let mut fields = ENVELOPE.unwrap(bytes)?;
        let stream = StreamId(fields.u128()?);
        let index = PartitionIndex(fields.u32()?);
        let header = SegmentHeader {
            partition: PartitionId { stream, index },
            segment: SegmentId(fields.u64()?),
            file_bytes: fields.u64()?,
            created: WallTime(fields.u64()?),
        };
        fields.end()?;
        Ok(header)
    }
}
