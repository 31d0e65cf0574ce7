//! The retention policy: decides which closed segments have expired by size or age, and when the
//! active segment must roll. The deletion itself is an ordinary trim.
//!
//! No I/O and no clock. Records at or above the stable offset never expire, and records with an
//! unknown time never expire by age.

use std::time::Duration;

use palisade_engine_format::WallTime;
use palisade_engine_format::id::Offset;

/// What retention has to do in one log.
#[derive(Clone, Copy, Debug)]
pub struct Expiry {
    /// The end of the last closed segment that has expired, if any has.
    pub start: Option<Offset>,
    /// Whether records have expired that can be freed only after a roll.
    pub needs_roll: bool,
    /// The time at which retention by age next has something to do.
    pub next: Option<WallTime>,
}

/// How much data a partition retains, and for how long. The default retains everything.
///
/// Retention deletes whole closed segments, oldest first, when either limit is exceeded. It never
/// deletes records that are uncommitted, or that an open transaction hides from readers. The owner
/// applies it about every ten seconds, and followers repeat the owner's deletions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetentionLimits {
    /// The size to retain, in bytes. The oldest segment is deleted only if the rest of the log is
    /// still at least this large, so the log can exceed the limit by up to one segment.
    pub bytes_max: Option<u64>,
    /// The age to retain. A segment is deleted once the append time of its newest record is older
    /// than this. A truncation does not make its segment expire sooner.
    ///
    /// The active segment rolls when its oldest record reaches this age, so a record lives for at
    /// most about twice as long.
    pub age_max: Option<Duration>,
}

impl RetentionLimits {
    #[doc(hidden)]
    pub fn is_limited(self) -> bool {
        self.bytes_max.is_some() || self.age_max.is_some()
    }

    /// The last time at which a record that was appended at `time` is retained, if it ever expires.
    pub(crate) fn expiry_of(self, time: WallTime) -> Option<WallTime> {
        let age_max = self.age_max.filter(|_| time != WallTime::UNKNOWN)?;
        time.0.checked_add(u64::try_from(age_max.as_micros()).ok()?).map(WallTime)
    }
}

/// The facts about a closed segment that retention needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentSpan {
    /// The offset after the segment's last record.
    pub end: Offset,
    /// The segment's size on disk.
    pub bytes: u64,
    /// The append time of the segment's last batch. A segment with an unknown time never expires by
    /// age.
    pub last_time: WallTime,
}

/// Returns the new log start under `limits`: the end of the last expired closed segment, or `None`
/// if none has expired.
///
/// `closed` is ordered oldest first, and `active_bytes` counts towards the size. Segments expire in
/// order, so a segment that must stay keeps all later ones.
#[must_use]
pub fn retained_start(
    limits: RetentionLimits,
    closed: &[SegmentSpan],
    active_bytes: u64,
    stable: Offset,
    now: WallTime,
) -> Option<Offset> {
    let mut total: u64 = active_bytes + closed.iter().map(|segment| segment.bytes).sum::<u64>();
    let mut start = None;
    for segment in closed {
        // Keep the segment that straddles the limit, so that the log never shrinks below the
        // configured size.
        let left = total - segment.bytes;
        let too_large = limits.bytes_max.is_some_and(|bytes_max| left >= bytes_max);
        if segment.end > stable || !(too_large || is_older(segment.last_time, limits, now)) {
            break;
        }
        total = left;
        start = Some(segment.end);
    }
    start
}

/// Returns whether the active segment must roll because its first record, appended at `first_time`,
/// has expired.
///
/// Otherwise the records of a slow or idle partition would never expire. With it, every record is
/// deleted after at most twice the age limit.
#[must_use]
pub fn must_roll_for_age(limits: RetentionLimits, first_time: WallTime, now: WallTime) -> bool {
    is_older(first_time, limits, now)
}

fn is_older(last_time: WallTime, limits: RetentionLimits, now: WallTime) -> bool {
    now != WallTime::UNKNOWN && limits.expiry_of(last_time).is_some_and(|expiry| now > expiry)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    fn hours(count: u64) -> WallTime {
        WallTime(count * 3_600_000_000)
    }

    fn segment(end: u64, bytes: u64, last_time: WallTime) -> SegmentSpan {
        SegmentSpan { end: Offset(end), bytes, last_time }
    }

    fn by_bytes(bytes_max: u64) -> RetentionLimits {
        RetentionLimits { bytes_max: Some(bytes_max), age_max: None }
    }

    fn by_age() -> RetentionLimits {
        RetentionLimits { bytes_max: None, age_max: Some(HOUR) }
    }

    #[test]
    fn oldest_segments_expire_until_the_log_fits() {
        let closed =
            [segment(10, 100, hours(1)), segment(20, 100, hours(1)), segment(30, 100, hours(1))];

        let start = retained_start(by_bytes(250), &closed, 50, Offset(35), hours(1));

        assert_eq!(start, Some(Offset(10)));
    }

    #[test]
    fn log_that_fits_stays_whole() {
        let closed = [segment(10, 100, hours(1))];

        assert_eq!(retained_start(by_bytes(150), &closed, 50, Offset(12), hours(1)), None);
    }

    #[test]
    fn a_limit_below_one_segment_does_not_empty_the_log() {
        let closed = [segment(10, 100, hours(1)), segment(20, 100, hours(1))];

        assert_eq!(
            retained_start(by_bytes(30), &closed, 5, Offset(22), hours(1)),
            Some(Offset(10))
        );
    }

    #[test]
    fn nothing_uncommitted_expires() {
        let closed = [segment(10, 100, hours(1)), segment(20, 100, hours(1))];

        assert_eq!(retained_start(by_bytes(0), &closed, 0, Offset(15), hours(9)), Some(Offset(10)));
    }

    #[test]
    fn old_segments_expire_by_append_time() {
        let closed = [segment(10, 1, hours(1)), segment(20, 1, hours(8)), segment(30, 1, hours(2))];

        assert_eq!(retained_start(by_age(), &closed, 0, Offset(30), hours(9)), Some(Offset(10)));
    }

    #[test]
    fn unknown_time_never_expires() {
        let closed = [segment(10, 1, WallTime::UNKNOWN), segment(20, 1, hours(1))];

        assert_eq!(retained_start(by_age(), &closed, 0, Offset(20), hours(9)), None);
        assert!(!must_roll_for_age(by_age(), WallTime::UNKNOWN, hours(9)));
    }

    #[test]
    fn wall_clock_behind_the_log_expires_nothing() {
        let closed = [segment(10, 1, hours(8))];

        assert_eq!(retained_start(by_age(), &closed, 0, Offset(10), hours(2)), None);
    }

    #[test]
    fn active_segment_rolls_on_age() {
        assert!(must_roll_for_age(by_age(), hours(1), hours(3)));
        assert!(!must_roll_for_age(by_age(), hours(1), hours(2)));
    }

    #[test]
    fn no_limits_keep_everything() {
        let closed = [segment(10, u64::MAX / 2, hours(1))];
        let limits = RetentionLimits::default();

        assert_eq!(retained_start(limits, &closed, 0, Offset(10), hours(1_000)), None);
    }
}
