//! Topic ids, leader epochs and the groups of KIP-848, through the `kafka-protocol` crate.

use std::io::{Read, Write};
use std::net::TcpStream;

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{self as m, GroupId};
use kafka_protocol::protocol::StrBytes;
use palisade_kafka::messages::{self as p, ErrorCode};

use crate::broker::Broker;
use crate::client::{Client, batch, creatable};

fn only_topic(client: &mut Client) -> MetadataResponseTopic {
    client.call_in(13, &m::MetadataRequest::default().with_topics(None)).topics.remove(0)
}

/// Fetches with the id and the leader epoch of `topic`.
fn fetch(client: &mut Client, topic: &MetadataResponseTopic) -> PartitionData {
    let partition = FetchPartition::default()
        .with_current_leader_epoch(topic.partitions[0].leader_epoch)
        .with_partition_max_bytes(1 << 20)
        .with_unknown_tagged_field(99, "skipped".into());
    let topic =
        FetchTopic::default().with_topic_id(topic.topic_id).with_partitions(vec![partition]);
    let request = m::FetchRequest::default().with_topics(vec![topic]);
    client.call_in(17, &request).responses.remove(0).partitions.remove(0)
}

/// Joins the group `g`, and returns the number of assigned partitions.
pub(crate) fn join(
    client: &mut Client<impl Read + Write>,
    member: &'static str,
    pattern: &str,
) -> (ErrorCode, usize) {
    let request = m::ConsumerGroupHeartbeatRequest::default()
        .with_group_id(GroupId("g".into()))
        .with_member_id(member.into())
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_regex(Some(StrBytes::from_string(pattern.to_owned())))
        .with_topic_partitions(Some(Vec::new()));
    client.until(|client| {
        let response = client.call_in(1, &request);
        let topics = response.assignment.unwrap_or_default().topic_partitions;
        (ErrorCode(response.error_code), topics.iter().map(|it| it.partitions.len()).sum())
    })
}

#[test]
fn old_epochs_and_old_topic_ids_are_fenced() {
    let mut broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 1, &[]);
    client.produce("t", 0, batch(None, &[1, 2], 1));
    let old = only_topic(&mut client);
    broker.kill_and_restart();
    let mut client = broker.connect();
    client.until(|client| (client.produce("t", 0, batch(None, &[3], 1)).error_code, ()));
    let new = only_topic(&mut client);
    let epochs = [&old, &new].map(|topic| topic.partitions[0].leader_epoch);

    let fenced = fetch(&mut client, &old);
    assert_eq!(
        (ErrorCode(fenced.error_code), fenced.current_leader.leader_epoch),
        (ErrorCode::FENCED_LEADER_EPOCH, epochs[1])
    );
    assert_eq!(fetch(&mut client, &new).records.unwrap()[12..16], epochs[0].to_be_bytes());
    let partitions = [1, epochs[0], epochs[1] - 1, epochs[1]]
        .map(|leader_epoch| p::EpochPartition { leader_epoch, ..Default::default() });
    let topics = vec![p::EpochTopic { topic: "t".into(), partitions: partitions.into() }];
    let ends = client.call(&p::OffsetForLeaderEpochRequest { topics, ..Default::default() });
    let ends: Vec<_> =
        ends.topics[0].partitions.iter().map(|it| (it.leader_epoch, it.end_offset)).collect();
    assert_eq!(ends, [(1, 0), (epochs[0], 2), (epochs[0], 2), (epochs[1], 3)]);

    client.call(&p::DeleteTopicsRequest { topic_names: vec!["t".into()], ..Default::default() });
    client.create("t", 1, &[]);
    assert_eq!(ErrorCode(fetch(&mut client, &new).error_code), ErrorCode::UNKNOWN_TOPIC_ID);
    assert_ne!(only_topic(&mut client).topic_id, new.topic_id);
}

#[test]
fn member_keeps_the_topics_of_its_pattern_through_a_restart() {
    let mut broker = Broker::start(&["--kafka-session-timeout", "10m"]);
    let mut client = broker.connect();
    ["a1", "a2", "xa1"].iter().for_each(|name| client.create(name, 2, &[]));

    for bad in ["(", "a)(b", "((a{100}){100}){100}", &"(".repeat(4_000), &"a".repeat(30_000)] {
        assert_eq!(join(&mut client, "m", bad).0, ErrorCode::INVALID_REGULAR_EXPRESSION);
    }
    assert_eq!(join(&mut client, "m", "a.*"), (ErrorCode::NONE, 4));

    let mut socket = TcpStream::connect(&broker.admin).unwrap();
    let mut metrics = String::new();
    socket.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    socket.read_to_string(&mut metrics).unwrap();
    for line in [
        r#"requests_total{api="CreateTopics"} 3"#,
        r#"request_seconds_bucket{api="CreateTopics",le="+Inf"} 3"#,
        r#"errors_total{api="ConsumerGroupHeartbeat",code="128"} 5"#,
        r#"rebalances_total{protocol="consumer"} 1"#,
    ] {
        assert!(metrics.contains(&format!("palisade_kafka_{line}\n")), "{line}: {metrics}");
    }

    broker.kill_and_restart();
    assert_eq!(join(&mut broker.connect(), "other", "a.*"), (ErrorCode::NONE, 0));
}

#[test]
fn one_request_creates_many_topics_and_refuses_the_bad_ones() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    let mut topics = vec![
        creatable("__consumer_offsets", 1, &[]),
        creatable("tiered", 1, &[("remote.storage.enable", "true")]),
    ];
    let configs =
        [("remote.storage.enable", "false"), ("message.timestamp.after.max.ms", "3600000")];
    topics.extend((0..60).map(|number| creatable(&format!("t{number}"), 1, &configs)));

    let created = client.call(&p::CreateTopicsRequest { topics, ..Default::default() }).topics;

    let codes: Vec<_> = created.iter().map(|topic| topic.error_code.0).collect();
    assert_eq!(codes, [&[17, 40][..], &[0; 60]].concat());
    assert_eq!(client.offset("t59", 0, -1), (0, -1));
    let codes =
        [1, 1 << 50].map(|time| client.produce("t59", 0, batch(None, &[time], 1)).error_code);
    assert_eq!(codes, [ErrorCode::NONE, ErrorCode::INVALID_TIMESTAMP]);
}
