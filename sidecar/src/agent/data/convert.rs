//! Converts between the engine's types and the data port's messages. It does no I/O.

use std::time::Duration;

use bytes::Bytes;
use palisade_engine::error::{AppendError, BatchError, ReadError};
use palisade_engine::id::Offset;
use palisade_engine::io::clock::WallTime;
use palisade_engine::{
    AppendOptions, Appended, Durability, Encoding, Producer, ReadAnswer, RecordBatch, RecordLayout,
    StoredBatch, Watermarks,
};
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::wire::data;
use palisade_sidecar_metadata::wire::data::{
    AppendRequest, BatchHead, DataError, READ_BYTES_MAX, Response,
};
use palisade_sidecar_metadata::wire::encoded::BatchFormat;

use super::outbox::Batches;

/// Returns the engine options for an append request.
pub(crate) fn options_of(request: &AppendRequest) -> AppendOptions {
    AppendOptions {
        durability: match request.durability {
            data::Durability::Accepted => Durability::Accepted,
            data::Durability::Local => Durability::Local,
            data::Durability::Committed => Durability::Committed,
        },
        expected_offset: request.expected_offset.map(Offset),
        client_time: WallTime(request.client_time_us),
        producer: request.producer.map_or_else(Producer::default, |producer| {
            let data::Producer { id, epoch, sequence } = producer;
            Producer { id, epoch, sequence }
        }),
        is_first_try: request.is_first_try,
    }
}

/// Converts an acknowledgement.
pub(crate) fn appended(appended: Appended) -> Response {
    Response::Appended(data::Appended {
        base_offset: appended.base_offset.0,
        records: appended.records,
        epoch: appended.epoch.packed(),
        append_time_us: appended.append_time.0,
    })
}

/// How long a client should wait after an append failed for lack of file descriptors. The engine
/// has already waited for one.
const TOO_FEW_FILES_RETRY_AFTER_MS: u64 = 200;

/// Converts an append error. Unless the engine guarantees that nothing was written, the outcome is
/// reported as unknown.
pub(crate) fn append_failed(error: AppendError) -> Response {
    Response::Failed(append_error(error))
}

pub(crate) fn append_error(error: AppendError) -> DataError {
    match error {
        AppendError::Busy { retry_after } | AppendError::NotReady { retry_after } => {
            DataError::Busy { retry_after_ms: millis(retry_after) }
        }
        AppendError::LeaseExpired { .. } => DataError::LeaseExpired,
        AppendError::NotOwner => DataError::NotOwner,
        AppendError::Fenced { promised } => DataError::Fenced { promised: promised.packed() },
        AppendError::BatchTooLarge { bytes, bytes_max } => {
            DataError::BatchTooLarge { bytes: bytes as u64, bytes_max: bytes_max as u64 }
        }
        AppendError::EmptyBatch => DataError::EmptyBatch,
        AppendError::MissingKey => DataError::Malformed { reason: error.to_string() },
        AppendError::OffsetMismatch { expected, log_end } => {
            DataError::OffsetMismatch { expected: expected.0, log_end: log_end.0 }
        }
        AppendError::OutOfOrder { expected, got } => DataError::OutOfOrder { expected, got },
        AppendError::ProducerFenced { epoch } => DataError::ProducerFenced { epoch },
        AppendError::AlreadyAppended { oldest, got } => DataError::AlreadyAppended { oldest, got },
        AppendError::ProducerForgotten { below } => DataError::ProducerForgotten { below: below.0 },
        AppendError::DiskFull { available_bytes, .. } => DataError::DiskFull { available_bytes },
        AppendError::Stopped { error } => DataError::Stopped { reason: error.to_string() },
        AppendError::TooFewFiles { .. } => {
            DataError::Busy { retry_after_ms: TOO_FEW_FILES_RETRY_AFTER_MS }
        }
        // Clients of every release end their producer epoch on this error.
        AppendError::SequenceReused { sequence, .. } => {
            DataError::OutOfOrder { expected: sequence.saturating_add(1), got: sequence }
        }
        AppendError::Closed => DataError::Stopping,
        AppendError::TransactionEnded => DataError::TransactionNotOpen,
        AppendError::NoTransactionalProducer | AppendError::HoldsState => {
            DataError::Invalid { reason: error.to_string() }
        }
        AppendError::TransactionsOff | AppendError::TooManyProducers => {
            DataError::Unavailable { reason: error.to_string() }
        }
        _ => DataError::Unknown,
    }
}

/// Converts the reason why a payload is not a valid batch.
pub(crate) fn batch_refused(error: BatchError) -> DataError {
    match error {
        BatchError::BatchTooLarge { bytes, bytes_max } => {
            DataError::BatchTooLarge { bytes: bytes as u64, bytes_max: bytes_max as u64 }
        }
        error => DataError::Malformed { reason: error.to_string() },
    }
}

/// Converts a read result. The batch payloads follow the header without being copied, unless the
/// client is older than wire version 11 and they are not plain.
pub(super) fn read_answer(
    answer: ReadAnswer,
    metadata_age: Option<Duration>,
    is_v11: bool,
) -> Result<(Response, Batches), DataError> {
    let mut heads = Vec::with_capacity(answer.batches.len());
    let mut batches = Batches::default();
    let mut next_offset = answer.next_offset;
    let mut decoded_bytes = 0;
    for batch in answer.batches {
        let needs_decoding = !is_v11 && batch.encoding() != Encoding::default();
        let (payload, payload_crc) = match needs_decoding.then(|| values_of(&batch)) {
            None => (batch.payload(), batch.header().payload_crc),
            Some(Err(error)) if heads.is_empty() => return Err(error),
            Some(Ok((payload, crc))) if decoded_bytes < READ_BYTES_MAX => {
                decoded_bytes += payload.len();
                (payload, crc)
            }
            Some(_) => {
                next_offset = batch.base_offset();
                break;
            }
        };
        heads.push(BatchHead {
            base_offset: batch.base_offset().0,
            records: batch.records(),
            epoch: batch.epoch().packed(),
            append_time_us: batch.append_time().0,
            payload_bytes: u32::try_from(payload.len()).expect("a batch is bounded"),
            payload_crc,
        });
        let encoding = batch.encoding().to_byte();
        let client_time_us = batch.client_time().0;
        batches.formats.push(BatchFormat { encoding, client_time_us });
        batches.payloads.push(payload);
    }
    let response = Response::Read(data::ReadAnswer {
        batches: heads,
        next_offset: next_offset.0,
        watermarks: watermarks(answer.watermarks),
        metadata_age_ms: metadata_age.map_or(u64::MAX, millis),
    });
    Ok((response, batches))
}

/// Encodes the values of a batch as a plain payload, and returns it with its checksum.
fn values_of(batch: &StoredBatch) -> Result<(Bytes, u32), DataError> {
    let layout = batch.encoding().layout;
    if !matches!(layout, RecordLayout::Plain | RecordLayout::Keyed) {
        let what = if layout == RecordLayout::Opaque { "opaque" } else { "compacted" };
        let reason = format!(
            "the batch at offset {} is {what}, and needs a newer client",
            batch.base_offset()
        );
        return Err(DataError::Malformed { reason });
    }
    let mut plain = RecordBatch::builder();
    let batch = batch.whole();
    let mut records = batch.full_records().map_err(batch_refused)?;
    records.try_for_each(|(_, record)| plain.push(record.value())).map_err(batch_refused)?;
    let plain = plain.finish();
    Ok((plain.shared_payload().clone(), plain.payload_crc()))
}

/// Converts a read error. `has_others` says whether the partition has other replicas.
pub(crate) fn read_failed(error: ReadError, has_others: bool) -> DataError {
    match error {
        ReadError::BelowLogStart { log_start, .. } => {
            DataError::BelowLogStart { log_start: log_start.0 }
        }
        ReadError::BeyondEnd { committed, .. } => DataError::BeyondEnd { committed: committed.0 },
        ReadError::Corrupt { ref offsets, .. } => {
            let next_offset = offsets.end.0;
            let reason = error.to_string();
            DataError::Corrupt { reason, next_offset, may_be_mended: has_others }
        }
        ReadError::LeaseExpired => DataError::LeaseExpired,
        ReadError::NotOwner => DataError::NotOwner,
        ReadError::Busy { retry_after } => DataError::Busy { retry_after_ms: millis(retry_after) },
        ReadError::NotConfirmed { .. } => DataError::Unavailable { reason: error.to_string() },
        ReadError::Closed => DataError::Stopping,
        error => DataError::Stopped { reason: error.to_string() },
    }
}

/// Converts the four watermarks.
pub(crate) fn watermarks(watermarks: Watermarks) -> data::Watermarks {
    data::Watermarks {
        log_start: watermarks.log_start.0,
        durable: watermarks.durable.0,
        committed: watermarks.committed.0,
        log_end: watermarks.log_end.0,
    }
}
