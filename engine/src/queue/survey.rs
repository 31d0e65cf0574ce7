//! Finds the old runs that keep much of a queue's log from being trimmed.
//!
//! A trim takes only a prefix. The survey walks the runs in the order of the log, and chooses a
//! prefix of them once the log that they keep is twice as large as their copies. So the copies
//! never cost more than they free, and the remaining log is at most twice as large as its runs.

use std::collections::{HashMap, VecDeque};
use std::ops::Range;

use super::machine::Machine;
use super::records::{Records, size_of_record};
use crate::keyed::StateError;

/// What a copy adds to each run: two batch headers, and the run in a change and in a snapshot. This
/// must be high enough that a log of nothing but copies is never copied again.
const RUN_OVERHEAD_BYTES: usize = 288;
/// The most that a batch adds to each record.
const RECORD_OVERHEAD_BYTES: usize = 16;
/// Covers the entries that a log has whatever its runs.
const GAIN_BYTES_MIN: usize = 512;
/// The limits of one step, during which the queue serves no requests.
const STEP_RUNS_MAX: usize = 4096;
const STEP_BYTES_FULL: usize = 4 << 20;

#[derive(Debug, Default)]
pub(super) struct Survey {
    /// The runs that this walk has not reached, each after its location.
    ahead: VecDeque<(u64, Range<u64>)>,
    /// Where this walk ends in the log.
    end: u64,
    /// The runs since the last chosen one, the size of their copies, and of the log that they keep.
    passed: Vec<Range<u64>>,
    copy_bytes: usize,
    kept_bytes: usize,
    /// The log stores no sizes, so they are read. Each walk takes over those that it still needs.
    sizes: Sizes,
    earlier_sizes: Sizes,
    step_bytes: usize,
}

/// Measured ranges of offsets. Each is stored under its start, with its end and its size.
#[derive(Debug, Default)]
struct Sizes {
    runs: HashMap<u64, (u64, usize)>,
    /// A batch counts for the range in which it ends.
    log: HashMap<u64, (u64, usize)>,
}

impl Survey {
    /// Starts a walk over the runs that lie below `end`.
    pub(super) fn start(&mut self, machine: &Machine, end: u64) {
        let ahead = machine.located_below(end).into();
        let earlier_sizes = std::mem::take(&mut self.sizes);
        *self = Survey { ahead, end, earlier_sizes, ..Survey::default() };
    }

    /// Returns where the last walk ends in the log.
    pub(super) fn end(&self) -> u64 {
        self.end
    }

    pub(super) fn stop(&mut self) {
        self.ahead.clear();
    }

    pub(super) fn is_walking(&self) -> bool {
        !self.ahead.is_empty()
    }

    /// Walks on, and returns the offsets of the runs that are worth copying.
    pub(super) async fn step(
        &mut self,
        machine: &Machine,
        records: &mut Records,
    ) -> Result<Vec<Range<u64>>, StateError> {
        let mut chosen = Vec::new();
        self.step_bytes = 0;
        for _ in 0..STEP_RUNS_MAX {
            let Some((location, offsets)) = self.ahead.front().cloned() else { break };
            let copy_bytes = self.copy_bytes + self.measure_run(machine, records, &offsets).await?;
            let missing_bytes = 2 * copy_bytes + GAIN_BYTES_MIN - self.kept_bytes;
            let kept = location..self.ahead.get(1).map_or(self.end, |(next, _)| *next);
            let Some(kept_bytes) = self.measure_log(records, kept, missing_bytes).await? else {
                break;
            };
            self.ahead.pop_front();
            self.passed.push(offsets);
            (self.copy_bytes, self.kept_bytes) = (copy_bytes, self.kept_bytes + kept_bytes);
            if kept_bytes >= missing_bytes {
                chosen.append(&mut self.passed);
                (self.copy_bytes, self.kept_bytes) = (0, 0);
            }
        }
        Ok(chosen)
    }

    /// Returns the size of a run's copy.
    async fn measure_run(
        &mut self,
        machine: &Machine,
        records: &mut Records,
        offsets: &Range<u64>,
    ) -> Result<usize, StateError> {
        let known = self.earlier_sizes.runs.remove(&offsets.start);
        let bytes = match known.or_else(|| self.sizes.runs.remove(&offsets.start)) {
            Some((end, bytes)) if end == offsets.end => bytes,
            _ => {
                let mut rest = offsets.clone();
                let mut bytes = 0;
                while let Some((start, run)) = machine.first_within(&rest) {
                    let found = records.of_run(start, run).await?.records(start..run.end);
                    let sizes = found.map(|it| RECORD_OVERHEAD_BYTES + size_of_record(&it));
                    bytes += RUN_OVERHEAD_BYTES + sizes.sum::<usize>();
                    rest.start = run.end;
                }
                self.step_bytes += bytes;
                bytes
            }
        };
        self.sizes.runs.insert(offsets.start, (offsets.end, bytes));
        Ok(bytes)
    }

    /// Measures a range of the log, but no more than `enough_bytes` of it. Returns `None` if the
    /// next step must continue.
    async fn measure_log(
        &mut self,
        records: &mut Records,
        offsets: Range<u64>,
        enough_bytes: usize,
    ) -> Result<Option<usize>, StateError> {
        let (mut at, mut bytes) =
            self.sizes.log.remove(&offsets.start).unwrap_or((offsets.start, 0));
        while at < offsets.end && bytes < enough_bytes && self.step_bytes < STEP_BYTES_FULL {
            let (end, more_bytes) = match self.earlier_sizes.log.remove(&at) {
                Some(known @ (end, _)) if end <= offsets.end => known,
                _ => {
                    let (end, bytes) = records.extent(at).await?;
                    let bytes = if end <= offsets.end { bytes } else { 0 };
                    self.step_bytes += bytes;
                    (end.min(offsets.end), bytes)
                }
            };
            (at, bytes) = (end, bytes + more_bytes);
        }
        self.sizes.log.insert(offsets.start, (at, bytes));
        Ok((at >= offsets.end || bytes >= enough_bytes).then_some(bytes))
    }
}
