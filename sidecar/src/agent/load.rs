//! Measures what this node carries: rates from counters, and what is left of disk and connections.

use std::sync::atomic::Ordering;
use std::time::Duration;

use palisade_engine::io::clock::ClockReading;

use super::context::{NodeState, lock};
use super::data::server::CONNECTIONS_MAX;
use crate::descriptors::Descriptors;
use crate::role::NodeLoad;

/// Over how long rates are taken.
const WINDOW: Duration = Duration::from_secs(2);

/// Turns counters that only grow into rates.
#[derive(Debug, Default)]
pub(crate) struct LoadMeter {
    began: Option<(ClockReading, Counted)>,
    rates: Counted,
}

/// Bytes so far, or bytes a second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counted {
    appended: u64,
    read: u64,
}

impl LoadMeter {
    /// Measures, unless that was done a moment ago.
    pub(crate) fn tick(&mut self, state: &NodeState) {
        let Some(engine) = state.engine() else { return };
        let now = state.clock.now();
        let appended = engine.metrics().shards.iter().map(|shard| shard.append_bytes).sum();
        let read = state.read_bytes.load(Ordering::Relaxed);
        if !self.rates(now, Counted { appended, read }) {
            return;
        }
        let partitions = engine.partitions();
        let connections_max =
            Descriptors::of_process().for_clients(partitions.len(), CONNECTIONS_MAX);
        state.client_places.send_replace(connections_max);
        let connections = CONNECTIONS_MAX - state.data_connections.available_permits();
        let (disk_bytes, disk_free_bytes) = match rustix::fs::statvfs(&state.config.data_directory)
        {
            Ok(disk) => {
                // What is reserved for root is neither used nor to be had; `df` counts the same way.
                let used = disk.f_blocks.saturating_sub(disk.f_bfree);
                ((used + disk.f_bavail) * disk.f_frsize, disk.f_bavail * disk.f_frsize)
            }
            Err(error) => {
                tracing::warn!(%error, "the room on the disk cannot be told");
                (0, 0)
            }
        };
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        *lock(&state.load) = NodeLoad {
            append_bytes_per_s: self.rates.appended,
            read_bytes_per_s: self.rates.read,
            connections: count(connections),
            connections_max: count(connections_max),
            stored_bytes: partitions.iter().map(|partition| partition.segment_bytes).sum(),
            disk_bytes,
            disk_free_bytes,
        };
    }

    /// Takes in the counters; whether a window has ended, or the first begun.
    fn rates(&mut self, now: ClockReading, so_far: Counted) -> bool {
        let Some((at, before)) = self.began else {
            self.began = Some((now, so_far));
            return true;
        };
        let elapsed = now.elapsed_for_holder(at);
        if elapsed < WINDOW {
            return false;
        }
        let millis = elapsed.as_millis();
        let rate = |now: u64, before: u64| {
            let rate = u128::from(now.saturating_sub(before)) * 1000 / millis;
            u64::try_from(rate).unwrap_or(u64::MAX)
        };
        self.rates = Counted {
            appended: rate(so_far.appended, before.appended),
            read: rate(so_far.read, before.read),
        };
        self.began = Some((now, so_far));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_taken_over_a_window_and_fall_to_zero_with_the_load() {
        let at = |ms| {
            let now = Duration::from_millis(ms);
            ClockReading { boottime: now, monotonic_raw: now }
        };
        let counted = |appended| Counted { appended, read: 0 };
        let mut meter = LoadMeter::default();

        assert!(meter.rates(at(0), counted(100)));
        assert!(!meter.rates(at(1000), counted(600)), "the window is not over");
        assert!(meter.rates(at(2500), counted(5100)));
        assert_eq!(meter.rates, counted(2000));
        assert!(meter.rates(at(4500), counted(5100)));
        assert_eq!(meter.rates, counted(0));
    }
}
