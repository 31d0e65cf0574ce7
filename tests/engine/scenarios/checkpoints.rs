//! L19: power fails while a snapshot replaces the files of a table. Either the old or the new
//! files load.

use std::ops::Range;

use palisade_engine::{Engine, Offset};
use palisade_tests::world::name;
use palisade_tests::{Crash, RealWorld, SimulatedWorld, Workload, World, read_log, segment_files};

use crate::TARGET;
use crate::append_tracker::AppendTracker;
use crate::packs::files_with;

/// Each roll makes commits of at least a block, and this many outgrow the first snapshot.
const ROLLS: usize = 170;

/// Appends a record and closes its segment, `rolls` times.
async fn roll(engine: &Engine, tracker: &mut AppendTracker, rolls: usize) {
    let partition = engine.open_partition(&name("s/0")).await.expect("no fault occurs");
    for _ in 0..rolls {
        let records = vec![Workload::new(tracker.submitted_end()).record(8)];
        tracker.append_at_once(&partition, vec![records]).await.expect("no fault occurs");
        partition.roll().await.expect("no fault occurs");
    }
}

/// Runs without a crash, and returns the disk operations of the roll that writes a snapshot.
fn operations_of_the_replacement() -> Range<u64> {
    let world = SimulatedWorld::new(19);
    let engine = world.open();
    let mut tracker = AppendTracker::default();
    let mut longest = 0;
    for _ in 0..ROLLS {
        let before = world.storage().operations();
        world.run(roll(&engine, &mut tracker, 1));
        let bytes = world.read_file(&files_with(&world, "table")[0]).len();
        if bytes < longest {
            return before..world.storage().operations();
        }
        longest = bytes;
    }
    panic!("{ROLLS} rolls wrote no snapshot");
}

#[test]
fn l19_power_loss_during_a_snapshot_leaves_the_old_or_the_new_table() {
    let operations = operations_of_the_replacement();
    assert!(operations.end - operations.start < 100, "{operations:?}");
    let mut interrupted = 0;
    for (operation, crash) in operations.zip(Crash::ALL.into_iter().cycle()) {
        let world = SimulatedWorld::new(19);
        let engine = world.open();
        let mut tracker = AppendTracker::default();
        world.storage().crash_at(operation);
        assert!(world.run_to_crash(roll(&engine, &mut tracker, ROLLS)));
        interrupted += u32::from(world.files().iter().any(|path| path.ends_with("b.new")));
        world.crash(crash);
        drop(engine);

        let engine = world.open();

        assert!(engine.report().set_aside.is_empty(), "{crash:?} at {operation}");
        let partition = world.partition(&engine);
        let log = world.run(read_log(&partition)).expect("the read succeeds");
        tracker.check(&log);
        let end = Offset(log.committed);
        assert_eq!(world.run(partition.trim(end)).expect("the trim succeeds"), end);
        world.close(engine);
    }
    assert!(interrupted > 0, "no crash hit the replacement");
}

#[test]
fn l19_row_on_real_files_outgrows_a_block() {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let mut tracker = AppendTracker::default();
    world.run(roll(&engine, &mut tracker, ROLLS));
    world.kill(engine);
    let engine = world.open();
    let partition = world.partition(&engine);
    tracker.check(&world.run(read_log(&partition)).expect("the read succeeds"));
    assert_eq!(segment_files(&world).len(), ROLLS);
    world.close(engine);
}
