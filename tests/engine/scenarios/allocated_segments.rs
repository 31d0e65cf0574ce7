//! Segments are only allocated if large groups fill them faster than zeros could, or if small groups
//! reach them through the journal. They must still keep every acknowledged record.

use bytes::Bytes;
use futures_util::future::join_all;
use palisade_engine::error::AppendError;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::status::ShardMetrics;
use palisade_engine::{AppendOptions, Engine, Partition};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::mounted::{EXT4, FileSystem, Mounted, XFS};
use palisade_tests::world::name;
use palisade_tests::{
    Crash, RealWorld, SimulatedWorld, Workload, World, batch, crash_everywhere, crash_in, read_log,
};

const LARGE_BYTES: usize = 250_000;
const SMALL_BYTES: usize = 2_000;

/// One partition and its acknowledged records.
struct Served {
    engine: Engine,
    partition: Partition,
    workload: Workload,
    acknowledged: Vec<Bytes>,
}

impl Served {
    fn open(world: &impl World) -> Served {
        let engine = world.open_as(|config| {
            config.limits.journal_bytes = 256 << 10;
            config.settings.first_segment_bytes = 1 << 20;
            config.settings.segment_bytes = 4 << 20;
        });
        Served::on(world, engine.expect("the engine opens"))
    }

    fn on(world: &impl World, engine: Engine) -> Served {
        let partition = world.run(engine.open_partition(&name("s/0"))).expect("the open succeeds");
        Served { engine, partition, workload: Workload::new(1), acknowledged: Vec::new() }
    }

    fn metrics(&self) -> ShardMetrics {
        self.engine.metrics().shards[0]
    }

    /// Appends `count` records concurrently. A full disk may refuse some.
    async fn append(&mut self, count: usize, record_bytes: usize) {
        let records: Vec<_> = (0..count).map(|_| self.workload.record(record_bytes)).collect();
        let append = |one| self.partition.append(batch(one), AppendOptions::default());
        let answers = join_all(records.chunks(1).map(append)).await;
        for (record, answer) in records.into_iter().zip(answers) {
            match answer {
                Ok(_) => self.acknowledged.push(record),
                Err(error) => assert!(matches!(error, AppendError::DiskFull { .. }), "{error}"),
            }
        }
    }

    /// Appends more than fits in the first segment, so that appends wait for the second.
    async fn outrun(&mut self) {
        self.append(5, LARGE_BYTES).await;
    }

    async fn trickle(&mut self) {
        for _ in 0..200 {
            self.append(1, SMALL_BYTES).await;
        }
    }
}

fn assert_kept(world: &impl World, acknowledged: &[Bytes]) {
    let reopened = Served::open(world);
    let log = world.run(read_log(&reopened.partition)).expect("the read succeeds");
    assert!(log.whole().starts_with(acknowledged));
    world.close(reopened.engine);
}

#[test]
fn crash_around_an_allocated_segment_loses_nothing() {
    crash_everywhere(|world, operation, crash| {
        let mut served = Served::open(world);
        crash_in(world, operation);

        let has_crashed = world.run_to_crash(async {
            served.outrun().await;
            served.append(1, LARGE_BYTES).await;
        });

        assert!(has_crashed || served.metrics().allocated_segments > 0);
        world.crash(crash);
        assert_kept(world, &served.acknowledged);
        has_crashed
    });
}

#[test]
fn lone_small_groups_go_through_the_journal_into_allocated_segments() {
    let world = SimulatedWorld::new(1);
    let mut served = Served::open(&world);
    while served.metrics().rolls < 1 {
        world.run(served.trickle());
    }
    let bytes_before = world.storage().written_bytes();
    let records_before = served.acknowledged.len();

    while served.metrics().rolls < 3 {
        world.run(served.trickle());
    }

    // A record takes a block of the journal and its own bytes, and no zeros.
    let records = (served.acknowledged.len() - records_before) as u64;
    let bytes_each = (world.storage().written_bytes() - bytes_before) / records;
    assert!(bytes_each < 4096 + SMALL_BYTES as u64 * 5 / 4, "{bytes_each}");
    world.crash(Crash::Mixed);
    assert_kept(&world, &served.acknowledged);
}

#[test]
fn lone_log_has_no_journal_while_its_segments_are_small() {
    let world = SimulatedWorld::new(1);
    let engine = world.open_as(|config| config.limits.journal_bytes = 64 << 20);
    let mut served = Served::on(&world, engine.expect("the engine opens"));

    world.run(served.trickle());

    let metrics = served.metrics();
    assert_eq!((metrics.allocated_segments, metrics.journal_file_bytes), (0, 0));
}

const GROWING_JOURNAL_BYTES: u64 = 1 << 20;

/// Appends to a lone log until its frames have gone round their part of the journal.
fn serve_from_a_part_of_the_journal(world: &SimulatedWorld) -> Served {
    let engine = world.open_as(|config| {
        config.limits.journal_bytes = GROWING_JOURNAL_BYTES;
        config.settings.first_segment_bytes = 512 << 10;
        config.settings.segment_bytes = 4 << 20;
    });
    let mut served = Served::on(world, engine.expect("the engine opens"));
    while served.metrics().journal_bytes < GROWING_JOURNAL_BYTES / 3 * 2 {
        assert!(served.acknowledged.len() < 500, "the log does not use the journal");
        world.run(served.append(1, 10 * SMALL_BYTES));
    }
    served
}

/// Starts a second partition, and appends to both.
async fn crowd(served: &mut Served, rounds: usize) {
    let second = served.engine.open_partition(&name("s/1")).await.expect("the open succeeds");
    for _ in 0..rounds {
        let other = second.append(batch(&["other".into()]), AppendOptions::default());
        served.append(1, SMALL_BYTES).await;
        other.await.expect("the append succeeds");
    }
}

#[test]
fn lone_log_uses_a_part_of_the_journal_until_a_second_one_starts() {
    let world = SimulatedWorld::new(1);
    let mut served = serve_from_a_part_of_the_journal(&world);
    let files = world.files();
    let journal = files.iter().find(|path| path.extension().is_some_and(|it| it == "journal"));
    let has_frames_in_second_half = || {
        let bytes = world.read_file(journal.expect("it exists"));
        bytes[bytes.len() / 2..].iter().any(|byte| *byte != 0)
    };
    assert!(!has_frames_in_second_half());

    world.run(crowd(&mut served, 400));

    assert!(has_frames_in_second_half());
    world.crash(Crash::Mixed);
    assert_kept(&world, &served.acknowledged);
}

#[test]
fn crash_while_the_journal_is_extended_loses_nothing() {
    crash_everywhere(|world, operation, crash| {
        let mut served = serve_from_a_part_of_the_journal(world);
        crash_in(world, operation);

        let has_crashed = world.run_to_crash(crowd(&mut served, 4));

        world.crash(crash);
        assert_kept(world, &served.acknowledged);
        has_crashed
    });
}

/// In an allocated segment, a sync of another file does not make small groups durable. That also
/// holds after a restart.
#[test]
fn small_groups_after_large_ones_use_the_journal_and_survive_a_power_cut() {
    for is_reopened in [false, true] {
        let world = SimulatedWorld::new(2);
        let mut served = Served::open(&world);
        world.run(served.outrun());
        if is_reopened {
            world.close(served.engine);
            served = Served { acknowledged: served.acknowledged, ..Served::open(&world) };
        }

        // A shard creates its journal once it has a second partition.
        let other =
            world.run(served.engine.open_partition(&name("s/1"))).expect("the open succeeds");
        let record = batch(&[served.workload.record(1)]);
        world.run(other.append(record, AppendOptions::default())).expect("the append succeeds");

        world.run(served.trickle());

        assert!(served.metrics().stored_groups > 2, "{:?}", served.metrics());
        world.crash(Crash::LoseUnsynced);
        assert_kept(&world, &served.acknowledged);
    }
}

#[test]
fn allocation_on_a_full_disk_refuses_appends_until_space_is_free() {
    let world = SimulatedWorld::new(3);
    let mut served = Served::open(&world);
    let fault = Fault::new(DiskOperation::Length, FaultKind::NoSpace);
    world.storage().inject(fault.with_extension("segment"));

    world.run(served.outrun());
    let taken = served.acknowledged.len();
    world.runtime().run_for(std::time::Duration::from_secs(2));
    world.run(served.outrun());

    assert_eq!((taken, served.acknowledged.len()), (4, 9));
    world.crash(Crash::Mixed);
    assert_kept(&world, &served.acknowledged);
}

/// XFS is excluded because it can lose synced writes to such a segment
/// (`docs/STORAGE.md#segment-allocation`).
#[test]
fn real_segments_are_allocated_only_on_ext4_and_keep_their_records() {
    for (kind, is_trusted) in [(FileSystem { bytes: 200 << 20, ..EXT4 }, true), (XFS, false)] {
        let Some(mounted) = Mounted::make(kind, crate::TARGET) else { continue };
        let world = RealWorld::new(mounted.path().to_str().expect("the path is UTF-8"));
        let mut served = Served::open(&world);

        world.run(served.append(20, LARGE_BYTES));
        world.run(served.trickle());

        let is_allocated = served.metrics().allocated_segments > 0;
        assert_eq!(is_allocated, is_trusted && served.engine.report().is_ring);
        world.kill(served.engine);
        assert_kept(&world, &served.acknowledged);
    }
}
