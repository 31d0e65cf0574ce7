//! Runs a standalone engine with few resources and bad neighbours, and checks its progress.
//!
//! Each seed draws a small arena and journal, and a sequence of steps: crowds of waiting appends,
//! callers that abandon their waits, stalled readers, a slow device, a full disk and short runs.
//! Every accepted call must end, in its order, and the shard's work must follow the calls.

use std::any::Any;
use std::time::Duration;

use fastrand::Rng;
use futures_util::future::join_all;
use palisade_engine::compaction::Compaction;
use palisade_engine::error::AppendError;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{
    AppendOptions, Engine, Partition, Read, Record, RecordBatch, Setting, Subscription,
};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::world::name;
use palisade_tests::{FailureContext, SimulatedWorld, SlowPartitions, Sweep, World};

use crate::world::seed_range;

/// The shard's loop may run this often for each append, and for each second.
const ITERATIONS_PER_APPEND: u64 = 12;
const ITERATIONS_PER_SECOND: u64 = 100;

const ROOM_BYTES_MIN: u64 = 6 << 20;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// All logs get appends at once, and one of them the largest batch.
    Crowd,
    /// Readers take batches from all over the arena, and keep them.
    StallReaders,
    /// The engine closes while a crowd waits.
    CloseUnderLoad,
    /// A log with a size limit is written in runs of two seconds.
    ShortRuns,
    /// A compacted log with few keys fills the disk.
    FillDisk,
    /// A log fills the disk, all logs are refused, and a trim ends that.
    TrimFullDisk,
    /// The same, but the engine restarts while the disk is full.
    RestartOnFullDisk,
}

const STEPS: [Step; 10] = [
    Step::Crowd,
    Step::Crowd,
    Step::Crowd,
    Step::StallReaders,
    Step::StallReaders,
    Step::CloseUnderLoad,
    Step::ShortRuns,
    Step::FillDisk,
    Step::TrimFullDisk,
    Step::RestartOnFullDisk,
];

struct Run {
    world: SimulatedWorld,
    random: Rng,
    arena_bytes: usize,
    journal_bytes: u64,
    /// The space that a log may fill before the disk is full.
    room_bytes: u64,
    engine: Engine,
    logs: Vec<Partition>,
    /// The subscriptions and batches of the stalled readers.
    held: Vec<Box<dyn Any>>,
}

fn one_of<T: Copy>(random: &mut Rng, values: &[T]) -> T {
    values[random.usize(..values.len())]
}

fn batch_of(record_bytes: usize) -> RecordBatch {
    let value = vec![7; record_bytes];
    let mut batch = RecordBatch::builder();
    batch.push_record(&Record::new(&value).with_key(b"k")).expect("the record fits a batch");
    batch.finish()
}

/// Appends one record, and waits at every limit.
async fn append(log: &Partition, record_bytes: usize) -> Result<(), AppendError> {
    log.appender().append(batch_of(record_bytes), AppendOptions::default()).await?.await.map(drop)
}

fn open(world: &SimulatedWorld, arena_bytes: usize, journal_bytes: u64) -> Engine {
    let engine = world.open_as(|config| {
        config.arena_bytes = arena_bytes;
        config.limits.journal_bytes = journal_bytes;
        config.limits.recycled_bytes_max = 512 << 10;
    });
    engine.expect("the engine opens")
}

impl Run {
    fn new(seed: u64) -> Run {
        let mut random = Rng::with_seed(seed);
        let arena_bytes = one_of(&mut random, &[1024, 2048, 3000, 8192]) << 10;
        let journal_bytes = one_of(&mut random, &[0, 128, 128, 1024, 8192]) << 10;
        // Without a journal, each log has files of its own.
        let counts = if journal_bytes == 0 { [3, 12, 40] } else { [12, 200, 2000] };
        let log_count = one_of(&mut random, &counts);
        // The reserve must hold the smallest journal four times, and the table holds each log's row
        // in two copies and in their snapshots.
        let room_bytes = ROOM_BYTES_MIN + (4 << 20) + 1000 * log_count as u64;
        Run { random, room_bytes, ..Run::with(seed, arena_bytes, journal_bytes, log_count) }
    }

    fn with(seed: u64, arena_bytes: usize, journal_bytes: u64, log_count: usize) -> Run {
        let world = SimulatedWorld::new(seed);
        let random = Rng::with_seed(seed);
        let engine = open(&world, arena_bytes, journal_bytes);
        let logs = world.run(SlowPartitions::new(log_count, 0).open(&engine));
        let room_bytes = ROOM_BYTES_MIN;
        Run {
            world,
            random,
            arena_bytes,
            journal_bytes,
            room_bytes,
            engine,
            logs,
            held: Vec::new(),
        }
    }

    fn restart(&mut self) {
        self.world.close(self.engine.clone());
        self.held.clear();
        self.engine = open(&self.world, self.arena_bytes, self.journal_bytes);
        self.logs = self.world.run(SlowPartitions::new(self.logs.len(), 0).open(&self.engine));
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Crowd => self.crowd(),
            Step::StallReaders => self.stall_readers(),
            Step::CloseUnderLoad => self.close_under_load(),
            Step::ShortRuns => self.run_briefly(),
            Step::FillDisk => self.fill_disk(),
            Step::TrimFullDisk => self.trim_full_disk(|_| ()),
            Step::RestartOnFullDisk => self.trim_full_disk(Run::restart),
        }
    }

    /// Draws the record sizes for each log. Together they exceed the arena or the journal.
    fn draw_sizes(&mut self) -> Vec<Vec<usize>> {
        let bytes_max = one_of(&mut self.random, &[1 << 18, self.arena_bytes]) / self.logs.len();
        let bytes_max = bytes_max.min(self.arena_bytes / 8);
        let random = &mut self.random;
        let draw = |_| (0..random.u8(1..4)).map(|_| random.usize(..bytes_max)).collect();
        let mut sizes: Vec<Vec<_>> = self.logs.iter().map(draw).collect();
        let with_largest = &mut sizes[random.usize(..self.logs.len())];
        with_largest.insert(random.usize(..2), self.arena_bytes / 4 - 1000);
        sizes
    }

    /// Submits the records without waiting for their acknowledgements. Returns the last one of
    /// each log, with the offset that it must get.
    fn submit(&mut self) -> Vec<(u64, palisade_engine::Append)> {
        let sizes = self.draw_sizes();
        let submit = async |(log, sizes): (&Partition, Vec<usize>)| {
            let last_offset = log.watermarks().log_end.0 + sizes.len() as u64 - 1;
            let mut appender = log.appender().window_bytes(usize::MAX);
            let mut last = None;
            for bytes in sizes {
                let append = appender.append(batch_of(bytes), AppendOptions::default()).await;
                // This abandons the wait for the append before.
                last = Some(append.expect("no fault occurs"));
            }
            (last_offset, last.expect("each log gets a record"))
        };
        self.world.run(join_all(self.logs.iter().zip(sizes).map(submit)))
    }

    fn check_acknowledged(&self, submitted: Vec<(u64, palisade_engine::Append)>) {
        let (offsets, appends): (Vec<_>, Vec<_>) = submitted.into_iter().unzip();
        for (offset, appended) in offsets.into_iter().zip(self.world.run(join_all(appends))) {
            assert_eq!(appended.expect("no fault occurs").base_offset.0, offset);
        }
    }

    fn crowd(&mut self) {
        let delay = Duration::from_millis(one_of(&mut self.random, &[0, 5, 200]));
        let slow = Fault::new(DiskOperation::Write, FaultKind::Delay(delay)).for_ever();
        self.world
            .storage()
            .inject(slow.with_extension(one_of(&mut self.random, &["pack", "segment"])));
        let before = self.engine.metrics().shards[0];
        let began = self.world.runtime().now();

        let submitted = self.submit();
        self.check_acknowledged(submitted);

        let after = self.engine.metrics().shards[0];
        let seconds = (self.world.runtime().now() - began).as_secs() + 1;
        let appends = after.appends - before.appends;
        let iterations = after.turns - before.turns;
        assert!(
            iterations <= ITERATIONS_PER_APPEND * appends + ITERATIONS_PER_SECOND * seconds,
            "{iterations} iterations for {appends} appends in {seconds} s"
        );
        self.world.storage().clear_faults();
    }

    fn stall_readers(&mut self) {
        let record_bytes = one_of(&mut self.random, &[5_000, 40_000, 70_000]);
        let [read, other] = [(); 2].map(|()| &self.logs[self.random.usize(..self.logs.len())]);
        for _ in 0..(self.arena_bytes / record_bytes).min(100) {
            let end = read.watermarks().committed;
            let mut subscription = Subscription::new();
            subscription.insert(0, read, end);
            let answer = self.world.run(async {
                subscription.read().await;
                for log in [read, other] {
                    append(log, record_bytes).await.expect("no fault occurs");
                }
                read.read(Read::from(end)).await
            });
            self.held.push(Box::new((subscription, answer)));
        }
    }

    fn close_under_load(&mut self) {
        let submitted = self.submit();

        self.restart();

        for (log, (last_offset, _)) in self.logs.iter().zip(&submitted) {
            assert_eq!(log.watermarks().committed.0, last_offset + 1, "the close has lost appends");
        }
        self.check_acknowledged(submitted);
    }

    fn open_with(&self, log: &str, setting: Setting) -> Partition {
        let log = self.world.run(self.engine.open_partition(&name(log))).expect("it opens");
        self.world.run(log.set(setting)).expect("the setting is stored");
        log
    }

    fn run_briefly(&mut self) {
        const RECORDS_PER_RUN: u64 = 60;
        let limit = Setting::RetentionBytes(Some(100_000));
        for _ in 0..3 {
            self.restart();
            let log = self.open_with("limited/0", limit);
            self.world.runtime().run_for(Duration::from_secs(2));

            let marks = log.watermarks();
            let records = marks.log_end.0 - marks.log_start.0;
            assert!(records < RECORDS_PER_RUN, "retention has left {records} records");
            for _ in 0..RECORDS_PER_RUN {
                self.world.run(append(&log, 10_000)).expect("no fault occurs");
            }
        }
    }

    /// Shrinks the disk, and appends to `log` until it is full. Returns the disk's former size.
    fn fill_with(&self, log: &Partition) -> u64 {
        let storage = self.world.storage();
        let space = storage.space();
        // Packed partitions leave an eighth of the disk free.
        storage.set_capacity_bytes(
            (space.total_bytes - space.available_bytes) / 6 * 7 + self.room_bytes,
        );
        let mut appends = std::iter::repeat_with(|| self.world.run(append(log, 20_000)));
        let refused = appends.find_map(Result::err);
        assert!(matches!(refused, Some(AppendError::DiskFull { .. })), "{refused:?}");
        space.total_bytes
    }

    fn restore_disk(&self, total_bytes: u64, stream: &str) {
        self.world.storage().set_capacity_bytes(total_bytes);
        self.world.run(self.engine.delete_stream(stream)).expect("the stream is deleted");
        self.world.runtime().run_for(Duration::from_secs(5));
    }

    fn fill_disk(&mut self) {
        let mut without_passes = Compaction::default();
        without_passes.dirty_percent = u8::MAX;
        let log = self.open_with("compacted/0", Setting::Compaction(Some(without_passes)));
        let total_bytes = self.fill_with(&log);

        self.open_with("compacted/0", Setting::Compaction(Some(Compaction::default())));
        self.world.runtime().run_for(Duration::from_secs(150));

        let resumed = (0..50).try_for_each(|_| self.world.run(append(&log, 20_000)));
        resumed.expect("compaction has freed the disk");
        self.restore_disk(total_bytes, "compacted");
    }

    fn trim_full_disk(&mut self, while_full: impl FnOnce(&mut Run)) {
        let total_bytes =
            self.fill_with(&self.open_with("filler/0", Setting::RetentionBytes(None)));
        while_full(self);
        let log = self.world.run(self.engine.open_partition(&name("filler/0"))).expect("it opens");
        let append_to_all = || self.world.run(join_all(self.logs.iter().map(|it| append(it, 100))));
        for refused in append_to_all().into_iter().filter_map(Result::err) {
            assert!(matches!(refused, AppendError::DiskFull { .. }), "{refused}");
        }
        self.world.runtime().run_for(Duration::from_secs(60));

        let end = self.world.run(log.roll()).expect("a roll may use the reserve");
        self.world.run(log.trim(end)).expect("a trim may use the reserve");
        self.world.runtime().run_for(Duration::from_secs(60));

        // Thousands of logs that start together can fill so small a disk for a moment.
        let refused: Vec<_> =
            self.logs.iter().zip(append_to_all()).filter(|it| it.1.is_err()).collect();
        self.world.runtime().run_for(Duration::from_secs(5));
        for (log, _) in refused {
            self.world.run(append(log, 100)).expect("the trim has freed the disk");
        }
        self.restore_disk(total_bytes, "filler");
    }
}

#[test]
fn every_call_ends_beside_bad_neighbours() {
    for seed in seed_range(Sweep::chosen().seeds(0..12)) {
        let mut run = Run::new(seed);
        for number in 0..6 {
            let step = one_of(&mut run.random, &STEPS);
            let _context = FailureContext::new(format!("seed {seed}, step {number}: {step:?}"));
            run.take(step);
        }
        let _context = FailureContext::new(format!("seed {seed}, the last crowd"));
        run.crowd();
        run.world.close(run.engine.clone());
    }
}

#[test]
fn rows_of_many_logs_leave_room_for_a_trim() {
    Run::with(1, 2 << 20, 128 << 10, 2000).take(Step::TrimFullDisk);
}

#[test]
fn engine_that_restarts_on_a_full_disk_gets_a_smaller_journal() {
    let mut run = Run::with(1, 8 << 20, 8 << 20, 2000);

    run.take(Step::RestartOnFullDisk);

    let journal_bytes = run.engine.metrics().shards[0].journal_file_bytes;
    assert!((1..8 << 20).contains(&journal_bytes), "{journal_bytes}");
}

#[test]
fn logs_that_start_on_a_full_disk_leave_room_for_a_flush() {
    Run::with(1, 1 << 20, 1 << 20, 2000).take(Step::TrimFullDisk);
}

#[test]
fn logs_without_a_journal_that_start_together_leave_room_for_the_table() {
    let run = Run::with(1, 8 << 20, 0, 400);
    let storage = run.world.storage();
    let space = storage.space();
    let capacity_bytes = space.total_bytes - space.available_bytes + (16 << 20);
    storage.set_capacity_bytes(capacity_bytes);

    let appended = run.world.run(join_all(run.logs.iter().map(|log| append(log, 100))));

    assert!(appended.iter().any(Result::is_ok), "no log has started");
    for refused in appended.into_iter().filter_map(Result::err) {
        assert!(matches!(refused, AppendError::DiskFull { .. }), "{refused}");
    }
    // The reserve is a 32nd of the disk, and the table may use half of it.
    let available_bytes = storage.space().available_bytes;
    assert!(available_bytes >= capacity_bytes / 64, "{available_bytes} bytes are free");
}
