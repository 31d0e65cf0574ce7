//! How a batch's payload is encoded: the layout of its records, and its compression.
//!
//! One byte holds both: the layout in its low four bits, and the compression in its high four.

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

    /// Returns whether the stored payload is a sequence of length-prefixed records.
    pub(crate) fn is_framed(self) -> bool {
        self.layout != RecordLayout::Opaque && self.compression == Compression::None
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
    left: u32,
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
    fn exactly_seven_bytes_are_encodings() {
        let known = (0..=u8::MAX).filter_map(|byte| Encoding::from_byte(byte).ok());

        let bytes: Vec<u8> = known.map(Encoding::to_byte).collect();

        assert_eq!(bytes, [0x00, 0x01, 0x02, 0x10, 0x11, 0x20, 0x21]);
    }
}
