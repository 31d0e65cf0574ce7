//! Changes and searches cost no more because more is stored.

use std::time::Duration;

use futures_util::future::join_all;
use palisade_engine::{AppendOptions, Offset, Partition, RecordBatch, WallTime};
use palisade_tests::slow_partitions::medium_journal;
use palisade_tests::{SimulatedWorld, SlowPartitions, World};

use crate::packs::{fill, open};

#[test]
fn truncation_does_not_write_the_whole_history() {
    let (world, slow) = (SimulatedWorld::new(1), SlowPartitions::new(1, 100));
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
    let (world, slow) = (SimulatedWorld::new(2), SlowPartitions::new(6, 0));
    let engine = world.open_as(medium_journal).unwrap();
    let (partitions, mut times) = (world.run(slow.open(&engine)), Vec::new());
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
