//! The runs of a queue by offset, with an index and a count for each phase. No I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use palisade_engine_format::WallTime;

use super::run::{Phase, Run};

/// The number of records in each phase.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    pub(super) ready: u64,
    pub(super) delayed: u64,
    pub(super) locked: u64,
    pub(super) dead: u64,
}

/// Runs that never overlap, by their first offset.
#[derive(Debug, Default)]
pub(super) struct RunTable {
    runs: BTreeMap<u64, Run>,
    ready: BTreeSet<u64>,
    delayed: BTreeSet<(WallTime, u64)>,
    locked: BTreeSet<(Duration, u64)>,
    /// The dead runs that are not stuck.
    dead: BTreeSet<u64>,
    counts: Counts,
    /// The first offsets of the runs that were added or removed since `take_changed`.
    changed: BTreeSet<u64>,
}

impl RunTable {
    pub(super) fn len(&self) -> usize {
        self.runs.len()
    }

    pub(super) fn delayed_len(&self) -> usize {
        self.delayed.len()
    }

    pub(super) fn ready_len(&self) -> usize {
        self.ready.len()
    }

    /// Iterates over the locked runs.
    pub(super) fn locked(&self) -> impl Iterator<Item = (u64, Run)> {
        self.locked.iter().map(|(_, start)| (*start, self.runs[start]))
    }

    pub(super) fn counts(&self) -> Counts {
        self.counts
    }

    pub(super) fn get(&self, start: u64) -> Option<Run> {
        self.runs.get(&start).copied()
    }

    /// Returns the run that contains `offset`, with its first offset.
    pub(super) fn containing(&self, offset: u64) -> Option<(u64, Run)> {
        let (start, run) = self.runs.range(..=offset).next_back()?;
        (offset < run.end).then_some((*start, *run))
    }

    /// Iterates over the runs that start at or after `from`.
    pub(super) fn from(&self, from: u64) -> impl Iterator<Item = (u64, Run)> {
        self.runs.range(from..).map(|(start, run)| (*start, *run))
    }

    pub(super) fn first_ready(&self) -> Option<u64> {
        self.ready.first().copied()
    }

    pub(super) fn first_due(&self) -> Option<(WallTime, u64)> {
        self.delayed.first().copied()
    }

    pub(super) fn first_expiry(&self) -> Option<(Duration, u64)> {
        self.locked.first().copied()
    }

    pub(super) fn next_dead(&self, from: u64) -> Option<u64> {
        self.dead.range(from..).next().copied()
    }

    pub(super) fn insert(&mut self, start: u64, run: Run) {
        assert!(start < run.end, "the run at {start} is empty");
        debug_assert!(self.runs.range(..run.end).next_back().is_none_or(|(_, it)| it.end <= start));
        self.runs.insert(start, run);
        match run.phase {
            Phase::Ready => self.ready.insert(start),
            Phase::Delayed { due } => self.delayed.insert((due, start)),
            Phase::Locked { until, .. } => self.locked.insert((until, start)),
            Phase::Dead { is_stuck, .. } => !is_stuck && self.dead.insert(start),
        };
        *self.count_of(run.phase) += run.end - start;
        self.changed.insert(start);
    }

    /// Removes `offsets`, which must lie within one run, and returns them as a run.
    pub(super) fn cut(&mut self, offsets: Range<u64>) -> Run {
        let (start, run) = self.containing(offsets.start).expect("the offsets are in a run");
        assert!(offsets.end <= run.end, "{offsets:?} leaves its run");
        self.runs.remove(&start);
        match run.phase {
            Phase::Ready => self.ready.remove(&start),
            Phase::Delayed { due } => self.delayed.remove(&(due, start)),
            Phase::Locked { until, .. } => self.locked.remove(&(until, start)),
            Phase::Dead { .. } => self.dead.remove(&start),
        };
        *self.count_of(run.phase) -= run.end - start;
        self.changed.insert(start);
        if start < offsets.start {
            self.insert(start, Run { end: offsets.start, ..run });
        }
        if offsets.end < run.end {
            self.insert(offsets.end, run);
        }
        Run { end: offsets.end, ..run }
    }

    /// Changes `offsets`, which must lie within one run, and returns the result.
    pub(super) fn update(&mut self, offsets: Range<u64>, change: impl FnOnce(&mut Run)) -> Run {
        let mut run = self.cut(offsets.clone());
        change(&mut run);
        self.insert(offsets.start, run);
        run
    }

    pub(super) fn changed_len(&self) -> usize {
        self.changed.len()
    }

    pub(super) fn take_changed(&mut self) -> BTreeSet<u64> {
        std::mem::take(&mut self.changed)
    }

    fn count_of(&mut self, phase: Phase) -> &mut u64 {
        match phase {
            Phase::Ready => &mut self.counts.ready,
            Phase::Delayed { .. } => &mut self.counts.delayed,
            Phase::Locked { .. } => &mut self.counts.locked,
            Phase::Dead { .. } => &mut self.counts.dead,
        }
    }
}
