//! Rebuilds a damaged segment from the intact batches in the old file and the lost ones from other
//! replicas.
//!
//! Markers are omitted: the epoch history has them, and nothing reads them from a closed segment.

use std::ops::Range;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::compaction::{Gap, Marks};
use palisade_engine_format::id::{NodeId, Offset, SegmentId};
use palisade_engine_format::{BATCH_BYTES_MAX, ClosedSegment, StoredBatch, WallTime};
use palisade_engine_io::disk::DiskError;

use super::replacement_file::ReplacementFile;
use super::taken_batches::TakenBatches;
use super::verified_reader::{Verified, VerifiedReader};
use crate::error::ChangeError;
use crate::log::StoredLog;
use crate::parts::segment::{SegmentReadError, Sharing};
use crate::settings::SEGMENT_BYTES_MAX;

/// Why a segment was not repaired.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RepairError {
    /// The segment has left the log, or the log has closed.
    #[error("the segment is no longer part of the log")]
    Gone,
    #[error("the log was trimmed during the repair")]
    Trimmed,
    /// The segment turned out to be intact.
    #[error("the segment is intact")]
    Intact,
    #[error("no other replica supplied records {} to {}", offsets.start, offsets.end)]
    NoSource { offsets: Range<Offset> },
    #[error("the other replicas have removed tombstones below {purged} that this log may need")]
    MissedPurge { purged: Offset },
    #[error("the batches read or fetched do not continue at offset {at}")]
    NotContiguous { at: Offset },
    #[error("the batches do not fit into one segment")]
    TooLarge,
    #[error(transparent)]
    Change(#[from] ChangeError),
    #[error(transparent)]
    Read(#[from] SegmentReadError),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Gets the first batches of a range from another replica, with that replica's node and marks.
pub(crate) type FetchFn =
    dyn Fn(Range<Offset>) -> LocalBoxFuture<'static, Option<(NodeId, Marks, Vec<StoredBatch>)>>;
pub(crate) type Fetch<'a> = &'a FetchFn;

/// The records that a rebuild restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The range from the first restored record to the last. Records in between may have been
    /// intact.
    pub offsets: Range<Offset>,
    pub records: u64,
    /// The node that supplied them, or `None` if only markers were damaged.
    pub from: Option<NodeId>,
    pub(crate) taken: TakenBatches,
}

/// The progress of a rebuild through a damaged segment.
struct Rebuild<'a> {
    old: ClosedSegment,
    reader: VerifiedReader<'a>,
    /// The quarantined ranges. They are fetched even if they now read without error.
    quarantined: Vec<Range<Offset>>,
    /// The next offset to copy.
    next: Offset,
    /// Whether the next batch is the first, which may start below the log start.
    is_first: bool,
    last_time: WallTime,
    restored: Restored,
}

impl Rebuild<'_> {
    /// Reads the next intact batches from the old segment, or finds where the damage ends.
    async fn read_local(&mut self) -> Result<Verified, RepairError> {
        let next = self.next;
        let end = self.old.end_offset;
        if let Some(known) = self.quarantined.iter().find(|range| range.contains(&next)) {
            return Ok(Verified::Lost { until: known.end.min(end), cause: None });
        }
        let holes = self.quarantined.iter().map(|range| range.start).filter(|start| *start > next);
        self.reader.read(next..holes.min().unwrap_or(end), Sharing::Copy).await
    }
}

impl StoredLog {
    /// Writes the untrimmed records of `old` to the [`ReplacementFile`] of `segment`.
    pub(super) async fn rebuild_segment(
        self: &Rc<Self>,
        old: &ClosedSegment,
        segment: SegmentId,
        fetch: Option<Fetch<'_>>,
        taken: TakenBatches,
    ) -> Result<(ClosedSegment, Restored), RepairError> {
        let mut rebuild = self.begin_rebuild(old).await?;
        if taken.is_whole_segment() {
            rebuild.quarantined.insert(0, old.base_offset..old.end_offset);
        }
        rebuild.restored.taken = taken;
        let has_records = rebuild.next < old.end_offset;
        if !has_records && old.base_offset < old.end_offset {
            // An empty file could not stand for the offsets that were trimmed.
            return Err(RepairError::Gone);
        }
        let mut batches =
            if has_records { self.take_next(&mut rebuild, fetch).await? } else { Vec::new() };
        let base_offset = batches.first().map_or(old.base_offset, StoredBatch::base_offset);
        // Another replica may still have records that compaction has removed here.
        let may_grow = old.base_offset < self.compaction().marks.horizon;
        let bytes_max = 2 * old.end_position.0
            + if may_grow { SEGMENT_BYTES_MAX } else { BATCH_BYTES_MAX as u64 };
        let mut file = ReplacementFile::create(self, segment, old, base_offset, bytes_max).await?;
        loop {
            for batch in &batches {
                file.push(batch.bytes()).await?;
            }
            if rebuild.next >= old.end_offset {
                break;
            }
            batches = self.take_next(&mut rebuild, fetch).await?;
        }
        if rebuild.restored.records == 0 && rebuild.quarantined.is_empty() && fetch.is_some() {
            return Err(RepairError::Intact);
        }
        Ok((file.finish(old).await?, rebuild.restored))
    }

    /// Opens the damaged file.
    async fn begin_rebuild(&self, old: &ClosedSegment) -> Result<Rebuild<'_>, RepairError> {
        let (next, quarantined) = {
            let state = self.state.borrow();
            if !state.segments.closed().contains(old) {
                return Err(RepairError::Gone);
            }
            let of_this =
                state.segments.quarantined().iter().filter(|range| range.segment == old.segment);
            let quarantined = of_this.map(|range| range.offsets.clone()).collect();
            let next = old.base_offset.max(self.offsets.start());

            (next, quarantined)
        };
        Ok(Rebuild {
            old: *old,
            reader: VerifiedReader::open(self, *old).await?,
            quarantined,
            next,
            is_first: true,
            last_time: old.first_time,
            restored: Restored {
                offsets: next..next,
                records: 0,
                from: None,
                taken: TakenBatches::default(),
            },
        })
    }

    /// Returns the next batches, at least one, from the local file or from another replica.
    async fn take_next(
        self: &Rc<Self>,
        rebuild: &mut Rebuild<'_>,
        fetch: Option<Fetch<'_>>,
    ) -> Result<Vec<StoredBatch>, RepairError> {
        if self.lifecycle.is_closed() {
            return Err(RepairError::Gone);
        }
        let mut batches = match rebuild.read_local().await? {
            Verified::Batches { batches, .. } => batches,
            Verified::Lost { until, .. } => {
                let offsets = rebuild.next..until;
                let Some(fetch) = fetch else {
                    self.report_damage(rebuild.old.segment);
                    return Err(RepairError::NoSource { offsets });
                };
                let (node, marks, batches) =
                    fetch(offsets.clone()).await.ok_or(RepairError::NoSource { offsets })?;
                rebuild.restored.note(node, &batches);
                rebuild.restored.taken.add(rebuild.next, marks);
                batches
            }
        };
        let mut expected = rebuild.next;
        for batch in &mut batches {
            // Each replica joins gaps in its own way.
            let start = if rebuild.is_first { rebuild.old.base_offset } else { expected };
            *batch = Gap::clip(batch.clone(), start..rebuild.old.end_offset, rebuild.last_time);
            rebuild.last_time = batch.append_time();
            let is_next = batch.base_offset() == expected
                || (rebuild.is_first && batch.base_offset() < expected);
            if !is_next || batch.next_offset() <= expected {
                return Err(RepairError::NotContiguous { at: expected });
            }
            rebuild.is_first = false;
            expected = batch.next_offset();
        }
        rebuild.next = expected;
        self.store.throttle_catch_up(batches.iter().map(|batch| batch.bytes().len()).sum()).await;
        Ok(batches)
    }
}

impl Restored {
    fn note(&mut self, node: NodeId, batches: &[StoredBatch]) {
        let (Some(first), Some(last)) = (batches.first(), batches.last()) else { return };
        if self.records == 0 {
            self.offsets.start = first.base_offset();
        }
        self.offsets.end = last.next_offset();
        self.records += last.next_offset().0 - first.base_offset().0;
        self.from = Some(node);
    }
}
