//! Decides from the free disk space whether packed partitions take appends, and how large a merged
//! pack may be. No I/O.
//!
//! Packed partitions preallocate nothing. Instead they leave a reserve, which lets the journal be
//! emptied and one pack be rewritten while appends are rejected.

use std::cell::Cell;

use palisade_engine_io::disk::DiskSpace;

/// The fraction (1/n) of the disk that packed partitions leave free, and its upper limit.
const RESERVE_SHARE: u64 = 8;
const RESERVE_BYTES_MAX: u64 = 512 << 20;

/// The size of a merged pack, in journals.
const MERGED_JOURNALS: u64 = 4;

/// The space that packed partitions leave free.
pub(crate) fn reserve_bytes(space: DiskSpace) -> u64 {
    (space.total_bytes / RESERVE_SHARE).clamp(1, RESERVE_BYTES_MAX)
}

/// How urgently the disk needs space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Pressure {
    #[default]
    None,
    /// Less than twice the reserve is free.
    Low,
    /// Packed partitions reject appends.
    Full,
}

/// The free space at the last measurement.
#[derive(Debug)]
pub(crate) struct WriteSpace {
    available_bytes: Cell<u64>,
    reserve_bytes: Cell<u64>,
}

impl Default for WriteSpace {
    fn default() -> WriteSpace {
        WriteSpace {
            available_bytes: Cell::new(u64::MAX),
            reserve_bytes: Cell::new(RESERVE_BYTES_MAX),
        }
    }
}

impl WriteSpace {
    pub(crate) fn update(&self, space: DiskSpace) {
        self.available_bytes.set(space.available_bytes);
        self.reserve_bytes.set(reserve_bytes(space));
    }

    /// Records that a write has found the disk or a quota full.
    pub(crate) fn note_full(&self) {
        self.available_bytes.set(0);
    }

    #[inline]
    pub(crate) fn is_enough(&self) -> bool {
        self.available_bytes.get() >= self.reserve_bytes.get()
    }

    pub(crate) fn pressure(&self) -> Pressure {
        match self.available_bytes.get() / self.reserve_bytes.get() {
            0 => Pressure::Full,
            1 => Pressure::Low,
            _ => Pressure::None,
        }
    }

    /// Returns whether a file of `bytes` leaves more than the reserve.
    pub(crate) fn can_spare(&self, bytes: u64) -> bool {
        self.available_bytes.get() >= self.reserve_bytes.get() + 2 * bytes
    }

    pub(crate) fn reserve_bytes(&self) -> u64 {
        self.reserve_bytes.get()
    }

    pub(crate) fn merged_bytes_max(&self, journal_bytes: u64) -> u64 {
        journal_bytes.saturating_mul(MERGED_JOURNALS).min(self.reserve_bytes.get() / 2)
    }
}
