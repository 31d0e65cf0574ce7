//! Record batches on the client side: building them for appends, and parsing them from responses.
//!
//! They wrap the engine's batches, so the log stores the same bytes.

use bytes::Bytes;
use palisade_engine::error::BatchError;
use palisade_engine::{Compression, Encoding, Record, RecordLayout, WallTime};
use palisade_engine_format::BATCH_HEADER_BYTES;

use super::WireError;
use super::data::BatchFormat;
use super::data::BatchHead;

/// The maximum payload of one batch: the engine's batch limit minus space for the header.
pub const PAYLOAD_BYTES_MAX: usize = palisade_engine::BATCH_BYTES_MAX - 4096;
/// The maximum number of records in one batch.
pub const RECORDS_PER_BATCH_MAX: u32 = palisade_engine::RECORDS_PER_BATCH_MAX;

const LENGTH_BYTES: usize = 4;

/// Decoding a response stops at this size. One response can have thousands of small batches that
/// each decompress to megabytes.
const DECODED_BYTES_MAX: usize = 16 << 20;

/// Records to append as one batch. Cloning shares the bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordBatch(palisade_engine::RecordBatch);

impl From<palisade_engine::RecordBatch> for RecordBatch {
    fn from(batch: palisade_engine::RecordBatch) -> RecordBatch {
        RecordBatch(batch)
    }
}

impl RecordBatch {
    /// Starts an empty batch with an initial capacity of `bytes`.
    #[must_use]
    pub fn builder(bytes: usize) -> RecordBatchBuilder {
        RecordBatchBuilder(palisade_engine::RecordBatchBuilder::with_capacity(bytes))
    }

    /// Wraps an encoded payload after checking its record count and, if given, its checksum.
    ///
    /// # Errors
    ///
    /// [`WireError`] if the payload is too large, malformed or corrupted.
    pub fn from_payload(
        payload: Bytes,
        records: u32,
        payload_crc: Option<u32>,
    ) -> Result<RecordBatch, WireError> {
        if payload.len() > PAYLOAD_BYTES_MAX {
            return Err(too_large("a payload", payload.len(), PAYLOAD_BYTES_MAX));
        }
        let payload_crc = payload_crc.unwrap_or_else(|| crc32fast::hash(&payload));
        let batch = palisade_engine::RecordBatch::from_payload(payload, records, payload_crc);
        batch.map(RecordBatch).map_err(invalid)
    }

    /// Compresses the batch on the calling thread, unless that would not shrink it.
    ///
    /// # Errors
    ///
    /// [`BatchError::CompressionUnavailable`]: enable the Cargo feature of that name.
    pub fn compressed(self, compression: Compression) -> Result<RecordBatch, BatchError> {
        self.0.compressed(compression).map(RecordBatch)
    }

    /// Returns the layout and the compression of the payload.
    #[must_use]
    #[inline]
    pub fn encoding(&self) -> Encoding {
        self.0.encoding()
    }

    /// Returns the number of records in the batch.
    #[must_use]
    #[inline]
    pub fn records(&self) -> u32 {
        self.0.records()
    }

    /// Returns the encoded payload.
    #[must_use]
    #[inline]
    pub fn payload(&self) -> &Bytes {
        self.0.shared_payload()
    }

    /// Returns the CRC-32 of the payload.
    #[must_use]
    #[inline]
    pub fn payload_crc(&self) -> u32 {
        self.0.payload_crc()
    }
}

/// Builds a [`RecordBatch`] one record at a time.
#[derive(Debug)]
pub struct RecordBatchBuilder(palisade_engine::RecordBatchBuilder);

impl RecordBatchBuilder {
    /// Adds one record, which may be empty.
    ///
    /// # Errors
    ///
    /// [`WireError::TooLarge`] if the record does not fit. The batch is unchanged; finish it and
    /// start another.
    pub fn push(&mut self, record: &[u8]) -> Result<(), WireError> {
        let bytes = self.payload_bytes() + LENGTH_BYTES + record.len();
        if bytes > PAYLOAD_BYTES_MAX {
            return Err(too_large("a payload", bytes, PAYLOAD_BYTES_MAX));
        }
        self.0.push(record).map_err(invalid)
    }

    /// Adds a record with a key, headers or a timestamp.
    ///
    /// # Errors
    ///
    /// [`BatchError`] if the record does not fit, or its key or headers are too large. The batch is
    /// unchanged.
    pub fn push_record(&mut self, record: &Record<'_>) -> Result<(), BatchError> {
        self.0.push_record(record)
    }

    /// Returns the number of records added so far.
    #[must_use]
    #[inline]
    pub fn records(&self) -> u32 {
        self.0.records()
    }

    /// Returns the size of the payload so far.
    #[must_use]
    #[inline]
    pub fn payload_bytes(&self) -> usize {
        self.0.bytes() - BATCH_HEADER_BYTES
    }

    /// Finishes the batch and computes its checksum on the calling thread.
    #[must_use]
    pub fn finish(self) -> RecordBatch {
        RecordBatch(self.0.finish())
    }
}

/// A batch that was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceivedBatch {
    head: BatchHead,
    client_time: WallTime,
    /// The batch without its compression.
    batch: palisade_engine::RecordBatch,
}

impl ReceivedBatch {
    /// Splits the payload of a read response into its batches, and verifies and decompresses each.
    /// A batch without a format is plain. If the batches expand too much, only the first ones are
    /// returned.
    ///
    /// # Errors
    ///
    /// [`WireError`] if the payload does not match the headers or their checksums.
    #[doc(hidden)]
    pub fn cut(
        heads: &[BatchHead],
        formats: &[BatchFormat],
        mut payload: Bytes,
    ) -> Result<Vec<ReceivedBatch>, WireError> {
        let mut batches = Vec::with_capacity(heads.len());
        let mut decoded_bytes = 0;
        for (index, head) in heads.iter().enumerate() {
            if decoded_bytes >= DECODED_BYTES_MAX {
                return Ok(batches);
            }
            let format = formats.get(index).copied().unwrap_or_default();
            let bytes = usize::try_from(head.payload_bytes).unwrap_or(usize::MAX);
            if bytes > payload.len() {
                return Err(WireError::Payload { bytes: payload.len(), records: head.records });
            }
            let encoding = Encoding::from_byte(format.encoding)?;
            let encoded = payload.split_to(bytes);
            let batch = palisade_engine::RecordBatch::decode_stored(
                encoding,
                encoded,
                head.records,
                head.payload_crc,
            );
            let client_time = WallTime(format.client_time_us);
            let batch = ReceivedBatch { head: *head, client_time, batch: batch.map_err(invalid)? };
            decoded_bytes += batch.batch.payload().len();
            batches.push(batch);
        }
        match payload.len() {
            0 => Ok(batches),
            bytes => Err(WireError::Trailing { bytes }),
        }
    }

    /// Returns the batch's header.
    #[must_use]
    #[inline]
    pub fn head(&self) -> &BatchHead {
        &self.head
    }

    /// The offset of the batch's first record.
    #[must_use]
    #[inline]
    pub fn base_offset(&self) -> u64 {
        self.head.base_offset
    }

    /// Returns the memory that the batch takes without its compression.
    #[must_use]
    pub fn decoded_bytes(&self) -> usize {
        size_of::<ReceivedBatch>() + self.batch.payload().len()
    }

    /// Returns the layout of the records. An opaque batch has one record: its payload.
    #[must_use]
    #[inline]
    pub fn layout(&self) -> RecordLayout {
        self.batch.encoding().layout
    }

    /// Returns the values in order, each with its offset, without copying them.
    pub fn records(&self) -> impl Iterator<Item = (u64, &[u8])> {
        self.full_records().map(|(offset, record)| (offset, record.value()))
    }

    /// Like [`records`](Self::records), with the key, the headers and the timestamp of each.
    pub fn full_records(&self) -> impl Iterator<Item = (u64, Record<'_>)> {
        let records =
            self.batch.iter().into_iter().flat_map(|it| it.with_offsets(self.head.base_offset));
        records.map(|(offset, record)| (offset, record.or_timestamp(self.client_time)))
    }
}

fn invalid(error: BatchError) -> WireError {
    match error {
        BatchError::BatchTooLarge { bytes, bytes_max } => too_large("a payload", bytes, bytes_max),
        BatchError::TooManyRecords { records_max } => {
            too_large("a batch", records_max as usize + 1, records_max as usize)
        }
        BatchError::Malformed { payload_bytes, records } => {
            WireError::Payload { bytes: payload_bytes, records }
        }
        BatchError::Checksum { expected, found } => WireError::Checksum { found, expected },
        other => WireError::Batch(other),
    }
}

fn too_large(what: &'static str, found: usize, limit: usize) -> WireError {
    WireError::TooLarge { what, found: found as u64, limit: limit as u64 }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch_of(records: &[&[u8]]) -> RecordBatch {
        let mut builder = RecordBatch::builder(64);
        for record in records {
            builder.push(record).unwrap();
        }
        builder.finish()
    }

    fn head_of(batch: &RecordBatch, base_offset: u64) -> BatchHead {
        BatchHead {
            base_offset,
            records: batch.records(),
            epoch: 1,
            append_time_us: 0,
            payload_bytes: u32::try_from(batch.payload().len()).unwrap(),
            payload_crc: batch.payload_crc(),
        }
    }

    #[test]
    fn records_come_back_with_their_offsets() {
        let first = batch_of(&[b"a", b"", b"ccc"]);
        let second = batch_of(&[b"d"]);
        let payload = Bytes::from([first.payload().clone(), second.payload().clone()].concat());

        let heads = [head_of(&first, 10), head_of(&second, 13)];
        let batches = ReceivedBatch::cut(&heads, &[], payload).unwrap();

        let records: Vec<_> = batches.iter().flat_map(ReceivedBatch::records).collect();
        let expected: [(u64, &[u8]); 4] = [(10, b"a"), (11, b""), (12, b"ccc"), (13, b"d")];
        assert_eq!(records, expected);
    }

    #[test]
    fn a_changed_payload_is_refused() {
        let batch = batch_of(&[b"abc"]);
        let mut bytes = batch.payload().to_vec();
        bytes[5] ^= 1;

        let refused = RecordBatch::from_payload(bytes.into(), 1, Some(batch.payload_crc()));

        assert!(matches!(refused, Err(WireError::Checksum { .. })));
    }

    #[test]
    fn payload_with_the_wrong_record_count_is_refused() {
        let batch = batch_of(&[b"abc", b"d"]);
        let cut = batch.payload().slice(..batch.payload().len() - 1);

        assert!(RecordBatch::from_payload(cut, 2, None).is_err());
        assert!(RecordBatch::from_payload(batch.payload().clone(), 3, None).is_err());
        assert!(RecordBatch::from_payload(batch.payload().clone(), 2, None).is_ok());
    }

    #[test]
    fn a_full_batch_takes_no_more_and_is_unchanged() {
        let mut builder = RecordBatch::builder(0);
        builder.push(&vec![1; PAYLOAD_BYTES_MAX - LENGTH_BYTES]).unwrap();

        assert!(matches!(builder.push(b""), Err(WireError::TooLarge { .. })));

        assert_eq!(builder.finish().records(), 1);
    }
}
