//! The files of deleted packs become bulk files, so batches are written once even at a low rate,
//! and on XFS.

use std::time::Duration;

use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{Engine, Partition, Read, Wait, offline};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::mounted::{Mounted, XFS};
use palisade_tests::simulated::seed_range;
use palisade_tests::slow_partitions::medium_journal;
use palisade_tests::{
    Crash, FailureContext, RealWorld, SimulatedWorld, SlowPartitions, World, crash_everywhere,
    crash_in,
};

use crate::TARGET;
use crate::packs::files_with;

/// Too small for a new bulk file, unless two share a frame.
const RECORD_BYTES: usize = 28_000;
const PARTITIONS: usize = 8;

struct Stream<'a> {
    slow: &'a SlowPartitions,
    engine: Engine,
    partitions: Vec<Partition>,
}

fn slow() -> SlowPartitions {
    SlowPartitions::new(PARTITIONS, RECORD_BYTES)
}

impl<'a> Stream<'a> {
    /// Opens the engine, and checks all records.
    fn open(world: &impl World, slow: &'a SlowPartitions) -> Stream<'a> {
        let engine = world.open_as(medium_journal).expect("the engine opens");
        let faults = &engine.report().journal_faults;
        assert!(faults.iter().all(|fault| !fault.kind.is_damage()), "{faults:?}");
        let partitions = world.run(slow.open(&engine));
        world.run(slow.check(&engine));
        Stream { slow, engine, partitions }
    }

    /// Fills the pool with the packs of `rounds`.
    fn with_pool(world: &impl World, slow: &'a SlowPartitions, rounds: u64) -> Stream<'a> {
        let stream = Stream::open(world, slow);
        world.run(async {
            stream.append(rounds, 1).await;
            stream.trim().await;
            while stream.pool_bytes() == 0 {
                stream.pause(100).await;
            }
        });
        stream
    }

    async fn append(&self, rounds: u64, at_once: usize) {
        for some in (0..rounds).flat_map(|_| self.partitions.chunks(at_once)) {
            self.slow.append_rounds(some, 1).await;
        }
    }

    async fn trim(&self) {
        for partition in &self.partitions {
            self.slow.trim(partition, partition.watermarks().committed.0).await;
        }
    }

    /// Waits on the engine's clock.
    async fn pause(&self, millis: u64) {
        let first = &self.partitions[0];
        let wait = Wait::UpTo(Duration::from_millis(millis));
        first
            .read(Read { wait, ..Read::from(first.watermarks().committed) })
            .await
            .expect("it reads");
    }

    fn pool_bytes(&self) -> u64 {
        self.engine.metrics().shards[0].recycled_bytes
    }

    fn in_place_bytes(&self) -> u64 {
        self.engine.metrics().shards[0].in_place_bytes
    }
}

#[test]
fn lone_batches_are_written_once_into_deleted_packs() {
    let world = SimulatedWorld::new(1);
    let slow = slow();
    let stream = Stream::with_pool(&world, &slow, 40);
    let mut before = 0;

    // The first packs were merged, and are too large for the pool.
    for _ in 0..5 {
        before = stream.in_place_bytes();
        world.run(stream.append(30, 1));
        world.run(slow.check(&stream.engine));
        world.run(stream.trim());
        world.run(stream.pause(2_000));
    }

    let percent =
        100 * (stream.in_place_bytes() - before) / (30 * PARTITIONS * RECORD_BYTES) as u64;
    assert!(percent >= 70, "{percent} % were written once");
}

#[test]
fn deleted_packs_are_reused_on_xfs() {
    let Some(mounted) = Mounted::make(XFS, TARGET) else { return };
    let world = RealWorld::new(mounted.path().to_str().unwrap());
    let slow = slow();
    let stream = Stream::with_pool(&world, &slow, 20);

    world.run(stream.append(30, 2));

    assert!(stream.in_place_bytes() > 0);
    world.close(stream.engine);
    let report = offline::verify(&world.directory(), None).unwrap();
    assert!(!report.has_damage(), "{report:?}");
    world.close(Stream::open(&world, &slow).engine);
}

#[test]
fn pack_with_another_hard_link_is_not_overwritten() {
    let world = RealWorld::new(TARGET);
    let slow = slow();
    let stream = Stream::with_pool(&world, &slow, 10);
    let backup = tempfile::tempdir_in(TARGET).unwrap();
    // A pack that is too small for the pool may be deleted meanwhile.
    let linked = files_with(&world, "pack").into_iter().filter_map(|pack| {
        let link = backup.path().join(pack.file_name()?);
        std::fs::hard_link(pack, &link).ok().map(|()| (std::fs::read(&link).unwrap(), link))
    });
    let linked: Vec<_> = linked.collect();

    while stream.pool_bytes() > 0 {
        world.run(stream.append(3, 1));
    }

    assert!(!linked.is_empty());
    assert!(linked.iter().all(|(before, link)| *before == std::fs::read(link).unwrap()));
}

#[test]
fn pool_is_deleted_without_traffic_when_space_is_short_and_at_a_close() {
    let endings: [fn(&SimulatedWorld, &Engine); 3] = [
        |world, _| world.runtime().run_for(Duration::from_secs(11)),
        |world, _| {
            let space = world.storage().space();
            world.storage().set_capacity_bytes((space.total_bytes - space.available_bytes) / 5 * 6);
            world.runtime().run_for(Duration::from_secs(2));
        },
        |world, engine| drop(world.run(engine.close()).unwrap()),
    ];
    for end in endings {
        let world = SimulatedWorld::new(2);
        let slow = slow();
        let stream = Stream::with_pool(&world, &slow, 20);

        end(&world, &stream.engine);

        assert_eq!(
            files_with(&world, "pack").len() as u64,
            stream.engine.metrics().shards[0].packs
        );
    }
}

#[test]
fn old_records_leave_recycled_files_within_an_hour() {
    // The timing decides whether a bulk file is a recycled pack with those records.
    for seed in 3..20 {
        let world = SimulatedWorld::new(seed);
        let slow = slow();
        let stream = Stream::with_pool(&world, &slow, 20);
        world.run(stream.append(1, 1));
        let dropped: Vec<_> = (0..20).map(|offset| slow.record(7, offset)).collect();
        let is_dropped = |bytes: &[u8]| dropped.iter().any(|old| old.starts_with(bytes));
        let has_dropped =
            |file: &std::path::PathBuf| world.read_file(file).windows(12).any(is_dropped);
        if !files_with(&world, "bulk").iter().any(has_dropped) {
            continue;
        }

        world.runtime().run_for(Duration::from_secs(61 * 60));

        assert_eq!(world.files().into_iter().find(has_dropped), None, "seed {seed}");
        world.crash(Crash::LoseUnsynced);
        Stream::open(&world, &slow);
        return;
    }
    panic!("no seed has recycled a pack with the dropped records");
}

#[test]
fn crash_at_any_step_of_a_reuse_loses_nothing() {
    crash_everywhere(|world, operation, crash| {
        let slow = slow();
        let stream = Stream::with_pool(world, &slow, 6);
        crash_in(world, operation);

        let has_crashed = world.run_to_crash(async {
            while stream.in_place_bytes() == 0 {
                assert!(stream.partitions[0].watermarks().committed.0 < 30, "no file is reused");
                stream.append(1, 1).await;
            }
        });

        world.crash(crash);
        Stream::open(world, &slow);
        has_crashed
    });
}

#[test]
fn shard_count_changes_after_a_kill_with_frames_in_a_recycled_file() {
    let world = SimulatedWorld::new(5);
    let slow = slow();
    let stream = Stream::with_pool(&world, &slow, 20);
    while stream.in_place_bytes() == 0 {
        assert!(stream.partitions[0].watermarks().committed.0 < 50, "no file is reused");
        world.run(stream.append(1, 1));
    }
    world.run(stream.append(1, 1));
    world.kill(stream.engine);

    let engine = world.open_as(|config| config.shards = 3).expect("the engine opens");

    world.run(slow.check(&engine));
    let packs: u64 = engine.metrics().shards.iter().map(|shard| shard.packs).sum();
    assert_eq!(files_with(&world, "pack").len() as u64, packs);
}

#[test]
fn batches_are_copied_if_a_pack_cannot_be_renamed() {
    let world = SimulatedWorld::new(4);
    let slow = slow();
    let stream = Stream::with_pool(&world, &slow, 10);
    world
        .storage()
        .inject(Fault::new(DiskOperation::Rename, FaultKind::Io).with_extension("pack").for_ever());

    world.run(stream.append(10, 1));

    assert_eq!(stream.in_place_bytes(), 0);
    world.crash(Crash::Mixed);
    Stream::open(&world, &slow);
}

/// Files are reused many times, so they hold stale frames of the same journal and of earlier ones.
#[test]
fn random_appends_trims_truncations_and_crashes_lose_nothing() {
    for seed in seed_range(0..12) {
        let _name = FailureContext::new(format!("seed {seed}"));
        let world = SimulatedWorld::new(seed);
        let mut random = fastrand::Rng::with_seed(seed);
        let slow = SlowPartitions::new(PARTITIONS, random.usize(10_000..50_000));
        for _ in 0..3 {
            let stream = Stream::open(&world, &slow);
            crash_in(&world, random.u64(1..2_000));
            world.run_to_crash(async {
                loop {
                    stream.append(random.u64(1..12), random.usize(1..4)).await;
                    let partition = &stream.partitions[random.usize(..PARTITIONS)];
                    match random.u8(..4) {
                        0 => slow.truncate(partition, partition.watermarks().committed.0 - 1).await,
                        _ => stream.trim().await,
                    }
                    stream.pause(random.u64(1..1_500)).await;
                }
            });
            world.crash(random.choice(Crash::ALL).unwrap());
        }
        Stream::open(&world, &slow);
    }
}
