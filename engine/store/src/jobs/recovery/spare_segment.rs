//! Frees disk space for a recovery that has found the disk full.

use std::cell::Cell;
use std::path::Path;

use palisade_engine_format::Checkpoint;
use palisade_engine_format::id::{PartitionId, SegmentId};
use palisade_engine_io::disk::Disk;

use super::find_end::ScannedSegment;
use crate::log::segment_set::orphans::{Removal, remove_or_set_aside};
use crate::parts::segment::segment_id_of_name;
use crate::store::Store;

/// Files that recovery may delete if the disk is full: the crashed incarnation's unused next
/// segment, and unreferenced segments.
pub(crate) struct SpareSegment<'a> {
    pub(crate) store: &'a Store,
    pub(crate) directory: &'a Path,
    partition: PartitionId,
    /// The old active segment, which must stay because a repeated recovery starts from it.
    active: Option<SegmentId>,
    segment: Cell<Option<SegmentId>>,
}

impl<'a> SpareSegment<'a> {
    pub(super) fn of(
        store: &'a Store,
        directory: &'a Path,
        checkpoint: &Checkpoint,
        scanned: &[ScannedSegment],
    ) -> SpareSegment<'a> {
        let is_used = |segment| scanned.iter().any(|scanned| scanned.closed.segment == segment);
        let next = checkpoint.next.map(|next| next.segment).filter(|next| !is_used(*next));
        let active = checkpoint.active.map(|active| active.segment);
        let partition = checkpoint.partition;
        let segment = Cell::new(next);
        SpareSegment { store, directory, partition, active, segment }
    }

    /// Deletes the unused next segment and any leftovers of earlier attempts that `checkpoint` does
    /// not name. Returns whether it deleted anything. Recovery tolerates a checkpoint whose next
    /// segment is missing.
    pub(crate) async fn delete_unused(&self, checkpoint: &Checkpoint) -> bool {
        let spare = self.segment.take();
        let Ok(entries) = self.store.env.disk.list(self.directory).await else { return false };
        let segments = entries.iter().filter_map(|entry| segment_id_of_name(&entry.name));
        let is_needed = |segment: &SegmentId| {
            Some(*segment) == self.active || Some(*segment) != spare && checkpoint.names(*segment)
        };
        let store = self.store;
        let partition = self.partition;
        let mut is_any = false;
        for segment in segments.filter(|segment| !is_needed(segment)) {
            let removed =
                remove_or_set_aside(store, self.directory, partition, segment, Removal::Now);
            is_any |= matches!(removed.await, Ok(None));
        }
        is_any
    }
}
