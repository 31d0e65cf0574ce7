//! Has damaged segments mended with what other copies have: which one, when, and how the whole segment takes the place of the
//! damaged one. What goes into it is the part of `mending.rs`.
//!
//! No epoch is needed for it, because nothing of the log changes.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;

use super::rebuild_segment::Mended;
use crate::format::{ClosedSegment, SegmentState};
use crate::id::{NodeId, Offset, SegmentId};
use crate::io::disk::{Disk, DiskError};
use crate::partition::api::change::ChangeError;
use crate::partition::fencing::events::GateEvent;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::store::checkpoint::snapshot::Intent;
use crate::partition::store::segments::drop_plan::Replacement;
use crate::segment::{SegmentReadError, recycled_path, segment_path};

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
    pub(in crate::partition::store) fn note_damage(self: &Rc<Self>, segment: SegmentId) {
        if self.files.repairs.note_damage(segment) {
            self.context.counters.damaged_segments.add(1);
            tracing::error!(partition = %self.id,
                path = %segment_path(&self.directory, segment).display(), "a segment is damaged");
            self.publish_damage(&self.state.borrow());
            self.repair_if_due();
        }
    }

    /// Forgets the damage in segments that are removed.
    pub(in crate::partition::store) fn forget_damage(&self, removed: &[ClosedSegment]) {
        removed.iter().for_each(|closed| self.files.repairs.forget_damage(closed.segment));
        self.publish_damage(&self.state.borrow());
    }

    /// Has the next damaged segment mended, if there is one and other copies may have what it lacks. Called now and then.
    pub(crate) fn repair_if_due(self: &Rc<Self>) {
        let repairs = &self.files.repairs;
        let next = {
            let state = self.state.borrow();
            let is_healthy = state.store.segments.quarantined().is_empty() && !repairs.has_damage();
            if is_healthy || state.lifecycle.has_ended() || self.sources(&state).is_empty() {
                return;
            }
            repairs.begin(&self.damaged(&state), self.context.clock.now().boottime)
        };
        let Some(segment) = next else { return };
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let mended = log.repair(segment).await;
            log.end_repair(segment, mended);
        }));
    }

    fn end_repair(self: &Rc<Self>, segment: SegmentId, mended: Result<Mended, RepairError>) {
        let now = self.context.clock.now().boottime;
        let is_done = matches!(mended, Ok(_) | Err(RepairError::Gone | RepairError::Whole));
        if is_done {
            self.files.repairs.succeed(segment, now);
        } else if self.files.repairs.fail(now)
            && let Err(error) = &mended
        {
            tracing::warn!(partition = %self.id, %segment, %error,
                "a damaged segment cannot be mended yet");
        }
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
        if is_done {
            self.repair_if_due();
        }
    }

    async fn repair(self: &Rc<Self>, segment: SegmentId) -> Result<Mended, RepairError> {
        let _files = self.files.repairs.lock_files().await;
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
            state.store.segments.closed().iter().find(|closed| closed.segment == segment).copied()
        };
        if let Some(closed) = find() {
            return Ok(Some(closed));
        }
        let _changing = self.changing.lock().await;
        let is_written = {
            let state = self.state.borrow();
            !state.lifecycle.is_closed() && state.store.segments.find_written(segment).is_some()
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
            if state.lifecycle.is_closed() || !state.store.segments.closed().contains(old) {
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
            state.store.segments.replace(&replacement);
            self.publish_segments(&state);
        }
        self.files.read_segments.forget(old.segment);
        // Not to be written again: the device may have lost more than records there.
        let damaged = ClosedSegment { state: SegmentState::Quarantined, ..*old };
        self.remove_segments(&[damaged]).await;
        Ok(())
    }

    /// The segments that are known to be damaged where somebody may read.
    fn damaged(&self, state: &LogState<D>) -> BTreeSet<SegmentId> {
        let log_start = state.sequencer.watermarks().log_start;
        let quarantined =
            state.store.segments.quarantined().iter().filter(|range| range.offsets.end > log_start);

        quarantined.map(|range| range.segment).chain(self.files.repairs.damaged()).collect()
    }

    /// Shows other threads how many segments are damaged.
    pub(in crate::partition::store) fn publish_damage(&self, state: &LogState<D>) {
        self.status.set_damaged(self.damaged(state).len());
    }

    /// Who else may have what is lost here.
    pub(in crate::partition::store) fn sources(&self, state: &LogState<D>) -> Vec<NodeId> {
        let own = Some(self.context.identity.node);
        state.fence.descriptor().map_or_else(Vec::new, |known| known.nodes_beside(own))
    }
}
