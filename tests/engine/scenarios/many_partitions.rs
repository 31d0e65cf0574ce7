//! L34: recovery time depends on the bytes written since the last checkpoints, not on the total
//! size. Work that many partitions need at once runs with limited concurrency.

use std::time::Duration;

use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{AppendOptions, Engine};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::world::name;
use palisade_tests::{RealWorld, SimulatedWorld, Workload, World, batch, read_log};

use crate::TARGET;

const RECORD_BYTES: usize = 2_000;

async fn append_to(engine: &Engine, partitions: impl Iterator<Item = usize>, records: usize) {
    let mut workload = Workload::new(34);
    for index in partitions {
        let partition = engine.open_partition(&name(&format!("s/{index}"))).await;
        let partition = partition.expect("no fault occurs");
        for _ in 0..records {
            let records = [workload.record(RECORD_BYTES)];
            let append = partition.append(batch(&records), AppendOptions::default());
            append.await.expect("no fault occurs");
        }
    }
}

/// Fills partitions and closes the engine. The next run appends to one in twenty and is killed.
fn start_follows_new_bytes(world: &impl World, partitions: usize) {
    let engine = world.open();
    world.run(append_to(&engine, 0..partitions, 10));
    world.close(engine);
    let engine = world.open();
    let untouched = engine.report().partitions.iter();
    assert!(untouched.clone().all(|partition| partition.recovery.is_none()));
    let touched = || (0..partitions).step_by(20);
    world.run(append_to(&engine, touched(), 2));
    world.kill(engine);

    let engine = world.open();

    let recovered = engine.report().partitions.iter();
    let recovered: Vec<_> = recovered.filter_map(|partition| partition.recovery.as_ref()).collect();
    assert_eq!(engine.report().partitions.len(), partitions);
    assert_eq!(recovered.len(), touched().count());
    // A marker and two records each, in groups of whole blocks.
    for recovery in &recovered {
        assert!(recovery.walked_bytes <= 6 * 4_096, "{recovery:?}");
        assert_eq!(recovery.torn_bytes, 0);
    }
    for index in touched() {
        let partition = engine.find(&name(&format!("s/{index}"))).expect("it exists");
        assert_eq!(world.run(read_log(&partition)).expect("the read succeeds").whole().len(), 12);
    }
    world.close(engine);
}

#[test]
fn l34_recovery_scans_only_the_bytes_since_the_checkpoints() {
    start_follows_new_bytes(&SimulatedWorld::new(34), 1_000);
    start_follows_new_bytes(&RealWorld::new(TARGET), 100);
}

/// All segment reads fail here, which an open after a clean stop must not notice.
#[test]
fn l34_start_after_a_clean_stop_reads_no_data() {
    let world = SimulatedWorld::new(35);
    let engine = world.open();
    world.run(append_to(&engine, 0..1_000, 3));
    world.close(engine);
    let refused = Fault::new(DiskOperation::Read, FaultKind::Io).with_extension("segment");
    world.storage().inject(refused.for_ever());

    let engine = world.open();

    assert_eq!(engine.report().partitions.len(), 1_000);
    assert!(engine.report().partitions.iter().all(|partition| partition.recovery.is_none()));
    assert!(engine.report().set_aside.is_empty());
    world.storage().clear_faults();
    world.close(engine);
}

fn segments(world: &SimulatedWorld) -> usize {
    let is_segment = |path: &std::path::PathBuf| path.extension().is_some_and(|e| e == "segment");
    world.files().iter().filter(|path| is_segment(path)).count()
}

/// All partitions need their next segment at once, and syncs are slow. A partition that closes
/// meanwhile needs none.
#[test]
fn preallocation_is_limited_to_a_few_segments_and_skips_closing_logs() {
    const PARTITIONS: usize = 30;
    const CONCURRENT_ALLOCATIONS: usize = 4;
    let world = SimulatedWorld::new(35);
    // Without a journal, every partition has segment files.
    let engine = world.open_as(|config| config.limits.journal_bytes = 0).expect("no fault occurs");
    world.run(append_to(&engine, 0..PARTITIONS, 1));
    assert_eq!(segments(&world), PARTITIONS);
    let slow = Fault::new(DiskOperation::Sync, FaultKind::Delay(Duration::from_secs(5)));
    world.storage().inject(slow.with_extension("segment").for_ever());

    world.run(append_to(&engine, 0..PARTITIONS, 10));
    world.runtime().run_for(Duration::from_secs(1));

    assert_eq!(segments(&world), PARTITIONS + CONCURRENT_ALLOCATIONS);
    world.storage().clear_faults();
    world.close(engine);
    // Partitions that had not started closing when the first allocations finished may have
    // allocated one more.
    assert!(segments(&world) <= PARTITIONS + 2 * CONCURRENT_ALLOCATIONS);
    let engine = world.open();
    for index in 0..PARTITIONS {
        let partition = engine.find(&name(&format!("s/{index}"))).expect("it exists");
        assert_eq!(world.run(read_log(&partition)).expect("the read succeeds").whole().len(), 11);
    }
    world.close(engine);
}

/// Recoveries that hit the descriptor limit wait for each other, and no partition goes offline.
#[test]
fn recovery_with_few_file_descriptors_opens_every_partition() {
    const PARTITIONS: usize = 200;
    let world = SimulatedWorld::new(36);
    let engine = world.open();
    world.run(append_to(&engine, 0..PARTITIONS, 12));
    world.kill(engine);
    // One descriptor per concurrent recovery, and a few more.
    world.storage().set_open_files_max(90);

    let engine = world.open();

    assert!(engine.report().set_aside.is_empty(), "{:?}", engine.report().set_aside[0]);
    assert_eq!(engine.report().partitions.len(), PARTITIONS);
    world.close(engine);
}
