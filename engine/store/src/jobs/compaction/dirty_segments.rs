//! Measures the part of a log that no pass has seen, and decides whether one is due. No I/O.

use std::time::Duration;

use palisade_engine_format::id::Offset;
use palisade_engine_format::{Compaction, WallTime};

use crate::log::StoredLog;

/// Less than this is not worth a pass, unless the segments are smaller.
const DIRTY_BYTES_MIN: u64 = 1 << 20;

#[derive(Clone, Copy, Debug)]
pub struct DirtySegments {
    /// The end of the closed segments that are old enough for a pass.
    pub end: Offset,
    pub is_pass_due: bool,
    /// A record in the active segment has reached the maximum lag, or a packed one is full.
    pub is_roll_due: bool,
}

impl DirtySegments {
    pub fn of(log: &StoredLog, settings: &Compaction, now: WallTime) -> DirtySegments {
        let age = |time: WallTime| Duration::from_micros(now.0.saturating_sub(time.0));
        let is_late = |time| settings.lag_max.is_some_and(|lag| age(time) >= lag);
        let state = log.state.borrow();
        let cleaned = log.compaction().marks.cleaned;
        let mut end = cleaned;
        let mut bytes = 0;
        let mut dirty_bytes = 0;
        let mut has_late = false;
        for segment in
            state.segments.closed().iter().take_while(|it| age(it.last_time) >= settings.lag_min)
        {
            bytes += segment.end_position.0;
            if segment.end_offset > end {
                dirty_bytes += segment.end_position.0;
                has_late |= is_late(segment.first_time);
                end = segment.end_offset;
            }
        }
        let is_worthwhile = dirty_bytes
            >= DIRTY_BYTES_MIN.min(log.settings.get().segment_bytes / 2)
            && dirty_bytes * 100 >= bytes * u64::from(settings.dirty_percent);
        let is_roll_due =
            state.unrolled_times(&log.store).any(is_late) || log.needs_packed_roll(&state);
        DirtySegments { end, is_pass_due: is_worthwhile || has_late, is_roll_due }
    }
}
