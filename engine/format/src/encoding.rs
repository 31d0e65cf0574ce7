//! How a batch's payload is encoded: the layout of its records, and its compression.
//!
//! One byte holds both: the layout in its low four bits, and the compression in its high four.
//!
//! A sparse payload is a keyed one, in which a *skip* stands for each run of removed records. A
//! skip is a record of four bytes, which no keyed record can be, and holds their number.
//!
//! The layouts are 0 plain, 1 keyed, 2 opaque, 3 sparse and 4 gap. The compressions are 0 none, 1
//! LZ4 and 2 zstd. The payload crc covers the stored bytes.

use super::compression::Compression;
use super::record::Record;
use super::record_batch::{BatchError, RECORD_PREFIX_BYTES};

/// The layout of the records in an uncompressed payload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum RecordLayout {
    /// Each record is a little-endian `u32` length followed by its value.
    #[default]
    Plain,
    /// Each record also has a timestamp, an optional key and headers; see [`Record`].
    Keyed,
    /// The engine does not interpret the payload; see
    /// [`RecordBatch::opaque`](super::RecordBatch::opaque).
    Opaque,
    /// A keyed batch from which compaction has removed some records. It cannot be appended.
    Sparse,
    /// Offsets without records: compaction has removed them, or their transaction was aborted, or
    /// the offset marks the end of a transaction. It has no payload, and cannot be appended.
    Gap,
}

/// The layout and the compression of a batch's payload. The default is plain and uncompressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Encoding {
    /// The layout of the records, after decompression.
    pub layout: RecordLayout,
    /// The compression of the whole payload.
    pub compression: Compression,
}

impl Encoding {
    #[doc(hidden)]
    pub const PLAIN: Encoding = Encoding::of(RecordLayout::Plain);

    pub(crate) const fn of(layout: RecordLayout) -> Encoding {
        Encoding { layout, compression: Compression::None }
    }

    /// Returns the byte that stands for this encoding on disk, which a protocol can use too.
    #[must_use]
    pub fn to_byte(self) -> u8 {
        let layout = match self.layout {
            RecordLayout::Plain => 0,
            RecordLayout::Keyed => 1,
            RecordLayout::Opaque => 2,
            RecordLayout::Sparse => 3,
            RecordLayout::Gap => 4,
        };
        let compression = match self.compression {
            Compression::None => 0,
            Compression::Lz4 => 1,
            Compression::Zstd => 2,
        };
        compression << 4 | layout
    }

    /// Reverses [`to_byte`](Self::to_byte).
    ///
    /// # Errors
    ///
    /// [`BatchError::UnknownEncoding`]: no encoding has this byte.
    pub fn from_byte(byte: u8) -> Result<Encoding, BatchError> {
        let layout = match byte & 0x0f {
            0 => RecordLayout::Plain,
            1 => RecordLayout::Keyed,
            2 if byte >> 4 == 0 => RecordLayout::Opaque,
            3 => RecordLayout::Sparse,
            4 if byte >> 4 == 0 => RecordLayout::Gap,
            _ => return Err(BatchError::UnknownEncoding { byte }),
        };
        let compression = match byte >> 4 {
            0 => Compression::None,
            1 => Compression::Lz4,
            2 => Compression::Zstd,
            _ => return Err(BatchError::UnknownEncoding { byte }),
        };
        Ok(Encoding { layout, compression })
    }

    /// Returns whether the stored payload has one length-prefixed record for each offset.
    pub(crate) fn is_framed(self) -> bool {
        matches!(self.layout, RecordLayout::Plain | RecordLayout::Keyed)
            && self.compression == Compression::None
    }

    pub(crate) fn batch_version(self) -> u16 {
        match self.layout {
            _ if self == Encoding::PLAIN => 1,
            RecordLayout::Sparse | RecordLayout::Gap => 3,
            _ => 2,
        }
    }
}

/// Returns whether a sparse batch or a gap accounts for exactly `records` offsets.
pub(crate) fn has_valid_skips(encoding: Encoding, mut payload: &[u8], records: u32) -> bool {
    if encoding != Encoding::of(RecordLayout::Sparse) {
        return encoding.layout != RecordLayout::Gap || payload.is_empty();
    }
    let mut offsets = 0;
    while let Some((record, rest)) = split_record(payload) {
        let Some(count) = as_skip(record).or(Record::decode(record).map(|_| 1)) else {
            return false;
        };
        offsets += u64::from(count);
        payload = rest;
    }
    payload.is_empty() && offsets == u64::from(records)
}

fn as_skip(record: &[u8]) -> Option<u32> {
    record.try_into().ok().map(u32::from_le_bytes)
}

/// Appends the skip for `records` removed records, if there are any.
pub(crate) fn push_skip(payload: &mut Vec<u8>, records: u32) {
    if records > 0 {
        payload.extend([4, records].into_iter().flat_map(u32::to_le_bytes));
    }
}

/// Splits the first record's bytes from an uncompressed payload. Returns `None` if the payload
/// ends inside that record.
#[inline]
pub(crate) fn split_record(payload: &[u8]) -> Option<(&[u8], &[u8])> {
    let (prefix, rest) = payload.split_first_chunk::<RECORD_PREFIX_BYTES>()?;
    rest.split_at_checked(u32::from_le_bytes(*prefix) as usize)
}

/// Iterates over the records of an uncompressed payload. An opaque payload counts as one record.
#[derive(Clone, Debug)]
pub struct PayloadRecords<'a> {
    rest: &'a [u8],
    layout: RecordLayout,
    /// The offsets after the last record that was returned.
    pub(crate) left: u32,
}

impl<'a> PayloadRecords<'a> {
    pub(crate) fn new(payload: &'a [u8], layout: RecordLayout, records: u32) -> PayloadRecords<'a> {
        let left = if layout == RecordLayout::Opaque { records.min(1) } else { records };
        PayloadRecords { rest: payload, layout, left }
    }

    /// Returns the size of the records that have not been returned.
    pub(crate) fn rest_bytes(&self) -> usize {
        self.rest.len()
    }

    /// Pairs each record with its offset, given the first offset of the batch.
    #[doc(hidden)]
    #[inline]
    pub fn with_offsets(mut self, base: u64) -> impl Iterator<Item = (u64, Record<'a>)> {
        let count = self.left;
        std::iter::from_fn(move || {
            self.next().map(|it| (base.wrapping_add(u64::from(count - self.left - 1)), it))
        })
    }

    #[cold]
    fn after_skips(&mut self, mut record: &'a [u8]) -> Option<Record<'a>> {
        while let Some(removed) = as_skip(record) {
            self.left = self.left.checked_sub(removed)?;
            (record, self.rest) = split_record(self.rest)?;
        }
        Record::decode(record)
    }
}

impl<'a> Iterator for PayloadRecords<'a> {
    type Item = Record<'a>;

    #[inline]
    fn next(&mut self) -> Option<Record<'a>> {
        self.left = self.left.checked_sub(1)?;
        if self.layout == RecordLayout::Opaque {
            return Some(Record::new(self.rest));
        }
        let (record, rest) = split_record(self.rest)?;
        self.rest = rest;
        match self.layout {
            RecordLayout::Keyed => Record::decode(record),
            RecordLayout::Sparse => self.after_skips(record),
            // The payload of an abort list holds no records.
            RecordLayout::Gap => None,
            _ => Some(Record::new(record)),
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (0, Some(self.left as usize))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_eleven_bytes_are_encodings() {
        let known = (0..=u8::MAX).filter_map(|byte| Encoding::from_byte(byte).ok());

        let bytes: Vec<u8> = known.map(Encoding::to_byte).collect();

        assert_eq!(bytes, [0x00, 0x01, 0x02, 0x03, 0x04, 0x10, 0x11, 0x13, 0x20, 0x21, 0x23]);
    }
}
