//! Decides whether a queue accepts another batch. A queue frees space only by writing deliveries
//! and acknowledgements, so its records must leave a part of the disk for those.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use palisade_engine_format::id::BLOCK_BYTES;
use palisade_engine_format::{RecordBatch, RecordLayout};
use palisade_engine_store::ReadError;

use super::error::QueueError;
use super::headers::delay_of;
use super::machine::{DELAYED_RUNS_FULL, Room};
use crate::handles::Partition;
use crate::keyed::StateError;
use crate::partition::AppendError;

/// The reserve is at most this much, or half of a small disk. An empty queue needs a quarter of it.
const RESERVE_BYTES_MAX: u64 = 512 << 20;
/// Each offset in the log adds this much: a delivery and an acknowledgement, each in its own write.
const RESERVE_BYTES_PER_OFFSET: u64 = 2 * BLOCK_BYTES as u64;
/// One measurement admits this fraction (1/n) of the spare space, because others use the disk too.
const ALLOWANCE_SHARE: u64 = 64;
const MEASURE_EVERY: Duration = Duration::from_millis(100);

/// The limits on a queue's new records. The handles and the task share them.
#[derive(Debug, Default)]
pub(super) struct Intake {
    room: Mutex<Room>,
    /// This lock is fair, so concurrent sends keep their order.
    allowance: tokio::sync::Mutex<Allowance>,
    /// The size of the admitted batches that a measurement may not include yet.
    in_flight_bytes: AtomicU64,
}

/// What may be sent without measuring the disk again.
#[derive(Debug, Default)]
struct Allowance {
    bytes: u64,
    /// Monotonic time.
    until: Duration,
}

/// Counts a batch as in flight until it is dropped.
pub(super) struct Admitted<'a>(&'a Intake, u64);

impl Drop for Admitted<'_> {
    fn drop(&mut self) {
        self.0.in_flight_bytes.fetch_sub(self.1, Ordering::Relaxed);
    }
}

impl Intake {
    pub(super) fn set_room(&self, room: Room) {
        *self.room.lock().unwrap_or_else(PoisonError::into_inner) = room;
    }

    /// Refuses a layout whose batches the queue may be unable to deliver.
    pub(super) fn check_layout(&self, layout: RecordLayout) -> Result<(), QueueError> {
        match (layout, *self.room.lock().unwrap_or_else(PoisonError::into_inner)) {
            (RecordLayout::Opaque, _) => Err(QueueError::OpaqueBatch),
            (_, Room::Any) | (RecordLayout::Plain, Room::Undelayed) => Ok(()),
            _ => Err(QueueError::TooManyDelayed { batches_max: DELAYED_RUNS_FULL }),
        }
    }

    pub(super) async fn admit(
        &self,
        partition: &Partition,
        batch: &RecordBatch,
    ) -> Result<Admitted<'_>, QueueError> {
        match self.check_layout(batch.encoding().layout) {
            Err(QueueError::TooManyDelayed { .. }) if !has_delay(batch)? => {
                self.check_layout(RecordLayout::Plain)?;
            }
            checked => checked?,
        }
        let bytes = batch.bytes().next_multiple_of(BLOCK_BYTES) as u64;
        let mut allowance = self.allowance.lock().await;
        let now = partition.clock().now().monotonic_raw;
        if allowance.bytes < bytes || allowance.until <= now {
            let unwritten_bytes = bytes + self.in_flight_bytes.load(Ordering::Relaxed);
            let spare_bytes = spare_bytes(partition, unwritten_bytes).await?;
            allowance.bytes = bytes + spare_bytes / ALLOWANCE_SHARE;
            allowance.until = now + MEASURE_EVERY;
        }
        allowance.bytes -= bytes;
        self.in_flight_bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(Admitted(self, bytes))
    }
}

fn has_delay(batch: &RecordBatch) -> Result<bool, QueueError> {
    Ok(batch.clone().decompressed()?.iter()?.any(|record| delay_of(&record).is_some()))
}

/// Returns the space that is left beside the reserve, once `unwritten_bytes` have been written.
async fn spare_bytes(partition: &Partition, unwritten_bytes: u64) -> Result<u64, QueueError> {
    let (path, space) = partition.usable_space().await.map_err(|error| match error {
        ReadError::Closed => QueueError::Send(AppendError::Closed),
        error => StateError::Read(error).into(),
    })?;
    let marks = partition.watermarks();
    let most = RESERVE_BYTES_MAX.min(space.total_bytes / 2);
    let backlog_bytes =
        (marks.log_end.0 - marks.log_start.0).saturating_mul(RESERVE_BYTES_PER_OFFSET);
    let needed_bytes = unwritten_bytes + backlog_bytes.saturating_add(most / 4).min(most);
    let available_bytes = space.available_bytes;
    let full = AppendError::DiskFull { path, available_bytes, needed_bytes };
    Ok(available_bytes.checked_sub(needed_bytes).ok_or(full)?)
}
