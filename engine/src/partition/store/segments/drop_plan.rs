//! What a trim or a cut takes away from a log, as values: first from the checkpoint that makes it durable, then from the
//! log's state. So one that finds no room for its checkpoint has changed nothing.

use crate::format::{Checkpoint, ClosedSegment, ProducerEntry, QuarantinedRange};
use crate::id::{Offset, SegmentId};
use crate::partition::sequencing::epoch_history::EpochHistory;
use crate::replica::LogPoint;
use crate::replica::message::Reset;

/// A part of the log to drop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Shortening {
    /// Everything below the offset.
    Trim(Offset),
    /// Everything from the offset on; all of it lies in closed segments.
    Cut {
        to: Offset,
        /// What is kept of the segment that holds the last record before.
        kept: Option<ClosedSegment>,
        /// The last entry that stays, where an epoch names it; without one the markers at `to` go.
        at: Option<LogPoint>,
        /// The table of producers of what stays.
        producers: Vec<ProducerEntry>,
    },
    /// Everything: the log begins anew. All of it lies in closed segments.
    Reset(Reset),
}

impl Shortening {
    /// Drops from the list of segments what holds nothing of the log any more, and returns it.
    pub(crate) fn drop_segments(
        &self,
        closed: &mut Vec<ClosedSegment>,
        quarantined: &mut Vec<QuarantinedRange>,
    ) -> Vec<ClosedSegment> {
        match *self {
            Shortening::Reset(_) => {
                quarantined.clear();
                std::mem::take(closed)
            }
            Shortening::Trim(to) => {
                let kept = closed.partition_point(|closed| closed.end_offset <= to);
                let dropped: Vec<_> = closed.drain(..kept).collect();
                quarantined.retain(|range| !holds(&dropped, range));
                dropped
            }
            Shortening::Cut { to, kept, .. } => {
                let keeps = |closed: &ClosedSegment| {
                    closed.end_offset <= to
                        && (closed.base_offset < closed.end_offset || closed.end_offset < to)
                };
                let first_cut = closed.partition_point(keeps);
                let mut dropped = Vec::new();
                for cut in closed.split_off(first_cut) {
                    match kept {
                        Some(kept) if kept.segment == cut.segment => closed.push(kept),
                        _ => dropped.push(cut),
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

    /// Drops from the history what wrote nothing that is left.
    pub(crate) fn drop_epochs(&self, epochs: &mut EpochHistory) {
        match *self {
            Shortening::Reset(Reset { to, .. }) => *epochs = EpochHistory::starting_at(to),
            Shortening::Trim(to) => epochs.trim(to),
            Shortening::Cut { at: Some(at), .. } => epochs.cut(at),
            Shortening::Cut { to, at: None, .. } => epochs.truncate(to),
        }
    }

    /// The checkpoint of the log without that part.
    pub(crate) fn shorten(&self, mut checkpoint: Checkpoint) -> Checkpoint {
        self.drop_segments(&mut checkpoint.closed, &mut checkpoint.quarantined);
        let mut epochs = EpochHistory::from_entries(checkpoint.epochs);
        self.drop_epochs(&mut epochs);
        checkpoint.epochs = epochs.entries().to_vec();
        match self {
            Shortening::Reset(Reset { to, producers }) => {
                checkpoint.log_start = to.end;
                checkpoint.next_offset = to.end;
                checkpoint.committed = to.end;
                checkpoint.producers.clone_from(producers);
            }
            Shortening::Trim(to) => checkpoint.log_start = checkpoint.log_start.max(*to),
            Shortening::Cut { to, producers, .. } => {
                checkpoint.next_offset = *to;
                checkpoint.committed = checkpoint.committed.min(*to);
                checkpoint.producers.clone_from(producers);
            }
        }
        checkpoint
    }
}

fn holds(segments: &[ClosedSegment], range: &QuarantinedRange) -> bool {
    segments.iter().any(|closed| closed.segment == range.segment)
}

/// A segment to put in the place of another one that holds the same records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Replacement {
    pub(crate) old: SegmentId,
    pub(crate) new: ClosedSegment,
}

impl Replacement {
    pub(crate) fn apply(
        &self,
        closed: &mut [ClosedSegment],
        quarantined: &mut Vec<QuarantinedRange>,
    ) {
        let old = closed.iter_mut().find(|closed| closed.segment == self.old);
        *old.expect("whoever replaces it has just seen it") = self.new;
        quarantined.retain(|range| range.segment != self.old);
    }
}
