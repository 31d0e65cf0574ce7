//! Decides by their sizes which segments a pass joins, and how much disk space it needs. No I/O.

use palisade_engine_format::ClosedSegment;
use palisade_engine_format::id::{BLOCK_BYTES, Offset};
use palisade_engine_io::disk::DiskSpace;

use crate::parts::files::disk_account::Reserve;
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

/// Decides whether a segment that loses no record is copied all the same, to join it with the
/// `earlier_bytes` before it and the small segments among the `later` ones. Returns the end of the
/// segments to join, and their size.
///
/// None of them is more than half of the result. So a log with frequent passes has few segments,
/// and copies each record only a few times.
pub(super) fn choose_join(
    settings: &PartitionSettings,
    earlier_bytes: u64,
    segment: &ClosedSegment,
    later: &[ClosedSegment],
) -> Option<(Offset, u64)> {
    let may_join = |it: &&ClosedSegment| {
        it.end_position.0 < settings.segment_bytes / 2 && may_extend(settings, segment, 0, it)
    };
    let mut bytes = 0;
    let mut largest_bytes = 0;
    std::iter::once(segment).chain(later).take_while(may_join).find_map(|it| {
        bytes += it.end_position.0;
        largest_bytes = largest_bytes.max(it.end_position.0);
        (2 * largest_bytes <= earlier_bytes + bytes).then_some((it.end_offset, bytes))
    })
}

/// The free space that a pass needs to write `output_bytes` of batches in the place of `input`.
pub(super) fn needed_bytes(input: &ClosedSegment, output_bytes: u64, space: DiskSpace) -> u64 {
    let kept_bytes = if input.is_packed() {
        Reserve::Packs.bytes(space) / PACK_RESERVE_SHARE
    } else {
        Reserve::Checkpoints.bytes(space) / SEGMENT_RESERVE_SHARE
    };
    // A file adds a header, a footer and the padding of its groups.
    let file_bytes = output_bytes + output_bytes / 16 + 3 * BLOCK_BYTES as u64;
    // Flushes may have used that part already. A pass may then take half of what is left.
    file_bytes + kept_bytes.min(output_bytes)
}

#[cfg(test)]
mod tests {
    use palisade_engine_format::PackedSegment;
    use palisade_engine_format::id::{Position, SegmentId};

    use super::*;

    /// How many of these segments, with sizes in MiB, are joined after `earlier_mib`.
    fn joined(earlier_mib: u64, sizes_mib: &[u64]) -> u64 {
        let segment = |(index, mib): (u64, &u64)| ClosedSegment {
            end_offset: Offset(index + 1),
            end_position: Position(mib << 20),
            ..PackedSegment::empty(SegmentId(index + 1), Offset(index)).as_closed()
        };
        let segments: Vec<_> = (0..).zip(sizes_mib).map(segment).collect();
        let settings = PartitionSettings::default();
        choose_join(&settings, earlier_mib << 20, &segments[0], &segments[1..])
            .map_or(0, |it| it.0.0)
    }

    #[test]
    fn unchanged_segments_are_joined_only_if_each_at_least_doubles() {
        assert_eq!(joined(0, &[7, 8]), 0);
        assert_eq!(joined(0, &[8, 8, 8]), 2);
        assert_eq!(joined(0, &[1, 8, 1, 8]), 4);
        assert_eq!(joined(8, &[8]), 1);
        assert_eq!(joined(0, &[8, 40, 8]), 0, "a large segment stays");
    }
}
