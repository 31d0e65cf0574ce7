//! A batch on its way into the log: in the memory of its caller, or in memory reserved from the shard.

use crate::format::{
    BATCH_HEADER_BYTES, BatchError, BatchHeader, BatchKind, BatchStamp, GROUP_HEADER_BYTES,
    RecordBatch, check_payload, write_batch,
};
use crate::io::arena::Extent;
use crate::partition::store::route::DIRECT_BYTES_MIN;
use crate::resources::Claim;

/// Where the payload lies in a reservation: behind room for the headers of its group and of its batch.
const PAYLOAD_AT: usize = GROUP_HEADER_BYTES + BATCH_HEADER_BYTES;

/// The bytes from which a batch stays where it lies: it would be a group of its own anyway.
pub(crate) const IN_PLACE_BYTES_MIN: usize = DIRECT_BYTES_MIN;

/// Memory lent for one batch. Dropped, it goes back.
#[derive(Debug)]
pub(crate) struct Reserved {
    extent: Extent,
    payload_bytes: usize,
    _claim: Claim,
}

impl Reserved {
    pub(crate) fn new(extent: Extent, payload_bytes: usize, claim: Claim) -> Reserved {
        Reserved { extent, payload_bytes, _claim: claim }
    }

    pub(crate) fn payload_bytes(&self) -> usize {
        self.payload_bytes
    }

    pub(crate) fn payload(&self) -> &[u8] {
        &self.extent.as_slice()[PAYLOAD_AT..][..self.payload_bytes]
    }

    pub(crate) fn payload_mut(&mut self) -> &mut [u8] {
        &mut self.extent.as_mut_slice()[PAYLOAD_AT..][..self.payload_bytes]
    }

    /// Keeps the first `payload_bytes`. More than there are changes nothing.
    pub(crate) fn truncate(&mut self, payload_bytes: usize) {
        self.payload_bytes = self.payload_bytes.min(payload_bytes);
    }

    /// Checks what was filled in.
    pub(crate) fn into_batch(
        self,
        records: u32,
        payload_crc: u32,
    ) -> Result<ReservedBatch, BatchError> {
        check_payload(self.payload(), records, payload_crc)?;
        Ok(ReservedBatch { reserved: self, records, payload_crc })
    }
}

/// A reservation whose records have been checked.
#[derive(Debug)]
pub(crate) struct ReservedBatch {
    reserved: Reserved,
    records: u32,
    payload_crc: u32,
}

/// A batch to append, wherever it lies.
#[derive(Debug)]
pub(crate) enum AppendBatch {
    /// In the caller's memory.
    Callers(RecordBatch),
    /// In the shard's.
    Reserved(ReservedBatch),
}

impl AppendBatch {
    pub(crate) fn records(&self) -> u32 {
        match self {
            AppendBatch::Callers(batch) => batch.records(),
            AppendBatch::Reserved(batch) => batch.records,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.records() == 0
    }

    /// How many bytes it takes in the log, header included.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            AppendBatch::Callers(batch) => batch.bytes(),
            AppendBatch::Reserved(batch) => BATCH_HEADER_BYTES + batch.reserved.payload_bytes,
        }
    }

    /// Tells whether it becomes a group where it lies.
    pub(crate) fn is_in_place(&self) -> bool {
        match self {
            AppendBatch::Callers(_) => false,
            AppendBatch::Reserved(_) => self.bytes() >= IN_PLACE_BYTES_MIN,
        }
    }

    /// Writes the whole batch to the head of `target`, and returns how many bytes it took.
    pub(crate) fn write_into(&self, target: &mut [u8], stamp: &BatchStamp) -> usize {
        match self {
            AppendBatch::Callers(batch) => batch.write_into(target, stamp),
            AppendBatch::Reserved(batch) => {
                let payload = batch.reserved.payload();
                write_batch(target, payload, batch.records, batch.payload_crc, stamp)
            }
        }
    }
}

impl ReservedBatch {
    pub(crate) fn records(&self) -> u32 {
        self.records
    }

    /// The memory, with the batch's header written in front of its payload and room for a group's header before that,
    /// and how much of it is filled.
    pub(crate) fn into_group(self, stamp: &BatchStamp) -> (Extent, usize) {
        let ReservedBatch { reserved, records, payload_crc } = self;
        let Reserved { mut extent, payload_bytes, _claim } = reserved;
        let filled_bytes = PAYLOAD_AT + payload_bytes;
        let batch = &mut extent.as_mut_slice()[GROUP_HEADER_BYTES..filled_bytes];
        BatchHeader::write(batch, BatchKind::Records, records, payload_crc, stamp);
        (extent, filled_bytes)
    }
}
