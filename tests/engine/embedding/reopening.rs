//! A closed or stopped partition is reopened in a running engine, with every acknowledged record.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join, join_all};
use palisade_engine::cluster::{
    Coordinator, Descriptor, Grant, GrantError, Member, Policy, ReplicaSet,
};
use palisade_engine::error::{AppendError, CreateError};
use palisade_engine::id::{NodeId, PartitionIndex, StreamId};
use palisade_engine::io::disk::DiskOperation;
use palisade_engine::{
    AppendOptions, Durability, Engine, Epoch, IoChoice, Partition, PartitionId, PartitionSettings,
    PartitionSpec,
};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::world::{name, small_segments};
use palisade_tests::{
    Crash, FailureContext, RealWorld, SimulatedWorld, SlowPartitions, Workload, World, batch,
    crash_everywhere, crash_in, read_log,
};

use crate::TARGET;
use crate::names::{put, records};

fn closed_and_opened_again(world: &impl World) {
    let engine = world.open();
    let old = put(world, &engine, "s/0", "before");
    let epoch = old.epoch();
    world.run(old.close_partition()).expect("no fault occurs");

    let wanted = name("s/0");
    let (one, other) =
        world.run(join(engine.open_partition(&wanted), engine.reopen_partition(old.id())));

    for partition in [one, other] {
        let partition = partition.expect("the open succeeds");
        let append = partition.append(batch(&["after".into()]), AppendOptions::default());
        assert!(Some(world.run(append).expect("it is open").epoch) > epoch);
    }
    let late = world.run(old.append(batch(&["late".into()]), AppendOptions::default()));
    assert!(matches!(late, Err(AppendError::Closed)), "{late:?}");
    drop(old);
    world.kill(engine);
    assert_eq!(records(world, &world.open(), "s/0"), ["before", "after", "after"]);
}

#[test]
fn closed_partition_is_reopened_in_a_new_epoch() {
    closed_and_opened_again(&SimulatedWorld::new(1));
    for io in [IoChoice::Auto, IoChoice::Blocking] {
        closed_and_opened_again(&RealWorld::with_io(TARGET, io));
    }
}

fn open_with_short_journal(world: &SimulatedWorld) -> Engine {
    world.open_as(|config| config.limits.journal_bytes = 256 << 10).expect("the engine opens")
}

/// Several partitions whose small appends use the journal, and their acknowledged records.
struct Served {
    partitions: Vec<Partition>,
    acknowledged: Vec<Vec<(u64, Bytes)>>,
    workload: Workload,
}

impl Served {
    fn with_journal(world: &SimulatedWorld, engine: &Engine) -> Served {
        let acknowledged = vec![Vec::new(); 4];
        let mut served =
            Served { partitions: Vec::new(), acknowledged, workload: Workload::new(1) };
        served.open(world, engine);
        while engine.metrics().shards[0].journal_frames < 5 {
            assert!(served.append(world, 100));
        }
        served
    }

    fn open(&mut self, world: &SimulatedWorld, engine: &Engine) {
        let names: Vec<_> = (0..4).map(|index| name(&format!("s/{index}"))).collect();
        let opened = world.run(join_all(names.iter().map(|name| engine.open_partition(name))));
        self.partitions = opened.into_iter().map(|it| it.expect("the open succeeds")).collect();
    }

    /// Appends to every partition at once. Returns whether all of them acknowledged.
    fn append(&mut self, world: &SimulatedWorld, bytes: usize) -> bool {
        let record = [self.workload.record(bytes)];
        let append = |it: &Partition| it.append(batch(&record), AppendOptions::default());
        let answers = world.run(join_all(self.partitions.iter().map(append)));
        for (answer, acknowledged) in answers.iter().zip(&mut self.acknowledged) {
            acknowledged.extend(answer.iter().map(|it| (it.base_offset.0, record[0].clone())));
        }
        answers.iter().all(Result::is_ok)
    }

    fn check(&self, world: &SimulatedWorld) {
        for (partition, acknowledged) in self.partitions.iter().zip(&self.acknowledged) {
            let found = world.run(read_log(partition)).expect("the read succeeds").records();
            assert!(acknowledged.iter().all(|(offset, record)| found.get(offset) == Some(record)));
        }
    }

    fn fail(&mut self, world: &SimulatedWorld, extension: &str, kind: FaultKind) {
        world.storage().inject(Fault::new(DiskOperation::Write, kind).with_extension(extension));
        let bytes = if extension == "journal" { 100 } else { 40_000 };
        while self.append(world, bytes) {}
        assert!(self.partitions.iter().any(|partition| partition.stopped().is_some()));
    }
}

#[test]
fn stopped_partition_is_reopened_with_its_journal_only_records() {
    for seed in 0..24 {
        let _name = FailureContext::new(format!("seed {seed}"));
        let world = SimulatedWorld::new(seed);
        let engine = open_with_short_journal(&world);
        let mut served = Served::with_journal(&world, &engine);
        let kind = if seed & 4 == 0 { FaultKind::Io } else { FaultKind::CacheLost };
        served.fail(&world, if seed & 1 == 0 { "journal" } else { "segment" }, kind);
        if seed & 2 == 0 {
            let stopped = served.partitions.iter().filter(|it| it.stopped().is_some());
            stopped.for_each(|it| assert!(world.run(it.close_partition()).is_err()));
        }

        served.open(&world, &engine);

        served.check(&world);
        assert!((0..10).all(|_| served.append(&world, 100)));
        assert!(engine.failed_copies().is_empty());
        match seed / 8 {
            0 => world.close(engine),
            _ => world.crash(Crash::Mixed),
        }
        let engine = world.open();
        let mut recoveries = engine.report().partitions.iter().flat_map(|it| &it.recovery);
        assert!(recoveries.all(|it| it.lost.is_empty()), "{:?}", engine.report());
        served.open(&world, &engine);
        served.check(&world);
    }
}

/// A failed flush may drop the unsynced writes of every file, and their own fsync then succeeds.
/// Fails each fsync in turn while four partitions replay the journal, preallocate and roll.
#[test]
fn failed_fsync_of_one_partition_loses_nothing_that_another_is_writing() {
    for spared in 0..60 {
        let _name = FailureContext::new(format!("{spared} fsyncs succeed"));
        let world = SimulatedWorld::new(spared);
        let engine = open_with_short_journal(&world);
        let mut served = Served::with_journal(&world, &engine);
        served.fail(&world, "journal", FaultKind::Io);
        world.storage().inject(Fault::new(DiskOperation::Sync, FaultKind::CacheLost).after(spared));

        let ids = served.partitions.iter().map(Partition::id);
        let reopened = world.run(join_all(ids.map(|id| engine.reopen_partition(id))));
        if reopened.iter().all(Result::is_ok) {
            served.open(&world, &engine);
            (0..4).take_while(|_| served.append(&world, 40_000)).for_each(drop);
        }
        world.storage().clear_faults();
        world.crash(Crash::Mixed);

        let engine = world.open();
        let mut recoveries = engine.report().partitions.iter().flat_map(|it| &it.recovery);
        assert!(recoveries.all(|it| it.lost.is_empty()), "{:?}", engine.report());
        served.open(&world, &engine);
        served.check(&world);
    }
}

/// A killed process leaves unsynced groups, which recovery accepts and rewrites. Fails each fsync
/// of that recovery in turn, so that one partition's failure drops the groups of the others.
#[test]
fn recovery_does_not_serve_groups_that_a_failed_fsync_has_dropped() {
    let mut dropped = 0;
    for seed in 0..24 {
        let world = SimulatedWorld::new(seed);
        let spared = seed % 4;
        let _name = FailureContext::new(format!("{spared} fsyncs succeed"));
        let engine = world.open_as(|config| {
            config.limits.journal_bytes = 256 << 10;
            config.settings = PartitionSettings::default();
        });
        let engine = engine.expect("the engine opens");
        let mut served = Served::with_journal(&world, &engine);
        // A group that follows journaled ones is written synchronously.
        assert!(served.append(&world, 40_000));
        let hang = Fault::new(DiskOperation::Sync, FaultKind::Hang);
        world.storage().inject(hang.with_extension("segment").for_ever());
        for partition in &served.partitions {
            let unsynced = batch(&[served.workload.record(70_000)]);
            let options = AppendOptions { durability: Durability::Accepted, ..Default::default() };
            let append = partition.append(unsynced, options);
            world.run(append).expect("there is room");
        }
        world.runtime().run_for(Duration::from_millis(50));
        served.partitions.clear();
        world.kill(engine);
        world.storage().clear_faults();
        let lost = Fault::new(DiskOperation::Sync, FaultKind::CacheLost);
        world.storage().inject(lost.with_extension("segment").after(spared));

        let engine = world.open();

        let reasons = engine.report().set_aside.iter().map(|it| format!("{:?}", it.reason));
        dropped += reasons.filter(|reason| reason.contains("no longer readable")).count();
        for status in engine.partitions() {
            let partition = engine.partition(&status.id).expect("it is listed");
            let read = world.run(read_log(&partition));
            assert!(read.is_ok() || partition.stopped().is_some(), "{read:?}");
        }
        world.storage().clear_faults();
        world.kill(engine);
        let engine = world.open();
        served.open(&world, &engine);
        served.check(&world);
    }
    assert!(dropped > 0, "no run dropped an accepted group");
}

#[test]
fn crash_in_a_reopening_loses_nothing() {
    crash_everywhere(|world, operation, crash| {
        let engine = open_with_short_journal(world);
        let mut served = Served::with_journal(world, &engine);
        served.fail(world, "journal", FaultKind::Io);
        crash_in(world, operation);
        let has_crashed = world.run_to_crash(async {
            engine.open_partition(&name("s/0")).await.expect("the device works again");
        });
        world.crash(crash);

        served.open(world, &world.open());

        served.check(world);
        has_crashed
    });
}

#[test]
fn partition_that_cannot_be_reopened_yet_still_serves_reads() {
    let world = SimulatedWorld::new(2);
    let engine = world.open();
    let old = put(&world, &engine, "s/0", "before");
    world.storage().inject(Fault::new(DiskOperation::Write, FaultKind::Io).for_ever());
    let failed = world.run(old.append(batch(&["unknown".into()]), AppendOptions::default()));
    assert!(failed.is_err());

    let refused = world.run(engine.reopen_partition(old.id()));

    assert!(matches!(refused, Err(CreateError::Disk(_))), "{refused:?}");
    assert_eq!(records(&world, &engine, "s/0"), ["before"]);
    world.storage().clear_faults();
    put(&world, &engine, "s/0", "after");
    let found = records(&world, &engine, "s/0");
    assert_eq!([&found[0], &found[found.len() - 1]], ["before", "after"]);
    world.close(engine);
}

fn sole_grant(engine: &Engine, node: NodeId, partition: PartitionId, term: u32) -> Grant {
    let policy = Policy::ServeSettled;
    let members = vec![Member { node, storage: engine.storage() }];
    let descriptor = Descriptor {
        term,
        set: ReplicaSet { members, ack_quorum: 1 },
        seal_sets: Vec::new(),
        policy,
        loss_generation: 0,
        successors: Vec::new(),
    };
    let epoch = Epoch::named(term, node);
    let index = u64::from(term);
    Grant { partition, epoch, descriptor, policy, lineage: 1, index, start: None }
}

#[test]
fn reopened_replica_keeps_its_promise_and_needs_a_new_grant() {
    let world = SimulatedWorld::new(3);
    let node = NodeId::new(3).expect("it is in range");
    let engine =
        world.open_as(|config| config.coordinator = Some(Coordinator { node, cluster: 1 }));
    let engine = engine.expect("the engine opens");
    let id = PartitionId { stream: StreamId(9), index: PartitionIndex(0) };
    let spec = PartitionSpec { id, name: name("s/0"), settings: small_segments() };
    let grant = |term| world.run(engine.gate().grant(sole_grant(&engine, node, id, term)));
    let append =
        |log: &Partition| world.run(log.append(batch(&["x".into()]), AppendOptions::default()));
    let old = world.run(engine.create_partition(spec)).expect("it is new");
    grant(1).expect("the partition has no other owner");
    append(&old).expect("no fault occurs");
    world.storage().inject(Fault::new(DiskOperation::Write, FaultKind::Io));
    append(&old).expect_err("the device fails");

    let log = world.run(engine.reopen_partition(id)).expect("the device works again");

    assert!(matches!(append(&log), Err(AppendError::NotOwner)));
    assert!(matches!(grant(1), Err(GrantError::Fenced { .. })));
    grant(2).expect("it is a new term");
    assert!(append(&log).expect("it is granted").base_offset.0 >= 1);
}

#[test]
fn engine_closes_after_a_full_disk_has_refused_to_close_and_reopen_a_partition() {
    let world = SimulatedWorld::new(1);
    let slow = SlowPartitions::new(2, 100);
    let engine = world.open();
    let logs = world.run(slow.open(&engine));
    world.run(slow.append_rounds(&logs, 3));
    world.storage().set_capacity_bytes(0);
    world.run(logs[0].close_partition()).expect_err("no pack can be written");
    world.run(engine.reopen_partition(logs[0].id())).expect_err("no pack can be written");

    world.storage().set_capacity_bytes(1 << 40);
    world.runtime().run_for(Duration::from_secs(5));
    world.close(engine);

    let engine = world.open();
    world.run(slow.check(&engine));
}
