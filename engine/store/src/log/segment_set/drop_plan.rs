//! Describes a trim, truncation or reset as a value, which is applied first to the checkpoint and
//! then to the state in memory. If the checkpoint write fails, nothing has changed.

use palisade_engine_format::entries::Reset;
use palisade_engine_format::epoch_history::EpochHistory;
use palisade_engine_format::id::Offset;
use palisade_engine_format::{
    Checkpoint, ClosedSegment, LogPoint, ProducerEntry, QuarantinedRange,
};

/// A part of the log to drop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DropPlan {
    /// Drop everything below the offset.
    Trim(Offset),
    /// Drop everything from the offset on. All of it is in closed segments.
    Truncate {
        to: Offset,
        /// The shortened segment that contains `to`, unless `to` is a segment boundary.
        kept: Option<ClosedSegment>,
        /// The point after the last entry to keep, if log matching chose it. With `None`, all
        /// markers at `to` are dropped.
        at: Option<LogPoint>,
        /// The producer table of the remaining log.
        producers: Vec<ProducerEntry>,
    },
    /// Drop everything and restart the log at a new point. All records are in closed segments.
    Reset(Reset),
}

impl DropPlan {
    /// Removes and returns the segments that have no records left.
    pub(crate) fn drop_segments(
        &self,
        closed: &mut Vec<ClosedSegment>,
        quarantined: &mut Vec<QuarantinedRange>,
    ) -> Vec<ClosedSegment> {
        match *self {
            DropPlan::Reset(_) => {
                quarantined.clear();
                std::mem::take(closed)
            }
            DropPlan::Trim(to) => {
                let kept = closed.partition_point(|closed| closed.end_offset <= to);
                let dropped: Vec<_> = closed.drain(..kept).collect();
                quarantined.retain(|range| !holds(&dropped, range));
                dropped
            }
            DropPlan::Truncate { to, kept, .. } => {
                let keeps = |closed: &ClosedSegment| {
                    closed.end_offset <= to
                        && (closed.base_offset < closed.end_offset || closed.end_offset < to)
                };
                let first_truncated = closed.partition_point(keeps);
                let mut dropped = Vec::new();
                for segment in closed.split_off(first_truncated) {
                    match kept {
                        Some(kept) if kept.segment == segment.segment => closed.push(kept),
                        _ => dropped.push(segment),
                    }
                }
                quarantined.retain_mut(|range| {
                    range.offsets.end = range.offsets.end.min(to);
                    range.offsets.start < to && !holds(&dropped, range)
                });
                dropped
            }
        }
    }

    /// Drops the epochs that have no entries left.
    pub(crate) fn drop_epochs(&self, epochs: &mut EpochHistory) {
        match *self {
            DropPlan::Reset(Reset { to, .. }) => *epochs = EpochHistory::starting_at(to),
            DropPlan::Trim(to) => epochs.trim(to),
            DropPlan::Truncate { at: Some(at), .. } => epochs.cut(at),
            DropPlan::Truncate { to, at: None, .. } => epochs.truncate(to),
        }
    }

    /// Applies the change to a checkpoint.
    pub(crate) fn shorten(&self, mut checkpoint: Checkpoint) -> Checkpoint {
        self.drop_segments(&mut checkpoint.closed, &mut checkpoint.quarantined);
        let mut epochs = EpochHistory::from_entries(checkpoint.epochs);
        self.drop_epochs(&mut epochs);
        checkpoint.epochs = epochs.entries().to_vec();
        match self {
            DropPlan::Reset(Reset { to, producers }) => {
                checkpoint.log_start = to.end;
                checkpoint.next_offset = to.end;
                checkpoint.committed = to.end;
                checkpoint.producers = producers.as_slice().into();
            }
            DropPlan::Trim(to) => checkpoint.log_start = checkpoint.log_start.max(*to),
            DropPlan::Truncate { to, producers, .. } => {
                checkpoint.next_offset = *to;
                checkpoint.committed = checkpoint.committed.min(*to);
                checkpoint.producers = producers.as_slice().into();
            }
        }
        checkpoint
    }
}

fn holds(segments: &[ClosedSegment], range: &QuarantinedRange) -> bool {
    segments.iter().any(|closed| closed.segment == range.segment)
}

/// A segment that replaces one or more neighbours with the same offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Replacement {
    pub(crate) old: Vec<ClosedSegment>,
    pub(crate) new: ClosedSegment,
}

impl Replacement {
    /// The index of the old segments, unless they were trimmed or truncated.
    pub(crate) fn find(&self, closed: &[ClosedSegment]) -> Option<usize> {
        closed.windows(self.old.len()).position(|found| found == self.old)
    }

    pub(crate) fn apply(
        &self,
        closed: &mut Vec<ClosedSegment>,
        quarantined: &mut Vec<QuarantinedRange>,
    ) {
        let start = self.find(closed).expect("the old segments are in the log");
        closed.splice(start..start + self.old.len(), [self.new]);
        quarantined.retain(|range| !holds(&self.old, range));
    }
}
