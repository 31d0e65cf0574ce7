//! L20, L22: a write or sync fails once. No later append is acknowledged, and no offset is used
//! twice.

use futures_util::future::join_all;
use palisade_engine::error::AppendError;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::status::ReplicaFault;
use palisade_engine::{AppendOptions, Engine, Partition};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::world::name;
use palisade_tests::{Crash, FailureContext, SimulatedWorld, Workload, World, batch, read_log};

use crate::append_tracker::AppendTracker;

/// The kind of disk operation that fails.
#[derive(Clone, Copy, Debug)]
struct FaultTarget {
    operation: DiskOperation,
    /// The extension of the affected files. `None` includes the checkpoint.
    extension: Option<&'static str>,
}

/// Appends in bursts across a few rolls, and returns the first error.
async fn append_until_refused(
    partition: &Partition,
    tracker: &mut AppendTracker,
    workload: &mut Workload,
) -> Option<AppendError> {
    for round in 0..5 {
        let burst: Vec<_> = (0..4).map(|_| vec![workload.record(40_000)]).collect();
        if let Err(error) = tracker.append_at_once(partition, burst).await {
            return Some(error);
        }
        if round % 2 == 0 && partition.roll().await.is_err() {
            break;
        }
    }
    None
}

/// Checks that a stopped partition refuses appends and still serves reads.
async fn assert_stopped(partition: &Partition, tracker: &AppendTracker) {
    let append = partition.append(batch(&["late".into()]), AppendOptions::default()).await;
    match append {
        Err(AppendError::Stopped { .. }) => {}
        other => panic!("a stopped partition answered {other:?}"),
    }
    let log = read_log(partition).await.expect("reads still work");
    assert!(log.whole().len() as u64 <= tracker.submitted_end());
}

/// Fails the operation after `spared` successful ones. Returns `false` if the fault had no effect.
fn fail_once(target: FaultTarget, spared: u64, crash: Option<Crash>) -> bool {
    let world = SimulatedWorld::new(spared);
    let engine: Engine = world.open();
    let partition = world.run(engine.open_partition(&name("s/0"))).expect("no fault occurs");
    let mut fault = Fault::new(target.operation, FaultKind::Io).after(spared);
    if let Some(extension) = target.extension {
        fault = fault.with_extension(extension);
    }
    world.storage().inject(fault);
    let mut tracker = AppendTracker::default();
    let mut workload = Workload::new(spared);
    let refused = world.run(append_until_refused(&partition, &mut tracker, &mut workload));
    if refused.is_some() || partition.stopped().is_some() {
        world.run(assert_stopped(&partition, &tracker));
        assert_eq!(engine.failed_copies(), [(partition.id(), ReplicaFault::Stopped)]);
    }
    let has_failed = refused.is_some() || partition.stopped().is_some();
    world.storage().clear_faults();

    match crash {
        Some(crash) => {
            world.crash(crash);
            drop((partition, engine));
        }
        None => {
            let report = world.run(engine.close()).expect("it closes");
            assert_eq!(!report.unclean.is_empty(), has_failed);
            drop((partition, engine));
            // A real shard's thread waits for its operations in flight.
            world.runtime().run_for(std::time::Duration::from_secs(1));
        }
    }
    let engine = world.open();
    let partition = world.partition(&engine);
    tracker.check(&world.run(read_log(&partition)).expect("the read succeeds"));
    // The retried appends get unused offsets.
    world.run(tracker.append(&partition, &mut workload, 2));
    tracker.check(&world.run(read_log(&partition)).expect("the read succeeds"));
    world.close(engine);
    has_failed
}

/// Fails each operation of this kind in turn. No later append is acknowledged, and no offset is
/// used twice.
fn fail_everywhere(operation: DiskOperation, extension: Option<&'static str>) {
    let kind = FaultTarget { operation, extension };
    for crash in [None, Some(Crash::Kill), Some(Crash::LoseUnsynced), Some(Crash::Mixed)] {
        let mut spared = 0;
        let mut missed = 0;
        // Some failures are harmless, such as the footer of a removed file. After the last
        // operation, all are.
        while missed < 12 {
            let name = format!("{kind:?} spared {spared}, then {crash:?}");
            let _name = FailureContext::new(name);
            let has_failed = fail_once(kind, spared, crash);
            missed = if has_failed { 0 } else { missed + 1 };
            spared += 1;
        }
        assert!(spared > 12, "{kind:?} never failed");
    }
}

#[test]
fn l20_l22_failed_segment_write_ends_the_log_there() {
    fail_everywhere(DiskOperation::Write, Some("segment"));
}

#[test]
fn l20_l22_failed_write_of_any_file_ends_the_log_there() {
    fail_everywhere(DiskOperation::Write, None);
}

#[test]
fn l20_l22_failed_sync_ends_the_log_there() {
    fail_everywhere(DiskOperation::Sync, None);
}

#[test]
fn l20_l22_failed_directory_sync_ends_the_log_there() {
    fail_everywhere(DiskOperation::SyncDirectory, None);
}

#[test]
fn l20_l22_failed_file_open_ends_the_log_there() {
    fail_everywhere(DiskOperation::Open, None);
}

/// A coordinator detects a hung device by the age of the shard's oldest write, and moves its
/// partitions away.
#[test]
fn failed_write_does_not_look_like_a_hung_write() {
    let world = SimulatedWorld::new(23);
    let engine = world.open();
    let partition = world.partition(&engine);
    world
        .storage()
        .inject(Fault::new(DiskOperation::Write, FaultKind::Io).with_extension("segment"));
    let append = partition.append(batch(&["record".into()]), AppendOptions::default());
    assert!(world.run(append).is_err());

    world.runtime().run_for(std::time::Duration::from_secs(1));

    assert!(partition.stopped().is_some());
    assert_eq!(engine.metrics().shards[0].oldest_write, None);
}

/// The same for a journal write, whose failure stops all partitions of the shard.
#[test]
fn failed_journal_write_does_not_look_like_a_hung_write() {
    let world = SimulatedWorld::new(24);
    let engine = world.open();
    let busy = ["s/0", "s/1"]
        .map(|it| world.run(engine.open_partition(&name(it))).expect("the open succeeds"));
    let failure = Fault::new(DiskOperation::Write, FaultKind::Io).with_extension("journal");
    // Skip the writes that create the journal.
    world.storage().inject(failure.after(100));

    world.run(async {
        while busy.iter().all(|partition| partition.stopped().is_none()) {
            let append = |partition: &Partition| {
                partition.append(batch(&["record".into()]), AppendOptions::default())
            };
            // The last appends fail.
            drop(join_all(busy.iter().map(append)).await);
        }
    });
    world.runtime().run_for(std::time::Duration::from_secs(1));

    assert!(busy.iter().all(|partition| partition.stopped().is_some()));
    assert_eq!(engine.metrics().shards[0].oldest_write, None);
}

/// One directory that cannot be listed does not affect the other partitions.
#[test]
fn unreadable_directory_takes_only_its_own_partition_offline() {
    let world = SimulatedWorld::new(25);
    let engine = world.open();
    for it in ["s/0", "s/1"] {
        let partition = world.run(engine.open_partition(&name(it))).expect("the open succeeds");
        let append = partition.append(batch(&["record".into()]), AppendOptions::default());
        world.run(append).expect("no fault occurs");
    }
    let first = engine.partitions()[0].id;
    world.close(engine);
    let directory = format!("/data/streams/{}/{}", first.stream, first.index);
    world.storage().inject(Fault::new(DiskOperation::List, FaultKind::Io).under(&directory));

    let engine = world.open();

    let report = engine.report();
    assert_eq!(report.partitions.len(), 1, "{report:?}");
    assert_eq!(report.set_aside.len(), 1, "{report:?}");
    assert!(report.set_aside[0].path.ends_with(&directory[1..]), "{report:?}");
    world.close(engine);
}
