//! Garbage collection frees the space of trimmed and deleted records, and nothing else.

use std::time::Duration;

use palisade_engine::error::AppendError;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{Engine, EngineConfig, Partition, Setting, offline};
use palisade_tests::real::run_real;
use palisade_tests::slow_partitions::{medium_journal, small_journal};
use palisade_tests::{
    Child, RealWorld, SimulatedWorld, SlowPartitions, World, crash_everywhere, crash_in,
};

use crate::TARGET;
use crate::packs::{files_with, fill, open};

/// Garbage is collected within this time.
const COLLECTED_WITHIN: Duration = Duration::from_secs(3);

/// Leaves one partition with a few records, one with half of them, and deletes the others.
async fn drop_most(slow: &SlowPartitions, engine: &Engine, partitions: &[Partition]) {
    let end = partitions[0].watermarks().log_end.0;
    slow.trim(&partitions[0], end - 2).await;
    slow.truncate(&partitions[1], end / 2).await;
    for partition in &partitions[2..] {
        slow.delete(engine, partition).await;
    }
}

#[test]
fn space_falls_below_twice_the_live_bytes() {
    let world = SimulatedWorld::new(1);
    let slow = SlowPartitions::new(8, 1_000);
    let (engine, partitions) = fill(&world, &slow, 200);

    world.run(drop_most(&slow, &engine, &partitions));
    world.runtime().run_for(COLLECTED_WITHIN);

    let metrics = engine.metrics().shards[0];
    assert!(metrics.pack_bytes <= 2 * 102 * 1_100, "{metrics:?}");
    assert_eq!(files_with(&world, "pack").len() as u64, metrics.packs);
    world.run(slow.check(&engine));
    world.run(slow.delete(&engine, &partitions[0]));
    world.run(slow.delete(&engine, &partitions[1]));
    world.runtime().run_for(COLLECTED_WITHIN);
    assert_eq!(files_with(&world, "pack").len(), 0);
}

/// Returns the disk operations that a trim and its collection take, and the number of packs. The
/// trimmed partition is only in the first packs.
fn cost_of_a_trim_beside(rounds: u64) -> (u64, u64) {
    let world = SimulatedWorld::new(7);
    let slow = SlowPartitions::new(8, 8_000);
    let (engine, partitions) = fill(&world, &slow, 4);
    world.run(slow.append_rounds(&partitions[1..], rounds));
    let mut operations = 0;
    // The first collection also loads the summaries of the packs.
    for to in [1, 2] {
        world.runtime().run_for(COLLECTED_WITHIN);
        let before = world.storage().operations();
        world.run(slow.trim(&partitions[0], to));
        world.runtime().run_for(COLLECTED_WITHIN);
        operations = world.storage().operations() - before;
    }
    let metrics = engine.metrics().shards[0];
    assert!(metrics.reclaimable_bytes >= 2 * 8_000, "the collection has run: {metrics:?}");
    (operations, metrics.packs)
}

#[test]
fn trim_reads_no_index_of_an_unrelated_pack() {
    let [(small, few), (large, many)] = [30, 400].map(cost_of_a_trim_beside);

    assert!(many >= few + 30, "{few} and {many} packs");
    assert!(large <= small + 10, "{small} and {large} operations");
}

#[test]
fn truncated_records_do_not_count_towards_the_size_limit() {
    let world = SimulatedWorld::new(4);
    let slow = SlowPartitions::new(1, 1_000);
    let (engine, partitions) = fill(&world, &slow, 0);
    world.run(partitions[0].set(Setting::RetentionBytes(Some(200_000)))).unwrap();

    for kept in 1..=10 {
        world.run(slow.append_rounds(&partitions, 50));
        world.run(slow.truncate(&partitions[0], 5 * kept));
    }
    world.run(partitions[0].apply_retention()).unwrap();

    world.run(slow.check(&engine));
    let bytes: u64 = engine.partitions().iter().map(|it| it.segment_bytes).sum();
    assert!((50_000..100_000).contains(&bytes), "{bytes}");
}

#[test]
fn crash_at_any_step_of_a_collection_loses_nothing() {
    crash_everywhere(|world, operation, crash| {
        let slow = SlowPartitions::new(4, 4_000);
        let (engine, partitions) = fill(world, &slow, 14);
        crash_in(world, operation);

        let has_crashed = world.run_to_crash(async {
            drop_most(&slow, &engine, &partitions).await;
            world.runtime().sleep(COLLECTED_WITHIN).await;
            assert!(engine.metrics().shards[0].rewritten_bytes > 0);
        });

        world.crash(crash);
        let engine = open(world);
        world.runtime().run_for(COLLECTED_WITHIN);
        world.run(slow.check(&engine));
        assert_eq!(files_with(world, "pack").len() as u64, engine.metrics().shards[0].packs);
        has_crashed
    });
}

#[test]
fn full_disk_rejects_appends_until_a_trim_frees_space() {
    let world = SimulatedWorld::new(2);
    let slow = SlowPartitions::new(8, 2_000);
    world.storage().set_capacity_bytes(8 << 20);
    let (engine, partitions) = fill(&world, &slow, 1);

    let append = |partition| world.run(slow.append(partition)).err();
    let error = partitions.iter().cycle().find_map(append).expect("the disk fills up");

    assert!(matches!(error, AppendError::DiskFull { .. }), "{error}");
    assert!(engine.metrics().shards[0].pack_bytes > 3 << 20, "{:?}", engine.metrics().shards);
    for partition in &partitions[1..] {
        world.run(slow.trim(partition, partition.watermarks().log_end.0));
    }
    world.runtime().run_for(COLLECTED_WITHIN);
    world.run(slow.append_rounds(&partitions, 50));
    world.run(slow.check(&engine));
}

/// Appends until the disk stays full, and returns the number of records.
fn fill_disk(world: &SimulatedWorld, slow: &SlowPartitions, partitions: &[Partition]) -> usize {
    let burst = || {
        world.runtime().run_for(COLLECTED_WITHIN);
        partitions.iter().cycle().take_while(|it| world.run(slow.append(it)).is_ok()).count()
    };
    std::iter::repeat_with(burst).take_while(|records| *records > 0).sum()
}

#[test]
fn small_share_of_garbage_is_freed_on_a_full_disk() {
    for count in [3, 12] {
        let world = SimulatedWorld::new(5);
        let slow = SlowPartitions::new(count, 3_000);
        world.storage().set_capacity_bytes(8 << 20);
        let (engine, partitions) = fill(&world, &slow, 0);
        let deleted = fill_disk(&world, &slow, &partitions) / count;
        let full = engine.metrics().shards[0];

        world.run(slow.delete(&engine, &partitions[0]));

        world.runtime().run_for(COLLECTED_WITHIN);
        let rewritten = engine.metrics().shards[0];
        assert!(rewritten.pack_bytes + deleted as u64 * 300 < full.pack_bytes, "{rewritten:?}");
        fill_disk(&world, &slow, &partitions[1..]);
        // The table's own growth takes some of the space on so small a disk.
        let refilled = engine.metrics().shards[0];
        assert!(refilled.reclaimable_bytes < deleted as u64 * 1_000, "{refilled:?}");
        world.run(slow.check(&engine));
    }
}

#[test]
fn small_share_of_garbage_is_reported_and_kept_until_space_is_short() {
    let world = SimulatedWorld::new(6);
    let slow = SlowPartitions::new(4, 3_000);
    let (engine, partitions) = fill(&world, &slow, 200);
    world.run(slow.delete(&engine, &partitions[0]));
    world.runtime().run_for(COLLECTED_WITHIN);
    let before = engine.metrics().shards[0];
    assert!((400_000..650_000).contains(&before.reclaimable_bytes), "{before:?}");

    // The first time, the table's obsolete commits may free enough.
    for _ in 0..2 {
        let space = world.storage().space();
        world.storage().set_capacity_bytes((space.total_bytes - space.available_bytes) / 6 * 7);
        world.runtime().run_for(COLLECTED_WITHIN);
    }

    let after = engine.metrics().shards[0];
    assert!(after.pack_bytes + 300_000 < before.pack_bytes, "{after:?}");
    assert!(after.reclaimable_bytes + 300_000 < before.reclaimable_bytes, "{after:?}");
}

#[test]
fn deletion_frees_a_disk_that_another_program_has_filled() {
    let world = SimulatedWorld::new(3);
    let slow = SlowPartitions::new(4, 4_000);
    let (engine, partitions) = fill(&world, &slow, 30);
    let space = world.storage().space();
    world.storage().set_capacity_bytes(space.total_bytes - space.available_bytes);

    for partition in &partitions {
        world.run(slow.delete(&engine, partition));
    }
    world.runtime().run_for(COLLECTED_WITHIN);

    assert_eq!(files_with(&world, "pack").len(), 0);
    world.close(engine);
}

/// The partitions of the killed process, and the records that each of them keeps.
const KILLED_PARTITIONS: usize = 24;
const KEPT_RECORDS: u64 = 150;

/// The sizes of records that are copied into packs and merged, and of those that fill bulk files.
const SMALL_BYTES: usize = 700;
const MEDIUM_BYTES: usize = 5_000;

/// The child process: appends and trims forever. It reports each trim before it starts, and each
/// round of appends once it is acknowledged.
fn append_and_trim(record_bytes: usize, journal: fn(&mut EngineConfig)) {
    let Some(directory) = Child::directory() else { return };
    let mut config = RealWorld::config(&directory);
    journal(&mut config);
    let engine = Engine::open(config).expect("the engine opens");
    let slow = SlowPartitions::new(KILLED_PARTITIONS, record_bytes);
    let partitions = run_real(slow.open(&engine));
    for (index, partition) in partitions.iter().enumerate().cycle() {
        run_real(slow.append_rounds(&partitions, 1));
        let ends = partitions.iter().map(|it| it.watermarks().log_end.0.to_string());
        let to = partition.watermarks().log_end.0.saturating_sub(KEPT_RECORDS);
        Child::report(&format!("{index} {to} {} .", ends.collect::<Vec<_>>().join(" ")));
        run_real(slow.trim(partition, to));
    }
}

#[test]
fn child_with_small_records() {
    append_and_trim(SMALL_BYTES, small_journal);
}

#[test]
fn child_with_medium_records() {
    append_and_trim(MEDIUM_BYTES, medium_journal);
}

#[test]
fn killed_process_loses_nothing_while_it_trims_and_merges() {
    kill_repeatedly("pack_garbage::child_with_small_records", SMALL_BYTES);
}

#[test]
fn killed_process_loses_nothing_while_it_trims_and_fills_bulk_files() {
    kill_repeatedly("pack_garbage::child_with_medium_records", MEDIUM_BYTES);
}

/// `PALISADE_KILLS` sets the number of kills.
fn kill_repeatedly(test: &str, record_bytes: usize) {
    let kills = std::env::var("PALISADE_KILLS").map_or(6, |it| it.parse().expect("a number"));
    let world = RealWorld::new(TARGET);
    let slow = SlowPartitions::new(KILLED_PARTITIONS, record_bytes);
    let mut random = fastrand::Rng::with_seed(kills);
    for kill in 0..kills {
        let child = Child::start(test, world.directory());
        // Some children live long enough for a garbage collection.
        let rounds = random.usize(1..if kill % 5 == 4 { 1_500 } else { 100 });
        let mut reports: Vec<_> = (0..rounds).map(|_| child.next()).collect();
        reports.extend(child.kill());
        // The kill may have cut the last report short.
        for report in reports.iter().filter_map(|report| report.strip_suffix(" .")) {
            let numbers: Vec<u64> =
                report.split(' ').map(|it| it.parse().expect("a number")).collect();
            slow.note_trim(usize::try_from(numbers[0]).expect("an index"), numbers[1]);
            numbers[2..].iter().enumerate().for_each(|(at, end)| slow.note_acknowledged(at, *end));
        }

        // Every other child recovers the directory itself.
        if kill % 2 == 1 {
            let report = offline::verify(&world.directory(), None).expect("the scan ends");
            assert!(!report.has_damage(), "{report:?}");
            world.run(slow.check(&open(&world)));
        }
    }
}
