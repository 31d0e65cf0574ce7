//! The frames of a bulk file leave memory before the file becomes a pack, so the file can outgrow
//! the arena. Reads, the flush and recovery then take their batches from the file.

use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::join;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{AppendOptions, Engine, EngineConfig, Partition, offline};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::log::read_log;
use palisade_tests::simulated::seed_range;
use palisade_tests::world::name;
use palisade_tests::{
    Crash, FailureContext, RealWorld, SimulatedWorld, SlowPartitions, Sweep, World, batch, crash_in,
};

use crate::TARGET;
use crate::bulk_files::has_bulk_files;
use crate::packs::files_with;

const PARTITIONS: usize = 8;
const RECORD_BYTES: usize = 30_000;
const ARENA_BYTES: usize = 4 << 20;
const SLOW_LINK: Duration = Duration::from_secs(5);

/// The largest bulk file is four times the arena, and nearly every read misses the tail cache.
fn configure(config: &mut EngineConfig) {
    config.arena_bytes = ARENA_BYTES;
    config.limits.journal_bytes = 4 << 20;
    config.limits.tail_bytes_max = 64 << 10;
}

fn open(world: &impl World, slow: &SlowPartitions) -> (Engine, Vec<Partition>) {
    let engine = world.open_as(configure).expect("the engine opens");
    let partitions = world.run(slow.open(&engine));
    world.run(slow.check(&engine));
    (engine, partitions)
}

/// The pauses let the simulated disk create files, as a real one does beside larger ones.
fn append(world: &SimulatedWorld, slow: &SlowPartitions, partitions: &[Partition], rounds: u64) {
    for _ in 0..rounds {
        world.run(slow.append_rounds(partitions, 1));
        world.runtime().run_for(Duration::from_millis(10));
    }
}

/// Appends until more than the whole arena has arrived since the last flush.
fn fill_beyond_arena(world: &SimulatedWorld, slow: &SlowPartitions) -> (Engine, Vec<Partition>) {
    let (engine, partitions) = open(world, slow);
    let progress =
        || (engine.metrics().shards[0].flushes, engine.metrics().shards[0].journal_bytes);
    let mut at_flush = progress();
    while progress().1 - at_flush.1 <= ARENA_BYTES as u64 {
        assert!(progress().1 < 64 << 20, "the files do not outgrow the arena");
        append(world, slow, &partitions, 1);
        if progress().0 != at_flush.0 {
            at_flush = progress();
        }
    }
    (engine, partitions)
}

fn bytes_of(world: &impl World, extension: &str) -> Vec<usize> {
    files_with(world, extension).iter().map(|file| world.read_file(file).len()).collect()
}

/// The bulk file with a record, and the record's position.
fn find_in_bulk_file(world: &SimulatedWorld, record: &[u8]) -> (PathBuf, u64) {
    let find = |file: PathBuf| {
        let position = world.read_file(&file).windows(16).position(|it| record.starts_with(it))?;
        Some((file, position as u64))
    };
    files_with(world, "bulk").into_iter().find_map(find).expect("a bulk file has the record")
}

/// Unlike `SlowPartitions::check`, this may run beside appends.
async fn check_records(slow: &SlowPartitions, partition: &Partition) {
    let end = partition.watermarks().committed.0;
    let log = read_log(partition).await.expect("the read succeeds");
    let records = log.records();
    for offset in log.log_start..end {
        let expected = slow.record(partition.id().index.0 as usize, offset);
        assert!(records.get(&offset) == Some(&expected), "the record at {offset} differs");
    }
}

/// Checks that a search by time finds the first batch with each of the newest append times.
async fn check_times(partition: &Partition) {
    let log = read_log(partition).await.expect("the read succeeds");
    for same_time in log.batches.chunk_by(|a, b| a.append_time() == b.append_time()).rev().take(20)
    {
        let found = partition.offset_at(same_time[0].append_time()).await;
        assert_eq!(found.expect("the search succeeds"), same_time[0].base_offset());
    }
}

#[test]
fn file_outgrows_the_arena_and_stays_readable() {
    for short_share in [0.0, 0.3] {
        let world = SimulatedWorld::new(1);
        let slow = SlowPartitions::new(PARTITIONS, RECORD_BYTES).with_short_records(short_share);

        let (engine, partitions) = fill_beyond_arena(&world, &slow);

        assert!(engine.metrics().shards[0].journal_memory_bytes < ARENA_BYTES as u64 / 16);
        let in_place_bytes = engine.metrics().shards[0].in_place_bytes;
        // A reader that is so far behind asks for a flush, which must not finish before the reads.
        world.storage().inject(Fault::new(DiskOperation::Link, FaultKind::Delay(SLOW_LINK)));
        world.run(slow.check(&engine));
        world.run(check_times(&partitions[0]));
        assert_eq!(engine.metrics().shards[0].in_place_bytes, in_place_bytes);
        world.runtime().run_for(SLOW_LINK);
        assert!(engine.metrics().shards[0].in_place_bytes - in_place_bytes > 3 << 20);
        world.run(slow.check(&engine));
    }
}

#[test]
fn evicted_frames_survive_a_crash() {
    for crash in Crash::ALL {
        let world = SimulatedWorld::new(2);
        let slow = SlowPartitions::new(PARTITIONS, RECORD_BYTES).with_short_records(0.3);
        let _running = fill_beyond_arena(&world, &slow);

        world.crash(crash);

        open(&world, &slow);
    }
}

#[test]
fn recovery_on_a_full_disk_takes_the_unused_space_of_bulk_files() {
    for operation in (1..400).step_by(13) {
        let _name = FailureContext::new(format!("second crash at operation {operation}"));
        let world = SimulatedWorld::new(operation);
        let slow = SlowPartitions::new(PARTITIONS, RECORD_BYTES).with_short_records(0.3);
        let _running = fill_beyond_arena(&world, &slow);
        world.crash(Crash::LoseUnsynced);
        let space = world.storage().space();
        world.storage().set_capacity_bytes(space.total_bytes - space.available_bytes + (1 << 20));
        crash_in(&world, operation);
        world.run_to_crash(async { drop(world.run_open().await) });
        world.crash(Crash::Mixed);

        let engine = world.open_as(configure).expect("the engine opens");

        let faults = &engine.report().journal_faults;
        assert!(faults.iter().all(|fault| !fault.kind.is_damage()), "{faults:?}");
        world.run(slow.check(&engine));
    }
}

/// The packed partitions need little space here, so the other one meets the full disk first.
#[test]
fn replay_into_a_segment_takes_the_unused_space_of_bulk_files() {
    const RECORDS: u64 = 40;
    for free_bytes in (0..512 << 10).step_by(64 << 10) {
        let _name = FailureContext::new(format!("{free_bytes} bytes free"));
        let world = SimulatedWorld::new(6);
        let slow = SlowPartitions::new(PARTITIONS, RECORD_BYTES);
        let (engine, partitions) = fill_beyond_arena(&world, &slow);
        let flushes = engine.metrics().shards[0].flushes;
        while engine.metrics().shards[0].flushes == flushes {
            append(&world, &slow, &partitions, 1);
        }
        let own_files = world.run(engine.open_partition(&name("empty/0"))).expect("it is open");
        for _ in 0..RECORDS {
            let appending =
                own_files.append(batch(&[vec![7; 2_000].into()]), AppendOptions::default());
            world.run(appending).expect("the append succeeds");
        }
        world.crash(Crash::LoseUnsynced);
        let space = world.storage().space();
        world.storage().set_capacity_bytes(space.total_bytes - space.available_bytes + free_bytes);

        let engine = world.open_as(configure).expect("the engine opens");

        let own_files = world.run(engine.open_partition(&name("empty/0"))).expect("it opens");
        assert_eq!(own_files.watermarks().committed.0, RECORDS);
    }
}

#[test]
fn real_files_outgrow_the_arena_and_are_read_offline() {
    let world = RealWorld::new(TARGET);
    let slow = SlowPartitions::new(PARTITIONS, RECORD_BYTES).with_short_records(0.1);
    let (engine, partitions) = open(&world, &slow);
    if !has_bulk_files(&world) {
        return;
    }
    let is_large =
        |pack: &PathBuf| pack.metadata().is_ok_and(|file| file.len() > ARENA_BYTES as u64);

    // A busy disk takes longer to create the larger files.
    let mut records = 0;
    while !files_with(&world, "pack").iter().any(is_large) {
        assert!(records < 4_000, "the files do not outgrow the arena");
        world.run(slow.append_rounds(&partitions, 200));
        records += 200;
    }

    world.run(slow.check(&engine));
    world.kill(engine);
    let (sender, batches) = std::sync::mpsc::channel();
    offline::read(&world.directory(), &SlowPartitions::name(0), None, move |batch| {
        sender.send(batch.clone()).expect("the test listens");
        std::ops::ControlFlow::Continue(())
    })
    .expect("the partition is readable");
    let is_expected = |batch: palisade_engine::StoredBatch| {
        batch.iter().all(|(offset, record)| record == slow.record(0, offset.0))
    };
    assert_eq!(batches.try_iter().map(is_expected).collect::<Vec<_>>(), vec![true; records]);
    world.close(open(&world, &slow).0);
}

#[test]
fn flush_copies_evicted_frames_if_their_file_cannot_be_linked() {
    let world = SimulatedWorld::new(3);
    let slow = SlowPartitions::new(PARTITIONS, RECORD_BYTES).with_short_records(0.3);
    let (engine, _) = fill_beyond_arena(&world, &slow);
    let before = engine.metrics().shards[0];
    world.storage().inject(Fault::new(DiskOperation::Link, FaultKind::Io).for_ever());

    world.runtime().run_for(Duration::from_secs(15));

    let after = engine.metrics().shards[0];
    assert_eq!((after.flushes, after.in_place_bytes), (before.flushes + 1, before.in_place_bytes));
    world.run(slow.check(&engine));
    world.crash(Crash::LoseUnsynced);
    open(&world, &slow);
}

#[test]
fn damaged_evicted_batch_is_reported_alone_and_flushed() {
    let world = SimulatedWorld::new(4);
    let slow = SlowPartitions::new(PARTITIONS, RECORD_BYTES);
    let (engine, partitions) = fill_beyond_arena(&world, &slow);
    let offset = partitions[2].watermarks().committed.0 - 5;
    let (file, position) = find_in_bulk_file(&world, &slow.record(2, offset));
    let flushes = engine.metrics().shards[0].flushes;

    world.flip(&file, position, 1);
    let log = world.run(read_log(&partitions[2])).expect("the other records are readable");

    let damage: Vec<_> = log.damage.iter().map(|it| (&it.path, it.offsets.clone())).collect();
    assert_eq!(damage, [(&file, offset..offset + 1)]);
    world.runtime().run_for(Duration::from_secs(1));
    assert_eq!(engine.metrics().shards[0].flushes, flushes + 1);
    assert_eq!(world.run(slow.check_readable(&engine)).len(), 1);
}

#[test]
fn large_files_are_given_up_without_traffic_or_when_space_is_short() {
    let endings: [fn(&SimulatedWorld); 2] = [
        |world| world.runtime().run_for(Duration::from_secs(15)),
        |world| {
            let space = world.storage().space();
            world.storage().set_capacity_bytes((space.total_bytes - space.available_bytes) / 5 * 6);
            world.runtime().run_for(Duration::from_secs(5));
        },
    ];
    for end in endings {
        let world = SimulatedWorld::new(5);
        let slow = SlowPartitions::new(PARTITIONS, RECORD_BYTES);
        let (engine, _) = fill_beyond_arena(&world, &slow);
        assert!(engine.metrics().shards[0].unused_bulk_bytes > ARENA_BYTES as u64);
        assert_eq!(
            engine.metrics().shards[0].journal_file_bytes,
            bytes_of(&world, "journal")[0] as u64
        );

        end(&world);

        let sizes = bytes_of(&world, "bulk");
        assert!(sizes.iter().all(|bytes| *bytes < ARENA_BYTES / 2), "{sizes:?}");
        world.run(slow.check(&engine));
    }
}

#[test]
fn random_appends_reads_changes_and_crashes_lose_nothing() {
    for seed in seed_range(Sweep::chosen().seeds(0..12)) {
        let _name = FailureContext::new(format!("seed {seed}"));
        let world = SimulatedWorld::new(seed);
        let mut random = fastrand::Rng::with_seed(seed);
        let slow = SlowPartitions::new(PARTITIONS, random.usize(8_000..60_000))
            .with_short_records(random.f64() / 2.0);
        for _ in 0..2 {
            let (_engine, partitions) = open(&world, &slow);
            crash_in(&world, random.u64(1..3_000));
            world.run_to_crash(async {
                loop {
                    slow.append_rounds(&partitions, random.u64(1..12)).await;
                    let partition = &partitions[random.usize(..PARTITIONS)];
                    let end = partition.watermarks().committed.0;
                    match random.u8(..8) {
                        0 => slow.truncate(partition, end - 1).await,
                        1 | 2 => slow.trim(partition, end - 1).await,
                        3 | 4 => check_times(partition).await,
                        _ => {
                            let appends = slow.append_rounds(&partitions, 4);
                            join(check_records(&slow, partition), appends).await;
                        }
                    }
                }
            });
            world.crash(random.choice(Crash::ALL).unwrap());
        }
        open(&world, &slow);
    }
}
