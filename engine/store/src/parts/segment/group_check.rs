//! Validates a group in memory: its header, each batch, and their consistency. It does no I/O.

use std::ops::Range;

use palisade_engine_format::id::{Offset, Position, SegmentId};
use palisade_engine_format::{BatchHeader, Chain, FormatError, GROUP_HEADER_BYTES, GroupHeader};

/// A group whose header is valid and matches the segment and position where it was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FoundGroup {
    /// The header.
    pub header: GroupHeader,
    /// The header's crc, which is mixed into the chain.
    pub header_crc: u32,
}

/// Decodes the group header at the start of `bytes`, which were read from `segment` at `position`.
///
/// # Errors
///
/// [`FormatError`]: no group starts here. A header for another segment or position is rejected too.
pub fn find_group(
    bytes: &[u8],
    segment: SegmentId,
    position: Position,
) -> Result<FoundGroup, FormatError> {
    let (header, header_crc) = GroupHeader::decode(bytes)?;
    let refuse = |field, value| FormatError::Field {
        what: palisade_engine_format::Structure::Group,
        field,
        value,
    };
    if header.segment != segment {
        return Err(refuse("segment id", header.segment.0));
    }
    if header.position != position {
        return Err(refuse("position", header.position.0));
    }
    Ok(FoundGroup { header, header_crc })
}

/// An iterator over the batches of a group. It does not check payloads.
///
/// It ends after the number of batches in the group header, or at the first error.
#[derive(Debug)]
pub struct GroupBatches<'a> {
    group: &'a [u8],
    header: GroupHeader,
    at: usize,
    next_offset: Offset,
    left: u32,
}

impl<'a> GroupBatches<'a> {
    /// Starts before the first batch. `group` must begin with the group header and may be
    /// truncated.
    #[must_use]
    pub fn new(group: &'a [u8], header: &GroupHeader) -> GroupBatches<'a> {
        let end = group.len().min(header.length_bytes as usize);
        GroupBatches {
            group: &group[..end],
            header: *header,
            at: GROUP_HEADER_BYTES,
            next_offset: header.base_offset,
            left: header.batches,
        }
    }

    /// Returns the base offset of the next batch.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.next_offset
    }

    /// Returns the position of the next batch, relative to the start of the group.
    #[must_use]
    pub fn next_at(&self) -> usize {
        self.at
    }

    #[inline]
    fn step(&mut self) -> Result<(BatchHeader, Range<usize>), FormatError> {
        let batch = BatchHeader::decode(self.group.get(self.at..).unwrap_or_default())?;
        let end = self.at + batch.total_bytes();
        let refuse = |field, value| FormatError::Field {
            what: palisade_engine_format::Structure::Batch,
            field,
            value,
        };
        if batch.stamp.base_offset != self.next_offset {
            return Err(refuse("base offset in its group", batch.stamp.base_offset.0));
        }
        let is_last = self.left == 1;
        let fits = if is_last {
            end == self.header.length_bytes as usize
        } else {
            end < self.header.length_bytes as usize
        };
        if !fits {
            return Err(refuse("total bytes in its group", batch.total_bytes() as u64));
        }
        if is_last && batch.next_offset() != self.header.next_offset {
            return Err(refuse("last offset in its group", batch.next_offset().0));
        }
        let range = self.at..end;
        self.at = end;
        self.next_offset = batch.next_offset();
        self.left -= 1;
        Ok((batch, range))
    }
}

impl Iterator for GroupBatches<'_> {
    type Item = Result<(BatchHeader, Range<usize>), FormatError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.left == 0 {
            return None;
        }
        let step = self.step();
        if step.is_err() {
            self.left = 0;
        }
        Some(step)
    }
}

/// Validates every batch of a group, including payloads, and passes their headers to `visit` once
/// all are valid.
///
/// Returns the chain after the group, computed from the chain in its header. The caller must check
/// that starting value.
///
/// # Errors
///
/// [`FormatError`]: the group is truncated or corrupt.
pub fn check_group(
    group: &[u8],
    found: &FoundGroup,
    mut visit: impl FnMut(&BatchHeader),
) -> Result<Chain, FormatError> {
    let header = &found.header;
    let mut chain = header.chain;
    for step in GroupBatches::new(group, header) {
        let (batch, range) = step?;
        batch.check_payload(group.get(range).unwrap_or_default())?;
        chain = chain.with_crc(batch.header_crc);
    }
    for (batch, _) in GroupBatches::new(group, header).flatten() {
        visit(&batch);
    }
    Ok(chain.with_crc(found.header_crc))
}
