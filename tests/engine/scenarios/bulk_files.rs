//! Medium batches of many partitions are written once: their frames go to a bulk file, which
//! becomes a pack.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::{Either, join_all, select};
use palisade_engine::error::AppendError;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{Engine, IoChoice, Partition, offline};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::rows::rows_in;
use palisade_tests::slow_partitions::medium_journal;
use palisade_tests::{
    Crash, RealWorld, SimulatedWorld, SlowPartitions, World, crash_everywhere, crash_in,
};

use crate::TARGET;
use crate::packs::files_with;

/// Source: statfs(2).
const EXT4_MAGIC: rustix::fs::FsWord = 0xef53;

/// Reports the test as skipped if the file system gets no bulk files.
pub(crate) fn has_bulk_files(world: &RealWorld) -> bool {
    let kind = rustix::fs::statfs(world.directory()).expect("the directory exists").f_type;
    if kind != EXT4_MAGIC {
        palisade_tests::skipped("bulk files need ext4");
    }
    kind == EXT4_MAGIC
}

fn open(world: &impl World) -> Engine {
    world.open_as(medium_journal).expect("the engine opens")
}

fn fill(world: &impl World, slow: &SlowPartitions, rounds: u64) -> (Engine, Vec<Partition>) {
    let engine = open(world);
    let partitions = world.run(slow.open(&engine));
    world.run(slow.append_rounds(&partitions, rounds));
    (engine, partitions)
}

#[test]
fn medium_batches_are_written_once_and_not_merged() {
    for (record_bytes, rounds) in [(4 << 10, 150), (16 << 10, 40), (64 << 10, 10)] {
        let world = SimulatedWorld::new(1);
        let slow = SlowPartitions::new(24, record_bytes);
        let engine = open(&world);
        let partitions = world.run(slow.open(&engine));

        // The pauses let the simulated disk create files, as a real one does beside larger ones.
        for some in (0..rounds).flat_map(|_| partitions.chunks((128 << 10) / record_bytes)) {
            world.run(slow.append_rounds(some, 1));
            world.runtime().run_for(Duration::from_millis(5));
        }

        let metrics = engine.metrics().shards[0];
        assert!(
            metrics.in_place_bytes > (24 * record_bytes * rounds / 5 * 4) as u64,
            "{metrics:?}"
        );
        assert_eq!((metrics.rewritten_bytes, metrics.promotions), (0, 0));
        // Without merges, only the periodic saving of rows bounds the work of a recovery.
        let rows = rows_in(&world.files(), |path| world.read_file(path));
        let saved: u64 = rows.values().map(|row| row.next_offset.0).sum();
        assert!(saved > (24 * rounds / 2) as u64, "the rows include {saved} records");
        assert!(files_with(&world, "bulk").len() <= 4, "{:?}", world.files());
        world.run(slow.check(&engine));
        world.close(engine);
        assert_eq!(files_with(&world, "bulk"), Vec::<PathBuf>::new());
        world.run(slow.check(&open(&world)));
    }
}

#[test]
fn idle_journal_releases_the_file_of_its_last_pack() {
    let world = SimulatedWorld::new(1);
    let slow = SlowPartitions::new(8, 16 << 10);
    let (engine, partitions) = fill(&world, &slow, 0);
    while engine.metrics().shards[0].in_place_bytes == 0 {
        world.run(slow.append_rounds(&partitions, 1));
        world.runtime().run_for(Duration::from_millis(20));
    }
    let files = files_with(&world, "bulk").len();

    world.runtime().run_for(Duration::from_secs(2));

    assert_eq!(files_with(&world, "bulk").len(), files - 1);
    let frames = engine.metrics().shards[0].journal_frames;
    world.runtime().run_for(Duration::from_secs(5));
    assert_eq!(engine.metrics().shards[0].journal_frames, frames, "one empty frame is enough");
    world.crash(Crash::LoseUnsynced);
    world.run(slow.check(&open(&world)));
}

#[test]
fn real_files_become_packs() {
    for world in [RealWorld::new(TARGET), RealWorld::with_io(TARGET, IoChoice::Blocking)] {
        let slow = SlowPartitions::new(16, 9_000);

        let (engine, _) = fill(&world, &slow, 100);

        if has_bulk_files(&world) {
            assert!(engine.metrics().shards[0].in_place_bytes > 0, "no bulk file became a pack");
        }
        world.close(engine);
        let report = offline::verify(&world.directory(), None).expect("the scan ends");
        assert!(!report.has_damage(), "{report:?}");
        world.run(slow.check(&open(&world)));
    }
}

/// Frames alternate between the bulk files and the circular file.
pub(crate) fn crash_while_files_become_packs(
    world: &SimulatedWorld,
    operation: u64,
    crash: Crash,
) -> bool {
    let slow = SlowPartitions::new(12, 12_000);
    let (engine, partitions) = fill(world, &slow, 0);
    crash_in(world, operation);

    let has_crashed = world.run_to_crash(async {
        while engine.metrics().shards[0].in_place_bytes == 0 {
            slow.append_rounds(&partitions, 1).await;
            slow.append_rounds(&partitions[..1], 1).await;
        }
        slow.append_rounds(&partitions, 3).await;
        engine.close().await.expect("the engine closes");
    });

    world.crash(crash);
    let engine = open(world);
    let faults = &engine.report().journal_faults;
    assert!(faults.iter().all(|fault| !fault.kind.is_damage()), "{faults:?}");
    world.run(slow.check(&engine));
    has_crashed
}

#[test]
fn crash_at_any_step_loses_nothing() {
    crash_everywhere(crash_while_files_become_packs);
}

/// Kills an engine whose newest records are only in a bulk file, and returns that file.
fn killed_with_frames_in_a_bulk_file(world: &SimulatedWorld, slow: &SlowPartitions) -> PathBuf {
    let (engine, partitions) = fill(world, slow, 2);
    world.runtime().run_for(Duration::from_millis(100));
    world.run(slow.append_rounds(&partitions, 4));
    world.kill(engine);
    files_with(world, "bulk").remove(0)
}

#[test]
fn missing_truncated_or_damaged_bulk_file_is_named() {
    let damages: [fn(&SimulatedWorld, &Path); 3] = [
        |world, file| world.storage().move_away(file, Path::new("/elsewhere")).unwrap(),
        |world, file| world.set_length(file, 100_000),
        |world, file| world.flip(file, 40_000, 1),
    ];
    for damage in damages {
        let world = SimulatedWorld::new(2);
        let slow = SlowPartitions::new(8, 9_000);
        let file = killed_with_frames_in_a_bulk_file(&world, &slow);

        damage(&world, &file);
        let engine = open(&world);

        let report = engine.report();
        let recoveries = report.partitions.iter().filter_map(|opened| opened.recovery.as_ref());
        assert!(recoveries.flat_map(|it| &it.lost).any(|lost| lost.path == file), "{report:?}");
        assert!(report.journal_faults.iter().any(|it| it.path == file && it.kind.is_damage()));
    }
}

#[test]
fn batches_are_copied_if_a_bulk_file_cannot_be_created_or_linked() {
    for operation in [DiskOperation::Open, DiskOperation::Length, DiskOperation::Link] {
        let world = SimulatedWorld::new(3);
        let slow = SlowPartitions::new(12, 9_000);
        let fault = Fault::new(operation, FaultKind::Io).with_extension("bulk");
        world.storage().inject(fault.for_ever());

        let (engine, _) = fill(&world, &slow, 30);

        let metrics = engine.metrics().shards[0];
        assert!(metrics.flushes > 0 && metrics.in_place_bytes == 0, "{metrics:?}");
        world.crash(Crash::Mixed);
        world.storage().clear_faults();
        world.run(slow.check(&open(&world)));
    }
}

#[test]
fn garbage_in_former_bulk_files_is_collected() {
    let world = SimulatedWorld::new(4);
    let slow = SlowPartitions::new(12, 9_000);
    let (engine, partitions) = fill(&world, &slow, 60);
    assert!(engine.metrics().shards[0].in_place_bytes > 0);

    partitions[2..].iter().for_each(|partition| world.run(slow.trim(partition, 60)));
    world.runtime().run_for(Duration::from_secs(3));

    let metrics = engine.metrics().shards[0];
    assert!(metrics.pack_bytes <= 2 * 2 * 60 * 9_100, "{metrics:?}");
    world.run(slow.check(&engine));
}

/// Their markers and batches need more than the arena, and only frames can free it.
#[test]
fn first_appends_of_many_partitions_leave_memory_for_frames() {
    for (count, record_bytes) in [(600, 4_200), (2_500, 4_200), (600, 30_000)] {
        let world = SimulatedWorld::new(5);
        let slow = SlowPartitions::new(count, record_bytes);
        let engine = open(&world);
        let partitions = world.run(slow.open(&engine));
        let append = async |partition| {
            while let Err(error) = slow.append(partition).await {
                assert!(matches!(error, AppendError::Busy { .. }), "{error}");
                world.runtime().sleep(Duration::from_millis(100)).await;
            }
        };

        let timeout = world.runtime().sleep(Duration::from_secs(10));
        let ended = world.run(select(join_all(partitions.iter().map(&append)), timeout));

        assert!(matches!(ended, Either::Left(_)), "{count} appends of {record_bytes} B hang");
    }
}
