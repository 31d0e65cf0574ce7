//! The batches of a read response, as a client sees them.

use bytes::Bytes;
use palisade_engine::error::BatchError;
use palisade_engine::{Encoding, Record, RecordBatch, RecordLayout, WallTime};

use super::WireError;
use super::data::BatchFormat;
use super::data::BatchHead;

/// Decoding a response stops at this size. One response can have thousands of small batches that
/// each decompress to megabytes.
const DECODED_BYTES_MAX: usize = 16 << 20;

/// A batch that was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceivedBatch {
    head: BatchHead,
    client_time: WallTime,
    /// The batch without its compression.
    batch: RecordBatch,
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
            let batch =
                RecordBatch::decode_stored(encoding, encoded, head.records, head.payload_crc);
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
        let mut builder = RecordBatch::builder();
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
        let payload = Bytes::from([first.payload(), second.payload()].concat());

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

        let refused = ReceivedBatch::cut(&[head_of(&batch, 0)], &[], bytes.into());

        assert!(matches!(refused, Err(WireError::Checksum { .. })));
    }

    #[test]
    fn payload_with_the_wrong_record_count_is_refused() {
        let batch = batch_of(&[b"abc", b"d"]);
        let head = BatchHead { records: 3, ..head_of(&batch, 0) };

        let refused = ReceivedBatch::cut(&[head], &[], batch.shared_payload().clone());

        assert!(matches!(refused, Err(WireError::Payload { .. })));
    }
}
