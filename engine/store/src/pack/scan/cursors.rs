//! The positions of a scan's partitions. Selects the runs that continue them, and splits those runs
//! into batches. No I/O.

use std::collections::{HashMap, VecDeque};
use std::rc::{Rc, Weak};

use bytes::Bytes;
use palisade_engine_format::StoredBatch;
use palisade_engine_format::id::{Offset, SegmentId};
use palisade_engine_format::pack::Run;

use super::ScanEvent;
use super::plan::WantedRun;
use crate::log::StoredLog;
use crate::pack::read::read_of;
use crate::pack::run_parts::header_at;
use crate::pack::search::PackedRead;
use crate::read::disk_read::ReadBound;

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
    truncations: u64,
    delivered_end: Offset,
    planned_end: Offset,
    rest: Rest,
    /// The number of the last pack that had a run for it.
    served: u64,
}

/// A cursor is *open* while it wants more runs.
#[derive(Default)]
pub(super) struct Cursors {
    by_key: Vec<Option<Cursor>>,
    open: HashMap<SegmentId, usize>,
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
        let Some(rest) = self.open_at(key, log, from) else { return false };
        if self.by_key.len() <= key {
            self.by_key.resize_with(key + 1, || None);
        }
        self.count += 1;
        self.generations += 1;
        self.by_key[key] = Some(Cursor {
            log: Rc::downgrade(log),
            generation: self.generations,
            truncations: log.offsets.truncations(),
            delivered_end: from,
            planned_end: from,
            rest,
            served: self.packs,
        });
        true
    }

    /// Fails unless the record at `from` is committed and in a pack, and no other cursor reads its
    /// segment.
    fn open_at(&mut self, key: usize, log: &StoredLog, from: Offset) -> Option<Rest> {
        let state = log.state.borrow();
        let segment = state.segments.packed_at(from)?;
        log.check_quarantine(&state, from).ok()?;
        let end = state.intact_range(&segment, from..log.readable_end(ReadBound::Committed)).end;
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
    pub(super) fn report_closed(&mut self, emit: &mut dyn FnMut(usize, ScanEvent)) {
        while let Some(key) = self.closed.pop_front() {
            if let Some(Cursor { rest: Rest::Exit(bytes), delivered_end, planned_end, .. }) =
                self.by_key[key]
                && delivered_end == planned_end
            {
                self.remove(key);
                emit(key, bytes.map_or(ScanEvent::Ended, ScanEvent::ReadAlone));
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

    /// Of the cursors that need an earlier pack before `runs`, the one that lacks most records.
    pub(super) fn furthest_behind(&self, runs: &[Run]) -> Option<usize> {
        let lags = by_segment(runs).filter_map(|runs| {
            let key = *self.open.get(&runs[0].segment)?;
            Some((
                runs[0].base_offset.0.saturating_sub(self.by_key[key].as_ref()?.planned_end.0),
                key,
            ))
        });
        lags.max().filter(|(lag, _)| *lag > 0).map(|(_, key)| key)
    }

    /// Selects the runs of a pack that continue a cursor. Each cursor gets those of one segment.
    pub(super) fn select(&mut self, runs: &[Run]) -> Vec<WantedRun> {
        self.packs += 1;
        let (mut wanted, mut finished) = (Vec::with_capacity(runs.len()), Vec::new());
        for runs in by_segment(runs) {
            let Some(&key) = self.open.get(&runs[0].segment) else { continue };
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
                finished.push((key, cursor.log.upgrade(), end));
            }
        }
        for (key, log, end) in finished {
            let rest = log.and_then(|log| self.open_at(key, &log, end)).unwrap_or(Rest::Exit(None));
            self.by_key[key].as_mut().expect("it has runs").rest = rest;
        }
        wanted
    }

    /// Reports the batches of a run. Their headers are verified, but not their payloads.
    pub(super) fn deliver(
        &mut self,
        wanted: &WantedRun,
        bytes: &Bytes,
        emit: &mut dyn FnMut(usize, ScanEvent),
    ) {
        let WantedRun { key, generation, ref run, end } = *wanted;
        let Some(cursor) = self.by_key[key].as_mut().filter(|it| it.generation == generation)
        else {
            return;
        };
        let truncations = cursor.log.upgrade().map(|log| log.offsets.truncations());
        let (mut at, mut offset) = (0, run.base_offset);
        while offset < end
            && truncations == Some(cursor.truncations)
            && let Some(header) = header_at(run, bytes, at)
            && header.stamp.base_offset == offset
            && header.next_offset() <= end
        {
            let range = at..at + header.total_bytes();
            (at, offset) = (range.end, header.next_offset());
            if offset > cursor.delivered_end {
                cursor.delivered_end = offset;
                emit(key, ScanEvent::Batch(StoredBatch::from_checked(bytes.slice(range), header)));
            }
        }
        if cursor.delivered_end < end {
            self.remove(key);
            emit(key, ScanEvent::ReadAlone(run.bytes as usize));
        } else if matches!(cursor.rest, Rest::Exit(_)) && cursor.planned_end == end {
            self.closed.push_back(key);
        }
    }
}

fn by_segment(runs: &[Run]) -> impl Iterator<Item = &[Run]> {
    runs.chunk_by(|one, other| one.segment == other.segment)
}
