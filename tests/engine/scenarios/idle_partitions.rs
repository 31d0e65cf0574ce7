//! The shard visits only partitions that have changed. Idle ones must still expire, and count in
//! the gauges.

use std::time::Duration;

use palisade_engine::{AppendOptions, Offset, Partition, PartitionSettings, RetentionLimits};
use palisade_tests::world::{name, small_segments};
use palisade_tests::{SimulatedWorld, World, batch};

const MINUTE: Duration = Duration::from_secs(60);

fn append(world: &SimulatedWorld, partition: &Partition) {
    let append = partition.append(batch(&["record".into()]), AppendOptions::default());
    world.run(append).expect("no fault occurs");
}

fn start_after(world: &SimulatedWorld, partition: &Partition, time: Duration) -> Offset {
    world.runtime().run_for(time);
    partition.watermarks().log_start
}

#[test]
fn segments_of_an_idle_partition_expire_one_after_the_other() {
    let world = SimulatedWorld::new(1);
    let aging = || world.open_as(|config| config.settings.retention.age_max = Some(10 * MINUTE));
    let engine = aging().expect("the engine opens");
    let partition = world.partition(&engine);
    for _ in 0..2 {
        append(&world, &partition);
        world.run(partition.roll()).expect("no fault occurs");
        world.runtime().run_for(2 * MINUTE);
    }
    append(&world, &partition);

    let starts = [5, 2, 2, 2].map(|minutes| start_after(&world, &partition, minutes * MINUTE));

    assert_eq!(starts, [0, 1, 2, 3].map(Offset));
}

#[test]
fn new_limits_apply_to_a_partition_that_has_long_been_idle() {
    let world = SimulatedWorld::new(2);
    let engine = world.open();
    let partition = world.partition(&engine);
    append(&world, &partition);
    let alter = |age_max| {
        let retention = RetentionLimits { bytes_max: None, age_max: Some(age_max) };
        let settings = PartitionSettings { retention, ..small_segments() };
        world.run(partition.alter(settings)).expect("no fault occurs");
    };
    alter(600 * MINUTE);
    assert_eq!(start_after(&world, &partition, 2 * MINUTE), Offset(0));

    alter(MINUTE);

    assert_eq!(start_after(&world, &partition, MINUTE), Offset(1));
}

#[test]
fn preallocated_bytes_of_the_shard_are_the_sum_over_its_partitions() {
    let world = SimulatedWorld::new(3);
    let engine = world.open();
    let open = |text| world.run(engine.open_partition(&name(text))).expect("the open succeeds");
    let partitions = ["s/0", "s/1", "s/2"].map(open);
    let sums = || {
        world.runtime().run_for(Duration::from_secs(1));
        let shard = engine.metrics().shards[0];
        let each: u64 = engine.partitions().iter().map(|it| it.preallocated_bytes).sum();
        assert_eq!(shard.unfilled_bytes + shard.next_segment_bytes, each);
        each
    };
    partitions.iter().for_each(|partition| append(&world, partition));
    let all = sums();

    world.run(engine.delete_partition(partitions[0].id())).expect("no fault occurs");
    let after_deletion = sums();
    world.run(partitions[1].roll()).expect("no fault occurs");

    assert!(all > after_deletion && after_deletion > sums(), "{all} {after_deletion}");
}
