//! A batch to append: in the caller's memory, or in memory reserved from the shard.

use palisade_engine_format::{
    BATCH_HEADER_BYTES, BatchError, BatchStamp, Encoding, GROUP_HEADER_BYTES, PayloadSummary,
    RecordBatch,
};
use palisade_engine_io::arena::Extent;

use super::route::DIRECT_BYTES_MIN;
use crate::parts::memory::budget::Claim;

/// The payload's position in a reservation, after the space for the group header and the batch
/// header.
const PAYLOAD_AT: usize = GROUP_HEADER_BYTES + BATCH_HEADER_BYTES;

/// The size from which a reserved batch is not copied. It would be written as its own group anyway.
pub(crate) const IN_PLACE_BYTES_MIN: usize = DIRECT_BYTES_MIN;

/// The memory reserved for one batch. Dropping it returns the memory to the arena.
#[derive(Debug)]
pub struct Reserved {
    extent: Extent,
    payload_bytes: usize,
    _claim: Claim,
}

impl Reserved {
    pub fn new(extent: Extent, payload_bytes: usize, claim: Claim) -> Reserved {
        Reserved { extent, payload_bytes, _claim: claim }
    }

    pub fn payload_bytes(&self) -> usize {
        self.payload_bytes
    }

    pub fn payload(&self) -> &[u8] {
        &self.extent.as_slice()[PAYLOAD_AT..][..self.payload_bytes]
    }

    pub fn payload_mut(&mut self) -> &mut [u8] {
        &mut self.extent.as_mut_slice()[PAYLOAD_AT..][..self.payload_bytes]
    }

    /// Shortens the payload to `payload_bytes`. A larger value changes nothing.
    pub fn truncate(&mut self, payload_bytes: usize) {
        self.payload_bytes = self.payload_bytes.min(payload_bytes);
    }

    /// Validates the payload and turns the reservation into a batch.
    pub fn into_batch(
        self,
        encoding: Encoding,
        records: u32,
        payload_crc: u32,
    ) -> Result<ReservedBatch, BatchError> {
        let summary = PayloadSummary::check(encoding, self.payload(), records, payload_crc)?;
        Ok(ReservedBatch { reserved: self, summary })
    }
}

/// A reservation whose payload has been validated.
#[derive(Debug)]
pub struct ReservedBatch {
    reserved: Reserved,
    summary: PayloadSummary,
}

/// A batch to append, in the caller's memory or in a reservation.
#[derive(Debug)]
pub enum AppendBatch {
    /// A batch in the caller's memory.
    CallerOwned(RecordBatch),
    /// A batch in the shard's arena.
    Reserved(ReservedBatch),
}

impl AppendBatch {
    #[inline]
    pub fn summary(&self) -> &PayloadSummary {
        match self {
            AppendBatch::CallerOwned(batch) => batch.summary(),
            AppendBatch::Reserved(batch) => &batch.summary,
        }
    }

    pub fn summary_mut(&mut self) -> &mut PayloadSummary {
        match self {
            AppendBatch::CallerOwned(batch) => batch.summary_mut(),
            AppendBatch::Reserved(batch) => &mut batch.summary,
        }
    }

    #[inline]
    pub fn records(&self) -> u32 {
        self.summary().records
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.records() == 0
    }

    /// The batch's size in the log, including its header.
    #[inline]
    pub fn bytes(&self) -> usize {
        match self {
            AppendBatch::CallerOwned(batch) => batch.bytes(),
            AppendBatch::Reserved(batch) => BATCH_HEADER_BYTES + batch.reserved.payload_bytes,
        }
    }

    /// Returns whether the batch becomes a group without being copied.
    #[inline]
    pub fn is_in_place(&self) -> bool {
        match self {
            AppendBatch::CallerOwned(_) => false,
            AppendBatch::Reserved(_) => self.bytes() >= IN_PLACE_BYTES_MIN,
        }
    }

    /// Writes the batch to the start of `target`, and returns its size.
    pub(crate) fn write_into(&self, target: &mut [u8], stamp: &BatchStamp) -> usize {
        match self {
            AppendBatch::CallerOwned(batch) => batch.write_into(target, stamp),
            AppendBatch::Reserved(batch) => {
                batch.summary.write_batch(target, batch.reserved.payload(), stamp)
            }
        }
    }
}

impl ReservedBatch {
    #[inline]
    pub(crate) fn records(&self) -> u32 {
        self.summary.records
    }

    /// Writes the batch header before the payload. Returns the extent, which has space for the
    /// group header at its start, and the number of bytes used.
    pub(crate) fn into_group(self, stamp: &BatchStamp) -> (Extent, usize) {
        let ReservedBatch { reserved, summary } = self;
        let Reserved { mut extent, payload_bytes, _claim } = reserved;
        let filled_bytes = PAYLOAD_AT + payload_bytes;
        let batch = &mut extent.as_mut_slice()[GROUP_HEADER_BYTES..filled_bytes];
        summary.write_header(batch, stamp);
        (extent, filled_bytes)
    }
}
