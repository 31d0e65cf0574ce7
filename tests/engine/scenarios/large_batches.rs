//! A partition's share of the traffic decides where its batches go, not their size.

use std::time::Duration;

use futures_util::future::join_all;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{BATCH_BYTES_MAX, Engine, RecordBatch, ShardLimits, offline};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::{
    RealWorld, SimulatedWorld, SlowPartitions, World, crash_everywhere, crash_in,
};

use crate::TARGET;

fn open_with_defaults(world: &impl World) -> Engine {
    let defaults = (64 << 20, ShardLimits::default());
    world.open_as(|config| (config.arena_bytes, config.limits) = defaults).expect("it opens")
}

/// The journal takes batches of up to 273 KiB.
fn open(world: &impl World) -> Engine {
    world.open_as(|config| config.limits.journal_bytes = 4 << 20).expect("it opens")
}

#[test]
fn batches_of_any_size_stay_packed_and_are_recovered_with_a_smaller_arena() {
    let framing = RecordBatch::single(b"").unwrap().bytes();
    // The two in the middle make the largest frame of version 1, and the smallest of version 2.
    for bytes in [100 << 10, (256 << 10) - 96, (256 << 10) - 95, BATCH_BYTES_MAX] {
        let world = SimulatedWorld::new(1);
        let slow = SlowPartitions::new(7, bytes - framing);
        let engine = open_with_defaults(&world);
        let partitions = world.run(slow.open(&engine));

        world.run(slow.append_rounds(&partitions, 1));

        assert_eq!(engine.metrics().shards[0].groups, 0, "{bytes}");
        world.run(slow.check(&engine));
        world.kill(engine);
        world.run(slow.check(&world.open_as(|config| config.arena_bytes = 2 << 20).unwrap()));
    }
}

#[test]
fn large_batches_are_written_once_until_one_partition_has_most_of_the_traffic() {
    let world = SimulatedWorld::new(2);
    let slow = SlowPartitions::new(8, 270 << 10);
    let engine = open(&world);
    let partitions = world.run(slow.open(&engine));
    let append_slowly = |count: usize| {
        for partition in partitions[..count].iter().cycle().take(64) {
            world.run(slow.append(partition)).unwrap();
            world.runtime().run_for(Duration::from_millis(20));
        }
        // The last bulk file becomes a pack when the traffic has ended.
        world.runtime().run_for(Duration::from_secs(12));
        engine.metrics().shards[0]
    };

    let even = append_slowly(8);
    let skewed = append_slowly(1);

    assert!(even.in_place_bytes > 56 * (270 << 10), "{even:?}");
    assert_eq!((even.promotions, skewed.promotions), (0, 1));
    world.run(slow.check(&engine));
}

#[test]
fn real_packs_with_large_batches_pass_verification() {
    let world = RealWorld::new(TARGET);
    let slow = SlowPartitions::new(8, 1 << 20);
    let engine = open_with_defaults(&world);

    world.run(async { slow.append_rounds(&slow.open(&engine).await, 4).await });

    assert_eq!(engine.metrics().shards[0].promotions, 0);
    world.close(engine);
    let report = offline::verify(&world.directory(), None).unwrap();
    assert!(!report.has_damage(), "{report:?}");
    world.run(slow.check(&open_with_defaults(&world)));
}

#[test]
fn crash_at_any_step_loses_nothing() {
    crash_everywhere(|world, operation, crash| {
        let slow = SlowPartitions::new(4, 260 << 10);
        let engine = open(world);
        let partitions = world.run(slow.open(&engine));
        world.run(slow.append_rounds(&partitions[..1], 1));
        world.runtime().run_for(Duration::from_millis(50));
        crash_in(world, operation);

        let has_crashed = world.run_to_crash(async {
            slow.append_rounds(&partitions, 1).await;
            engine.close().await.expect("the engine closes");
        });

        world.crash(crash);
        world.run(slow.check(&open(world)));
        has_crashed
    });
}

#[test]
fn appends_end_when_a_failed_flush_freezes_the_journal() {
    let world = SimulatedWorld::new(3);
    let slow = SlowPartitions::new(24, 260 << 10);
    let engine = open(&world);
    let partitions = world.run(slow.open(&engine));
    world.storage().inject(Fault::new(DiskOperation::Link, FaultKind::Io).for_ever());
    world.storage().inject(Fault::new(DiskOperation::Open, FaultKind::Io).with_extension("pack"));

    world.run(join_all(partitions.iter().map(|partition| slow.append(partition))));

    assert!(partitions.iter().any(|partition| partition.stopped().is_some()));
    assert!(engine.metrics().shards[0].promotions > 0);
    world.storage().clear_faults();
    world.kill(engine);
    world.run(slow.check(&open(&world)));
}
