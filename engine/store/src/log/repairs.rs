//! Which segments of a partition are damaged, and when the next repair may start. It does no I/O.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use palisade_engine_format::id::SegmentId;
use tokio::sync::{Mutex, MutexGuard};

/// The backoff after a failed repair, which doubles from the minimum to the maximum.
const PAUSE_MIN: Duration = Duration::from_millis(200);

const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The repair state of one partition.
#[derive(Debug, Default)]
pub(crate) struct Repairs {
    /// Segments in which a read or a scrub found damage, in addition to those that the checkpoint
    /// quarantines.
    found: RefCell<BTreeSet<SegmentId>>,
    /// Those among them that lack records because a file is missing or too short.
    lost: RefCell<BTreeSet<SegmentId>>,
    is_running: Cell<bool>,
    /// Repairs go round-robin, so that a segment which no replica can supply does not block the
    /// others.
    last_tried: Cell<Option<SegmentId>>,
    backoff: Cell<Duration>,
    /// No repair starts before this time, on CLOCK_BOOTTIME.
    next_at: Cell<Duration>,
    files: Mutex<()>,
}

impl Repairs {
    /// Records damage in a segment. Returns `false` if it was known.
    pub(crate) fn report_damage(&self, segment: SegmentId) -> bool {
        self.found.borrow_mut().insert(segment)
    }

    pub(crate) fn forget_damage(&self, segment: SegmentId) {
        self.found.borrow_mut().remove(&segment);
        self.lost.borrow_mut().remove(&segment);
    }

    pub(crate) fn report_loss(&self, segment: SegmentId) {
        self.lost.borrow_mut().insert(segment);
    }

    pub(crate) fn has_loss(&self) -> bool {
        !self.lost.borrow().is_empty()
    }

    pub(crate) fn has_damage(&self) -> bool {
        !self.found.borrow().is_empty()
    }

    pub(crate) fn damaged(&self) -> BTreeSet<SegmentId> {
        self.found.borrow().clone()
    }

    /// Chooses the next of the `damaged` segments and starts its repair, if one may start `now`.
    pub(crate) fn begin(&self, damaged: &BTreeSet<SegmentId>, now: Duration) -> Option<SegmentId> {
        if self.is_running.get() || now < self.next_at.get() {
            return None;
        }
        let is_next = |segment: &&SegmentId| Some(**segment) > self.last_tried.get();
        let segment = *damaged.iter().find(is_next).or(damaged.first())?;
        self.is_running.set(true);
        self.last_tried.set(Some(segment));
        Some(segment)
    }

    /// Ends a repair that succeeded or is no longer needed.
    pub(crate) fn succeed(&self, segment: SegmentId, now: Duration) {
        self.forget_damage(segment);
        self.end(Duration::ZERO, now);
    }

    /// Ends a failed repair and backs off. Returns `true` for the first failure in a row.
    pub(crate) fn fail(&self, now: Duration) -> bool {
        let before = self.backoff.get();
        self.end((2 * before).clamp(PAUSE_MIN, PAUSE_MAX), now);
        before.is_zero()
    }

    fn end(&self, backoff: Duration, now: Duration) {
        assert!(self.is_running.replace(false), "no repair is running");
        self.backoff.set(backoff);
        self.next_at.set(now + backoff);
    }

    /// Held while a repair creates files. It is taken before the partition's `Change`, never
    /// after.
    pub(crate) async fn lock_files(&self) -> MutexGuard<'_, ()> {
        self.files.lock().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_repair_backs_off_and_lets_the_next_segment_go_first() {
        let repairs = Repairs::default();
        let damaged = BTreeSet::from([SegmentId(1), SegmentId(2)]);
        assert_eq!(repairs.begin(&damaged, Duration::ZERO), Some(SegmentId(1)));
        assert_eq!(repairs.begin(&damaged, Duration::ZERO), None);

        assert!(repairs.fail(Duration::ZERO));

        assert_eq!(repairs.begin(&damaged, Duration::ZERO), None);
        assert_eq!(repairs.begin(&damaged, PAUSE_MIN), Some(SegmentId(2)));
        assert!(!repairs.fail(PAUSE_MIN));
    }
}
