//! Has damaged segments mended with what other copies have: which one, when, and how the whole segment takes the place of the
//! damaged one. What goes into it is the part of `mending.rs`.
//!
//! No epoch is needed for it, because nothing of the log changes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use super::rebuild_segment::{Asked, Mended};
use crate::format::{ClosedSegment, QuarantinedRange, SegmentState};
use crate::id::{NodeId, Offset, SegmentId};
use crate::io::disk::{Disk, DiskError};
use crate::partition::api::change::ChangeError;
use crate::partition::fencing::events::GateEvent;
use crate::partition::log::{LogState, PartitionLog, Phase};
use crate::partition::store::checkpoint::snapshot::Intent;
use crate::segment::{SegmentReadError, recycled_path, segment_path};

/// The pause after a segment that could not be mended; it doubles up to the longest.
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// What is known to be damaged in a partition beside what its checkpoint names, and how mending it goes on.
#[derive(Debug, Default)]
pub(crate) struct Repairs {
    /// Segments in which somebody met damage.
    met: RefCell<BTreeSet<SegmentId>>,
    is_under_way: Cell<bool>,
    /// So that one nobody can supply does not stand before the others.
    last_tried: Cell<Option<SegmentId>>,
    pause: Cell<Duration>,
    /// Nothing is tried before that, on CLOCK_BOOTTIME.
    next_at: Cell<Duration>,
    /// Held while files are made. Taken before `changing`, never after it.
    pub(crate) files: tokio::sync::Mutex<()>,
    pub(crate) asked: RefCell<Option<Asked>>,
}

/// A segment to put in the place of another one that holds the same records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Replacement {
    pub(crate) old: SegmentId,
    pub(crate) new: ClosedSegment,
}

impl Replacement {
    pub(crate) fn apply(
        &self,
        closed: &mut [ClosedSegment],
        quarantined: &mut Vec<QuarantinedRange>,
    ) {
        let old = closed.iter_mut().find(|closed| closed.segment == self.old);
        *old.expect("whoever replaces it has just seen it") = self.new;
        quarantined.retain(|range| range.segment != self.old);
    }
}

/// Why a segment was not mended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RepairError {
    /// Nothing is left to do.
    #[error("it is not part of the log any more")]
    Gone,
    /// Nothing was wrong with it.
    #[error("all of it can be read")]
    Whole,
    #[error("no other copy answers with records {} to {}", offsets.start, offsets.end)]
    NoSource { offsets: Range<Offset> },
    #[error("what was read or sent does not go on at {at}")]
    Misfit { at: Offset },
    #[error(transparent)]
    Change(#[from] ChangeError),
    #[error(transparent)]
    Read(#[from] SegmentReadError),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

impl<D: Disk> PartitionLog<D> {
    /// Notes that a segment was found to be damaged, and has it mended if that is possible.
    pub(crate) fn note_damage(self: &Rc<Self>, segment: SegmentId) {
        if self.repairs.met.borrow_mut().insert(segment) {
            self.context.counters.damaged_segments.add(1);
            tracing::error!(partition = %self.id,
                path = %segment_path(&self.directory, segment).display(), "a segment is damaged");
            self.publish_damage(&self.state.borrow());
            self.repair_if_due();
        }
    }

    /// Forgets the damage in segments that are removed.
    pub(crate) fn forget_damage(&self, removed: &[ClosedSegment]) {
        let is_removed = |segment: &SegmentId| removed.iter().any(|gone| gone.segment == *segment);
        self.repairs.met.borrow_mut().retain(|segment| !is_removed(segment));
        self.publish_damage(&self.state.borrow());
    }

    /// Has the next damaged segment mended, if there is one and other copies may have what it lacks. Called now and then.
    pub(crate) fn repair_if_due(self: &Rc<Self>) {
        let repairs = &self.repairs;
        let next = {
            let state = self.state.borrow();
            let is_clean = state.quarantined.is_empty() && repairs.met.borrow().is_empty();
            let is_over = state.phase == Phase::Closed || state.stopped.is_some();
            if is_clean || is_over || repairs.is_under_way.get() || self.sources(&state).is_empty()
            {
                return;
            }
            let damaged = self.damaged(&state);
            let is_behind = |segment: &&SegmentId| Some(**segment) > repairs.last_tried.get();
            damaged.iter().find(is_behind).or(damaged.first()).copied()
        };
        let Some(segment) = next else { return };
        if self.context.clock.now().boottime < repairs.next_at.get() {
            return;
        }
        repairs.is_under_way.set(true);
        repairs.last_tried.set(Some(segment));
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let mended = log.repair(segment).await;
            log.end_repair(segment, mended);
        }));
    }

    fn end_repair(self: &Rc<Self>, segment: SegmentId, mended: Result<Mended, RepairError>) {
        let repairs = &self.repairs;
        repairs.is_under_way.set(false);
        let pause = match &mended {
            Ok(_) | Err(RepairError::Gone | RepairError::Whole) => {
                repairs.met.borrow_mut().remove(&segment);
                repairs.pause.set(Duration::ZERO);
                Duration::ZERO
            }
            Err(error) => {
                if repairs.pause.get() == Duration::ZERO {
                    tracing::warn!(partition = %self.id, %segment, %error,
                        "a damaged segment cannot be mended yet");
                }
                let pause = (2 * repairs.pause.get()).clamp(PAUSE_MIN, PAUSE_MAX);
                repairs.pause.set(pause);
                pause
            }
        };
        repairs.next_at.set(self.context.clock.now().boottime + pause);
        self.publish_damage(&self.state.borrow());
        if let Ok(Mended { offsets, records, from }) = mended {
            let node = from.map(|from| self.context.gate.name_of(from));
            tracing::warn!(partition = %self.id, ?offsets, records, node,
                "a damaged segment is whole again");
            self.context.counters.repaired_segments.add(1);
            self.context.counters.repaired_records.add(records);
            let partition = self.id;
            self.context.gate.events.post(GateEvent::Repaired { partition, offsets, records });
        }
        if pause == Duration::ZERO {
            self.repair_if_due();
        }
    }

    async fn repair(self: &Rc<Self>, segment: SegmentId) -> Result<Mended, RepairError> {
        let _files = self.repairs.files.lock().await;
        let old = self.close_damaged(segment).await?.ok_or(RepairError::Gone)?;
        let new = self.context.new_segment_id();
        // Until it is complete, it has a name that the next open removes.
        let unfinished = recycled_path(&self.directory, new);
        let put = async {
            let (closed, mended) = self.write_anew(&old, new, &unfinished).await?;
            self.put_in_place(&old, closed, &unfinished).await?;
            Ok(mended)
        };
        let put = put.await;
        if put.is_err()
            && let Err(error) = self.context.disk.remove(&unfinished).await
            && !error.is_missing()
        {
            tracing::warn!(%error, "an unfinished segment is left to the next open");
        }
        put
    }

    /// Returns the segment as it is when nothing is written there any more; `None` if the log has none of that name.
    async fn close_damaged(
        self: &Rc<Self>,
        segment: SegmentId,
    ) -> Result<Option<ClosedSegment>, RepairError> {
        let find = || {
            let state = self.state.borrow();
            state.closed.iter().find(|closed| closed.segment == segment).copied()
        };
        if let Some(closed) = find() {
            return Ok(Some(closed));
        }
        let _changing = self.changing.lock().await;
        let is_written = {
            let state = self.state.borrow();
            let mut written = state.active.iter().chain(&state.retiring);
            state.phase != Phase::Closed
                && written.any(|written| written.writer.segment() == segment)
        };
        if is_written {
            self.roll_locked().await?;
        }
        Ok(find())
    }

    /// Has the log go on with `new` where it had `old`: one checkpoint, and then the damaged file goes.
    async fn put_in_place(
        self: &Rc<Self>,
        old: &ClosedSegment,
        new: ClosedSegment,
        unfinished: &Path,
    ) -> Result<(), RepairError> {
        let _changing = self.changing.lock().await;
        {
            let state = self.state.borrow();
            // Trimmed or cut meanwhile.
            if state.phase == Phase::Closed || !state.closed.contains(old) {
                return Err(RepairError::Gone);
            }
        }
        let disk = &self.context.disk;
        disk.rename(unfinished, &segment_path(&self.directory, new.segment)).await?;
        disk.sync_directory(&self.directory).await?;
        let replacement = Replacement { old: old.segment, new };
        let intent = Intent { replacement: Some(replacement), ..Intent::default() };
        self.checkpoint_change(intent).await?;
        {
            let mut state = self.state.borrow_mut();
            let state = &mut *state;
            replacement.apply(&mut state.closed, &mut state.quarantined);
            self.publish_segments(state);
        }
        self.read_segments.forget(old.segment);
        // Not to be written again: the device may have lost more than records there.
        let damaged = ClosedSegment { state: SegmentState::Quarantined, ..*old };
        self.remove_segments(&[damaged]).await;
        Ok(())
    }

    /// The segments that are known to be damaged where somebody may read.
    fn damaged(&self, state: &LogState<D>) -> BTreeSet<SegmentId> {
        let log_start = state.watermarks.log_start;
        let quarantined = state.quarantined.iter().filter(|range| range.offsets.end > log_start);
        let met = self.repairs.met.borrow();
        quarantined.map(|range| range.segment).chain(met.iter().copied()).collect()
    }

    /// Shows other threads how many segments are damaged.
    pub(crate) fn publish_damage(&self, state: &LogState<D>) {
        self.status.set_damaged(self.damaged(state).len());
    }

    /// Who else may have what is lost here.
    pub(crate) fn sources(&self, state: &LogState<D>) -> Vec<NodeId> {
        let own = Some(self.context.identity.node);
        state.descriptor.as_ref().map_or_else(Vec::new, |known| known.nodes_beside(own))
    }
}
