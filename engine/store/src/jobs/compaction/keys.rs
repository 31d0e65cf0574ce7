//! Lists the keys of a batch and removes records from it, whatever its layout. No I/O.

use std::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use palisade_engine_format::compaction::{opaque_batch, sparse_batch};
use palisade_engine_format::{BatchError, RecordLayout, StoredBatch};

use super::CompactionError;

/// What compaction needs to know about one record of an opaque batch.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct RecordKey<'a> {
    /// The record's offset minus the first offset of its batch.
    pub offset_delta: u32,
    /// The key. A record without one is never removed.
    pub key: Option<&'a [u8]>,
    /// Whether the record deletes its key.
    pub is_tombstone: bool,
}

impl<'a> RecordKey<'a> {
    /// Describes a record.
    #[must_use]
    pub fn new(offset_delta: u32, key: Option<&'a [u8]>, is_tombstone: bool) -> RecordKey<'a> {
        RecordKey { offset_delta, key, is_tombstone }
    }
}

/// Interprets opaque batches for compaction. It runs on helper threads of the shards, and must not
/// panic. An error stops the pass of that partition.
pub trait OpaqueFormat: std::fmt::Debug + Send + Sync {
    /// Calls `each` for every record of `payload`, in the order of their offsets.
    fn keys(
        &self,
        payload: &Bytes,
        each: &mut dyn FnMut(RecordKey<'_>),
    ) -> Result<(), Box<dyn Error + Send + Sync>>;

    /// Returns the payload with only those records for which `keep` has `true`. They must keep
    /// their offset deltas. `keep` has one entry for each record, and both values occur.
    fn retain(&self, payload: &Bytes, keep: &[bool])
    -> Result<Bytes, Box<dyn Error + Send + Sync>>;
}

/// The engine's own layouts, and the format of opaque batches if there is one.
pub(super) struct Formats(pub(super) Option<Arc<dyn OpaqueFormat>>);

impl Formats {
    pub(super) fn keys(
        &self,
        batch: &StoredBatch,
        mut each: impl FnMut(RecordKey<'_>),
    ) -> Result<(), CompactionError> {
        let Some(format) = self.opaque_format_of(batch)? else {
            for (offset, record) in batch.full_records().map_err(|it| undecodable(batch, it))? {
                let delta =
                    u32::try_from(offset.0 - batch.base_offset().0).expect("it is in the batch");
                each(RecordKey::new(delta, record.key(), record.is_tombstone()));
            }
            return Ok(());
        };
        let payload = batch.payload();
        let records = batch.records();
        let mut next = 0;
        let mut is_valid = true;
        let listed = format.keys(&payload, &mut |record| {
            is_valid &= (next..records).contains(&record.offset_delta);
            if is_valid {
                next = record.offset_delta + 1;
                each(record);
            }
        });
        listed.map_err(|it| undecodable(batch, it))?;
        if is_valid {
            Ok(())
        } else {
            Err(undecodable(batch, BatchError::Malformed { payload_bytes: payload.len(), records }))
        }
    }

    pub(super) fn retain(
        &self,
        batch: &StoredBatch,
        keep: &[bool],
    ) -> Result<StoredBatch, CompactionError> {
        let retained = match self.opaque_format_of(batch)? {
            Some(format) => {
                let payload = format.retain(&batch.payload(), keep);
                opaque_batch(batch, payload.map_err(|it| undecodable(batch, it))?)
            }
            None => sparse_batch(batch, keep),
        };
        retained.map_err(|it| undecodable(batch, it))
    }

    fn opaque_format_of(
        &self,
        batch: &StoredBatch,
    ) -> Result<Option<&dyn OpaqueFormat>, CompactionError> {
        let format = || {
            self.0.as_deref().ok_or(CompactionError::NoOpaqueFormat { offset: batch.base_offset() })
        };
        (batch.encoding().layout == RecordLayout::Opaque).then(format).transpose()
    }
}

fn undecodable(
    batch: &StoredBatch,
    source: impl Into<Box<dyn Error + Send + Sync>>,
) -> CompactionError {
    CompactionError::Undecodable { offset: batch.base_offset(), source: source.into().into() }
}
