//! Decides the size of the next segment from the free disk space. No I/O.
//!
//! Segments leave a [`Reserve`], so that trims and restarts still work when appends are rejected.

use palisade_engine_format::id::BLOCK_BYTES;
use palisade_engine_io::disk::DiskSpace;

use crate::parts::files::disk_account::{Reserve, floor_bytes};

/// The smallest size that a segment shrinks to. A smaller one is not worth its fsyncs.
const SHRUNK_SEGMENT_BYTES_MIN: u64 = 64 << 10;

/// A segment takes at most this fraction (1/n) of the space beside the reserve, because other logs
/// and shards choose their segments by the same measurement.
const FREE_SHARE: u64 = 8;

/// The log's requirements for its next segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SegmentPlan {
    /// The preferred size.
    pub(crate) planned_bytes: u64,
    /// The smallest size that holds the queued batches.
    pub(crate) needed_bytes: u64,
    /// Whether appends are currently rejected. They resume only with twice the minimum size free,
    /// to avoid flapping.
    pub(crate) is_refusing: bool,
    /// Whether an epoch marker is waiting for the segment. A marker may use the reserve, because
    /// its epoch has already been promised.
    pub(crate) has_marker: bool,
    /// The size that may be taken from the reserve, for entries that end transactions.
    pub(crate) from_reserve_bytes: Option<u64>,
    pub(crate) reserve: Reserve,
    /// The bytes that the table, a flush and the segments of other logs may have to write.
    pub(crate) owed_bytes: u64,
}

/// The disk has too little free space for any segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TooLittleSpace {
    /// The free bytes needed to create a segment.
    pub(crate) needed_bytes: u64,
}

/// Chooses the size of the next segment: the preferred size, halved until it fits its share, but
/// not below the minimum.
///
/// # Errors
///
/// [`TooLittleSpace`] if even the minimum does not fit without using the reserve.
pub(crate) fn choose_bytes(wanted: SegmentPlan, space: DiskSpace) -> Result<u64, TooLittleSpace> {
    if wanted.has_marker && space.available_bytes >= wanted.needed_bytes {
        let least = choose_bytes(SegmentPlan { has_marker: false, ..wanted }, space);
        return Ok(least.unwrap_or(wanted.needed_bytes));
    }
    let reserve_bytes = wanted.reserve.bytes_beside(space, wanted.owed_bytes);
    let free_bytes = space.available_bytes.saturating_sub(reserve_bytes);
    let least = wanted.needed_bytes.max(SHRUNK_SEGMENT_BYTES_MIN).min(wanted.planned_bytes);
    let mark = if wanted.is_refusing { 2 * least } else { least };
    if free_bytes < mark {
        let usable_bytes =
            space.available_bytes.saturating_sub(floor_bytes(space) + wanted.owed_bytes);
        let from_reserve = wanted.from_reserve_bytes.filter(|bytes| *bytes <= usable_bytes);
        return from_reserve.ok_or(TooLittleSpace { needed_bytes: mark + reserve_bytes });
    }
    let mut bytes = wanted.planned_bytes;
    while bytes > (free_bytes / FREE_SHARE).max(least) {
        bytes = (bytes / 2).next_multiple_of(BLOCK_BYTES as u64).max(least);
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DUE: u64 = 64 << 20;
    const WANTED: SegmentPlan = SegmentPlan {
        planned_bytes: DUE,
        needed_bytes: 100 << 10,
        is_refusing: false,
        has_marker: false,
        from_reserve_bytes: None,
        reserve: Reserve::Checkpoints,
        owed_bytes: 0,
    };
    const RESERVE_BYTES_MAX: u64 = 64 << 20;
    const TOTAL: u64 = 10 << 30;

    fn chosen(wanted: SegmentPlan, free_bytes: u64) -> Result<u64, TooLittleSpace> {
        let available_bytes = free_bytes + RESERVE_BYTES_MAX;
        choose_bytes(wanted, DiskSpace { available_bytes, total_bytes: TOTAL })
    }

    #[test]
    fn segment_has_its_planned_size_while_there_is_space() {
        assert_eq!(chosen(WANTED, 8 * DUE), Ok(DUE));
    }

    #[test]
    fn segment_shrinks_down_to_the_needed_size() {
        assert_eq!(chosen(WANTED, 8 * DUE - 1), Ok(DUE / 2));
        assert_eq!(chosen(WANTED, 8 << 20), Ok(1 << 20));
        assert_eq!(chosen(WANTED, 100 << 10), Ok(100 << 10));
        let needed_bytes = (100 << 10) + RESERVE_BYTES_MAX;
        assert_eq!(chosen(WANTED, (100 << 10) - 1), Err(TooLittleSpace { needed_bytes }));
    }

    #[test]
    fn concurrent_segments_of_two_shards_leave_the_reserve() {
        for free_bytes in (1..1000).map(|mib| mib << 20) {
            assert!(8 * chosen(WANTED, free_bytes).unwrap() <= free_bytes);
        }
    }

    #[test]
    fn segment_leaves_packs_the_space_for_their_collection() {
        let beside_packs = SegmentPlan { reserve: Reserve::Packs, ..WANTED };
        assert!(chosen(beside_packs, 448 << 20).is_err());
        assert_eq!(chosen(beside_packs, 456 << 20), Ok(1 << 20));
    }

    #[test]
    fn small_planned_segment_is_never_enlarged() {
        let short = SegmentPlan { planned_bytes: 16 << 10, needed_bytes: 0, ..WANTED };
        assert_eq!(chosen(short, 16 << 10), Ok(16 << 10));
    }

    #[test]
    fn rejected_appends_resume_at_a_higher_threshold() {
        let refusing = SegmentPlan { is_refusing: true, ..WANTED };
        assert!(chosen(refusing, 199 << 10).is_err());
        assert_eq!(chosen(refusing, 200 << 10), Ok(100 << 10));
    }

    #[test]
    fn ends_of_transactions_leave_a_quarter_of_the_reserve() {
        let ends = SegmentPlan { from_reserve_bytes: Some(24 << 10), ..WANTED };
        let space = |available_bytes| DiskSpace { available_bytes, total_bytes: TOTAL };
        let least_bytes = RESERVE_BYTES_MAX / 4 + (24 << 10);
        assert_eq!(choose_bytes(ends, space(least_bytes)), Ok(24 << 10));
        assert!(choose_bytes(ends, space(least_bytes - 1)).is_err());
        assert_eq!(choose_bytes(ends, space(TOTAL)), Ok(DUE));
    }

    #[test]
    fn marker_may_use_the_reserve() {
        let marker = SegmentPlan { needed_bytes: 20 << 10, has_marker: true, ..WANTED };
        let space = |available_bytes| DiskSpace { available_bytes, total_bytes: TOTAL };
        assert_eq!(choose_bytes(marker, space(20 << 10)), Ok(20 << 10));
        assert!(choose_bytes(marker, space((20 << 10) - 1)).is_err());
        assert_eq!(choose_bytes(marker, space(TOTAL)), Ok(DUE));
    }

    #[test]
    fn small_disk_reserves_a_fraction_of_its_size() {
        let space = DiskSpace { available_bytes: 200 << 10, total_bytes: 3_200 << 10 };
        let needed_bytes = 200 << 10;
        let just = SegmentPlan { needed_bytes: 101 << 10, ..WANTED };
        assert_eq!(choose_bytes(WANTED, space), Ok(100 << 10));
        assert_eq!(
            choose_bytes(just, space),
            Err(TooLittleSpace { needed_bytes: needed_bytes + 1024 })
        );
    }
}
