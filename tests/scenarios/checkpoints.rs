//! L19: power fails while the checkpoint file is replaced. Either the old or the new one loads.

use palisade_engine::{Engine, Offset};
use palisade_tests::world::name;
use palisade_tests::{Crash, RealWorld, SimulatedWorld, Workload, World, read_log, segment_files};

use crate::TARGET;
use crate::append_tracker::AppendTracker;

/// A closed segment takes about 60 bytes of a checkpoint. This many overflow the initial slot.
const ROLLS: usize = 170;

/// Rolls until the checkpoint has outgrown its file.
async fn grow(engine: &Engine, tracker: &mut AppendTracker) {
    let partition = engine.open_partition(&name("s/0")).await.expect("no fault occurs");
    let mut workload = Workload::new(19);
    for _ in 0..ROLLS {
        let records = vec![workload.record(8)];
        tracker.append_at_once(&partition, vec![records]).await.expect("no fault occurs");
        partition.roll().await.expect("no fault occurs");
    }
}

fn checkpoint_bytes(world: &impl World) -> usize {
    let files = world.files();
    let path = files.iter().find(|path| path.ends_with("checkpoint")).expect("one partition");
    world.read_file(path).len()
}

/// Runs without a crash, and returns the range of disk operations that replace the file.
fn operations_of_the_replacement() -> std::ops::Range<u64> {
    let world = SimulatedWorld::new(19);
    let engine = world.open();
    let mut tracker = AppendTracker::default();
    let partition = world.partition(&engine);
    let mut workload = Workload::new(19);
    let mut before = world.storage().operations();
    let start_bytes = checkpoint_bytes(&world);
    for _ in 0..ROLLS {
        world.run(async {
            let records = vec![workload.record(8)];
            tracker.append_at_once(&partition, vec![records]).await.expect("no fault occurs");
            partition.roll().await.expect("no fault occurs");
        });
        let now = world.storage().operations();
        if checkpoint_bytes(&world) > start_bytes {
            return before..now + 3;
        }
        before = now;
    }
    panic!("{ROLLS} rolls did not outgrow the first file");
}

#[test]
fn l19_power_loss_during_checkpoint_replacement_leaves_the_old_or_the_new_one() {
    let operations = operations_of_the_replacement();
    assert!(operations.end - operations.start < 100, "{operations:?}");
    let mut failed = 0;
    for crash in Crash::ALL {
        for operation in operations.clone() {
            let world = SimulatedWorld::new(19);
            let engine = world.open();
            let mut tracker = AppendTracker::default();
            world.storage().crash_at(operation);
            assert!(world.run_to_crash(grow(&engine, &mut tracker)));
            let is_replacing = world.files().iter().any(|path| path.ends_with("checkpoint.new"));
            failed += u32::from(is_replacing);
            world.crash(crash);
            drop(engine);

            let engine = world.open();

            assert!(engine.report().set_aside.is_empty(), "{crash:?} at {operation}");
            let partition = world.partition(&engine);
            tracker.check(&world.run(read_log(&partition)).expect("the read succeeds"));
            let end = tracker.submitted_end();
            let trimmed = world.run(partition.trim(Offset(end))).expect("the trim succeeds");
            assert_eq!(trimmed, Offset(end));
            world.close(engine);
        }
    }
    assert!(failed > 0, "no crash hit the replacement");
}

#[test]
fn l19_checkpoint_on_real_files_outgrows_its_file() {
    let world = RealWorld::new(TARGET);
    let engine = world.open();
    let mut tracker = AppendTracker::default();
    world.run(grow(&engine, &mut tracker));
    world.kill(engine);
    let engine = world.open();
    let partition = world.partition(&engine);
    tracker.check(&world.run(read_log(&partition)).expect("the read succeeds"));
    assert_eq!(segment_files(&world).len(), ROLLS);
    world.close(engine);
}
