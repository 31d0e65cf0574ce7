//! Abandoned groups: the expiry of their offsets, and the warning before they fill a topic.

use std::time::Duration;

use palisade_kafka::messages::{self as p, ErrorCode};
use palisade_sidecar::admin::AdminClient;
use palisade_sidecar::client::GroupClient;
use tokio::runtime::Runtime;

use crate::broker::Broker;
use crate::client::Client;
use crate::current::join;

fn commit(client: &mut Client, group: &str, partitions: i32, metadata_bytes: usize) {
    let partition = |partition_index| p::CommitPartition {
        partition_index,
        committed_offset: 1,
        committed_metadata: Some("m".repeat(metadata_bytes)),
        ..Default::default()
    };
    let topics = vec![p::CommitTopic {
        name: "t".into(),
        partitions: (0..partitions).map(partition).collect(),
    }];
    let request = p::OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() };
    let (code, ()) = client.until(|it| (it.call(&request).topics[0].partitions[0].error_code, ()));
    assert_eq!(code, ErrorCode::NONE);
}

fn has_offsets(client: &mut Client, group: &str) -> bool {
    let request = p::OffsetFetchRequest { group_id: group.into(), ..Default::default() };
    let (code, topics) = client.until(|client| {
        let response = client.call(&request);
        (response.error_code, response.topics)
    });
    assert_eq!(code, ErrorCode::NONE);
    !topics.is_empty()
}

#[test]
fn only_offsets_that_kafka_clients_have_abandoned_expire() {
    let flags = ["--kafka-offsets-retention", "5s", "--kafka-session-timeout", "10m"];
    let mut broker = Broker::start(&flags);
    let mut client = broker.connect();
    client.create("t", 1, &[]);
    // An earlier release has left the offsets of Kafka's groups in the same state as this.
    let native =
        async { GroupClient::new(broker.data_client(), "t").reset("native", &[(0, 0)]).await };
    Runtime::new().unwrap().block_on(native).unwrap();
    commit(&mut client, "g", 1, 0);
    assert_eq!(join(&mut client, "m", "t"), (ErrorCode::NONE, 1));
    commit(&mut client, "before", 1, 0);
    broker.kill_and_restart();
    let mut client = broker.connect();
    commit(&mut client, "after", 1, 0);

    client.wait_until(|it| !has_offsets(it, "before") && !has_offsets(it, "after"));

    assert!(has_offsets(&mut client, "g") && has_offsets(&mut client, "native"));
}

#[test]
fn doctor_warns_before_groups_fill_their_topic() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    let runtime = Runtime::new().unwrap();
    let admin = AdminClient::new(vec![broker.admin.clone()]);
    let warns = || {
        let findings = runtime.block_on(admin.doctor(Duration::from_mins(1))).unwrap();
        findings.iter().any(|finding| finding.code == "groups_nearly_full")
    };
    client.create("t", 100, &[]);

    // The 122nd of these groups passes 48 MiB.
    (0..122).for_each(|number| commit(&mut client, &format!("g{number}"), 100, 4_096));
    client.wait_until(|_| warns());

    client.call(&p::DeleteGroupsRequest { groups_names: vec!["g0".into()] });
    client.wait_until(|_| !warns());
}
