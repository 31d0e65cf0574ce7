//! Checks the engine against the model while the disk fails. The first error stops a partition's
//! appends, only durable records are acknowledged, and the next open finds all of them.

use std::ops::Range;

use palisade_engine::io::disk::DiskOperation;
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::Sweep;

use crate::workload::Workload;
use crate::world::{PACKED, World, seeds};

const STEPS: usize = 50;
const SEEDS: Range<u64> = 0..60;

fn run_with_fault(seed: u64, operation: DiskOperation, kind: FaultKind) {
    let world = World::new(seed);
    world.run(async {
        // Faults begin after the first open has created all files.
        let opened = world.open().await.expect("an empty device");
        let spared = world.random.borrow_mut().u64(0..20);
        world.machine.storage().inject(Fault::new(operation, kind).after(spared));
        Workload::new(&world, &opened).expecting(kind).run(STEPS).await;
    });
    world.machine.storage().clear_faults();
    world.crash(world.draw_crash());
    // Recovery can hit faults too.
    let spared = world.random.borrow_mut().u64(0..20);
    world.machine.storage().inject(Fault::new(operation, kind).after(spared));
    let opened = world.run(world.try_open()).flatten();
    drop(opened);
    world.machine.storage().clear_faults();
    world.crash(world.draw_crash());

    let opened = world.recover();
    world.run(async {
        Workload::new(&world, &opened).run(STEPS / 4).await;
        world.check(&opened.partition).await;
        opened.engine.close().await.expect("it closes cleanly");
    });
    drop(opened);
    drop(world.recover());
}

/// L22 and similar faults, at any write.
#[test]
fn failed_write_is_never_acknowledged_and_loses_nothing_else() {
    for seed in seeds(Sweep::chosen().seeds(SEEDS)) {
        run_with_fault(seed, DiskOperation::Write, FaultKind::Io);
        run_with_fault(seed, DiskOperation::Write, FaultKind::NoSpace);
    }
}

/// L22: one sync fails, later ones succeed.
#[test]
fn failed_sync_is_never_treated_as_successful() {
    for seed in seeds(Sweep::chosen().seeds(SEEDS)) {
        run_with_fault(seed, DiskOperation::Sync, FaultKind::Io);
        run_with_fault(seed, DiskOperation::SyncDirectory, FaultKind::Io);
    }
}

/// L19, L20: a rename, removal or resize fails during a file replacement.
#[test]
fn failed_rename_removal_or_resize_loses_nothing() {
    for seed in seeds(Sweep::chosen().seeds(SEEDS)) {
        run_with_fault(seed, DiskOperation::Rename, FaultKind::Io);
        run_with_fault(seed, DiskOperation::Remove, FaultKind::Io);
        run_with_fault(seed, DiskOperation::Length, FaultKind::Io);
    }
}

#[test]
fn files_that_fail_to_open_or_to_be_read_lose_nothing() {
    // With the last seed, recovery fails to read an intact pack.
    for seed in seeds(Sweep::chosen().seeds(SEEDS)).chain([265_000_050 ^ PACKED]) {
        run_with_fault(seed, DiskOperation::Open, FaultKind::Io);
        run_with_fault(seed, DiskOperation::Open, FaultKind::NoSpace);
        run_with_fault(seed, DiskOperation::Read, FaultKind::Io);
    }
}

/// L17: the file system fills up, and space is freed later.
#[test]
fn full_device_refuses_and_resumes() {
    let mut journaled_runs = 0;
    // With the last seed, the disk fills up just before the journal does.
    for seed in seeds(Sweep::chosen().seeds(SEEDS)).chain([264_300_006 ^ PACKED]) {
        let world = World::new(seed);
        world.run(async {
            let opened = world.open().await.expect("an empty device");
            let mut workload = Workload::new(&world, &opened).expecting(FaultKind::NoSpace);
            // Create the journal first, because it would hardly fit on the full disk.
            let has_journal = seed.is_multiple_of(2);
            if has_journal {
                workload.crowd(&opened).await;
            }
            let frames = opened.journal_frames();
            let storage = world.machine.storage();
            let space = storage.space();
            let used_bytes = space.total_bytes - space.available_bytes;
            let more_bytes = world.random.borrow_mut().u64(0..400 << 10);
            storage.set_capacity_bytes(used_bytes + more_bytes);
            if has_journal {
                workload.take_steps(STEPS, false).await;
                journaled_runs += usize::from(opened.journal_frames() > frames);
            } else {
                workload.run(STEPS).await;
            }
            world.check(&opened.partition).await;

            storage.set_capacity_bytes(space.total_bytes);
            let mut workload = Workload::new(&world, &opened).expecting(FaultKind::NoSpace);
            workload.run(STEPS).await;
            world.check(&opened.partition).await;
        });
        world.machine.storage().set_capacity_bytes(1 << 40);
        world.crash(world.draw_crash());
        drop(world.recover());
    }
    assert!(journaled_runs > 0, "no run used the journal on a full disk");
}
