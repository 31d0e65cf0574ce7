//! Question: how much does a compaction pass free, and what does it cost the appends beside it?
//!
//! Workload: 50,000 keys with values of 1 KiB, each written eleven times in random order, in
//! batches of 16. The appends go to another partition of the same shard.
//!
//! Goals: the closed segments take at most 1.3 times the live bytes. Appends keep 0.8 of their
//! throughput, and their p99 at most doubles. Ten million keys take at most 64 MiB.

#![expect(clippy::cast_precision_loss, reason = "the figures are only displayed")]

use std::pin::pin;

use futures_util::FutureExt;
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::{
    AppendWork, Caller, OpenLog, append_alone, append_many, batch_filling,
};
use palisade_benches::machine::resident_kib;
use palisade_benches::ratio::{Comparison, RatioTable, is_measuring, scaled};
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::Stopwatch;
use palisade_engine::compaction::Compaction;
use palisade_engine::{
    AppendOptions, Durability, Engine, Partition, PartitionSettings, Record, RecordBatch, Setting,
};

const VALUE_BYTES: usize = 1024;
const WRITES: u32 = 11;

fn key_count() -> u32 {
    u32::try_from(scaled(50_000)).expect("scaling only lowers it")
}

fn live_bytes() -> f64 {
    f64::from(key_count()) * (VALUE_BYTES + 4) as f64
}

/// Returns a new partition that only an explicit call compacts.
async fn new_partition(engine: &Engine) -> Partition {
    let name = "dirty/0".parse().expect("the name is valid");
    engine.delete_stream("dirty").await.expect("the stream is deleted");
    let partition = engine.open_partition(&name).await.expect("free space");
    let mut settings = Compaction::default();
    settings.dirty_percent = u8::MAX;
    partition.set(Setting::Compaction(Some(settings))).await.expect("free space");
    partition
}

async fn dirty_partition(engine: &Engine) -> Partition {
    let partition = new_partition(engine).await;
    let count = key_count();
    let mut keys: Vec<_> = (0..count * WRITES).map(|at| (at % count).to_le_bytes()).collect();
    fastrand::Rng::with_seed(1).shuffle(&mut keys);
    let options = AppendOptions { durability: Durability::Accepted, ..AppendOptions::default() };
    for keys in keys.chunks(16) {
        let mut batch = RecordBatch::builder();
        for key in keys {
            batch.push_record(&Record::new(&[7; VALUE_BYTES]).with_key(key)).expect("it fits");
        }
        partition.append(batch.finish(), options).await.expect("free space");
    }
    partition.roll().await.expect("free space");
    partition
}

/// Returns the resident KiB before ten million different keys are cleaned, and the peak meanwhile.
async fn memory_kib(engine: &Engine) -> (f64, f64) {
    let partition = new_partition(engine).await;
    let count = scaled(1_000) * 10_000;
    for first in (0..u32::try_from(count).expect("scaling only lowers it")).step_by(10_000) {
        let mut batch = RecordBatch::builder();
        for key in first..first + 10_000 {
            batch.push_record(&Record::new(b"v").with_key(&key.to_le_bytes())).expect("it fits");
        }
        partition.append(batch.finish(), AppendOptions::default()).await.expect("free space");
    }
    // This resets the peak. Source: proc_pid_clear_refs(5).
    std::fs::write("/proc/self/clear_refs", "5").expect("/proc is mounted");
    let before = resident_kib();
    assert_eq!(partition.compact().await.expect("the passes end").0, count);
    let status = std::fs::read_to_string("/proc/self/status").expect("/proc is mounted");
    let peak = status.split_whitespace().skip_while(|it| *it != "VmHWM:").nth(1);
    (before, peak.and_then(|it| it.parse().ok()).expect("the kernel reports the peak"))
}

async fn throughput(partition: Partition) -> f64 {
    let count = scaled(8192);
    let work = AppendWork { count, window: 16 };
    let elapsed = append_many(partition, batch_filling(16 << 10), work).await;
    (count * (16 << 10)) as f64 / 1e6 / elapsed.as_secs_f64()
}

async fn p99_us(partition: Partition) -> f64 {
    let mut latencies = append_alone(partition, batch_filling(4 << 10), scaled(2000)).await;
    latencies.sort_unstable();
    latencies[latencies.len() * 99 / 100].as_secs_f64() * 1e6
}

/// Fills a partition in any case, and then measures the appends to the other one.
fn beside<F: Future<Output = f64> + 'static>(
    log: &OpenLog,
    has_pass: bool,
    measure: fn(Partition) -> F,
) -> f64 {
    let engine = log.engine.clone();
    let dirty = log.run(Caller::OtherThread, async move |_| dirty_partition(&engine).await);
    log.reset();
    log.settle();
    log.run(Caller::OtherThread, async move |own| {
        if !has_pass {
            return measure(own).await;
        }
        // The appends run for as long as the pass, so that they meet both of its phases.
        let mut pass = pin!(dirty.compact());
        let mut samples = Vec::new();
        while pass.as_mut().now_or_never().map(|it| it.expect("the pass ends")).is_none() {
            samples.push(measure(own.clone()).await);
        }
        samples.iter().sum::<f64>() / samples.len() as f64
    })
}

fn main() {
    if !is_measuring() {
        return;
    }
    let mut table = RatioTable::new("compaction", env!("CARGO_TARGET_TMPDIR"));
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let log = OpenLog::open(&scratch.join("log"), PartitionSettings::default());
    let row = |work: &str, unit, goal| Comparison {
        work: work.to_owned(),
        unit,
        beside: "no pass",
        relation: Relation::Ratio,
        goal,
    };
    let pass = || {
        let engine = log.engine.clone();
        log.run(Caller::OtherThread, async move |_| {
            let dirty = dirty_partition(&engine).await;
            let watch = Stopwatch::start();
            dirty.compact().await.expect("the pass ends");
            let status = engine.partitions().into_iter().find(|it| it.id == dirty.id());
            (watch.elapsed().as_secs_f64(), status.expect("it is open").segment_bytes as f64)
        })
    };
    // All rounds count from before the first pass, because the allocator keeps freed memory.
    let mut baseline = None;
    table.alone(row("memory for ten million keys", "MiB", Some(Goal::AtMost(64.0))), || {
        let engine = log.engine.clone();
        let (before, peak) = log.run(Caller::OtherThread, async move |_| memory_kib(&engine).await);
        (peak - *baseline.get_or_insert(before)) / 1024.0
    });
    table.alone(row("closed bytes to live bytes", "×", Some(Goal::AtMost(1.3))), || {
        pass().1 / live_bytes()
    });
    table
        .alone(row("cleaning", "MB/s", None), || f64::from(WRITES) * live_bytes() / 1e6 / pass().0);
    let appends = row("appends during a pass", "MB/s", Some(Goal::RelationAtLeast(0.8)));
    table.alternate(appends, || beside(&log, true, throughput), || beside(&log, false, throughput));
    let latency = row("p99 of appends during a pass", "µs", Some(Goal::RelationAtMost(2.0)));
    table.alternate(latency, || beside(&log, true, p99_us), || beside(&log, false, p99_us));
    log.close();
    table.finish();
}
