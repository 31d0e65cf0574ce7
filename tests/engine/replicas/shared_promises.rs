//! Promises for many partitions at once. They cost little more than one promise, and none is
//! forgotten.

use std::path::Path;
use std::time::Duration;

use futures_util::future::{join, join_all};
use palisade_engine::cluster::{
    Coordinator, Descriptor, Grant, GrantError, GrantOutcome, Member, Policy, PromiseError,
    PromiseRequest, Promised, ReplicaSet,
};
use palisade_engine::id::{NodeId, PartitionIndex, StorageId, StreamId, StreamName};
use palisade_engine::io::arena::Arena;
use palisade_engine::io::disk::{Disk, DiskError, DiskFile, DiskOperation, OpenMode};
use palisade_engine::io::runtime::Runtime;
use palisade_engine::{AppendOptions, Engine, Epoch, PartitionId, PartitionName};
use palisade_engine_format::{LedgerEntry, encode_ledger};
use palisade_engine_simulation::{Fault, FaultKind};
use palisade_tests::simulated::{Crash, crash_everywhere, crash_in};
use palisade_tests::world::small_segments;
use palisade_tests::{SimulatedWorld, Workload, World, batch};

fn open(world: &SimulatedWorld) -> Engine {
    let coordinator = Coordinator { node: NodeId::STANDALONE, cluster: 7 };
    world.open_as(|config| config.coordinator = Some(coordinator)).expect("the open succeeds")
}

/// Without a journal, every partition has segment files.
fn open_unpacked(world: &SimulatedWorld) -> Engine {
    let coordinator = Coordinator { node: NodeId::STANDALONE, cluster: 7 };
    let engine = world.open_as(|config| {
        (config.coordinator, config.limits.journal_bytes) = (Some(coordinator), 0);
    });
    engine.expect("the open succeeds")
}

fn partition(index: u32) -> PartitionId {
    PartitionId { stream: StreamId(5), index: PartitionIndex(index) }
}

fn descriptor(term: u32, members: Vec<Member>, ack_quorum: u8) -> Descriptor {
    Descriptor {
        term,
        set: ReplicaSet { members, ack_quorum },
        seal_sets: Vec::new(),
        policy: Policy::ServeSettled,
        loss_generation: 0,
        successors: Vec::new(),
    }
}

/// Grants each partition to the node as its sole replica.
async fn grant_all(
    engine: &Engine,
    partitions: u32,
    term: u32,
) -> Vec<Result<GrantOutcome, GrantError>> {
    let node = NodeId::STANDALONE;
    let gate = engine.gate();
    let descriptor = descriptor(term, vec![Member { node, storage: engine.storage() }], 1);
    let grant = |index| Grant {
        partition: partition(index),
        epoch: Epoch::named(term, node),
        policy: descriptor.policy,
        descriptor: descriptor.clone(),
        lineage: 1,
        index: u64::from(term),
        start: None,
    };
    join_all((0..partitions).map(|index| gate.grant(grant(index)))).await
}

/// Opens an engine that owns new partitions in term 3.
fn open_with_owners(world: &SimulatedWorld, partitions: u32) -> Engine {
    with_owners(world, open(world), partitions)
}

fn with_owners(world: &SimulatedWorld, engine: Engine, partitions: u32) -> Engine {
    assert!(world.run(promise(&engine, partitions, 2)).iter().all(Result::is_ok));
    assert!(world.run(grant_all(&engine, partitions, 3)).iter().all(Result::is_ok));
    engine
}

fn three_members() -> Vec<Member> {
    let member = |node| Member {
        node: NodeId::new(node).expect("ids begin at 1"),
        storage: StorageId(u128::from(node)),
    };
    (1..4).map(member).collect()
}

async fn promise(
    engine: &Engine,
    partitions: u32,
    term: u32,
) -> Vec<Result<Promised, PromiseError>> {
    let descriptor = descriptor(term, three_members(), 2);
    let request = |index| PromiseRequest {
        partition: partition(index),
        name: PartitionName {
            stream: StreamName::new("s").expect("a valid name"),
            index: PartitionIndex(index),
        },
        epoch: Epoch::promise_of(term),
        descriptor: descriptor.clone(),
        settings: small_segments(),
    };
    engine.gate().promise((0..partitions).map(request).collect()).await
}

/// The promised term of each partition, as reported when it refuses a lower one.
async fn promised_terms(engine: &Engine, partitions: u32) -> Vec<u32> {
    let term_of = |answer| match answer {
        Err(PromiseError::Refused { promised, descriptor }) => {
            let descriptor: Box<Descriptor> = descriptor.expect("it came with the promise");
            assert_eq!(descriptor.term, promised.term());
            promised.term()
        }
        other => panic!("the promise was lost: {other:?}"),
    };
    promise(engine, partitions, 1).await.into_iter().map(term_of).collect()
}

#[test]
fn thousand_promises_share_a_durable_write_and_survive_a_power_cut() {
    let world = SimulatedWorld::new(61);
    let engine = open(&world);
    assert!(world.run(promise(&engine, 1_000, 2)).iter().all(Result::is_ok));

    let before = world.storage().operations();
    let answers = world.run(promise(&engine, 1_000, 3));
    let operations = world.storage().operations() - before;

    assert!(answers.iter().all(Result::is_ok));
    assert!(operations < 40, "{operations} disk operations");
    drop(engine);
    world.crash(Crash::LoseUnsynced);
    let engine = open(&world);
    assert_eq!(world.run(promised_terms(&engine, 1_000)), vec![3; 1_000]);
}

/// New partitions and new epochs need durable files and directory entries. Many partitions share
/// those syncs.
#[test]
fn thousand_new_partitions_share_syncs_and_survive_a_power_cut() {
    const PARTITIONS: u32 = 1_000;
    let world = SimulatedWorld::new(62);
    let engine = open(&world);
    let before = world.storage().syncs();

    assert!(world.run(promise(&engine, PARTITIONS, 2)).iter().all(Result::is_ok));
    let to_create = world.storage().syncs() - before;
    assert!(world.run(grant_all(&engine, PARTITIONS, 3)).iter().all(Result::is_ok));
    let to_begin = world.storage().syncs() - before - to_create;

    assert!(to_create < 100, "{to_create} syncs for {PARTITIONS} new partitions");
    assert!(to_begin < 100, "{to_begin} syncs for {PARTITIONS} new owners");
    drop(engine);
    world.crash(Crash::LoseUnsynced);
    let engine = open(&world);
    assert_eq!(world.run(promised_terms(&engine, PARTITIONS)), vec![3; 1_000]);
}

/// The markers share journal frames.
#[test]
fn thousand_owners_share_the_promise_of_the_next_epoch() {
    const PARTITIONS: u32 = 1_000;
    let world = SimulatedWorld::new(64);
    let engine = open_with_owners(&world, PARTITIONS);
    // Wait until the journal has been created.
    world.run(world.runtime().sleep(Duration::from_secs(2)));

    let before = world.storage().operations();
    assert!(world.run(grant_all(&engine, PARTITIONS, 4)).iter().all(Result::is_ok));
    let operations = world.storage().operations() - before;

    assert!(operations < 100, "{operations} disk operations for {PARTITIONS} owners");
    drop(engine);
    world.crash(Crash::LoseUnsynced);
    let engine = open(&world);
    assert_eq!(world.run(promised_terms(&engine, PARTITIONS)), vec![4; 1_000]);
}

#[test]
fn elections_of_idle_partitions_create_no_segments() {
    const PARTITIONS: u32 = 20;
    let world = SimulatedWorld::new(68);
    let engine = with_owners(&world, open_unpacked(&world), PARTITIONS);

    for term in 4..10 {
        assert!(world.run(grant_all(&engine, PARTITIONS, term)).iter().all(Result::is_ok));
        world.run(world.runtime().sleep(Duration::from_secs(1)));
    }

    assert_eq!(engine.metrics().shards[0].next_segment_bytes, 0);
    // Continue until the markers fill the segments.
    for term in 10..60 {
        assert!(world.run(grant_all(&engine, PARTITIONS, term)).iter().all(Result::is_ok));
    }
    world.close(engine);
}

/// The first partition is the last to request a next segment, and the earlier requests hang.
#[test]
fn election_does_not_wait_for_the_next_segments_of_other_partitions() {
    const PARTITIONS: u32 = 20;
    let world = SimulatedWorld::new(69);
    let engine = with_owners(&world, open_unpacked(&world), PARTITIONS);
    let hung = Fault::new(DiskOperation::Open, FaultKind::Hang).with_extension("segment");
    world.storage().inject(hung.for_ever());
    let records = batch(&[Workload::new(69).record(20_000)]);
    for index in (0..PARTITIONS).rev() {
        let partition = engine.partition(&partition(index)).expect("it exists");
        let appended = partition.append(records.clone(), AppendOptions::default());
        world.run(appended).expect("the disk has space");
    }

    let taken = world.run(grant_all(&engine, 1, 4));

    assert!(taken.iter().all(Result::is_ok), "{taken:?}");
}

/// If each of thousands of partitions needed a write of its own, failover would be slow.
#[test]
fn packed_replicas_are_elected_with_few_operations_after_a_crash() {
    const PARTITIONS: u32 = 200;
    let world = SimulatedWorld::new(65);
    let engine = open_with_owners(&world, PARTITIONS);
    drop(engine);
    world.crash(Crash::LoseUnsynced);
    let engine = open(&world);
    // The first elections create the journal.
    assert!(world.run(grant_all(&engine, 5, 4)).iter().all(Result::is_ok));

    let before = world.storage().operations();
    assert!(world.run(grant_all(&engine, PARTITIONS, 5)).iter().all(Result::is_ok));
    let operations = world.storage().operations() - before;

    assert!(operations < 200, "{operations} disk operations for {PARTITIONS} owners");
    world.close(engine);
}

#[test]
fn markers_that_share_syncs_are_durable_when_their_owners_are_ready() {
    const PARTITIONS: u32 = 300;
    let world = SimulatedWorld::new(70);
    let engine = with_owners(&world, open_unpacked(&world), PARTITIONS);
    let before = engine.metrics().shards[0].group_syncs;

    assert!(world.run(grant_all(&engine, PARTITIONS, 4)).iter().all(Result::is_ok));
    let syncs = engine.metrics().shards[0].group_syncs - before;
    world.crash(Crash::LoseUnsynced);
    drop(engine);

    assert!((1..20).contains(&syncs), "{syncs} syncs");
    let engine = open(&world);
    for answer in world.run(promise(&engine, PARTITIONS, 5)) {
        assert_eq!(answer.expect("it is higher").last.epoch.term(), 4);
    }
}

/// The disk fails between the promise and the checkpoint that would record it.
#[test]
fn shared_promise_survives_when_its_partition_stops_and_is_closed() {
    const PARTITIONS: u32 = 8;
    let world = SimulatedWorld::new(67);
    let engine = open_unpacked(&world);
    assert!(world.run(promise(&engine, PARTITIONS, 2)).iter().all(Result::is_ok));
    assert!(world.run(promise(&engine, PARTITIONS, 3)).iter().all(Result::is_ok));
    let fault = Fault::new(DiskOperation::Open, FaultKind::Io).with_extension("segment");
    world.storage().inject(fault.for_ever());

    assert!(world.run(grant_all(&engine, 1, 4)).iter().all(Result::is_err));
    assert!(
        world.run(engine.partition(&partition(0)).expect("it exists").close_partition()).is_err()
    );
    world.run(engine.close()).expect("the engine closes");
    drop(engine);
    world.storage().clear_faults();

    let engine = open(&world);
    assert_eq!(world.run(promised_terms(&engine, PARTITIONS)), vec![3; 8]);
}

/// If the shared sync fails, each partition is synced separately.
#[test]
fn new_partitions_are_synced_individually_if_the_shared_sync_fails() {
    const PARTITIONS: u32 = 40;
    let world = SimulatedWorld::new(63);
    let engine = open_unpacked(&world);
    world.storage().inject(Fault::new(DiskOperation::SyncAll, FaultKind::Io).for_ever());

    assert!(world.run(promise(&engine, PARTITIONS, 2)).iter().all(Result::is_ok));
    assert!(world.run(grant_all(&engine, PARTITIONS, 3)).iter().all(Result::is_ok));

    drop(engine);
    world.crash(Crash::LoseUnsynced);
    let engine = open(&world);
    assert_eq!(world.run(promised_terms(&engine, PARTITIONS)), vec![3; 40]);
}

/// Release 0.1.0 answered many promises once they were in a promise batch.
#[test]
fn promise_batch_of_an_earlier_release_is_applied_and_removed() {
    for partitions in [3, 20] {
        let world = SimulatedWorld::new(71);
        let engine = open(&world);
        assert!(world.run(promise(&engine, partitions, 2)).iter().all(Result::is_ok));
        world.kill(engine);
        let entry = |index| LedgerEntry {
            partition: partition(index),
            epoch: Epoch::promise_of(3),
            descriptor: descriptor(3, three_members(), 2),
        };
        let batch = encode_ledger(&(0..partitions).map(entry).collect::<Vec<_>>());
        let path = Path::new("/data/promises/0000000000000001.ledger");
        write_file(&world, path, &batch);

        drop(open(&world));
        world.crash(Crash::LoseUnsynced);

        let engine = open(&world);
        assert!(world.run(promised_terms(&engine, partitions)).iter().all(|term| *term == 3));
        assert!(!world.files().iter().any(|found| found == path));
    }
}

fn write_file(world: &SimulatedWorld, path: &Path, bytes: &[u8]) {
    let disk = world.storage().disk(Arena::new(1 << 20));
    let written: Result<(), DiskError> = world.run(async {
        disk.create_directory(path.parent().expect("it is in a directory")).await?;
        let file = disk.open(path, OpenMode::CreateNew).await?;
        file.set_length(bytes.len() as u64).await
    });
    written.expect("no fault occurs");
    world.overwrite(path, 0, bytes);
}

#[test]
fn promise_survives_a_crash_at_any_operation() {
    const PARTITIONS: u32 = 8;
    crash_everywhere(|world, operation, crash| {
        let engine = open(world);
        assert!(world.run(promise(&engine, PARTITIONS, 2)).iter().all(Result::is_ok));
        crash_in(world, operation);
        let is_given = std::cell::Cell::new(false);

        let has_crashed = world.run_to_crash(async {
            let answers = promise(&engine, PARTITIONS, 3).await;
            is_given.set(answers.iter().all(Result::is_ok));
            world.runtime().sleep(Duration::from_secs(30)).await;
        });

        drop(engine);
        world.crash(crash);
        let engine = open(world);
        let terms = world.run(promised_terms(&engine, PARTITIONS));
        let is_kept = |term: &u32| *term == 3 || (*term == 2 && !is_given.get());
        assert!(terms.iter().all(is_kept), "{terms:?}");
        has_crashed
    });
}

/// Some promises are given while the engine closes, for partitions that are created meanwhile.
#[test]
fn promise_given_while_the_engine_closes_is_kept() {
    const PARTITIONS: u32 = 8;
    let mut given = 0;
    for delay_us in (0..40_000).step_by(500) {
        let world = SimulatedWorld::new(delay_us);
        let engine = open(&world);
        let close = async {
            world.runtime().sleep(Duration::from_micros(delay_us)).await;
            engine.close().await.expect("it completes");
        };
        let (answers, ()) = world.run(join(promise(&engine, PARTITIONS, 2), close));
        drop(engine);

        let engine = open(&world);
        let later = world.run(promise(&engine, PARTITIONS, 1));
        for (answer, later) in answers.iter().zip(later).filter(|(answer, _)| answer.is_ok()) {
            given += 1;
            let is_kept = matches!(&later, Err(PromiseError::Refused { .. }));
            assert!(is_kept, "after {delay_us} us: {answer:?}, then {later:?}");
        }
        world.close(engine);
    }
    assert!(given > 0);
}
