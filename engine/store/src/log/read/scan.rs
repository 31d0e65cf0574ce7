//! Continues sequential scans: serves a read from its read-ahead, and reads further ahead, across
//! segment boundaries too.

use std::ops::Range;
use std::rc::Rc;

use palisade_engine_format::ClosedSegment;
use palisade_engine_format::id::{Offset, Position};
use palisade_engine_io::disk::Disk;

use super::disk_read::{
    Blocking, ReadBound, ReadStep, ScanStep, SegmentLocation, SegmentSource, closed_source,
};
use super::scan_table::Scan;
use crate::log::StoredLog;
use crate::parts::device::scan_window::next_piece;
use crate::parts::memory::read_ahead::ChunkSource;
use crate::parts::segment::SegmentRead;
use crate::parts::segment::pin::SegmentPin;

impl StoredLog {
    /// Serves a read from the scan's read-ahead, and refills the window.
    pub(super) async fn continue_scan(
        self: &Rc<Self>,
        mut scan: Scan,
        source: &SegmentSource,
        read: SegmentRead,
        step: &ReadStep,
    ) -> ScanStep {
        let segment = source.reader.segment();
        if scan.segment != segment {
            scan.enter(segment, source.cursor);
        }
        if step.blocking == Blocking::MayWait {
            scan.window = scan.window.grown(self.store.memory.read_ahead().window_bytes_max());
        }
        self.refill_window(&mut scan, source, step.reach);
        let Some(chunk) = scan.chunks.front().filter(|chunk| chunk.segment == segment) else {
            return ScanStep::NeedsDisk(Some(scan));
        };
        let sharing = self.store.memory.sharing(chunk.bytes());
        let read = SegmentRead { cursor: scan.cursor, sharing, ..read };
        let slot = chunk.slot.clone();
        let start = chunk.positions.start;
        let found = match slot.wait().await {
            Some(extent) => source.reader.find_runs_in(&read, &extent, start),
            None => None,
        };
        // The chunk was evicted or is invalid. Abandon the scan and its read-ahead.
        let Some(answer) = found else { return ScanStep::NeedsDisk(None) };
        let is_over = answer.runs.bytes() > step.bytes_max;
        if is_over && step.blocking == Blocking::ReadyOnly {
            self.track_scan(scan, step.truncations);
            return ScanStep::OverLimit;
        }
        scan.advance(answer.cursor, answer.next_offset);
        self.refill_window(&mut scan, source, step.reach);
        self.track_scan(scan, step.truncations);
        self.store.env.counters.ahead_reads.add(1);
        ScanStep::Answered(answer)
    }

    /// Starts read-ahead until the window or the budget is full, continuing into the next segment.
    fn refill_window(self: &Rc<Self>, scan: &mut Scan, source: &SegmentSource, reach: ReadBound) {
        self.read_ahead_in(scan, source);
        let has_all = scan.ahead_end(source.reader.segment()) == Some(source.end.position);
        if has_all
            && scan.window.wants_more(scan.ahead_bytes())
            && let Some(next) = self.next_source(source, reach)
        {
            self.read_ahead_in(scan, &next);
        }
    }

    /// Starts read-ahead within one segment.
    fn read_ahead_in(self: &Rc<Self>, scan: &mut Scan, source: &SegmentSource) {
        let store = &self.store;
        let segment = source.reader.segment();
        while scan.window.wants_more(scan.ahead_bytes()) {
            let start = scan.ahead_end(segment).unwrap_or(source.cursor.position);
            let Some(positions) = self.chunk_after(source, start) else { return };
            let begun =
                store.memory.read_ahead().begin(segment, positions.clone(), scan.ahead_bytes());
            let Some(chunk) = begun else { return };
            let chunk_source: ChunkSource = ChunkSource {
                file: source.reader.file().clone(),
                arena: store.env.disk.arena().clone(),
                runtime: store.env.runtime.clone(),
                gate: store.env.gate.clone(),
                pin: Some(source.pin.clone()),
            };
            let slot = Rc::downgrade(&chunk.slot);
            let load = store.memory.read_ahead().clone().load(chunk_source, positions, slot);
            store.env.runtime.spawn(Box::pin(load));
            scan.chunks.push_back(chunk);
        }
    }

    fn chunk_after(&self, source: &SegmentSource, start: Position) -> Option<Range<Position>> {
        let end = source.end.position;
        let chunk_bytes = self.store.env.gate.piece_bytes();
        self.look_up(source, |index| next_piece(index.entries(), start, end, chunk_bytes))
    }

    /// Returns the segment after `source`, unless its records are in the tail cache. A segment that
    /// is not open yet is opened in the background for a later call.
    fn next_source(
        self: &Rc<Self>,
        source: &SegmentSource,
        reach: ReadBound,
    ) -> Option<SegmentSource> {
        let next = source.end.offset;
        let (holder, readable_end) = {
            let state = self.state.borrow();
            let readable_end = self.readable_end(reach);
            let is_cached = state
                .cache(&self.store, self.offsets.end())
                .start()
                .is_some_and(|start| start <= next);
            let is_damaged =
                state.segments.quarantined().iter().any(|range| range.offsets.contains(&next));
            if next >= readable_end || is_cached || is_damaged {
                return None;
            }
            (self.locate_segment(&state, next, reach)?, readable_end)
        };
        match holder {
            SegmentLocation::Written { source, .. } => source,
            SegmentLocation::Closed { closed, pin } => {
                match self.files.read_segments.find(&closed, next) {
                    Some(open) => Some(closed_source(&open, next, readable_end)),
                    None => {
                        self.open_in_background(closed, next, pin);
                        None
                    }
                }
            }
        }
    }

    fn open_in_background(self: &Rc<Self>, closed: ClosedSegment, next: Offset, pin: SegmentPin) {
        if !self.files.read_segments.begin_opening(closed.segment) {
            return;
        }
        let log = self.clone();
        self.store.env.runtime.spawn(Box::pin(async move {
            // Ignore errors: the read that needs the segment gets them again.
            drop(log.open_closed(closed, next, pin).await);
            log.files.read_segments.end_opening(closed.segment);
        }));
    }

    /// Keeps tracking a scan, unless the log was truncated, trimmed past it or closed meanwhile.
    pub(crate) fn track_scan(&self, scan: Scan, truncations: u64) {
        let is_there =
            self.offsets.truncations() == truncations && scan.next_offset >= self.offsets.start();
        if is_there && !self.lifecycle.is_closed() {
            self.files.read_segments.scans.put(scan);
        }
    }
}
