//! Converts between the engine's types and the data port's messages. It does no I/O.

use std::time::Duration;

use palisade_engine::error::{AppendError, BatchError, ReadError};
use palisade_engine::id::Offset;
use palisade_engine::io::clock::WallTime;
use palisade_engine::{
    AppendOptions, Appended, Durability, Producer, ReadAnswer, StoredBatch, Watermarks,
};
use palisade_sidecar_metadata::millis::millis;
use palisade_sidecar_metadata::wire::data;
use palisade_sidecar_metadata::wire::data::{
    AppendRequest, BatchFormat, BatchHead, DataError, Response,
};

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
        AppendError::TooManyProducers => DataError::Unavailable { reason: error.to_string() },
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

/// Converts a read result. The batches' payloads follow the head without being copied.
pub(super) fn read_answer(
    answer: &ReadAnswer,
    metadata_age: Option<Duration>,
) -> (data::ReadAnswer, Batches) {
    let head_of = |batch: &StoredBatch| BatchHead {
        base_offset: batch.base_offset().0,
        records: batch.records(),
        epoch: batch.epoch().packed(),
        append_time_us: batch.append_time().0,
        payload_bytes: u32::try_from(batch.payload().len()).expect("a batch is bounded"),
        payload_crc: batch.header().payload_crc,
    };
    let format_of = |batch: &StoredBatch| BatchFormat {
        encoding: batch.encoding().to_byte(),
        client_time_us: batch.client_time().0,
    };
    let converted = data::ReadAnswer {
        batches: answer.batches.iter().map(head_of).collect(),
        next_offset: answer.next_offset.0,
        watermarks: watermarks(answer.watermarks),
        metadata_age_ms: metadata_age.map_or(u64::MAX, millis),
        formats: answer.batches.iter().map(format_of).collect(),
    };
    let payloads = answer.batches.iter().map(StoredBatch::payload).collect();
    (converted, Batches { payloads, permit: None })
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
