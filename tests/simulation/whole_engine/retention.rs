//! Decides whether a log may start where it does: a trim or a retention limit must account for
//! every deleted record.

use std::time::Duration;

use palisade_engine::{PartitionSettings, StoredBatch, WallTime};

/// The most that the engine may count for a batch beyond its bytes: its padding, and the header
/// and the epoch marker of a segment that holds nothing else.
const OVERHEAD_BYTES_MAX: u64 = 3 * 4096;

/// A batch that is in the log, or may be.
#[derive(Clone, Copy, Debug)]
struct Span {
    offset_end: u64,
    bytes: u64,
    /// The batch was not appended before this time.
    time: WallTime,
}

#[derive(Debug, Default)]
pub(super) struct Deletions {
    /// The records below this offset may be gone.
    allowed_end: u64,
    spans: Vec<Span>,
}

impl Deletions {
    /// Starts from a log that has been checked.
    pub(super) fn of(log_start: u64, batches: &[StoredBatch]) -> Deletions {
        let mut deletions = Deletions { allowed_end: log_start, spans: Vec::new() };
        for batch in batches {
            deletions.append(batch.next_offset().0, batch.bytes().len(), batch.append_time());
        }
        deletions
    }

    pub(super) fn append(&mut self, offset_end: u64, bytes: usize, time: WallTime) {
        self.spans.push(Span { offset_end, bytes: bytes as u64, time });
    }

    pub(super) fn trim(&mut self, to: u64) {
        self.allowed_end = self.allowed_end.max(to);
    }

    /// Checks a log start, given all settings that may have been in force since the last check.
    pub(super) fn check(&mut self, start: u64, settings: &[PartitionSettings], now: WallTime) {
        if start <= self.allowed_end {
            return;
        }
        let kept = self.spans.iter().filter(|span| span.offset_end > start);
        let kept_bytes = kept.map(|span| span.bytes + OVERHEAD_BYTES_MAX).sum::<u64>();
        let last = self.spans.iter().find(|span| span.offset_end >= start).expect("it was written");
        let age = Duration::from_micros(now.0.saturating_sub(last.time.0));
        let allows = |settings: &PartitionSettings| {
            let limits = settings.retention;
            limits.bytes_max.is_some_and(|max| kept_bytes + OVERHEAD_BYTES_MAX >= max)
                || limits.age_max.is_some_and(|max| age >= max)
        };
        assert!(
            settings.iter().any(allows),
            "the records below {start} were deleted at an age of {age:?}, which leaves at most \
             {kept_bytes} bytes, under {settings:?}"
        );
        self.allowed_end = start;
    }
}
