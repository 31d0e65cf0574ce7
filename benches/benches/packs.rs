//! Question: what does a slow partition cost, and how fast is it read?
//!
//! Workloads, each on one shard with default settings:
//!
//! - 100,000 idle partitions: their memory, and the CPU time of the shard.
//! - 1,000 partitions with one byte each: their disk space after a clean stop.
//! - 10,000 partitions that were written round-robin: a scan of some of them from the device.
//!
//! Goals: at most 1 KiB per partition, 1 % of a core and 16 MiB, and at least 300 MB/s.

use std::path::Path;
use std::time::Duration;

use palisade_benches::executor::block_on;
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::{
    AppendWork, ScanWork, append_across, batch_of, create_partitions, scan, settle, tuned_engine,
};
use palisade_benches::machine::{BusyTime, resident_kib};
use palisade_benches::ratio::{Comparison, RatioTable, is_measuring, is_wanted, scaled};
use palisade_benches::raw_ring::disk_bytes;
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::{Stopwatch, pause};
use palisade_engine::id::Offset;
use palisade_engine::{Engine, Partition};
use rustix::time::{ClockId, clock_gettime};

const IDLE_PARTITIONS: u64 = 100_000;
/// How long one round watches the idle shard.
const IDLE_ROUND: Duration = Duration::from_secs(2);
const TINY_PARTITIONS: u64 = 1_000;
const SLOW_PARTITIONS: u64 = 10_000;
/// The batches of 1 KiB in each slow partition.
const SLOW_BATCHES: u64 = 128;
/// The partitions that one round scans, one after the other.
const SCANNED: usize = 100;

fn open(directory: &Path) -> Engine {
    let engine = tuned_engine(directory).open();
    engine.unwrap_or_else(|error| panic!("{}: {error}", directory.display()))
}

fn row(work: String, unit: &'static str, goal: Goal) -> Comparison {
    Comparison { work, unit, beside: "", relation: Relation::Ratio, goal: Some(goal) }
}

/// Memory has one sample, because the allocator keeps what an earlier round has freed.
#[expect(clippy::cast_precision_loss, reason = "the figure is only displayed")]
fn idle(table: &mut RatioTable) {
    let count = scaled(IDLE_PARTITIONS);
    let work = format!("idle shard with {count} partitions");
    if !is_wanted(&work) {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let engine = open(&scratch.join("log"));
    let busy = BusyTime::now();
    let before = resident_kib();
    let partitions = create_partitions(&engine, count);
    let each = (resident_kib() - before) / count as f64;
    let memory = row(format!("{work}, memory of each"), "KiB", Goal::AtMost(1.0));
    table.gathered(memory, vec![each], busy);
    let cpu_time = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).expect("a time");
    table.alone(row(work, "% of a core", Goal::AtMost(1.0)), || {
        let before = cpu_time();
        pause(IDLE_ROUND);
        100.0 * (cpu_time() - before).div_duration_f64(IDLE_ROUND)
    });
    drop(partitions);
    block_on(engine.close()).expect("a clean close");
}

#[expect(clippy::cast_precision_loss, reason = "the figure is only displayed")]
fn disk_space(table: &mut RatioTable) {
    let count = scaled(TINY_PARTITIONS);
    let work = format!("disk space of {count} partitions with one byte each, closed");
    table.alone(row(work, "MiB", Goal::AtMost(16.0)), || {
        let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
        let engine = open(&scratch.join("log"));
        let work = AppendWork { count, window: 64 };
        block_on(append_across(create_partitions(&engine, count), batch_of(1, 1), work));
        block_on(engine.close()).expect("a clean close");
        disk_bytes(scratch.path()).expect("a directory of this bench") as f64 / f64::from(1 << 20)
    });
}

/// Packs are read with direct I/O, and each round takes other partitions.
#[expect(clippy::cast_precision_loss, reason = "the figure is only displayed")]
fn slow_scan(table: &mut RatioTable) {
    let count = scaled(SLOW_PARTITIONS);
    let work = format!("cold scan of one slow partition among {count}");
    if !is_wanted(&work) {
        return;
    }
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let engine = open(&scratch.join("log"));
    let partitions = create_partitions(&engine, count);
    let appends = AppendWork { count: count * SLOW_BATCHES, window: 64 };
    block_on(append_across(partitions.clone(), batch_of(1, 1024), appends));
    settle(scratch.path());
    let scan_all = |partition: &Partition| {
        let end = partition.watermarks().committed;
        block_on(scan(partition.clone(), ScanWork { from: Offset(0), end, bytes_max: 1 << 20 }))
    };
    let mut unread = partitions.iter().rev().cycle();
    table.alone(row(work, "MB/s", Goal::AtLeast(300.0)), || {
        let clock = Stopwatch::start();
        let bytes: u64 = unread.by_ref().take(SCANNED).map(scan_all).sum();
        bytes as f64 / 1e6 / clock.elapsed().as_secs_f64()
    });
    let packs = engine.metrics().shards[0];
    table.note(format!("slow partitions: {} MiB in {} packs", packs.pack_bytes >> 20, packs.packs));
    block_on(engine.close()).expect("a clean close");
}

fn main() {
    if is_measuring() {
        let mut table = RatioTable::new("packs", env!("CARGO_TARGET_TMPDIR"));
        idle(&mut table);
        disk_space(&mut table);
        slow_scan(&mut table);
        table.finish();
    }
}
