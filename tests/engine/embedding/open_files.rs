//! At the limit on open files, every call gets a response, no partition stops, and work resumes
//! once descriptors are free.

use std::time::Duration;

use palisade_engine::error::{AppendError, ChangeError, CreateError, UnknownReason};
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{AppendOptions, Appended, Engine, Offset, Partition};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::world::name;
use palisade_tests::{Child, FailureContext, RealWorld, SimulatedWorld, World, batch, read_log};
use rustix::process::{Resource, Rlimit, setrlimit};

use crate::TARGET;
use crate::names::put;

/// The size of a record that is too large for a journal of 1 MiB.
const NEEDS_A_FILE: usize = 75_000;

fn append(world: &impl World, log: &Partition, bytes: usize) -> Result<Appended, AppendError> {
    world.run(log.append(batch(&[vec![7; bytes].into()]), AppendOptions::default()))
}

fn exhaust(world: &SimulatedWorld, spared: u64) {
    let fault = Fault::new(DiskOperation::Open, FaultKind::OpenFiles).after(spared).for_ever();
    world.storage().inject(fault);
}

/// Descriptors run out at each file open in turn: while the log starts, and at every step of its
/// rolls.
#[test]
fn append_without_descriptors_returns_an_error_and_the_log_resumes_later() {
    for spared in 0..16 {
        let _name = FailureContext::new(format!("{spared} opens spared"));
        let world = SimulatedWorld::new(spared);
        let engine = world.open();
        let log = world.partition(&engine);
        exhaust(&world, spared);

        let mut records = 0;
        let refused = loop {
            match append(&world, &log, 20_000) {
                Ok(_) => records += 1,
                Err(error) => break error,
            }
        };
        let rolled = world.run(log.roll());

        match refused {
            AppendError::TooFewFiles { .. } => {}
            AppendError::Unknown { reason: UnknownReason::TooFewFiles(_), .. } => records += 1,
            error => panic!("{error}"),
        }
        assert!(matches!(rolled, Ok(_) | Err(ChangeError::TooFewFiles { .. })), "{rolled:?}");
        world.storage().clear_faults();
        world.runtime().run_for(Duration::from_secs(1));
        for more in 0..20 {
            let appended = append(&world, &log, 20_000).expect("descriptors are free again");
            assert_eq!(appended.base_offset, Offset(records + more));
        }
        world.kill(engine);
        let found =
            world.run(read_log(&world.partition(&world.open()))).expect("the read succeeds");
        assert_eq!(found.whole().len() as u64, records + 20);
    }
}

#[test]
fn first_creation_needs_descriptors_and_later_changes_do_not() {
    let world = SimulatedWorld::new(20);
    let engine = world.open();
    exhaust(&world, 0);
    let refused = world.run(engine.open_partition(&name("s/0")));
    assert!(matches!(refused, Err(CreateError::TooFewFiles { .. })), "{refused:?}");
    world.storage().clear_faults();
    let log = put(&world, &engine, "s/0", "trimmed");
    exhaust(&world, 0);

    world.run(engine.open_partition(&name("t/0"))).expect("the table is open");
    world.run(log.trim(Offset(1))).expect("the table is open");

    world.storage().clear_faults();
    assert_eq!(log.watermarks().log_start, Offset(1));
    put(&world, &engine, "t/0", "new");
    world.close(engine);
}

/// The child process of the next test, because the limit is per process.
#[test]
fn child_starts_partitions_up_to_its_limit() {
    let Some(directory) = Child::directory() else { return };
    setrlimit(Resource::Nofile, Rlimit { current: Some(64), maximum: Some(64) }).expect("lower");
    let world = RealWorld::new(TARGET);
    let mut config = RealWorld::config(&directory);
    config.limits.journal_bytes = 1 << 20;
    let engine = Engine::open(config).expect("the engine opens");
    let mut started = Vec::new();

    let (last, refused) = loop {
        let wanted = name(&format!("s/{}", started.len()));
        let log = world.run(engine.open_partition(&wanted)).expect("there is a reserve");
        match append(&world, &log, NEEDS_A_FILE) {
            Ok(_) => started.push(log),
            Err(error) => break (log, error),
        }
    };

    assert!(matches!(refused, AppendError::TooFewFiles { .. }), "{refused}");
    assert_eq!(started.len(), 32);
    std::fs::File::open(&directory).expect("the host program has descriptors left");
    for _ in 0..20 {
        append(&world, &started[0], 20_000).expect("a started partition rolls");
    }
    append(&world, &last, 1).expect("a small batch is packed");
    world.run(started[1].close_partition()).expect("no fault occurs");
    append(&world, &last, NEEDS_A_FILE).expect("a slot is free");
    world.close(engine);
    drop(world);
    Child::report("closed");
}

#[test]
fn partitions_beyond_the_limit_are_refused_and_the_others_keep_working() {
    let world = RealWorld::new(TARGET);

    let test = "open_files::child_starts_partitions_up_to_its_limit";
    let child = Child::start(test, world.directory());

    assert_eq!(child.next(), "closed");
}
