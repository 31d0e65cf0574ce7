//! The host's clocks.

use std::time::Duration;

use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::{Clock, ClockReading, WallTime};
use rustix::time::{ClockId, clock_gettime};

use super::simulated;

#[derive(Clone, Copy, Debug)]
pub struct HostClock;

impl HostClock {
    /// Reads `CLOCK_BOOTTIME` alone.
    #[inline]
    pub fn boottime(self) -> Duration {
        match simulated() {
            Some(host) => host.clock().now().boottime,
            None => Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default(),
        }
    }
}

impl Clock for HostClock {
    #[inline]
    fn now(&self) -> ClockReading {
        simulated().map_or_else(|| SystemClock.now(), |host| host.clock().now())
    }

    #[inline]
    fn tick(&self) -> Duration {
        simulated().map_or_else(|| SystemClock.tick(), |host| host.clock().tick())
    }

    #[inline]
    fn wall(&self) -> WallTime {
        simulated().map_or_else(|| SystemClock.wall(), |host| host.clock().wall())
    }
}
