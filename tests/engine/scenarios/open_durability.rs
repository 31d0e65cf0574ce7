//! L6 for checkpoints: the state that an open has exposed survives a power cut, and the late writes
//! of a killed process.

use futures_util::future::join_all;
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{AppendOptions, Engine, Offset, Partition};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::simulated::{Crash, FailureContext, crash_in};
use palisade_tests::world::name;
use palisade_tests::{SimulatedWorld, Sweep, World, batch};

const BATCHES: usize = 3;

/// Few partitions have segment files, and many are packed.
const FEW: usize = 3;
const MANY: usize = 70;

async fn partitions(engine: &Engine, count: usize) -> Vec<Partition> {
    let names: Vec<_> = (0..count).map(|index| name(&format!("s/{index}"))).collect();
    let opened = join_all(names.iter().map(|name| engine.open_partition(name))).await;
    opened.into_iter().map(|partition| partition.expect("no fault occurs")).collect()
}

async fn fill(engine: &Engine, count: usize) {
    for partition in partitions(engine, count).await {
        for _ in 0..BATCHES {
            let append = partition.append(batch(&["a".into()]), AppendOptions::default());
            append.await.expect("no fault occurs");
        }
    }
}

/// Returns a machine whose process was killed at `operation` while it trimmed cleanly closed logs.
/// The result is deterministic. It is `None` if the trims finished first.
fn killed_while_trimming(count: usize, operation: u64, seed: u64) -> Option<SimulatedWorld> {
    let world = SimulatedWorld::new(seed);
    let engine = world.open();
    world.run(fill(&engine, count));
    world.close(engine);
    let engine = world.open();
    let logs = world.run(partitions(&engine, count));
    crash_in(&world, operation);
    let is_killed = world.run_to_crash(async {
        for trimmed in join_all(logs.iter().map(|log| log.trim(Offset(1)))).await {
            trimmed.expect("no fault occurs");
        }
    });
    world.crash(Crash::Kill);
    drop((logs, engine));
    is_killed.then_some(world)
}

/// Opens the engine, reads the log starts, and cuts the power immediately.
fn open_and_lose_power(world: &SimulatedWorld, count: usize) -> Vec<Offset> {
    let engine = world.open();
    let partitions = world.run(partitions(&engine, count));
    let starts = partitions.iter().map(|partition| partition.watermarks().log_start).collect();
    drop(partitions);
    world.crash(Crash::LoseUnsynced);
    drop(engine);
    starts
}

/// Checks that the log starts exposed by an open survive a power cut. Returns how many trims would
/// have been lost if the open had synced nothing, or `None` if the kill came too late.
fn trims_at_stake(count: usize, operation: u64, seed: u64) -> Option<usize> {
    let _name = FailureContext::new(format!(
        "{count} partitions, seed {seed}, killed at operation {operation}"
    ));
    let world = killed_while_trimming(count, operation, seed)?;
    let shown = open_and_lose_power(&world, count);
    assert_eq!(open_and_lose_power(&world, count), shown, "a visible trim was lost");

    let twin = killed_while_trimming(count, operation, seed).expect("the run is deterministic");
    twin.crash(Crash::LoseUnsynced);
    let kept = open_and_lose_power(&twin, count);
    Some(shown.iter().zip(&kept).filter(|(shown, kept)| shown != kept).count())
}

#[test]
fn l6_state_exposed_by_an_open_survives_a_power_cut() {
    for count in [FEW, MANY] {
        let sweep = |seed| (1..).map_while(move |at| trims_at_stake(count, at, seed));
        let at_stake: usize = Sweep::chosen().seeds(0..4).flat_map(sweep).sum();
        assert!(at_stake > 0, "every trim of {count} was durable before the open");
    }
}

/// A process is killed during its second truncation, and its writes may land while the next process
/// serves. The next process makes no changes of its own.
#[test]
fn l6_state_exposed_by_an_open_survives_late_writes_of_a_killed_process() {
    for operation in 1.. {
        let _name = FailureContext::new(format!("killed at operation {operation}"));
        let world = SimulatedWorld::new(operation);
        let engine = world.open();
        world.run(fill(&engine, FEW));
        world.close(engine);
        let engine = world.open();
        let logs = world.run(partitions(&engine, FEW));
        let cut_all = async |to| {
            for cut in join_all(logs.iter().map(|log| log.truncate(to))).await {
                cut.expect("no fault occurs");
            }
        };
        world.run(cut_all(Offset(2)));
        crash_in(&world, operation);
        let is_killed = world.run_to_crash(cut_all(Offset(1)));
        world.crash(Crash::Kill);
        drop((logs, engine));

        let ends = || {
            let engine = world.open();
            let ends = world.run(partitions(&engine, FEW)).into_iter();
            let ends: Vec<_> = ends.map(|log| log.watermarks().log_end).collect();
            world.kill(engine);
            ends
        };
        let shown = ends();

        assert_eq!(ends(), shown, "a truncation took effect after its records were visible");
        if !is_killed {
            break;
        }
    }
}

/// The fsync of one of the three directories above a partition's fails, and the process is killed.
#[test]
fn directory_whose_entry_was_not_synced_is_not_reused() {
    for spared in 0..3 {
        let world = SimulatedWorld::new(spared);
        let append = |engine: &Engine| {
            world.run(world.partition(engine).append(batch(&["a".into()]), Default::default()))
        };
        let engine = world.open();
        world.partition(&engine);
        let fault = Fault::new(DiskOperation::SyncDirectory, FaultKind::Io);
        world.storage().inject(fault.after(spared));
        append(&engine).expect_err("the fsync fails");
        world.kill(engine);
        append(&world.open()).expect("no fault occurs");

        world.crash(Crash::LoseUnsynced);

        let engine = world.open();
        assert!(engine.report().missing.is_empty(), "fsync {spared} failed");
        assert_eq!(world.partition(&engine).watermarks().log_end, Offset(1));
    }
}
