//! The bytes of trimmed, truncated and deleted records leave every file within the stated time.

use std::collections::HashSet;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use palisade_engine::{Engine, Partition};
use palisade_tests::slow_partitions::{medium_journal, small_journal};
use palisade_tests::{Crash, SimulatedWorld, SlowPartitions, World};

use crate::packs::{fill, open};

const ERASED_WITHIN: Duration = Duration::from_secs(61 * 60);

/// The offsets that `drop_some` removes from each partition.
const DROPPED: [Range<u64>; 4] = [0..23, 37..40, 0..40, 0..40];

async fn drop_some(slow: &SlowPartitions, engine: &Engine, partitions: &[Partition]) {
    slow.trim(&partitions[0], DROPPED[0].end).await;
    slow.truncate(&partitions[1], DROPPED[1].start).await;
    slow.trim(&partitions[2], DROPPED[2].end).await;
    slow.delete(engine, &partitions[3]).await;
}

/// The files that hold the start of a dropped record.
fn remains(world: &SimulatedWorld, slow: &SlowPartitions) -> Vec<PathBuf> {
    let of_partition = |(index, offsets): (usize, Range<u64>)| {
        offsets.map(move |it| slow.record(index, it)[..12].to_vec())
    };
    let starts: HashSet<_> = DROPPED.into_iter().enumerate().flat_map(of_partition).collect();
    let mut files = world.files();
    files.retain(|file| {
        world.read_file(file).windows(12).any(|it| it[..2] != [0; 2] && starts.contains(it))
    });
    files
}

#[test]
fn dropped_records_leave_packs_journals_and_segments_within_an_hour() {
    // Small and medium batches in packs, and few enough partitions for segment files.
    for (count, record_bytes) in [(12, 100), (12, 5_000), (4, 5_000)] {
        let world = SimulatedWorld::new(1);
        let slow = SlowPartitions::new(count, record_bytes);
        let engine = world.open_as(medium_journal).unwrap();
        let partition = |it| world.run(engine.open_partition(&SlowPartitions::name(it))).unwrap();
        let partitions: Vec<_> = (0..count).map(partition).collect();
        world.run(slow.append_rounds(&partitions, 40));
        world.run(drop_some(&slow, &engine, &partitions));
        world.runtime().run_for(Duration::from_secs(5));
        assert!(!remains(&world, &slow).is_empty());

        world.runtime().run_for(ERASED_WITHIN);

        assert_eq!(remains(&world, &slow), Vec::<PathBuf>::new(), "{count} of {record_bytes} B");
        world.run(slow.append_rounds(&partitions[..3], 2));
        world.crash(Crash::LoseUnsynced);
        world.run(slow.check(&open(&world)));
    }
}

#[test]
fn dropped_records_leave_the_packs_right_after_an_open() {
    let world = SimulatedWorld::new(2);
    let slow = SlowPartitions::new(12, 100);
    let (engine, partitions) = fill(&world, &slow, 40);
    world.run(drop_some(&slow, &engine, &partitions));
    world.close(engine);
    assert!(!remains(&world, &slow).is_empty());

    let engine = open(&world);
    world.runtime().run_for(Duration::from_secs(3));

    assert_eq!(remains(&world, &slow), Vec::<PathBuf>::new());
    world.run(slow.check(&engine));
}

#[test]
fn trim_inside_a_segment_frees_a_full_disk() {
    let world = SimulatedWorld::new(3);
    let slow = SlowPartitions::new(1, 50_000);
    let engine = world.open_as(|config| {
        small_journal(config);
        (config.settings.first_segment_bytes, config.settings.segment_bytes) = (4 << 20, 4 << 20);
    });
    let engine = engine.unwrap();
    let partition = world.partition(&engine);
    world.run(slow.append_rounds(std::slice::from_ref(&partition), 60));
    let space = world.storage().space();
    world.storage().set_capacity_bytes(space.total_bytes - space.available_bytes + (400 << 10));

    world.run(slow.trim(&partition, 58));
    world.runtime().run_for(Duration::from_secs(3));

    assert!(world.storage().space().available_bytes > 3 << 20);
    world.run(slow.check(&engine));
}
