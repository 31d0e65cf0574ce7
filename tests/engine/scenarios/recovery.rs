//! L6, L7, L8: records served after recovery are never lost, recovery itself may crash, and new
//! files are durable.

use std::time::Duration;

use palisade_engine::{AppendOptions, EngineConfig, Offset};
use palisade_engine_simulation::FaultKind;
use palisade_tests::Sweep;
use palisade_tests::rows::{only_row, rows_in, table_write};
use palisade_tests::simulated::{DIRECTORY, open_simulated};
use palisade_tests::{
    Crash, SimulatedWorld, Workload, World, batch, crash_everywhere, crash_in, read_log,
    segment_files,
};

use crate::append_tracker::AppendTracker;

/// Appends in bursts and singly, across several rolls, until it finishes or the disk freezes.
async fn appends(world: &SimulatedWorld, tracker: &mut AppendTracker, workload: &mut Workload) {
    let engine = world.run_open().await;
    let partition = engine.open_partition(&palisade_tests::world::name("s/0")).await;
    let partition = partition.expect("no fault occurs");
    for round in 0..6 {
        let burst: Vec<_> = (0..=round % 3).map(|_| vec![workload.record(9_000)]).collect();
        tracker.append_at_once(&partition, burst).await.expect("no fault occurs");
    }
    partition.roll().await.expect("no fault occurs");
    tracker.append(&partition, workload, 3).await;
    engine.close().await.expect("no fault occurs");
}

/// Crashes an appending machine at `operation`. Returns the guaranteed appends, or `None` if the
/// workload finished first.
fn crashed(world: &SimulatedWorld, operation: u64, crash: Crash) -> Option<AppendTracker> {
    let mut tracker = AppendTracker::default();
    let mut workload = Workload::new(operation);
    crash_in(world, operation);
    if !world.run_to_crash(appends(world, &mut tracker, &mut workload)) {
        return None;
    }
    world.crash(crash);
    Some(tracker)
}

fn check(world: &SimulatedWorld, tracker: &mut AppendTracker) {
    let engine = world.open();
    if let Some(partition) = engine.find(&palisade_tests::world::name("s/0")) {
        tracker.check(&world.run(read_log(&partition)).expect("the read succeeds"));
    } else {
        tracker.check(&palisade_tests::ReadLog::default());
    }
    drop(engine);
}

/// L6 and L8: a record that was acknowledged or served survives every later power loss.
#[test]
fn l6_l8_acknowledged_or_served_records_survive_a_crash_at_every_operation() {
    crash_everywhere(|world, operation, crash| {
        let Some(mut tracker) = crashed(world, operation, crash) else { return false };

        check(world, &mut tracker);
        world.crash(Crash::LoseUnsynced);
        check(world, &mut tracker);
        world.crash(Crash::Mixed);
        check(world, &mut tracker);
        // The log accepts appends again.
        let engine = world.open();
        let partition = world.partition(&engine);
        world.run(tracker.append(&partition, &mut Workload::new(9), 2));
        world.close(engine);
        check(world, &mut tracker);
        true
    });
}

/// L7: recovery crashes at each of its operations. The log stays unclean until recovery has written
/// its single checkpoint.
#[test]
fn l7_crash_during_recovery_leaves_the_log_unclean() {
    let is_unclean = |operation: &u64| {
        let world = SimulatedWorld::new(1);
        crashed(&world, *operation, Crash::LoseUnsynced).expect("the workload is still running");
        rows_in(&world.files(), |path| world.read_file(path)).values().any(|row| !row.clean)
    };
    let started = (1..).find(is_unclean).expect("the log starts");
    for first in Sweep::chosen().cases([started + 20, started + 10, started + 30]) {
        crash_everywhere(|world, operation, crash| {
            let mut tracker =
                crashed(world, first, Crash::Mixed).expect("the workload is still running");
            let before = only_row(world);
            assert!(!before.clean);
            crash_in(world, operation);
            let is_crashed = world.run_to_crash(async { drop(world.run_open().await) });
            if !is_crashed {
                return false;
            }
            world.crash(crash);
            // A write of the killed process may land late. Only after that is the checkpoint
            // stable.
            world.runtime().run_for(Duration::from_secs(1));
            let after = only_row(world);

            let engine = world.open();

            let report = engine.report().partitions.first();
            if before.sequence == after.sequence {
                assert!(report.is_some_and(|report| report.recovery.is_some()), "{report:?}");
            }
            drop(engine);
            check(world, &mut tracker);
            world.crash(Crash::LoseUnsynced);
            check(world, &mut tracker);
            true
        });
    }
}

/// The proof that a full segment's last group was durable may be in the next segment, after other
/// lost groups. Recovery must look there before it ends the log at the lost group.
#[test]
fn group_lost_before_a_roll_is_reported_even_if_the_next_segment_starts_with_a_loss() {
    const RECORD_BYTES: usize = 70_000;
    const PEEKED_BYTES: u64 = 128 << 10;
    let world = SimulatedWorld::new(77);
    let opened = world.open_as(|config| {
        config.settings.first_segment_bytes = 1 << 20;
        config.settings.segment_bytes = 1 << 20;
    });
    let engine = opened.expect("the engine opens");
    let partition = world.partition(&engine);
    let mut workload = Workload::new(77);
    let mut append = |count: u64| {
        for _ in 0..count {
            let records = [workload.record(RECORD_BYTES)];
            let append = partition.append(batch(&records), AppendOptions::default());
            world.run(append).expect("no fault occurs");
        }
    };
    append(6);
    // Let the next segment be preallocated. No later checkpoint reaches the device.
    world.runtime().run_for(Duration::from_secs(5));
    let named = only_row(&world).next.expect("it is created").segment;
    world.storage().inject(table_write(FaultKind::Hang).for_ever());
    append(16);
    assert_eq!(partition.watermarks().durable.0, 22);
    world.kill(engine);
    drop(partition);
    world.storage().clear_faults();
    let mut files = segment_files(&world);
    files.sort_by_key(|file| file.offsets().start);
    let [active, next] = &files[..] else { panic!("one roll: {} files", files.len()) };
    assert_eq!(only_row(&world).next.map(|next| next.segment), Some(named));
    let peeked_to = next.groups[0].positions.start + PEEKED_BYTES;
    assert!(next.end_position() > peeked_to + 2 * PEEKED_BYTES);
    let lost = active.groups.last().expect("it is full");
    let zero = |path: &std::path::Path, positions: &std::ops::Range<u64>| {
        let bytes = usize::try_from(positions.end - positions.start).expect("a group");
        world.overwrite(path, positions.start, &vec![0; bytes]);
    };
    zero(&active.path, &lost.positions);
    for group in next.groups.iter().filter(|group| group.positions.start < peeked_to) {
        zero(&next.path, &group.positions);
    }

    let engine = world.open();

    let partition = world.partition(&engine);
    let log = world.run(read_log(&partition)).expect("only corruption is reported");
    assert!(!log.damage.is_empty(), "the log silently ends at {}", log.committed);
    assert!(log.committed > lost.offsets.start, "acknowledged offsets must not be reused");
    world.close(engine);
}

/// A group was written with a larger arena than the engine has now. Its partition stays offline
/// until an open with enough memory.
#[test]
fn group_larger_than_the_arena_keeps_its_partition_offline_until_memory_grows() {
    let world = SimulatedWorld::new(34);
    let engine = world.open();
    let partition = world.partition(&engine);
    let long = [Workload::new(34).record(1_500_000)];
    world.run(partition.append(batch(&long), AppendOptions::default())).expect("it fits");
    drop(partition);
    world.kill(engine);

    let mut config = EngineConfig::new(DIRECTORY);
    config.seed = Some(1);
    let little = vec![world.machine().environment(1 << 20)];
    let engine = world.run(open_simulated(little, config)).expect("the engine opens");
    let set_aside = &engine.report().set_aside;
    assert_eq!(set_aside.len(), 1, "{set_aside:?}");
    let reason = set_aside[0].reason.to_string();
    assert!(reason.contains("memory"), "{reason}");
    world.close(engine);

    let engine = world.open();
    let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds");
    assert!(log.whole() == long);
    world.close(engine);
}

/// All earlier segments were trimmed, so the chain value before the active segment's first group is
/// unknown. The file is then truncated below the checkpoint's durable position. Its remaining
/// groups must survive.
#[test]
fn segment_file_truncated_after_a_trim_keeps_its_first_groups() {
    let world = SimulatedWorld::new(64);
    let engine = world.open();
    let partition = world.partition(&engine);
    let records: Vec<_> = (0..10).map(|number| bytes::Bytes::from(format!("{number}"))).collect();
    world.run(async {
        for (number, record) in records.iter().enumerate() {
            let record = std::slice::from_ref(record);
            let append = partition.append(batch(record), AppendOptions::default());
            append.await.expect("no fault occurs");
            if number == 4 {
                partition.roll().await.expect("no fault occurs");
            }
        }
        partition.trim(Offset(5)).await.expect("they are committed");
    });
    drop(partition);
    world.kill(engine);
    let segments = segment_files(&world);
    let segment = segments.last().expect("it has groups");
    let eighth = segment.groups.iter().find(|group| group.offsets.end == 8).expect("it exists");

    world.set_length(&segment.path, eighth.positions.end);

    let engine = world.open();
    let log = world.run(read_log(&world.partition(&engine))).expect("the read succeeds");
    assert!(log.records().into_values().eq(records[5..8].iter().cloned()), "{log:?}");
    world.close(engine);
}
