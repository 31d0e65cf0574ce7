//! Throttles the zero-fill of the next segment, so that appends find the device idle. No I/O and no
//! clock.
//!
//! Zeros are written one chunk at a time. While there are appends, each chunk is followed by a
//! pause as long as its write, unless the active segment is filling up faster than the next one is
//! zeroed. If large groups fill it that fast, zeros would take half of the bandwidth, so the rest
//! is only allocated. Small groups need no zeros either, if they can go through the journal.
//! Source: `docs/STORAGE.md#segment-allocation`.

use std::time::Duration;

use crate::parts::segment::FillStep;

/// The longest pause. Other preallocations queue behind this one, and with this limit 64 MiB still
/// take only half a second.
const PAUSE_MAX: Duration = Duration::from_millis(1);

/// The chunk size while there are appends, which queue behind each chunk.
const CHUNK_BYTES_DURING_APPENDS: u64 = 256 << 10;

/// The chunk size when the shard is idle or the segment is needed soon.
const CHUNK_BYTES: u64 = 1 << 20;

/// How full the active segment may be when the next one is ready, in percent.
const FILLED_PERCENT_MAX: u64 = 75;

/// From this group size on, writing to blocks that are only allocated is cheaper than zeroing them
/// first. Source: `docs/STORAGE.md#segment-allocation`.
const LARGE_GROUP_BYTES: u64 = 128 << 10;

/// The progress of a zero-fill: the inputs of the throttle.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ZeroFill {
    /// The bytes of the next segment that are zeroed. The next field is its total size.
    pub(crate) zeroed_bytes: u64,
    pub(crate) file_bytes: u64,
    /// The active segment's fill level now. The next fields are its level when the zero-fill began,
    /// and its size. All are 0 without an active segment.
    pub(crate) filled_bytes: u64,
    pub(crate) filled_before: u64,
    pub(crate) active_bytes: u64,
    /// The average size of the groups in the active segment.
    pub(crate) group_bytes: u64,
    /// Whether the partition's groups will reach this segment through the journal.
    pub(crate) is_journaled: bool,
    /// The partition's groups that are being written.
    pub(crate) groups_in_flight: usize,
    /// Whether the shard has had appends recently, as an owner or as a follower.
    pub(crate) is_appending: bool,
    /// Whether an append or a change is waiting for this segment.
    pub(crate) is_awaited: bool,
    /// How long the last chunk's write took.
    pub(crate) last_chunk_time: Duration,
}

/// Returns the pause before the next chunk.
pub(crate) fn pause_after_chunk(zero_fill: ZeroFill) -> Duration {
    let is_streaming = is_streaming(zero_fill.group_bytes, zero_fill.groups_in_flight);
    if zero_fill.is_appending && !is_urgent(zero_fill) && !is_streaming {
        zero_fill.last_chunk_time.min(PAUSE_MAX)
    } else {
        Duration::ZERO
    }
}

/// Returns the size of the next chunk, or that the rest is only allocated.
pub(crate) fn next_zero_fill(zero_fill: ZeroFill) -> FillStep {
    match (zero_fill.is_appending, is_urgent(zero_fill)) {
        _ if zero_fill.is_journaled => FillStep::Allocated,
        _ if is_streaming(zero_fill.group_bytes, zero_fill.groups_in_flight) => FillStep::Allocated,
        (true, false) => FillStep::Zeros(CHUNK_BYTES_DURING_APPENDS),
        (true, true) if zero_fill.group_bytes >= LARGE_GROUP_BYTES => FillStep::Allocated,
        _ => FillStep::Zeros(CHUNK_BYTES),
    }
}

/// Returns whether large groups queue at the device. It then has no time for zeros, and each step
/// of a preallocation waits behind that queue.
pub(crate) fn is_streaming(group_bytes: u64, groups_in_flight: usize) -> bool {
    group_bytes >= LARGE_GROUP_BYTES && groups_in_flight > 1
}

fn is_urgent(zero_fill: ZeroFill) -> bool {
    zero_fill.is_awaited || is_behind(zero_fill)
}

/// Returns whether, at the current rates, the active segment reaches its fill limit before the next
/// one is ready.
fn is_behind(zero_fill: ZeroFill) -> bool {
    let limit = zero_fill.active_bytes / 100 * FILLED_PERCENT_MAX;
    let left = limit.saturating_sub(zero_fill.filled_before);
    let filled = zero_fill.filled_bytes.saturating_sub(zero_fill.filled_before);
    // zeroed / file < filled / left, without fractions.
    let zeroed = u128::from(zero_fill.zeroed_bytes) * u128::from(left);
    zeroed <= u128::from(filled) * u128::from(zero_fill.file_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;
    const CHUNK_TIME: Duration = Duration::from_millis(1);

    /// The 64 MiB active segment was a quarter full at the start and is half full now. Half of the
    /// next one is zeroed.
    fn on_time() -> ZeroFill {
        ZeroFill {
            zeroed_bytes: 33 * MIB,
            file_bytes: 64 * MIB,
            filled_bytes: 31 * MIB,
            filled_before: 16 * MIB,
            active_bytes: 64 * MIB,
            group_bytes: 4096,
            is_journaled: false,
            groups_in_flight: 1,
            is_appending: true,
            is_awaited: false,
            last_chunk_time: CHUNK_TIME,
        }
    }

    #[test]
    fn zero_fill_on_schedule_pauses_as_long_as_it_writes() {
        assert_eq!(pause_after_chunk(on_time()), CHUNK_TIME);
        assert_eq!(next_zero_fill(on_time()), FillStep::Zeros(CHUNK_BYTES_DURING_APPENDS));
    }

    #[test]
    fn zero_fill_is_skipped_if_large_groups_outpace_it() {
        let large = ZeroFill { group_bytes: LARGE_GROUP_BYTES, ..on_time() };
        let behind = |zero_fill| ZeroFill { zeroed_bytes: MIB, ..zero_fill };

        assert_eq!(next_zero_fill(behind(large)), FillStep::Allocated);
        assert_eq!(next_zero_fill(ZeroFill { is_awaited: true, ..large }), FillStep::Allocated);
        assert_eq!(next_zero_fill(large), FillStep::Zeros(CHUNK_BYTES_DURING_APPENDS));
        assert_eq!(next_zero_fill(behind(on_time())), FillStep::Zeros(CHUNK_BYTES));
        let quiet = ZeroFill { is_appending: false, ..behind(large) };
        assert_eq!(next_zero_fill(quiet), FillStep::Zeros(CHUNK_BYTES));
    }

    #[test]
    fn queue_of_large_groups_gets_no_zeros_even_on_schedule() {
        let queued = ZeroFill { groups_in_flight: 2, ..on_time() };
        let large = ZeroFill { group_bytes: LARGE_GROUP_BYTES, ..queued };

        assert_eq!(next_zero_fill(large), FillStep::Allocated);
        assert_eq!(next_zero_fill(queued), FillStep::Zeros(CHUNK_BYTES_DURING_APPENDS));
    }

    #[test]
    fn pause_is_capped_on_a_slow_device() {
        let zero_fill = ZeroFill { last_chunk_time: Duration::from_secs(1), ..on_time() };

        assert_eq!(pause_after_chunk(zero_fill), PAUSE_MAX);
    }

    #[test]
    fn late_zero_fill_does_not_pause() {
        let behind = ZeroFill { zeroed_bytes: 10 * MIB, ..on_time() };
        let nearly_full = ZeroFill { filled_bytes: 60 * MIB, zeroed_bytes: 60 * MIB, ..on_time() };
        let full_before = ZeroFill { filled_before: 50 * MIB, filled_bytes: 50 * MIB, ..on_time() };

        assert_eq!(pause_after_chunk(behind), Duration::ZERO);
        assert_eq!(pause_after_chunk(nearly_full), Duration::ZERO);
        assert_eq!(pause_after_chunk(full_before), Duration::ZERO);
    }

    #[test]
    fn idle_shard_does_not_pause() {
        assert_eq!(
            pause_after_chunk(ZeroFill { is_appending: false, ..on_time() }),
            Duration::ZERO
        );
    }

    #[test]
    fn awaited_segment_is_not_throttled() {
        assert_eq!(pause_after_chunk(ZeroFill { is_awaited: true, ..on_time() }), Duration::ZERO);
        let first = ZeroFill { active_bytes: 0, filled_bytes: 0, filled_before: 0, ..on_time() };
        assert_eq!(pause_after_chunk(first), Duration::ZERO);
    }
}
