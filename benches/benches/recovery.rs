//! Question: how long does opening take after a crash, and after a clean stop?
//!
//! Workload: a crash image, which is a copy of an open directory that is on the device and not in
//! the page cache. Each of its 4 partitions has 40 MiB after the last checkpoint, which recovery
//! scans and verifies. The baseline is a raw ring that reads as many bytes. A second case opens
//! 100,000 partitions after a crash and after a clean stop, and compares the bytes read with the
//! size of the tables.
//!
//! Goals: at most 1 s per GiB scanned, and 1.5 s for the many partitions. After a clean stop, no
//! log data is read, so at most the size of the tables.

use std::path::{Path, PathBuf};
use std::time::Duration;

use criterion::Criterion;
use palisade_benches::executor::block_on;
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::{
    AppendWork, append_across, append_many, batch_filling, batch_of, create_partitions, settle,
    tuned_engine,
};
use palisade_benches::machine::device_bytes_read;
use palisade_benches::ratio::{Comparison, RatioTable, is_measuring, is_tracking, scaled};
use palisade_benches::raw_ring::{RawFile, RawOperation, RawRing, RawWork};
use palisade_benches::scratch::{Scratch, copy_directory, drop_pages, files_below};
use palisade_benches::stopwatch::Stopwatch;
use palisade_engine::id::PartitionName;
use palisade_engine::{Engine, PartitionSettings};

/// As many as get segment files from the start.
const CRASH_PARTITIONS: u64 = 4;
const SEGMENT_BYTES: u64 = 64 << 20;
/// Groups of 64 KiB. There are enough to allocate the next segment, which writes the last
/// checkpoint before the crash.
const CHECKPOINTED_GROUPS: u64 = 288;
/// The groups that are appended to each partition after that checkpoint.
const CRASH_GROUPS: u64 = 640;
const GROUP_BYTES: u64 = 64 << 10;
const READ_BYTES: usize = 1 << 20;
/// The number of partitions in the goal. A trial run uses fewer.
const PARTITIONS: u64 = 100_000;

fn crash_settings() -> PartitionSettings {
    PartitionSettings {
        segment_bytes: SEGMENT_BYTES,
        first_segment_bytes: SEGMENT_BYTES,
        ..PartitionSettings::default()
    }
}

fn open_crashed(directory: &Path) -> Engine {
    let engine = tuned_engine(directory).settings(crash_settings()).open();
    engine.unwrap_or_else(|error| panic!("{}: {error}", directory.display()))
}

/// Opens and fills the logs, and leaves them open so that a copy is a crash image.
fn open_and_fill(directory: &Path) -> Engine {
    let engine = open_crashed(directory);
    let batch = batch_filling(64 << 10);
    // The second partition creates the journal, which gives the first one a new checkpoint.
    for count in [CHECKPOINTED_GROUPS, CRASH_GROUPS] {
        for index in 0..scaled(CRASH_PARTITIONS) {
            let name: PartitionName = format!("crash/{index}").parse().expect("a name");
            let partition = block_on(engine.open_partition(&name)).expect("the partition opens");
            let work = AppendWork { count, window: 64 };
            block_on(append_many(partition, batch.clone(), work));
            settle(directory);
        }
    }
    engine
}

/// Copies the open logs, opens the copy, and returns the seconds per GiB scanned.
#[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
fn recover_copy(logs: &Path, copy: &Path) -> f64 {
    copy_directory(logs, copy);
    let clock = Stopwatch::start();
    let recovered = open_crashed(copy);
    let elapsed = clock.elapsed();
    let partitions = &recovered.report().partitions;
    let ends = partitions.iter().map(|partition| partition.log_end.0);
    assert!(ends.min() > Some(CHECKPOINTED_GROUPS + CRASH_GROUPS), "the logs are all there");
    let recoveries = partitions.iter().filter_map(|partition| partition.recovery.as_ref());
    let walked_bytes: u64 = recoveries.map(|recovery| recovery.walked_bytes).sum();
    assert!(walked_bytes > scaled(CRASH_PARTITIONS) * CRASH_GROUPS * GROUP_BYTES * 9 / 10);
    block_on(recovered.close()).expect("a clean close");
    std::fs::remove_dir_all(copy).expect("the copy goes away");
    elapsed.as_secs_f64() * f64::from(1 << 30) / walked_bytes as f64
}

/// Reads as many bytes as recovery scans, from the segments of the open logs. Returns the seconds
/// per GiB.
#[expect(clippy::cast_precision_loss, reason = "the rate is only displayed")]
fn read_raw(logs: &Path, ring: &mut RawRing) -> f64 {
    let bytes = CRASH_GROUPS * GROUP_BYTES;
    let work = RawWork {
        operation: RawOperation::Read,
        bytes: READ_BYTES,
        depth: 4,
        count: bytes / READ_BYTES as u64,
    };
    let files = files_below(logs);
    let segments: Vec<_> = files.iter().filter(|(_, length)| *length == SEGMENT_BYTES).collect();
    let read = |(path, _): &&(PathBuf, u64)| {
        let mut file = RawFile::open(path).expect("a segment to read");
        ring.run(&mut file, work).expect("the raw ring reads").elapsed.as_secs_f64()
    };
    let elapsed: f64 = segments.iter().map(read).sum();
    elapsed * f64::from(1 << 30) / (bytes * segments.len() as u64) as f64
}

fn compare_crash(table: &mut RatioTable, scratch: &Scratch) {
    let directory = scratch.join("crash");
    let logs = open_and_fill(&directory);
    let mut ring = RawRing::new(READ_BYTES, 4).expect("a ring with 4 MiB of buffers");
    let comparison = Comparison {
        work: format!(
            "open of {} partitions after a crash, per GiB since the checkpoints",
            scaled(CRASH_PARTITIONS)
        ),
        unit: "s",
        beside: "raw ring reading it, 1 MiB x 4",
        relation: Relation::Ratio,
        goal: Some(Goal::AtMost(1.0)),
    };
    let engine = || recover_copy(&directory, &scratch.join("crash-copy"));
    table.alternate(comparison, engine, || read_raw(&directory, &mut ring));
    block_on(logs.close()).expect("a clean close");
    std::fs::remove_dir_all(&directory).expect("the logs go away");
}

/// Creates the partitions with one batch each, and closes them cleanly. If `image` is given, a
/// crash image is copied there before the close.
fn make_many(directory: &Path, image: Option<&Path>) {
    let engine = open_many(directory);
    let work = AppendWork { count: partitions(), window: 64 };
    block_on(append_across(create_partitions(&engine, partitions()), batch_of(10, 100), work));
    if let Some(image) = image {
        settle(directory);
        copy_directory(directory, image);
    }
    block_on(engine.close()).expect("a clean close");
}

fn measure_crash_of_many(table: &mut RatioTable, image: &Path, copy: &Path) {
    let comparison = Comparison {
        work: format!("open of {} partitions after a crash", partitions()),
        unit: "ms",
        beside: "",
        relation: Relation::Ratio,
        goal: Some(Goal::AtMost(1_500.0)),
    };
    table.alone(comparison, || {
        copy_directory(image, copy);
        let clock = Stopwatch::start();
        let engine = open_many(copy);
        let elapsed = clock.elapsed();
        let recovered = engine.report().partitions.iter().filter(|found| found.log_end.0 == 10);
        assert_eq!(recovered.count() as u64, partitions(), "every log is whole");
        block_on(engine.close()).expect("a clean close");
        std::fs::remove_dir_all(copy).expect("the copy goes away");
        elapsed.as_secs_f64() * 1e3
    });
}

fn partitions() -> u64 {
    scaled(PARTITIONS)
}

fn open_many(directory: &Path) -> Engine {
    let engine = tuned_engine(directory).open();
    engine.unwrap_or_else(|error| panic!("{}: {error}", directory.display()))
}

/// Opens all partitions, and returns the time and the bytes read from the device. Closing is not
/// timed.
fn open_clean(directory: &Path) -> (Duration, u64) {
    // Approximate a reboot, as far as that is possible without root.
    drop_pages(directory, |path| !is_log_data(path));
    let before = device_bytes_read();
    let clock = Stopwatch::start();
    let engine = open_many(directory);
    let opened = (clock.elapsed(), device_bytes_read() - before);
    assert_eq!(engine.partitions().len() as u64, partitions(), "every partition is open");
    block_on(engine.close()).expect("a clean close");
    opened
}

#[expect(clippy::cast_precision_loss, reason = "the size is only displayed")]
fn mib(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

fn bytes_of(directory: &Path, is_counted: impl Fn(&Path) -> bool) -> u64 {
    files_below(directory)
        .iter()
        .filter(|(path, _)| is_counted(path))
        .map(|(_, length)| length)
        .sum()
}

fn is_log_data(path: &Path) -> bool {
    path.extension().is_some_and(|found| found == "segment" || found == "pack")
}

fn compare_clean(table: &mut RatioTable, directory: &Path) {
    let segments = mib(bytes_of(directory, is_log_data));
    table.alone(
        Comparison {
            work: format!(
                "open of {} partitions after a clean stop, {segments:.0} MiB of log",
                partitions()
            ),
            unit: "ms",
            beside: "",
            relation: Relation::Ratio,
            goal: Some(Goal::AtMost(1_500.0)),
        },
        || open_clean(directory).0.as_secs_f64() * 1e3,
    );
    table.alternate(
        Comparison {
            work: "bytes that this open reads from the device".into(),
            unit: "MiB",
            beside: "files other than segments and packs",
            relation: Relation::Ratio,
            goal: Some(Goal::RelationAtMost(1.0)),
        },
        || mib(open_clean(directory).1),
        || mib(bytes_of(directory, |path| !is_log_data(path))),
    );
}

fn track(criterion: &mut Criterion, directory: &Path) {
    criterion.bench_function("recovery/clean_open", |bencher| {
        bencher.iter_custom(|count| (0..count).map(|_| open_clean(directory).0).sum());
    });
}

fn main() {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let mut table = RatioTable::new("recovery", env!("CARGO_TARGET_TMPDIR"));
    if is_measuring() {
        compare_crash(&mut table, &scratch);
    }
    let many = scratch.join("many");
    let image = scratch.join("many-crashed");
    make_many(&many, is_measuring().then_some(&image));
    if is_measuring() {
        measure_crash_of_many(&mut table, &image, &scratch.join("many-copy"));
        compare_clean(&mut table, &many);
        table.finish();
    }

    if !is_tracking() {
        return;
    }
    let mut criterion = Criterion::default()
        .sample_size(10)
        .warm_up_time(Duration::from_millis(500))
        .measurement_time(Duration::from_secs(2))
        .configure_from_args();
    track(&mut criterion, &many);
    criterion.final_summary();
}
