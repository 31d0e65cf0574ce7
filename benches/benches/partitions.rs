//! Question: does the log stay fast with many partitions?
//!
//! Workload: 64 callers append single 100 B records, each acknowledged after its sync. They go
//! round-robin to 10,000 or 100,000 partitions of one shard, compared with one partition of another
//! engine. Both have default settings, and each round includes a flush of the journal to a pack.
//!
//! A second workload appends batches of 16 KiB, as a Kafka producer does, and compares them with a
//! raw ring that writes each batch by itself.
//!
//! Goals: at least 0.8 of the single partition's throughput, at most 800 device bytes per record,
//! and at least 0.7 of the ring.

use std::path::Path;
use std::time::Duration;

use criterion::{Criterion, Throughput};
use palisade_benches::executor::block_on;
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::{
    AppendWork, Caller, OpenLog, append_across, batch_of, create_partitions, on_shard, settle,
    tuned_engine,
};
use palisade_benches::placement::Placed;
use palisade_benches::ratio::{
    Comparison, RatioTable, is_measuring, is_tracking, is_wanted, scaled,
};
use palisade_benches::raw_ring::{DeviceCounter, RawFile, RawOperation, RawRing, RawWork};
use palisade_benches::scratch::Scratch;
use palisade_engine::{Engine, Partition, PartitionSettings};

const PARTITIONS: [u64; 2] = [10_000, 100_000];
const CALLERS: usize = 64;
const RECORD_BYTES: usize = 100;
/// The appends of one round.
const APPENDS: u64 = 500_000;

const MEDIUM_PARTITIONS: [u64; 3] = [100, 1_000, 10_000];
/// The records of 1 KiB in a medium batch, and the batches of one round.
const MEDIUM_RECORDS: u64 = 16;
const MEDIUM_BATCHES: u64 = 16 << 10;

struct Logs {
    engine: Engine,
    many: Vec<Partition>,
    /// This has its own engine. On the same shard, it would compete with the flushes of the many
    /// partitions and look slower than it is.
    one: OpenLog,
}

impl Logs {
    fn open(directory: &Path, partitions: u64) -> Logs {
        let engine = tuned_engine(directory).open();
        let engine = engine.unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
        let many = create_partitions(&engine, partitions);
        let one = OpenLog::open(&directory.with_extension("one"), PartitionSettings::default());
        Logs { engine, many, one }
    }

    fn close(self) {
        self.one.close();
        block_on(self.engine.close()).expect("a clean close");
    }

    fn one(&self) -> &[Partition] {
        std::slice::from_ref(&self.one.partition)
    }

    /// Runs the workload and returns thousands of records per second.
    #[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
    fn append(&self, caller: Caller, partitions: &[Partition]) -> f64 {
        let count = scaled(APPENDS);
        count as f64 / 1e3 / self.elapsed(caller, partitions, count).as_secs_f64()
    }

    fn elapsed(&self, caller: Caller, partitions: &[Partition], count: u64) -> Duration {
        let engine = if partitions.len() == 1 { &self.one.engine } else { &self.engine };
        let partitions = partitions.to_vec();
        let load = move || {
            let work = AppendWork { count, window: CALLERS };
            append_across(partitions, batch_of(1, RECORD_BYTES), work)
        };
        match caller {
            Caller::OtherThread => block_on(load()),
            Caller::Shard => on_shard(engine, load),
        }
    }
}

/// Returns the counts of journal frames, of entries in them, and of flushes to packs.
fn journal_counts(engine: &Engine) -> [u64; 3] {
    let metrics = engine.metrics();
    let shard = &metrics.shards[0];
    [shard.journal_frames, shard.journal_groups, engine.metrics().shards[0].flushes]
}

fn compare(table: &mut RatioTable, partitions: u64) {
    let work = format!("durable, single records of 100 B, 64 callers, {partitions} partitions");
    let name_of = |suffix: &str| format!("{work}, {suffix}");
    let suffixes = [Caller::OtherThread.name(), Caller::Shard.name(), "device bytes"];
    if !suffixes.iter().any(|suffix| is_wanted(&name_of(suffix))) {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let logs = Logs::open(&scratch.join("log"), partitions);
    let placed = Placed::off_the_shards(&logs.engine);
    logs.elapsed(Caller::OtherThread, &logs.many, partitions);
    settle(scratch.path());
    for caller in Caller::BOTH {
        let comparison = Comparison {
            work: name_of(caller.name()),
            unit: "thousand records/s",
            beside: "one partition",
            relation: Relation::Ratio,
            goal: Some(Goal::RelationAtLeast(0.8)),
        };
        let before = journal_counts(&logs.engine);
        let many = || logs.append(caller, &logs.many);
        table.alternate(comparison, many, || logs.append(caller, logs.one()));
        let after = journal_counts(&logs.engine);
        let [frames, entries, flushes] = [0, 1, 2].map(|at| after[at] - before[at]);
        table.note(format!(
            "{partitions} partitions, {}: {frames} frames of {} entries on average; {flushes} \
             flushes",
            caller.name(),
            entries / frames.max(1),
        ));
    }
    count_device_bytes(table, &logs, name_of("device bytes"), scratch.path());
    drop(placed);
    logs.close();
}

/// Measures the bytes that the device reads and writes for each record.
#[expect(clippy::cast_precision_loss, reason = "the figure is only displayed")]
fn count_device_bytes(table: &mut RatioTable, logs: &Logs, work: String, directory: &Path) {
    let counter = DeviceCounter::of(directory);
    if counter.bytes().is_none() {
        return table.note("the kernel does not count this device's bytes".into());
    }
    let goal = Some(Goal::AtMost(800.0));
    let comparison =
        Comparison { work, unit: "B/record", beside: "", relation: Relation::Ratio, goal };
    table.alone(comparison, || {
        let before = counter.bytes();
        logs.append(Caller::OtherThread, &logs.many);
        counter.bytes_since(before).expect("a counter that grows") as f64 / scaled(APPENDS) as f64
    });
}

#[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
fn compare_medium(table: &mut RatioTable, partitions: u64) {
    let work = format!("durable, batches of 16 KiB, 64 callers, {partitions} partitions");
    if !is_wanted(&work) {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let engine = tuned_engine(scratch.join("log")).open().expect("a new directory");
    let many = create_partitions(&engine, partitions);
    let batch = batch_of(MEDIUM_RECORDS, 1024);
    let count = scaled(MEDIUM_BATCHES);
    let bytes = batch.bytes().next_multiple_of(4096);
    let rate =
        |elapsed: Duration| (count * MEDIUM_RECORDS * 1024) as f64 / 1e6 / elapsed.as_secs_f64();
    let mut file = RawFile::prewritten(&scratch.join("raw"), 256 << 20).expect("free space");
    let device = DeviceCounter::of(scratch.path());
    let mut device_bytes = 0;
    let append = || {
        let _placed = Placed::off_the_shards(&engine);
        let before = device.bytes();
        let work = AppendWork { count, window: CALLERS };
        let elapsed = block_on(append_across(many.clone(), batch.clone(), work));
        settle(scratch.path());
        device_bytes += device.bytes_since(before).unwrap_or(0);
        rate(elapsed)
    };
    let write = || {
        let _placed = Placed::beside_the_shard(&engine);
        let work = RawWork { operation: RawOperation::WriteDurable, bytes, depth: 64, count };
        let mut ring = RawRing::new(bytes, work.depth).expect("a ring");
        rate(ring.run(&mut file, work).expect("the raw ring writes").elapsed)
    };
    let relation = Relation::Ratio;
    let goal = Some(Goal::RelationAtLeast(0.7));
    table.alternate(
        Comparison { work, unit: "MB/s", beside: "raw ring", relation, goal },
        append,
        write,
    );
    let appended = engine.metrics().shards[0].append_bytes;
    let packs = engine.metrics().shards[0];
    table.note(format!(
        "16 KiB, {partitions} partitions: the device transferred {} % of the appended bytes; {} % \
         stayed in their frames; {} promotions",
        100 * device_bytes / appended,
        100 * packs.in_place_bytes / appended,
        packs.promotions,
    ));
    block_on(engine.close()).expect("a clean close");
}

fn track(criterion: &mut Criterion) {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let logs = Logs::open(&scratch.join("log"), scaled(PARTITIONS[0]));
    let placed = Placed::off_the_shards(&logs.engine);
    let mut group = criterion.benchmark_group("partitions");
    group.throughput(Throughput::Elements(1));
    for (name, partitions) in [("many", logs.many.as_slice()), ("one", logs.one())] {
        group.bench_function(name, |bencher| {
            bencher.iter_custom(|count| logs.elapsed(Caller::OtherThread, partitions, count));
        });
    }
    group.finish();
    drop(placed);
    logs.close();
}

fn main() {
    if is_measuring() {
        let mut table = RatioTable::new("partitions", env!("CARGO_TARGET_TMPDIR"));
        for partitions in PARTITIONS {
            compare(&mut table, scaled(partitions));
        }
        for partitions in MEDIUM_PARTITIONS {
            compare_medium(&mut table, scaled(partitions));
        }
        table.finish();
    }

    if is_tracking() {
        let mut criterion = Criterion::default()
            .sample_size(10)
            .warm_up_time(Duration::from_millis(500))
            .measurement_time(Duration::from_secs(2))
            .configure_from_args();
        track(&mut criterion);
        criterion.final_summary();
    }
}
