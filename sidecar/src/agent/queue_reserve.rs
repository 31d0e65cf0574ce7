//! Keeps queues from filling the disk, because they free space only by writing acknowledgements.

use std::sync::Mutex;

use palisade_sidecar_metadata::wire::data::DataError;

use super::sync::lock;

/// Queues leave this much of the disk free, or half of a small disk.
const RESERVE_BYTES: u64 = 512 << 20;

/// The space for queue records, which is unlimited until the disk has been measured.
#[derive(Debug, Default)]
pub(crate) struct QueueReserve(Mutex<Option<Space>>);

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
        *lock(&self.0) = (disk_bytes > 0).then_some(Space { available_bytes, reserved_bytes });
    }

    /// Takes the space for a batch, unless that would touch the reserve.
    pub(crate) fn admit(&self, bytes: u64) -> Result<(), DataError> {
        if let Some(Space { available_bytes, reserved_bytes }) = &mut *lock(&self.0) {
            if *available_bytes < *reserved_bytes + bytes {
                return Err(DataError::DiskFull { available_bytes: *available_bytes });
            }
            *available_bytes -= bytes;
        }
        Ok(())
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

        reserve.measured(100, 51);
        assert_eq!(reserve.admit(1), Ok(()));
    }
}
