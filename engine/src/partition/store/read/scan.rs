//! Goes on with scans: hands out what was read ahead of a reader, and has more read ahead, into the next segment too.

use std::ops::Range;
use std::rc::Rc;

use super::disk_read::{Holder, Part, Patience, Reach, Source, bytes_of, closed_source};
use super::scan_table::Scan;
use super::scan_window::{PIECE_BYTES, PIECE_BYTES_BESIDE_APPENDS, next_piece};
use crate::format::ClosedSegment;
use crate::id::{Offset, Position};
use crate::io::disk::Disk;
use crate::partition::log::PartitionLog;
use crate::resources::{PieceSource, SegmentHold};
use crate::segment::{SegmentRead, SegmentReadAnswer};

/// What became of going on with a scan.
pub(crate) enum ReadOn {
    Answered(SegmentReadAnswer),
    /// The next batch is longer than what is left of the read.
    NotNow,
    /// Nothing of it is ahead; the scan, if it is still one.
    AsksDisk(Option<Scan>),
}

impl<D: Disk> PartitionLog<D> {
    /// Goes on with a scan: takes what was read ahead of it, and has more read ahead.
    pub(super) async fn read_on(
        self: &Rc<Self>,
        mut scan: Scan,
        source: &Source<D>,
        read: SegmentRead,
        part: &Part,
    ) -> ReadOn {
        let segment = source.reader.segment();
        if scan.segment != segment {
            scan.enter(segment, source.cursor);
        }
        if part.patience == Patience::Waits {
            scan.window = scan.window.grown(self.context.memory.read_ahead().window_bytes_max());
        }
        self.read_further(&mut scan, source, part.reach);
        let Some(piece) = scan.pieces.front().filter(|piece| piece.segment == segment) else {
            return ReadOn::AsksDisk(Some(scan));
        };
        let sharing = self.context.memory.sharing(piece.bytes());
        let read = SegmentRead { cursor: scan.cursor, sharing, ..read };
        let (slot, start) = (piece.slot.clone(), piece.positions.start);
        let found = match slot.wait().await {
            Some(extent) => source.reader.read_piece_of(&read, &extent, start),
            None => None,
        };
        // Gone, or not what it should be: what is ahead is given up, and the window closes.
        let Some(answer) = found else { return ReadOn::AsksDisk(None) };
        let is_over = bytes_of(&answer.batches) > part.bytes_max;
        if is_over && part.patience == Patience::TakesWhatIsThere {
            self.follow(scan, part.cuts);
            return ReadOn::NotNow;
        }
        scan.advance(answer.cursor, answer.next_offset);
        self.read_further(&mut scan, source, part.reach);
        self.follow(scan, part.cuts);
        self.context.counters.ahead_reads.add(1);
        ReadOn::Answered(answer)
    }

    /// Has pieces read ahead until the window is full, or there is no room. Where the segment ends, the next one goes on.
    fn read_further(self: &Rc<Self>, scan: &mut Scan, source: &Source<D>, reach: Reach) {
        self.read_ahead_in(scan, source);
        let has_all = scan.ahead_end(source.reader.segment()) == Some(source.end.position);
        if has_all
            && scan.window.wants_more(scan.ahead_bytes())
            && let Some(next) = self.source_behind(source, reach)
        {
            self.read_ahead_in(scan, &next);
        }
    }

    /// Has pieces of one segment read ahead.
    fn read_ahead_in(self: &Rc<Self>, scan: &mut Scan, source: &Source<D>) {
        let context = &self.context;
        let segment = source.reader.segment();
        while scan.window.wants_more(scan.ahead_bytes()) {
            let start = scan.ahead_end(segment).unwrap_or(source.cursor.position);
            let Some(positions) = self.piece_after(source, start) else { return };
            let begun =
                context.memory.read_ahead().begin(segment, positions.clone(), scan.ahead_bytes());
            let Some(piece) = begun else { return };
            let piece_source: PieceSource<D> = PieceSource {
                file: source.reader.file().clone(),
                arena: context.disk.arena().clone(),
                lane: context.cold_lane.clone(),
                runtime: context.runtime.clone(),
                hold: source.hold.clone(),
            };
            let slot = Rc::downgrade(&piece.slot);
            let load = context.memory.read_ahead().clone().load(piece_source, positions, slot);
            context.runtime.spawn(Box::pin(load));
            scan.pieces.push_back(piece);
        }
    }

    fn piece_after(&self, source: &Source<D>, start: Position) -> Option<Range<Position>> {
        let end = source.end.position;
        let piece_bytes = match self.context.cold_lane.is_beside_appends() {
            true => PIECE_BYTES_BESIDE_APPENDS,
            false => PIECE_BYTES,
        };
        self.look_up(source, |index| next_piece(index.entries(), start, end, piece_bytes))
    }

    /// The segment behind that of `source`, unless its records are in memory. One that is not open yet is opened
    /// meanwhile, for the next look.
    fn source_behind(self: &Rc<Self>, source: &Source<D>, reach: Reach) -> Option<Source<D>> {
        let next = source.end.offset;
        let (holder, readable_end) = {
            let state = self.state.borrow();
            let readable_end = reach.end_in(&state.sequencer.watermarks());
            let is_cached = state.store.tail.start().is_some_and(|start| start <= next);
            let is_damaged = state
                .store
                .segments
                .quarantined()
                .iter()
                .any(|range| range.offsets.contains(&next));
            if next >= readable_end || is_cached || is_damaged {
                return None;
            }
            (self.holder_of(&state, next, reach)?, readable_end)
        };
        match holder {
            Holder::Written { source, .. } => source,
            Holder::Closed { closed, hold } => match self.files.read_segments.find(&closed, next) {
                Some(open) => Some(closed_source(&open, next, readable_end)),
                None => {
                    self.open_early(closed, next, hold);
                    None
                }
            },
        }
    }

    fn open_early(self: &Rc<Self>, closed: ClosedSegment, next: Offset, hold: SegmentHold) {
        if !self.files.read_segments.begin_opening(closed.segment) {
            return;
        }
        let log = self.clone();
        self.context.runtime.spawn(Box::pin(async move {
            // An error is met again by the read that needs the segment.
            drop(log.open_closed(closed, next, hold).await);
            log.files.read_segments.end_opening(closed.segment);
        }));
    }

    /// Follows a scan on, unless its segment was cut or dropped meanwhile.
    pub(in crate::partition::store) fn follow(&self, scan: Scan, cuts: u64) {
        let state = self.state.borrow();
        let is_there = state.sequencer.truncations() == cuts
            && scan.next_offset >= state.sequencer.watermarks().log_start;
        if is_there && !state.lifecycle.is_closed() {
            self.files.read_segments.scans.put(scan);
        }
    }
}
