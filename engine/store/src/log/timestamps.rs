//! The index of a log's client timestamps, which is saved in its row. No I/O.
//!
//! Timestamps need not increase, so each span of the log has its highest one. It also has the most
//! by which a timestamp leads its append time. That turns a search within the span into one by
//! append time, for which packs and segments have indexes.

use std::ops::Range;

use palisade_engine_format::id::Offset;
use palisade_engine_format::row::{TimestampSpan, truncate_spans};
use palisade_engine_format::{BatchStamp, WallTime};

/// A span takes no more batches once it has this size.
const SPAN_BYTES: usize = 4 << 20;

/// Beyond this many spans, the shortest neighbours are joined.
const SPANS_MAX: usize = 128;

const EMPTY: TimestampSpan =
    TimestampSpan { end: Offset::ZERO, timestamp_max: WallTime(0), lead_max: i64::MIN };

/// The bounds of records that recovery has found, or that an earlier release has written.
const UNKNOWN: TimestampSpan =
    TimestampSpan { end: Offset::ZERO, timestamp_max: WallTime(u64::MAX), lead_max: i64::MAX };

/// The spans cover the log without gaps.
#[derive(Debug)]
pub(crate) struct Timestamps {
    open: TimestampSpan,
    open_bytes: usize,
    closed: Vec<TimestampSpan>,
}

fn joined(earlier: TimestampSpan, later: TimestampSpan) -> TimestampSpan {
    TimestampSpan {
        end: later.end,
        timestamp_max: earlier.timestamp_max.max(later.timestamp_max),
        lead_max: earlier.lead_max.max(later.lead_max),
    }
}

fn is_known(span: &TimestampSpan) -> bool {
    span.timestamp_max != UNKNOWN.timestamp_max
}

impl Timestamps {
    /// The index of a log with `offsets`, which `spans` may cover only in part.
    pub(crate) fn new(mut spans: Vec<TimestampSpan>, offsets: Range<Offset>) -> Timestamps {
        let Range { start, end } = offsets;
        truncate_spans(&mut spans, end);
        spans.retain(|span| span.end > start);
        if spans.last().map_or(start, |last| last.end) < end {
            spans.pop_if(|last| !is_known(last));
            spans.push(TimestampSpan { end, ..UNKNOWN });
        }
        let open = spans.pop_if(|last| is_known(last)).unwrap_or(TimestampSpan { end, ..EMPTY });
        spans.shrink_to_fit();
        let mut index = Timestamps { open, open_bytes: 0, closed: spans };
        index.keep_limit();
        index
    }

    /// Adds a batch of `bytes` that ends at `end`.
    #[inline]
    pub(crate) fn push(&mut self, stamp: &BatchStamp, end: Offset, bytes: usize) {
        let timestamp_max = stamp.client_time;
        // A log without timestamps keeps one span.
        if self.open_bytes >= SPAN_BYTES && timestamp_max != self.open.timestamp_max {
            self.close_span();
        }
        let lead_max = timestamp_max.0.checked_signed_diff(stamp.append_time.0).unwrap_or(i64::MAX);
        self.open = joined(self.open, TimestampSpan { end, timestamp_max, lead_max });
        self.open_bytes += bytes;
    }

    #[cold]
    fn close_span(&mut self) {
        self.closed.push(std::mem::replace(&mut self.open, EMPTY));
        self.open_bytes = 0;
        self.keep_limit();
    }

    fn keep_limit(&mut self) {
        let spans = &mut self.closed;
        while spans.len() > SPANS_MAX {
            let cost = |&at: &usize| {
                let loses_bounds = is_known(&spans[at - 1]) != is_known(&spans[at]);
                (loses_bounds, spans[at].end.0 - spans[at - 2].end.0)
            };
            let at = (2..spans.len()).min_by_key(cost).expect("there are many spans");
            let later = spans.remove(at);
            spans[at - 1] = joined(spans[at - 1], later);
        }
    }

    pub(crate) fn trim(&mut self, start: Offset) {
        self.closed.retain(|span| span.end > start);
    }

    pub(crate) fn spans(&self) -> Vec<TimestampSpan> {
        self.closed.iter().copied().chain([self.open]).collect()
    }

    /// Finds the first offsets from `from` on that may have a timestamp of at least `time`. Also
    /// returns the earliest append time that such a record can have there.
    pub(crate) fn find(
        &self,
        mut from: Offset,
        time: WallTime,
    ) -> Option<(Range<Offset>, WallTime)> {
        for span in self.closed.iter().chain([&self.open]) {
            if span.end > from && span.timestamp_max >= time {
                let appended = match span.lead_max {
                    i64::MAX => 0,
                    lead => time.0.saturating_sub_signed(lead),
                };
                return Some((from..span.end, WallTime(appended)));
            }
            from = from.max(span.end);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_matching_record_is_skipped_through_truncations_and_crashes() {
        for seed in 0..20 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut index = Timestamps::new(Vec::new(), Offset::ZERO..Offset::ZERO);
            let mut log = Vec::new();
            let mut saved = Vec::new();
            for now in 1_000..3_000 {
                let client_time = WallTime(now - 50 + random.u64(..100));
                let stamp =
                    BatchStamp { client_time, append_time: WallTime(now), ..BatchStamp::default() };
                log.push(stamp);
                let end = |log: &[BatchStamp]| Offset(log.len() as u64);
                index.push(&stamp, end(&log), random.usize(..SPAN_BYTES));
                match random.u8(..200) {
                    0 => index = Timestamps::new(saved.clone(), Offset::ZERO..end(&log)),
                    1 => {
                        log.truncate(log.len().saturating_sub(random.usize(..20)));
                        index = Timestamps::new(index.spans(), Offset::ZERO..end(&log));
                        saved = index.spans();
                    }
                    2..40 => saved = index.spans(),
                    _ => {}
                }
            }

            assert_eq!(index.closed.len().div_ceil(16), SPANS_MAX / 16, "seed {seed}");
            for (offset, stamp) in (0..).map(Offset).zip(&log) {
                let (offsets, appended) = index.find(offset, stamp.client_time).unwrap();
                assert!(offsets.start == offset && appended <= stamp.append_time, "seed {seed}");
                assert!(appended.0 == 0 || stamp.append_time.0 - appended.0 < 100, "seed {seed}");
            }
        }
    }
}
