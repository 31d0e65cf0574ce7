//! Workloads that drive the engine through its public API: pipelined appends, single appends and
//! scans.
//!
//! The futures can run on the calling thread, or on the shard through [`on_shard`].

use std::cell::Cell;
use std::collections::VecDeque;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::join_all;
use palisade_engine::error::AppendError;
use palisade_engine::id::{BLOCK_BYTES, Offset, PartitionName};
use palisade_engine::{
    Append, AppendOptions, Engine, EngineBuilder, IoChoice, Partition, PartitionSettings, Read,
    RecordBatch, ShardIndex, Wait,
};
use palisade_engine_format::GROUP_HEADER_BYTES;

use crate::executor::block_on;
use crate::raw_ring::fill_with_noise;
use crate::scratch::files_below;
use crate::stopwatch::{Stopwatch, pause};

/// The length stored in front of each record. Source: docs/FORMAT.md.
const RECORD_PREFIX_BYTES: usize = 4;

/// The thread that a workload runs on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    /// A separate thread, so every append crosses to the shard and back.
    OtherThread,
    /// The shard's own thread, through `spawn_on`.
    Shard,
}

impl Caller {
    /// Both ways of calling.
    pub const BOTH: [Caller; 2] = [Caller::OtherThread, Caller::Shard];

    /// Returns the name for result tables.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Caller::OtherThread => "from another thread",
            Caller::Shard => "on the shard",
        }
    }
}

/// An engine of one shard with one open partition, in its own directory.
#[derive(Debug)]
pub struct OpenLog {
    /// The engine.
    pub engine: Engine,
    /// Its partition.
    pub partition: Partition,
    directory: PathBuf,
}

/// Returns a builder for an engine as a server runs it: one pinned shard on io_uring, in a process
/// that may open as many files as the system allows.
#[must_use]
pub fn tuned_engine(directory: impl Into<PathBuf>) -> EngineBuilder {
    palisade_engine::io::raise_open_files();
    Engine::builder(directory).shards(1).pin_shards(true).io(IoChoice::Uring)
}

impl OpenLog {
    /// Opens or creates the log in `directory`.
    ///
    /// # Panics
    ///
    /// If the engine fails to open.
    #[must_use]
    pub fn open(directory: &Path, settings: PartitionSettings) -> OpenLog {
        let engine = tuned_engine(directory).settings(settings).open();
        let engine = engine.unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
        OpenLog::first_partition_of(engine, directory)
    }

    /// Opens the single partition of an engine that runs on `directory`.
    ///
    /// # Panics
    ///
    /// If the partition fails to open.
    #[must_use]
    pub fn first_partition_of(engine: Engine, directory: &Path) -> OpenLog {
        let name: PartitionName = "bench/0".parse().expect("a valid name");
        let partition = block_on(engine.open_partition(&name)).expect("a partition to measure");
        OpenLog::of(engine, partition, directory)
    }

    /// Wraps an engine and partition that the caller has opened.
    #[must_use]
    pub fn of(engine: Engine, partition: Partition, directory: &Path) -> OpenLog {
        OpenLog { engine, partition, directory: directory.to_owned() }
    }

    /// Runs `load` on the thread that `caller` selects, and returns its result.
    ///
    /// # Panics
    ///
    /// If the load panics.
    pub fn run<T, F, L>(&self, caller: Caller, load: L) -> T
    where
        T: Send + 'static,
        F: Future<Output = T> + 'static,
        L: FnOnce(Partition) -> F + Send + 'static,
    {
        let partition = self.partition.clone();
        match caller {
            Caller::OtherThread => block_on(load(partition)),
            Caller::Shard => on_shard(&self.engine, move || load(partition)),
        }
    }

    /// Trims everything appended so far, so that a long benchmark does not fill the disk.
    ///
    /// # Panics
    ///
    /// If the trim fails.
    pub fn trim(&self) {
        let end = self.partition.watermarks().committed;
        block_on(self.partition.trim(end)).expect("a trim to the committed end");
    }

    /// Trims, then waits until the files stop changing, so that background preallocation is not
    /// measured.
    pub fn reset(&self) {
        self.trim();
        self.settle();
    }

    /// Waits until no file of the log has changed its length for 50 ms.
    pub fn settle(&self) {
        settle(&self.directory);
    }

    /// Closes the engine cleanly.
    ///
    /// # Panics
    ///
    /// If the close fails.
    pub fn close(self) {
        block_on(self.engine.close()).expect("a clean close");
    }
}

/// Creates the partitions `many/0` to `many/<count - 1>`.
///
/// # Panics
///
/// If one cannot be created.
#[must_use]
pub fn create_partitions(engine: &Engine, count: u64) -> Vec<Partition> {
    /// Well below the limits of a shard.
    const CREATED_AT_ONCE: usize = 200;
    let names: Vec<PartitionName> =
        (0..count).map(|index| format!("many/{index}").parse().expect("a name")).collect();
    let mut partitions = Vec::new();
    for some in names.chunks(CREATED_AT_ONCE) {
        let opens = some.iter().map(|name| engine.open_partition(name));
        let created = block_on(futures_util::future::join_all(opens));
        partitions.extend(created.into_iter().map(|made| made.expect("a partition is created")));
    }
    partitions
}

/// Waits until no file below `directory` has changed its length for 50 ms.
pub fn settle(directory: &Path) {
    let mut before = files_below(directory);
    loop {
        pause(Duration::from_millis(50));
        let now = files_below(directory);
        if now == before {
            return;
        }
        before = now;
    }
}

/// Runs `load` on the first shard's own thread and waits for its result.
///
/// # Panics
///
/// If the load panics.
pub fn on_shard<T, F, L>(engine: &Engine, load: L) -> T
where
    T: Send + 'static,
    F: Future<Output = T> + 'static,
    L: FnOnce() -> F + Send + 'static,
{
    let (sender, receiver) = std::sync::mpsc::sync_channel(1);
    let task = move || async move {
        // The send fails only if the receiver below is gone, and then the result is not needed.
        sender.send(load().await).ok();
    };
    engine.spawn_on(ShardIndex(0), task).expect("a shard that takes tasks");
    receiver.recv().expect("the load ran to its end on the shard")
}

/// Builds a batch of `records` random records of `record_bytes` each.
///
/// # Panics
///
/// If they do not fit into one batch.
#[must_use]
pub fn batch_of(records: u64, record_bytes: usize) -> RecordBatch {
    let mut builder = RecordBatch::builder();
    let mut record = vec![0; record_bytes];
    for seed in 0..records {
        fill_with_noise(&mut record, seed);
        builder.push(&record).expect("a batch within its limits");
    }
    builder.finish()
}

/// Builds a batch of 1 KiB records that exactly fills a group of `group_bytes`. The last record is
/// somewhat longer.
///
/// # Panics
///
/// If they do not fit into one batch, or the group is smaller than a block.
#[must_use]
pub fn batch_filling(group_bytes: usize) -> RecordBatch {
    const RECORD_BYTES: usize = 1024;
    const STORED_BYTES: usize = RECORD_BYTES + RECORD_PREFIX_BYTES;
    assert!(group_bytes >= BLOCK_BYTES);
    let batch_bytes = group_bytes - GROUP_HEADER_BYTES;
    let mut builder = RecordBatch::builder();
    let mut record = vec![0; 2 * STORED_BYTES];
    fill_with_noise(&mut record, 1);
    while batch_bytes - builder.bytes() >= 2 * STORED_BYTES {
        builder.push(&record[..RECORD_BYTES]).expect("a batch within its limits");
    }
    let rest = batch_bytes - builder.bytes() - RECORD_PREFIX_BYTES;
    builder.push(&record[..rest]).expect("a batch within its limits");
    let batch = builder.finish();
    assert_eq!(batch.bytes(), batch_bytes);
    batch
}

/// The size of an append workload.
#[derive(Clone, Copy, Debug)]
pub struct AppendWork {
    /// The total number of batches.
    pub count: u64,
    /// The maximum number of batches in flight.
    pub window: usize,
}

/// Appends copies of `batch` durably, with `work.window` in flight. Returns the time from the first
/// call to the last acknowledgement. The copies share their bytes.
///
/// # Panics
///
/// If an append fails.
pub async fn append_many(partition: Partition, batch: RecordBatch, work: AppendWork) -> Duration {
    append_many_as(partition, batch, work, AppendOptions::default()).await
}

/// Like [`append_many`], with the given `options`.
///
/// # Panics
///
/// See [`append_many`].
pub async fn append_many_as(
    partition: Partition,
    batch: RecordBatch,
    work: AppendWork,
    options: AppendOptions,
) -> Duration {
    let mut in_flight: VecDeque<Append> = VecDeque::with_capacity(work.window);
    let mut left = work.count;
    let clock = Stopwatch::start();
    while left > 0 || !in_flight.is_empty() {
        while left > 0 && in_flight.len() < work.window {
            in_flight.push_back(partition.append(batch.clone(), options));
            left -= 1;
        }
        let Some(oldest) = in_flight.pop_front() else { break };
        oldest.await.expect("an append of a bench succeeds");
    }
    clock.elapsed()
}

/// Appends copies of `batch` through [`Partition::reserve`], from `work.window` independent
/// callers. Each fills its reserved buffer, as a broker would from a socket, commits it and waits
/// for the acknowledgement. Returns the time from the first call to the last acknowledgement.
///
/// # Panics
///
/// See [`append_many`].
pub async fn append_reserved(
    partition: Partition,
    batch: RecordBatch,
    work: AppendWork,
    options: AppendOptions,
) -> Duration {
    let left = Cell::new(work.count);
    let append = async || {
        let mut reservation = partition.reserve(batch.payload().len()).await?;
        reservation.as_mut_slice().copy_from_slice(batch.payload());
        let committed = reservation.commit(batch.records(), batch.payload_crc(), options);
        committed.expect("the payload of a batch").await
    };
    let caller = async || {
        while left.get() > 0 {
            left.set(left.get() - 1);
            loop {
                match append().await {
                    Ok(_) => break,
                    Err(AppendError::Busy { retry_after }) => {
                        wait_for(&partition, retry_after).await;
                    }
                    Err(error) => panic!("an append of a bench failed: {error}"),
                }
            }
        }
    };
    let clock = Stopwatch::start();
    join_all((0..work.window).map(|_| caller())).await;
    clock.elapsed()
}

/// Appends copies of `batch` durably to `partitions`, round-robin, from `work.window` callers with
/// one append in flight each. Returns the time from the first call to the last acknowledgement.
///
/// # Panics
///
/// See [`append_many`].
pub async fn append_across(
    partitions: Vec<Partition>,
    batch: RecordBatch,
    work: AppendWork,
) -> Duration {
    let begun = Cell::new(0_usize);
    let count = usize::try_from(work.count).expect("a count of this run");
    let caller = async || loop {
        let index = begun.get();
        if index == count {
            return;
        }
        begun.set(index + 1);
        let partition = &partitions[index % partitions.len()];
        let appended = partition.append(batch.clone(), AppendOptions::default()).await;
        appended.expect("an append of a bench succeeds");
    };
    let clock = Stopwatch::start();
    join_all((0..work.window).map(|_| caller())).await;
    clock.elapsed()
}

/// Appends copies of `batch` one at a time and returns how long each took from call to
/// acknowledgement.
///
/// # Panics
///
/// If an append fails.
pub async fn append_alone(partition: Partition, batch: RecordBatch, count: u64) -> Vec<Duration> {
    let mut latencies = Vec::new();
    for _ in 0..count {
        let copy = batch.clone();
        let clock = Stopwatch::start();
        let appended = partition.append(copy, AppendOptions::default()).await;
        latencies.push(clock.elapsed());
        appended.expect("a single append is never refused as busy");
    }
    latencies
}

/// Sleeps for up to `length` on any runtime, by reading at the end of the log with that timeout.
pub async fn wait_for(partition: &Partition, length: Duration) {
    let from = partition.watermarks().committed;
    let read = Read { bytes_max: 1, wait: Wait::UpTo(length), ..Read::from(from) };
    // Only the delay matters, not the result.
    drop(partition.read(read).await);
}

/// A scan of the offsets from `from` to `end`, in reads of at most `bytes_max`.
#[derive(Clone, Copy, Debug)]
pub struct ScanWork {
    /// The first offset.
    pub from: Offset,
    /// The end offset, exclusive.
    pub end: Offset,
    /// The maximum size of one read.
    pub bytes_max: usize,
}

/// Reads the range of `work` sequentially, and returns the total bytes of the batches.
///
/// # Panics
///
/// If a read fails or makes no progress.
pub async fn scan(partition: Partition, work: ScanWork) -> u64 {
    let mut from = work.from;
    let mut bytes = 0;
    while from < work.end {
        let read = Read { bytes_max: work.bytes_max, ..Read::from(from) };
        let answer = partition.read(read).await.expect("a read of what was committed");
        assert!(answer.next_offset > from, "a read below the committed end made no progress");
        bytes += answer.batches.iter().map(|batch| batch.bytes().len() as u64).sum::<u64>();
        from = answer.next_offset;
    }
    bytes
}
