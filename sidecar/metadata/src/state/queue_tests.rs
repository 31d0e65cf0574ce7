//! Tests the creation of queues and of the streams that store consumer groups.

use uuid::Uuid;

use super::apply_tests::{Log, create, register};
use super::{
    Command, Done, OperationId, Outcome, Proposal, QueueConfig, Refusal, StreamKind, StreamRole,
    View,
};

fn with_node() -> Log {
    let mut log = Log::formed();
    log.done(register("n1", 1, 1));
    log
}

fn proposal(operation: u128, command: Command) -> Proposal {
    Proposal { operation: OperationId(Uuid::from_u128(operation << 64)), command }
}

fn apply(log: &mut Log, operation: u128, command: Command) -> Result<Uuid, Refusal> {
    match log.view.apply(log.view.index + 1, &[proposal(operation, command)]).remove(0) {
        Outcome::Done(Done::StreamCreated { stream }) => Ok(stream),
        Outcome::Done(other) => panic!("{other:?}"),
        Outcome::Refused(refusal) => Err(refusal),
    }
}

fn queue(name: &str) -> Command {
    Command::CreateUnlabelledQueue(create(name, 2), QueueConfig::default())
}

fn groups(of: &str) -> Command {
    Command::CreateGroups { of: of.to_owned() }
}

#[test]
fn view_takes_layout_5_with_its_first_queue() {
    let mut log = with_node();

    let uuid = apply(&mut log, 1, queue("q")).unwrap();

    let encoded = log.view.encode();
    assert_eq!((encoded[0], &View::decode(&encoded).unwrap()), (5, &log.view));
    let config = [0xb0, 0xea, 0x01, 5, 0xe8, 0x07, 0];
    assert!(
        encoded.ends_with(&[&[0, 1, 1, 16][..], uuid.as_bytes(), &config].concat()),
        "{encoded:?}"
    );
    let stream = log.view.stream_by_name("q").unwrap();
    assert_eq!((stream.kind, stream.role()), (StreamKind::Queue, StreamRole::Queue));
    let bytes = postcard::to_allocvec(&proposal(0, groups("s"))).unwrap();
    assert_eq!(bytes, [&[0, 3, 16][..], &[0; 16], &[1, 1, b's']].concat());
}

#[test]
fn repeated_creation_gets_its_first_outcome() {
    let mut log = with_node();
    let first = apply(&mut log, 1, queue("q"));

    assert_eq!(apply(&mut log, 1, queue("q")), first);
    assert_eq!(apply(&mut log, 1, queue("other")), Err(Refusal::OperationReused));
    assert!(matches!(apply(&mut log, 2, queue("q")), Err(Refusal::StreamExists { .. })));
}

#[test]
fn groups_are_created_once_and_deleted_with_their_stream() {
    let mut log = with_node();
    log.done(Command::CreateStream(create("s", 3)));
    let stream = log.view.stream_by_name("s").unwrap().uuid;
    let first = apply(&mut log, 1, groups("s")).unwrap();
    assert_eq!(apply(&mut log, 2, groups("s")), Ok(first));

    log.done(Command::DeleteStream { stream, expected_version: None });

    assert_eq!((log.view.streams().count(), log.view.partition_count()), (0, 0));
}

#[test]
fn ordinary_stream_with_the_name_of_groups_is_left_alone() {
    let mut log = with_node();
    log.done(Command::CreateStream(create("s", 1)));
    log.done(Command::CreateStream(create("s.__groups", 1)));
    let stream = log.view.stream_by_name("s").unwrap().uuid;

    assert!(matches!(apply(&mut log, 1, groups("s")), Err(Refusal::StreamExists { .. })));
    log.done(Command::DeleteStream { stream, expected_version: None });

    assert!(log.view.stream_by_name("s.__groups").is_some());
}
