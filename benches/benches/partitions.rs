//! Question: does the log stay fast with many partitions?
//!
//! Workload: 64 callers append single 100 B records, each acknowledged after its sync. They go
//! round-robin to 10,000 partitions of one shard, compared with one partition of another engine.
//!
//! The comparison also runs with write-back off, which leaves only the cost of the in-memory path.
//! Another row measures the CPU time of a shard whose 100,000 partitions are idle.
//!
//! Goals: at least 0.8 of the single partition's throughput, and at most 1 % of a core when idle.

use std::path::Path;
use std::time::Duration;

use criterion::{Criterion, Throughput};
use futures_util::future::join_all;
use palisade_benches::executor::block_on;
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::{
    AppendWork, Caller, OpenLog, append_across, batch_of, on_shard, settle,
};
use palisade_benches::placement::Placed;
use palisade_benches::ratio::{
    Comparison, RatioTable, is_measuring, is_tracking, is_wanted, scaled,
};
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::pause;
use palisade_engine::engine::{Engine, Partition};
use palisade_engine::id::PartitionName;
use palisade_engine::partition::{PartitionSettings, RetentionLimits, ShardLimits};
use rustix::time::{ClockId, clock_gettime};

const PARTITIONS: u64 = 10_000;
const CALLERS: usize = 64;
const RECORD_BYTES: usize = 100;
const IDLE_PARTITIONS: u64 = 100_000;
/// How long one round watches the idle shard.
const IDLE_ROUND: Duration = Duration::from_secs(2);
/// How many partitions are created concurrently. This is well below the limits of a shard.
const CREATED_AT_ONCE: usize = 50;

/// A configuration of the engine with many partitions.
#[derive(Clone, Copy)]
struct Setup {
    /// What the row's name adds to the workload.
    suffix: &'static str,
    arena_bytes: usize,
    journal_bytes: u64,
    first_segment_bytes: u64,
    /// The appends of one round.
    appends: u64,
}

/// Every round includes write-back from the journal to the segments. The arena has enough memory
/// for one group per partition.
const WRITING_BACK: Setup = Setup {
    suffix: "",
    arena_bytes: 256 << 20,
    journal_bytes: 64 << 20,
    first_segment_bytes: 64 << 10,
    appends: 300_000,
};

/// The journal holds all rounds, and no segment fills far enough to need a successor.
const WRITE_BACK_OFF: Setup = Setup {
    suffix: ", write-back off",
    arena_bytes: 2 << 30,
    journal_bytes: 1 << 30,
    first_segment_bytes: 128 << 10,
    appends: 80_000,
};

struct Logs {
    setup: Setup,
    engine: Engine,
    many: Vec<Partition>,
    /// This has its own engine. On the same shard, it would compete with the write-back of the many
    /// partitions and look slower than it is.
    one: OpenLog,
}

impl Logs {
    fn open(directory: &Path, setup: Setup) -> Logs {
        let settings = PartitionSettings {
            segment_bytes: 256 << 10,
            first_segment_bytes: setup.first_segment_bytes,
            retention: RetentionLimits { bytes_max: Some(512 << 10), age_max: None },
        };
        let limits = ShardLimits { journal_bytes: setup.journal_bytes, ..ShardLimits::default() };
        let builder = Engine::builder(directory).shards(1).arena_bytes(setup.arena_bytes);
        let engine = builder.limits(limits).settings(settings).open();
        let engine = engine.unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
        let many = create(&engine, scaled(PARTITIONS));
        let one = OpenLog::open(&directory.with_extension("one"), PartitionSettings::default());
        Logs { setup, engine, many, one }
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
        let count = scaled(self.setup.appends);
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

fn create(engine: &Engine, count: u64) -> Vec<Partition> {
    let names: Vec<PartitionName> =
        (0..count).map(|index| format!("many/{index}").parse().expect("a name")).collect();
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

fn name_of(setup: Setup, caller: Caller) -> String {
    let (partitions, suffix, caller) = (scaled(PARTITIONS), setup.suffix, caller.name());
    format!(
        "durable, single records of 100 B, 64 callers, {partitions} partitions{suffix}, {caller}"
    )
}

fn compare(table: &mut RatioTable, setup: Setup) {
    if !Caller::BOTH.iter().any(|caller| is_wanted(&name_of(setup, *caller))) {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let logs = Logs::open(&scratch.join("log"), setup);
    let placed = Placed::off_the_shards(&logs.engine);
    // The first append of a partition creates its segment, and the second partition the journal.
    logs.elapsed(Caller::OtherThread, &logs.many, logs.many.len() as u64);
    settle(scratch.path());
    for caller in Caller::BOTH {
        let comparison = Comparison {
            work: name_of(setup, caller),
            unit: "thousand records/s",
            beside: "one partition",
            relation: Relation::Ratio,
            goal: Some(Goal::RelationAtLeast(0.8)),
        };
        let before = journal_counts(&logs.engine);
        let many = || logs.append(caller, &logs.many);
        table.alternate(comparison, many, || logs.append(caller, logs.one()));
        let after = journal_counts(&logs.engine);
        let [frames, groups, stored] = [0, 1, 2].map(|at| after[at] - before[at]);
        table.note(format!(
            "{}{}: {frames} frames of {} entries on average; {stored} write-backs to segments",
            caller.name(),
            setup.suffix,
            groups / frames.max(1),
        ));
    }
    drop(placed);
    logs.close();
}

/// Measures the CPU time of this process while its only shard has nothing to do.
fn idle(table: &mut RatioTable) {
    let comparison = Comparison {
        work: format!("idle shard with {} partitions", scaled(IDLE_PARTITIONS)),
        unit: "% of a core",
        beside: "",
        relation: Relation::Ratio,
        goal: Some(Goal::AtMost(1.0)),
    };
    if !is_wanted(&comparison.work) {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let engine = Engine::builder(scratch.join("log")).shards(1).open().expect("a new directory");
    let partitions = create(&engine, scaled(IDLE_PARTITIONS));
    let cpu_time = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).expect("a time");
    table.alone(comparison, || {
        let before = cpu_time();
        pause(IDLE_ROUND);
        100.0 * (cpu_time() - before).div_duration_f64(IDLE_ROUND)
    });
    drop(partitions);
    block_on(engine.close()).expect("a clean close");
}

fn track(criterion: &mut Criterion) {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let logs = Logs::open(&scratch.join("log"), WRITING_BACK);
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
        compare(&mut table, WRITING_BACK);
        compare(&mut table, WRITE_BACK_OFF);
        idle(&mut table);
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
