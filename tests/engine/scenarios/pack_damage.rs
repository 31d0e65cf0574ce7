//! Damage to a pack costs only the records in the damaged bytes, and every error names the file.

use std::path::{Path, PathBuf};
use std::time::Duration;

use palisade_engine::offline;
use palisade_tests::{Crash, Damage, RealWorld, SimulatedWorld, SlowPartitions, World};

use crate::TARGET;
use crate::packs::{files_with, fill, open};

const BLOCK: usize = 4096;
const RECORD_BYTES: usize = 900;

/// Closes an engine with a few packs, and returns them, largest first.
fn closed_packs(world: &impl World, slow: &SlowPartitions) -> Vec<PathBuf> {
    let (engine, _) = fill(world, slow, 40);
    world.close(engine);
    let mut packs = files_with(world, "pack");
    packs.sort_by_key(|pack| std::cmp::Reverse(world.read_file(pack).len()));
    assert!(packs.len() > 2, "{packs:?}");
    packs
}

/// Reads everything, and checks that all damage is attributed to `pack`. Returns the lost records.
fn lost_records(world: &impl World, slow: &SlowPartitions, pack: &Path) -> u64 {
    let engine = open(world);
    let damage: Vec<(usize, Damage)> = world.run(slow.check_readable(&engine));
    world.close(engine);
    assert!(damage.iter().all(|(_, damage)| damage.path == pack), "{damage:?}");
    damage.iter().map(|(_, damage)| damage.offsets.end - damage.offsets.start).sum()
}

#[test]
fn one_wiped_block_costs_only_the_records_in_it() {
    let world = SimulatedWorld::new(1);
    let slow = SlowPartitions::new(5, RECORD_BYTES);
    let pack = closed_packs(&world, &slow).remove(0);
    let intact = world.read_file(&pack);

    let lost_with = |(number, block): (usize, &[u8])| {
        let position = (number * BLOCK) as u64;
        world.overwrite(&pack, position, &[0xee; BLOCK]);
        let lost = lost_records(&world, &slow, &pack);
        world.overwrite(&pack, position, block);
        lost
    };
    let lost: Vec<_> = intact.chunks(BLOCK).enumerate().map(lost_with).collect();

    let in_a_block = (BLOCK / RECORD_BYTES + 2) as u64;
    assert!(lost.iter().all(|lost| *lost <= in_a_block), "{lost:?}");
    assert_eq!([&lost[..2], &lost[lost.len() - 2..]], [[0, 0]; 2], "each index has a copy");
    assert!(lost[2..lost.len() - 2].iter().all(|lost| *lost > 0), "{lost:?}");
}

#[test]
fn truncated_missing_or_foreign_pack_is_named_and_the_others_stay_readable() {
    let world = SimulatedWorld::new(2);
    let slow = SlowPartitions::new(5, RECORD_BYTES);
    let packs = closed_packs(&world, &slow);
    let pack = &packs[0];
    let intact = world.read_file(&packs[0]);

    world.set_length(pack, intact.len() as u64 / 2);
    let truncated = lost_records(&world, &slow, pack);
    let foreign = world.read_file(&packs[1]);
    world.set_length(pack, foreign.len() as u64);
    world.overwrite(pack, 0, &foreign);
    let all = lost_records(&world, &slow, pack);
    world.storage().move_away(pack, Path::new("/elsewhere")).unwrap();

    assert_eq!(lost_records(&world, &slow, pack), all);
    assert!(0 < truncated && truncated < all && all < 100, "{truncated}, {all}");
}

#[test]
fn pack_without_a_readable_index_is_never_deleted_and_may_come_back() {
    damage_an_index_for_a_while(SimulatedWorld::new(3));
}

pub(crate) fn damage_an_index_for_a_while(world: SimulatedWorld) {
    let slow = SlowPartitions::new(5, RECORD_BYTES);
    let pack = closed_packs(&world, &slow).remove(0);
    let intact = world.read_file(&pack);
    for position in [BLOCK + 50, intact.len() - BLOCK + 50] {
        world.flip(&pack, position as u64, 1);
    }

    let (engine, partitions) = fill(&world, &slow, 300);
    partitions[1..].iter().for_each(|it| world.run(slow.trim(it, 300)));
    world.runtime().run_for(Duration::from_secs(5));

    assert!(engine.metrics().shards[0].rewritten_bytes > 0);
    world.close(engine);
    assert!(world.files().contains(&pack), "s/0 needs {}", pack.display());
    world.overwrite(&pack, 0, &intact);
    world.run(slow.check(&open(&world)));
}

#[test]
fn merge_keeps_a_damaged_batch_damaged() {
    let world = SimulatedWorld::new(4);
    let slow = SlowPartitions::new(5, RECORD_BYTES);
    let pack = closed_packs(&world, &slow).remove(0);
    world.flip(&pack, 3 * BLOCK as u64, 1);

    let (engine, _) = fill(&world, &slow, 300);

    assert!(!files_with(&world, "pack").contains(&pack), "it was merged");
    let damage = world.run(slow.check_readable(&engine));
    assert!(
        matches!(&damage[..], [(_, it)] if it.offsets.end == it.offsets.start + 1),
        "{damage:?}"
    );
}

#[test]
fn recovery_reports_the_records_of_a_lost_pack_and_keeps_the_later_ones() {
    let world = SimulatedWorld::new(5);
    let slow = SlowPartitions::new(5, RECORD_BYTES);
    let (engine, partitions) = fill(&world, &slow, 1);
    while engine.metrics().shards[0].flushes == 0 {
        world.run(slow.append_rounds(&partitions, 1));
    }
    let first = files_with(&world, "pack").remove(0);
    world.run(slow.append_rounds(&partitions, 30));
    world.crash(Crash::LoseUnsynced);
    world.storage().move_away(&first, Path::new("/elsewhere")).unwrap();

    let engine = open(&world);

    let reports = engine.report().partitions.iter().filter_map(|it| it.recovery.as_ref());
    let lost: Vec<_> = reports.flat_map(|report| &report.lost).collect();
    assert_eq!(lost.len(), 5);
    assert!(lost.iter().all(|it| it.path == first && it.end > Some(it.start)), "{lost:?}");
    assert_eq!(world.run(slow.check_readable(&engine)).len(), 5);
}

#[test]
fn verification_names_the_damaged_pack() {
    let world = RealWorld::new(TARGET);
    let slow = SlowPartitions::new(5, RECORD_BYTES);
    let pack = closed_packs(&world, &slow).remove(0);
    world.flip(&pack, 3 * BLOCK as u64, 1);

    let report = offline::verify(&world.directory(), None).expect("the scan ends");

    let faults: Vec<_> = report.partitions.iter().flat_map(|it| &it.faults).collect();
    assert!(matches!(&faults[..], [it] if it.path == pack && it.kind.is_damage()), "{faults:?}");
    assert_eq!(report.partitions.iter().map(|it| it.records).sum::<u64>(), 5 * 40 - 1);
}

#[test]
fn verification_reports_damage_in_either_copy_of_an_index() {
    let world = RealWorld::new(TARGET);
    let slow = SlowPartitions::new(5, RECORD_BYTES);
    let pack = closed_packs(&world, &slow).remove(0);
    let end = world.read_file(&pack).len();
    for position in [20, BLOCK + 20, end - 2 * BLOCK + 20, end - BLOCK + 20].map(|it| it as u64) {
        world.flip(&pack, position, 1);

        let report = offline::verify(&world.directory(), None).expect("the scan ends");

        let faults: Vec<_> = report.partitions.iter().flat_map(|it| &it.faults).collect();
        let [fault] = faults[..] else { panic!("{faults:?}") };
        assert_eq!((&fault.path, fault.kind.word()), (&pack, "index_copy"));
        assert_eq!(fault.positions.as_ref().map(|it| it.start.0), Some(position - 20));
        world.flip(&pack, position, 1);
    }
}

#[test]
fn offline_tools_name_a_table_that_is_gone() {
    for gone in ["shared", "shared/1.1/0"] {
        let world = RealWorld::new(TARGET);
        let slow = SlowPartitions::new(5, RECORD_BYTES);
        closed_packs(&world, &slow);
        let gone = world.directory().join(gone);

        world.remove_tree(&gone);

        let report = offline::verify(&world.directory(), None).expect("the scan ends");
        assert!(report.has_damage());
        assert!(report.partitions.iter().all(|it| it.path.starts_with(&gone)), "{report:?}");
        let one = offline::verify(&world.directory(), Some(&SlowPartitions::name(0)));
        assert!(matches!(one, Err(offline::OfflineError::Checkpoint { .. })), "{one:?}");
    }
}
