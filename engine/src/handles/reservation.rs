//! A buffer in a shard's arena that the caller fills with one batch.

use palisade_engine_format::{BatchError, Encoding};
use palisade_engine_protocol::AppendOptions;
use palisade_engine_store::{AppendBatch, Reserved};

use super::append_future::Append;
use super::partition::Partition;

/// A buffer for one batch in a shard's arena. [`Partition::reserve`] returns one, and has an
/// example.
///
/// A reservation may be held across awaits and sent to other threads. It counts against the
/// [share](crate::ShardLimits::reserved_percent_max) of the arena that reservations may hold, and
/// dropping it releases the memory.
///
/// The payload has the layout that [`RecordBatch::from_payload`](crate::RecordBatch::from_payload)
/// takes: each record is a little-endian `u32` length followed by its bytes. **The buffer is not
/// zeroed.** Until you overwrite it, it may contain records of other partitions, so do not expose
/// it.
#[derive(Debug)]
#[must_use = "a reservation that is dropped appends nothing"]
pub struct Reservation {
    partition: Partition,
    reserved: Reserved,
}

impl Reservation {
    pub(super) fn new(partition: Partition, reserved: Reserved) -> Reservation {
        Reservation { partition, reserved }
    }

    /// Returns the payload's length in bytes: the reserved size, or less after
    /// [`truncate`](Self::truncate).
    #[must_use]
    pub fn len(&self) -> usize {
        self.reserved.payload_bytes()
    }

    /// Returns whether the payload's length is 0.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the payload.
    #[must_use]
    pub fn as_slice(&self) -> &[u8] {
        self.reserved.payload()
    }

    /// Returns the payload for writing.
    pub fn as_mut_slice(&mut self) -> &mut [u8] {
        self.reserved.payload_mut()
    }

    /// Shortens the payload to its first `bytes`, for when less data arrived than expected. Does
    /// nothing if the payload is not longer than that.
    pub fn truncate(&mut self, bytes: usize) {
        self.reserved.truncate(bytes);
    }

    /// Computes the CRC-32 of the current payload, for callers that did not receive a checksum with
    /// it.
    #[must_use]
    pub fn payload_crc(&self) -> u32 {
        crc32fast::hash(self.as_slice())
    }

    /// Appends the payload as one batch of `records` records, like [`Partition::append`]. The
    /// payload is validated on the calling thread.
    ///
    /// # Errors
    ///
    /// Returns a [`BatchError`] if the payload does not contain exactly `records` records or does
    /// not match `payload_crc`. The future reports all other errors. After any error the memory is
    /// released.
    pub fn commit(
        self,
        records: u32,
        payload_crc: u32,
        options: AppendOptions,
    ) -> Result<Append, BatchError> {
        self.commit_encoded(Encoding::PLAIN, records, payload_crc, options)
    }

    /// Like [`commit`](Self::commit), for a payload in any encoding.
    ///
    /// # Errors
    ///
    /// As for [`RecordBatch::from_encoded`](crate::RecordBatch::from_encoded).
    pub fn commit_encoded(
        self,
        encoding: Encoding,
        records: u32,
        payload_crc: u32,
        options: AppendOptions,
    ) -> Result<Append, BatchError> {
        let batch = self.reserved.into_batch(encoding, records, payload_crc)?;
        Ok(self.partition.append_batch(AppendBatch::Reserved(batch), options))
    }
}

impl AsMut<[u8]> for Reservation {
    fn as_mut(&mut self) -> &mut [u8] {
        self.as_mut_slice()
    }
}
