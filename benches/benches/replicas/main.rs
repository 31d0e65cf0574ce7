//! Question: what does replication cost, and how long does a fail-over take?
//!
//! Workload: first, three engines on one device that replicate one partition. Then three voters and
//! three nodes as processes, whose owners are killed, paused and asked to hand over.
//!
//! Goals: stated with each row below.

mod processes;
mod trio;

use std::cell::RefCell;
use std::path::Path;
use std::time::Duration;

use palisade_benches::executor::block_on;
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::{
    AppendWork, Caller, ScanWork, append_many, append_many_as, batch_filling, batch_of, scan,
};
use palisade_benches::machine::BusyTime;
use palisade_benches::ratio::{Comparison, RatioTable, is_measuring, is_wanted, rounds, scaled};
use palisade_benches::raw_ring::{RawFile, RawOperation, RawRing, RawWork};
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::{Stopwatch, pause, quantile};
use palisade_engine::{AppendOptions, Durability, Partition, PartitionSettings};
use palisade_sidecar::Timings;
use palisade_sidecar::types::Policy;
use processes::{Failure, Processes};
use trio::Trio;

const LONE_APPENDS: usize = 400;
const GROUP_BYTES: usize = 64 << 10;
const GROUPS: u64 = 4_096;
/// The number of planned moves per sample.
const MOVES: usize = 5;
/// The number of partitions of the large stream.
const MANY: u64 = 10_000;
/// The most partitions that a stream may have.
const MOST: u64 = 100_000;

fn settings() -> PartitionSettings {
    PartitionSettings {
        segment_bytes: 256 << 20,
        first_segment_bytes: 256 << 20,
        ..PartitionSettings::default()
    }
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}

/// Returns the pause between two failures of the large stream. The small stream uses a tenth of it.
/// A restarted node allocates segments during the pause.
fn rest() -> Duration {
    let seconds = std::env::var("PALISADE_BENCH_REST");
    Duration::from_secs(seconds.map_or_else(|_| scaled(20), |it| it.parse().expect("seconds")))
}

/// Returns the latencies of `count` sequential appends.
fn lone_appends(partition: &Partition, durability: Durability, count: usize) -> Vec<Duration> {
    let batch = batch_of(1, 1024);
    let options = AppendOptions { durability, ..Default::default() };
    let append = |_| {
        let copy = batch.clone();
        let clock = Stopwatch::start();
        block_on(partition.append(copy, options))
            .expect("a single append is never refused as busy");
        clock.elapsed()
    };
    (0..count).map(append).collect()
}

/// Measures the latency that replication adds to a single append.
fn latency(table: &mut RatioTable, trio: &Trio) {
    let log = trio.owner();
    let p50 = |durability| {
        let mut all = lone_appends(&log.partition, durability, LONE_APPENDS);
        quantile(&mut all, 0.5).as_secs_f64() * 1e6
    };
    let comparison = Comparison {
        work: "lone append of 1 KiB, acknowledged by 2 of 3 replicas: p50".into(),
        unit: "us",
        beside: "local sync",
        relation: Relation::Difference,
        goal: Some(Goal::RelationAtMost(100.0)),
    };
    table.alternate(comparison, || p50(Durability::Committed), || p50(Durability::Local));
}

/// Measures the throughput with three replicas on one device.
fn throughput(table: &mut RatioTable, trio: &Trio, scratch: &Path) {
    let comparison = Comparison {
        work: "durable, 64 KiB groups, three replicas on one device".into(),
        unit: "MB/s",
        beside: "a third of the raw ring's",
        relation: Relation::Ratio,
        goal: Some(Goal::RelationAtLeast(0.9)),
    };
    let count = scaled(GROUPS);
    let log = trio.owner();
    let batch = batch_filling(GROUP_BYTES);
    let mut file = RawFile::prewritten(&scratch.join("ring"), 256 << 20).expect("a file");
    let mut ring = RawRing::new(GROUP_BYTES, 16).expect("a ring");
    let operation = RawOperation::WriteDurable;
    let raw = RawWork { operation, bytes: GROUP_BYTES, depth: 16, count };
    let append = || {
        let batch = batch.clone();
        let work = AppendWork { count, window: 64 };
        let clock = Stopwatch::start();
        log.run(Caller::OtherThread, move |own| append_many(own, batch, work));
        // Two replicas are enough to acknowledge, but the third uses the device too, so wait for
        // it.
        while !trio.have_all(log.partition.watermarks().committed.0) {
            pause(Duration::from_millis(1));
        }
        let took = clock.elapsed();
        log.reset();
        #[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
        let megabytes = count as f64 * GROUP_BYTES as f64 / 1e6;
        megabytes / took.as_secs_f64()
    };
    table.alternate(comparison, append, || {
        ring.run(&mut file, raw).expect("the ring writes").mb_per_s() / 3.0
    });
}

/// Appends while the last replica is down, and returns the range that it lacks.
fn leave_behind(trio: &mut Trio) -> ScanWork {
    let log = trio.owner();
    let from = log.partition.watermarks().committed;
    trio.stop_last();
    let batch = batch_filling(GROUP_BYTES);
    let work = AppendWork { count: scaled(GROUPS), window: 64 };
    let options = AppendOptions::default();
    block_on(append_many_as(log.partition.clone(), batch, work, options));
    log.settle();
    ScanWork { from, end: log.partition.watermarks().committed, bytes_max: 1 << 20 }
}

/// Measures the upper bound for catch-up: a replica cannot catch up faster than its device makes
/// writes durable.
fn show_limit_of_catching_up(table: &mut RatioTable, scratch: &Path) {
    const BLOCK_BYTES: usize = 512 << 10;
    let comparison = Comparison {
        work: "limit for a replica that catches up: a ring that only writes, durably".into(),
        unit: "MB/s",
        beside: "the ring reading it",
        relation: Relation::Ratio,
        goal: None,
    };
    let file = RawFile::prewritten(&scratch.join("limit"), 256 << 20).expect("a file");
    let raw = RefCell::new((RawRing::new(BLOCK_BYTES, 16).expect("a ring"), file));
    let rate = |operation, depth| {
        let (ring, file) = &mut *raw.borrow_mut();
        let work = RawWork { operation, bytes: BLOCK_BYTES, depth, count: scaled(512) };
        ring.run(file, work).expect("the ring works").mb_per_s()
    };
    table.alternate(
        comparison,
        || rate(RawOperation::WriteDurable, 16),
        || rate(RawOperation::Read, 4),
    );
}

/// Measures how fast a restarted replica catches up, and how that affects appends.
fn catch_up(table: &mut RatioTable, trio: &mut Trio) {
    let work = "a replica that was down catches up";
    if !is_wanted(work) {
        return;
    }
    let mut rates = vec![];
    let mut reads = vec![];
    let mut hot = vec![];
    let mut alone = vec![];
    let before = BusyTime::now();
    for round in 0..2 * rounds() {
        let behind = leave_behind(trio);
        let partition = trio.owner().partition;
        let clock = Stopwatch::start();
        let bytes = block_on(scan(partition.clone(), behind));
        let read = clock.elapsed();
        trio.start_last();
        let clock = Stopwatch::start();
        #[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
        let rate = |took: Duration| bytes as f64 / 1e6 / took.as_secs_f64();
        if round % 2 == 0 {
            while !trio.have_all(behind.end.0) {
                pause(Duration::from_millis(1));
            }
            rates.push(rate(clock.elapsed()));
            reads.push(rate(read));
        } else {
            let mut latencies = Vec::new();
            while !trio.have_all(behind.end.0) {
                latencies.extend(lone_appends(&partition, Durability::Committed, 20));
            }
            let count = latencies.len().max(LONE_APPENDS);
            hot.push(latencies);
            alone.push(lone_appends(&partition, Durability::Committed, count));
        }
        trio.owner().reset();
    }
    let comparison = |work: String, unit, beside, goal| Comparison {
        work,
        unit,
        beside,
        relation: Relation::Ratio,
        goal: Some(goal),
    };
    let fast = comparison(work.into(), "MB/s", "cold reads", Goal::RelationAtLeast(0.8));
    table.gathered_beside(fast, rates, reads, before);
    for (name, share) in [("p50", 0.5), ("p99", 0.99)] {
        let of_rounds = |rounds: &mut [Vec<Duration>]| {
            rounds.iter_mut().map(|latencies| millis(quantile(latencies, share))).collect()
        };
        let beside = format!("{work}: {name} of lone appends meanwhile");
        let calm = comparison(beside, "ms", "without it", Goal::RelationAtMost(2.0));
        table.gathered_beside(calm, of_rounds(&mut hot), of_rounds(&mut alone), before);
    }
}

/// Measures fail-overs and planned moves in a cluster of processes.
fn fail_over(table: &mut RatioTable, scratch: &Path, partitions: u64) {
    let work = |what: &str| format!("{what}, {partitions} partitions on three nodes");
    let killed = work("owner killed, served again: p99");
    let stopped = work("owner silent, served again: p99");
    let moved = work("planned move, longest gap");
    let closed = work("fail-closed, silent owner replaced: p99");
    let of_one = format!("owner of all {partitions} partitions killed, served again: p99");
    // The large stream shows the cost of many partitions. The small one shows the wait for a lease.
    let is_large = partitions == scaled(MANY);
    let is_of_one_wanted = is_large && is_wanted(&of_one);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime");
    let count = u32::try_from(partitions).expect("a count of this bench");
    let goal = |work: &str, bound| Comparison {
        work: work.to_owned(),
        unit: "ms",
        beside: "",
        relation: Relation::Ratio,
        goal: Some(Goal::AtMost(bound)),
    };
    let fail = |table: &mut RatioTable, cluster: &mut Processes, work: &str, failure, bound| {
        if !is_wanted(work) {
            return;
        }
        let before = BusyTime::now();
        let mut samples = Vec::new();
        for _ in 0..rounds() {
            if work == of_one {
                runtime.block_on(cluster.gather_on_first(count as usize));
                pause(rest());
            }
            let (mut gaps, owned) = runtime.block_on(cluster.fail_owner(failure));
            samples.push(millis(quantile(&mut gaps, 0.99)));
            runtime.block_on(cluster.until_settled(count as usize));
            println!("{work}: {:?} ms for {owned} partitions", samples.last());
            if work != of_one {
                pause(if is_large { rest() } else { rest() / 10 });
            }
        }
        table.gathered(goal(work, bound), samples, before);
    };
    if !is_large && is_wanted(&closed) {
        let directory = scratch.join("closed");
        let mut cluster = runtime.block_on(Processes::start(&directory, count, Policy::FailClosed));
        let bound = millis(Timings::default().lease) + 2_000.0;
        fail(table, &mut cluster, &closed, Failure::Stopped, bound);
    }
    if !is_of_one_wanted && ![&killed, &stopped, &moved].into_iter().any(|work| is_wanted(work)) {
        return;
    }
    let mut cluster = runtime.block_on(Processes::start(scratch, count, Policy::ServeSettled));
    fail(table, &mut cluster, &killed, Failure::Killed, 1_000.0);
    fail(table, &mut cluster, &stopped, Failure::Stopped, 3_000.0);
    table.alone(goal(&moved, 50.0), || {
        let moves = (0..MOVES).map(|_| {
            let slowest = runtime.block_on(cluster.move_first());
            runtime.block_on(cluster.until_settled(count as usize));
            slowest
        });
        millis(moves.max().unwrap_or_default())
    });
    if is_of_one_wanted {
        fail(table, &mut cluster, &of_one, Failure::Killed, 700.0);
    }
}

/// Measures the creation of the largest stream, and a fail-over, in a new cluster each round.
fn largest_stream(table: &mut RatioTable, directory: &Path) {
    let count = u32::try_from(scaled(MOST)).expect("a count of this bench");
    let work = format!("largest stream, {count} partitions on three nodes");
    if !is_wanted(&work) {
        return;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime");
    let before = BusyTime::now();
    let mut created = Vec::new();
    let mut killed = Vec::new();
    for _ in 0..rounds() {
        let mut cluster = runtime.block_on(Processes::start_empty(directory));
        let clock = Stopwatch::start();
        runtime.block_on(cluster.create_stream(count, Policy::ServeSettled));
        created.push(clock.elapsed().as_secs_f64());
        pause(rest() / 4);
        let (mut gaps, _) = runtime.block_on(cluster.fail_owner(Failure::Killed));
        killed.push(quantile(&mut gaps, 0.99).as_secs_f64());
        println!("{work}: {:?} s, then {:?} s", created.last(), killed.last());
        drop(cluster);
        std::fs::remove_dir_all(directory).expect("the cluster's directory goes away");
    }
    let row = |what: &str, bound| Comparison {
        work: format!("{work}: {what}"),
        unit: "s",
        beside: "",
        relation: Relation::Ratio,
        goal: Some(Goal::AtMost(bound)),
    };
    table.gathered(row("created and served", 30.0), created, before);
    table.gathered(row("owner killed, served again: p99", 3.0), killed, before);
}

fn main() {
    if !is_measuring() {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let mut table = RatioTable::new("replicas", env!("CARGO_TARGET_TMPDIR"));
    if ["lone append", "durable", "a replica that"].into_iter().any(is_wanted_part) {
        let mut trio = Trio::open(&scratch.join("trio"), settings());
        latency(&mut table, &trio);
        throughput(&mut table, &trio, scratch.path());
        catch_up(&mut table, &mut trio);
        show_limit_of_catching_up(&mut table, scratch.path());
        trio.close();
    }
    fail_over(&mut table, &scratch.join("few"), 60);
    fail_over(&mut table, &scratch.join("many"), scaled(MANY));
    largest_stream(&mut table, &scratch.join("most"));
    table.finish();
}

/// Returns whether any selected row may have a name that starts with `begins`.
fn is_wanted_part(begins: &str) -> bool {
    let parts = std::env::var("PALISADE_BENCH_ONLY");
    parts.map_or(true, |parts| {
        parts.split('|').any(|part| part.contains(begins) || begins.contains(part))
    })
}
