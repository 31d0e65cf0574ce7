//! A running engine notices that its files are deleted, and acknowledges nothing more into them.

use std::path::Path;
use std::time::Duration;

use palisade_engine::error::AppendError;
use palisade_tests::{Crash, SimulatedWorld, SlowPartitions, World};

use crate::packs::{files_with, fill, open};

const NOTICED_WITHIN: Duration = Duration::from_secs(6);

#[test]
fn records_outlive_a_deleted_table_or_journal() {
    for extension in ["table", "journal"] {
        let world = SimulatedWorld::new(1);
        let slow = SlowPartitions::new(4, 100);
        let (engine, partitions) = fill(&world, &slow, 5);

        for (file, to) in files_with(&world, extension).iter().zip(["/one", "/other"]) {
            world.storage().move_away(file, Path::new(to)).unwrap();
        }
        world.runtime().run_for(NOTICED_WITHIN);
        world.run(slow.append_rounds(&partitions[1..], 5));

        assert_eq!(engine.metrics().shards[0].has_lost_journal, extension == "journal");
        world.crash(Crash::LoseUnsynced);
        assert_eq!(world.run(slow.check_readable(&open(&world))), []);
    }
}

#[test]
fn partitions_stop_when_the_directory_of_their_table_is_gone() {
    let world = SimulatedWorld::new(2);
    let slow = SlowPartitions::new(4, 100);
    let (_engine, partitions) = fill(&world, &slow, 5);

    world.storage().move_away(Path::new("/data/shared"), Path::new("/gone")).unwrap();
    world.runtime().run_for(NOTICED_WITHIN);

    let error = world.run(slow.append(&partitions[0])).unwrap_err();
    assert!(matches!(error, AppendError::Stopped { .. }), "{error}");
}

#[test]
fn deleted_pack_damages_only_the_partitions_with_records_in_it() {
    let world = SimulatedWorld::new(3);
    let slow = SlowPartitions::new(4, 100);
    let (engine, partitions) = fill(&world, &slow, 0);
    world.run(slow.append_rounds(&partitions[..1], 2));
    world.close(engine);
    let pack = files_with(&world, "pack").remove(0);
    world.close(fill(&world, &slow, 2).0);

    world.storage().move_away(&pack, Path::new("/gone")).unwrap();

    let mut damaged = open(&world).partitions();
    damaged.retain(|partition| partition.damaged_segments > 0);
    assert!(matches!(&damaged[..], [it] if it.name == SlowPartitions::name(0)), "{damaged:?}");
}
