//! A batch as the application builds it: records and their checksum, without offsets yet.
//!
//! All per-byte work happens here, on the caller's thread. The shard only copies the payload once.

use bytes::Bytes;

use super::batch::{BATCH_BYTES_MAX, BATCH_HEADER_BYTES, BatchHeader, BatchKind, BatchStamp};

/// The maximum number of records in a batch.
pub const RECORDS_PER_BATCH_MAX: u32 = 1 << 20;

/// The size of the length prefix before each record.
pub const RECORD_PREFIX_BYTES: usize = 4;

/// An ordered list of records that is appended atomically: either all of them become readable or
/// none does.
///
/// # Examples
///
/// ```
/// use palisade_engine::RecordBatch;
///
/// let mut builder = RecordBatch::builder();
/// builder.push(b"first")?;
/// builder.push(b"second")?;
/// let batch = builder.finish();
///
/// assert_eq!(batch.records(), 2);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct RecordBatch {
    payload: Bytes,
    records: u32,
    payload_crc: u32,
}

impl RecordBatch {
    /// Returns a builder with no records.
    #[must_use]
    pub fn builder() -> RecordBatchBuilder {
        RecordBatchBuilder::default()
    }

    /// Creates a batch of one record.
    ///
    /// # Errors
    ///
    /// [`BatchError::BatchTooLarge`]: the record is too large for any batch.
    pub fn single(record: &[u8]) -> Result<RecordBatch, BatchError> {
        let mut builder = RecordBatchBuilder::with_capacity(RECORD_PREFIX_BYTES + record.len());
        builder.push(record)?;
        Ok(builder.finish())
    }

    /// Creates a batch from an already encoded payload, such as a client's, without copying it.
    ///
    /// The payload holds, for each record, a little-endian `u32` length and the record's bytes.
    /// `payload_crc` is its CRC-32.
    ///
    /// # Errors
    ///
    /// [`BatchError`]: the payload exceeds a limit, does not hold exactly `records` records, or
    /// does not match the checksum.
    pub fn from_payload(
        payload: Bytes,
        records: u32,
        payload_crc: u32,
    ) -> Result<RecordBatch, BatchError> {
        check_payload(&payload, records, payload_crc)?;
        Ok(RecordBatch { payload, records, payload_crc })
    }

    /// Returns the number of records. An append rejects an empty batch.
    #[must_use]
    pub fn records(&self) -> u32 {
        self.records
    }

    /// Returns the encoded records, for [`Partition::reserve`](crate::Partition::reserve).
    #[must_use]
    pub fn payload(&self) -> &[u8] {
        &self.payload
    }

    /// Returns the CRC-32 of the payload.
    #[must_use]
    pub fn payload_crc(&self) -> u32 {
        self.payload_crc
    }

    /// Returns whether the batch has no records.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.records == 0
    }

    /// Returns the size of the batch in the log, including its header.
    #[must_use]
    pub fn bytes(&self) -> usize {
        BATCH_HEADER_BYTES + self.payload.len()
    }

    /// Writes the whole batch, as every replica stores it, at the start of `target`. This is the
    /// only copy on the append path. Returns the size written, which is [`bytes`](Self::bytes).
    ///
    /// # Panics
    ///
    /// If `target` is too short or the batch is empty. The engine checks both when it admits an
    /// append.
    #[doc(hidden)]
    pub fn write_into(&self, target: &mut [u8], stamp: &BatchStamp) -> usize {
        write_batch(target, &self.payload, self.records, self.payload_crc, stamp)
    }
}

/// Validates an already encoded payload.
pub(crate) fn check_payload(
    payload: &[u8],
    records: u32,
    payload_crc: u32,
) -> Result<(), BatchError> {
    let bytes = BATCH_HEADER_BYTES.saturating_add(payload.len());
    if bytes > BATCH_BYTES_MAX {
        return Err(BatchError::BatchTooLarge { bytes, bytes_max: BATCH_BYTES_MAX });
    }
    if records > RECORDS_PER_BATCH_MAX {
        return Err(BatchError::TooManyRecords { records_max: RECORDS_PER_BATCH_MAX });
    }
    if count_records(payload) != Some(records) {
        return Err(BatchError::Malformed { payload_bytes: payload.len(), records });
    }
    let found = crc32fast::hash(payload);
    if found != payload_crc {
        return Err(BatchError::Checksum { expected: payload_crc, found });
    }
    Ok(())
}

/// Writes a header and a copy of the payload at the start of `target`. Returns the size written.
pub(crate) fn write_batch(
    target: &mut [u8],
    payload: &[u8],
    records: u32,
    payload_crc: u32,
    stamp: &BatchStamp,
) -> usize {
    assert!(records > 0, "an empty batch reached the log");
    let batch = &mut target[..BATCH_HEADER_BYTES + payload.len()];
    batch[BATCH_HEADER_BYTES..].copy_from_slice(payload);
    BatchHeader::write(batch, BatchKind::Records, records, payload_crc, stamp);
    batch.len()
}

/// Collects records for a [`RecordBatch`].
#[derive(Clone, Debug, Default)]
pub struct RecordBatchBuilder {
    payload: Vec<u8>,
    records: u32,
}

impl RecordBatchBuilder {
    /// Creates a builder with capacity for `payload_bytes`. Each record needs its own length plus a
    /// 4-byte prefix.
    #[must_use]
    pub fn with_capacity(payload_bytes: usize) -> RecordBatchBuilder {
        let payload = Vec::with_capacity(payload_bytes.min(BATCH_BYTES_MAX));
        RecordBatchBuilder { payload, records: 0 }
    }

    /// Adds one record, which may be empty.
    ///
    /// # Errors
    ///
    /// [`BatchError`]: the batch is full. The record was not added and the builder is unchanged;
    /// finish this batch and start another.
    pub fn push(&mut self, record: &[u8]) -> Result<(), BatchError> {
        let bytes = self.bytes().saturating_add(RECORD_PREFIX_BYTES).saturating_add(record.len());
        if bytes > BATCH_BYTES_MAX {
            return Err(BatchError::BatchTooLarge { bytes, bytes_max: BATCH_BYTES_MAX });
        }
        if self.records == RECORDS_PER_BATCH_MAX {
            return Err(BatchError::TooManyRecords { records_max: RECORDS_PER_BATCH_MAX });
        }
        self.payload.extend_from_slice(&prefix_of(record));
        self.payload.extend_from_slice(record);
        self.records += 1;
        Ok(())
    }

    /// Returns the number of records added so far.
    #[must_use]
    pub fn records(&self) -> u32 {
        self.records
    }

    /// Returns the size that the batch would have in the log, including its header.
    #[must_use]
    pub fn bytes(&self) -> usize {
        BATCH_HEADER_BYTES + self.payload.len()
    }

    /// Computes the payload's checksum and returns the batch.
    #[must_use]
    pub fn finish(self) -> RecordBatch {
        let payload_crc = crc32fast::hash(&self.payload);
        RecordBatch { payload: self.payload.into(), records: self.records, payload_crc }
    }
}

fn prefix_of(record: &[u8]) -> [u8; RECORD_PREFIX_BYTES] {
    u32::try_from(record.len()).expect("below BATCH_BYTES_MAX").to_le_bytes()
}

/// Counts the records of a payload. Returns `None` if the payload ends inside a record.
fn count_records(mut payload: &[u8]) -> Option<u32> {
    let mut records = 0u32;
    while !payload.is_empty() {
        let (prefix, rest) = payload.split_first_chunk::<RECORD_PREFIX_BYTES>()?;
        (_, payload) = rest.split_at_checked(u32::from_le_bytes(*prefix) as usize)?;
        records = records.checked_add(1)?;
    }
    Some(records)
}

/// The reason why a batch could not be built.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BatchError {
    /// The batch would exceed the size limit.
    #[error("the batch would have {bytes} bytes; at most {bytes_max} are allowed")]
    BatchTooLarge {
        /// The size that the batch would have.
        bytes: usize,
        /// The size limit.
        bytes_max: usize,
    },
    /// The batch would exceed the limit on its number of records.
    #[error("a batch holds at most {records_max} records")]
    TooManyRecords {
        /// The maximum number of records.
        records_max: u32,
    },
    /// The payload does not consist of the stated number of records.
    #[error("{payload_bytes} bytes do not hold exactly {records} records")]
    Malformed {
        /// The payload's length.
        payload_bytes: usize,
        /// The stated number of records.
        records: u32,
    },
    /// The payload does not match its checksum, so it changed after it was encoded.
    #[error("the payload's checksum is {found:08x}, not {expected:08x}")]
    Checksum {
        /// The checksum that was passed in.
        expected: u32,
        /// The checksum computed from the payload.
        found: u32,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_payload_is_validated() {
        let mut builder = RecordBatch::builder();
        builder.push(b"abc").unwrap();
        builder.push(b"").unwrap();
        let made = builder.finish();
        let take = |payload: &[u8], records, crc| {
            RecordBatch::from_payload(Bytes::copy_from_slice(payload), records, crc)
        };

        assert_eq!(take(&made.payload, 2, made.payload_crc).unwrap().bytes(), made.bytes());

        let cut = &made.payload[..made.payload.len() - 1];
        assert!(matches!(take(cut, 2, 0), Err(BatchError::Malformed { .. })));
        assert!(matches!(take(&made.payload, 3, 0), Err(BatchError::Malformed { .. })));
        assert!(matches!(take(&made.payload, 2, 0), Err(BatchError::Checksum { .. })));
        let large = vec![0; BATCH_BYTES_MAX];
        assert!(matches!(take(&large, 1, 0), Err(BatchError::BatchTooLarge { .. })));
    }
}
