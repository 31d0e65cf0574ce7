//! Committed offsets, and groups across a restart of their coordinator.

use std::io::{Read, Write};
use std::net::TcpStream;

use kafka_protocol::messages::{ConsumerGroupHeartbeatRequest, GroupId};
use palisade_kafka::messages::{
    CommitPartition, CommitTopic, CreatePartitionsRequest, DeleteGroupsRequest,
    DeleteTopicsRequest, ErrorCode, FindCoordinatorRequest, GroupProtocol, GrowableTopic,
    HeartbeatRequest, JoinGroupRequest, ListGroupsRequest, MemberAssignment, OffsetCommitRequest,
    OffsetDeletePartition, OffsetDeleteRequest, OffsetDeleteTopic, OffsetFetchRequest,
    SyncGroupRequest,
};
use palisade_sidecar::client::{ClientError, DataError, GroupClient};
use tokio::runtime::Runtime;

use crate::broker::Broker;
use crate::client::Client;
use crate::current::join;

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
    let mut listed = |state: &str| {
        client
            .call_at(
                4,
                &ListGroupsRequest { states_filter: vec![state.into()], ..Default::default() },
            )
            .groups
    };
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
fn offsets_that_a_palisade_client_stores_are_listed_at_once() {
    for retention in ["7d", "never"] {
        let broker = Broker::start(&["--kafka-offsets-retention", retention]);
        let mut client = broker.connect();
        client.create("t", 1, &[]);
        client.create("u", 2, &[]);
        let listed = |client: &mut Client, group: &str| {
            let request = OffsetFetchRequest { group_id: group.into(), ..Default::default() };
            let (_, topics) = client.until(|client| {
                let response = client.call(&request);
                (response.error_code, response.topics)
            });
            topics.into_iter().map(|topic| topic.name).collect::<Vec<_>>()
        };
        let reset = |topic| {
            let resetting =
                async { GroupClient::new(broker.data_client(), topic).reset("g", &[(0, 0)]).await };
            Runtime::new().unwrap().block_on(resetting)
        };
        reset("t").unwrap();
        assert_eq!(listed(&mut client, "g"), ["t"]);

        reset("u").unwrap();
        commit(&mut client, &[(0, 1, "")]);

        assert_eq!(listed(&mut client, "g"), ["t", "u"]);
        assert_eq!(listed(&mut client, GROUP), ["t"]);
    }
}

#[test]
fn palisade_client_cannot_join_reset_or_delete_a_group_with_kafka_members() {
    let broker = Broker::start(&["--kafka-session-timeout", "10m"]);
    let mut client = broker.connect();
    client.create("t", 1, &[]);
    client.create("unread", 1, &[]);
    let runtime = Runtime::new().unwrap();
    let change = |topic| {
        runtime.block_on(async {
            let groups = GroupClient::new(broker.data_client(), topic);
            let reset = groups.reset("g", &[(0, 0)]).await;
            [reset, groups.join("g", &[0]).await.map(drop), groups.delete("g").await]
        })
    };
    assert_eq!(join(&mut client, "m", "t"), (ErrorCode::NONE, 1));

    for result in change("t") {
        let Err(ClientError::Data(DataError::Invalid { reason })) = result else {
            panic!("{result:?}")
        };
        assert!(reason.contains("has Kafka members"), "{reason}");
    }

    change("unread").into_iter().for_each(Result::unwrap);
    let leave = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId("g".into()))
        .with_member_id("m".into())
        .with_member_epoch(-1);
    assert_eq!(client.call_in(1, &leave).error_code, 0);
    change("t").into_iter().for_each(Result::unwrap);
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

    client.call(&DeleteTopicsRequest { topic_names: vec!["t".into()], ..Default::default() });
    client.create("t", 1, &[]);

    assert_eq!(committed(&mut client), []);
    assert_eq!(commit(&mut client, &[(0, 1, "")]), [0]);
}

#[test]
fn member_cannot_carry_its_offsets_into_a_topic_that_is_created_again() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 1, &[]);
    committed(&mut client);
    let joined = client.call(&JoinGroupRequest {
        group_id: GROUP.into(),
        session_timeout_ms: 600_000,
        group_instance_id: Some("only".into()),
        protocol_type: "consumer".into(),
        protocols: vec![GroupProtocol::default()],
        ..Default::default()
    });
    let generation_id = joined.generation_id;
    let member_id = joined.member_id;
    let sync =
        SyncGroupRequest { group_id: GROUP.into(), generation_id, member_id, ..Default::default() };
    client.call(&sync);
    let request = OffsetCommitRequest {
        group_id: GROUP.into(),
        generation_id_or_member_epoch: generation_id,
        member_id: sync.member_id,
        topics: vec![CommitTopic {
            name: "t".into(),
            partitions: vec![CommitPartition::default()],
        }],
        ..Default::default()
    };
    let commit =
        |client: &mut Client| (client.call(&request).topics[0].partitions[0].error_code, ());
    assert_eq!(client.until(commit).0, ErrorCode::NONE);

    client.call(&DeleteTopicsRequest { topic_names: vec!["t".into()], ..Default::default() });
    client.create("t", 1, &[]);

    assert_eq!(client.until(commit).0, ErrorCode::ILLEGAL_GENERATION);
    let member_id = request.member_id.clone();
    let heartbeat =
        HeartbeatRequest { group_id: GROUP.into(), generation_id, member_id, ..Default::default() };
    assert_eq!(client.call(&heartbeat).error_code, ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(committed(&mut client), []);
    assert_eq!(client.until(commit).0, ErrorCode::NONE);
}

#[test]
fn group_starts_at_zero_in_partitions_that_are_newer_than_it() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 2, &[]);
    commit(&mut client, &[(0, 5, "")]);

    let topics = vec![GrowableTopic { name: "t".into(), count: 3, assignments: None }];
    client.call(&CreatePartitionsRequest { topics, ..Default::default() });

    assert_eq!(committed(&mut client), [(0, 5, String::new()), (2, 0, String::new())]);
}

#[test]
fn offsets_can_be_committed_after_their_storage_was_deleted() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 1, &[]);
    commit(&mut client, &[(0, 5, "")]);

    let mut admin = TcpStream::connect(&broker.admin).unwrap();
    let mut response = String::new();
    let path = "/v1/streams/t.__groups?deadline_ms=30000";
    let host = &broker.admin;
    write!(admin, "DELETE {path} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n").unwrap();
    admin.read_to_string(&mut response).unwrap();
    assert!(response.contains("admitted"), "{response}");
    // The broker's table shows the deletion before it shows a later creation.
    client.create("later", 1, &[]);

    assert_eq!(commit(&mut client, &[(0, 1, "")]), [0]);
    assert_eq!(committed(&mut client), [(0, 1, String::new())]);
}

/// The assignment is larger than one stored value may be.
#[test]
fn members_survive_a_crash_of_their_coordinator() {
    let mut broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.call(&FindCoordinatorRequest { key: GROUP.into(), key_type: 0, ..Default::default() });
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
    let group_id = GROUP.to_owned();
    let generation_id = joined.generation_id;
    let member_id = joined.member_id;
    let assignment =
        MemberAssignment { member_id: member_id.clone(), assignment: vec![7; 100_000].into() };
    let assignments = vec![assignment.clone()];
    let sync =
        SyncGroupRequest { group_id, generation_id, member_id, assignments, ..Default::default() };
    client.call(&sync);

    broker.kill_and_restart();

    let group_id = sync.group_id.clone();
    let member_id = sync.member_id.clone();
    let heartbeat =
        HeartbeatRequest { group_id, generation_id, member_id, group_instance_id: None };
    let mut client = broker.connect();
    assert_eq!(client.until(|client| (client.call(&heartbeat).error_code, ())).0, ErrorCode::NONE);
    let again = client.call(&SyncGroupRequest { assignments: Vec::new(), ..sync });
    assert_eq!(again.assignment, assignment.assignment);
    assert_eq!(commit(&mut client, &[(0, 1, "")]), [25], "only a member may commit");
}
