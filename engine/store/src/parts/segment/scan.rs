//! The recovery scan of a segment. It runs from a known point to the valid end, and distinguishes a
//! clean end, a torn tail and corruption. It writes nothing.
//!
//! An invalid group is corrupt if it had been durable, that is, if it is below the durable mark of
//! the checkpoint or of a later header in the same segment. The scan then reports its range and
//! continues after it. Any other invalid group ends the log.

use std::collections::VecDeque;
use std::ops::Range;

use palisade_engine_format::id::{BLOCK_BYTES, Epoch, Offset, Position, SegmentId};
use palisade_engine_format::{
    BatchHeader, BatchKind, BatchStart, ClosedSegment, DurableMark, EpochStart,
    FIRST_GROUP_POSITION, FormatError, GROUP_HEADER_BYTES, GroupHeader, IndexEntry, SegmentPoint,
    WallTime,
};
use palisade_engine_io::disk::{Disk, DiskError, DiskFile};

use super::group_check::{FoundGroup, check_group, find_group};
use super::index::SparseIndex;
use super::survey::{Survey, SurveyDepth, survey};
use super::window::{Window, WindowError};

/// The range to scan, and the facts already known about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScanRange {
    /// The segment's id. Groups with another id are ignored.
    pub segment: SegmentId,
    /// Where to start.
    pub start: SegmentPoint,
    /// Whether `start` has the correct chain. It does not after an unreadable range, or if the
    /// previous segment is gone. The first group's own chain is then trusted, provided that the
    /// group is known to be durable.
    pub is_chain_known: bool,
    /// The point up to which the segment is known to be durable.
    pub durable: DurableMark,
    /// The segment's end, if it is known. Otherwise the scan finds it.
    pub end: Option<Position>,
}

impl ScanRange {
    /// The whole of a closed segment.
    pub(crate) fn of_closed(closed: &ClosedSegment) -> ScanRange {
        let start = SegmentPoint {
            position: FIRST_GROUP_POSITION,
            offset: closed.base_offset,
            ..SegmentPoint::default()
        };
        ScanRange {
            segment: closed.segment,
            start,
            is_chain_known: false,
            durable: DurableMark { offset: closed.end_offset, position: closed.end_position },
            end: Some(closed.end_position),
        }
    }
}

/// A range that had been durable but failed validation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CorruptRange {
    /// The byte range in the file.
    pub positions: Range<Position>,
    /// The records that cannot be read.
    pub offsets: Range<Offset>,
}

/// The data after a segment's valid end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tail {
    /// There is none: the scan reached zeros, the end of the file, or the known end.
    Clean,
    /// Parts of groups that were in flight. They were never durable and are dropped.
    Torn {
        /// The size up to the last non-zero block or, in a recycled file, up to the end of this
        /// segment's last group.
        bytes: u64,
    },
    /// The file was truncated below its durable end. The rest of the last group is dropped, and the
    /// records up to `durable` are lost.
    CutShort {
        /// The size of the incomplete groups.
        bytes: u64,
        /// The log end offset that had been durable.
        durable: Offset,
    },
}

/// The result of a scan.
#[derive(Clone, Debug)]
pub struct ScanReport {
    /// The valid end.
    pub end: SegmentPoint,
    /// Whether `end` has the correct chain. It does not if the range just before it is unreadable.
    pub is_chain_known: bool,
    /// The data after the valid end.
    pub tail: Tail,
    /// Whether the group at the valid end was partly written. If not, it was never written, even if
    /// later groups were.
    pub has_broken_end: bool,
    /// The corrupt ranges before the valid end, in order.
    pub corrupt: Vec<CorruptRange>,
    /// The number of groups accepted.
    pub groups: u64,
    /// The accepted groups that no scanned header shows to be durable, in order. They may have been
    /// in flight.
    pub in_flight: VecDeque<GroupHeader>,
    /// An index of the accepted groups.
    pub index: SparseIndex,
    /// The append time of the first batch scanned, or unknown if there was none.
    pub first_time: WallTime,
    /// The append time of the last batch scanned, or unknown if there was none.
    pub last_time: WallTime,
    /// The first batch's epoch and every later change of epoch.
    pub epochs: Vec<EpochStart>,
    /// The markers found.
    pub markers: Vec<EpochStart>,
}

/// The reason why a scan failed. Nothing was changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ScanError {
    /// A disk operation failed.
    #[error(transparent)]
    Disk(DiskError),
    /// The arena is full. Retry later.
    #[error("the arena is full: cannot allocate {bytes} bytes for a read")]
    ArenaFull {
        /// The size of the failed allocation.
        bytes: usize,
    },
    /// A newer release wrote this data. Use that release.
    #[error("at {position}: {source}")]
    NewerVersion {
        /// The position in the file.
        position: Position,
        /// The version found and the version supported.
        source: FormatError,
    },
}

impl From<WindowError> for ScanError {
    fn from(error: WindowError) -> ScanError {
        match error {
            WindowError::Disk(error) => ScanError::Disk(error),
            WindowError::ArenaFull { bytes } => ScanError::ArenaFull { bytes },
        }
    }
}

/// Scans a segment, and calls `visit` with the header of every accepted batch, in order.
///
/// # Errors
///
/// [`ScanError`]: the segment's end is unknown, so the partition must not be opened.
pub async fn scan_segment<D: Disk>(
    disk: &D,
    file: &D::File,
    range: ScanRange,
    visit: impl FnMut(&BatchHeader),
) -> Result<ScanReport, ScanError> {
    let file_end = Position(file.length().await.map_err(ScanError::Disk)?);
    let end = range.end.map_or(file_end, |end| end.min(file_end));
    let mut window = Window::new(disk, file);
    let mut scan = Scan::new(range, visit);
    let mut surveyed = None;
    loop {
        let point = scan.report.end;
        if point.position >= end {
            scan.end_at(end);
            break;
        }
        let bytes = window.at(point.position, BLOCK_BYTES).await?;
        let has_landed = GroupHeader::carries(bytes, point.chain)
            || GroupHeader::is_remnant(bytes, range.segment, point.position);
        if let Some(found) = scan.expect_group(bytes)? {
            let group = window.at(point.position, found.header.length_bytes as usize).await?;
            if scan.take(&found, group) {
                continue;
            }
        }
        let segment = range.segment;
        // The durable marks found by the first survey stay valid, so one survey to the end is
        // enough for as long as the scan continues.
        let is_first = surveyed.is_none();
        let depth = if is_first { SurveyDepth::Whole } else { SurveyDepth::FirstReadable };
        let mut ahead = survey(&mut window, segment, &point, end, depth).await?;
        let known: DurableMark = *surveyed.get_or_insert(ahead.durable);
        if !is_first && scan.next_durable(&ahead, known).is_none() {
            ahead = survey(&mut window, segment, &point, end, SurveyDepth::Whole).await?;
        }
        if !scan.classify(&ahead, known, end) {
            scan.report.has_broken_end = has_landed;
            break;
        }
    }
    Ok(scan.report)
}

/// The state of a scan. It makes all decisions and does no I/O.
struct Scan<V> {
    range: ScanRange,
    report: ScanReport,
    visit: V,
}

impl<V: FnMut(&BatchHeader)> Scan<V> {
    fn new(range: ScanRange, visit: V) -> Scan<V> {
        let report = ScanReport {
            end: range.start,
            is_chain_known: range.is_chain_known,
            tail: Tail::Clean,
            has_broken_end: false,
            corrupt: Vec::new(),
            groups: 0,
            in_flight: VecDeque::new(),
            index: SparseIndex::default(),
            first_time: WallTime::UNKNOWN,
            last_time: WallTime::UNKNOWN,
            epochs: Vec::new(),
            markers: Vec::new(),
        };
        Scan { range, report, visit }
    }

    /// Returns the group at the current position if its header shows that it is the next group.
    fn expect_group(&self, bytes: &[u8]) -> Result<Option<FoundGroup>, ScanError> {
        let point = &self.report.end;
        let found = match find_group(bytes, self.range.segment, point.position) {
            Ok(found) => found,
            // An old record in a recycled file may look like any header, but it lacks this id.
            Err(source @ FormatError::NewerVersion { .. })
                if GroupHeader::is_remnant(bytes, self.range.segment, point.position) =>
            {
                return Err(ScanError::NewerVersion { position: point.position, source });
            }
            Err(_) => return Ok(None),
        };
        let header = &found.header;
        let is_next = header.number == point.group && header.base_offset == point.offset;
        let is_chained = if self.report.is_chain_known {
            header.chain == point.chain
        } else {
            self.is_durable(header.position, header.base_offset, self.range.durable)
        };
        Ok((is_next && is_chained).then_some(found))
    }

    /// Accepts the group if it is entirely valid, and returns whether it did.
    fn take(&mut self, found: &FoundGroup, group: &[u8]) -> bool {
        let header = &found.header;
        let report = &mut self.report;
        let visit = &mut self.visit;
        let is_first = report.groups == 0;
        let mut first_time = None;
        let mut position = header.position.plus(GROUP_HEADER_BYTES as u64);
        let Ok(chain) = check_group(group, found, |batch| {
            first_time.get_or_insert(batch.stamp.append_time);
            note_batch(report, batch);
            let start = BatchStart { offset: batch.stamp.base_offset, position };
            report.index.batches.note(start, batch.total_bytes());
            position = position.plus(batch.total_bytes() as u64);
            visit(batch);
        }) else {
            return false;
        };
        let time = first_time.unwrap_or_default();
        if is_first {
            report.first_time = time;
        }
        report.index.note(IndexEntry {
            offset: header.base_offset,
            position: header.position,
            time,
        });
        let durable = header.durable.position;
        while report.in_flight.pop_front_if(|before| before.position < durable).is_some() {}
        report.in_flight.push_back(*header);
        report.groups += 1;
        report.is_chain_known = true;
        report.end = SegmentPoint {
            position: header.end_position(),
            offset: header.next_offset,
            chain,
            group: header.number + 1,
        };
        true
    }

    /// Ends the scan at `end`, and detects a file that was truncated below its durable end.
    fn end_at(&mut self, end: Position) {
        let point = self.report.end;
        let durable = self.range.durable;
        if self.range.end.is_none_or(|known| end < known)
            && self.is_durable(point.position, point.offset, durable)
        {
            self.report.tail = Tail::CutShort { bytes: 0, durable: durable.offset };
        }
    }

    /// Combines the known durable mark with the one found in the segment's headers.
    fn durable_with(&self, claimed: DurableMark) -> DurableMark {
        let known = self.range.durable;
        DurableMark {
            offset: known.offset.max(claimed.offset),
            position: known.position.max(claimed.position),
        }
    }

    /// Returns the next valid group, if the whole range from the current position up to it had been
    /// durable. Otherwise the gap may include a group that never landed.
    fn next_durable(&self, ahead: &Survey, claimed: DurableMark) -> Option<GroupHeader> {
        let point = self.report.end;
        let durable = self.durable_with(claimed);
        let next = ahead.readable.map(|found| found.header);
        next.filter(|next| {
            self.is_durable(point.position, point.offset, durable)
                && (next.position <= durable.position || next.base_offset < durable.offset)
        })
    }

    /// Classifies a position where no group was accepted as the end, a torn tail or corruption.
    /// Returns whether the scan continues.
    fn classify(&mut self, ahead: &Survey, claimed: DurableMark, end: Position) -> bool {
        let point = self.report.end;
        let durable = self.durable_with(claimed);
        let dropped_bytes = ahead.own_end.0 - point.position.0;
        if !self.is_durable(point.position, point.offset, durable) {
            if dropped_bytes > 0 {
                self.report.tail = Tail::Torn { bytes: dropped_bytes };
            }
            return false;
        }
        if let Some(next) = self.next_durable(ahead, claimed) {
            self.quarantine(next.position, next.base_offset);
            self.report.end = SegmentPoint {
                position: next.position,
                offset: next.base_offset,
                chain: next.chain,
                group: next.number,
            };
            self.report.is_chain_known = true;
            return true;
        }
        if end < durable.position {
            let lost = durable.offset.max(point.offset);
            self.report.tail = Tail::CutShort { bytes: end.0 - point.position.0, durable: lost };
            return false;
        }
        let corrupt_end = match (durable.position > point.position, ahead.readable) {
            (true, _) => durable.position,
            (false, Some(next)) => next.header.position,
            (false, None) => ahead.written_end.max(point.position.plus(BLOCK_BYTES as u64)),
        };
        self.quarantine(corrupt_end, durable.offset.max(point.offset));
        self.report.is_chain_known = false;
        let torn_bytes = ahead.own_end.0.saturating_sub(corrupt_end.0);
        if torn_bytes > 0 {
            self.report.tail = Tail::Torn { bytes: torn_bytes };
        }
        false
    }

    fn is_durable(&self, position: Position, offset: Offset, durable: DurableMark) -> bool {
        position < durable.position || offset < durable.offset
    }

    /// Records the range from the current point to the given one as corrupt, and moves past it.
    fn quarantine(&mut self, position: Position, offset: Offset) {
        let point = &mut self.report.end;
        self.report.corrupt.push(CorruptRange {
            positions: point.position..position,
            offsets: point.offset..offset,
        });
        point.position = position;
        point.offset = offset;
    }
}

fn note_batch(report: &mut ScanReport, batch: &BatchHeader) {
    let start = EpochStart { epoch: batch.stamp.epoch, start: batch.stamp.base_offset };
    let last = report.epochs.last().map_or(Epoch::NONE, |last| last.epoch);
    if last != start.epoch {
        report.epochs.push(start);
    }
    if batch.kind == BatchKind::Marker {
        report.markers.push(start);
    }
    report.last_time = batch.stamp.append_time;
}

const _: () = assert!(GROUP_HEADER_BYTES <= BLOCK_BYTES);
