//! Reads the clocks for the controller, which never reads one itself.

use std::time::Duration;

use rustix::time::{ClockId, Timespec, clock_gettime};

use crate::controller::Reading;

impl Reading {
    /// Reads both clocks.
    #[must_use]
    pub fn now() -> Reading {
        let boottime = duration_of(clock_gettime(ClockId::Boottime));
        Reading::new(boottime, duration_of(clock_gettime(ClockId::MonotonicRaw)))
    }
}

fn duration_of(time: Timespec) -> Duration {
    let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
    Duration::new(seconds, u32::try_from(time.tv_nsec).unwrap_or(0))
}
