//! Sets up a benchmark's scratch directory, engine and partitions, and keeps the disk from filling
//! up.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow};
use futures_executor::block_on;
use futures_util::future::join_all;
use palisade_cli::bench::CommonArgs;
use palisade_engine::error::{CreateError, OpenError};
use palisade_engine::id::{Offset, PartitionId, PartitionIndex, PartitionName, StreamId};
use palisade_engine::io::disk::DiskSpace;
use palisade_engine::status::ShardMetrics;
use palisade_engine::{AppendOptions, Engine, Partition, PartitionSettings, PartitionSpec};
use palisade_raw_ring::stopwatch::{Stopwatch, pause};

use super::make_batch;
use crate::outcome::Refusal;

/// How many partitions are created concurrently. This is well below the limits of a shard.
const CREATED_AT_ONCE: u64 = 64;
const SEGMENT_BYTES_MIN: u64 = 1 << 20;
const SEGMENT_BYTES_MAX: u64 = 64 << 20;
/// About this many partitions of a shard get segment files. The others share packs.
const WITH_FILES_MAX: u64 = 260;
/// How many partitions the trimmer checks before it checks all.
const SAMPLED_MAX: usize = 256;
/// An engine counts as idle after this long without progress. Its gauges change every 100 ms.
const SETTLED_AFTER: Duration = Duration::from_millis(150);
const SETTLE_TIME_MAX: Duration = Duration::from_secs(30);

/// A temporary directory that is removed with its contents when dropped.
#[derive(Debug)]
pub(crate) struct Scratch {
    directory: tempfile::TempDir,
}

impl Scratch {
    /// Creates a directory in `--data-dir`, if the disk has free space for `bytes` plus a quarter.
    pub(crate) fn new(common: &CommonArgs, bytes: u64) -> anyhow::Result<Scratch> {
        let parent = &common.data_dir;
        std::fs::create_dir_all(parent).with_context(|| parent.display().to_string())?;
        let space = DiskSpace::of(parent).with_context(|| parent.display().to_string())?;
        let available = space.available_bytes;
        let needed = bytes.saturating_add(bytes / 4);
        if available < needed {
            return Err(anyhow!(Refusal(format!(
                "{}: this benchmark needs {} MiB, but only {} MiB are free; use another \
                 --data-dir, or lower --keep, --data, --backlog or --partitions",
                parent.display(),
                needed >> 20,
                available >> 20,
            ))));
        }
        let directory = tempfile::Builder::new()
            .prefix("palisade-bench-")
            .tempdir_in(parent)
            .with_context(|| format!("creating a scratch directory in {}", parent.display()))?;
        Ok(Scratch { directory })
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    pub(crate) fn join(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the disk space of the directory `name`.
    pub(crate) fn used_bytes(&self, name: &str) -> anyhow::Result<u64> {
        let directory = self.join(name);
        let bytes = palisade_raw_ring::disk_bytes(&directory);
        bytes.with_context(|| format!("measuring {}", directory.display()))
    }

    pub(crate) fn remove(&self, name: &str) -> anyhow::Result<()> {
        let path = self.join(name);
        std::fs::remove_dir_all(&path).with_context(|| format!("removing {}", path.display()))
    }

    /// Opens an engine in the directory `name`.
    pub(crate) fn open(&self, name: &str, common: &CommonArgs) -> anyhow::Result<Engine> {
        let directory = self.join(name);
        let arena = usize::try_from(common.arena).context("--arena")?;
        palisade_engine::io::raise_open_files();
        let opened = Engine::builder(&directory)
            .pin_shards(true)
            .shards(common.shards.into())
            .arena_bytes(arena)
            .io(common.io.into())
            // The data is disposable, and the engine still warns of such a disk.
            .allow_unflushed_syncs(true)
            .open();
        opened.map_err(|error| match error {
            OpenError::Locked { .. } => anyhow!(Refusal(error.to_string())),
            error => anyhow!(error).context(format!("opening {}", directory.display())),
        })
    }
}

/// Returns the settings for `partitions` partitions that hold `keep_bytes` in total.
///
/// A segment is a quarter of a partition's share, so that a trim has whole segments to delete.
pub(crate) fn settings_of(partitions: u64, keep_bytes: u64) -> PartitionSettings {
    let each = keep_bytes / partitions.max(1);
    let segment_bytes = (each / 4).clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX);
    PartitionSettings { segment_bytes, ..PartitionSettings::default() }
}

/// Returns the peak disk usage of `partitions`: the retained data, the active and preallocated
/// segments, and as much garbage in packs as there is data.
pub(crate) fn disk_bytes(partitions: u64, keep_bytes: u64) -> u64 {
    let segment = settings_of(partitions, keep_bytes).segment_bytes;
    let garbage = if partitions > 1 { keep_bytes } else { 0 };
    keep_bytes.saturating_add(garbage).saturating_add(partitions.min(WITH_FILES_MAX) * 3 * segment)
}

/// Creates `count` partitions of the stream `name`.
pub(crate) fn create(
    engine: &Engine,
    name: &str,
    count: u64,
    settings: PartitionSettings,
) -> anyhow::Result<Vec<Partition>> {
    let stream = StreamId(fastrand::u128(..));
    let mut partitions = Vec::new();
    for first in (0..count).step_by(usize::try_from(CREATED_AT_ONCE)?) {
        let some = first..count.min(first + CREATED_AT_ONCE);
        let created = some.map(|index| create_one(engine, stream, name, index, settings));
        for partition in block_on(join_all(created)) {
            partitions.push(partition?);
        }
    }
    Ok(partitions)
}

/// Finds the partitions of a closed engine in the one that has opened its directory again.
pub(crate) fn find(engine: &Engine, closed: &[Partition]) -> anyhow::Result<Vec<Partition>> {
    let names = closed.iter().map(Partition::name);
    names.map(|name| engine.find(name).with_context(|| format!("reopening {name}"))).collect()
}

async fn create_one(
    engine: &Engine,
    stream: StreamId,
    name: &str,
    index: u64,
    settings: PartitionSettings,
) -> anyhow::Result<Partition> {
    let id = PartitionId { stream, index: PartitionIndex(u32::try_from(index)?) };
    let name: PartitionName = format!("{name}/{index}").parse()?;
    let spec = PartitionSpec { id, name: name.clone(), settings };
    let created: Result<Partition, CreateError> = engine.create_partition(spec).await;
    created.with_context(|| format!("creating {name}"))
}

/// Appends one record to each partition. The first append allocates a segment, which would
/// otherwise dominate a short run over thousands of partitions.
pub(crate) fn allocate_first_segments(partitions: &[Partition]) -> anyhow::Result<()> {
    let record = make_batch(1, 1)?;
    for some in partitions.chunks(usize::try_from(CREATED_AT_ONCE)?) {
        let appends = some.iter().map(|it| it.append(record.clone(), AppendOptions::default()));
        for (partition, begun) in some.iter().zip(block_on(join_all(appends))) {
            begun.with_context(|| format!("the first append to {}", partition.name()))?;
        }
    }
    Ok(())
}

/// Trims partitions that exceed their share of `--keep` during a run.
#[derive(Debug)]
pub(crate) struct Trimmer {
    records_max: u64,
}

impl Trimmer {
    pub(crate) fn new(partitions: u64, keep_bytes: u64, stored_bytes_per_record: u64) -> Trimmer {
        let records = keep_bytes / partitions.max(1) / stored_bytes_per_record.max(1);
        Trimmer { records_max: records.max(1) }
    }

    /// Trims each oversized partition to half of its share. A refused trim is retried by the next
    /// call.
    pub(crate) fn trim(&self, partitions: &[Partition]) {
        let target = |partition: &Partition| {
            let marks = partition.watermarks();
            let held = marks.committed.0.saturating_sub(marks.log_start.0);
            let to = Offset(marks.committed.0.saturating_sub(self.records_max / 2));
            (held > self.records_max).then_some(to)
        };
        // They are written in turn, so a sample shows whether any is due. Reading the watermarks
        // of all would take CPU time from the writers.
        let mut sample = partitions.iter().step_by(partitions.len().div_ceil(SAMPLED_MAX).max(1));
        if sample.all(|partition| target(partition).is_none()) {
            return;
        }
        let trims: Vec<_> = partitions.iter().filter_map(|it| Some(it.trim(target(it)?))).collect();
        // An error that stops a partition also fails its appends, and is reported there.
        drop(block_on(join_all(trims)));
    }
}

/// Waits until the engine has finished the writes that the last round left behind, so that they do
/// not slow down the other side of a comparison.
pub(crate) fn settle(engine: &Engine) {
    let work = |shard: &ShardMetrics| {
        let segments = [shard.groups, shard.groups_in_flight, shard.next_segment_bytes];
        let packs = [shard.flushes, shard.rewritten_bytes, shard.promotions, shard.pack_bytes];
        (segments, packs, shard.checkpoints, shard.unused_bulk_bytes)
    };
    let progress = || engine.metrics().shards.iter().map(work).collect::<Vec<_>>();
    let clock = Stopwatch::start();
    let mut before = progress();
    while clock.elapsed() < SETTLE_TIME_MAX {
        pause(SETTLED_AFTER);
        if std::mem::replace(&mut before, progress()) == before {
            return;
        }
    }
}

/// Closes the engine cleanly.
pub(crate) fn close(engine: Engine) -> anyhow::Result<()> {
    block_on(engine.close()).map(|_| ()).context("closing the engine")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_partitions_get_small_segments() {
        let one = settings_of(1, 512 << 20);
        let many = settings_of(10_000, 512 << 20);

        assert_eq!((one.segment_bytes, one.first_segment_bytes), (64 << 20, 1 << 20));
        assert_eq!((many.segment_bytes, many.first_segment_bytes), (1 << 20, 1 << 20));
        assert!(disk_bytes(10_000, 512 << 20) < 3 << 30);
    }
}
