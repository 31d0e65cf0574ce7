//! The positions of a scan's partitions. Selects the runs that continue them. No I/O.

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasherDefault, Hasher};
use std::ops::Range;
use std::rc::{Rc, Weak};

use bytes::Bytes;
use palisade_engine_format::id::{Offset, SegmentId};
use palisade_engine_format::pack::Run;
use palisade_engine_io::prefetch::prefetch;

use super::plan::WantedRun;
use super::{ScanEvent, ScannedRun};
use crate::log::StoredLog;
use crate::log::read::disk_read::ReadBound;
use crate::log::read::packed::read_of;
use crate::parts::pack::search::PackedRead;

/// A cursor starves if this many packs in a row had nothing for it.
const STARVED_PACKS: u64 = 64;

/// The cursors that one check for starvation looks at.
const CHECKED_AT_ONCE: usize = 64;

/// What follows a cursor's planned runs.
#[derive(Clone, Copy, Debug)]
enum Rest {
    /// More of this segment, up to this offset.
    Segment(SegmentId, Offset),
    /// The cursor leaves, and reads this many bytes alone.
    Exit(Option<usize>),
}

struct Cursor {
    log: Weak<StoredLog>,
    generation: u64,
    /// The log's high watermark when the cursor was added. It goes no further.
    committed: Offset,
    delivered_end: Offset,
    planned_end: Offset,
    rest: Rest,
    /// The number of the last pack that had a run for it.
    served: u64,
}

/// Segment ids are random, so they need no hash. Short lookups overlap their cache misses.
#[derive(Default)]
struct IdHasher(u64);

impl Hasher for IdHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = u64::from_ne_bytes(bytes.try_into().expect("a segment id has eight bytes"));
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// An open cursor's key, and the runs of its segment in one pack.
pub(super) type Match<'a> = (usize, &'a [Run]);

/// A cursor is *open* while it wants more runs.
#[derive(Default)]
pub(super) struct Cursors {
    by_key: Vec<Option<Cursor>>,
    open: HashMap<SegmentId, usize, BuildHasherDefault<IdHasher>>,
    /// The cursors that may have to leave.
    closed: VecDeque<usize>,
    count: usize,
    generations: u64,
    packs: u64,
    /// The key at which the round-robin continues.
    hand: usize,
}

impl Cursors {
    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn open_count(&self) -> usize {
        self.open.len()
    }

    pub(super) fn insert(&mut self, key: usize, log: &Rc<StoredLog>, from: Offset) -> bool {
        self.remove(key);
        let committed = log.readable_end(ReadBound::Committed);
        let Some(rest) = self.open_at(key, log, from..committed) else { return false };
        if self.by_key.len() <= key {
            self.by_key.resize_with(key + 1, || None);
        }
        self.count += 1;
        self.generations += 1;
        self.by_key[key] = Some(Cursor {
            log: Rc::downgrade(log),
            generation: self.generations,
            committed,
            delivered_end: from,
            planned_end: from,
            rest,
            served: self.packs,
        });
        true
    }

    /// Fails unless the first of `offsets` is in a pack, and no other cursor reads its
    /// segment.
    fn open_at(&mut self, key: usize, log: &StoredLog, offsets: Range<Offset>) -> Option<Rest> {
        let state = log.state.borrow();
        let from = offsets.start;
        let segment = state.segments.packed_at(from)?;
        log.check_quarantine(&state, from).ok()?;
        let end = state.intact_range(&segment, offsets).end;
        (from < end && *self.open.entry(segment.segment).or_insert(key) == key)
            .then_some(Rest::Segment(segment.segment, end))
    }

    pub(super) fn remove(&mut self, key: usize) {
        let Some(cursor) = self.by_key.get_mut(key).and_then(Option::take) else { return };
        self.count -= 1;
        if let Rest::Segment(segment, _) = cursor.rest {
            self.open.remove(&segment);
        }
    }

    /// Makes an open cursor leave after its planned runs, and read `bytes` alone.
    pub(super) fn close(&mut self, key: usize, bytes: usize) {
        if let Some(cursor) = &mut self.by_key[key]
            && let Rest::Segment(segment, _) = cursor.rest
        {
            self.open.remove(&segment);
            cursor.rest = Rest::Exit(Some(bytes));
            self.closed.push_back(key);
        }
    }

    /// Removes and reports the closed cursors that wait for no run.
    pub(super) fn report_closed(&mut self, events: &mut Vec<(usize, ScanEvent)>) {
        while let Some(key) = self.closed.pop_front() {
            if let Some(Cursor { rest: Rest::Exit(bytes), delivered_end, planned_end, .. }) =
                self.by_key[key]
                && delivered_end == planned_end
            {
                self.remove(key);
                events.push((key, bytes.map_or(ScanEvent::Ended, ScanEvent::ReadAlone)));
            }
        }
    }

    /// The next open cursor, round-robin.
    pub(super) fn next_open(&mut self) -> Option<usize> {
        self.advance_hand(if self.open.is_empty() { 0 } else { self.by_key.len() }, 0)
    }

    pub(super) fn next_starved(&mut self) -> Option<usize> {
        self.advance_hand(CHECKED_AT_ONCE, STARVED_PACKS)
    }

    fn advance_hand(&mut self, steps_max: usize, waited_packs: u64) -> Option<usize> {
        (0..steps_max).find_map(|_| {
            let key = self.hand;
            self.hand = if key + 1 < self.by_key.len() { key + 1 } else { 0 };
            let cursor = self.by_key[key].as_ref()?;
            let is_open = matches!(cursor.rest, Rest::Segment(..));
            (is_open && cursor.served + waited_packs <= self.packs).then_some(key)
        })
    }

    /// The search for a cursor's next run.
    pub(super) fn search_of(&self, key: usize) -> Option<PackedRead> {
        let Cursor { log, planned_end, .. } = self.by_key[key].as_ref()?;
        let segment = log.upgrade()?.state.borrow().segments.packed_at(*planned_end)?;
        Some(read_of(&segment, *planned_end..segment.end_offset, 1))
    }

    pub(super) fn prefetch(&self, key: usize) {
        prefetch(&raw const self.by_key[key], size_of::<Cursor>());
    }

    /// Finds the open cursors in a pack's index.
    pub(super) fn matches<'a>(&self, runs: &'a [Run]) -> Vec<Match<'a>> {
        let segments = runs.chunk_by(|one, other| one.segment == other.segment);
        let matches = segments.filter_map(|runs| Some((*self.open.get(&runs[0].segment)?, runs)));
        matches.collect()
    }

    /// Returns whether an open cursor has yet to reach the end of one of `runs`.
    pub(super) fn wants_any(&self, runs: &[Run]) -> bool {
        runs.iter().any(|run| {
            let cursor = self.open.get(&run.segment).and_then(|key| self.by_key[*key].as_ref());
            cursor.is_some_and(|cursor| cursor.planned_end < run.next_offset)
        })
    }

    /// Of the cursors that need an earlier pack first, the one that lacks most records.
    pub(super) fn furthest_behind(&self, matches: &[Match<'_>]) -> Option<usize> {
        let lags = matches.iter().filter_map(|&(key, runs)| {
            let Offset(planned_end) = self.by_key[key].as_ref()?.planned_end;
            Some((runs[0].base_offset.0.saturating_sub(planned_end), key))
        });
        lags.max().filter(|(lag, _)| *lag > 0).map(|(_, key)| key)
    }

    /// Selects the runs of a pack that continue a cursor. Each cursor gets those of one segment.
    /// The pack counts as `weight` packs for the cursors that get nothing.
    pub(super) fn select(&mut self, matches: &[Match<'_>], weight: u64) -> Vec<WantedRun> {
        self.packs += weight;
        let mut wanted = Vec::with_capacity(matches.iter().map(|(_, runs)| runs.len()).sum());
        for &(key, runs) in matches {
            let cursor = self.by_key[key].as_mut().expect("an open cursor exists");
            let Rest::Segment(segment, end) = cursor.rest else { unreachable!("it is open") };
            for run in runs {
                let end = end.min(run.next_offset);
                if (run.base_offset..end).contains(&cursor.planned_end) {
                    (cursor.planned_end, cursor.served) = (end, self.packs);
                    wanted.push(WantedRun { key, generation: cursor.generation, run: *run, end });
                }
            }
            if cursor.planned_end == end {
                self.open.remove(&segment);
                let offsets = end..cursor.committed;
                let log = if offsets.is_empty() { None } else { cursor.log.upgrade() };
                let rest = log.and_then(|log| self.open_at(key, &log, offsets));
                self.by_key[key].as_mut().expect("it has runs").rest =
                    rest.unwrap_or(Rest::Exit(None));
            }
        }
        wanted
    }

    /// Reports a run. Its bytes are empty if they could not be read.
    pub(super) fn deliver(
        &mut self,
        wanted: &WantedRun,
        bytes: Bytes,
        events: &mut Vec<(usize, ScanEvent)>,
    ) {
        let WantedRun { key, generation, ref run, end } = *wanted;
        let Some(cursor) = self.by_key[key].as_mut().filter(|it| it.generation == generation)
        else {
            return;
        };
        if bytes.is_empty() {
            self.remove(key);
            return events.push((key, ScanEvent::ReadAlone(run.bytes as usize)));
        }
        let offsets = std::mem::replace(&mut cursor.delivered_end, end)..end;
        events.push((key, ScanEvent::Run(ScannedRun::new(bytes, run.base_offset, offsets))));
        if matches!(cursor.rest, Rest::Exit(_)) && cursor.planned_end == end {
            self.closed.push_back(key);
        }
    }
}
