//! A sparse index of the clients' timestamps in one partition, which searches build in memory.
//! It helps where the stored index is coarse or has a gap.
//!
//! Timestamps need not increase, so each span of the log records its highest one. No I/O.

use std::ops::Range;

use palisade_engine_format::WallTime;
use palisade_engine_format::id::Offset;

use super::truncation_watch::TruncationWatch;

/// The bytes of batches in one span, which is about what a repeated search reads.
const SPAN_BYTES: usize = 1 << 20;

#[derive(Debug)]
struct Span {
    offsets: Range<Offset>,
    timestamp_max: WallTime,
    bytes: usize,
}

/// Contiguous spans of the log, oldest first.
#[derive(Debug)]
pub(crate) struct TimestampIndex {
    spans: Vec<Span>,
    truncations: TruncationWatch,
}

impl TimestampIndex {
    pub(crate) fn new(truncations: TruncationWatch) -> TimestampIndex {
        TimestampIndex { spans: Vec::new(), truncations }
    }

    /// Drops the spans of records that were trimmed or truncated.
    pub(crate) fn refresh(&mut self, log_start: Offset) {
        let end = self.truncations.take().unwrap_or(Offset(u64::MAX));
        self.spans.retain(|span| span.offsets.end > log_start && span.offsets.end <= end);
    }

    /// Returns the first offset from `from` on that may have a timestamp of at least `time`.
    pub(crate) fn skip(&self, from: Offset, time: WallTime) -> Offset {
        let first = self.spans.partition_point(|span| span.offsets.end <= from);
        let earlier = self.spans[first..].iter().take_while(|span| span.timestamp_max < time);
        earlier.last().map_or(from, |span| span.offsets.end)
    }

    /// Adds records that are only known to be earlier than `time`.
    pub(crate) fn note_skipped(
        &mut self,
        log_start: Offset,
        offsets: Range<Offset>,
        time: WallTime,
    ) {
        // They count as a small batch, so that repeated searches do not add a span each.
        self.note(log_start, offsets, WallTime(time.0.saturating_sub(1)), 0);
    }

    /// Adds a batch if it continues the index. The first batch must contain `log_start`.
    pub(crate) fn note(
        &mut self,
        log_start: Offset,
        offsets: Range<Offset>,
        timestamp_max: WallTime,
        bytes: usize,
    ) {
        match self.spans.last_mut() {
            Some(last) if last.offsets.end != offsets.start => {}
            None if offsets.start > log_start => {}
            Some(last) if last.bytes < SPAN_BYTES => {
                last.offsets.end = offsets.end;
                last.timestamp_max = last.timestamp_max.max(timestamp_max);
                last.bytes += bytes;
            }
            _ => self.spans.push(Span { offsets, timestamp_max, bytes }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::partition::api::truncation_watch::TruncationWatches;

    fn index_of(watches: &TruncationWatches, times: &[u64]) -> TimestampIndex {
        let mut index = TimestampIndex::new(watches.watch());
        for (at, time) in (0..).zip(times) {
            index.note(Offset(0), Offset(at)..Offset(at + 1), WallTime(*time), SPAN_BYTES);
        }
        index
    }

    #[test]
    fn search_skips_only_spans_with_lower_timestamps() {
        let index = index_of(&TruncationWatches::default(), &[5, 9, 2, 7]);

        let skipped = [(0, 6), (2, 6), (0, 10), (0, 5), (6, 1)]
            .map(|(from, time)| index.skip(Offset(from), WallTime(time)).0);

        assert_eq!(skipped, [1, 3, 4, 0, 6]);
    }

    #[test]
    fn truncated_records_and_gaps_are_not_skipped() {
        let watches = TruncationWatches::default();
        let mut index = index_of(&watches, &[1, 1, 1]);

        watches.note(Offset(1));
        index.refresh(Offset(0));
        index.note(Offset(0), Offset(2)..Offset(3), WallTime(1), SPAN_BYTES);

        assert_eq!(index.skip(Offset(0), WallTime(2)), Offset(1));
    }
}
