//! The stream of the group coordinators: what it refuses, and how it recovers from old damage.

use std::time::Duration;

use palisade_cluster::InProcess;
use palisade_engine::{AppendOptions, OwnershipEvent, RecordBatch};
use palisade_kafka::BrokerConfig;
use palisade_kafka::messages::{ErrorCode, HeartbeatRequest};
use palisade_sidecar::NodeConfig;
use palisade_sidecar::admin::{
    AdminAnswer, AdminChange, AdminClient, ChangeRequest, CreateQueueRequest, CreateStreamRequest,
};
use palisade_sidecar::security::Security;
use palisade_sidecar::types::{KAFKA_GROUPS_STREAM, QueueConfig};
use tokio::time::{sleep, timeout};

use crate::broker::Broker;
use crate::client::Client;

const TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::test]
async fn records_retention_and_dead_letters_are_refused() {
    let broker = Broker::start(&[]);
    broker.connect().create("t", 1, &[]);
    let admin = AdminClient::new(vec![broker.admin.clone()]);
    let data = broker.data_client();
    let retention = ChangeRequest::new(AdminChange::AlterStream {
        name: KAFKA_GROUPS_STREAM.to_owned(),
        expected_version: None,
        policy: None,
        segment_bytes: None,
        retention_bytes: None,
        retention_ms: Some(1),
    });
    let stream = CreateStreamRequest { name: "q".to_owned(), ..Default::default() };
    let mut queue = CreateQueueRequest::new(stream, QueueConfig::default());
    queue.config.dead_letter = Some(KAFKA_GROUPS_STREAM.to_owned());
    let batch = RecordBatch::single(b"foreign").unwrap();

    let appended = data.append(KAFKA_GROUPS_STREAM, 0, batch, Default::default()).await;
    let answers =
        [admin.change(&retention, TIMEOUT).await, admin.create_queue(&queue, TIMEOUT).await];

    assert!(appended.unwrap_err().to_string().contains("accepts no records"));
    for answer in answers.map(Result::unwrap) {
        assert!(
            matches!(&answer, AdminAnswer::Refused { reason, .. } if reason == "bad_queue"),
            "{answer:?}"
        );
    }
}

/// The broker runs in this process, so that the test can do what the ports refuse.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn coordinators_discard_foreign_records_and_report_other_failures() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let unpin = |config: &mut NodeConfig| config.pin_shards = false;
    let cluster =
        InProcess::start(directory.path(), 1, unpin, |_| Security::default()).await.unwrap();
    let node = &cluster.nodes[0];
    let admin = AdminClient::new(cluster.admin_urls());
    let engine = node.engine().unwrap();
    let name = KAFKA_GROUPS_STREAM.to_owned();
    let stream = CreateStreamRequest { name, partitions: 8, ..Default::default() };
    admin.create_stream(&stream, TIMEOUT).await.unwrap();
    let mut events = engine.ownership_events();
    let mut logs = Vec::new();
    while logs.len() < 8 {
        if let Some(OwnershipEvent::Gained { partition, .. }) =
            timeout(TIMEOUT, events.next()).await.unwrap()
        {
            let log = engine.partition(&partition).unwrap();
            let batch = RecordBatch::single(b"x");
            log.append(batch.unwrap(), AppendOptions::default()).await.unwrap();
            logs.push(log);
        }
    }
    let unlimited = logs[0].settings().await.unwrap();
    let mut limited = unlimited;
    limited.retention.bytes_max = Some(1 << 30);
    logs[0].alter(limited).await.unwrap();

    let mut config = BrokerConfig::default();
    config.listen.set_port(0);
    let broker = palisade_kafka::Broker::start(node, config).await.unwrap();

    timeout(TIMEOUT, until_failed_coordinators(&admin, 1)).await.unwrap();
    logs[0].alter(unlimited).await.unwrap();
    timeout(TIMEOUT, until_failed_coordinators(&admin, 0)).await.unwrap();
    let heartbeat = HeartbeatRequest { group_id: "g".into(), ..Default::default() };
    let response = Client::connect(&broker.address().to_string()).call(&heartbeat);
    assert_eq!(response.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    drop(broker);
    cluster.stop().await.unwrap();
}

async fn until_failed_coordinators(admin: &AdminClient, count: usize) {
    loop {
        let findings = admin.doctor(TIMEOUT).await.unwrap();
        if findings.iter().filter(|it| it.code == "kafka_coordinator_failed").count() == count {
            return;
        }
        sleep(Duration::from_millis(20)).await;
    }
}
