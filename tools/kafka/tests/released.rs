//! Starts this build on the directories that `.ci/freeze/broker` wrote with a released broker.

use std::process::Command;
use std::time::Duration;

use palisade_kafka::messages::{
    ErrorCode, OffsetFetchRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use palisade_process::certificates::Holder;
use palisade_sidecar::client::{GroupClient, QueueClient, Settlement};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::broker::Broker;
use crate::client::{Client, batch};
use crate::pki::Pki;

const WAIT: Duration = Duration::from_secs(30);

fn unpack(archive: &str) -> TempDir {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let archive = format!("{}/../palisade/tests/released/{archive}", env!("CARGO_MANIFEST_DIR"));
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--gzip", "--no-same-owner", "--file", &archive]);
    assert!(tar.current_dir(&directory).status().unwrap().success());
    directory
}

#[test]
fn queue_and_group_of_0_2_0_continue() {
    assert_queue_and_group_continue("0.2.0/broker.tar.gz");
}

#[test]
fn queue_and_group_of_0_3_0_continue() {
    assert_queue_and_group_continue("0.3.0/broker.tar.gz");
}

#[test]
fn queue_and_group_of_0_4_0_continue() {
    assert_queue_and_group_continue("0.4.0/broker.tar.gz");
}

fn assert_queue_and_group_continue(archive: &str) {
    let broker = Broker::start_in(unpack(archive), &[]);

    Runtime::new().unwrap().block_on(async {
        let member = GroupClient::new(broker.data_client(), "events").join("audit", &[5]).await;
        assert_eq!(member.unwrap().position(5), Some(4));

        let mut jobs = QueueClient::new(broker.data_client(), "jobs");
        let counts = jobs.status().await.unwrap().counts;
        assert_eq!((counts.ready, counts.delayed, counts.dead), (2, 1, 1));
        assert_eq!(jobs.redrive().await.unwrap(), 1);
        for (value, deliveries) in [("rejected", 1), ("released", 2), ("ready", 1)] {
            let job = jobs.receive(1, WAIT).await.unwrap().remove(0);
            assert_eq!((&job.value[..], job.deliveries), (value.as_bytes(), deliveries));
            jobs.settle(&[job.receipt], Settlement::Acknowledge).await.unwrap();
        }
    });
}

#[test]
fn user_of_0_2_0_keeps_its_token_its_rights_and_its_kafka_offsets() {
    assert_user_continues("0.2.0/broker.tar.gz");
}

#[test]
fn user_of_0_3_0_keeps_its_token_its_rights_and_its_kafka_offsets() {
    assert_user_continues("0.3.0/broker.tar.gz");
}

#[test]
fn user_of_0_4_0_keeps_its_token_its_rights_and_its_kafka_offsets() {
    assert_user_continues("0.4.0/broker.tar.gz");
}

fn assert_user_continues(archive: &str) {
    let directory = unpack(archive);
    let pki = Pki::new();
    let token = std::fs::read_to_string(directory.path().join("shop.token")).unwrap();
    pki.issue(Holder::Member("local", &[]));
    let flags = pki.flags("local");
    let broker = Broker::start_in(directory, &flags.iter().map(String::as_str).collect::<Vec<_>>());

    let mut client = Client::over(pki.connect(&broker.address, None));
    client.call(&SaslHandshakeRequest { mechanism: "PLAIN".into() });
    let auth_bytes = format!("\0shop\0{}", token.trim()).into();

    assert_eq!(client.call(&SaslAuthenticateRequest { auth_bytes }).error_code, ErrorCode::NONE);
    let (_, topics) = client.until(|client| {
        let request = OffsetFetchRequest { group_id: "billing".into(), ..Default::default() };
        let response = client.call(&request);
        (response.error_code, response.topics)
    });
    assert_eq!((&*topics[0].name, topics[0].partitions[0].committed_offset), ("topic", 5));
    assert_eq!([-2, -1].map(|time| client.offset("topic", 0, time).0), [0, 5]);
    let produced = client.produce("topic", 0, batch(None, &[1], 1));
    assert_eq!(produced.error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
}

/// The release itself can no longer read a third of these partitions.
#[test]
fn packs_that_0_2_0_merged_out_of_order_heal_at_open() {
    for shards in ["1", "3"] {
        let broker = Broker::start_in(unpack("0.2.0/resharded.tar.gz"), &["--shards", shards]);

        Runtime::new().unwrap().block_on(async {
            let client = broker.data_client();
            for (index, offset) in (0..18).flat_map(|index| (0..12).map(move |it| (index, it))) {
                let read = client.read("slow", index, offset, 1, WAIT).await.unwrap();
                let (_, record) = read.batches[0].records().next().unwrap();
                assert_eq!(record, format!("{index}.{}", offset + 1).as_bytes());
            }
        });
    }
}
