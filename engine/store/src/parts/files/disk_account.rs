//! A shard's account of the disk: the free space, the reserve that appends leave, and the work that
//! waits for space. No I/O.

use std::cell::Cell;

use palisade_engine_io::disk::DiskSpace;

use super::wait_queue::WaitQueue;
use crate::job::Job;

/// The size of a merged pack, in journals.
const MERGED_JOURNALS: u64 = 4;

/// What appends leave free, so that the work which frees space can run while they are rejected.
/// Source: docs/RECOVERY.md.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reserve {
    /// Enough for footers, promises and the checkpoints of 10,000 partitions.
    Checkpoints,
    /// Also enough to empty the journal and rewrite one pack.
    Packs,
}

impl Reserve {
    pub(crate) fn bytes(self, space: DiskSpace) -> u64 {
        match self {
            Reserve::Checkpoints => (space.total_bytes / 32).min(64 << 20),
            Reserve::Packs => (space.total_bytes / 8).clamp(1, 512 << 20),
        }
    }

    /// The size of the reserve while `owed_bytes` have yet to be written.
    pub(crate) fn bytes_beside(self, space: DiskSpace, owed_bytes: u64) -> u64 {
        with_owed(self.bytes(space), owed_bytes)
    }
}

/// What even the ends of transactions leave free, beside the bytes that are owed. It is below every
/// reserve, because the logs of any shard may have filled the disk up to theirs.
pub(crate) fn floor_bytes(space: DiskSpace) -> u64 {
    Reserve::Checkpoints.bytes(space) / 4
}

/// Only on a small disk can the table and a flush need more than half of a reserve.
#[inline]
fn with_owed(reserve_bytes: u64, owed_bytes: u64) -> u64 {
    reserve_bytes.max(reserve_bytes / 2 + owed_bytes)
}

/// How urgently the disk needs space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Pressure {
    #[default]
    None,
    /// Less than twice the reserve for packs is free.
    Low,
    /// Packed partitions reject appends.
    Full,
}

/// Returns whether a waiter can go on with that much space. It is asked at each measurement,
/// because the waiter's need may shrink, as when a marker may use the reserve.
type IsEnough = Box<dyn Fn(DiskSpace) -> bool>;

pub(crate) struct DiskAccount {
    /// The free space at the last measurement.
    available_bytes: Cell<u64>,
    /// The size of [`Reserve::Packs`].
    packs_reserve_bytes: Cell<u64>,
    /// See [`floor_bytes`].
    floor_bytes: Cell<u64>,
    /// The space with which the table can always commit.
    table_bytes: Cell<u64>,
    waiters: WaitQueue<IsEnough>,
    /// The task that measures while there are waiters.
    pub(crate) watching: Job,
}

impl Default for DiskAccount {
    fn default() -> DiskAccount {
        let unmeasured = DiskSpace { available_bytes: u64::MAX, total_bytes: u64::MAX };
        DiskAccount {
            available_bytes: Cell::new(unmeasured.available_bytes),
            packs_reserve_bytes: Cell::new(Reserve::Packs.bytes(unmeasured)),
            floor_bytes: Cell::new(floor_bytes(unmeasured)),
            table_bytes: Cell::new(0),
            waiters: WaitQueue::default(),
            watching: Job::default(),
        }
    }
}

impl DiskAccount {
    /// Records a measurement, and wakes the waiters for which the free space is enough.
    pub(crate) fn update(&self, space: DiskSpace) {
        self.available_bytes.set(space.available_bytes);
        self.packs_reserve_bytes.set(Reserve::Packs.bytes(space));
        self.floor_bytes.set(floor_bytes(space));
        self.waiters.wake_if(|is_enough| is_enough(space));
    }

    /// Resolves at the first later measurement for which `is_enough` holds.
    pub(crate) fn join(&self, is_enough: IsEnough) -> impl Future<Output = ()> + use<> {
        self.waiters.join(is_enough)
    }

    pub(crate) fn is_awaited(&self) -> bool {
        !self.waiters.is_empty()
    }

    pub(crate) fn wake_all(&self) {
        self.waiters.wake_if(|_| true);
    }

    /// Counts `bytes` as used until the next measurement.
    pub(crate) fn debit(&self, bytes: u64) {
        self.available_bytes.update(|available| available.saturating_sub(bytes));
    }

    pub(crate) fn set_table_bytes(&self, bytes: u64) {
        self.table_bytes.set(bytes);
    }

    /// What appends must leave to others, while the journal has `unflushed_bytes`.
    #[inline]
    pub(crate) fn owed_bytes(&self, reserve: Reserve, unflushed_bytes: u64) -> u64 {
        match reserve {
            Reserve::Checkpoints => self.table_bytes.get(),
            Reserve::Packs => self.table_bytes.get() + unflushed_bytes,
        }
    }

    /// Records that a write has found the disk or a quota full.
    pub(crate) fn note_full(&self) {
        self.available_bytes.set(0);
    }

    /// Returns whether the reserve for packs was free at the last measurement.
    #[inline]
    pub(crate) fn is_enough(&self) -> bool {
        self.available_bytes.get() >= self.reserve_bytes()
    }

    /// The free space that packed partitions need to take more appends, while the journal has
    /// `unflushed_bytes`.
    #[inline]
    pub(crate) fn needed_for_packing(&self, unflushed_bytes: u64) -> u64 {
        with_owed(self.packs_reserve_bytes.get(), self.owed_bytes(Reserve::Packs, unflushed_bytes))
    }

    /// Returns whether the end of a transaction may use the reserve, beside `owed_bytes`.
    pub(crate) fn is_above_floor(&self, owed_bytes: u64) -> bool {
        self.available_bytes.get() > self.floor_bytes.get() + owed_bytes
    }

    #[inline]
    pub(crate) fn available_bytes(&self) -> u64 {
        self.available_bytes.get()
    }

    pub(crate) fn pressure(&self) -> Pressure {
        match self.available_bytes.get() / self.reserve_bytes() {
            0 => Pressure::Full,
            1 => Pressure::Low,
            _ => Pressure::None,
        }
    }

    /// Returns whether a file of `bytes` leaves more than the reserve.
    pub(crate) fn can_spare(&self, bytes: u64) -> bool {
        self.available_bytes.get() >= self.reserve_bytes() + 2 * bytes
    }

    /// The size of the reserve for packs while the journal is empty.
    pub(crate) fn reserve_bytes(&self) -> u64 {
        self.needed_for_packing(0)
    }

    /// The size to which a bulk file may grow. The reserve lets a collection rewrite it, and a few
    /// such files cause no pressure.
    pub(crate) fn bulk_bytes_max(&self) -> u64 {
        let spare_bytes = self.available_bytes.get().saturating_sub(2 * self.reserve_bytes());
        (spare_bytes / 4).min(self.packs_reserve_bytes.get() / 2)
    }

    pub(crate) fn merged_bytes_max(&self, journal_bytes: u64) -> u64 {
        journal_bytes.saturating_mul(MERGED_JOURNALS).min(self.packs_reserve_bytes.get() / 2)
    }
}
