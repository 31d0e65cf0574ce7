//! Rebuilds a damaged segment from the intact batches in the old file and the lost ones from other
//! replicas.
//!
//! Markers are omitted: the epoch history has them, and nothing reads them from a closed segment.

use std::ops::Range;
use std::path::Path;
use std::rc::Rc;

use futures_util::future::LocalBoxFuture;
use palisade_engine_format::id::{BLOCK_BYTES, NodeId, Offset, SegmentId};
use palisade_engine_format::{
    BATCH_BYTES_MAX, Chain, ClosedSegment, GROUP_HEADER_BYTES, SegmentHeader, StoredBatch,
};
use palisade_engine_io::disk::{Disk, DiskError, OpenMode};

use super::verified_reader::{Verified, VerifiedReader};
use crate::error::ChangeError;
use crate::journal::backlog::WRITE_BACK_BYTES;
use crate::log::StoredLog;
use crate::segment::{SegmentReadError, Sharing};
use crate::segment_set::closed_writer::ClosedWriter;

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
    #[error("the batches read or fetched do not continue at offset {at}")]
    NotContiguous { at: Offset },
    #[error(transparent)]
    Change(#[from] ChangeError),
    #[error(transparent)]
    Read(#[from] SegmentReadError),
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Gets the first batches of a range from another replica, and tells which node has sent them.
pub(crate) type Fetch<'a> =
    &'a dyn Fn(Range<Offset>) -> LocalBoxFuture<'static, Option<(NodeId, Vec<StoredBatch>)>>;

/// The records that a rebuild restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The range from the first restored record to the last. Records in between may have been
    /// intact.
    pub offsets: Range<Offset>,
    pub records: u64,
    /// The node that supplied them, or `None` if only markers were damaged.
    pub from: Option<NodeId>,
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
    restored: Restored,
}

impl Rebuild<'_> {
    /// Reads the next intact batches from the old segment, or finds where the damage ends.
    async fn read_local(&mut self) -> Result<Verified, RepairError> {
        let (next, end) = (self.next, self.old.end_offset);
        if let Some(known) = self.quarantined.iter().find(|range| range.contains(&next)) {
            return Ok(Verified::Lost { until: known.end.min(end), cause: None });
        }
        let holes = self.quarantined.iter().map(|range| range.start).filter(|start| *start > next);
        self.reader.read(next..holes.min().unwrap_or(end), Sharing::Copy).await
    }
}

impl StoredLog {
    /// Writes the untrimmed records of `old` to a new segment at `path`, and fsyncs the file but
    /// not its directory.
    pub(super) async fn rebuild_segment(
        self: &Rc<Self>,
        old: &ClosedSegment,
        segment: SegmentId,
        path: &Path,
        fetch: Option<Fetch<'_>>,
    ) -> Result<(ClosedSegment, Restored), RepairError> {
        let (mut rebuild, before) = self.begin_rebuild(old).await?;
        let has_records = rebuild.next < old.end_offset;
        if !has_records && old.base_offset < old.end_offset {
            // An empty file could not stand for the offsets that were trimmed.
            return Err(RepairError::Gone);
        }
        let mut batches =
            if has_records { self.take_next(&mut rebuild, fetch).await? } else { Vec::new() };
        let base_offset = batches.first().map_or(old.base_offset, StoredBatch::base_offset);
        // Batches are regrouped, so the new file may be slightly larger.
        let file_bytes = 2 * old.end_position.0 + BATCH_BYTES_MAX as u64;
        let header = SegmentHeader {
            partition: self.id,
            segment,
            file_bytes: file_bytes.next_multiple_of(BLOCK_BYTES as u64),
            created: self.store.clock.wall(),
        };
        self.create_directory().await?;
        let open = async || self.store.disk.open(path, OpenMode::CreateNew).await;
        let file = self.store.with_file_descriptor(open).await?;
        let failed_syncs = self.store.disk.failed_syncs().count();
        let mut writer =
            ClosedWriter::begin(&self.store, file, &header, base_offset, before).await?;
        let mut group = vec![0; GROUP_HEADER_BYTES];
        loop {
            for batch in &batches {
                let is_full = group.len() + batch.bytes().len() > WRITE_BACK_BYTES;
                if is_full && group.len() > GROUP_HEADER_BYTES {
                    writer.push(&group).await?;
                    group.truncate(GROUP_HEADER_BYTES);
                }
                group.extend_from_slice(batch.bytes());
            }
            if rebuild.next >= old.end_offset {
                break;
            }
            batches = self.take_next(&mut rebuild, fetch).await?;
        }
        if group.len() > GROUP_HEADER_BYTES {
            writer.push(&group).await?;
        }
        if rebuild.restored.records == 0 && rebuild.quarantined.is_empty() && fetch.is_some() {
            return Err(RepairError::Intact);
        }
        // The following segment is chained to the old one, so keep its chain value.
        let (closed, _) = writer.close(Some(old.chain_after())).await?;
        self.store.disk.failed_syncs().check_since(failed_syncs, path)?;
        Ok((closed, rebuild.restored))
    }

    /// Opens the damaged file. Also returns the chain value at the end of the previous segment.
    async fn begin_rebuild(
        &self,
        old: &ClosedSegment,
    ) -> Result<(Rebuild<'_>, Chain), RepairError> {
        let (before, next, quarantined) = {
            let state = self.state.borrow();
            let index = state.segments.closed().iter().position(|closed| closed == old);
            let index = index.ok_or(RepairError::Gone)?;
            let earlier =
                index.checked_sub(1).map(|earlier| state.segments.closed()[earlier].chain_after());
            let of_this =
                state.segments.quarantined().iter().filter(|range| range.segment == old.segment);
            let quarantined = of_this.map(|range| range.offsets.clone()).collect();
            let next = old.base_offset.max(self.offsets.start());

            (earlier.unwrap_or_default(), next, quarantined)
        };
        let rebuild = Rebuild {
            old: *old,
            reader: VerifiedReader::open(self, *old).await?,
            quarantined,
            next,
            is_first: true,
            restored: Restored { offsets: next..next, records: 0, from: None },
        };
        Ok((rebuild, before))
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
        let batches = match rebuild.read_local().await? {
            Verified::Batches { batches, .. } => batches,
            Verified::Lost { until, .. } => {
                let offsets = rebuild.next..until;
                let Some(fetch) = fetch else {
                    self.report_damage(rebuild.old.segment);
                    return Err(RepairError::NoSource { offsets });
                };
                let (node, batches) =
                    fetch(offsets.clone()).await.ok_or(RepairError::NoSource { offsets })?;
                rebuild.restored.note(node, &batches);
                batches
            }
        };
        let mut expected = rebuild.next;
        for batch in &batches {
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
