//! The header of a batch. All integers are big-endian.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 8 | base offset |
//! | 8 | 4 | the bytes after this field |
//! | 12 | 4 | leader epoch |
//! | 16 | 1 | magic byte, 2 |
//! | 17 | 4 | CRC-32C of all that follows |
//! | 21 | 2 | attributes |
//! | 23 | 4 | last offset delta |
//! | 27 | 8 + 8 | base timestamp, maximum timestamp |
//! | 43 | 8 + 2 + 4 | producer id, producer epoch, base sequence |
//! | 57 | 4 | record count |

use crate::BatchError;
use crate::builder::BatchBuilder;
use crate::compression::{Compression, ZSTD_CODE, compress_hard};
use crate::record::{Body, Timestamps};

/// The size of a batch's header.
pub const HEADER_BYTES: usize = 61;

/// The size of the fields that a broker sets when it serves a batch. The CRC does not cover them.
pub const REWRITTEN_BYTES: usize = 16;

/// A broker stores batches of up to 4 MiB, including a header of its own.
const RETAINED_BYTES_MAX: usize = (4 << 20) - 4096;

pub(crate) const LENGTH_END: usize = 12;
pub(crate) const MAGIC: u8 = 2;
const MAGIC_AT: usize = 16;
const CRC_AT: usize = 17;
const ATTRIBUTES_AT: usize = 21;
const LAST_DELTA_AT: usize = 23;
const TIMESTAMP_MAX_AT: usize = 35;
const COUNT_AT: usize = 57;

/// The bits of the attributes, which are all in their second byte.
const CODEC_BITS: u8 = 0x07;
const APPEND_TIME_BIT: u8 = 0x08;
const TRANSACTION_BITS: u8 = 0x30;
const CONTROL_BIT: u8 = 0x20;

/// A batch whose header is consistent.
#[derive(Clone, Copy, Debug)]
pub struct Batch<'a> {
    bytes: &'a [u8],
    compression: Compression,
}

/// The idempotent producer of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    /// The producer's id, or -1 if it is not idempotent.
    pub id: i64,
    /// The producer's epoch.
    pub epoch: i16,
    /// The sequence number of the first record.
    pub sequence: i32,
}

impl<'a> Batch<'a> {
    /// Parses the header of exactly one batch. It checks neither the CRC nor the records.
    ///
    /// # Errors
    ///
    /// [`BatchError`]: the format, the length, the codec or the count is wrong.
    pub fn parse(bytes: &'a [u8]) -> Result<Batch<'a>, BatchError> {
        Some(Batch::parse_compacted(bytes)?)
            .filter(|it| it.count() == it.span())
            .ok_or(BatchError::Count)
    }

    /// Like [`parse`](Self::parse), but some of the batch's offsets may have no record.
    ///
    /// # Errors
    ///
    /// As for [`parse`](Self::parse).
    pub fn parse_compacted(bytes: &'a [u8]) -> Result<Batch<'a>, BatchError> {
        match bytes.get(MAGIC_AT) {
            Some(&magic) if magic != MAGIC => return Err(BatchError::Format(magic)),
            _ if bytes.len() < HEADER_BYTES => return Err(BatchError::Truncated),
            _ => {}
        }
        let compression = Compression::from_code(bytes[ATTRIBUTES_AT + 1] & CODEC_BITS)?;
        let batch = Batch { bytes, compression };
        let stated_bytes = u32::from_be_bytes(batch.field(8)) as usize;
        let last_delta = i32::from_be_bytes(batch.field(LAST_DELTA_AT));
        if stated_bytes > bytes.len() - LENGTH_END {
            Err(BatchError::Truncated)
        } else if stated_bytes < bytes.len() - LENGTH_END {
            Err(BatchError::Trailing)
        } else if last_delta < 0 || !(1..=batch.span()).contains(&batch.count()) {
            Err(BatchError::Count)
        } else {
            Ok(batch)
        }
    }

    /// Checks the CRC.
    ///
    /// # Errors
    ///
    /// [`BatchError::Crc`].
    pub fn check_crc(&self) -> Result<(), BatchError> {
        let matches = crc_of(self.bytes) == self.field(CRC_AT);
        if matches { Ok(()) } else { Err(BatchError::Crc) }
    }

    /// Checks the CRC and every record. Returns the highest timestamp, which some producers omit
    /// from the header.
    ///
    /// # Errors
    ///
    /// [`BatchError`]: a consumer could not read this batch.
    pub fn validate(&self) -> Result<i64, BatchError> {
        self.check_crc()?;
        self.body()?.records().try_fold(-1, |highest, record| Ok(record?.timestamp.max(highest)))
    }

    /// Like [`validate`](Self::validate), for a compacted topic.
    ///
    /// # Errors
    ///
    /// Also [`BatchError::MissingKey`].
    pub fn validate_keyed(&self) -> Result<i64, BatchError> {
        self.check_crc()?;
        self.body()?.records().try_fold(-1, |highest, record| {
            let record = record?;
            record.key.map(|_| record.timestamp.max(highest)).ok_or(BatchError::MissingKey)
        })
    }

    /// Returns the records, and decompresses them if necessary.
    ///
    /// # Errors
    ///
    /// [`BatchError::Decompression`] or [`BatchError::TooLarge`].
    pub fn body(&self) -> Result<Body<'a>, BatchError> {
        let timestamps = match self.bytes[ATTRIBUTES_AT + 1] & APPEND_TIME_BIT {
            0 => Timestamps::RelativeTo(i64::from_be_bytes(self.field(27))),
            _ => Timestamps::All(i64::from_be_bytes(self.field(TIMESTAMP_MAX_AT))),
        };
        let bytes = self.compression.decompress(&self.bytes[HEADER_BYTES..])?;
        Ok(Body { bytes, count: self.count(), span: self.span(), timestamps })
    }

    /// Returns the batch with only the records for which `keep` has `true`. They keep their offset
    /// deltas, and the batch ends at the last of them.
    ///
    /// The batch keeps its codec, unless it would then grow past what a broker stores, because its
    /// producer has compressed better. It gets zstd at a high level instead.
    ///
    /// # Errors
    ///
    /// [`BatchError`]: the batch is invalid, or no record is left.
    pub fn retain(&self, keep: &[bool]) -> Result<Vec<u8>, BatchError> {
        let body = self.body()?;
        let mut records = Vec::new();
        let mut count = 0u32;
        let mut last_delta = None;
        for (record, keep) in body.records().zip(keep) {
            let record = record?;
            if *keep {
                records.extend_from_slice(record.encoded);
                (count, last_delta) = (count + 1, Some(record.offset_delta));
            }
        }
        let mut batch = self.bytes[..HEADER_BYTES].to_vec();
        self.compression.compress(&records, &mut batch).or(Err(BatchError::TooLarge))?;
        if batch.len() > RETAINED_BYTES_MAX.max(self.bytes.len()) {
            batch.truncate(HEADER_BYTES);
            batch[ATTRIBUTES_AT + 1] = batch[ATTRIBUTES_AT + 1] & !CODEC_BITS | ZSTD_CODE;
            compress_hard(&records, &mut batch).or(Err(BatchError::TooLarge))?;
        }
        let length = u32::try_from(batch.len() - LENGTH_END).or(Err(BatchError::TooLarge))?;
        for (at, field) in
            [(8, length), (LAST_DELTA_AT, last_delta.ok_or(BatchError::Count)?), (COUNT_AT, count)]
        {
            batch[at..][..4].copy_from_slice(&field.to_be_bytes());
        }
        set_crc(&mut batch);
        Ok(batch)
    }

    /// Returns the batch with at least `span` offsets. The further ones have no records.
    #[must_use]
    pub fn stretched(&self, span: i32) -> Vec<u8> {
        let last_delta = i32::from_be_bytes(self.field(LAST_DELTA_AT)).max(span.saturating_sub(1));
        let mut batch = self.bytes.to_vec();
        batch[LAST_DELTA_AT..][..4].copy_from_slice(&last_delta.to_be_bytes());
        set_crc(&mut batch);
        batch
    }

    /// Returns the number of offsets, which exceeds that of the records only after compaction.
    #[must_use]
    pub fn span(&self) -> u32 {
        u32::from_be_bytes(self.field(LAST_DELTA_AT)) + 1
    }

    /// Returns the number of records.
    #[must_use]
    pub fn count(&self) -> u32 {
        u32::from_be_bytes(self.field(COUNT_AT))
    }

    /// Returns the codec of the records.
    #[must_use]
    pub fn compression(&self) -> Compression {
        self.compression
    }

    /// Returns whether the batch belongs to a transaction, or is a control batch.
    #[must_use]
    pub fn is_transactional(&self) -> bool {
        self.bytes[ATTRIBUTES_AT + 1] & TRANSACTION_BITS != 0
    }

    /// Returns whether this is a control batch, which only a broker may write.
    #[must_use]
    pub fn is_control(&self) -> bool {
        self.bytes[ATTRIBUTES_AT + 1] & CONTROL_BIT != 0
    }

    /// Returns the producer.
    #[must_use]
    pub fn producer(&self) -> Producer {
        Producer {
            id: i64::from_be_bytes(self.field(43)),
            epoch: i16::from_be_bytes(self.field(51)),
            sequence: i32::from_be_bytes(self.field(53)),
        }
    }

    /// Returns the bytes that replace the first [`REWRITTEN_BYTES`] when the batch is served at
    /// `base_offset`. The leader epoch is unknown.
    #[must_use]
    pub fn prefix_at(&self, base_offset: u64) -> [u8; REWRITTEN_BYTES] {
        let mut prefix = [0xff; REWRITTEN_BYTES];
        prefix[..8].copy_from_slice(&base_offset.to_be_bytes());
        prefix[8..LENGTH_END].copy_from_slice(&self.bytes[8..LENGTH_END]);
        prefix
    }

    /// Like [`prefix_at`](Self::prefix_at), with the epoch of the leader that appended the batch.
    #[must_use]
    pub fn prefix_in_epoch(&self, base_offset: u64, leader_epoch: i32) -> [u8; REWRITTEN_BYTES] {
        let mut prefix = self.prefix_at(base_offset);
        prefix[LENGTH_END..].copy_from_slice(&leader_epoch.to_be_bytes());
        prefix
    }

    fn field<const N: usize>(&self, at: usize) -> [u8; N] {
        *self.bytes[at..].first_chunk().expect("the header is complete")
    }
}

/// Gives all records of a batch the broker's time, as `LogAppendTime` does.
///
/// # Panics
///
/// If `batch` is shorter than a header.
pub fn set_append_time(batch: &mut [u8], time_ms: i64) {
    batch[ATTRIBUTES_AT + 1] |= APPEND_TIME_BIT;
    batch[TIMESTAMP_MAX_AT..][..8].copy_from_slice(&time_ms.to_be_bytes());
    set_crc(batch);
}

/// Returns a batch that takes one offset and has no record, as Kafka's compaction leaves one.
/// [`Batch`] does not parse it.
#[must_use]
pub fn empty_batch(offset: u64, leader_epoch: i32) -> Vec<u8> {
    placed(BatchBuilder::default().finish_unchecked(), offset, leader_epoch)
}

/// Returns a control batch that takes one offset, as at the end of a transaction. It names no
/// producer, so it ends nothing for a consumer.
#[must_use]
pub fn end_marker(offset: u64, leader_epoch: i32) -> Vec<u8> {
    placed(placeholder(), offset, leader_epoch)
}

fn placed(mut batch: Vec<u8>, offset: u64, leader_epoch: i32) -> Vec<u8> {
    batch[..8].copy_from_slice(&offset.to_be_bytes());
    batch[LENGTH_END..MAGIC_AT].copy_from_slice(&leader_epoch.to_be_bytes());
    batch
}

/// Returns the commit marker of a transaction without records. Some consumers deliver it as a
/// record, so use [`empty_batch`] instead.
#[doc(hidden)]
#[must_use]
pub fn placeholder() -> Vec<u8> {
    let mut builder = BatchBuilder::default();
    builder.push(0, Some(&[0, 0, 0, 1]), Some(&[0; 6]), std::iter::empty());
    let mut batch = builder.finish();
    batch[ATTRIBUTES_AT + 1] |= TRANSACTION_BITS;
    set_crc(&mut batch);
    batch
}

pub(crate) fn set_crc(batch: &mut [u8]) {
    let crc = crc_of(batch);
    batch[CRC_AT..ATTRIBUTES_AT].copy_from_slice(&crc);
}

fn crc_of(batch: &[u8]) -> [u8; 4] {
    crc32c::crc32c(&batch[ATTRIBUTES_AT..]).to_be_bytes()
}
