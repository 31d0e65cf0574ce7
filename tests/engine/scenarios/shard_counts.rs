//! A data directory keeps its records through any change in the number of shards.

use std::time::Duration;

use palisade_engine::error::OpenError;
use palisade_engine::{Engine, EngineConfig};
use palisade_tests::simulated::{DIRECTORY, open_simulated};
use palisade_tests::{Crash, RealWorld, SimulatedWorld, SlowPartitions, World};

use crate::TARGET;
use crate::packs::{files_with, fill, open};
use crate::tables::open_shards;

#[test]
fn records_survive_the_merges_after_each_change_of_the_count() {
    let world = SimulatedWorld::new(1);
    let slow = SlowPartitions::new(12, 100);
    let mut rewritten_bytes = 0;
    // Each run leaves one pack on each shard.
    for (run, shards) in [3; 12].into_iter().chain([1, 3, 2, 5, 4, 1]).enumerate() {
        let engine = world.run(open_shards(&world, shards));
        let partitions = world.run(slow.open(&engine));
        world.run(slow.append_rounds(&partitions, 1));
        world.runtime().run_for(Duration::from_secs(2));

        world.run(slow.check(&engine));
        rewritten_bytes += engine.metrics().shards[0].rewritten_bytes;
        if run % 2 == 0 { world.close(engine) } else { world.crash(Crash::LoseUnsynced) }
    }
    assert!(rewritten_bytes > 0, "no packs were merged");
}

#[test]
fn directory_keeps_its_count_unless_one_is_given() {
    let world = RealWorld::new(TARGET);
    for shards in [3, 5] {
        let engine = world.open_as(|config| config.shards = shards).unwrap();
        world.partition(&engine);
        world.close(engine);

        let builder = Engine::builder(world.directory());

        assert_eq!(builder.config().shards, shards);
        assert_eq!(builder.shards(2).arena_bytes(1 << 20).config().shards, 2);
    }
}

#[test]
fn new_directory_gets_no_more_shards_than_fit_in_memory() {
    let builder = Engine::builder(RealWorld::new(TARGET).directory());

    assert_eq!(builder.arena_bytes(1 << 50).config().shards, 1);
}

#[test]
fn change_without_space_for_the_copy_names_the_count_that_works() {
    let world = SimulatedWorld::new(2);
    let slow = SlowPartitions::new(8, 2_000);
    world.close(fill(&world, &slow, 100).0);
    let space = world.storage().space();
    world.storage().set_capacity_bytes(space.total_bytes - space.available_bytes + (1 << 20));

    let environments = (0..2).map(|_| world.machine().environment(4 << 20)).collect();
    let error = world.run(open_simulated(environments, EngineConfig::new(DIRECTORY))).unwrap_err();

    assert!(matches!(error, OpenError::DiskFull { .. }), "{error}");
    assert!(error.to_string().contains("still opens with 1"), "{error}");
    world.run(slow.check(&open(&world)));
}

#[test]
fn truncated_pack_costs_the_same_records_with_any_count() {
    let world = SimulatedWorld::new(3);
    let slow = SlowPartitions::new(5, 900);
    world.close(fill(&world, &slow, 40).0);
    let packs = files_with(&world, "pack");
    let pack = packs.iter().max_by_key(|pack| world.read_file(pack).len()).unwrap();
    world.set_length(pack, world.read_file(pack).len() as u64 / 2);

    let lost = [1, 3, 2].map(|shards| {
        let engine = world.run(open_shards(&world, shards));
        let damage = world.run(slow.check_readable(&engine));
        world.close(engine);
        damage.iter().map(|(_, it)| it.offsets.end - it.offsets.start).sum::<u64>()
    });

    assert!(lost[0] > 0 && lost == [lost[0]; 3], "{lost:?}");
}
