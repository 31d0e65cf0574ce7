//! Question: how close does a durable append come to the speed of the device?
//!
//! Workload: one partition on one shard, with every append acknowledged after its sync. The cases
//! are batches that fill a 64 KiB group, a single 1 KiB record, 1,000 records of 100 B, and 64
//! single records in flight. The baseline is a raw ring that writes blocks of the same size with
//! `RWF_DSYNC`.
//!
//! Goals:
//! - At least 0.9 of the ring's throughput at the group size and depth that the log chose, with or
//!   without syncs, and with copied or reserved buffers.
//! - A single append takes at most 30 us longer than a raw write.
//! - 64 callers reach at least 5 times the rate of one write per record.

use std::cell::RefCell;
use std::time::Duration;

use criterion::{Criterion, Throughput};
use palisade_benches::disk_load::write_through_disk;
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::{
    AppendWork, Caller, OpenLog, append_alone, append_many, append_many_as, append_reserved,
    batch_filling, batch_of, tuned_engine,
};
use palisade_benches::placement::Placed;
use palisade_benches::ratio::{
    Comparison, RatioTable, is_measuring, is_tracking, is_wanted, scaled,
};
use palisade_benches::raw_ring::{DEPTH_MAX, RawFile, RawOperation, RawRing, RawWork};
use palisade_benches::scratch::Scratch;
use palisade_benches::stopwatch::{Stopwatch, pause, quantile};
use palisade_engine::id::BLOCK_BYTES;
use palisade_engine::status::ShardMetrics;
use palisade_engine::{AppendOptions, Durability, PartitionSettings, RecordBatch, ShardLimits};

/// The same size as the engine's segments here, so that both sides stay within pre-written blocks.
const FILE_BYTES: u64 = 256 << 20;
const LONE_APPENDS: u64 = 400;

/// One kind of batch, and the equivalent work for the raw ring.
struct Case {
    name: &'static str,
    batch: RecordBatch,
    append: AppendWork,
    raw: RawWork,
    unit: &'static str,
    /// The amount that one batch adds to the numerator of `unit`.
    batch_units: f64,
    /// The same for one block of the ring. With `None`, the ring copies the log's behaviour: the
    /// same total bytes, mean group size and number in flight.
    block_units: Option<f64>,
    options: AppendOptions,
    /// Whether the callers write directly into buffers reserved from the shard.
    is_reserved: bool,
    /// Whether the ring syncs in the background like the log, to bound the unsynced bytes.
    is_bounded: bool,
    goal: Option<Goal>,
}

fn durable(bytes: usize, depth: u32, count: u64) -> RawWork {
    RawWork { operation: RawOperation::WriteDurable, bytes, depth, count }
}

const GROUP_BYTES: usize = 64 << 10;
const GROUP_MB: f64 = 0.065_536;
/// The largest block that the ring writes here.
const RING_BYTES_MAX: usize = 512 << 10;
/// The bytes per round in the cases that roll segments.
const ROLLED_BYTES: u64 = 512 << 20;
/// The queue depth for large blocks. Small blocks go up to [`DEPTH_MAX`].
const GROUP_DEPTH: u32 = 16;

fn large_groups(count: u64) -> Case {
    Case {
        name: "durable, 64 KiB groups",
        batch: batch_filling(GROUP_BYTES),
        append: AppendWork { count, window: 64 },
        raw: durable(GROUP_BYTES, 16, count),
        unit: "MB/s",
        batch_units: GROUP_MB,
        block_units: None,
        options: AppendOptions::default(),
        is_reserved: false,
        is_bounded: false,
        goal: Some(Goal::RelationAtLeast(0.9)),
    }
}

/// The same bytes, acknowledged from memory and timed until the last group is written. The log
/// syncs in the background to bound the loss in a power cut, and so does the ring.
fn accepted_groups(count: u64) -> Case {
    let mut case = large_groups(count);
    case.name = "not synced, 64 KiB groups (the ring syncs every 8 MiB)";
    case.options.durability = Durability::Accepted;
    case.raw.operation = RawOperation::Write;
    case.is_bounded = true;
    case
}

/// The same, but compared with a ring that never syncs.
fn unsynced_groups(count: u64) -> Case {
    let mut case = accepted_groups(count);
    case.name = "not synced, 64 KiB groups (the ring never syncs)";
    case.is_bounded = false;
    case
}

/// The same groups, written by the callers directly into reserved buffers.
fn reserved(mut case: Case, name: &'static str) -> Case {
    case.name = name;
    case.is_reserved = true;
    case
}

fn small_records(count: u64) -> Case {
    Case {
        name: "durable, batches of 1,000 records of 100 B",
        batch: batch_of(1_000, 100),
        append: AppendWork { count, window: 64 },
        raw: durable(26 * 4096, 16, count),
        unit: "million records/s",
        batch_units: 1e-3,
        block_units: None,
        options: AppendOptions::default(),
        is_reserved: false,
        is_bounded: false,
        goal: Some(Goal::AtLeast(4.0)),
    }
}

fn many_singles(count: u64) -> Case {
    Case {
        name: "durable, 1 KiB, 64 writers (the ring writes each record separately)",
        batch: batch_of(1, 1024),
        append: AppendWork { count, window: 64 },
        raw: durable(4096, DEPTH_MAX, count),
        unit: "thousand records/s",
        batch_units: 1e-3,
        block_units: Some(1e-3),
        options: AppendOptions::default(),
        is_reserved: false,
        is_bounded: false,
        goal: Some(Goal::RelationAtLeast(5.0)),
    }
}

/// The raw side: two rings and one pre-written file.
struct Raw {
    /// `small` is for many small blocks in flight, and `large` for fewer large ones.
    small: RawRing,
    large: RawRing,
    file: RawFile,
}

impl Raw {
    fn new(scratch: &Scratch) -> Raw {
        let file = RawFile::prewritten(&scratch.join("raw"), FILE_BYTES);
        Raw {
            small: RawRing::new(64 << 10, DEPTH_MAX).expect("a ring with 4 MiB of buffers"),
            large: RawRing::new(RING_BYTES_MAX, GROUP_DEPTH).expect("a ring with 8 MiB of buffers"),
            file: file.expect("free space for the raw file"),
        }
    }

    fn elapsed(&mut self, work: RawWork) -> Duration {
        let ring = if work.depth > GROUP_DEPTH { &mut self.small } else { &mut self.large };
        ring.run(&mut self.file, work).expect("the raw ring writes").elapsed
    }

    fn elapsed_bounded(&mut self, work: RawWork) -> Duration {
        self.large.run_bounded(&mut self.file, work).expect("the raw ring writes").elapsed
    }

    fn elapsed_copying(&mut self, work: RawWork) -> Duration {
        self.large.run_copying(&mut self.file, work).expect("the raw ring writes").elapsed
    }

    fn median_us(&mut self, count: u64) -> f64 {
        let run = self.large.run(&mut self.file, durable(4096, 1, count));
        let mut latencies = run.expect("the raw ring writes").latencies;
        quantile(&mut latencies, 0.5).as_secs_f64() * 1e6
    }
}

fn append(log: &OpenLog, caller: Caller, case: &Case) -> Duration {
    let _placed = Placed::off_the_shards(&log.engine);
    let batch = case.batch.clone();
    let work = case.append;
    let options = case.options;
    let clock = Stopwatch::start();
    if case.is_reserved {
        log.run(caller, move |partition| append_reserved(partition, batch, work, options))
    } else {
        log.run(caller, move |partition| append_many_as(partition, batch, work, options))
    };
    // Appends that were acknowledged from memory may still be in flight.
    let is_writing = || log.engine.metrics().shards.iter().any(|shard| shard.groups_in_flight > 0);
    while options.durability == Durability::Accepted && is_writing() {
        pause(Duration::from_micros(100));
    }
    clock.elapsed()
}

/// Returns the ring's work for `case`, and the units that one of its blocks counts for. Unless the
/// case fixes them, a calibration run measures the log's groups.
#[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
fn baseline_work(log: &OpenLog, caller: Caller, case: &Case) -> (RawWork, f64) {
    if let Some(units) = case.block_units {
        return (case.raw, units);
    }
    log.reset();
    let before = groups_of(log);
    append(log, caller, case);
    let (groups, bytes) = groups_of(log);
    let groups = (groups - before.0).max(1);
    let bytes = bytes - before.1;
    let batch_bytes = bytes / case.append.count;
    let mean = usize::try_from(bytes / groups).expect("a group is below 4 GiB");
    let block = mean.next_multiple_of(BLOCK_BYTES).clamp(BLOCK_BYTES, RING_BYTES_MAX);
    let in_flight = (case.append.window as u64 * batch_bytes).div_ceil(block as u64);
    let depth = u32::try_from(in_flight).map_or(GROUP_DEPTH, |depth| depth.clamp(1, GROUP_DEPTH));
    let count = (bytes / block as u64).max(u64::from(depth));
    let units = case.batch_units * block as f64 / batch_bytes as f64;
    (RawWork { bytes: block, depth, count, ..case.raw }, units)
}

#[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
fn rate(count: u64, units: f64, elapsed: Duration) -> f64 {
    count as f64 * units / elapsed.as_secs_f64()
}

fn compare(table: &mut RatioTable, log: &OpenLog, raw: &mut Raw, case: &Case) {
    for caller in Caller::BOTH {
        if !is_wanted(&format!("{}, {}", case.name, caller.name())) {
            continue;
        }
        let (raw_work, block_units) = baseline_work(log, caller, case);
        let before = groups_of(log);
        let comparison = Comparison {
            work: format!("{}, {}", case.name, caller.name()),
            unit: case.unit,
            beside: "raw ring",
            relation: Relation::Ratio,
            goal: case.goal,
        };
        let engine = || {
            log.reset();
            rate(case.append.count, case.batch_units, append(log, caller, case))
        };
        let beside = || {
            let _placed = Placed::beside_the_shard(&log.engine);
            let elapsed =
                if case.is_bounded { raw.elapsed_bounded(raw_work) } else { raw.elapsed(raw_work) };
            rate(raw_work.count, block_units, elapsed)
        };
        table.alternate(comparison, engine, beside);
        let (groups, bytes) = groups_of(log);
        let mean = (bytes - before.1) / (groups - before.0).max(1);
        table.note(format!(
            "{}, {}: groups of {} KiB on average; the ring: {} KiB, {} in flight",
            case.name,
            caller.name(),
            mean / 1024,
            raw_work.bytes / 1024,
            raw_work.depth,
        ));
    }
}

/// Measures small appends into the segments that large groups left behind, which may be allocated
/// but not zero-filled. See docs/STORAGE.md#segment-allocation.
fn compare_after_large_groups(table: &mut RatioTable, log: &OpenLog, raw: &mut Raw) {
    let name = "durable, 1 KiB, 64 writers, after large groups";
    let allocated = log.engine.metrics().shards[0].allocated_segments;
    table
        .note(format!("large groups have left {allocated} segments allocated but not zero-filled"));
    compare(table, log, raw, &Case { name, goal: None, ..many_singles(scaled(16_384)) });
}

/// Returns the number and total bytes of the groups that the engine has written.
fn groups_of(log: &OpenLog) -> (u64, u64) {
    let metrics = log.engine.metrics();
    let sum = |of: fn(&ShardMetrics) -> u64| metrics.shards.iter().map(of).sum();
    (sum(|shard| shard.groups), sum(|shard| shard.group_bytes))
}

fn compare_lone(table: &mut RatioTable, log: &OpenLog, raw: &mut Raw) {
    let batch = batch_of(1, 1024);
    for caller in Caller::BOTH {
        let comparison = Comparison {
            work: format!("p50 of a lone durable 1 KiB append, {}", caller.name()),
            unit: "us",
            beside: "raw ring, 4 KiB",
            relation: Relation::Difference,
            goal: Some(Goal::RelationAtMost(30.0)),
        };
        let engine = || {
            log.reset();
            let batch = batch.clone();
            // A single caller is fastest where the scheduler puts it, on the shard's core.
            let mut latencies = log
                .run(caller, move |partition| append_alone(partition, batch, scaled(LONE_APPENDS)));
            quantile(&mut latencies, 0.5).as_secs_f64() * 1e6
        };
        let beside = || {
            let _placed = Placed::beside_the_shard(&log.engine);
            raw.median_us(scaled(LONE_APPENDS))
        };
        table.alternate(comparison, engine, beside);
    }
}

/// Measures upper bounds for any log on this machine. One thread has to copy each byte before it is
/// written. And 64 callers that wait for their acknowledgements complete at most 64 records per
/// write.
fn show_limits(table: &mut RatioTable, log: &OpenLog, raw: &mut Raw) {
    let _placed = Placed::beside_the_shard(&log.engine);
    let limit = |work: &str, unit| Comparison {
        work: work.into(),
        unit,
        beside: "raw ring",
        relation: Relation::Ratio,
        goal: None,
    };
    let plain = durable(4 * GROUP_BYTES, GROUP_DEPTH, scaled(512));
    let rings = RefCell::new(raw);
    let run = |work: RawWork, units| rate(work.count, units, rings.borrow_mut().elapsed(work));
    let copy = || rate(plain.count, 4.0 * GROUP_MB, rings.borrow_mut().elapsed_copying(plain));
    let comparison = limit("limit: a ring that copies each block of 256 KiB first", "MB/s");
    table.alternate(comparison, copy, || run(plain, 4.0 * GROUP_MB));

    let many = durable(4096, DEPTH_MAX, scaled(16_384));
    let all =
        durable(usize::try_from(DEPTH_MAX).expect("few") * 1024 + BLOCK_BYTES, 1, scaled(2_048));
    let comparison =
        limit("limit: a ring with 64 records of 1 KiB per write, at depth 1", "thousand records/s");
    table.alternate(comparison, || run(all, f64::from(DEPTH_MAX) / 1e3), || run(many, 1e-3));
}

/// Runs the ring's work through the engine's `Disk` trait without a log. The remaining gap is the
/// cost of the log itself.
fn compare_disk_trait(table: &mut RatioTable, raw: &mut Raw) {
    let work = durable(GROUP_BYTES, 16, scaled(2_048));
    let comparison = Comparison {
        work: "durable 64 KiB writes, 16 in flight, through the Disk trait alone".into(),
        unit: "MB/s",
        beside: "raw ring",
        relation: Relation::Ratio,
        goal: None,
    };
    let path = raw.file.path().to_owned();
    let engine = || rate(work.count, GROUP_MB, write_through_disk(&path, work));
    table.alternate(comparison, engine, || rate(work.count, GROUP_MB, raw.elapsed(work)));
}

/// Writes 512 MiB per round through the default 64 MiB segments. This shows the cost of rolling and
/// allocating segments, and how much of it remains when trimmed segments are recycled.
fn compare_over_rolls(table: &mut RatioTable, scratch: &Scratch, raw: &mut Raw) {
    let mut case = large_groups(scaled(8_192));
    case.goal = None;
    for (name, directory, recycled_bytes_max) in [
        ("durable, 512 MiB through new segments of 64 MiB", "rolls", 0),
        ("durable, 512 MiB through recycled segments", "recycled", 2 * ROLLED_BYTES),
    ] {
        case.name = name;
        let directory = scratch.join(directory);
        let limits = ShardLimits { recycled_bytes_max, ..ShardLimits::default() };
        let engine = tuned_engine(&directory).limits(limits).open();
        let engine = engine.unwrap_or_else(|error| panic!("{}: {error}", directory.display()));
        let log = OpenLog::first_partition_of(engine, &directory);
        // The first round allocates the segments that later rounds recycle.
        log.run(Caller::Shard, {
            let batch = case.batch.clone();
            let work = case.append;
            move |partition| append_many(partition, batch, work)
        });
        compare(table, &log, raw, &case);
        log.close();
    }
}

fn one_segment_a_round() -> PartitionSettings {
    PartitionSettings {
        segment_bytes: FILE_BYTES,
        first_segment_bytes: FILE_BYTES,
        ..PartitionSettings::default()
    }
}

/// Runs the same workloads under criterion, which compares them with the previous run.
fn track(criterion: &mut Criterion, log: &OpenLog, raw: &mut Raw) {
    let mut group = criterion.benchmark_group("append");
    for (name, case) in [
        ("64_kib_groups", large_groups(1)),
        ("100_b_x_1000", small_records(1)),
        ("1_kib_x_1_64_in_flight", many_singles(1)),
    ] {
        group.throughput(Throughput::Bytes(case.batch.bytes() as u64));
        for caller in Caller::BOTH {
            group.bench_function(format!("{name}/{caller:?}"), |bencher| {
                bencher.iter_custom(|count| {
                    log.trim();
                    let batch = case.batch.clone();
                    let work = AppendWork { count, ..case.append };
                    log.run(caller, move |partition| append_many(partition, batch, work))
                });
            });
        }
        group.throughput(Throughput::Bytes(case.raw.bytes as u64));
        group.bench_function(format!("{name}/RawRing"), |bencher| {
            bencher.iter_custom(|count| raw.elapsed(RawWork { count, ..case.raw }));
        });
    }
    group.finish();
}

fn main() {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let log = OpenLog::open(&scratch.join("log"), one_segment_a_round());
    let mut raw = Raw::new(&scratch);

    if is_measuring() {
        let mut table = RatioTable::new("append", env!("CARGO_TARGET_TMPDIR"));
        compare_lone(&mut table, &log, &mut raw);
        compare(&mut table, &log, &mut raw, &many_singles(scaled(16_384)));
        show_limits(&mut table, &log, &mut raw);
        compare(&mut table, &log, &mut raw, &large_groups(scaled(2_048)));
        compare(&mut table, &log, &mut raw, &accepted_groups(scaled(2_048)));
        compare(&mut table, &log, &mut raw, &unsynced_groups(scaled(2_048)));
        let durable = reserved(large_groups(scaled(2_048)), "durable, 64 KiB groups, reserved");
        compare(&mut table, &log, &mut raw, &durable);
        let unsynced =
            reserved(unsynced_groups(scaled(2_048)), "not synced, reserved (the ring never syncs)");
        compare(&mut table, &log, &mut raw, &unsynced);
        compare(&mut table, &log, &mut raw, &small_records(scaled(1_024)));
        compare_after_large_groups(&mut table, &log, &mut raw);
        compare_over_rolls(&mut table, &scratch, &mut raw);
        compare_disk_trait(&mut table, &mut raw);
        table.finish();
    }

    if !is_tracking() {
        return log.close();
    }
    let mut criterion = Criterion::default()
        .sample_size(10)
        .warm_up_time(Duration::from_millis(500))
        .measurement_time(Duration::from_secs(2))
        .configure_from_args();
    track(&mut criterion, &log, &mut raw);
    criterion.final_summary();
    log.close();
}
