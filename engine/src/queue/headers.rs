//! The record headers that a queue reads or adds. No I/O.

use std::time::Duration;

use palisade_engine_format::{BatchError, Record, RecordBatch, RecordBatchBuilder};

use super::run::DeadReason;

/// Holds a record back for this many milliseconds after its append. The value is a decimal number,
/// and any other value is ignored.
pub const DELAY_HEADER: &str = "palisade-delay-ms";
/// On a dead letter: `rejected`, `released` or `timed-out`, the end of its last delivery.
pub const REASON_HEADER: &str = "palisade-reason";
/// On a dead letter: how often it was delivered, as a decimal number.
pub const DELIVERIES_HEADER: &str = "palisade-deliveries";
/// On a dead letter: where it was, as `QUEUE/PARTITION@OFFSET`.
pub const ORIGIN_HEADER: &str = "palisade-origin";
/// On a dead letter in a cluster: the id of its queue, as 32 hexadecimal digits.
pub const ORIGIN_ID_HEADER: &str = "palisade-origin-id";
/// On a job that was dead in a backup: its reason, its deliveries and the id of the producer that
/// restores it. It starts dead, unless another producer has copied the header.
pub(super) const DEAD_HEADER: &str = "palisade-dead";

const OWN_HEADERS: [&str; 6] =
    [DELAY_HEADER, REASON_HEADER, DELIVERIES_HEADER, ORIGIN_HEADER, ORIGIN_ID_HEADER, DEAD_HEADER];

/// The value of [`DEAD_HEADER`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Death {
    pub(super) reason: DeadReason,
    pub(super) deliveries: u32,
}

impl Death {
    /// Returns `None` unless the record has the header with a valid value for its producer.
    pub(super) fn of(record: &Record<'_>, producer_id: u64) -> Option<Death> {
        let (_, value) = record.headers().find(|(name, _)| *name == DEAD_HEADER)?;
        let (name, rest) = str::from_utf8(value).ok()?.split_once(' ')?;
        let (deliveries, _) =
            rest.split_once(' ').filter(|(_, id)| id.parse() == Ok(producer_id))?;
        let reasons = [DeadReason::Rejected, DeadReason::Released, DeadReason::TimedOut];
        let reason = reasons.into_iter().find(|reason| reason.as_str() == name)?;
        Some(Death { reason, deliveries: deliveries.parse().ok()? })
    }

    pub(super) fn to_value(self, producer_id: u64) -> String {
        format!("{} {} {producer_id}", self.reason.as_str(), self.deliveries)
    }
}

/// Returns a copy of the batch whose records a queue holds back for `delay`.
///
/// # Errors
///
/// A [`BatchError`] if the batch or a record's headers would become too large.
pub fn delayed(batch: RecordBatch, delay: Duration) -> Result<RecordBatch, BatchError> {
    let compression = batch.encoding().compression;
    let delay_ms = delay.as_millis().to_string();
    let mut copy = RecordBatch::builder();
    for record in batch.decompressed()?.iter()? {
        push_with(&mut copy, &record, &[(DELAY_HEADER, delay_ms.as_bytes())])?;
    }
    copy.finish().compressed(compression)
}

/// Adds a dead letter to a batch without the queue's headers, so that it can be sent again.
///
/// # Errors
///
/// A [`BatchError`] if the batch is full. It is then unchanged.
pub fn revived(batch: &mut RecordBatchBuilder, letter: &Record<'_>) -> Result<(), BatchError> {
    push_with(batch, letter, &[])
}

/// Adds a record to a batch, with `own` in place of the queue's headers that it has.
pub(super) fn push_with(
    batch: &mut RecordBatchBuilder,
    record: &Record<'_>,
    own: &[(&str, &[u8])],
) -> Result<(), BatchError> {
    let kept = record.headers().filter(|(name, _)| !OWN_HEADERS.contains(name));
    let headers: Vec<_> = kept.chain(own.iter().copied()).collect();
    batch.push_record(&record.with_headers(&headers))
}

/// Returns the record's delay, unless it is zero.
pub(super) fn delay_of(record: &Record<'_>) -> Option<Duration> {
    let (_, value) = record.headers().find(|(name, _)| *name == DELAY_HEADER)?;
    Some(Duration::from_millis(str::from_utf8(value).ok()?.parse().ok()?))
        .filter(|it| !it.is_zero())
}
