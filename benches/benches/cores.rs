//! Question: how much CPU time do appends take, do shards scale, and what do shared cores cost?
//!
//! Workload: durable appends from writers on the shards, so that no client thread takes a core.
//! Small appends go to 10,000 partitions, with so many in flight that the CPU is the limit. Batches
//! of 16 KiB go to 1,000 partitions. Criterion reports CPU time, not elapsed time. The last row has
//! 64 writers on another thread, beside one spinning thread for each core.
//!
//! Goals: two shards reach 1.8 times the rate of one, and busy cores leave 0.5 of the idle rate.

#![expect(clippy::cast_precision_loss, reason = "the figures are only displayed")]

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use criterion::{Criterion, SamplingMode, Throughput};
use palisade_benches::executor::block_on;
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::{
    AppendWork, Caller, OpenLog, append_across, append_many, batch_of, create_partitions, settle,
    tuned_engine,
};
use palisade_benches::machine::BusyTime;
use palisade_benches::ratio::{
    Comparison, RatioTable, is_measuring, is_tracking, is_wanted, rounds, scaled,
};
use palisade_benches::raw_ring::process_cpu_time;
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::Stopwatch;
use palisade_engine::{Engine, Partition, PartitionSettings, ShardIndex};

/// A workload, and how its CPU time is reported.
struct Load {
    name: &'static str,
    partitions: u64,
    records: u64,
    record_bytes: usize,
    writers_per_shard: usize,
    appends_per_round: u64,
    unit: &'static str,
    /// The number of appends whose CPU time the unit names.
    appends_per_unit: f64,
    scaling_goal: Option<Goal>,
}

const LOADS: [Load; 2] = [
    Load {
        name: "appends of 100 B",
        partitions: 10_000,
        records: 1,
        record_bytes: 100,
        writers_per_shard: 1_024,
        appends_per_round: 1_000_000,
        unit: "CPU s per million",
        appends_per_unit: 1e6,
        scaling_goal: Some(Goal::RelationAtLeast(1.8)),
    },
    Load {
        name: "batches of 16 KiB",
        partitions: 1_000,
        records: 16,
        record_bytes: 1_024,
        writers_per_shard: 128,
        appends_per_round: 20_000,
        unit: "CPU s per GB",
        appends_per_unit: 1e9 / 16_384.0,
        scaling_goal: None,
    },
];

#[derive(Clone, Copy)]
struct Spent {
    elapsed: Duration,
    cpu: Duration,
}

/// An engine with the partitions of one load.
struct Shards<'a> {
    load: &'a Load,
    engine: Engine,
    partitions: Vec<Partition>,
    directory: PathBuf,
}

impl<'a> Shards<'a> {
    fn open(scratch: &Scratch, load: &'a Load, shards: usize) -> Shards<'a> {
        let directory = scratch.join(&format!("{shards}-shards"));
        let engine = tuned_engine(&directory).shards(shards).open().expect("a new engine");
        let partitions = create_partitions(&engine, scaled(load.partitions));
        let opened = Shards { load, engine, partitions, directory };
        opened.append(scaled(load.appends_per_round));
        opened
    }

    /// Makes `count` appends, divided evenly among the shards. The CPU time includes the background
    /// work that they leave behind.
    fn append(&self, count: u64) -> Spent {
        let load = self.load;
        let shards = self.engine.shards();
        let (finished, finishes) = mpsc::channel();
        let cpu_before = process_cpu_time();
        let clock = Stopwatch::start();
        for index in 0..shards {
            let shard = ShardIndex(index);
            let own = self.partitions.iter().filter(|it| it.shard() == shard).cloned().collect();
            let batch = batch_of(load.records, load.record_bytes);
            let count = (count + index as u64) / shards as u64;
            let work = AppendWork { count, window: load.writers_per_shard };
            let finished = finished.clone();
            let writers = move || async move {
                append_across(own, batch, work).await;
                finished.send(()).expect("the receiver waits");
            };
            self.engine.spawn_on(shard, writers).expect("a shard that takes tasks");
        }
        drop(finished);
        assert_eq!(finishes.iter().count(), shards, "the writers of a shard have panicked");
        let elapsed = clock.elapsed();
        settle(&self.directory);
        Spent { elapsed, cpu: process_cpu_time() - cpu_before }
    }

    fn close(self) {
        block_on(self.engine.close()).expect("a clean close");
    }
}

fn compare_shards(table: &mut RatioTable, load: &Load) {
    if !is_wanted(load.name) {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let sides = [1, 2].map(|shards| Shards::open(&scratch, load, shards));
    let count = scaled(load.appends_per_round);
    let before = BusyTime::now();
    let spent: Vec<[Spent; 2]> =
        (0..rounds()).map(|_| sides.each_ref().map(|side| side.append(count))).collect();
    let cpu = |side: usize| -> Vec<f64> {
        let units = count as f64 / load.appends_per_unit;
        spent.iter().map(|round| round[side].cpu.as_secs_f64() / units).collect()
    };
    let rate = |side: usize| -> Vec<f64> {
        spent.iter().map(|round| count as f64 / 1e3 / round[side].elapsed.as_secs_f64()).collect()
    };
    let two_shards = |what: &str, unit, goal| Comparison {
        work: format!("{}, two shards: {what}", load.name),
        unit,
        beside: "one shard",
        relation: Relation::Ratio,
        goal,
    };
    table.gathered_beside(two_shards("CPU time", load.unit, None), cpu(1), cpu(0), before);
    let scaling = two_shards("rate", "thousand appends/s", load.scaling_goal);
    table.gathered_beside(scaling, rate(1), rate(0), before);
    sides.into_iter().for_each(Shards::close);
}

/// Runs `work` beside one spinning thread for each core.
fn on_busy_cores<T>(work: impl FnOnce() -> T) -> T {
    /// Ends the spinning even if `work` panics.
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = Stop(&is_done);
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            // Without a pause instruction, which would let the host take the core away.
            scope.spawn(|| while !std::hint::black_box(&is_done).load(Ordering::Relaxed) {});
        }
        work()
    })
}

fn compare_busy_cores(table: &mut RatioTable) {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let log = OpenLog::open(&scratch.join("log"), PartitionSettings::default());
    let work = AppendWork { count: scaled(300_000), window: 64 };
    let rate = || {
        let append = move |partition| append_many(partition, batch_of(1, 100), work);
        work.count as f64 / 1e3 / log.run(Caller::OtherThread, append).as_secs_f64()
    };
    let comparison = Comparison {
        work: "64 writers of 100 B on busy cores".into(),
        unit: "thousand appends/s",
        beside: "idle cores",
        relation: Relation::Ratio,
        goal: Some(Goal::RelationAtLeast(0.5)),
    };
    table.alternate(comparison, || on_busy_cores(rate), rate);
    log.close();
}

fn track(criterion: &mut Criterion, load: &Load, shards: usize) {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let count = scaled(load.appends_per_round) / 4;
    let mut group = criterion.benchmark_group(format!("cores/CPU time of {}", load.name));
    group.sampling_mode(SamplingMode::Flat).throughput(Throughput::ElementsAndBytes {
        elements: count,
        bytes: count * load.records * load.record_bytes as u64,
    });
    let mut opened = None;
    group.bench_function(format!("shards: {shards}"), |bencher| {
        let side = opened.get_or_insert_with(|| Shards::open(&scratch, load, shards));
        bencher.iter_custom(|iterations| side.append(iterations * count).cpu);
    });
    group.finish();
    opened.into_iter().for_each(Shards::close);
}

fn main() {
    if is_measuring() {
        let mut table = RatioTable::new("cores", env!("CARGO_TARGET_TMPDIR"));
        LOADS.iter().for_each(|load| compare_shards(&mut table, load));
        compare_busy_cores(&mut table);
        table.finish();
    }
    if !is_tracking() {
        return;
    }
    let mut criterion = Criterion::default()
        .sample_size(10)
        .warm_up_time(Duration::from_millis(100))
        .measurement_time(Duration::from_secs(1))
        .configure_from_args();
    for load in &LOADS {
        track(&mut criterion, load, 1);
        track(&mut criterion, load, 2);
    }
    criterion.final_summary();
}
