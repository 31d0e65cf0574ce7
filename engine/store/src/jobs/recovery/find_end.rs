//! The recovery scan: finds where a log ends after a crash, in the checkpoint's active segment or
//! its next one. Writes nothing.

use std::cell::RefCell;
use std::future::Future;
use std::path::Path;

use futures_util::future::join;
use palisade_engine_format::id::{BLOCK_BYTES, Offset, Position, SegmentId};
use palisade_engine_format::producers::Producers;
use palisade_engine_format::{
    ActiveSegment, BATCH_BYTES_MAX, BatchHeader, Chain, Checkpoint, ClosedSegment, DurableMark,
    FIRST_GROUP_POSITION, GROUP_HEADER_BYTES, NextSegment, SegmentPoint, SegmentState, WallTime,
};
use palisade_engine_io::AnyFile;
use palisade_engine_io::disk::{Disk, DiskFile, OpenMode};

use super::error::{OpenLogError, failed};
use crate::log::recovery_report::SetAsideReason;
use crate::parts::segment::{
    DurableClaim, ScanError, ScanRange, ScanReport, Tail, durable_claim, missing_bytes,
    scan_segment, segment_path,
};
use crate::store::Store;

/// How much of the next segment is read to see whether the log had rolled to it. It is read in full
/// only if the active segment may have been full or its end is suspect.
const PEEK_BYTES: u64 = 128 << 10;

/// The size of the largest group. A segment with more free space than this cannot have been rolled.
const GROUP_PADDED_BYTES_MAX: u64 =
    (GROUP_HEADER_BYTES + BATCH_BYTES_MAX).next_multiple_of(BLOCK_BYTES) as u64;

/// A segment of the crashed incarnation, scanned to its last valid group.
pub(crate) struct ScannedSegment {
    pub(crate) file: AnyFile,
    pub(crate) closed: ClosedSegment,
    /// Where the scan started. Everything before it was known to be durable.
    pub(crate) start: Position,
    pub(crate) report: ScanReport,
    /// The bytes that an external truncation removed from the file.
    pub(crate) missing_bytes: u64,
}

/// Scans the segments, and reads the journal concurrently, because all its partitions will need it.
pub(crate) async fn scan_and_read_journal(
    store: &Store,
    directory: &Path,
    checkpoint: &Checkpoint,
    producers: &RefCell<Producers>,
) -> Result<Vec<ScannedSegment>, OpenLogError> {
    let journals = async {
        if let Some(mark) = checkpoint.journal {
            // Ignore errors: replay gets them again.
            drop(store.recoverer.replay(mark.journal).await);
        }
    };
    join(scan_after_late_writes(store, directory, checkpoint, producers), journals).await.0
}

/// Returns whether the machine has not rebooted since the checkpoint, so that no power cut can have
/// torn a later write.
pub(crate) fn is_same_boot(store: &Store, checkpoint: &Checkpoint) -> bool {
    checkpoint.boot.is_some() && checkpoint.boot == store.env.disk.boot()
}

/// Scans the segments. If the last group is torn without a reboot, waits for any write still in
/// flight and scans again.
async fn scan_after_late_writes(
    store: &Store,
    directory: &Path,
    checkpoint: &Checkpoint,
    producers: &RefCell<Producers>,
) -> Result<Vec<ScannedSegment>, OpenLogError> {
    let known = producers.borrow().clone();
    let scanned = scan_segments(store, directory, checkpoint, producers).await?;
    let is_broken = scanned.last().is_some_and(|last| last.report.has_broken_end);
    if !is_broken || !is_same_boot(store, checkpoint) {
        return Ok(scanned);
    }
    drop(scanned);
    let active = checkpoint.active.map(|active| active.segment);
    for segment in active.into_iter().chain(checkpoint.next.map(|next| next.segment)) {
        let path = segment_path(directory, segment);
        match store
            .env
            .with_file_descriptor(async || store.env.disk.wait_for_writes(&path).await)
            .await
        {
            Err(error) if !error.is_missing() => return Err(failed(directory, error)),
            _ => {}
        }
    }
    *producers.borrow_mut() = known;
    scan_segments(store, directory, checkpoint, producers).await
}

/// Scans the active segment and, if the crashed incarnation had rolled, the next one.
async fn scan_segments(
    store: &Store,
    directory: &Path,
    checkpoint: &Checkpoint,
    producers: &RefCell<Producers>,
) -> Result<Vec<ScannedSegment>, OpenLogError> {
    let Some(active) = &checkpoint.active else { return Ok(Vec::new()) };
    let before = checkpoint.closed.last().map_or(Chain::default(), |closed| closed.chain_after());
    let open = async |segment: SegmentId| {
        store.env.disk.open(&segment_path(directory, segment), OpenMode::Write).await
    };
    // Open both files or neither. Holding one descriptor while waiting for another could deadlock
    // with other recoveries.
    let open_both = async || {
        let file = open(active.segment).await?;
        let next = match checkpoint.next {
            Some(next) => match open(next.segment).await {
                Ok(file) => Some((next, file)),
                Err(error) if error.is_missing() => None,
                Err(error) => return Err(error),
            },
            None => None,
        };
        Ok((file, next))
    };
    let opened = store.env.with_file_descriptor(open_both).await;
    let (file, next) = opened.map_err(|error| failed(directory, error))?;
    let length = file.length().await.map_err(|error| failed(directory, error))?;
    let is_truncated = length < active.durable.position.0;
    let start = if is_truncated {
        // The file ends before the checkpoint's durable point, so scan it from the start.
        first_point(active.segment, active.base_offset, before)
    } else {
        active.durable
    };
    let is_from_start = start.group == 0;
    // The segment that the first group is chained to may have been trimmed.
    let is_chain_known = !is_truncated || !checkpoint.closed.is_empty();
    let full_bytes = if length < active.file_bytes { 0 } else { active.file_bytes };
    let active_scan =
        ActiveScan { store, directory, active, file: &file, start, is_chain_known, full_bytes };
    let (report, claim) = active_scan.scan(next.as_ref(), producers).await?;
    let closed = closed_of(active, &report, is_from_start);
    let missing = || missing_bytes(&store.env.disk, &file, active.file_bytes, report.end.position);
    let missing_bytes = with_memory(store, directory, missing).await?;
    let scanned = ScannedSegment { file, start: start.position, closed, report, missing_bytes };
    let mut all = vec![scanned];
    let end = all[0].report.end;
    if let Some((next, file)) = next.filter(|_| !claim.is_empty) {
        let start = first_point(next.segment, end.offset, end.chain);
        let range = ScanRange {
            segment: next.segment,
            start,
            is_chain_known: all[0].report.is_chain_known,
            durable: claim.own,
            end: None,
        };
        let report = scan(store, directory, &file, range, producers).await?;
        if report.groups == 0 && report.corrupt.is_empty() {
            all[0].report.has_broken_end |= report.has_broken_end;
        } else {
            let closed = closed_of(&as_active(next, start), &report, true);
            all.push(ScannedSegment {
                file,
                start: start.position,
                closed,
                report,
                missing_bytes: 0,
            });
        }
    }
    Ok(all)
}

fn first_point(segment: SegmentId, offset: Offset, before: Chain) -> SegmentPoint {
    let position = FIRST_GROUP_POSITION;
    SegmentPoint { position, offset, chain: Chain::seed(segment, before), group: 0 }
}

fn as_active(next: NextSegment, start: SegmentPoint) -> ActiveSegment {
    ActiveSegment {
        segment: next.segment,
        file_bytes: next.file_bytes,
        base_offset: start.offset,
        first_time: WallTime::UNKNOWN,
        last_time: WallTime::UNKNOWN,
        durable: start,
    }
}

fn closed_of(active: &ActiveSegment, report: &ScanReport, is_from_start: bool) -> ClosedSegment {
    let quarantined = !report.corrupt.is_empty();
    let first_time = if is_from_start || active.first_time == WallTime::UNKNOWN {
        report.first_time
    } else {
        active.first_time
    };
    ClosedSegment {
        segment: active.segment,
        base_offset: active.base_offset,
        end_offset: report.end.offset,
        end_position: report.end.position,
        last_chain: report.end.chain,
        first_time,
        last_time: report.last_time.max(active.last_time),
        state: if quarantined { SegmentState::Quarantined } else { SegmentState::Healthy },
    }
}

/// The scan of the checkpoint's active segment.
struct ActiveScan<'a> {
    store: &'a Store,
    directory: &'a Path,
    active: &'a ActiveSegment,
    file: &'a AnyFile,
    start: SegmentPoint,
    /// Whether the checkpoint has the chain value that the scan starts from.
    is_chain_known: bool,
    /// The file's planned size, or 0 if it was truncated externally.
    full_bytes: u64,
}

impl ActiveScan<'_> {
    /// Scans the active segment, and reads as much of the next one as is needed to find its end.
    async fn scan(
        &self,
        next: Option<&(NextSegment, AnyFile)>,
        producers: &RefCell<Producers>,
    ) -> Result<(ScanReport, DurableClaim), OpenLogError> {
        let Some((next, next_file)) = next else {
            return Ok((
                self.scan_with(&DurableClaim::EMPTY, producers).await?,
                DurableClaim::EMPTY,
            ));
        };
        let claim_of = async |bytes_max| {
            let disk = &self.store.env.disk;
            let segment = next.segment;
            let claim = || durable_claim(disk, next_file, segment, bytes_max);
            with_memory(self.store, self.directory, claim).await
        };
        let peeked = claim_of(PEEK_BYTES).await?;
        if peeked.is_empty {
            let known = producers.borrow().clone();
            let report = self.scan_with(&peeked, producers).await?;
            if !self.may_have_rolled(&report) {
                return Ok((report, peeked));
            }
            let claim = claim_of(u64::MAX).await?;
            if claim.is_empty {
                return Ok((report, claim));
            }
            // The next segment's headers may change where the active one ends, so scan it again.
            *producers.borrow_mut() = known;
            return Ok((self.scan_with(&claim, producers).await?, claim));
        }
        let claim = claim_of(u64::MAX).await?;
        Ok((self.scan_with(&claim, producers).await?, claim))
    }

    /// Scans the active segment, given what the next segment's groups record as durable.
    async fn scan_with(
        &self,
        claim: &DurableClaim,
        producers: &RefCell<Producers>,
    ) -> Result<ScanReport, OpenLogError> {
        let active = self.active;
        let durable = DurableMark {
            offset: active.durable.offset.max(claim.before),
            position: active.durable.position,
        };
        let range = ScanRange {
            segment: active.segment,
            start: self.start,
            is_chain_known: self.is_chain_known,
            durable,
            end: None,
        };
        scan(self.store, self.directory, self.file, range, producers).await
    }

    /// Returns whether the next segment may have groups: this one may have been full, or its end is
    /// suspect.
    fn may_have_rolled(&self, report: &ScanReport) -> bool {
        report.end.position.0 + GROUP_PADDED_BYTES_MAX > self.full_bytes
            || report.tail != Tail::Clean
            || !report.corrupt.is_empty()
    }
}

async fn scan(
    store: &Store,
    directory: &Path,
    file: &AnyFile,
    range: ScanRange,
    producers: &RefCell<Producers>,
) -> Result<ScanReport, OpenLogError> {
    let note = |header: &BatchHeader| {
        store.env.note_descriptor_free();
        producers.borrow_mut().note_settled(header);
    };
    with_memory(store, directory, || scan_segment(&store.env.disk, file, range, note)).await
}

/// Retries `attempt` while memory is short. Scans that ran out of memory then run one at a time,
/// because each may need the whole arena.
async fn with_memory<A, F: Future<Output = Result<A, ScanError>>>(
    store: &Store,
    directory: &Path,
    attempt: impl Fn() -> F,
) -> Result<A, OpenLogError> {
    let mut large_scan_lock = None;
    loop {
        match attempt().await {
            Ok(answer) => return Ok(answer),
            Err(ScanError::Disk(error)) => return Err(failed(directory, error)),
            Err(ScanError::ArenaFull { bytes }) if !store.env.disk.arena().could_lend(bytes) => {
                let reason = SetAsideReason::TooLittleMemory { bytes };
                return Err(OpenLogError::set_aside(directory, reason));
            }
            Err(ScanError::ArenaFull { bytes }) => {
                if large_scan_lock.is_none() {
                    large_scan_lock = Some(store.recoverer.lock_large_scan().await);
                }
                store.memory.wait_for_memory(bytes).await;
            }
            Err(ScanError::NewerVersion { source, .. }) => {
                return Err(OpenLogError::NewerData { path: directory.to_owned(), source });
            }
        }
    }
}
