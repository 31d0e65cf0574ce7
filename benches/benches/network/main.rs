//! Question: how much of the engine's speed reaches a client over TCP, and an ordered appender?
//!
//! Workload: one node with one replica on loopback, durable appends, and a client on the other
//! core. The baseline of an append is the same work on the same node's engine, from the client's
//! thread.
//!
//! Goals: stated with each row below.

#![expect(clippy::cast_precision_loss, reason = "rates are only displayed")]

mod bare;
#[path = "../shared/cluster.rs"]
mod cluster;
mod node;
mod tls;

use std::collections::VecDeque;
use std::process::{Command, Stdio};
use std::time::Duration;

use criterion::{Criterion, Throughput};
use node::Node;
use palisade_benches::executor::block_on;
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::{
    AppendWork, append_alone, append_many, batch_filling, batch_of, on_shard,
};
use palisade_benches::placement::Placed;
use palisade_benches::ratio::{Comparison, RatioTable, is_measuring, is_tracking, scaled};
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::{Stopwatch, quantile};
use palisade_engine::{AppendOptions, Partition, RecordBatch};

fn ratio(work: &str, unit: &'static str, beside: &'static str, least: f64) -> Comparison {
    let goal = Some(Goal::RelationAtLeast(least));
    Comparison { work: work.to_owned(), unit, beside, relation: Relation::Ratio, goal }
}

/// Deletes what a round has appended, so that later rounds recycle its segments.
fn trim(partitions: &[Partition]) {
    for partition in partitions {
        block_on(partition.trim(partition.watermarks().committed)).expect("no fault occurs");
    }
}

fn append_in_process(partitions: &[Partition], batch: &RecordBatch, work: AppendWork) -> Duration {
    let mut in_flight = VecDeque::with_capacity(work.window);
    let clock = Stopwatch::start();
    let mut turns = partitions.iter().cycle().zip(0..work.count);
    block_on(async {
        loop {
            let next = turns.by_ref().take(work.window - in_flight.len());
            in_flight
                .extend(next.map(|(it, _)| it.append(batch.clone(), AppendOptions::default())));
            let Some(oldest) = in_flight.pop_front() else { return clock.elapsed() };
            oldest.await.expect("the window is below the limits");
        }
    })
}

fn compare_appends(table: &mut RatioTable, node: &Node) {
    let small = ("small", 1, batch_of(1, 100), AppendWork { count: scaled(100_000), window: 64 });
    let large =
        ("large", 4, batch_filling(256 << 10), AppendWork { count: scaled(2_048), window: 16 });
    let rows = [
        (small, ratio("100 B over TCP, 64 in flight", "batches/s", "in process", 0.5)),
        (large, ratio("256 KiB over TCP, 4 partitions", "batches/s", "in process", 0.7)),
    ];
    for ((stream, count, batch, work), comparison) in rows {
        let partitions = node.create(stream, count);
        let rate = |elapsed: Duration| {
            trim(&partitions);
            work.count as f64 / elapsed.as_secs_f64()
        };
        let over_tcp = || rate(node.append((stream, count), &batch, work));
        table
            .alternate(comparison, over_tcp, || rate(append_in_process(&partitions, &batch, work)));
    }
}

fn compare_latency(table: &mut RatioTable, node: &Node) {
    let partition = node.create("alone", 1).remove(0);
    let batch = batch_of(1, 1024);
    let count = scaled(2_000);
    let microseconds = |time: Duration| time.as_secs_f64() * 1e6;
    let over_tcp = || {
        let one = |_| node.append(("alone", 1), &batch, AppendWork { count: 1, window: 1 });
        microseconds(quantile(&mut (0..count).map(one).collect::<Vec<_>>(), 0.5))
    };
    let parts = || {
        let partition = partition.clone();
        let batch = batch.clone();
        let mut appends = on_shard(&node.engine, move || append_alone(partition, batch, count));
        microseconds(quantile(&mut appends, 0.5) + bare::round_trip(&node.engine, 1024, count))
    };
    let comparison = Comparison {
        work: "one 1 KiB record over TCP, p50".to_owned(),
        unit: "us",
        beside: "on the shard plus a TCP round trip",
        relation: Relation::Difference,
        goal: Some(Goal::RelationAtMost(30.0)),
    };
    table.alternate(comparison, over_tcp, parts);
}

/// Reads 8 MiB that are in the tail cache, because the device is slower than loopback. The batches
/// are too large for packs, which have no tail cache.
fn compare_reads(table: &mut RatioTable, node: &Node) {
    let partition = node.create("cached", 1).remove(0);
    let batch = batch_of(120, 1024);
    // The shard keeps its tail cache only while it has a tail reader.
    node.read("cached", 0, 1, 1);
    node.append(("cached", 1), &batch, AppendWork { count: 64, window: 16 });
    let data = batch.payload().repeat(64);
    let passes = scaled(64);
    let rate = |bytes: u64, elapsed: Duration| bytes as f64 / 1e6 / elapsed.as_secs_f64();
    let over_tcp = || {
        let (elapsed, bytes) = node.read("cached", 1, 4, passes);
        rate(bytes, elapsed)
    };
    let bare =
        || rate(4 * passes * data.len() as u64, bare::stream(&node.engine, &data, 4 * passes));
    table.alternate(
        ratio("reading the tail cache over TCP", "MB/s", "bare TCP", 0.8),
        over_tcp,
        bare,
    );
    trim(&[partition]);
}

fn compare_produce(table: &mut RatioTable, node: &Node, scratch: &Scratch) {
    let partitions = node.create("lines", 1);
    let input = scratch.join("lines.txt");
    let lines = [[b'x'; 99].as_slice(), b"\n"]
        .concat()
        .repeat(usize::try_from(scaled(2_000_000)).expect("small"));
    std::fs::write(&input, &lines).expect("free space");
    let own = std::env::current_exe().expect("the benchmark has a path");
    let command = own.ancestors().nth(2).expect("it is in `deps`").join("palisade");
    let produce = |flags: &[String]| {
        let mut produce = Command::new(&command);
        produce
            .args(["produce", "lines", "--nodes", &node.address])
            .args(flags)
            .stderr(Stdio::null());
        let clock = Stopwatch::start();
        let status = produce.stdin(std::fs::File::open(&input).expect("it was written")).status();
        let elapsed = clock.elapsed();
        assert!(status.expect("`cargo build --release` builds the command").success());
        trim(&partitions);
        lines.len() as f64 / 1e6 / elapsed.as_secs_f64()
    };
    let mut ids = 1..;
    let named = || produce(&[format!("--producer={}", ids.next().expect("the range has no end"))]);
    table.alternate(
        ratio("`palisade produce < file`", "MB/s", "with --producer", 0.9),
        || produce(&[]),
        named,
    );
}

fn compare_appender(table: &mut RatioTable, node: &Node) {
    let partitions = node.create("ordered", 1);
    let sizes = [
        ("100 B", batch_of(1, 100), 400_000, [64, 512, 2048]),
        ("64 KiB", batch_filling(64 << 10), 4_096, [16, 32, 96]),
    ];
    for (size, batch, count, depths) in sizes {
        let partition = &partitions[0];
        let count = scaled(count);
        let rate = |elapsed: Duration| {
            trim(&partitions);
            count as f64 / elapsed.as_secs_f64()
        };
        let raw = |window| {
            rate(block_on(append_many(
                partition.clone(),
                batch.clone(),
                AppendWork { count, window },
            )))
        };
        let ordered = || {
            let mut appender = partition.appender();
            let clock = Stopwatch::start();
            let sending = async {
                for _ in 0..count {
                    appender.send(batch.clone(), AppendOptions::default()).await?;
                }
                appender.flush().await
            };
            block_on(sending).expect("no fault occurs");
            rate(clock.elapsed())
        };
        let comparison = ratio(
            &format!("ordered appender, {size}"),
            "batches/s",
            "`append` at its best depth",
            0.95,
        );
        if palisade_benches::ratio::is_wanted(&comparison.work) {
            // The depth is chosen first, so that the baseline is not the luckiest of three runs.
            let rates = depths.map(|depth| (depth, raw(depth).min(raw(depth))));
            let (best, _) =
                rates.into_iter().max_by(|a, b| a.1.total_cmp(&b.1)).expect("three depths");
            table.alternate(comparison, ordered, || raw(best));
        }
    }
}

/// Returns the CPU time of each shard's thread, in nanoseconds. Source: proc_pid_schedstat(5).
fn shard_times() -> Vec<u64> {
    let tasks = std::fs::read_dir("/proc/self/task").expect("procfs is mounted").flatten();
    let time = |task: std::fs::DirEntry| {
        let read = |name| std::fs::read_to_string(task.path().join(name)).ok();
        read("comm")
            .filter(|name| name.trim().trim_start_matches("palisade-").parse::<u32>().is_ok())?;
        read("schedstat")?.split(' ').next()?.parse().ok()
    };
    tasks.filter_map(time).collect()
}

fn measure_shards(table: &mut RatioTable, node: &Node) {
    let partitions = node.create("spread", 8);
    let batch = batch_of(1, 100);
    let work = AppendWork { count: scaled(100_000), window: 128 };
    let share = |work: &str, most| Comparison {
        work: format!("two shards: {work}"),
        unit: "%",
        beside: "",
        relation: Relation::Ratio,
        goal: Some(Goal::AtMost(most)),
    };
    table.alone(share("requests that cross threads", 0.0), || {
        let before = node.agent().forwarded_requests();
        node.append(("spread", 8), &batch, work);
        100.0 * (node.agent().forwarded_requests() - before) as f64 / work.count as f64
    });
    table.alone(share("the busier one's share of the CPU time", 60.0), || {
        let before = shard_times();
        // With two cores, the client must share one with a shard, and the other shard then polls
        // while it waits for the client. The client therefore spends equal work on each core.
        for shard in 0..2 {
            let _placed = Placed::beside_shard(&node.engine, shard);
            node.append(("spread", 8), &batch, work);
        }
        let used: Vec<_> =
            shard_times().iter().zip(before).map(|(now, before)| now - before).collect();
        let [one, other] = used[..] else { panic!("not two shards: {used:?}") };
        100.0 * one.max(other) as f64 / (one + other) as f64
    });
    trim(&partitions);
}

fn track(criterion: &mut Criterion, node: &Node) {
    let partitions = node.create("tracked", 1);
    let mut group = criterion.benchmark_group("network");
    let loads = [
        ("produce 100 B", batch_of(1, 100), 64),
        ("produce 256 KiB", batch_filling(256 << 10), 16),
    ];
    for (name, batch, window) in loads {
        group.throughput(Throughput::Bytes(batch.payload().len() as u64));
        group.bench_function(name, |bencher| {
            bencher.iter_custom(|count| {
                trim(&partitions);
                node.append(("tracked", 1), &batch, AppendWork { count, window })
            });
        });
    }
    let from = partitions[0].watermarks().committed.0;
    node.append(("tracked", 1), &batch_of(120, 1024), AppendWork { count: 64, window: 16 });
    group.throughput(Throughput::Bytes(node.read("tracked", from, 1, 1).1));
    group.bench_function("consume 8 MiB", |bencher| {
        bencher.iter_custom(|passes| node.read("tracked", from, 1, passes).0)
    });
}

fn main() {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let mut table = is_measuring().then(|| RatioTable::new("network", env!("CARGO_TARGET_TMPDIR")));
    if let Some(table) = &mut table {
        let node = Node::start(&scratch.join("two"), 2);
        measure_shards(table, &node);
        node.stop();
    }
    let node = Node::start(&scratch.join("one"), 1);
    if let Some(mut table) = table {
        compare_produce(&mut table, &node, &scratch);
        let secured = tls::secured_node(&scratch.join("secured"));
        let _placed = Placed::off_the_shards(&node.engine);
        tls::compare(&mut table, &secured, &node);
        secured.stop();
        compare_latency(&mut table, &node);
        compare_reads(&mut table, &node);
        compare_appends(&mut table, &node);
        compare_appender(&mut table, &node);
        table.finish();
    }
    if is_tracking() {
        let criterion =
            Criterion::default().sample_size(10).warm_up_time(Duration::from_millis(500));
        let mut criterion =
            criterion.measurement_time(Duration::from_secs(2)).configure_from_args();
        let _placed = Placed::off_the_shards(&node.engine);
        track(&mut criterion, &node);
        criterion.final_summary();
    }
    node.stop();
}
