//! Encodes records into the payload of a batch.

use super::batch::{BATCH_BYTES_MAX, BATCH_HEADER_BYTES};
use super::encoding::{Encoding, PayloadRecords, RecordLayout};
use super::record::{FIXED_BYTES, Record};
use super::record_batch::{
    BatchError, PayloadSummary, RECORD_PREFIX_BYTES, RECORDS_PER_BATCH_MAX, RecordBatch,
};
use crate::WallTime;

/// Collects records for a [`RecordBatch`].
#[derive(Clone, Debug, Default)]
pub struct RecordBatchBuilder {
    payload: Vec<u8>,
    records: u32,
    layout: RecordLayout,
    timestamp_max: WallTime,
    keys: u32,
}

impl RecordBatchBuilder {
    /// Creates a builder with capacity for `payload_bytes`. Each record needs its own length plus a
    /// 4-byte prefix.
    #[must_use]
    pub fn with_capacity(payload_bytes: usize) -> RecordBatchBuilder {
        let payload = Vec::with_capacity(payload_bytes.min(BATCH_BYTES_MAX));
        RecordBatchBuilder { payload, ..RecordBatchBuilder::default() }
    }

    /// Adds one record, which may be empty.
    ///
    /// # Errors
    ///
    /// [`BatchError`]: the batch is full. The record was not added and the builder is unchanged;
    /// finish this batch and start another.
    pub fn push(&mut self, record: &[u8]) -> Result<(), BatchError> {
        if self.layout == RecordLayout::Keyed {
            return self.push_record(&Record::new(record));
        }
        self.check_room(record.len())?;
        self.payload.extend_from_slice(&prefix_of(record.len()));
        self.payload.extend_from_slice(record);
        self.records += 1;
        Ok(())
    }

    /// Adds a record with a key, headers or a timestamp. Each record of the batch then takes 12
    /// more bytes.
    ///
    /// # Errors
    ///
    /// As for [`push`](Self::push). After [`BatchError::KeyTooLarge`] or
    /// [`BatchError::HeadersTooLarge`], no batch can hold the record.
    pub fn push_record(&mut self, record: &Record<'_>) -> Result<(), BatchError> {
        let is_plain = self.layout == RecordLayout::Plain;
        if is_plain && record.is_plain() {
            return self.push(record.value());
        }
        let bytes = record.encoded_bytes()?;
        let growth_bytes = if is_plain { self.records as usize * FIXED_BYTES } else { 0 };
        self.check_room(bytes.saturating_add(growth_bytes))?;
        if is_plain {
            self.make_keyed()?;
        }
        self.payload.extend_from_slice(&prefix_of(bytes));
        record.encode(&mut self.payload);
        self.keys += u32::from(record.key().is_some());
        self.records += 1;
        self.timestamp_max = self.timestamp_max.max(record.timestamp());
        Ok(())
    }

    /// Encodes the plain records that were added so far again, in the keyed layout.
    fn make_keyed(&mut self) -> Result<(), BatchError> {
        self.layout = RecordLayout::Keyed;
        if self.records == 0 {
            return Ok(());
        }
        let plain = std::mem::take(&mut self.payload);
        let records = std::mem::take(&mut self.records);
        self.payload.reserve(plain.capacity());
        PayloadRecords::new(&plain, RecordLayout::Plain, records)
            .try_for_each(|it| self.push_record(&it))
    }

    #[inline]
    fn check_room(&self, record_bytes: usize) -> Result<(), BatchError> {
        let bytes = self.bytes().saturating_add(RECORD_PREFIX_BYTES).saturating_add(record_bytes);
        if bytes > BATCH_BYTES_MAX {
            return Err(BatchError::BatchTooLarge { bytes, bytes_max: BATCH_BYTES_MAX });
        }
        if self.records == RECORDS_PER_BATCH_MAX {
            return Err(BatchError::TooManyRecords { records_max: RECORDS_PER_BATCH_MAX });
        }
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

    /// Returns the size of the payload so far, without the batch's header.
    #[must_use]
    pub fn payload_bytes(&self) -> usize {
        self.payload.len()
    }

    /// Computes the payload's checksum and returns the batch.
    #[must_use]
    pub fn finish(self) -> RecordBatch {
        let summary = PayloadSummary {
            records: self.records,
            crc: crc32fast::hash(&self.payload),
            encoding: Encoding::of(self.layout),
            role: 0,
            timestamp_max: self.timestamp_max,
            lacks_key: self.keys < self.records,
        };
        RecordBatch::of(self.payload.into(), summary)
    }
}

fn prefix_of(record_bytes: usize) -> [u8; RECORD_PREFIX_BYTES] {
    u32::try_from(record_bytes).expect("below BATCH_BYTES_MAX").to_le_bytes()
}
