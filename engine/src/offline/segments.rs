//! Finds the segments of a partition that hold readable records, and where each ends. After a crash
//! it runs the same scan as recovery to find the log end, but writes nothing.

use std::path::Path;

use palisade_engine_format::id::{Offset, SegmentId};
use palisade_engine_format::{
    Chain, Checkpoint, ClosedSegment, DurableMark, FIRST_GROUP_POSITION, NextSegment,
    PackedSegment, SegmentPoint,
};
use palisade_engine_io::AnyDisk;
use palisade_engine_io::disk::{Disk, OpenMode};
use palisade_engine_store::{
    DamagedRange, ScanRange, ScanReport, SegmentEnd, Tail, durable_claim, missing_bytes,
    open_segment, scan_segment, segment_path,
};

use super::tables::Tables;
use super::task::OfflineError;

/// A segment and the part of it that belongs to the log.
pub(super) struct LogSegment {
    pub(super) segment: SegmentId,
    pub(super) base_offset: Offset,
    pub(super) end: SegmentEnd,
    /// The missing range, if another program has truncated the file or damaged a pack.
    pub(super) gap: Option<DamagedRange>,
    /// Set if the segment has no file.
    pub(super) packed: Option<ClosedSegment>,
}

impl LogSegment {
    fn of_closed(closed: &ClosedSegment) -> LogSegment {
        LogSegment {
            segment: closed.segment,
            base_offset: closed.base_offset,
            end: SegmentEnd { position: closed.end_position, offset: closed.end_offset },
            gap: None,
            packed: closed.is_packed().then_some(*closed),
        }
    }
}

/// The result of scanning one segment beyond the checkpoint's durable point.
pub(super) struct TailScan {
    pub(super) segment: SegmentId,
    pub(super) base_offset: Offset,
    pub(super) report: ScanReport,
    /// The number of bytes that are missing from the end of the file.
    missing_bytes: u64,
}

impl TailScan {
    fn gap(&self, directory: &Path) -> Option<DamagedRange> {
        let bytes = match self.report.tail {
            Tail::CutShort { bytes, .. } => self.missing_bytes.max(bytes),
            _ if self.missing_bytes > 0 => self.missing_bytes,
            _ => return None,
        };
        let end = self.report.end.position;
        let path = segment_path(directory, self.segment);
        Some(DamagedRange { path, positions: end..end.plus(bytes) })
    }
}

/// Scans the data that was written after the checkpoint: the active segment from its durable point,
/// and the next segment if its first group continues the log. Scans nothing after a clean shutdown.
pub(super) async fn scan_tail(
    disk: &AnyDisk,
    directory: &Path,
    checkpoint: &Checkpoint,
) -> Result<Vec<TailScan>, OfflineError> {
    let Some(active) = checkpoint.active.filter(|it| !checkpoint.clean && !it.is_packed()) else {
        return Ok(Vec::new());
    };
    let next = match checkpoint.next {
        None => None,
        // Ignore the header, as recovery does. The next segment usually has no groups, and then its
        // header does not matter.
        Some(next) => match disk.open(&segment_path(directory, next.segment), OpenMode::Read).await
        {
            Ok(file) => {
                let claim = durable_claim(disk, &file, next.segment, u64::MAX).await?;
                Some((next, file, claim))
            }
            Err(error) if error.is_missing() => None,
            Err(error) => return Err(error.into()),
        },
    };
    let before_next = next.as_ref().map_or(Offset::ZERO, |(_, _, claim)| claim.before);
    let range = ScanRange {
        segment: active.segment,
        start: active.durable,
        is_chain_known: true,
        durable: DurableMark {
            offset: active.durable.offset.max(before_next),
            position: active.durable.position,
        },
        end: None,
    };
    let partition = checkpoint.partition;
    let (file, _) =
        open_segment(disk, directory, partition, active.segment, OpenMode::Read).await?;
    let report = scan_segment(disk, &file, range, |_| {}).await?;
    let missing_bytes = missing_bytes(disk, &file, active.file_bytes, report.end.position).await?;
    let end = report.end;
    let is_chain_known = report.is_chain_known;
    let base_offset = active.base_offset;
    let segment = active.segment;
    let mut walks = vec![TailScan { segment, base_offset, report, missing_bytes }];
    if let Some((next, file, claim)) = next {
        let range = first_groups(next, end, is_chain_known, claim.own);
        let report = scan_segment(disk, &file, range, |_| {}).await?;
        // Recovery uses the same test for whether the segment is in use.
        if report.groups > 0 || !report.corrupt.is_empty() {
            let segment = next.segment;
            let base_offset = end.offset;
            walks.push(TailScan { segment, base_offset, report, missing_bytes: 0 });
        }
    }
    Ok(walks)
}

/// Returns the segments of the log in order, with their ends.
pub(super) async fn segments_of(
    disk: &AnyDisk,
    directory: &Path,
    checkpoint: &Checkpoint,
    tables: &Tables,
) -> Result<Vec<LogSegment>, OfflineError> {
    let mut segments: Vec<_> = checkpoint.closed.iter().map(LogSegment::of_closed).collect();
    if let Some(packed) = checkpoint.active.as_ref().and_then(PackedSegment::of_active) {
        let gap = tables.doubt(&checkpoint.partition);
        segments.push(LogSegment { gap, ..LogSegment::of_closed(&packed.as_closed()) });
        return Ok(segments);
    }
    let tail = scan_tail(disk, directory, checkpoint).await?;
    if tail.is_empty()
        && let Some(active) = checkpoint.active
    {
        let end = SegmentEnd { position: active.durable.position, offset: active.durable.offset };
        let base_offset = active.base_offset;
        segments.push(LogSegment {
            segment: active.segment,
            base_offset,
            end,
            gap: None,
            packed: None,
        });
    }
    segments.extend(tail.into_iter().map(|walk| LogSegment {
        segment: walk.segment,
        base_offset: walk.base_offset,
        end: SegmentEnd { position: walk.report.end.position, offset: walk.report.end.offset },
        gap: walk.gap(directory),
        packed: None,
    }));
    Ok(segments)
}

fn first_groups(
    next: NextSegment,
    before: SegmentPoint,
    is_chain_known: bool,
    durable: DurableMark,
) -> ScanRange {
    ScanRange {
        segment: next.segment,
        start: SegmentPoint {
            position: FIRST_GROUP_POSITION,
            offset: before.offset,
            chain: Chain::seed(next.segment, before.chain),
            group: 0,
        },
        is_chain_known,
        durable,
        end: None,
    }
}
