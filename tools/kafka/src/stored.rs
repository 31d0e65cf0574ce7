//! Presents the engine's batches and read errors in Kafka's terms.

use bytes::Bytes;
use palisade_engine::error::ReadError;
use palisade_engine::{RecordLayout, StoredBatch};
use palisade_kafka_records::{Batch, BatchBuilder};

use crate::wire::ErrorCode;

/// Returns the bytes of a Kafka batch, whose base offset is not set yet. A batch from a Kafka
/// producer is shared as it is. Any other is encoded here.
pub(crate) fn as_kafka(stored: &StoredBatch) -> Result<Bytes, ErrorCode> {
    let payload = stored.payload();
    if stored.encoding().layout == RecordLayout::Opaque
        && Batch::parse(&payload).is_ok_and(|batch| batch.count() == stored.records())
    {
        return Ok(payload);
    }
    let offsets = stored.base_offset()..stored.next_offset();
    let records = stored.full_records();
    let records = records.map_err(|source| read_failed(ReadError::Undecodable { offsets, source }));
    let mut builder = BatchBuilder::default();
    for (_, record) in records? {
        let time = Some(record.timestamp()).filter(|it| it.0 > 0).unwrap_or(stored.append_time());
        let timestamp = (time.0 / 1000).cast_signed();
        builder.push(timestamp, record.key(), Some(record.value()), record.headers());
    }
    Ok(builder.finish().into())
}

/// Returns the offset at which to serve `batch`, the result of [`as_kafka`]. Another protocol's
/// opaque batch is one record that may take several offsets. It gets the last of them, because a
/// consumer would otherwise fetch it again and again.
pub(crate) fn served_at(stored: &StoredBatch, batch: &Batch<'_>) -> u64 {
    stored.next_offset().0 - u64::from(batch.count())
}

pub(crate) fn read_failed(error: ReadError) -> ErrorCode {
    match error {
        ReadError::BelowLogStart { .. } | ReadError::BeyondEnd { .. } => {
            ErrorCode::OFFSET_OUT_OF_RANGE
        }
        ReadError::NotOwner
        | ReadError::LeaseExpired
        | ReadError::NotConfirmed { .. }
        | ReadError::Busy { .. }
        | ReadError::Truncated { .. }
        | ReadError::Closed => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        error => {
            tracing::warn!(%error, "cannot read for a Kafka client");
            ErrorCode::KAFKA_STORAGE_ERROR
        }
    }
}
