//! A shard's counters. Only the shard's thread writes them; any thread may read them.

use std::sync::Arc;
use std::time::Duration;

use palisade_engine_format::ClockReading;
use palisade_engine_store::{Counter, LogCounters};

/// The counters of one shard.
#[derive(Debug, Default)]
pub(crate) struct ShardCounters {
    pub(crate) log: Arc<LogCounters>,
    /// Iterations of the shard's loop.
    pub(crate) turns: Counter,
    /// The latency of the watchdog's last no-op through the ring, in microseconds. The next field
    /// is the maximum.
    pub(crate) turn_last_us: Counter,
    pub(crate) turn_longest_us: Counter,
    /// When the last no-op completed, in microseconds of CLOCK_BOOTTIME; 0 before the first.
    turned_us: Counter,
    /// The core that the thread is pinned to, plus one; 0 if it is not pinned.
    core: Counter,
}

impl ShardCounters {
    pub(crate) fn note_core(&self, core: Option<usize>) {
        self.core.set(core.map_or(0, |core| core as u64 + 1));
    }

    pub(crate) fn core(&self) -> Option<usize> {
        usize::try_from(self.core.get()).ok()?.checked_sub(1)
    }

    pub(crate) fn note_turn(&self, before: ClockReading, now: ClockReading) {
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let latency = micros(now.elapsed_for_holder(before));
        self.turn_last_us.set(latency);
        self.turn_longest_us.raise_to(latency);
        self.turned_us.set(micros(now.boottime));
    }

    /// Returns whether the shard is stalled: its watchdog has not run for longer than `limit`.
    pub(crate) fn is_stalled(&self, now: ClockReading, limit: Duration) -> bool {
        let turned = Duration::from_micros(self.turned_us.get());
        !turned.is_zero() && now.boottime.saturating_sub(turned) > limit
    }
}
