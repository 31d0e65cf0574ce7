//! Schedules the repair of damaged segments from other replicas, and swaps each rebuilt segment in
//! for the damaged one.
//!
//! Repair needs no epoch, because it does not change the log's contents.

use std::collections::BTreeSet;
use std::path::Path;
use std::rc::Rc;

use super::rebuild_segment::{RepairError, Restored};
use super::state::Repairs;
use crate::format::{ClosedSegment, SegmentState};
use crate::id::{NodeId, Offset, SegmentId};
use crate::io::disk::Disk;
use crate::partition::api::read::ReadError;
use crate::partition::fencing::events::GateEvent;
use crate::partition::log::{LogState, PartitionLog};
use crate::partition::store::checkpoint::snapshot::CheckpointIntent;
use crate::partition::store::read::disk_read::segment_read_error;
use crate::partition::store::segments::drop_plan::Replacement;
use crate::resources::{Duty, LIMIT_RETRY_AFTER};
use crate::segment::{recycled_path, segment_path};

impl PartitionLog {
    /// Records that a segment is damaged, and starts a repair if possible.
    pub(in crate::partition::store) fn report_damage(self: &Rc<Self>, segment: SegmentId) {
        if self.note_damage(segment) {
            self.repair_if_due();
        }
    }

    /// Records that a file with records of a segment is missing or too short. The watchdog starts the
    /// repair, because the shard may still be opening.
    pub(in crate::partition::store) fn report_loss(&self, segment: SegmentId) {
        self.files.repairs.report_loss(segment);
        self.note_damage(segment);
        self.watch(Duty::Repair);
    }

    /// Returns `false` if the damage was known.
    fn note_damage(&self, segment: SegmentId) -> bool {
        let is_new = self.files.repairs.report_damage(segment);
        if is_new {
            self.context.counters.damaged_segments.add(1);
            tracing::error!(partition = %self.id, %segment,
                directory = %self.directory.display(), "a segment is damaged");
        }
        self.publish_damage(&self.state.borrow());
        is_new
    }

    /// Clears the damage records of removed segments.
    pub(in crate::partition::store) fn forget_damage(&self, removed: &[ClosedSegment]) {
        if let Some(repairs) = self.files.known_repairs() {
            removed.iter().for_each(|closed| repairs.forget_damage(closed.segment));
        }
        self.publish_damage(&self.state.borrow());
    }

    /// Starts the repair of the next damaged segment, if there is one and the partition has other
    /// replicas. The watchdog calls this again for as long as there is damage.
    pub(crate) fn repair_if_due(self: &Rc<Self>) {
        let next = {
            let state = self.state.borrow();
            if !self.has_damage(&state) || state.lifecycle.has_ended() {
                return;
            }
            self.watch(Duty::Repair);
            if self.sources(&state).is_empty() {
                return;
            }
            self.files.repairs.begin(&self.damaged(&state), self.context.clock.now().boottime)
        };
        let Some(segment) = next else { return };
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            let restored = log.repair(segment, false).await;
            log.end_repair(segment, restored);
        }));
    }

    pub(crate) fn has_damage(&self, state: &LogState) -> bool {
        !state.store.segments.quarantined().is_empty()
            || self.files.known_repairs().is_some_and(Repairs::has_damage)
    }

    fn end_repair(self: &Rc<Self>, segment: SegmentId, restored: Result<Restored, RepairError>) {
        let now = self.context.clock.now().boottime;
        let is_done = matches!(restored, Ok(_) | Err(RepairError::Gone | RepairError::Intact));
        if is_done {
            self.files.repairs.succeed(segment, now);
        } else if self.files.repairs.fail(now)
            && let Err(error) = &restored
        {
            tracing::warn!(partition = %self.id, %segment, %error,
                "cannot repair a damaged segment yet; retrying");
        }
        self.publish_damage(&self.state.borrow());
        if let Ok(Restored { offsets, records, from }) = restored {
            let node = from.map(|from| self.context.gate.name_of(from));
            tracing::warn!(partition = %self.id, ?offsets, records, node,
                "repaired a damaged segment");
            self.context.counters.repaired_segments.add(1);
            self.context.counters.repaired_records.add(records);
            let partition = self.id;
            self.context.gate.events.post(GateEvent::Repaired { partition, offsets, records });
        }
        if is_done {
            self.repair_if_due();
        }
    }

    /// Copies the closed segment that contains `offset` to a file of its own, if it is packed. A
    /// damaged one stays packed.
    pub(in crate::partition::store) async fn unpack_closed(
        self: &Rc<Self>,
        offset: Offset,
    ) -> Result<(), ReadError> {
        let packed = {
            let segments = &self.state.borrow().store.segments;
            segments.packed_at(offset).filter(|packed| segments.closed().contains(packed))
        };
        let Some(packed) = packed else { return Ok(()) };
        match Box::pin(self.repair(packed.segment, true)).await {
            Err(RepairError::Read(error)) => Err(segment_read_error(error)),
            Err(RepairError::Disk(error)) => Err(ReadError::Disk(error.into())),
            Err(RepairError::Change(_) | RepairError::Trimmed) => {
                Err(ReadError::Busy { retry_after: LIMIT_RETRY_AFTER })
            }
            _ => Ok(()),
        }
    }

    /// Replaces a segment by a new file with its untrimmed records.
    pub(in crate::partition::store) async fn repair(
        self: &Rc<Self>,
        segment: SegmentId,
        even_if_intact: bool,
    ) -> Result<Restored, RepairError> {
        let _files = self.files.repairs.lock_files().await;
        let old = self.close_damaged(segment).await?.ok_or(RepairError::Gone)?;
        let new = self.context.new_segment_id();
        // Until it is complete, the file has a name that the next open deletes.
        let unfinished = recycled_path(&self.directory, new);
        let put = async {
            let (closed, restored) =
                self.rebuild_segment(&old, new, &unfinished, even_if_intact).await?;
            self.swap_in_segment(&old, closed, &unfinished).await?;
            Ok(restored)
        };
        let put = put.await;
        if put.is_err()
            && let Err(error) = self.context.disk.remove(&unfinished).await
            && !error.is_missing()
        {
            tracing::warn!(%error, "cannot delete an unfinished segment; the next open will retry");
        }
        put
    }

    /// Returns the damaged segment, after rolling it if it is still open. Returns `None` if it is
    /// no longer in the log.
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
            let segments = &state.store.segments;
            let is_packed = segments.packed().is_some_and(|packed| packed.segment == segment);
            !state.lifecycle.is_closed() && (is_packed || segments.find_written(segment).is_some())
        };
        if is_written {
            self.roll_locked().await?;
        }
        Ok(find())
    }

    /// Replaces `old` with `new` in one checkpoint, then deletes the damaged file.
    async fn swap_in_segment(
        self: &Rc<Self>,
        old: &ClosedSegment,
        new: ClosedSegment,
        unfinished: &Path,
    ) -> Result<(), RepairError> {
        let _changing = self.changing.lock().await;
        {
            let state = self.state.borrow();
            // The segment was trimmed or truncated during the rebuild.
            if state.lifecycle.is_closed() || !state.store.segments.closed().contains(old) {
                return Err(RepairError::Gone);
            }
        }
        let disk = &self.context.disk;
        disk.rename(unfinished, &segment_path(&self.directory, new.segment)).await?;
        disk.sync_directory(&self.directory).await?;
        let replacement = Replacement { old: old.segment, new };
        let intent =
            CheckpointIntent { replacement: Some(replacement), ..CheckpointIntent::default() };
        self.checkpoint_change(intent).await?;
        {
            let mut state = self.state.borrow_mut();
            state.store.segments.replace(&replacement);
            self.publish_segments(&state);
        }
        self.files.read_segments.forget(old.segment);
        // Mark it as quarantined so that it is not recycled: its blocks may be bad.
        let damaged = ClosedSegment { state: SegmentState::Quarantined, ..*old };
        self.remove_segments(&[damaged]).await;
        Ok(())
    }

    /// The segments with known damage above the log start.
    fn damaged(&self, state: &LogState) -> BTreeSet<SegmentId> {
        let log_start = state.sequencer.watermarks().log_start;
        let quarantined =
            state.store.segments.quarantined().iter().filter(|range| range.offsets.end > log_start);

        let reported = self.files.known_repairs().into_iter().flat_map(Repairs::damaged);
        quarantined.map(|range| range.segment).chain(reported).collect()
    }

    /// Publishes the number of damaged segments.
    pub(in crate::partition::store) fn publish_damage(&self, state: &LogState) {
        self.status.set_damaged(self.damaged(state).len());
        self.status.set_lost_files(self.files.has_loss() && !self.sources(state).is_empty());
    }

    /// The other replicas' nodes, which may have the lost records.
    pub(in crate::partition::store) fn sources(&self, state: &LogState) -> Vec<NodeId> {
        let own = Some(self.context.identity.node);
        state.fence.descriptor().map_or_else(Vec::new, |known| known.nodes_beside(own))
    }
}
