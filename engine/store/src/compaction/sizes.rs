//! Decides by their sizes which segments a pass joins, and how much disk space it needs. No I/O.

use palisade_engine_format::ClosedSegment;
use palisade_engine_format::id::BLOCK_BYTES;
use palisade_engine_io::disk::DiskSpace;

use crate::pack::write_space;
use crate::segment_set::disk_space;
use crate::settings::PartitionSettings;

/// A pass may use the reserves that appends leave, except for these fractions (1/n): for the
/// table's commits, and for the collection that frees the space of packed inputs.
const SEGMENT_RESERVE_SHARE: u64 = 4;
const PACK_RESERVE_SHARE: u64 = 2;

/// Returns whether a new segment that begins with `first`, and has `bytes` so far, may go on with
/// `next`. Retention deletes whole segments, so one must not span more than the retention age.
pub(super) fn may_extend(
    settings: &PartitionSettings,
    first: &ClosedSegment,
    bytes: u64,
    next: &ClosedSegment,
) -> bool {
    let expiry = settings.retention.expiry_of(first.first_time);
    bytes < settings.segment_bytes / 2 && expiry.is_none_or(|expiry| expiry >= next.last_time)
}

/// Returns whether a segment that loses no record is copied all the same, to join it with the
/// `earlier_bytes` before it and the small segments among the `later` ones.
///
/// It is copied only if that at least doubles it. So a log with frequent passes has few segments,
/// and copies each record only a few times.
pub(super) fn is_worth_joining(
    settings: &PartitionSettings,
    earlier_bytes: u64,
    segment: &ClosedSegment,
    later: &[ClosedSegment],
) -> bool {
    let bytes = segment.end_position.0;
    let is_small = |it: &ClosedSegment| it.end_position.0 < settings.segment_bytes / 2;
    let joined = later.iter().take_while(|it| is_small(it) && may_extend(settings, segment, 0, it));
    let mut totals = joined.scan(earlier_bytes, |total, it| {
        *total += it.end_position.0;
        Some(*total)
    });
    is_small(segment) && (earlier_bytes >= bytes || totals.any(|total| total >= bytes))
}

/// The free space that a pass needs to write `output_bytes` of batches in the place of `input`.
pub(super) fn needed_bytes(input: &ClosedSegment, output_bytes: u64, space: DiskSpace) -> u64 {
    let kept_bytes = if input.is_packed() {
        write_space::reserve_bytes(space) / PACK_RESERVE_SHARE
    } else {
        disk_space::reserve_bytes(space) / SEGMENT_RESERVE_SHARE
    };
    // A file adds a header, a footer and the padding of its groups.
    let file_bytes = output_bytes + output_bytes / 16 + 3 * BLOCK_BYTES as u64;
    // Flushes may have used that part already. A pass may then take half of what is left.
    file_bytes + kept_bytes.min(file_bytes)
}
