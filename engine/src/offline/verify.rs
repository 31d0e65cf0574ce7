//! Scans all log data in a data directory and reports every fault.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use palisade_engine_format::id::{JournalId, Offset, PartitionName, Position, SegmentId};
use palisade_engine_format::{
    ActiveSegment, BelievedCheckpoint, Chain, Checkpoint, ClosedSegment, DurableMark,
    FIRST_GROUP_POSITION, JournalMark, PackedSegment, SegmentPoint,
};
use palisade_engine_io::disk::{Disk, DiskError, OpenMode};
use palisade_engine_io::runtime::Runtime;
use palisade_engine_io::{AnyDisk, AnyFile};
use palisade_engine_store::{
    CorruptRange, DamagedRange, PayloadCheck, Replay, ReplayError, ReplayItem, ReplicaListError,
    ScanRange, ScanReport, SegmentCursor, SegmentEnd, SegmentRead, SegmentReadError, SegmentReader,
    Sharing, Tail, is_recycled_name, listed_replicas, load_footer, open_segment,
    partition_directory, replay, scan_segment, segment_id_of_name, segment_path,
};

use super::contents::{PartitionContents, contents_of, duplicates_of, find};
use super::fault::{Fault, FaultKind};
use super::segments::{scan_tail, segments_of};
use super::tables::Tables;
use super::task;
use super::task::{OfflineError, Task};

/// The size of each read when a damaged range is checked batch by batch.
const READ_BYTES: usize = 1 << 20;

/// The result of [`verify`].
#[derive(Debug, Default)]
pub struct VerifyReport {
    /// One report for each partition, sorted by name.
    pub partitions: Vec<PartitionReport>,
    /// The faults in the journals that these partitions need.
    pub journal_faults: Vec<Fault>,
}

/// The result of verifying one partition.
#[derive(Debug)]
pub struct PartitionReport {
    /// The partition's directory.
    pub path: PathBuf,
    /// The partition's name, unless its checkpoint is unreadable.
    pub name: Option<PartitionName>,
    /// The number of segments scanned.
    pub segments: u64,
    /// The bytes of groups scanned.
    pub bytes: u64,
    /// The number of records that passed every check.
    pub records: u64,
    /// The faults, in file order.
    pub faults: Vec<Fault>,
}

impl PartitionReport {
    fn new(path: PathBuf, name: Option<PartitionName>) -> PartitionReport {
        PartitionReport { path, name, segments: 0, bytes: 0, records: 0, faults: Vec::new() }
    }
}

impl VerifyReport {
    /// Returns whether any records or promises are lost or at risk.
    #[must_use]
    pub fn has_damage(&self) -> bool {
        self.partitions
            .iter()
            .flat_map(|partition| &partition.faults)
            .chain(&self.journal_faults)
            .any(|fault| fault.kind.is_damage())
    }
}

/// Verifies the checksums of all partitions in a data directory, or of the one named by `only`.
/// Modifies nothing.
///
/// # Errors
///
/// Returns an [`OfflineError`] if the scan could not be completed. Faults in the log, including
/// unreadable ranges, are not errors: they are listed in the report.
#[inline]
pub fn verify(
    directory: &Path,
    only: Option<&PartitionName>,
) -> Result<VerifyReport, OfflineError> {
    task::run(directory, Verify { only: only.cloned() })
}

pub(super) struct Verify {
    pub(super) only: Option<PartitionName>,
}

impl Task for Verify {
    type Output = VerifyReport;

    async fn run(
        self,
        disk: AnyDisk,
        runtime: Rc<dyn Runtime>,
        directory: &Path,
    ) -> Result<VerifyReport, OfflineError> {
        let (mut contents, mut tables) = contents_of(&disk, &runtime, directory).await?;
        tables.replay(&mut contents.partitions).await?;
        let chosen = match &self.only {
            Some(name) => vec![find(&contents, directory, name)?],
            None => contents.partitions.iter().collect(),
        };
        let mut report = VerifyReport::default();
        let checkpoints = chosen.iter().filter_map(|partition| partition.checkpoint.as_ref().ok());
        let marks = checkpoints.filter_map(|believed| journal_of(&believed.checkpoint));
        let needed: BTreeSet<_> = marks.map(|mark| mark.journal).collect();
        let mut journals = BTreeMap::new();
        for journal in needed {
            match replay(&disk, directory, journal).await {
                Ok(replayed) => {
                    report.journal_faults.extend(replayed.faults().map(Fault::from));
                    journals.insert(journal, replayed);
                }
                Err(ReplayError::Disk(refused)) => {
                    let (path, positions) = location_of(&refused);
                    let kind = FaultKind::JournalUnreadable { reason: refused.to_string() };
                    report.journal_faults.push(Fault { path, positions, kind });
                }
                Err(error) => return Err(error.into()),
            }
        }
        for partition in chosen {
            let mut walked = verify_partition(&disk, &tables, partition, &journals).await?;
            let named =
                partition.name().map(|name| duplicates_of(&contents, &name)).unwrap_or_default();
            if let Some(other) = named.into_iter().find(|other| *other != partition.path) {
                let path = partition.path.clone();
                let kind = FaultKind::DuplicateName { other };
                walked.faults.push(Fault { path, positions: None, kind });
            }
            report.partitions.push(walked);
        }
        if self.only.is_none() {
            let missing = missing_copies(&disk, directory, &tables, &report.partitions).await?;
            report.partitions.extend(missing);
        }
        let mut faults =
            if self.only.is_none() { tables.index_faults().await? } else { Vec::new() };
        let of_table = |path| Fault { path, positions: None, kind: FaultKind::TableCopy };
        faults.extend(tables.damaged_copies.into_iter().map(of_table));
        report.partitions.extend(faults.into_iter().map(|fault| {
            let of_file = PartitionReport::new(fault.path.clone(), None);
            PartitionReport { faults: vec![fault], ..of_file }
        }));
        Ok(report)
    }
}

/// Returns the journal that may hold records which the segments lack. There is none after a clean
/// shutdown.
pub(super) fn journal_of(checkpoint: &Checkpoint) -> Option<JournalMark> {
    checkpoint.journal.filter(|_| !checkpoint.clean)
}

/// Returns a report for each replica that a table or a replica list names, and `found` lacks.
async fn missing_copies(
    disk: &AnyDisk,
    directory: &Path,
    tables: &Tables,
    found: &[PartitionReport],
) -> Result<Vec<PartitionReport>, OfflineError> {
    let gone = |path: PathBuf, kind| PartitionReport {
        faults: vec![Fault { path: path.clone(), positions: None, kind }],
        ..PartitionReport::new(path, None)
    };
    let listed = match listed_replicas(disk, directory).await {
        Ok(listed) => listed,
        Err(ReplicaListError::Unreadable { path, source }) => {
            let reason = source.to_string();
            return Ok(vec![gone(path, FaultKind::CopyListUnreadable { reason })]);
        }
        Err(ReplicaListError::Disk(error)) => return Err(error.into()),
    };
    let ids: BTreeSet<_> = listed.keys().chain(&tables.lost).collect();
    let places = ids.into_iter().map(|id| partition_directory(directory, id));
    let found: HashSet<_> = found.iter().map(|found| &found.path).collect();
    let missing = places.filter(|path| !found.contains(path) && !tables.deleted.contains(path));
    Ok(missing.map(|path| gone(path, FaultKind::Missing)).collect())
}

/// Returns whether a partition's directory is missing or empty.
async fn is_gone(disk: &AnyDisk, directory: &Path) -> bool {
    disk.list(directory).await.map_or_else(|error| error.is_missing(), |found| found.is_empty())
}

async fn verify_partition(
    disk: &AnyDisk,
    tables: &Tables,
    partition: &PartitionContents,
    journals: &BTreeMap<JournalId, Replay>,
) -> Result<PartitionReport, OfflineError> {
    let mut walk = PartitionVerifier {
        disk,
        tables,
        directory: &partition.path,
        report: PartitionReport::new(partition.path.clone(), partition.name()),
    };
    match &partition.checkpoint {
        Ok(found)
            if found.checkpoint.has_segment_files() && is_gone(disk, &partition.path).await =>
        {
            walk.fault(partition.path.clone(), None, FaultKind::Missing);
        }
        Ok(BelievedCheckpoint { checkpoint, damaged }) => {
            if let Some(damaged) = damaged {
                let reason = damaged.to_string();
                walk.fault(partition.checkpoint_path(), None, FaultKind::CheckpointSlot { reason });
            }
            for closed in &checkpoint.closed {
                let path = segment_path(&partition.path, closed.segment);
                let walked = if closed.is_packed() {
                    walk.packed(checkpoint, closed).await
                } else {
                    walk.closed(checkpoint, closed).await
                };
                walk.report_if_unreadable(path, walked)?;
            }
            if let Some(active) = &checkpoint.active {
                let path = segment_path(&partition.path, active.segment);
                let walked = match PackedSegment::of_active(active) {
                    Some(packed) => walk.packed(checkpoint, &packed.as_closed()).await,
                    None => walk.active(checkpoint, active).await,
                };
                walk.report_if_unreadable(path, walked)?;
            }
            walk.journal(checkpoint, journals).await?;
            walk.unknown_files(checkpoint).await?;
        }
        Err(error) => {
            let reason = error.to_string();
            walk.fault(
                partition.checkpoint_path(),
                None,
                FaultKind::CheckpointUnreadable { reason },
            );
        }
    }
    Ok(walk.report)
}

struct PartitionVerifier<'a> {
    disk: &'a AnyDisk,
    tables: &'a Tables,
    directory: &'a Path,
    report: PartitionReport,
}

impl PartitionVerifier<'_> {
    /// Verifies a packed segment from the log start on. Garbage collection removes the rest.
    async fn packed(
        &mut self,
        checkpoint: &Checkpoint,
        segment: &ClosedSegment,
    ) -> Result<(), OfflineError> {
        self.report.segments += 1;
        let mut from = segment.base_offset.max(checkpoint.log_start);
        while from < segment.end_offset {
            match self.tables.read(&checkpoint.partition, segment, from..segment.end_offset).await {
                Ok(batches) => {
                    for batch in batches {
                        self.report.records += u64::from(batch.records());
                        self.report.bytes += batch.bytes().len() as u64;
                        from = batch.next_offset();
                    }
                }
                Err(SegmentReadError::Corrupt { path, positions, offsets }) => {
                    from = offsets.end;
                    self.fault(path, Some(positions), FaultKind::Corrupt { offsets });
                }
                Err(SegmentReadError::Disk(error)) => return Err(error.into()),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    async fn closed(
        &mut self,
        checkpoint: &Checkpoint,
        closed: &ClosedSegment,
    ) -> Result<(), OfflineError> {
        self.report.segments += 1;
        let path = segment_path(self.directory, closed.segment);
        let opened = open_segment(
            self.disk,
            self.directory,
            checkpoint.partition,
            closed.segment,
            OpenMode::Read,
        );
        let (file, _) = opened.await?;
        let durable = DurableMark { offset: closed.end_offset, position: closed.end_position };
        let range = from_first_group(
            closed.segment,
            closed.base_offset,
            durable,
            Some(closed.end_position),
        );
        let mut report = self.scan(&file, range).await?;
        let end = report.end.offset;
        report.corrupt = self.refine(checkpoint, closed.segment, &file, report.corrupt).await;
        self.take(&path, FIRST_GROUP_POSITION, &report, closed.base_offset);
        let is_truncated = matches!(report.tail, Tail::CutShort { .. });
        // A log that was truncated inside a group ends before the group does, so only an end below
        // the checkpoint's is a fault.
        if end < closed.end_offset && !is_truncated && report.corrupt.is_empty() {
            let kind = FaultKind::EndDiffers { expected: closed.end_offset, found: end };
            self.fault(path.clone(), None, kind);
        }
        if load_footer(self.disk, &file, closed).await?.is_none() {
            let positions = closed.end_position..closed.end_position;
            self.fault(path, Some(positions), FaultKind::Footer);
        }
        Ok(())
    }

    /// Verifies the active segment: first the part that the checkpoint records as durable, then the
    /// tail after it.
    async fn active(
        &mut self,
        checkpoint: &Checkpoint,
        active: &ActiveSegment,
    ) -> Result<(), OfflineError> {
        self.report.segments += 1;
        let path = segment_path(self.directory, active.segment);
        let opened = open_segment(
            self.disk,
            self.directory,
            checkpoint.partition,
            active.segment,
            OpenMode::Read,
        );
        let (file, _) = opened.await?;
        if active.durable.position > FIRST_GROUP_POSITION {
            let durable =
                DurableMark { offset: active.durable.offset, position: active.durable.position };
            let end = Some(active.durable.position);
            let range = from_first_group(active.segment, active.base_offset, durable, end);
            let mut report = self.scan(&file, range).await?;
            report.corrupt = self.refine(checkpoint, active.segment, &file, report.corrupt).await;
            self.take(&path, FIRST_GROUP_POSITION, &report, active.base_offset);
        }
        for walk in scan_tail(self.disk, self.directory, checkpoint).await? {
            let is_active = walk.segment == active.segment;
            let (start, base) = if is_active {
                (active.durable.position, active.durable.offset)
            } else {
                self.report.segments += 1;
                (FIRST_GROUP_POSITION, walk.base_offset)
            };
            let path = segment_path(self.directory, walk.segment);
            self.take(&path, start, &walk.report, base);
        }
        Ok(())
    }

    /// Includes the records that are only in the journal.
    async fn journal(
        &mut self,
        checkpoint: &Checkpoint,
        journals: &BTreeMap<JournalId, Replay>,
    ) -> Result<(), OfflineError> {
        let mark = journal_of(checkpoint);
        let Some((mark, journal)) =
            mark.and_then(|mark| Some((mark, journals.get(&mark.journal)?)))
        else {
            return Ok(());
        };
        let segments = match segments_of(self.disk, self.directory, checkpoint, self.tables).await {
            // The segment has already been reported as unreadable, and the log end is unknown.
            Err(error) if error.is_limited_to_one_file() => return Ok(()),
            segments => segments?,
        };
        let stored = segments.last().map_or(checkpoint.next_offset, |segment| segment.end.offset);
        let gap = segments.last().and_then(|segment| segment.gap.clone());
        let tail = journal.tail_of_row(checkpoint, mark.from, stored, gap);
        for following in tail.following {
            match following {
                ReplayItem::Batch(header, _) => {
                    self.report.records += u64::from(header.records);
                    self.report.bytes += header.total_bytes() as u64;
                }
                ReplayItem::Lost { offsets, place } => {
                    self.fault(place.path, Some(place.positions), FaultKind::Corrupt { offsets });
                }
            }
        }
        // A file that lacks durable records has already been reported, with their offsets.
        let is_reported = |place: &DamagedRange| {
            let is_truncated = |fault: &Fault| matches!(fault.kind, FaultKind::CutShort { .. });
            self.report.faults.iter().any(|fault| fault.path == place.path && is_truncated(fault))
        };
        if let Some(place) = tail.doubt.filter(|place| !is_reported(place)) {
            let kind = FaultKind::EndInDoubt { end: tail.end };
            self.fault(place.path, Some(place.positions), kind);
        }
        Ok(())
    }

    async fn unknown_files(&mut self, checkpoint: &Checkpoint) -> Result<(), OfflineError> {
        let known: HashSet<SegmentId> = checkpoint
            .closed
            .iter()
            .map(|closed| closed.segment)
            .chain(checkpoint.active.map(|active| active.segment))
            .chain(checkpoint.next.map(|next| next.segment))
            .collect();
        let mut entries = match self.disk.list(self.directory).await {
            Err(error) if error.is_missing() && self.tables.has_row(&checkpoint.partition) => {
                Vec::new()
            }
            entries => entries?,
        };
        entries.sort_by(|one, other| one.name.cmp(&other.name));
        for entry in entries {
            let is_ours = entry.name == palisade_engine_store::CHECKPOINT
                || entry.name == palisade_engine_store::SAVED_INDEX
                || is_recycled_name(&entry.name)
                || segment_id_of_name(&entry.name).is_some_and(|id| known.contains(&id));
            if !is_ours {
                self.fault(self.directory.join(entry.name), None, FaultKind::UnknownFile);
            }
        }
        Ok(())
    }

    async fn scan(&self, file: &AnyFile, range: ScanRange) -> Result<ScanReport, OfflineError> {
        Ok(scan_segment(self.disk, file, range, |_| {}).await?)
    }

    /// Narrows damaged groups down to their unreadable batches, because readers still get the other
    /// batches. A range that recovery has quarantined stays unreadable as a whole.
    async fn refine(
        &self,
        checkpoint: &Checkpoint,
        segment: SegmentId,
        file: &AnyFile,
        corrupt: Vec<CorruptRange>,
    ) -> Vec<CorruptRange> {
        let reader = SegmentReader::new(self.disk.clone(), file.clone(), segment);
        let mut refined = Vec::new();
        for range in corrupt {
            let is_refused = checkpoint.quarantined.iter().any(|known| {
                known.segment == segment && known.positions.contains(&range.positions.start)
            });
            let unreadable = if is_refused { None } else { unreadable_in(&reader, &range).await };
            match unreadable {
                Some(batches) => refined.extend(batches),
                None => refined.push(range),
            }
        }
        refined
    }

    /// Adds the result of one scan to the report.
    fn take(&mut self, path: &Path, start: Position, report: &ScanReport, base: Offset) {
        self.report.bytes += report.end.position.0.saturating_sub(start.0);
        let mut records = report.end.offset.0.saturating_sub(base.0);
        for corrupt in &report.corrupt {
            records -= corrupt.offsets.end.0 - corrupt.offsets.start.0;
            let kind = FaultKind::Corrupt { offsets: corrupt.offsets.clone() };
            self.fault(path.to_owned(), Some(corrupt.positions.clone()), kind);
        }
        self.report.records += records;
        let end = report.end;
        match report.tail {
            Tail::Clean => {}
            Tail::Torn { bytes } => {
                let positions = end.position..end.position.plus(bytes);
                self.fault(path.to_owned(), Some(positions), FaultKind::Torn);
            }
            Tail::CutShort { bytes, durable } => {
                let positions = end.position..end.position.plus(bytes);
                let kind = FaultKind::CutShort { offsets: end.offset..durable };
                self.fault(path.to_owned(), Some(positions), kind);
            }
        }
    }

    /// Reports a segment that could not be scanned to its end, so that verification can continue.
    fn report_if_unreadable(
        &mut self,
        path: PathBuf,
        walked: Result<(), OfflineError>,
    ) -> Result<(), OfflineError> {
        match walked {
            Err(error) if error.is_limited_to_one_file() => {
                let kind = FaultKind::SegmentUnreadable { reason: error.to_string() };
                let (path, positions) = match error.disk_error() {
                    Some(refused) => location_of(refused),
                    None => (path, None),
                };
                self.fault(path, positions, kind);
                Ok(())
            }
            walked => walked,
        }
    }

    fn fault(&mut self, path: PathBuf, positions: Option<Range<Position>>, kind: FaultKind) {
        self.report.faults.push(Fault { path, positions, kind });
    }
}

/// Returns the unreadable batches in a damaged range. `None` means that no single batch is at
/// fault: the groups do not chain together.
async fn unreadable_in(
    reader: &SegmentReader<AnyDisk>,
    range: &CorruptRange,
) -> Option<Vec<CorruptRange>> {
    let mut read = SegmentRead {
        from: range.offsets.start,
        cursor: SegmentCursor { position: range.positions.start, offset: range.offsets.start },
        end: SegmentEnd { position: range.positions.end, offset: range.offsets.end },
        bytes_max: READ_BYTES,
        markers: false,
        payloads: PayloadCheck::Now,
        sharing: Sharing::Lend,
    };
    let mut found = Vec::new();
    while read.from < range.offsets.end {
        match reader.read(read).await {
            Ok(answer) if answer.next_offset > read.from => {
                (read.from, read.cursor) = (answer.next_offset, answer.cursor);
            }
            Err(SegmentReadError::Corrupt { positions, offsets, .. })
                if offsets.end > read.from =>
            {
                read.from = offsets.end;
                found.push(CorruptRange { positions, offsets });
            }
            // The read made no progress or failed, so keep the scan's result.
            Ok(_) | Err(_) => return None,
        }
    }
    (!found.is_empty()).then_some(found)
}

/// Returns the file and position of a disk error.
fn location_of(refused: &DiskError) -> (PathBuf, Option<Range<Position>>) {
    let positions = refused.position.map(|position| position..position);
    (refused.path.clone(), positions)
}

/// Returns a scan range that starts at the segment's first group. The previous segment may have
/// been trimmed, so the first group's chain value is trusted.
fn from_first_group(
    segment: SegmentId,
    base_offset: Offset,
    durable: DurableMark,
    end: Option<Position>,
) -> ScanRange {
    let start = SegmentPoint {
        position: FIRST_GROUP_POSITION,
        offset: base_offset,
        chain: Chain::default(),
        group: 0,
    };
    ScanRange { segment, start, is_chain_known: false, durable, end }
}
