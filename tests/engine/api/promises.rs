//! Promises through the gate: they are durable with their descriptor, and report the log's end.

use palisade_engine::cluster::{
    Coordinator, Descriptor, GateEvent, Grant, HeldTerm, LogPoint, Member, Policy, PromiseError,
    PromiseRequest, Promised, ReplicaSet,
};
use palisade_engine::error::AppendError;
use palisade_engine::id::{
    Epoch, NodeId, Offset, PartitionId, PartitionIndex, PartitionName, StorageId, StreamId,
};
use palisade_engine::{AppendOptions, Engine, IoChoice, PartitionSettings};

use crate::support::{batch, config, name, scratch, wait};

fn node(id: u32) -> NodeId {
    NodeId::new(id).unwrap()
}

fn open(directory: &std::path::Path) -> Engine {
    let mut config = config(directory, IoChoice::Auto);
    config.coordinator = Some(Coordinator { node: node(3), cluster: 77 });
    Engine::open(config).unwrap()
}

fn id(index: u32) -> PartitionId {
    PartitionId { stream: StreamId(9), index: PartitionIndex(index) }
}

fn partition_name(index: u32) -> PartitionName {
    PartitionName { index: PartitionIndex(index), ..name("orders/0") }
}

/// Returns a descriptor whose only replica is this engine.
fn descriptor(engine: &Engine, term: u32) -> Descriptor {
    let member = Member { node: node(3), storage: engine.storage() };
    Descriptor {
        term,
        set: ReplicaSet { members: vec![member], ack_quorum: 1 },
        seal_sets: Vec::new(),
        policy: Policy::ServeSettled,
        loss_generation: 0,
        successors: vec![node(term)],
    }
}

fn request(engine: &Engine, index: u32, term: u32) -> PromiseRequest {
    PromiseRequest {
        partition: id(index),
        name: partition_name(index),
        epoch: Epoch::promise_of(term),
        descriptor: descriptor(engine, term),
        settings: PartitionSettings::default(),
    }
}

fn promise(engine: &Engine, term: u32) -> Result<Promised, PromiseError> {
    wait(engine.gate().promise(vec![request(engine, 0, term)])).remove(0)
}

#[test]
fn promise_and_descriptor_survive_a_restart() {
    let directory = scratch();
    let engine = open(directory.path());

    let promised = promise(&engine, 5).unwrap();
    assert_eq!((promised.last, promised.log_start), (LogPoint::START, Offset::ZERO));
    assert_eq!((promised.epoch, promised.storage), (Epoch::promise_of(5), engine.storage()));
    wait(engine.close()).unwrap();
    drop(engine);
    let engine = open(directory.path());

    let Err(PromiseError::Refused { promised, descriptor: known }) = promise(&engine, 4) else {
        panic!("a lower term was promised");
    };
    assert_eq!(promised, Epoch::promise_of(5));
    assert_eq!(known.as_deref(), Some(&descriptor(&engine, 5)));
    // Repeating a promise is idempotent.
    assert_eq!(promise(&engine, 5).unwrap().last, LogPoint::START);
}

#[test]
fn terms_report_promises_and_change_nothing() {
    let directory = scratch();
    let engine = open(directory.path());
    promise(&engine, 5).unwrap();
    let storage = engine.storage();
    let held = |promised, descriptor| Some(HeldTerm { storage, promised, descriptor });
    let expected = vec![
        held(Epoch::NONE, None),
        held(Epoch::promise_of(5), Some(descriptor(&engine, 5))),
        held(Epoch::NONE, None),
    ];

    for _ in 0..2 {
        assert_eq!(wait(engine.gate().terms(vec![id(7), id(0), id(8)])), expected);
    }
    assert_eq!(engine.partitions().len(), 1);
    wait(engine.close()).unwrap();
    assert_eq!(wait(engine.gate().terms(vec![id(0)])), vec![None]);
}

#[test]
fn promise_fences_the_owner_and_reports_the_log_end() {
    let directory = scratch();
    let engine = open(directory.path());
    promise(&engine, 1).unwrap();
    let epoch = Epoch::named(1, node(3));
    let granted = wait(engine.gate().grant(Grant {
        partition: id(0),
        epoch,
        descriptor: descriptor(&engine, 1),
        policy: Policy::ServeSettled,
        lineage: 1,
        index: 1,
        start: None,
    }));
    assert!(granted.unwrap().ready);
    let partition = engine.partition(&id(0)).unwrap();
    for _ in 0..3 {
        wait(partition.append(batch(&["a", "b"]), AppendOptions::default())).unwrap();
    }

    let promised = promise(&engine, 2).unwrap();

    let end = LogPoint::new(epoch, Offset(6));
    assert_eq!((promised.last, promised.committed), (end, end));
    let refused = wait(partition.append(batch(&["late"]), AppendOptions::default()));
    assert!(matches!(refused, Err(AppendError::Fenced { .. })), "{refused:?}");
    let fenced = GateEvent::Fenced { partition: id(0), epoch, promised: Epoch::promise_of(2) };
    assert_eq!(wait(engine.gate().events().next()), Some(fenced));
}

#[test]
fn batched_promises_get_independent_results_in_order() {
    let directory = scratch();
    let engine = open(directory.path());
    promise(&engine, 7).unwrap();
    let mut requests: Vec<_> = (0..40).map(|index| request(&engine, index, 6)).collect();
    requests[11].descriptor.term = 9;
    let foreign = PartitionId { stream: StreamId(1), ..id(0) };
    requests[12].partition = foreign;
    requests[12].name = partition_name(0);
    requests[13].descriptor.set.members[0].storage = StorageId(1);

    let answers = wait(engine.gate().promise(requests));

    assert!(matches!(answers[0], Err(PromiseError::Refused { .. })));
    assert!(matches!(answers[11], Err(PromiseError::OtherTerm { .. })));
    for index in (1..11).chain(13..40) {
        let promised = answers[index as usize].as_ref().unwrap();
        assert_eq!((promised.partition, promised.epoch), (id(index), Epoch::promise_of(6)));
        assert!(engine.partition(&id(index)).is_some());
    }
    // A stream may be created again under its name before the files of the old one are gone.
    assert_eq!(answers[12].as_ref().unwrap().partition, foreign);
    assert_eq!(engine.find(&partition_name(0)).unwrap().id(), foreign);
}

/// The first caller drops its future, but the partition is still created. The next request must add
/// it to the catalog.
#[test]
fn partition_created_for_a_dropped_request_is_found_by_the_next() {
    let directory = scratch();
    let engine = open(directory.path());
    let gate = engine.gate();
    let mut first = Box::pin(gate.promise(vec![request(&engine, 0, 1)]));
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    assert!(first.as_mut().poll(&mut context).is_pending());
    drop(first);

    promise(&engine, 1).unwrap();

    assert!(engine.partition(&id(0)).is_some());
}
