//! Question: does the log stay fast with many partitions?
//!
//! Workload: 64 callers append single 100 B records, each acknowledged after its sync. They go
//! round-robin to 10,000 partitions of one shard, compared with one partition of another engine.
//!
//! Goal: at least 0.7 of the single partition's throughput.

use std::path::Path;
use std::time::Duration;

use criterion::{Criterion, Throughput};
use futures_util::future::join_all;
use palisade_benches::executor::block_on;
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::{AppendWork, Caller, OpenLog, append_across, batch_of, on_shard};
use palisade_benches::placement::Placed;
use palisade_benches::ratio::{Comparison, RatioTable, is_measuring, is_tracking, scaled};
use palisade_benches::scratch::Scratch;
use palisade_engine::engine::{Engine, Partition};
use palisade_engine::id::PartitionName;
use palisade_engine::partition::{PartitionSettings, RetentionLimits};

const PARTITIONS: u64 = 10_000;
const CALLERS: usize = 64;
const RECORD_BYTES: usize = 100;
/// Enough appends that every round includes write-back from the journal to the segments.
const APPENDS: u64 = 300_000;
/// Enough memory for one group per partition.
const ARENA_BYTES: usize = 256 << 20;
/// How many partitions are created concurrently. This is well below the limits of a shard.
const CREATED_AT_ONCE: usize = 50;

fn small_settings() -> PartitionSettings {
    PartitionSettings {
        segment_bytes: 256 << 10,
        first_segment_bytes: 64 << 10,
        retention: RetentionLimits { bytes_max: Some(512 << 10), age_max: None },
    }
}

struct Logs {
    engine: Engine,
    many: Vec<Partition>,
    /// This has its own engine. On the same shard, it would compete with the write-back of the many
    /// partitions and look slower than it is.
    one: OpenLog,
}

impl Logs {
    fn open(directory: &Path) -> Logs {
        let builder = Engine::builder(directory).shards(1).arena_bytes(ARENA_BYTES);
        let engine = builder.settings(small_settings()).open();
        let engine = engine.unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
        let many = create(&engine, "many", scaled(PARTITIONS));
        let one = OpenLog::open(&directory.with_extension("one"), PartitionSettings::default());
        Logs { engine, many, one }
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

fn create(engine: &Engine, stream: &str, count: u64) -> Vec<Partition> {
    let names: Vec<PartitionName> =
        (0..count).map(|index| format!("{stream}/{index}").parse().expect("a name")).collect();
    let mut partitions = Vec::new();
    for some in names.chunks(CREATED_AT_ONCE) {
        let created = block_on(join_all(some.iter().map(|name| engine.open_partition(name))));
        partitions.extend(created.into_iter().map(|made| made.expect("a partition is created")));
    }
    partitions
}

/// Returns the counts of journal frames, of groups in them, and of write-backs to segments.
fn journal_counts(engine: &Engine) -> [u64; 3] {
    let metrics = engine.metrics();
    let shard = &metrics.shards[0];
    [shard.journal_frames, shard.journal_groups, shard.stored_groups]
}

fn compare(table: &mut RatioTable, logs: &Logs) {
    for caller in Caller::BOTH {
        let comparison = Comparison {
            work: format!(
                "durable, single records of 100 B, 64 callers, {} partitions, {}",
                logs.many.len(),
                caller.name()
            ),
            unit: "thousand records/s",
            beside: "one partition",
            relation: Relation::Ratio,
            goal: Some(Goal::RelationAtLeast(0.7)),
        };
        let before = journal_counts(&logs.engine);
        let many = || logs.append(caller, &logs.many);
        table.alternate(comparison, many, || logs.append(caller, logs.one()));
        let after = journal_counts(&logs.engine);
        let [frames, groups, stored] = [0, 1, 2].map(|at| after[at] - before[at]);
        table.note(format!(
            "{}: {frames} frames of {} groups on average; {stored} write-backs to segments",
            caller.name(),
            groups / frames.max(1),
        ));
    }
}

fn track(criterion: &mut Criterion, logs: &Logs) {
    let mut group = criterion.benchmark_group("partitions");
    group.throughput(Throughput::Elements(1));
    for (name, partitions) in [("many", logs.many.as_slice()), ("one", logs.one())] {
        group.bench_function(name, |bencher| {
            bencher.iter_custom(|count| logs.elapsed(Caller::OtherThread, partitions, count));
        });
    }
    group.finish();
}

fn main() {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let logs = Logs::open(&scratch.join("log"));
    let placed = Placed::off_the_shards(&logs.engine);

    if is_measuring() {
        let mut table = RatioTable::new("partitions", env!("CARGO_TARGET_TMPDIR"));
        compare(&mut table, &logs);
        table.finish();
    }

    if is_tracking() {
        let mut criterion = Criterion::default()
            .sample_size(10)
            .warm_up_time(Duration::from_millis(500))
            .measurement_time(Duration::from_secs(2))
            .configure_from_args();
        track(&mut criterion, &logs);
        criterion.final_summary();
    }
    drop(placed);
    logs.one.close();
    block_on(logs.engine.close()).expect("a clean close");
}
