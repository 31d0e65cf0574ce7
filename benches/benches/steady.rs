//! Question: what do a broker's ordinary loads cost each other?
//!
//! Workload: `palisade bench steady`, in which producers append at a fixed rate, a consumer tails
//! them, another drains a backlog, and retention deletes. Each sample is a new process.
//!
//! Goal: a drain keeps 0.7 of its speed and at most doubles the appends' p99, and the end-to-end
//! latency hardly depends on the number of partitions.

use std::time::Duration;

use criterion::{Criterion, SamplingMode};
use palisade_benches::built_program;
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::machine::BusyTime;
use palisade_benches::ratio::{
    Comparison, RatioTable, is_measuring, is_tracking, is_trial, is_wanted, rounds, scaled,
};
use palisade_benches::scratch::Scratch;
use serde_json::Value;

/// A run of this length includes a pass of retention, which comes every ten seconds.
const RETENTION_RUN_MS: u64 = 13_000;

/// Runs the command with `flags`, and returns its report.
fn steady(flags: &str, runtime_ms: u64) -> Value {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let output = built_program("palisade")
        .args(["bench", "steady", "--quiet", "--json", "--runtime", &format!("{runtime_ms}ms")])
        .args(flags.split_whitespace())
        .arg("--data-dir")
        .arg(scratch.path())
        .output()
        .expect("`benches/goals` builds it");
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).expect("it prints JSON")
}

/// Runs the loads in turn, and returns the reports of each.
fn alternate<const N: usize>(loads: [&str; N], runtime_ms: u64) -> [Vec<Value>; N] {
    let mut reports = loads.map(|_| Vec::new());
    for _ in 0..rounds() {
        for (flags, reports) in loads.iter().zip(&mut reports) {
            reports.push(steady(flags, scaled(runtime_ms)));
        }
    }
    reports
}

fn values(reports: &[Value], pointer: &str) -> Vec<f64> {
    let value = |report: &Value| report.pointer(pointer).and_then(Value::as_f64);
    reports.iter().map(|report| value(report).expect(pointer)).collect()
}

fn row(work: String, unit: &'static str, beside: &'static str, goal: Goal) -> Comparison {
    Comparison { work, unit, beside, relation: Relation::Ratio, goal: Some(goal) }
}

fn drain(table: &mut RatioTable) {
    let work = "20 MiB/s in 16 KiB batches on 1,000 partitions";
    if !is_wanted(work) {
        return;
    }
    let before = BusyTime::now();
    let [with, without] =
        alternate(["--keep 256m --backlog 512m", "--keep 256m --backlog 0"], RETENTION_RUN_MS);
    let has_expired = |report: &Value| report["expired_records"] != 0;
    assert!(is_trial() || with.iter().chain(&without).all(has_expired), "retention has not run");
    table.gathered_beside(
        row(format!("{work}, a drain beside it"), "MB/s", "alone", Goal::RelationAtLeast(0.7)),
        values(&with, "/drain_mb_per_s"),
        values(&with, "/drain_alone_mb_per_s"),
        before,
    );
    table.gathered_beside(
        row(format!("{work}, the appends' p99"), "us", "no drain", Goal::RelationAtMost(2.0)),
        values(&with, "/ack_us/p99"),
        values(&without, "/ack_us/p99"),
        before,
    );
    table.gathered_beside(
        row(format!("{work}, the appends' p50"), "us", "no drain", Goal::RelationAtMost(1.4)),
        values(&with, "/ack_us/p50"),
        values(&without, "/ack_us/p50"),
        before,
    );
    table.gathered_beside(
        row(format!("{work}, p99 without a drain"), "us", "the p50", Goal::RelationAtMost(5.0)),
        values(&without, "/ack_us/p99"),
        values(&without, "/ack_us/p50"),
        before,
    );
    let written = row(format!("{work}, written per byte"), "B", "", Goal::AtMost(1.3));
    table.gathered(written, values(&without, "/written_bytes_per_byte"), before);
}

fn light_load(table: &mut RatioTable) {
    let work = "1,000 records of 1 KiB a second";
    if !is_wanted(work) {
        return;
    }
    let flags = ["1", "10k"].map(|count| {
        format!("--batch-size 1k --rate 1000k --backlog 0 --keep 64m --partitions {count}")
    });
    let before = BusyTime::now();
    let [one, many] = alternate([&flags[0], &flags[1]], 3_000);
    let name = format!("{work}, end-to-end p50 on 10,000 partitions");
    table.gathered_beside(
        row(name, "us", "one partition", Goal::RelationAtMost(1.5)),
        values(&many, "/end_to_end_us/p50"),
        values(&one, "/end_to_end_us/p50"),
        before,
    );
    let cpu = row(format!("{work}, CPU with one partition"), "cores", "", Goal::AtMost(0.15));
    table.gathered(cpu, values(&one, "/cores_used"), before);
}

fn main() {
    if is_measuring() {
        let mut table = RatioTable::new("steady", env!("CARGO_TARGET_TMPDIR"));
        drain(&mut table);
        light_load(&mut table);
        table.finish();
    }
    if !is_tracking() {
        return;
    }
    let mut criterion = Criterion::default()
        .sample_size(10)
        .warm_up_time(Duration::from_nanos(1))
        .configure_from_args();
    let mut group = criterion.benchmark_group("steady");
    group.sampling_mode(SamplingMode::Flat).bench_function("end-to-end p99", |bencher| {
        // A sample is one run, and criterion divides the result by its count of iterations.
        bencher.iter_custom(|count| {
            let report = steady("--backlog 256m --keep 256m", scaled(RETENTION_RUN_MS));
            let p99 = Duration::from_secs_f64(values(&[report], "/end_to_end_us/p99")[0] / 1e6);
            p99 * u32::try_from(count).expect("a few seconds hold fewer latencies")
        });
    });
    group.finish();
    criterion.final_summary();
}
