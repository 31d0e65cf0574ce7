//! Checks the engine against the model, with a crash at every disk operation.
//!
//! A first run counts the operations. The run is then repeated from the same seed with a crash at
//! each operation in turn: a process kill, a power cut, or both. Recovery is crashed too. Short
//! runs with every kind of step crash at all operations, and long random runs at a sample.

use palisade_tests::Sweep;

use crate::workload::Workload;
use crate::world::{Opened, World, seeds};

/// The steps of a long run.
const STEPS: usize = 60;

/// The seeds of the long runs.
const SEEDS: std::ops::Range<u64> = 0..12;

/// The number of evenly spread crash points in each long run.
const CRASHES_PER_SEED: u64 = 25;

/// The seeds of the short runs.
const SHORT_SEEDS: std::ops::Range<u64> = 0..3;

/// The limit on the operations of a short run, which bounds the test's duration.
const SHORT_OPERATIONS_MAX: u64 = 600;

/// The workload before the crash.
#[derive(Clone, Copy, Debug)]
enum Run {
    /// Many random steps.
    Long,
    /// Each kind of step, always in the same order.
    Short,
}

/// Prints the case if the test panics.
struct Case {
    seed: u64,
    run: Run,
    crash_at: Option<u64>,
}

impl Drop for Case {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let Case { seed, run, crash_at } = self;
            eprintln!("failed: {run:?} run, seed {seed}, crash at operation {crash_at:?}");
        }
    }
}

/// Runs the workload on an empty disk, and closes cleanly.
async fn work(world: &World, run: Run) {
    let opened = world.open().await.expect("an empty device");
    let mut workload = Workload::new(world, &opened);
    match run {
        Run::Long => workload.run(STEPS).await,
        Run::Short => workload.run_each_kind().await,
    }
    world.check(&opened.partition).await;
    let report = opened.engine.close().await.expect("it closes cleanly");
    assert!(report.unclean.is_empty(), "{report:?}");
}

/// A run without a crash; returns how many operations it took.
fn count_operations(seed: u64, run: Run) -> u64 {
    let _case = Case { seed, run, crash_at: None };
    let world = World::new(seed);
    world.run(work(&world, run)).expect("no crash was planned");
    let operations = world.machine.storage().operations();
    // A clean open finds the same log.
    drop(world.recover());
    operations
}

fn crash_at(seed: u64, run: Run, operation: u64) {
    let _case = Case { seed, run, crash_at: Some(operation) };
    let world = World::new(seed);
    world.machine.storage().crash_at(operation);
    let ended = world.run(work(&world, run));
    assert!(ended.is_none(), "the run ended before its operation {operation}");
    world.crash(world.draw_crash());

    let opened = world.recover();
    // The records that were just served must survive another crash.
    if world.random.borrow_mut().bool() {
        drop(opened);
        world.crash(world.draw_crash());
        recover_and_continue(&world);
    } else {
        append_and_check(&world, opened);
    }
}

fn recover_and_continue(world: &World) {
    let opened = world.recover();
    append_and_check(world, opened);
}

/// Checks that the log accepts new records, closes cleanly and reopens.
fn append_and_check(world: &World, opened: Opened) {
    world
        .run(async {
            Workload::new(world, &opened).run(STEPS / 4).await;
            world.check(&opened.partition).await;
            opened.engine.close().await.expect("it closes cleanly");
        })
        .expect("no crash was planned");
    drop(world.recover());
}

#[test]
fn acknowledged_and_served_records_survive_a_crash_at_every_operation() {
    for seed in seeds(Sweep::chosen().seeds(SHORT_SEEDS)) {
        let operations = count_operations(seed, Run::Short);
        assert!(operations <= SHORT_OPERATIONS_MAX, "{operations} operations are too many");
        for operation in Sweep::chosen().operations(seed).take_while(|it| *it <= operations) {
            crash_at(seed, Run::Short, operation);
        }
    }
}

#[test]
fn acknowledged_and_served_records_survive_crashes_in_long_runs() {
    for seed in seeds(Sweep::chosen().seeds(SEEDS)) {
        let operations = count_operations(seed, Run::Long);
        let step = (operations / CRASHES_PER_SEED).max(1);
        // Each seed starts at a different operation.
        let first = 1 + seed % step;
        let step = usize::try_from(step).expect("short runs");
        for operation in (first..=operations).step_by(step) {
            crash_at(seed, Run::Long, operation);
        }
    }
}

#[test]
fn same_seed_gives_the_same_run() {
    let run = |seed| {
        let world = World::new(seed);
        world.run(async {
            let opened = world.open().await.expect("an empty device");
            Workload::new(&world, &opened).run(STEPS).await;
        });
        (world.runtime.fingerprint(), world.machine.storage().operations(), world.seed())
    };

    assert_eq!(run(3), run(3));
}
