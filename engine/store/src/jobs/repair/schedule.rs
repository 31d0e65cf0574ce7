//! Records which segments are damaged, and swaps each rebuilt segment in for the old one.

use std::collections::BTreeSet;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{Offset, SegmentId};
use palisade_engine_format::rules::CompactionRule;
use palisade_engine_format::{ClosedSegment, SegmentState};
use palisade_engine_io::disk::Disk;

use super::rebuild_segment::{Fetch, FetchFn, RepairError, Restored};
use super::replacement_file::ReplacementFile;
use super::taken_batches::TakenBatches;
use crate::error::ReadError;
use crate::limits::LIMIT_RETRY_AFTER;
use crate::listener::StoreEvent;
use crate::log::StoredLog;
use crate::log::checkpoint::CheckpointIntent;
use crate::log::read::disk_read::segment_read_error;
use crate::log::repairs::Repairs;
use crate::log::segment_set::drop_plan::Replacement;
use crate::log::state::StoredState;
use crate::parts::segment::{recycled_path, segment_path};

/// The worst damage that is known in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// Some records fail their checks.
    Corrupt,
    /// Some records are gone, because a file is missing or too short.
    Lost,
}

impl StoredLog {
    /// Records that a segment is damaged, and starts a repair if possible.
    pub(crate) fn report_damage(self: &Rc<Self>, segment: SegmentId) {
        if self.note_damage(segment) {
            self.notify(StoreEvent::RepairDue);
        }
    }

    /// Records that a file with records of a segment is missing or too short. The watchdog starts
    /// the repair, because the shard may still be opening.
    pub(crate) fn report_loss(&self, segment: SegmentId) {
        self.files.repairs.report_loss(segment);
        self.note_damage(segment);
    }

    /// Returns `false` if the damage was known.
    fn note_damage(&self, segment: SegmentId) -> bool {
        let is_new = self.files.repairs.report_damage(segment);
        if is_new {
            self.store.env.counters.damaged_segments.add(1);
            tracing::error!(partition = %self.id, %segment,
                directory = %self.directory.display(), "a segment is damaged");
        }
        self.publish_damage();
        is_new
    }

    /// Clears the damage records of removed segments.
    pub(crate) fn forget_damage(&self, removed: &[ClosedSegment]) {
        if let Some(repairs) = self.files.known_repairs() {
            removed.iter().for_each(|closed| repairs.forget_damage(closed.segment));
        }
        self.publish_damage();
    }

    pub fn damage(&self) -> Option<Damage> {
        if self.files.has_loss() {
            return Some(Damage::Lost);
        }
        let is_corrupt = !self.state.borrow().segments.quarantined().is_empty()
            || self.files.known_repairs().is_some_and(Repairs::has_damage);
        is_corrupt.then_some(Damage::Corrupt)
    }

    /// Returns whether crash recovery has found records lost up to `end`. It could not see which
    /// epochs began among them.
    pub fn has_hole_until(&self, end: Offset) -> bool {
        self.state.borrow().segments.quarantined().iter().any(|hole| hole.offsets.end == end)
    }

    /// Begins the repair of the next damaged segment, unless one is running or backing off. The
    /// caller must run the future, which returns the records that `fetch` has supplied.
    pub fn begin_repair(
        self: &Rc<Self>,
        fetch: Rc<FetchFn>,
    ) -> Option<LocalBoxFuture<'static, Option<Restored>>> {
        let now = self.store.env.clock.now().boottime;
        let segment = self.files.repairs.begin(&self.damaged(&self.state.borrow()), now)?;
        let log = self.clone();
        Some(Box::pin(async move { log.repair(segment, &*fetch).await }))
    }

    async fn repair(self: &Rc<Self>, segment: SegmentId, fetch: Fetch<'_>) -> Option<Restored> {
        let restored = self.rewrite_segment(segment, Some(fetch)).await;
        let now = self.store.env.clock.now().boottime;
        let is_done = matches!(restored, Ok(_) | Err(RepairError::Gone | RepairError::Intact));
        if is_done {
            self.files.repairs.succeed(segment, now);
        } else if self.files.repairs.fail(now)
            && let Err(error) = &restored
        {
            tracing::warn!(partition = %self.id, %segment, %error,
                "cannot repair a damaged segment yet; retrying");
        }
        self.publish_damage();
        let restored = restored.ok()?;
        self.store.env.counters.repaired_segments.add(1);
        self.store.env.counters.repaired_records.add(restored.records);
        Some(restored)
    }

    /// Copies the closed segment that contains `offset` to a file of its own, if it is packed. A
    /// damaged one stays packed.
    pub(crate) async fn unpack_closed(self: &Rc<Self>, offset: Offset) -> Result<(), ReadError> {
        let packed = {
            let segments = &self.state.borrow().segments;
            segments.packed_at(offset).filter(|packed| segments.closed().contains(packed))
        };
        let Some(packed) = packed else { return Ok(()) };
        match self.rewrite_segment(packed.segment, None).await {
            Err(RepairError::Read(error)) => Err(segment_read_error(error)),
            Err(RepairError::Disk(error)) => Err(ReadError::Disk(error.into())),
            Err(RepairError::Change(_) | RepairError::Trimmed) => {
                Err(ReadError::Busy { retry_after: LIMIT_RETRY_AFTER })
            }
            _ => Ok(()),
        }
    }

    /// Replaces a segment by a new file with its untrimmed records. With `fetch`, it does so only
    /// if the segment is damaged; without, only if it is intact.
    pub(crate) fn rewrite_segment<'a>(
        self: &'a Rc<Self>,
        segment: SegmentId,
        fetch: Option<Fetch<'a>>,
    ) -> LocalBoxFuture<'a, Result<Restored, RepairError>> {
        Box::pin(async move {
            let _files = self.files.repairs.lock_files().await;
            let old = self.close_damaged(segment).await?.ok_or(RepairError::Gone)?;
            match self.replace_segment(old, fetch, TakenBatches::default()).await {
                Err(RepairError::MissedPurge { purged }) => {
                    self.copy_log_below(purged.max(old.end_offset), fetch).await
                }
                restored => restored,
            }
        })
    }

    /// Replaces the closed segments that begin below `end` by the batches of other replicas, oldest
    /// first. So a value is gone before the tombstone that they have removed.
    async fn copy_log_below(
        self: &Rc<Self>,
        end: Offset,
        fetch: Option<Fetch<'_>>,
    ) -> Result<Restored, RepairError> {
        let start = self.offsets.start();
        let mut segments = self.state.borrow().segments.closed().to_vec();
        segments.retain(|it| it.base_offset < end && it.end_offset > it.base_offset.max(start));
        let mut taken = TakenBatches::from_log_start();
        let mut copied = Err(RepairError::Trimmed);
        self.evict_for_compaction();
        for old in segments {
            let restored = match self.replace_segment(old, fetch, taken).await {
                // The damaged segment may still be there.
                Err(RepairError::Gone) => return Err(RepairError::Trimmed),
                restored => restored?,
            };
            taken = restored.taken.for_next_segment();
            copied = Ok(Restored {
                offsets: start..old.end_offset,
                records: old.end_offset.0 - start.0,
                ..restored
            });
        }
        copied
    }

    fn replace_segment<'a>(
        self: &'a Rc<Self>,
        old: ClosedSegment,
        fetch: Option<Fetch<'a>>,
        taken: TakenBatches,
    ) -> LocalBoxFuture<'a, Result<Restored, RepairError>> {
        Box::pin(async move {
            let new = self.store.env.new_segment_id();
            let put = async {
                let (new, restored) = self.rebuild_segment(&old, new, fetch, taken).await?;
                self.swap_in_segment(Replacement { old: vec![old], new }, &restored.taken).await?;
                Ok(restored)
            };
            let put = put.await;
            if put.is_err() {
                ReplacementFile::remove(self, new).await;
            }
            put
        })
    }

    /// Returns the damaged segment, after rolling it if it is still open. Returns `None` if it is
    /// no longer in the log.
    async fn close_damaged(
        self: &Rc<Self>,
        segment: SegmentId,
    ) -> Result<Option<ClosedSegment>, RepairError> {
        let find = || {
            let state = self.state.borrow();
            state.segments.closed().iter().find(|closed| closed.segment == segment).copied()
        };
        if let Some(closed) = find() {
            return Ok(Some(closed));
        }
        let change = self.change().await;
        let is_written = {
            let state = self.state.borrow();
            let segments = &state.segments;
            let is_packed = segments.packed().is_some_and(|packed| packed.segment == segment);
            !self.lifecycle.is_closed() && (is_packed || segments.find_written(segment).is_some())
        };
        if is_written {
            change.roll().await?;
        }
        Ok(find())
    }

    /// Replaces segments in one checkpoint, then deletes their files. The new one has `taken`
    /// batches from other replicas.
    pub(crate) async fn swap_in_segment(
        self: &Rc<Self>,
        replacement: Replacement,
        taken: &TakenBatches,
    ) -> Result<(), RepairError> {
        let _change = self.change().await;
        let new = replacement.new;
        if self.lifecycle.is_closed()
            || replacement.find(self.state.borrow().segments.closed()).is_none()
        {
            return Err(RepairError::Gone);
        }
        let state = match taken.apply(self.compaction(), new.end_offset) {
            None if !self.enforces(CompactionRule::RepairChecked) => self.compaction(),
            state => state.ok_or(RepairError::MissedPurge { purged: taken.purged() })?,
        };
        if !new.is_packed() {
            let disk = &self.store.env.disk;
            let directory = &self.directory;
            let failures = disk.failed_syncs().count();
            disk.rename(
                &recycled_path(directory, new.segment),
                &segment_path(directory, new.segment),
            )
            .await?;
            disk.sync_directory(directory).await?;
            disk.failed_syncs().check_names_since(failures, directory).await?;
        }
        let intent = CheckpointIntent {
            replacement: Some(replacement.clone()),
            compaction: self.changed_compaction(|it| *it = state),
            ..CheckpointIntent::default()
        };
        self.checkpoint_change(intent).await?;
        self.state.borrow_mut().segments.replace(&replacement);
        self.publish_segments();
        let mut old = replacement.old;
        for segment in old.iter_mut().filter(|it| !it.is_packed()) {
            self.files.read_segments.forget(segment.segment);
            // It must not be recycled: its blocks may be bad, or hold removed records.
            segment.state = SegmentState::Quarantined;
        }
        self.remove_segments(&old).await;
        Ok(())
    }

    /// The segments with known damage above the log start.
    fn damaged(&self, state: &StoredState) -> BTreeSet<SegmentId> {
        let log_start = self.offsets.start();
        let quarantined =
            state.segments.quarantined().iter().filter(|range| range.offsets.end > log_start);

        let reported = self.files.known_repairs().into_iter().flat_map(Repairs::damaged);
        quarantined.map(|range| range.segment).chain(reported).collect()
    }

    /// Publishes the number of damaged segments.
    pub(crate) fn publish_damage(&self) {
        let segments = self.damaged(&self.state.borrow()).len();
        self.notify(StoreEvent::Damage { segments, has_loss: self.files.has_loss() });
    }
}
