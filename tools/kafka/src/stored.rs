//! Presents the engine's batches and read errors in Kafka's terms.

use std::error::Error;

use bytes::Bytes;
use palisade_engine::compaction::{OpaqueFormat, RecordKey, TOMBSTONE_HEADER};
use palisade_engine::error::ReadError;
use palisade_engine::{Isolation, Offset, Partition, Read, RecordLayout, StoredBatch};
use palisade_kafka_records::{Batch, BatchBuilder};

use crate::wire::ErrorCode;

/// Returns a Kafka batch and the base offset at which to serve it, or `None` for a gap. A batch
/// from a Kafka producer is shared as it is. Any other is encoded here.
pub(crate) fn as_kafka(stored: &StoredBatch) -> Result<Option<(u64, Bytes)>, ErrorCode> {
    let payload = stored.payload();
    let base = stored.base_offset().0;
    let served_at = match stored.encoding().layout {
        RecordLayout::Gap => return Ok(None),
        RecordLayout::Opaque
            if Batch::parse_compacted(&payload).is_ok_and(|it| it.span() <= stored.records()) =>
        {
            return Ok(Some((base, payload)));
        }
        // Another protocol's batch is one record that may take several offsets. It gets the last of
        // them, so that a consumer which starts inside the batch receives it.
        RecordLayout::Opaque => stored.next_offset().0 - 1,
        _ => base,
    };
    let offsets = stored.base_offset()..stored.next_offset();
    let whole = stored.whole();
    let records = whole.full_records();
    let records = records.map_err(|source| read_failed(ReadError::Undecodable { offsets, source }));
    let mut builder = BatchBuilder::default();
    for (offset, record) in records? {
        let time = Some(record.timestamp()).filter(|it| it.0 > 0).unwrap_or(stored.append_time());
        let is_tombstone = record.is_tombstone();
        let value = Some(record.value()).filter(|_| !is_tombstone);
        let headers =
            record.headers().filter(move |(name, _)| !is_tombstone || *name != TOMBSTONE_HEADER);
        builder.skip_to(i32::try_from(offset.0 - base).expect("it is in the batch"));
        builder.push((time.0 / 1000).cast_signed(), record.key(), value, headers);
    }
    Ok(Some((served_at, builder.finish().into())))
}

/// Converts a request's `isolation_level`. Only 0 asks for uncommitted records.
pub(crate) fn isolation_of(level: i8) -> Isolation {
    if level == 0 { Isolation::Raw } else { Isolation::Stable }
}

/// Reads the batch that has an offset.
pub(crate) async fn batch_at(
    partition: &Partition,
    from: Offset,
) -> Result<Option<StoredBatch>, ErrorCode> {
    let answer = partition.read(Read { bytes_max: 1, ..Read::from(from) }).await;
    Ok(answer.map_err(read_failed)?.batches.into_iter().next())
}

/// Lets the engine compact Kafka's batches. A null value is a tombstone.
#[derive(Debug)]
pub(crate) struct KafkaFormat;

impl OpaqueFormat for KafkaFormat {
    fn keys(
        &self,
        payload: &Bytes,
        each: &mut dyn FnMut(RecordKey<'_>),
    ) -> Result<(), Box<dyn Error + Send + Sync>> {
        for record in Batch::parse_compacted(payload)?.body()?.records() {
            let record = record?;
            each(RecordKey::new(record.offset_delta, record.key, record.value.is_none()));
        }
        Ok(())
    }

    fn retain(
        &self,
        payload: &Bytes,
        keep: &[bool],
    ) -> Result<Bytes, Box<dyn Error + Send + Sync>> {
        Ok(Batch::parse_compacted(payload)?.retain(keep)?.into())
    }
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
