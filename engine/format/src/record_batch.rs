//! A batch as the application builds it: records and their checksum, without offsets yet.
//!
//! All per-byte work happens here, on the caller's thread. The shard only copies the payload once.

use bytes::Bytes;

use super::batch::{BATCH_BYTES_MAX, BATCH_HEADER_BYTES, BatchHeader, BatchKind, BatchStamp};
use super::compression::Compression;
use super::encoding::{Encoding, PayloadRecords, RecordLayout, has_valid_skips, split_record};
use super::record::Record;
use crate::transaction::Role;
use crate::{Producer, WallTime};

pub use super::record_batch_builder::RecordBatchBuilder;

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
/// # use palisade_engine_format as palisade_engine;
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
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordBatch {
    payload: Bytes,
    summary: PayloadSummary,
}

impl RecordBatch {
    pub(crate) fn of(payload: Bytes, summary: PayloadSummary) -> RecordBatch {
        RecordBatch { payload, summary }
    }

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
        RecordBatch::from_encoded(Encoding::PLAIN, payload, records, payload_crc)
    }

    /// Like [`from_payload`](Self::from_payload), for the [`payload`](Self::payload) of a batch in
    /// any encoding. A compressed payload is decompressed to validate it, and stored as it is.
    ///
    /// # Errors
    ///
    /// As for [`from_payload`](Self::from_payload) and [`decompressed`](Self::decompressed).
    pub fn from_encoded(
        encoding: Encoding,
        payload: Bytes,
        records: u32,
        payload_crc: u32,
    ) -> Result<RecordBatch, BatchError> {
        let summary = PayloadSummary::check(encoding, &payload, records, payload_crc)?;
        Ok(RecordBatch { payload, summary })
    }

    /// Like [`from_encoded`](Self::from_encoded), but returns the batch decompressed. A consumer
    /// thus decompresses it only once.
    ///
    /// # Errors
    ///
    /// As for [`from_encoded`](Self::from_encoded).
    pub fn decode(
        encoding: Encoding,
        payload: Bytes,
        records: u32,
        payload_crc: u32,
    ) -> Result<RecordBatch, BatchError> {
        if encoding.compression == Compression::None {
            return RecordBatch::from_encoded(encoding, payload, records, payload_crc);
        }
        check_crc(&payload, payload_crc)?;
        let payload = Bytes::from(encoding.compression.decompress(&payload)?);
        let encoding = Encoding::of(encoding.layout);
        let crc = crc32fast::hash(&payload);
        let (timestamp_max, lacks_key) = check_records(encoding.layout, &payload, records)?;
        Ok(RecordBatch {
            payload,
            summary: PayloadSummary { records, crc, encoding, timestamp_max, lacks_key, role: 0 },
        })
    }

    /// Like [`decode`](Self::decode), for a batch that compaction may have changed. The result must
    /// not be appended.
    #[doc(hidden)]
    pub fn decode_stored(
        encoding: Encoding,
        mut payload: Bytes,
        records: u32,
        payload_crc: u32,
    ) -> Result<RecordBatch, BatchError> {
        if !matches!(encoding.layout, RecordLayout::Sparse | RecordLayout::Gap) {
            return RecordBatch::decode(encoding, payload, records, payload_crc);
        }
        check_limits(&payload, records).and(check_crc(&payload, payload_crc))?;
        if encoding.compression != Compression::None {
            payload = encoding.compression.decompress(&payload)?.into();
        }
        let encoding = Encoding::of(encoding.layout);
        if !has_valid_skips(encoding, &payload, records) {
            return Err(BatchError::Malformed { payload_bytes: payload.len(), records });
        }
        Ok(RecordBatch {
            payload,
            summary: PayloadSummary { records, encoding, ..PayloadSummary::default() },
        })
    }

    /// Returns a batch with the content of a verified one, even if compaction has changed that.
    #[doc(hidden)]
    pub fn copy_of(stored: &crate::StoredBatch) -> Result<RecordBatch, BatchError> {
        let encoding = stored.encoding();
        let payload = stored.payload();
        let records = stored.records();
        let crc = stored.header().payload_crc;
        let checked = RecordBatch::decode_stored(encoding, payload.clone(), records, crc)?;
        Ok(RecordBatch { payload, summary: PayloadSummary { crc, encoding, ..checked.summary } })
    }

    /// Creates a batch that takes `records` offsets, and whose payload is stored and served
    /// untouched. Use it for the batches of another protocol, such as Kafka's.
    ///
    /// Read it with [`StoredBatch::payload`](super::StoredBatch::payload). To search by timestamp,
    /// append it with its highest one as the `client_time`.
    ///
    /// # Errors
    ///
    /// [`BatchError`]: the payload or `records` exceeds its limit.
    pub fn opaque(payload: Bytes, records: u32) -> Result<RecordBatch, BatchError> {
        check_limits(&payload, records)?;
        let crc = crc32fast::hash(&payload);
        let encoding = Encoding::of(RecordLayout::Opaque);
        let summary = PayloadSummary { records, crc, encoding, ..PayloadSummary::default() };
        Ok(RecordBatch { payload, summary })
    }

    /// Compresses the batch on the calling thread. A batch that is opaque, already compressed or
    /// would not shrink is returned unchanged.
    ///
    /// # Errors
    ///
    /// [`BatchError::CompressionUnavailable`]: enable the Cargo feature of that name.
    pub fn compressed(self, compression: Compression) -> Result<RecordBatch, BatchError> {
        if compression == Compression::None || !self.summary.encoding.is_framed() {
            return Ok(self);
        }
        let payload = compression.compress(&self.payload)?;
        if payload.len() >= self.payload.len() {
            return Ok(self);
        }
        let encoding = Encoding { compression, ..self.summary.encoding };
        let summary = PayloadSummary { crc: crc32fast::hash(&payload), encoding, ..self.summary };
        Ok(RecordBatch { payload: payload.into(), summary })
    }

    /// Returns the batch without its compression.
    ///
    /// # Errors
    ///
    /// [`BatchError::CompressionUnavailable`]: enable the Cargo feature of that name.
    pub fn decompressed(self) -> Result<RecordBatch, BatchError> {
        let PayloadSummary { records, crc, encoding, .. } = self.summary;
        match encoding.compression {
            Compression::None => Ok(self),
            _ => RecordBatch::decode(encoding, self.payload, records, crc),
        }
    }

    /// Iterates over the records without copying them.
    ///
    /// # Errors
    ///
    /// [`BatchError::Compressed`]: call [`decompressed`](Self::decompressed) first.
    pub fn iter(&self) -> Result<PayloadRecords<'_>, BatchError> {
        match self.summary.encoding {
            Encoding { layout, compression: Compression::None } => {
                Ok(PayloadRecords::new(&self.payload, layout, self.summary.records))
            }
            Encoding { compression, .. } => Err(BatchError::Compressed { compression }),
        }
    }

    /// Returns the layout and the compression of the payload.
    #[must_use]
    pub fn encoding(&self) -> Encoding {
        self.summary.encoding
    }

    /// Returns the payload as shared bytes, for example to send it.
    #[must_use]
    pub fn shared_payload(&self) -> &Bytes {
        &self.payload
    }

    #[doc(hidden)]
    pub fn summary(&self) -> &PayloadSummary {
        &self.summary
    }

    #[doc(hidden)]
    pub fn summary_mut(&mut self) -> &mut PayloadSummary {
        &mut self.summary
    }

    /// Returns the number of records. An append rejects an empty batch.
    #[must_use]
    pub fn records(&self) -> u32 {
        self.summary.records
    }

    /// Returns the encoded records, for `Partition::reserve`. They do
    /// not say what their [`encoding`](Self::encoding) is, so pass that on too: with
    /// [`from_encoded`](Self::from_encoded) or
    /// `commit_encoded`.
    #[must_use]
    pub fn payload(&self) -> &[u8] {
        &self.payload
    }

    /// Returns the CRC-32 of the payload.
    #[must_use]
    pub fn payload_crc(&self) -> u32 {
        self.summary.crc
    }

    /// Returns whether the batch has no records.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.summary.records == 0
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
        self.summary.write_batch(target, &self.payload, stamp)
    }
}

/// What a batch's header says about a payload that has been validated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PayloadSummary {
    pub records: u32,
    pub(crate) crc: u32,
    pub(crate) encoding: Encoding,
    pub timestamp_max: WallTime,
    /// Some record has no key. The keys of an opaque batch are not checked.
    pub lacks_key: bool,
    /// The byte for its role in a transaction, which the shard sets when it admits the batch.
    pub(crate) role: u8,
}

#[doc(hidden)]
impl PayloadSummary {
    /// Validates an already encoded payload.
    pub fn check(
        encoding: Encoding,
        payload: &[u8],
        records: u32,
        crc: u32,
    ) -> Result<PayloadSummary, BatchError> {
        check_limits(payload, records)?;
        // The fields are public, so a caller can combine them into an encoding that has no byte.
        Encoding::from_byte(encoding.to_byte())?;
        // The checksum reads the payload in order, and so loads it into the CPU cache fastest.
        let is_intact = check_crc(payload, crc);
        let (timestamp_max, lacks_key) = match encoding.compression {
            Compression::None => check_records(encoding.layout, payload, records)?,
            compressed => {
                check_records(encoding.layout, &compressed.decompress(payload)?, records)?
            }
        };
        is_intact?;
        Ok(PayloadSummary { records, crc, encoding, timestamp_max, lacks_key, role: 0 })
    }

    /// Gives the batch a role in a transaction. Returns the producer that its stamp must have.
    pub fn set_role(&mut self, role: Role, sender: Producer) -> Producer {
        let fields;
        (self.role, fields) = role.encode(sender);
        fields
    }

    /// Writes a header and a copy of the payload at the start of `target`. Returns the size
    /// written.
    pub fn write_batch(&self, target: &mut [u8], payload: &[u8], stamp: &BatchStamp) -> usize {
        let batch = &mut target[..BATCH_HEADER_BYTES + payload.len()];
        batch[BATCH_HEADER_BYTES..].copy_from_slice(payload);
        self.write_header(batch, stamp);
        batch.len()
    }

    /// Writes the header at the start of `batch`, whose payload is already in place.
    pub fn write_header(&self, batch: &mut [u8], stamp: &BatchStamp) {
        assert!(self.records > 0, "an empty batch reached the log");
        let kind = (BatchKind::Records, self.encoding, self.role);
        BatchHeader::write_encoded(batch, kind, self.records, self.crc, stamp);
    }
}

fn check_limits(payload: &[u8], records: u32) -> Result<(), BatchError> {
    let bytes = BATCH_HEADER_BYTES.saturating_add(payload.len());
    if bytes > BATCH_BYTES_MAX {
        return Err(BatchError::BatchTooLarge { bytes, bytes_max: BATCH_BYTES_MAX });
    }
    if records > RECORDS_PER_BATCH_MAX {
        return Err(BatchError::TooManyRecords { records_max: RECORDS_PER_BATCH_MAX });
    }
    Ok(())
}

fn check_crc(payload: &[u8], expected: u32) -> Result<(), BatchError> {
    let found = crc32fast::hash(payload);
    if found == expected { Ok(()) } else { Err(BatchError::Checksum { expected, found }) }
}

/// Checks that an uncompressed payload has exactly `records` records, and returns their highest
/// timestamp and whether one has no key.
fn check_records(
    layout: RecordLayout,
    payload: &[u8],
    records: u32,
) -> Result<(WallTime, bool), BatchError> {
    let malformed = BatchError::Malformed { payload_bytes: payload.len(), records };
    let mut rest = payload;
    let mut timestamp_max = WallTime::UNKNOWN;
    let mut lacks_key = match layout {
        RecordLayout::Opaque => return Ok((timestamp_max, false)),
        RecordLayout::Sparse | RecordLayout::Gap => return Err(BatchError::Compacted),
        RecordLayout::Plain => records > 0,
        RecordLayout::Keyed => false,
    };
    for _ in 0..records {
        let record;
        (record, rest) = split_record(rest).ok_or(malformed)?;
        if layout == RecordLayout::Keyed {
            let record = Record::decode(record).filter(Record::has_valid_headers);
            let record = record.ok_or(malformed)?;
            timestamp_max = timestamp_max.max(record.timestamp());
            lacks_key |= record.key().is_none();
        }
    }
    if rest.is_empty() { Ok((timestamp_max, lacks_key)) } else { Err(malformed) }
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
    /// A record's key exceeds [`KEY_BYTES_MAX`](crate::record::KEY_BYTES_MAX).
    #[error("the key has {bytes} bytes; at most {bytes_max} are allowed")]
    KeyTooLarge {
        /// The size of the key.
        bytes: usize,
        /// The size limit.
        bytes_max: usize,
    },
    /// A record's headers exceed [`HEADERS_BYTES_MAX`](crate::record::HEADERS_BYTES_MAX).
    #[error("the headers have {bytes} bytes; at most {bytes_max} are allowed")]
    HeadersTooLarge {
        /// The encoded size of the headers.
        bytes: usize,
        /// The size limit.
        bytes_max: usize,
    },
    /// The byte stands for no [`Encoding`] of this release.
    #[error("{byte:#04x} is not a known encoding of a batch")]
    UnknownEncoding {
        /// The byte.
        byte: u8,
    },
    /// This build lacks the codec.
    #[error("this program was built without the Cargo feature `{compression}`")]
    CompressionUnavailable {
        /// The missing codec.
        compression: Compression,
    },
    /// The compressed payload is invalid, or has another size than it states.
    #[error("the payload is not {compression} data of the stated {stated_bytes} bytes")]
    Decompression {
        /// The codec.
        compression: Compression,
        /// The uncompressed size that the payload states.
        stated_bytes: usize,
    },
    /// Only compaction writes sparse batches and gaps.
    #[error("a compacted batch cannot be appended; build a new batch from its records")]
    Compacted,
    /// The call needs a batch that is not compressed.
    #[error("the batch is compressed with {compression}; decompress it first")]
    Compressed {
        /// The codec.
        compression: Compression,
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

        assert_eq!(take(&made.payload, 2, made.payload_crc()).unwrap().bytes(), made.bytes());

        let cut = &made.payload[..made.payload.len() - 1];
        assert!(matches!(take(cut, 2, 0), Err(BatchError::Malformed { .. })));
        assert!(matches!(take(&made.payload, 3, 0), Err(BatchError::Malformed { .. })));
        assert!(matches!(take(&made.payload, 2, 0), Err(BatchError::Checksum { .. })));
        let large = vec![0; BATCH_BYTES_MAX];
        assert!(matches!(take(&large, 1, 0), Err(BatchError::BatchTooLarge { .. })));
    }
}
