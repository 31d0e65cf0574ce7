//! The time at the site of a restore, which the clock of this machine may not match.

use palisade_engine::WallTime;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug)]
pub(crate) struct SiteClock {
    time: WallTime,
    read_at: Instant,
}

impl SiteClock {
    pub(crate) fn showing(time: WallTime) -> SiteClock {
        SiteClock { time, read_at: Instant::now() }
    }

    pub(crate) fn now(self) -> WallTime {
        let passed = u64::try_from(self.read_at.elapsed().as_micros()).unwrap_or(u64::MAX);
        WallTime(self.time.0.saturating_add(passed))
    }
}
