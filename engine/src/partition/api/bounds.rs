//! Where a log starts and ends, and whether it still has the records that a consumer has read.
//!
//! A log that loses its tail reuses the offsets, but in a higher epoch. An offset together with an
//! epoch therefore names a record permanently. No I/O.

use palisade_engine_format::id::{Epoch, Offset};
use palisade_engine_format::{EpochStart, Watermarks};

/// A log's watermarks and epochs at one instant; see
/// [`Partition::bounds`](crate::Partition::bounds).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogBounds {
    /// The watermarks.
    pub watermarks: Watermarks,
    /// The start of each epoch that has not been trimmed, in order.
    pub epochs: Vec<EpochStart>,
    /// The number of unclean elections so far.
    pub loss_generation: u64,
}

/// Identifies the records that a consumer has read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bookmark {
    /// The consumer's offset, or the committed end if that was lower.
    pub(crate) end: Offset,
    /// The epoch of the last record below `end`.
    pub(crate) last: EpochStart,
    pub(crate) loss_generation: u64,
}

impl LogBounds {
    /// Assembles the bounds that another process has reported.
    #[must_use]
    pub fn new(watermarks: Watermarks, epochs: Vec<EpochStart>, loss_generation: u64) -> LogBounds {
        LogBounds { watermarks, epochs, loss_generation }
    }

    /// Returns the log's newest epoch, or [`Epoch::NONE`] if it has none.
    #[must_use]
    pub fn epoch(&self) -> Epoch {
        self.epochs.last().map_or(Epoch::NONE, |last| last.epoch)
    }

    /// Returns where a consumer continues that had reached `offset` when the log had the bounds
    /// `earlier`. The result is below `offset` if the log has since lost records below it.
    #[must_use]
    pub fn resume_offset(&self, offset: Offset, earlier: &LogBounds) -> Offset {
        earlier.bookmark(offset).and_then(|it| self.loss_since(it, offset)).unwrap_or(offset)
    }

    /// Returns `None` if the log has no epoch.
    pub(crate) fn bookmark(&self, offset: Offset) -> Option<Bookmark> {
        let end = offset.min(self.watermarks.committed);
        let last = self.epochs.iter().rfind(|it| it.start < end).or(self.epochs.first())?;
        Some(Bookmark { end, last: *last, loss_generation: self.loss_generation })
    }

    /// Returns where a consumer at `offset` continues, if the log has lost records since the
    /// bookmark. The loss may lie above `offset`, among records that the consumer has read since.
    pub(crate) fn loss_since(&self, bookmark: Bookmark, offset: Offset) -> Option<Offset> {
        let read = bookmark.last;
        let (earlier, later) =
            self.epochs.split_at(self.epochs.partition_point(|it| it.epoch <= read.epoch));
        let mut common_end = later.first()?.start;
        // The whole epoch is lost, and older records that it had replaced may be back.
        if earlier.last().is_some_and(|kept| kept.epoch != read.epoch) {
            common_end = common_end.min(read.start);
        }
        let has_lost = common_end < bookmark.end.min(offset)
            || self.loss_generation > bookmark.loss_generation;
        has_lost.then_some(common_end.min(offset))
    }
}
