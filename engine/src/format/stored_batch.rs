//! A batch that was read from the log. Its bytes are validated and shared without copying.

use bytes::Bytes;

use super::batch::{BATCH_HEADER_BYTES, BatchHeader, BatchKind, Producer};
use super::descriptor::Descriptor;
use super::error::FormatError;
use super::record_batch::RECORD_PREFIX_BYTES;
use crate::id::{Epoch, Offset};
use crate::io::clock::WallTime;

/// One batch of the log. `Clone` increments a reference count and does not copy the bytes.
#[derive(Clone, Debug)]
pub struct StoredBatch {
    bytes: Bytes,
    header: BatchHeader,
}

impl StoredBatch {
    /// Decodes and fully validates the batch at the start of `bytes`, including its payload. Bytes
    /// after the batch are ignored.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the bytes are not a valid batch.
    pub fn decode(bytes: &Bytes) -> Result<StoredBatch, FormatError> {
        let header = BatchHeader::decode(bytes)?;
        header.check_payload(bytes)?;
        Ok(StoredBatch { bytes: bytes.slice(..header.total_bytes()), header })
    }

    /// Decodes the batch at the start of `bytes`, and validates only its header. Use this for bytes
    /// that this process has just written and still holds in memory.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the header is invalid, or the payload is truncated.
    pub fn decode_trusted(bytes: &Bytes) -> Result<StoredBatch, FormatError> {
        let header = BatchHeader::decode(bytes)?;
        let needed = header.total_bytes();
        if bytes.len() < needed {
            let what = super::error::Structure::Batch;
            return Err(FormatError::Truncated { what, bytes: bytes.len(), needed });
        }
        Ok(StoredBatch { bytes: bytes.slice(..needed), header })
    }

    /// Wraps bytes that are exactly one batch and were already checked against `header`.
    pub(crate) fn from_checked(bytes: Bytes, header: BatchHeader) -> StoredBatch {
        assert!(bytes.len() == header.total_bytes());
        StoredBatch { bytes, header }
    }

    /// Verifies the payload's checksum, for a batch that was read without verification.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the payload is corrupt.
    pub fn check_payload(&self) -> Result<(), FormatError> {
        self.header.check_payload(&self.bytes)
    }

    /// Returns the whole batch including its header, exactly as it is sent to a replica.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Returns a copy of the batch on the heap. Use this to keep a batch for long without pinning
    /// the engine's memory.
    #[must_use]
    pub fn copied(&self) -> StoredBatch {
        StoredBatch { bytes: Bytes::copy_from_slice(&self.bytes), header: self.header }
    }

    /// Returns the decoded header.
    #[must_use]
    #[doc(hidden)]
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns whether this is an epoch's marker, which has no records.
    #[must_use]
    pub fn is_marker(&self) -> bool {
        self.header.kind == BatchKind::Marker
    }

    /// Returns the payload: length-prefixed records, or a marker's descriptor.
    #[must_use]
    pub fn payload(&self) -> Bytes {
        self.bytes.slice(BATCH_HEADER_BYTES..)
    }

    /// Returns the descriptor of a marker, or `None` for a batch of records.
    ///
    /// # Errors
    ///
    /// [`FormatError`]: the marker is intact but its payload is not a valid descriptor, so the
    /// configuration of its epoch is unknown.
    pub fn descriptor(&self) -> Result<Option<Descriptor>, FormatError> {
        self.is_marker().then(|| Descriptor::decode(&self.payload())).transpose()
    }

    /// The offset of the first record.
    #[must_use]
    pub fn base_offset(&self) -> Offset {
        self.header.stamp.base_offset
    }

    /// The offset after the last record.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.header.next_offset()
    }

    /// The number of records; 0 for a marker.
    #[must_use]
    pub fn records(&self) -> u32 {
        self.header.records
    }

    /// The epoch of the owner that appended the batch.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.header.stamp.epoch
    }

    /// The server's time of the append.
    #[must_use]
    pub fn append_time(&self) -> WallTime {
        self.header.stamp.append_time
    }

    /// The client's time, or [`WallTime::UNKNOWN`] if the client set none.
    #[must_use]
    pub fn client_time(&self) -> WallTime {
        self.header.stamp.client_time
    }

    /// The producer that sent the batch.
    #[must_use]
    pub fn producer(&self) -> Producer {
        self.header.stamp.producer
    }

    /// Iterates over the records with their offsets.
    #[must_use]
    pub fn iter(&self) -> Records<'_> {
        Records {
            payload: &self.bytes[BATCH_HEADER_BYTES..],
            next_offset: self.base_offset(),
            left: self.records(),
        }
    }

    /// Returns the record at `offset` without copying it, or `None` if the offset is outside the
    /// batch.
    #[must_use]
    pub fn record_bytes(&self, offset: Offset) -> Option<Bytes> {
        let (_, record) = self.iter().find(|(at, _)| *at == offset)?;
        Some(self.bytes.slice_ref(record))
    }
}

impl<'a> IntoIterator for &'a StoredBatch {
    type Item = (Offset, &'a [u8]);
    type IntoIter = Records<'a>;

    fn into_iter(self) -> Records<'a> {
        self.iter()
    }
}

/// An iterator over the records of a batch and their offsets. It ends early only if an unverified
/// payload is corrupt.
#[derive(Clone, Debug)]
pub struct Records<'a> {
    payload: &'a [u8],
    next_offset: Offset,
    left: u32,
}

impl<'a> Iterator for Records<'a> {
    type Item = (Offset, &'a [u8]);

    fn next(&mut self) -> Option<(Offset, &'a [u8])> {
        if self.left == 0 {
            return None;
        }
        let (prefix, rest) = self.payload.split_first_chunk::<RECORD_PREFIX_BYTES>()?;
        let (record, rest) = rest.split_at_checked(u32::from_le_bytes(*prefix) as usize)?;
        let offset = self.next_offset;
        self.payload = rest;
        self.next_offset = Offset(offset.0 + 1);
        self.left -= 1;
        Some((offset, record))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (0, Some(self.left as usize))
    }
}
