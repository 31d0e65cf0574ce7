//! The table survives damage in one place, takes commits on a full disk, and follows a change in
//! the number of shards.

use std::path::Path;

use palisade_engine::error::OpenError;
use palisade_engine::{Engine, EngineConfig};
use palisade_tests::simulated::{DIRECTORY, open_simulated};
use palisade_tests::slow_partitions::small_journal;
use palisade_tests::world::small_segments;
use palisade_tests::{Crash, SimulatedWorld, SlowPartitions, World, crash_everywhere, crash_in};

use crate::packs::{files_with, fill, open};

pub(crate) async fn open_shards(world: &SimulatedWorld, shards: usize) -> Engine {
    let mut config = EngineConfig::new(DIRECTORY);
    small_journal(&mut config);
    (config.seed, config.settings) = (Some(world.storage().operations()), small_segments());
    let environments = (0..shards).map(|_| world.machine().environment(4 << 20)).collect();
    open_simulated(environments, config).await.expect("the engine opens")
}

/// A killed engine whose last change to the table is a trim.
fn killed_after_a_trim(seed: u64) -> (SimulatedWorld, SlowPartitions) {
    let world = SimulatedWorld::new(seed);
    let slow = SlowPartitions::new(3, 3_000);
    let (engine, partitions) = fill(&world, &slow, 10);
    world.run(slow.trim(&partitions[0], 4));
    world.kill(engine);
    (world, slow)
}

#[test]
fn damage_anywhere_in_one_copy_costs_nothing() {
    for copy in 0..2 {
        for block in 0.. {
            let (world, slow) = killed_after_a_trim(1);
            let table = files_with(&world, "table").remove(copy);
            if world.read_file(&table)[block * 4096] == 0 {
                assert!(block > 3, "the table has {block} blocks");
                break;
            }
            match block % 3 {
                0 => world.flip(&table, block as u64 * 4096 + 30, 1),
                1 => world.set_length(&table, block as u64 * 4096),
                _ => world.storage().move_away(&table, Path::new("/elsewhere")).unwrap(),
            }

            let engine = open(&world);

            world.run(slow.check(&engine));
            assert_eq!(world.partition(&engine).watermarks().log_start.0, 4);
            let tables = files_with(&world, "table");
            assert!(world.read_file(&tables[0]) == world.read_file(&tables[1]), "it was repaired");
        }
    }
}

#[test]
fn engine_does_not_open_or_delete_anything_without_its_table() {
    let (world, _) = killed_after_a_trim(2);
    let files = world.files();
    let tables = files_with(&world, "table");

    tables.iter().for_each(|table| world.flip(table, 4096 + 30, 1));

    let error = world.open_as(small_journal).expect_err("both copies are damaged");
    assert!(
        matches!(&error, OpenError::BadSharedFile { path, .. } if *path == tables[0]),
        "{error}"
    );
    assert_eq!(world.files(), files);
    for (table, to) in tables.iter().zip(["/one", "/other"]) {
        world.storage().move_away(table, Path::new(to)).unwrap();
    }
    let error = world.open_as(small_journal).expect_err("both copies are missing");
    assert!(error.to_string().contains("a.table"), "{error}");
    assert_eq!(world.files().len(), files.len() - 2);
}

#[test]
fn table_that_lacks_its_last_commits_in_both_copies_is_refused() {
    for damage in ["truncated", "zeroed", "older"] {
        let world = SimulatedWorld::new(9);
        let slow = SlowPartitions::new(3, 3_000);
        world.close(fill(&world, &slow, 10).0);
        let tables = files_with(&world, "table");
        let older = world.read_file(&tables[0]);
        world.close(fill(&world, &slow, 10).0);
        let files = world.files();
        let intact = world.read_file(&tables[0]);
        let last = intact.chunks(4096).rposition(|block| block.starts_with(b"PTBL")).unwrap();
        for table in &tables {
            match damage {
                "truncated" => world.set_length(table, last as u64 * 4096),
                "zeroed" => world.overwrite(table, last as u64 * 4096, &[0; 4096]),
                _ => world.overwrite(table, 0, &older),
            }
        }

        let error = world.open_as(small_journal).expect_err(damage);

        assert!(matches!(error, OpenError::BadSharedFile { .. }), "{error}");
        assert_eq!(world.files(), files);
    }
}

#[test]
fn engine_does_not_open_without_its_shared_directory() {
    let (world, slow) = killed_after_a_trim(6);
    let shared = Path::new("/data/shared");
    let elsewhere = Path::new("/elsewhere");

    world.storage().move_away(shared, elsewhere).unwrap();

    let error = world.open_as(small_journal).expect_err("the partitions would be gone in silence");
    assert!(error.to_string().contains("/data/shared"), "{error}");
    world.storage().move_away(elsewhere, shared).unwrap();
    world.run(slow.check(&open(&world)));
}

#[test]
fn identity_locks_out_older_releases_once_there_is_a_table() {
    let world = SimulatedWorld::new(3);
    let identity = Path::new(DIRECTORY).join("identity");
    let engine = open(&world);
    assert_eq!(world.read_file(&identity)[4], 1);

    world.partition(&engine);

    assert_eq!(world.read_file(&identity)[4], 2);
}

#[test]
fn table_is_compacted_as_it_grows() {
    let world = SimulatedWorld::new(4);
    let slow = SlowPartitions::new(1, 10);
    let (engine, partitions) = fill(&world, &slow, 600);

    (1..600).for_each(|to| world.run(slow.trim(&partitions[0], to)));

    assert!(world.read_file(&files_with(&world, "table")[0]).len() < 3 << 19);
    world.kill(engine);
    assert_eq!(world.partition(&open(&world)).watermarks().log_start.0, 599);
}

#[test]
fn id_of_a_deleted_row_is_not_chosen_again() {
    let world = SimulatedWorld::new(5);
    let slow = SlowPartitions::new(2, 10);
    let (engine, partitions) = fill(&world, &slow, 2);
    world.run(slow.delete(&engine, &partitions[0]));
    world.kill(engine);

    let again = world.partition(&open(&world));

    assert_ne!(again.id(), partitions[0].id());
    assert_eq!(again.watermarks().log_end.0, 0);
}

#[test]
fn change_of_the_shard_count_survives_a_crash_at_any_step() {
    for (before, after) in [(1, 2), (2, 1)] {
        crash_everywhere(|world, operation, crash| {
            let slow = SlowPartitions::new(4, 5_000);
            let engine = world.run(open_shards(world, before));
            let partitions = world.run(slow.open(&engine));
            while engine.metrics().shards.iter().map(|shard| shard.flushes).sum::<u64>() < 2 {
                world.run(slow.append_rounds(&partitions, 1));
            }
            world.crash(crash);
            crash_in(world, operation);

            let has_crashed = world.run_to_crash(async { drop(open_shards(world, after).await) });

            world.crash(crash);
            let shards = if operation.is_multiple_of(2) { before } else { after };
            let engine = world.run(open_shards(world, shards));
            world.run(slow.check(&engine));
            assert_eq!(files_with(world, "table").len(), 2 * shards);
            has_crashed
        });
    }
}

/// The table has no packs, and nothing else shows that its partitions existed.
#[test]
fn table_that_is_gone_is_not_taken_for_an_empty_one() {
    for gone in ["shared", "shared/1.2", "shared/1.2/0", "shared/1.2/1"] {
        let world = SimulatedWorld::new(7);
        let engine = world.run(open_shards(&world, 2));
        world.run(SlowPartitions::new(2, 1).open(&engine));
        world.close(engine);

        world.remove_tree(&Path::new(DIRECTORY).join(gone));

        let environments = (0..2).map(|_| world.machine().environment(4 << 20)).collect();
        let opened = world.run(open_simulated(environments, EngineConfig::new(DIRECTORY)));
        let error = opened.expect_err(gone).to_string();
        assert!(error.contains("/data/shared") && error.contains("missing"), "{error}");
    }
}

/// Lets another program take every free block.
pub(crate) fn take_all_space(world: &SimulatedWorld) {
    world.storage().set_capacity_bytes(1 << 30);
    let space = world.storage().space();
    world.storage().set_capacity_bytes(space.total_bytes - space.available_bytes);
}

/// Each commit takes a block, so these trims use up the table's zeros several times.
#[test]
fn trims_go_on_without_a_free_block() {
    let world = SimulatedWorld::new(8);
    let slow = SlowPartitions::new(1, 10);
    let (_engine, partitions) = fill(&world, &slow, 300);
    take_all_space(&world);

    (1..300).for_each(|to| world.run(slow.trim(&partitions[0], to)));

    world.crash(Crash::LoseUnsynced);
    world.storage().set_capacity_bytes(1 << 30);
    assert_eq!(world.partition(&open(&world)).watermarks().log_start.0, 299);
}

/// The snapshot of the open takes the space of one copy of the table.
#[test]
fn open_without_a_free_block_allows_a_trim_and_survives_a_crash_at_any_step() {
    crash_everywhere(|world, operation, crash| {
        let slow = SlowPartitions::new(2, 10);
        let (engine, _) = fill(world, &slow, 4);
        world.close(engine);
        take_all_space(world);
        crash_in(world, operation);

        let has_crashed = world.run_to_crash(async {
            let engine = open_shards(world, 1).await;
            slow.trim(&slow.open(&engine).await[0], 2).await;
        });

        world.crash(crash);
        let engine = open(world);
        world.run(slow.check(&engine));
        world.run(slow.trim(&world.partition(&engine), 3));
        has_crashed
    });
}
