//! Committed offsets, and groups across a restart of their coordinator.

use palisade_kafka::protocol::{
    CommitPartition, CommitTopic, DeleteGroupsRequest, DeleteTopicsRequest, ErrorCode,
    FindCoordinatorRequest, GroupProtocol, HeartbeatRequest, InitProducerIdRequest,
    JoinGroupRequest, ListGroupsRequest, MemberAssignment, OffsetCommitRequest,
    OffsetDeletePartition, OffsetDeleteRequest, OffsetDeleteTopic, OffsetFetchRequest,
    SyncGroupRequest,
};

use crate::broker::Broker;
use crate::client::Client;

/// Palisade's own groups cannot have this name.
const GROUP: &str = "billing/eu west";

/// Commits each partition's offset and metadata in the topic `t`, and returns the error codes.
fn commit(client: &mut Client, offsets: &[(i32, i64, &str)]) -> Vec<i16> {
    let partition =
        |&(partition_index, committed_offset, metadata): &(_, _, &str)| CommitPartition {
            partition_index,
            committed_offset,
            committed_metadata: Some(metadata.into()),
            ..Default::default()
        };
    let topics =
        vec![CommitTopic { name: "t".into(), partitions: offsets.iter().map(partition).collect() }];
    let request = OffsetCommitRequest { group_id: GROUP.into(), topics, ..Default::default() };
    let call = |client: &mut Client| {
        let partitions = client.call(&request).topics.remove(0).partitions;
        (partitions[0].error_code, partitions.iter().map(|it| it.error_code.0).collect())
    };
    client.until(call).1
}

fn committed(client: &mut Client) -> Vec<(i32, i64, String)> {
    let (code, topics) = client.until(|client| {
        let response =
            client.call(&OffsetFetchRequest { group_id: GROUP.into(), ..Default::default() });
        (response.error_code, response.topics)
    });
    assert_eq!(code, ErrorCode::NONE);
    let partitions = topics.into_iter().flat_map(|topic| topic.partitions);
    partitions.map(|it| (it.partition_index, it.committed_offset, it.metadata)).collect()
}

#[test]
fn offsets_keep_their_metadata_until_they_are_deleted() {
    let mut broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 3, &[]);
    let offsets = [(0, 42, "note"), (1, 7, ""), (2, 1, &"x".repeat(5_000)), (9, 1, "")];
    assert_eq!(commit(&mut client, &offsets), [0, 0, 12, 3]);

    broker.kill_and_restart();

    let mut client = broker.connect();
    assert_eq!(committed(&mut client), [(0, 42, "note".into()), (1, 7, String::new())]);
    let mut listed =
        |state: &str| client.call(&ListGroupsRequest { states_filter: vec![state.into()] }).groups;
    assert_eq!((&*listed("empty")[0].group_id, listed("Stable").len()), (GROUP, 0));
    let partitions = vec![OffsetDeletePartition { partition_index: 0 }];
    let topics = vec![OffsetDeleteTopic { name: "t".into(), partitions }];
    client.call(&OffsetDeleteRequest { group_id: GROUP.into(), topics });
    assert_eq!(committed(&mut client), [(1, 7, String::new())]);
    let delete = DeleteGroupsRequest { groups_names: vec![GROUP.into()] };
    assert_eq!([(); 2].map(|()| client.call(&delete).results[0].error_code.0), [0, 69]);
    assert_eq!(committed(&mut client), []);
}

#[test]
fn offsets_of_many_partitions_come_back_whole() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 300, &[]);
    let offsets: Vec<_> = (0..300).map(|index| (index, i64::from(index), "m")).collect();

    commit(&mut client, &offsets);

    let expected: Vec<_> = offsets.iter().map(|it| (it.0, it.1, "m".to_owned())).collect();
    assert_eq!(committed(&mut client), expected);
}

#[test]
fn topic_that_is_created_again_starts_without_offsets() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 1, &[]);
    commit(&mut client, &[(0, 5, "")]);

    client.call(&DeleteTopicsRequest { topic_names: vec!["t".into()], timeout_ms: 0 });
    client.create("t", 1, &[]);

    assert_eq!(committed(&mut client), []);
    assert_eq!(commit(&mut client, &[(0, 1, "")]), [0]);
}

/// The assignment is larger than one stored value may be.
#[test]
fn members_survive_a_crash_of_their_coordinator() {
    let mut broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.call(&FindCoordinatorRequest { key: GROUP.into(), key_type: 0 });
    let join = JoinGroupRequest {
        group_id: GROUP.into(),
        session_timeout_ms: 600_000,
        group_instance_id: Some("only".into()),
        protocol_type: "consumer".into(),
        protocols: vec![GroupProtocol::default()],
        ..Default::default()
    };
    let (_, joined) = client.until(|client| {
        let joined = client.call(&join);
        (joined.error_code, joined)
    });
    let (group_id, generation_id, member_id) =
        (GROUP.to_owned(), joined.generation_id, joined.member_id);
    let assignment =
        MemberAssignment { member_id: member_id.clone(), assignment: vec![7; 100_000].into() };
    let assignments = vec![assignment.clone()];
    let sync =
        SyncGroupRequest { group_id, generation_id, member_id, assignments, ..Default::default() };
    client.call(&sync);

    broker.kill_and_restart();

    let (group_id, member_id) = (sync.group_id.clone(), sync.member_id.clone());
    let heartbeat =
        HeartbeatRequest { group_id, generation_id, member_id, group_instance_id: None };
    let mut client = broker.connect();
    assert_eq!(client.until(|client| (client.call(&heartbeat).error_code, ())).0, ErrorCode::NONE);
    let again = client.call(&SyncGroupRequest { assignments: Vec::new(), ..sync });
    assert_eq!(again.assignment, assignment.assignment);
    assert_eq!(commit(&mut client, &[(0, 1, "")]), [25], "only a member may commit");
}

#[test]
fn transactions_are_refused_with_a_message() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();

    let found = client.call(&FindCoordinatorRequest { key: "tx".into(), key_type: 1 });
    let transactional_id = Some("tx".into());
    let started = client.call(&InitProducerIdRequest { transactional_id, ..Default::default() });

    assert_eq!([found.error_code.0, started.error_code.0], [53, 53]);
    assert!(found.error_message.unwrap().contains("does not support transactions"));
}
