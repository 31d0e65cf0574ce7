//! The retention state that a shard's partitions share: the clock, and the limit on concurrent
//! retention passes.

use std::cell::Cell;

use tokio::sync::{Semaphore, SemaphorePermit};

use super::retention_clock::RetentionClock;
use crate::io::clock::{Clock, WallTime};

/// The partitions of a shard that retention handles at the same time. Partitions that were created
/// together expire together, and each pauses its appends for a moment.
const RETAINED_AT_ONCE: usize = 4;

/// The retention state of one shard.
#[derive(Debug)]
pub(crate) struct RetentionScheduler {
    clock: Cell<RetentionClock>,
    permits: Semaphore,
}

impl Default for RetentionScheduler {
    fn default() -> Self {
        RetentionScheduler { clock: Cell::default(), permits: Semaphore::new(RETAINED_AT_ONCE) }
    }
}

impl RetentionScheduler {
    /// Waits until retention may handle one more partition.
    pub(crate) async fn acquire(&self) -> SemaphorePermit<'_> {
        self.permits.acquire().await.expect("the semaphore is never closed")
    }

    /// Returns the wall time by which records expire, which is unknown while the system clock is
    /// not trusted. The first call gets the shard's latest append time from `newest_time`.
    pub(crate) fn now(
        &self,
        system: &dyn Clock,
        newest_time: impl FnOnce() -> WallTime,
    ) -> WallTime {
        let (mut clock, boottime) = (self.clock.get(), system.now().boottime);
        if clock.is_new() {
            clock.begin(newest_time(), boottime);
        }
        if !system.is_wall_trusted() {
            self.clock.set(clock);
            return WallTime::UNKNOWN;
        }
        let (was_ignoring_jump, wall) = (clock.is_ignoring_jump(), system.wall());
        let time = clock.read(wall, boottime);
        if clock.is_ignoring_jump() && !was_ignoring_jump {
            tracing::error!(?wall, expected = ?time,
                "the wall clock has jumped ahead; correct it within an hour, or retention will \
                 delete records by it");
        }
        self.clock.set(clock);
        time
    }
}
