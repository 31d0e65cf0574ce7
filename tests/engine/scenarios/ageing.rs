//! Changes and searches cost no more because more is stored.

use std::time::Duration;

use futures_util::future::join_all;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{AppendOptions, Offset, Partition, RecordBatch, WallTime};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::slow_partitions::medium_journal;
use palisade_tests::{SimulatedWorld, SlowPartitions, World};

use crate::packs::{files_with, fill, open};

#[test]
fn truncation_does_not_write_the_whole_history() {
    let world = SimulatedWorld::new(1);
    let slow = SlowPartitions::new(1, 100);
    let (engine, partitions) = fill(&world, &slow, 0);

    let costs = [0, 1, 2, 3].map(|part| {
        let before = world.storage().written_bytes();
        for kept in 1..=128 {
            world.run(slow.append_rounds(&partitions, 2));
            world.run(slow.truncate(&partitions[0], 128 * part + kept));
        }
        world.storage().written_bytes() - before
    });

    assert!(costs[3] < costs[0] * 3 / 2, "{costs:?}");
    world.run(slow.append_rounds(&partitions, 1));
    world.kill(engine);
    world.run(slow.check(&open(&world)));
}

#[test]
fn search_by_timestamp_after_a_restart_reads_little() {
    let world = SimulatedWorld::new(2);
    let slow = SlowPartitions::new(6, 0);
    let engine = world.open_as(medium_journal).unwrap();
    let partitions = world.run(slow.open(&engine));
    let mut times = Vec::new();
    let batch = RecordBatch::single(&vec![1; 20_000]).unwrap();
    for _ in 0..300 {
        // The clients' clock is a minute slow.
        let client_time = WallTime(engine.clock().wall().0 - 60_000_000);
        let options = AppendOptions { client_time, ..AppendOptions::default() };
        let append = async |it: &Partition| it.append(batch.clone(), options).await.unwrap();
        world.run(join_all(partitions.iter().map(append)));
        world.runtime().run_for(Duration::from_millis(20));
        times.push(client_time);
    }
    world.kill(engine);
    let engine = world.open_as(medium_journal).unwrap();
    let log = &world.run(slow.open(&engine))[3];
    let search = |time| world.run(log.offset_at_timestamp(time)).unwrap();
    let before = world.storage().operations();

    assert_eq!(search(times[240]), Some(Offset(240)));

    let operations = world.storage().operations() - before;
    assert!(operations < 50, "{operations} operations");
    // The last records are missing from the stored index.
    for offset in (0..300).map(|step| step * 7 % 300) {
        assert_eq!(search(times[offset]), Some(Offset(offset as u64)));
    }
    assert_eq!(search(WallTime(times[299].0 + 1)), None);
}

#[test]
fn longer_rows_are_saved_less_often() {
    let saves = [0, 100].map(|epochs| {
        let world = SimulatedWorld::new(3);
        let slow = SlowPartitions::new(24, 16 << 10);
        let engine = world.open_as(medium_journal).unwrap();
        let partitions = world.run(slow.open(&engine));
        for kept in 1..=epochs {
            world.run(SlowPartitions::new(24, 1).append_rounds(&partitions, 2));
            world.run(join_all(partitions.iter().map(|it| slow.truncate(it, kept))));
        }
        let before = engine.metrics().shards[0].checkpoints;
        for some in (0..80).flat_map(|_| partitions.chunks(8)) {
            world.run(slow.append_rounds(some, 1));
            world.runtime().run_for(Duration::from_millis(5));
        }
        engine.metrics().shards[0].checkpoints - before
    });

    assert!(saves[1] < saves[0] * 3 / 4, "{saves:?}");
}

#[test]
fn open_lists_the_packs_once() {
    let world = SimulatedWorld::new(4);
    let slow = SlowPartitions::new(6, 100);
    world.close(fill(&world, &slow, 3).0);
    let shard = files_with(&world, "pack")[0].parent().unwrap().to_owned();

    world.storage().inject(Fault::new(DiskOperation::List, FaultKind::Io).under(shard).after(1));

    world.run(slow.check(&open(&world)));
}
