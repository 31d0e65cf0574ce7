//! Decides when garbage is collected, and which packs are worth rewriting. No I/O.

use std::cell::Cell;
use std::ops::Range;
use std::time::Duration;

use palisade_engine_format::id::{BLOCK_BYTES, Offset};
use palisade_engine_format::pack::Run;

use crate::parts::files::disk_account::Pressure;

/// After a collection, the next one waits for this many times its duration.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// How much of one pack is still needed. A run's bytes are divided evenly among its records.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PackUsage {
    pub(super) has_live_run: bool,
    pub(super) live_bytes: u64,
    /// The bytes of records that were trimmed, truncated or deleted.
    pub(super) dropped_bytes: u64,
    data_bytes: u64,
}

impl PackUsage {
    pub(super) fn new(data_bytes: u64) -> PackUsage {
        PackUsage { data_bytes, ..PackUsage::default() }
    }

    pub(super) fn add(&mut self, run: &Run, needed: Option<Range<Offset>>) {
        let bytes = u64::from(run.bytes);
        let records = run.next_offset.0 - run.base_offset.0;
        self.has_live_run |= needed.is_some();
        let share = |it: Range<Offset>| (bytes * (it.end.0 - it.start.0)).checked_div(records);
        let live_bytes = needed.map_or(0, |needed| share(needed).unwrap_or(bytes));
        self.live_bytes += live_bytes;
        if records > 0 {
            self.dropped_bytes += bytes - live_bytes;
        }
    }

    /// Counts dropped bytes as live, because no rewrite can remove them.
    pub(super) fn keep(&mut self, bytes: u64) {
        let bytes = bytes.min(self.dropped_bytes);
        self.dropped_bytes -= bytes;
        self.live_bytes += bytes;
    }

    /// The bytes that a rewrite frees, including markers and the padding of frames.
    pub(super) fn garbage_bytes(&self) -> u64 {
        self.data_bytes.saturating_sub(self.live_bytes)
    }

    /// Returns whether a rewrite frees enough space for what it copies. Retention usually drops the
    /// rest of a half-empty pack soon, so that one waits until the whole shard `is_mostly_garbage`.
    pub(super) fn is_worth_rewriting(&self, pressure: Pressure, is_mostly_garbage: bool) -> bool {
        let garbage_bytes = self.garbage_bytes();
        let frees_a_block = garbage_bytes >= BLOCK_BYTES as u64;
        garbage_bytes > self.live_bytes * if is_mostly_garbage { 1 } else { 7 }
            || match pressure {
                Pressure::None => false,
                Pressure::Low => frees_a_block && garbage_bytes >= self.data_bytes / 8,
                Pressure::Full => frees_a_block,
            }
    }
}

/// When a shard's next collection is due. Times are on CLOCK_BOOTTIME.
#[derive(Debug, Default)]
pub(super) struct CollectionSchedule {
    is_due: Cell<bool>,
    /// The next collection removes every dropped record, whatever that costs.
    erases: Cell<bool>,
    /// An erasure has been announced, and has not succeeded yet.
    awaits_erasure: Cell<bool>,
    paused_until: Cell<Duration>,
    /// The lowest pressure since the last collection began.
    pressure: Cell<Pressure>,
}

impl CollectionSchedule {
    /// Returns whether a collection is due. `take_garbage` tells whether records were dropped since
    /// its last call.
    pub(super) fn check(
        &self,
        now: Duration,
        pressure: Pressure,
        take_garbage: impl FnOnce() -> bool,
    ) -> bool {
        self.note_pressure(pressure);
        // Nothing competes with a collection while appends are rejected.
        let may_start = now >= self.paused_until.get() || pressure == Pressure::Full;
        if may_start && (take_garbage() || self.erases.get() || pressure > self.pressure.get()) {
            self.is_due.set(true);
        }
        self.is_due.get()
    }

    pub(super) fn note_pressure(&self, pressure: Pressure) {
        self.pressure.set(self.pressure.get().min(pressure));
    }

    pub(super) fn request_erasure(&self) {
        self.announce_erasure();
        self.erases.set(true);
    }

    pub(super) fn announce_erasure(&self) {
        self.awaits_erasure.set(true);
    }

    /// Records the end of a collection that erases. One that has failed is repeated.
    pub(super) fn end_erasure(&self, has_failed: bool) {
        self.erases.update(|erases| erases || has_failed);
        self.awaits_erasure.set(self.erases.get());
    }

    /// Returns whether the file of a deleted pack may stay, with its dropped records.
    pub(super) fn may_recycle(&self, pressure: Pressure) -> bool {
        pressure == Pressure::None && !self.awaits_erasure.get()
    }

    /// Begins a collection if one is due, and returns whether it erases.
    pub(super) fn begin(&self, pressure: Pressure) -> Option<bool> {
        self.is_due.take().then(|| {
            self.pressure.set(pressure);
            self.erases.take()
        })
    }

    pub(super) fn end(&self, began: Duration, now: Duration) {
        let pause = now.saturating_sub(began) * PAUSE_FACTOR;
        self.paused_until.set(now + pause.min(PAUSE_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn less_garbage_is_worth_a_rewrite_as_the_disk_fills() {
        let verdicts = |live_bytes| {
            let usage = PackUsage { live_bytes, ..PackUsage::new(800_000) };
            [Pressure::None, Pressure::Low, Pressure::Full]
                .map(|it| usage.is_worth_rewriting(it, true))
        };

        assert_eq!([399_999, 400_000].map(verdicts), [[true; 3], [false, true, true]]);
        assert_eq!([700_000, 700_001].map(verdicts), [[false, true, true], [false, false, true]]);
        assert_eq!([795_904, 795_905].map(verdicts), [[false, false, true], [false; 3]]);
    }

    #[test]
    fn each_rise_of_the_pressure_starts_one_collection() {
        let schedule = CollectionSchedule::default();
        let collects = |pressure| {
            schedule.check(Duration::ZERO, pressure, || false) && schedule.begin(pressure).is_some()
        };

        let pressures =
            [Pressure::None, Pressure::Full, Pressure::Full, Pressure::Low, Pressure::Full];

        assert_eq!(pressures.map(collects), [false, true, false, false, true]);
    }

    #[test]
    fn mostly_live_shard_rewrites_only_nearly_empty_packs() {
        let usage = |live_bytes| PackUsage { live_bytes, ..PackUsage::new(800_000) };

        assert!(usage(99_999).is_worth_rewriting(Pressure::None, false));
        assert!(!usage(100_000).is_worth_rewriting(Pressure::None, false));
    }
}
