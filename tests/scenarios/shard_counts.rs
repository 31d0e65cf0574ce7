//! A data directory keeps its records through any change in the number of shards.

use std::time::Duration;

use palisade_tests::{Crash, SimulatedWorld, SlowPartitions, World};

use crate::tables::open_shards;

#[test]
fn records_survive_the_merges_after_each_change_of_the_count() {
    let (world, slow) = (SimulatedWorld::new(1), SlowPartitions::new(12, 100));
    let mut rewritten_bytes = 0;
    // Each run leaves one pack on each shard.
    for (run, shards) in [3; 12].into_iter().chain([1, 3, 2, 5, 4, 1]).enumerate() {
        let engine = world.run(open_shards(&world, shards));
        let partitions = world.run(slow.open(&engine));
        world.run(slow.append_rounds(&partitions, 1));
        world.runtime().run_for(Duration::from_secs(2));

        world.run(slow.check(&engine));
        rewritten_bytes += engine.pack_metrics()[0].rewritten_bytes;
        if run % 2 == 0 { world.close(engine) } else { world.crash(Crash::LoseUnsynced) }
    }
    assert!(rewritten_bytes > 0, "no packs were merged");
}
