//! Tests the changes of a stream together with its labels and its ack quorum.

use palisade_engine::id::NodeId;
use proptest::prelude::*;
use uuid::Uuid;

use super::apply_tests::{Log, alter, command, create, register};
use super::{
    AlterStream, Command, CompactionConfig, CreateStream, DirectoryHistory, KAFKA_GROUPS_STREAM,
    LABEL_BYTES_MAX, Labelled, OperationId, Outcome, Policy, Proposal, Refusal, StreamChange,
    StreamSettings, View,
};

/// Returns a cluster with the stream `s`, which has the label `k=first` and an ack quorum of 3.
fn with_stream() -> (Log, Uuid) {
    let mut log = Log::formed();
    for (storage, name) in (0..).zip(["a", "b", "c"]) {
        log.done(register(name, 1, storage));
    }
    let create = CreateStream { replicas: 3, ack_quorum: 3, ..create("s", 2) };
    configure(&mut log, StreamChange::Create(create), "first").unwrap();
    let uuid = log.view.stream_by_name("s").unwrap().uuid;
    (log, uuid)
}

fn configuration(operation: u64, stream: StreamChange, label: &str) -> Proposal {
    let operation = OperationId(Uuid::from_u64_pair(operation, 0));
    let labels = vec![("k".to_owned(), Some(label.to_owned()))];
    Proposal { operation, command: Command::Configure { stream, labels } }
}

fn configure(log: &mut Log, stream: StreamChange, label: &str) -> Result<(), Refusal> {
    let index = log.view.index + 1;
    match log.view.apply(index, &[configuration(index, stream, label)]).remove(0) {
        Outcome::Done(_) => Ok(()),
        Outcome::Refused(refusal) => Err(refusal),
    }
}

fn quorum(stream: Uuid, ack_quorum: u8, policy: Option<Policy>) -> StreamChange {
    let alter = AlterStream { policy, ..alter(stream) };
    StreamChange::Alter { alter, ack_quorum: Some(ack_quorum) }
}

#[test]
fn view_takes_layout_7_with_its_first_configuration() {
    let (log, _) = with_stream();

    let encoded = log.view.encode();

    assert_eq!((encoded[0], View::decode(&encoded).unwrap()), (7, log.view));
    let bytes = postcard::to_allocvec(&configuration(0, quorum(Uuid::nil(), 2, None), "v"));
    let rest = [0, 0, 0, 0, 0, 1, 2, 1, 1, b'k', 1, 1, b'v'];
    assert_eq!(bytes.unwrap(), [&[0, 5, 16][..], &[0; 16], &[1, 16], &[0; 16], &rest].concat());
}

#[test]
fn compaction_needs_upgraded_nodes_and_stays_on() {
    let (mut log, uuid) = with_stream();
    let apply = |view: &mut View, command| match view.apply_next(command) {
        Outcome::Done(_) => "done",
        Outcome::Refused(refusal) => refusal.code(),
    };
    let set = |labels| {
        let stream = StreamChange::Alter { alter: alter(uuid), ack_quorum: None };
        Command::Configure { stream, labels }
    };
    let compact = |dirty_percent, lag_min_ms| {
        set(CompactionConfig { dirty_percent, lag_min_ms, ..Default::default() }
            .to_labels()
            .collect())
    };
    let start = |name, storage| {
        let Command::RegisterNode(node) = register(name, 2, storage) else { unreachable!() };
        (DirectoryHistory::new(node.storage, 1), node)
    };
    let view = &mut log.view;

    for (storage, name) in (0..).zip(["a", "b", "c"]) {
        assert_eq!(apply(view, compact(None, None)), "node_too_old");
        let (history, node) = start(name, storage);
        assert_eq!(
            apply(view, Command::StartNode { node, history, host: Some(String::new()) }),
            "done"
        );
    }
    let (history, old) = start("d", 9);
    for (command, outcome) in [
        (compact(Some(10), None), "done"),
        (compact(None, Some(7)), "done"),
        (compact(Some(101), None), "bad_compaction"),
        (set(vec![("palisade.compact".to_owned(), None)]), "bad_compaction"),
        (Command::StartNode { node: old, history, host: None }, "node_too_old"),
    ] {
        assert_eq!(apply(view, command), outcome);
    }

    let config = view.compaction(uuid).unwrap();
    assert_eq!((config.dirty_percent, config.lag_min_ms), (Some(10), Some(7)));
}

#[test]
fn stream_is_created_with_its_labels_or_not_at_all() {
    let (mut log, uuid) = with_stream();

    for (name, label) in [("s", "second"), ("t", &"x".repeat(LABEL_BYTES_MAX))] {
        configure(&mut log, StreamChange::Create(create(name, 1)), label).unwrap_err();
    }

    assert_eq!(log.view.streams().count(), 1);
    assert_eq!(log.view.labels(Labelled::Stream(uuid)).unwrap()["k"], "first");
}

#[test]
fn new_ack_quorum_seals_the_old_one_in_the_stream_and_its_groups() {
    let (mut log, uuid) = with_stream();
    let groups = Command::CreateGroups { of: "s".to_owned() };
    log.view.apply_next(groups);

    configure(&mut log, quorum(uuid, 2, None), "").unwrap();

    assert_eq!(log.view.partition_count(), 3);
    for (_, stream, partition) in log.view.partitions() {
        let term = &partition.descriptor;
        assert_eq!((stream.ack_quorum, term.ack_quorum, term.term), (2, 2, 2));
        assert_eq!(term.seal_sets, [(term.replica_set.clone(), 3)]);
    }
    assert_eq!(configure(&mut log, quorum(uuid, 1, None), ""), Err(Refusal::ChangeUnderWay));
    assert_eq!(configure(&mut log, quorum(uuid, 3, None), ""), Ok(()), "it can be reverted");
}

#[test]
fn stored_retention_of_the_kafka_groups_is_not_granted() {
    let (mut log, _) = with_stream();
    let settings = StreamSettings { segment_bytes: 0, retention_bytes: 1, retention_ms: 1 };

    log.done(Command::CreateStream(CreateStream { settings, ..create(KAFKA_GROUPS_STREAM, 3) }));

    assert_eq!(log.view.grants_for(NodeId::of(1))[0].settings, StreamSettings::default());
}

proptest! {
    #[test]
    fn configuration_among_other_commands_takes_effect_or_changes_nothing(
        steps in prop::collection::vec((command(), 0u8..5, 0usize..3), 1..40),
    ) {
        let (mut log, uuid) = with_stream();
        for (command, ack_quorum, policy) in steps {
            log.apply(command);
            let before = log.view.clone();
            let policy = [None, Some(Policy::FailClosed), Some(Policy::SelfElect)][policy];
            let label = before.index.to_string();

            let result = configure(&mut log, quorum(uuid, ack_quorum, policy), &label);

            let view = &log.view;
            if result.is_err() {
                prop_assert_eq!((&view.streams, &view.labels), (&before.streams, &before.labels));
                continue;
            }
            let stream = view.stream(uuid).unwrap();
            prop_assert_eq!(&view.labels(Labelled::Stream(uuid)).unwrap()["k"], &label);
            prop_assert_eq!(stream.ack_quorum, ack_quorum);
            prop_assert!(stream.policy != Policy::SelfElect || ack_quorum == 2);
            prop_assert!(stream.partitions.iter().all(|it| it.open_sets().len() <= 2));
        }
        prop_assert_eq!(View::decode(&log.view.encode()).unwrap(), log.view);
    }
}
