//! Directories of format 1: their checkpoint files and replica lists move into the table.

use std::path::{Path, PathBuf};
use std::time::Duration;

use palisade_engine::cluster::Coordinator;
use palisade_engine::error::{CreateError, OpenError};
use palisade_engine::id::{NodeId, PartitionIndex, StreamId};
use palisade_engine::offline::{Fault, FaultKind};
use palisade_engine::{Engine, EngineConfig, PartitionId, PartitionSpec, offline};
use palisade_engine_format::believe_slots;
use palisade_tests::rows::{checkpoint_file, convert_to_format_1};
use palisade_tests::world::{name, small_segments};
use palisade_tests::{
    Crash, RealWorld, SimulatedWorld, SlowPartitions, World, crash_everywhere, crash_in,
};

use crate::TARGET;
use crate::packs::{files_with, open};
use crate::tables::{open_shards, take_all_space};

/// Leaves six partitions in format 1. Also returns their checkpoint files.
fn old_directory(world: &SimulatedWorld, is_closed: bool) -> (SlowPartitions, Vec<PathBuf>) {
    let slow = SlowPartitions::new(6, 500);
    // Two shards with three partitions each pack nothing.
    let engine = world.run(open_shards(world, 2));
    let open_one = |index| world.run(engine.open_partition(&SlowPartitions::name(index)));
    let partitions: Vec<_> = (0..6).map(|index| open_one(index).expect("it opens")).collect();
    world.run(slow.append_rounds(&partitions, 4));
    if is_closed {
        world.close(engine.clone());
    }
    world.crash(Crash::LoseUnsynced);
    (slow, convert_to_format_1(world))
}

fn checkpoint_files(world: &SimulatedWorld) -> usize {
    world.files().iter().filter(|path| path.ends_with("checkpoint")).count()
}

#[test]
fn import_survives_a_crash_at_any_step() {
    crash_everywhere(|world, operation, crash| {
        let (slow, _) = old_directory(world, operation.is_multiple_of(2));
        crash_in(world, operation);

        let has_crashed = world.run_to_crash(async { drop(open_shards(world, 1).await) });

        world.crash(crash);
        let engine = world.run(open_shards(world, 1));
        assert_eq!(checkpoint_files(world), 0, "{:?}", engine.report());
        world.run(async { slow.append_rounds(&slow.open(&engine).await, 1).await });
        world.crash(Crash::Mixed);
        world.run(slow.check(&open(world)));
        has_crashed
    });
}

/// The old process's last write lands after the import has read the file, and the importing process
/// is killed before it removes the file. A file with any other state belongs to someone else.
#[test]
fn file_beside_its_row_is_removed_only_if_the_row_came_from_it() {
    for (later, is_imported) in [(0, true), (1, true), (2, false), (-1, false)] {
        let world = SimulatedWorld::new(1);
        let (slow, files) = old_directory(&world, true);
        let mut found = believe_slots(&world.read_file(&files[0])).expect("it is valid").checkpoint;
        world.kill(open(&world));
        found.sequence = found.sequence.saturating_add_signed(later - 1);
        world.create_file(&files[0], &checkpoint_file(&found));

        let engine = open(&world);

        assert_eq!(engine.report().set_aside.is_empty(), is_imported, "{:?}", engine.report());
        assert_eq!(checkpoint_files(&world), usize::from(!is_imported));
        if is_imported {
            world.run(slow.check(&engine));
        }
    }
}

#[test]
fn wiped_slot_is_reported_and_the_other_is_imported() {
    for half in [0, 1] {
        let world = RealWorld::new(TARGET);
        let slow = SlowPartitions::new(1, 10);
        let engine = world.open();
        world.run(slow.append_rounds(&[world.partition(&engine)], 3));
        world.close(engine);
        let path = convert_to_format_1(&world).remove(0);
        let verify = || offline::verify(&world.directory(), None).expect("the scan ends");
        assert!(!verify().has_damage());
        let slot_bytes = world.read_file(&path).len() / 2;

        world.overwrite(&path, (half * slot_bytes) as u64, &vec![0; slot_bytes]);

        let faults = verify().partitions.remove(0).faults;
        assert!(matches!(faults[..], [Fault { kind: FaultKind::CheckpointSlot { .. }, .. }]));
        world.run(slow.check(&world.open()));
        assert!(!verify().has_damage());
    }
}

#[test]
fn import_without_space_changes_nothing_and_says_how_much_it_needs() {
    let world = SimulatedWorld::new(3);
    let (slow, _) = old_directory(&world, true);
    let contents = || world.files().into_iter().map(|path| (world.read_file(&path), path));
    let before: Vec<_> = contents().collect();
    take_all_space(&world);

    let refused = world.open_as(|_| {}).expect_err("the disk is full");

    assert!(matches!(refused, OpenError::DiskFull { .. }), "{refused:?}");
    assert!(contents().eq(before));
    let text = refused.to_string();
    let needed = text.split_once("needs ").and_then(|(_, rest)| rest.split(' ').next());
    let needed: u64 = needed.and_then(|number| number.parse().ok()).expect(&text);
    world.storage().set_capacity_bytes(world.storage().space().total_bytes + needed);
    world.run(slow.check(&open(&world)));
    assert_eq!(checkpoint_files(&world), 0);
}

fn open_node(world: &SimulatedWorld) -> Engine {
    let coordinator = Coordinator { node: NodeId::new(1).expect("a node id"), cluster: 7 };
    let configure = |config: &mut EngineConfig| config.coordinator = Some(coordinator);
    world.open_as(configure).expect("the engine opens")
}

fn spec(index: u32) -> PartitionSpec {
    let id = PartitionId { stream: StreamId(9), index: PartitionIndex(index) };
    PartitionSpec { id, name: name(&format!("s/{index}")), settings: small_segments() }
}

/// Only the replica list knows that the node had the second replica.
#[test]
fn replica_that_was_lost_before_the_import_stays_missing_until_it_is_back() {
    let world = SimulatedWorld::new(2);
    let engine = open_node(&world);
    for index in 0..3 {
        world.run(engine.create_partition(spec(index))).expect("it is new");
    }
    world.close(engine);
    let files = convert_to_format_1(&world);
    let lost = files[1].parent().expect("it has one");
    let elsewhere = Path::new("/elsewhere");
    world.storage().move_away(lost, elsewhere).expect("it exists");
    world.remove_tree(files[2].parent().expect("it has one"));

    for _ in 0..2 {
        let engine = open_node(&world);
        assert_eq!(engine.missing_copies(), [spec(1).id, spec(2).id]);
        let refused = world.run(engine.create_partition(spec(1)));
        assert!(matches!(refused, Err(CreateError::Missing { .. })), "{refused:?}");
        world.runtime().run_for(Duration::from_secs(1));
        assert_eq!(files_with(&world, "list").len(), 0);
        world.kill(engine);
    }

    world.storage().move_away(elsewhere, lost).expect("the path is free");
    let engine = open_node(&world);
    assert_eq!(engine.missing_copies(), [spec(2).id]);
    world.run(engine.delete_partition(spec(2).id)).expect("no fault occurs");
    world.crash(Crash::LoseUnsynced);
    let engine = open_node(&world);
    assert_eq!((engine.partitions().len(), engine.missing_copies().len()), (2, 0));
}
