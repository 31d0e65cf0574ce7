//! Tests which data directories the metadata admits, and how a replaced directory is counted.

use palisade_engine::Epoch;
use palisade_engine::id::{NodeId, StorageId};
use uuid::Uuid;

use super::{LabelChange, LabelTarget};

use super::apply_tests::{Log, create, register};
use super::{
    Command, CreateStream, DirectoryHistory, Done, Duty, Moved, OperationId, Outcome, PartitionId,
    Proposal, Refusal, RegisterNode, ReplicaFault, View, Won,
};

const N1: NodeId = NodeId::of(1);

fn directory(storage: u128) -> DirectoryHistory {
    DirectoryHistory::new(StorageId(storage), storage << 64)
}

fn restarted(history: &DirectoryHistory, start: u128) -> DirectoryHistory {
    let mut history = history.clone();
    history.begin(start);
    history
}

/// Returns the registration of n1 by a process whose own counter is `incarnation`.
fn registration(incarnation: u64, known_as: Option<NodeId>) -> RegisterNode {
    let Command::RegisterNode(register) = register("n1", incarnation, 0) else { unreachable!() };
    RegisterNode { known_as, ..register }
}

fn apply(log: &mut Log, command: &Command) -> Result<(), Refusal> {
    match log.view.apply_next(command.clone()) {
        Outcome::Done(_) => Ok(()),
        Outcome::Refused(refusal) => Err(refusal),
    }
}

fn start(log: &mut Log, incarnation: u64, history: &DirectoryHistory) -> Result<(), Refusal> {
    apply(
        log,
        &Command::StartNode {
            node: registration(incarnation, Some(N1)),
            history: history.clone(),
            host: None,
        },
    )
}

fn start_empty(log: &mut Log, storage: u128) -> Result<(), Refusal> {
    apply(
        log,
        &Command::StartNode {
            node: registration(1, None),
            history: directory(storage),
            host: None,
        },
    )
}

fn declare_gone(log: &mut Log) {
    let incarnation = log.view.node(N1).unwrap().incarnation;
    log.done(Command::NodeGone { node: N1, incarnation });
}

fn stream(log: &mut Log, replicas: u8) -> PartitionId {
    let create = CreateStream { replicas, ack_quorum: replicas / 2 + 1, ..create("s", 1) };
    let Done::StreamCreated { stream } = log.done(Command::CreateStream(create)) else { panic!() };
    PartitionId { stream, index: 0 }
}

fn with_n1(history: &DirectoryHistory) -> Log {
    let mut log = Log::formed();
    start(&mut log, 1, history).unwrap();
    log
}

#[test]
fn backup_is_refused_whatever_its_counter_says() {
    let backup = directory(1);
    let mut log = with_n1(&backup);
    start(&mut log, 2, &restarted(&backup, 2)).unwrap();

    for incarnation in 1..5 {
        let refused = start(&mut log, incarnation, &restarted(&backup, 9));

        assert!(matches!(refused, Err(Refusal::DirectoryBehind { .. })), "{refused:?}");
    }
}

#[test]
fn snapshot_of_a_running_node_is_refused_once_a_later_stamp_is_noted() {
    let snapshot = directory(1);
    let mut log = with_n1(&snapshot);
    let mut running = snapshot.clone();
    running.advance();

    let stamps = vec![(N1, 1, running.stamp()), (N1, 1, snapshot.stamp())];
    apply(&mut log, &Command::NoteStamps(stamps)).unwrap();

    let refused = start(&mut log, 2, &restarted(&snapshot, 9));
    assert!(matches!(refused, Err(Refusal::DirectoryBehind { .. })), "{refused:?}");
    start(&mut log, 2, &restarted(&running, 9)).unwrap();
}

#[test]
fn each_start_gets_its_own_incarnation_and_keeps_it() {
    let first = directory(1);
    let mut log = with_n1(&first);
    let id = stream(&mut log, 1);
    let second = restarted(&first, 2);

    start(&mut log, 1, &second).unwrap();
    start(&mut log, 1, &second).unwrap();

    assert_eq!(log.view.node(N1).unwrap().incarnation, 2);
    assert_eq!(log.view.partition(id).unwrap().epoch, Epoch::named(2, N1));
}

#[test]
fn directory_registered_by_an_older_build_is_checked_by_its_counter() {
    let mut log = Log::formed();
    log.done(register("n1", 3, 1));
    let mut running = directory(1);
    running.admit();

    assert!(log.view.is_behind("n1", 3, &directory(1)));
    assert!(!log.view.is_behind("n1", 4, &directory(1)));
    assert!(!log.view.is_behind("n1", 3, &running));

    declare_gone(&mut log);
    start(&mut log, 3, &directory(2)).unwrap();
    assert!(log.view.is_behind("n1", 9, &directory(1)), "the same backup, restored again");
}

#[test]
fn sole_replica_waits_for_its_directory_or_for_an_operator() {
    let original = directory(1);
    let mut log = with_n1(&original);
    let id = stream(&mut log, 1);
    let early = start(&mut log, 1, &directory(2));
    assert!(matches!(early, Err(Refusal::NodeRunning { .. })), "{early:?}");

    declare_gone(&mut log);
    start(&mut log, 1, &directory(2)).unwrap();

    let waiting = log.view.partition(id).unwrap().clone();
    assert_eq!(waiting.owner(), None);
    assert_eq!(log.view.copy_fault(N1, id), Some(ReplicaFault::Missing));
    let change =
        Command::ChangeReplicas { partition: id, expected_epoch: None, replicas: vec![N1] };
    assert!(matches!(log.refused(change), Refusal::TooFewNodes { .. }));

    let mut back = Log::formed();
    back.view = log.view.clone();
    declare_gone(&mut back);
    start(&mut back, 2, &restarted(&original, 5)).unwrap();
    assert!(!back.view.is_replaced(N1, id));

    log.done(Command::AcceptLoss { partition: id, expected_epoch: waiting.epoch, replica: N1 });
    let recovered = log.view.partition(id).unwrap();
    assert_eq!((recovered.owner(), recovered.descriptor.loss_generation), (Some(N1), 1));
    assert!(!log.view.is_replaced(N1, id));
}

#[test]
fn new_directory_joins_as_a_learner_and_the_old_set_is_sealed() {
    let mut log = with_n1(&directory(1));
    log.done(register("n2", 1, 20));
    log.done(register("n3", 1, 30));
    let id = stream(&mut log, 3);
    let epoch = Epoch::named(1, NodeId::of(2));
    let evidence = "told".to_owned();
    let won = Won { partition: id, epoch, incarnation: 1, start: None, evidence };
    log.done(Command::RecordOwners(vec![won]));
    let old_set = log.view.partition(id).unwrap().descriptor.replica_set.clone();
    declare_gone(&mut log);
    start_empty(&mut log, 2).unwrap();
    let moved = Moved { partition: id, expected_epoch: epoch, from: N1, to: N1 };
    log.done(Command::MoveReplicas(vec![moved]));

    // The disk is replaced again while it catches up.
    declare_gone(&mut log);
    start_empty(&mut log, 3).unwrap();
    assert!(log.view.is_replaced(N1, id));
    log.done(Command::JoinReplicas(vec![(id, epoch)]));

    let descriptor = &log.view.partition(id).unwrap().descriptor;
    assert!(descriptor.replica_set.contains(&(N1, directory(3).storage())));
    assert_eq!(descriptor.seal_sets, [(old_set, 2)]);
}

#[test]
fn empty_disk_takes_a_retired_name_and_waits_where_admission_is_manual() {
    let mut log = with_n1(&directory(1));
    for duty in [Duty::Drained, Duty::Retired] {
        log.done(Command::SetDuty { node: N1, duty, expected_version: None });
    }
    declare_gone(&mut log);

    assert!(matches!(start(&mut log, 1, &directory(2)), Err(Refusal::NodeRetired { .. })));
    start_empty(&mut log, 3).unwrap();
    assert_eq!(log.view.node(N1).unwrap().duty, Duty::Serving);

    let key = "admission".to_owned();
    let value = "manual".to_owned();
    log.done(Command::SetConfig { key, value, expected_version: None });
    declare_gone(&mut log);
    start_empty(&mut log, 4).unwrap();
    assert_eq!(log.view.node(N1).unwrap().duty, Duty::Waiting);
}

#[test]
fn view_takes_layout_3_only_once_it_remembers_a_directory() {
    assert_eq!(Log::formed().view.encode()[0], 2);
    let view = with_n1(&directory(1)).view;

    let encoded = view.encode();

    assert_eq!(encoded[0], 3);
    assert_eq!(View::decode(&encoded).unwrap(), view);
    let table = [&[1, 1, 1, 16][..], &[0; 15], &[1, 1], &[0x80; 9], &[2]].concat();
    assert!(encoded.ends_with(&table), "{encoded:?}");
}

#[test]
fn view_takes_layout_4_with_its_first_label() {
    let mut log = with_n1(&directory(1));
    let target = LabelTarget::Node("n1".to_owned());
    let changes = vec![("k".to_owned(), Some("v".to_owned()))];
    let command = Command::SetLabels(LabelChange { target, replaces_all: false, changes });

    apply(&mut log, &command).unwrap();

    let encoded = log.view.encode();
    assert_eq!((encoded[0], &View::decode(&encoded).unwrap()), (4, &log.view));
    assert!(encoded.ends_with(b"\x01\x01\x00\x01\x01\x01k\x01v"), "{encoded:?}");
    let proposal = Proposal { operation: OperationId::random(), command };
    assert_eq!(
        postcard::to_allocvec(&proposal).unwrap(),
        b"\x00\x02\x00\x02n1\x00\x01\x01k\x01\x01v"
    );
}

#[test]
fn log_items_of_both_layouts_keep_their_bytes() {
    let public = Proposal { operation: OperationId(Uuid::nil()), command: Command::Noop };
    let stamps = Command::NoteStamps(vec![(N1, 7, directory(0).stamp())]);
    let items = vec![public.clone(), Proposal { command: stamps, ..public }];

    let bytes = postcard::to_stdvec(&items).unwrap();

    let released = postcard::to_stdvec(&public).unwrap();
    assert_eq!(bytes, [&[2][..], &released, &[0, 1, 1, 1, 7, 1, 0]].concat());
    assert_eq!(postcard::from_bytes::<Vec<Proposal>>(&bytes).unwrap(), items);
}
