//! Keeps queues from filling the disk, because they free space only by writing acknowledgements.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use palisade_sidecar_metadata::status::Finding;
use palisade_sidecar_metadata::wire::data::DataError;

use super::sync::lock;

/// Queues leave this much of the disk free, or half of a small disk. The engine itself refuses all
/// appends at up to half of this amount.
const RESERVE_BYTES: u64 = 1 << 30;

/// The space for queue records, which is unlimited until the disk has been measured.
#[derive(Debug, Default)]
pub(crate) struct QueueReserve {
    space: Mutex<Option<Space>>,
    refusals: AtomicU64,
    /// The size of the last batch if it was refused, and otherwise 0.
    refused_bytes: AtomicU64,
}

#[derive(Debug)]
struct Space {
    /// The last measurement, less the batches that were admitted since.
    available_bytes: u64,
    reserved_bytes: u64,
}

impl QueueReserve {
    /// `available_bytes` includes the files that the engine deletes when it needs their space.
    pub(crate) fn measured(&self, disk_bytes: u64, available_bytes: u64) {
        let reserved_bytes = RESERVE_BYTES.min(disk_bytes / 2);
        *lock(&self.space) = (disk_bytes > 0).then_some(Space { available_bytes, reserved_bytes });
    }

    /// Takes the space for a batch, unless that would touch the reserve.
    pub(crate) fn admit(&self, bytes: u64) -> Result<(), DataError> {
        if let Some(Space { available_bytes, reserved_bytes }) = &mut *lock(&self.space) {
            let is_refused = *available_bytes < *reserved_bytes + bytes;
            self.refused_bytes.store(if is_refused { bytes } else { 0 }, Ordering::Relaxed);
            if is_refused {
                self.refusals.fetch_add(1, Ordering::Relaxed);
                return Err(DataError::DiskFull { available_bytes: *available_bytes });
            }
            *available_bytes -= bytes;
        }
        Ok(())
    }

    pub(crate) fn refusals(&self) -> u64 {
        self.refusals.load(Ordering::Relaxed)
    }

    /// Reports a refused batch until there is space for it.
    pub(crate) fn finding(&self, node: &str) -> Option<Finding> {
        let space = lock(&self.space);
        let &Space { available_bytes, reserved_bytes } = space.as_ref()?;
        let refused_bytes = self.refused_bytes.load(Ordering::Relaxed);
        (refused_bytes > 0 && available_bytes < reserved_bytes + refused_bytes).then(|| {
            let what = format!(
                "the queues of node {node} refuse records: {} MiB of disk space are free, and {} \
                 MiB are reserved for acknowledgements",
                available_bytes >> 20,
                reserved_bytes >> 20
            );
            Finding::new("queue_reserve_reached", what, "free space, or let the consumers catch up")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_between_two_measurements_count_against_the_reserve() {
        let reserve = QueueReserve::default();
        reserve.measured(100, 80);

        assert_eq!(reserve.admit(30), Ok(()));
        assert_eq!(reserve.admit(1), Err(DataError::DiskFull { available_bytes: 50 }));

        assert_eq!((reserve.refusals(), reserve.finding("n").is_some()), (1, true));
        reserve.measured(100, 51);
        assert_eq!(reserve.finding("n"), None);
        assert_eq!(reserve.admit(1), Ok(()));
    }
}
