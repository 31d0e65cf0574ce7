//! Measures the node's load: throughput, disk usage and client connections.

use std::io;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use palisade_engine::ShardLimits;
use palisade_engine::io::clock::ClockReading;
use palisade_sidecar_metadata::host;
use palisade_sidecar_metadata::net::descriptors::Descriptors;
use palisade_sidecar_metadata::status::NodeLoad;
use palisade_sidecar_metadata::wire::session::health::{DiskUsage, ReplicaSize};

use super::context::NodeContext;
use super::data::connections::{CONNECTIONS_MAX, DataConnections};
use super::disk_usage;
use super::queue_reserve::QueueReserve;
use super::sync::lock;

/// The window over which rates are averaged.
const WINDOW: Duration = Duration::from_secs(2);

/// The latest load of a node. Reading it never waits for a measurement.
#[derive(Debug, Default)]
pub(crate) struct LoadMeter {
    window: Mutex<RateWindow>,
    latest: Mutex<NodeLoad>,
    disk_usage: Mutex<Option<DiskUsage>>,
    pub(crate) queue_reserve: QueueReserve,
}

/// Turns cumulative counters into rates.
#[derive(Debug, Default)]
struct RateWindow {
    began: Option<(ClockReading, ByteCounts)>,
    rates: ByteCounts,
}

/// Byte counts, either cumulative or per second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct ByteCounts {
    appended: u64,
    read: u64,
}

/// The file system of the data directory.
#[derive(Debug, Default)]
struct Disk {
    total_bytes: u64,
    free_bytes: u64,
    /// The machine's boot and the device.
    file_system: String,
}

impl Disk {
    fn of(directory: &Path) -> io::Result<Disk> {
        let space = host::files().space(directory)?;
        let boot = crc32fast::hash(&host::boot_id()?);
        let file_system = format!("{boot:08x}:{}", host::files().device_number(directory)?);
        Ok(Disk { total_bytes: space.total_bytes, free_bytes: space.available_bytes, file_system })
    }
}

impl LoadMeter {
    pub(crate) fn latest(&self) -> NodeLoad {
        *lock(&self.latest)
    }

    pub(crate) fn has_measured(&self) -> bool {
        lock(&self.window).began.is_some()
    }

    pub(crate) fn disk_usage(&self) -> Option<DiskUsage> {
        lock(&self.disk_usage).clone()
    }

    /// Measures the load, at most once per window. Also adapts the limit on client connections to
    /// the number of partitions, which need file descriptors too.
    pub(crate) fn tick(&self, context: &NodeContext, connections: &DataConnections) {
        let Some(engine) = context.engine() else { return };
        let now = context.now();
        let shards = engine.metrics().shards;
        let appended = shards.iter().map(|shard| shard.append_bytes).sum();
        let read = connections.read_bytes();
        let mut window = lock(&self.window);
        if !window.advance(now, ByteCounts { appended, read }) {
            return;
        }
        let partitions = engine.partitions();
        let connections_max =
            Descriptors::of_process().for_clients(partitions.len(), CONNECTIONS_MAX);
        connections.clients.set_limit(connections_max);
        let Disk { total_bytes: disk_bytes, free_bytes: disk_free_bytes, file_system } =
            Disk::of(&context.config().data_directory).unwrap_or_else(|error| {
                tracing::warn!(%error, "cannot read the free disk space");
                Disk::default()
            });
        let recycled_bytes: u64 = shards.iter().map(|shard| shard.recycled_bytes).sum();
        self.queue_reserve.measured(disk_bytes, disk_free_bytes + recycled_bytes);
        let sizes = partitions.iter().map(|it| ReplicaSize {
            partition: disk_usage::id_of(it.id),
            bytes: it.segment_bytes + it.preallocated_bytes,
        });
        // A shard creates its journal when it gets its second replica.
        let without_journal = shards.iter().filter(|shard| shard.journal_file_bytes == 0).count();
        let journal_bytes = without_journal as u64 * ShardLimits::default().journal_bytes;
        // Journals shrink on a nearly full disk, and a few replicas use only a few shards.
        let journal_bytes = journal_bytes.min(disk_free_bytes / 4);
        let available_bytes = disk_free_bytes + recycled_bytes - journal_bytes;
        *lock(&self.disk_usage) = (disk_bytes > 0).then(|| DiskUsage {
            file_system: Some(file_system),
            ..disk_usage::summarize(disk_bytes, available_bytes, sizes.collect())
        });
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        *lock(&self.latest) = NodeLoad {
            append_bytes_per_s: window.rates.appended,
            read_bytes_per_s: window.rates.read,
            connections: count(connections.clients.open()),
            connections_max: count(connections_max),
            stored_bytes: partitions.iter().map(|partition| partition.segment_bytes).sum(),
            disk_bytes,
            disk_free_bytes,
        };
    }
}

impl RateWindow {
    /// Records the counters. Returns whether a new window has begun.
    fn advance(&mut self, now: ClockReading, so_far: ByteCounts) -> bool {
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
        self.rates = ByteCounts {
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
        let counted = |appended| ByteCounts { appended, read: 0 };
        let mut meter = RateWindow::default();

        assert!(meter.advance(at(0), counted(100)));
        assert!(!meter.advance(at(1000), counted(600)), "the window is not over");
        assert!(meter.advance(at(2500), counted(5100)));
        assert_eq!(meter.rates, counted(2000));
        assert!(meter.advance(at(4500), counted(5100)));
        assert_eq!(meter.rates, counted(0));
    }
}
