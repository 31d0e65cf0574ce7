//! Question: does anything cost more because more is stored?
//!
//! Workloads, each on one shard:
//!
//! - One small log: the memory of the process.
//! - 16 KiB batches on 1,000 partitions, into stores of 40 GiB and 4 GiB. Then an open, and a
//!   search by client timestamp in every partition.
//! - The same appends with the smallest bulk files, into stores with the file counts of 1 TiB and
//!   4 GiB. The records are punched out of those files, so that they fit on the disk.
//!
//! Goals: at most 16 MiB, appends within 10 %, and the search within a second.

#![expect(clippy::cast_precision_loss, reason = "the figures are only displayed")]

use std::fs::File;
use std::os::unix::fs::MetadataExt;

use futures_util::future::try_join_all;
use futures_util::{StreamExt, stream};
use palisade_benches::executor::block_on;
use palisade_benches::figure::{Goal, Relation};
use palisade_benches::load::{append_alone, batch_of, create_partitions, settle, tuned_engine};
use palisade_benches::machine::{BusyTime, resident_kib};
use palisade_benches::ratio::{
    Comparison, RatioTable, is_measuring, is_trial, is_wanted, rounds, scaled,
};
use palisade_benches::raw_ring::DeviceCounter;
use palisade_benches::scratch::{Scratch, files_below};
use palisade_benches::stopwatch::Stopwatch;
use palisade_engine::{AppendOptions, Engine, Partition, ShardLimits, WallTime};
use rustix::fs::{FallocateFlags, fallocate};

const PARTITIONS: u64 = 1_000;
const BATCH_RECORDS: u64 = 16;
const BATCH_BYTES: u64 = BATCH_RECORDS << 10;
const ROUND_BYTES: u64 = 512 << 20;

/// The size of a pack with default settings.
const PACK_BYTES: u64 = 8 << 20;

/// The smallest journal that has bulk files.
const SMALL_JOURNAL_BYTES: u64 = 1 << 20;

/// A small pack has the copies of its index within this many bytes of its ends.
const INDEX_BYTES: u64 = 16 << 10;

fn row(work: String, unit: &'static str, beside: &'static str, goal: Option<Goal>) -> Comparison {
    Comparison { work, unit, beside, relation: Relation::Ratio, goal }
}

fn open(scratch: &Scratch, limits: ShardLimits) -> Engine {
    tuned_engine(scratch.join("log")).limits(limits).open().expect("the engine opens")
}

struct Store {
    engine: Engine,
    partitions: Vec<Partition>,
    limits: ShardLimits,
    in_flight: usize,
    scratch: Scratch,
}

impl Store {
    fn new(limits: ShardLimits, in_flight: usize) -> Store {
        let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
        let engine = open(&scratch, limits);
        Store {
            partitions: create_partitions(&engine, PARTITIONS),
            engine,
            limits,
            in_flight,
            scratch,
        }
    }

    fn now(&self) -> WallTime {
        self.engine.clock().wall()
    }

    fn packs(&self) -> u64 {
        self.engine.metrics().shards[0].packs
    }

    /// Returns the rate in MB/s, and the bytes written per byte.
    fn append(&self, bytes: u64) -> [f64; 2] {
        let batch = batch_of(BATCH_RECORDS, 1024);
        let device = DeviceCounter::of(self.scratch.path());
        let written_bytes = || device.written_bytes().expect("the disk is a block device");
        let before = written_bytes();
        let clock = Stopwatch::start();
        let appends =
            (0..bytes / BATCH_BYTES).zip(self.partitions.iter().cycle()).map(|(_, it)| {
                it.append(
                    batch.clone(),
                    AppendOptions { client_time: self.now(), ..Default::default() },
                )
            });
        let appended = stream::iter(appends).buffer_unordered(self.in_flight);
        block_on(appended.for_each(async |result| _ = result.expect("no append fails")));
        let rate = bytes as f64 / 1e6 / clock.elapsed().as_secs_f64();
        [rate, (written_bytes() - before) as f64 / bytes as f64]
    }

    fn fill_with_hollow_packs(&self, count: u64) {
        while let Some(lacking @ 1..) = count.checked_sub(self.packs()) {
            self.append(lacking.clamp(64, 16_384) * SMALL_JOURNAL_BYTES / 2);
            settle(self.scratch.path());
            for (path, bytes) in files_below(self.scratch.path()) {
                let is_solid =
                    || path.metadata().is_ok_and(|it| it.blocks() * 512 > 4 * INDEX_BYTES);
                if path.extension().is_some_and(|it| it == "pack") && is_solid() {
                    let file = File::options().write(true).open(&path).expect("the shard is idle");
                    let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
                    fallocate(file, flags, INDEX_BYTES, bytes - 2 * INDEX_BYTES)
                        .expect("holes are supported");
                }
            }
            println!("filled {} of {count} packs", self.packs());
        }
        let directory = File::open(self.scratch.path()).expect("the directory exists");
        rustix::fs::syncfs(directory).expect("no fault occurs");
    }

    /// Returns the milliseconds that the open takes.
    fn reopen(&mut self) -> f64 {
        block_on(self.engine.close()).expect("a clean close");
        let clock = Stopwatch::start();
        self.engine = open(&self.scratch, self.limits);
        let elapsed = clock.elapsed();
        for partition in &mut self.partitions {
            *partition = self.engine.partition(&partition.id()).expect("it was created");
        }
        elapsed.as_secs_f64() * 1e3
    }
}

/// Compares the appends and the opens of a large store with those of a small one.
fn compare(table: &mut RatioTable, work: &str, [large, small]: [&mut Store; 2]) {
    let before = BusyTime::now();
    let beside = "4 GiB";
    let round = |_| [&large, &small].map(|store| store.append(scaled(ROUND_BYTES)));
    let results: Vec<_> = (0..rounds()).map(round).collect();
    let rows = [
        ("appends", "MB/s", Goal::RelationAtLeast(0.9)),
        ("written per byte", "B", Goal::RelationAtMost(1.1)),
    ];
    for (at, (name, unit, goal)) in rows.into_iter().enumerate() {
        let values = |side: usize| results.iter().map(|result| result[side][at]).collect();
        table.gathered_beside(
            row(format!("{work}, {name}"), unit, beside, Some(goal)),
            values(0),
            values(1),
            before,
        );
    }
    table.alternate(
        row(format!("{work}, open"), "ms", beside, None),
        || large.reopen(),
        || small.reopen(),
    );
}

/// This has one sample and comes first, because the allocator keeps what was freed.
fn small_log(table: &mut RatioTable) {
    let scratch = Scratch::new(env!("CARGO_TARGET_TMPDIR"));
    let before = BusyTime::now();
    let engine = open(&scratch, ShardLimits::default());
    block_on(append_alone(create_partitions(&engine, 1).remove(0), batch_of(1, 100), 10_000));
    settle(scratch.path());
    let memory = row(
        "memory of a process with one log of 10,000 records".into(),
        "MiB",
        "",
        Some(Goal::AtMost(16.0)),
    );
    table.gathered(memory, vec![resident_kib() / 1024.0], before);
    block_on(engine.close()).expect("a clean close");
}

fn many_bytes(table: &mut RatioTable) {
    let work = "a store of 40 GiB";
    if !is_wanted(work) {
        return;
    }
    let [mut large, mut small] = [(); 2].map(|()| Store::new(ShardLimits::default(), 128));
    large.append(scaled(20 << 30));
    let middle = large.now();
    let ends = large.partitions.iter().map(|it| it.watermarks().committed);
    let expected: Vec<_> = ends.map(Some).collect();
    large.append(scaled(20 << 30));
    println!("filled {} packs", large.packs());
    small.append(scaled(4 << 30));
    compare(table, work, [&mut large, &mut small]);
    let search = format!("{work}, offsets by time for 1,000 partitions after an open");
    table.alone(row(search, "ms", "", Some(Goal::AtMost(1_000.0))), || {
        large.reopen();
        let clock = Stopwatch::start();
        let searches = large.partitions.iter().map(|it| it.offset_at_timestamp(middle));
        assert!(block_on(try_join_all(searches)).expect("no search fails") == expected);
        clock.elapsed().as_secs_f64() * 1e3
    });
}

fn many_files(table: &mut RatioTable) {
    let work = "small files, as many as in 1 TiB";
    if !is_wanted(work) {
        return;
    }
    let limits = ShardLimits { journal_bytes: SMALL_JOURNAL_BYTES, ..ShardLimits::default() };
    let [mut large, mut small] = [(); 2].map(|()| Store::new(limits, 8));
    // Even the usual fraction of this many packs would take a trial run a minute.
    let large_bytes = if is_trial() { 16 << 30 } else { 1 << 40 };
    large.fill_with_hollow_packs(scaled(large_bytes / PACK_BYTES));
    small.fill_with_hollow_packs(scaled((4 << 30) / PACK_BYTES));
    compare(table, work, [&mut large, &mut small]);
}

fn main() {
    if is_measuring() {
        let mut table = RatioTable::new("aging", env!("CARGO_TARGET_TMPDIR"));
        small_log(&mut table);
        many_bytes(&mut table);
        many_files(&mut table);
        table.finish();
    }
}
