//! What a broker that embeds a node uses: labels, routes, ownership events and fenced reads.

use std::collections::BTreeMap;

use palisade_engine::error::ReadError;
use palisade_engine::{AppendOptions, Offset, OwnershipEvent, OwnershipEvents, Read, RecordBatch};
use palisade_sidecar::client::{ClientError, DataError};
use palisade_sidecar::types::{Policy, Refusal};
use palisade_sidecar::{LabelError, NodeAgent, Routes, RoutingTable};
use palisade_sidecar_metadata::state::Command;
use tokio::time::timeout;

use crate::harness::cluster::{Cluster, batch};
use crate::harness::{TIMEOUT, admit};

async fn until_routed(
    routes: &mut Routes,
    what: &str,
    condition: impl FnMut(&RoutingTable) -> bool,
) {
    let found =
        timeout(TIMEOUT, routes.wait_for(condition)).await.is_ok_and(|table| table.is_some());
    assert!(found, "{what}: {:?}", routes.current());
}

async fn next(events: &mut OwnershipEvents) -> OwnershipEvent {
    timeout(TIMEOUT, events.next()).await.unwrap().unwrap()
}

fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn routing_table_follows_labels_streams_and_a_change_of_voter() {
    let mut cluster = Cluster::formed(1).await;
    let mut config = cluster.node_config(1);
    config.labels = Some(labels(&[("address", "b:1")]));
    let labelled = NodeAgent::start(config).await.unwrap();
    labelled.ready(TIMEOUT).await.unwrap();
    cluster.create_replicated("s", 600, Policy::ServeSettled, (2, 2)).await;
    let node = cluster.nodes[0].clone();
    let mut routes = cluster.nodes[0].routes();

    node.set_stream_labels("s", &[("a", Some("1")), ("b", Some("2"))], TIMEOUT).await.unwrap();
    until_routed(&mut routes, "labels and owners", |table| {
        table.nodes().any(|node| node.name == "n1" && node.labels == labels(&[("address", "b:1")]))
            && table.stream("s").is_some_and(|stream| stream.labels.len() == 2)
            && (0..600).all(|index| table.owner("s", index).is_some())
    })
    .await;
    assert!(
        routes.current().stream("s").unwrap().partitions.iter().all(|it| it.replicas.len() == 2)
    );

    for position in 0..3 {
        cluster.stop_voter(position).await;
        node.set_stream_labels("s", &[("a", None), ("b", Some(&position.to_string()))], TIMEOUT)
            .await
            .unwrap();
        let expected = labels(&[("b", &position.to_string())]);
        until_routed(&mut routes, "changed labels", |table| {
            table.stream("s").unwrap().labels == expected
        })
        .await;
        cluster.start_voter(position).await;
    }

    let missing = node.set_stream_labels("none", &[], TIMEOUT).await;
    let large = node.set_node_labels(&[("k", Some(&"v".repeat(5_000)))], TIMEOUT).await;
    assert!(
        matches!(missing, Err(LabelError::Refused(Refusal::StreamNotFound { .. }))),
        "{missing:?}"
    );
    assert!(matches!(large, Err(LabelError::Refused(Refusal::LimitReached { .. }))), "{large:?}");
    let stream = uuid::Uuid::from_u128(routes.current().stream("s").unwrap().id);
    admit(cluster.voters.voter(0), Command::DeleteStream { stream, expected_version: None }).await;
    cluster.create("s", 1, Policy::ServeSettled).await;
    until_routed(&mut routes, "a new stream without labels", |table| {
        table
            .stream("s")
            .is_some_and(|stream| stream.partitions.len() == 1 && stream.labels.is_empty())
    })
    .await;
    labelled.stop().await.unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_subscriber_sees_an_epoch_begin_and_end_and_reads_are_fenced_by_it() {
    let cluster = Cluster::formed(2).await;
    let engines: Vec<_> = cluster.nodes.iter().map(|node| node.engine().unwrap()).collect();
    let mut early: Vec<_> = engines.iter().map(palisade_engine::Engine::ownership_events).collect();
    cluster.create_replicated("s", 1, Policy::ServeSettled, (2, 2)).await;
    let [first, second] = &mut early[..] else { unreachable!() };
    let (owner, gained) =
        tokio::select! { event = next(first) => (0, event), event = next(second) => (1, event) };
    let OwnershipEvent::Gained { partition, epoch } = gained else { panic!("{gained:?}") };
    let log = engines[owner].partition(&partition).unwrap();
    let follower = engines[1 - owner].partition(&partition).unwrap();
    let mut late = engines[owner].ownership_events();
    assert_eq!(next(&mut late).await, gained);
    log.append(RecordBatch::single(b"tea").unwrap(), AppendOptions::default()).await.unwrap();
    let read = Read::from(Offset(0));
    assert_eq!(log.read_confirmed(epoch, read).await.unwrap().next_offset, Offset(1));
    assert!(matches!(follower.read_confirmed(epoch, read).await, Err(ReadError::NotOwner)));

    engines[owner].gate().revoke(partition, epoch).await.unwrap();

    for events in [&mut early[owner], &mut late] {
        assert_eq!(next(events).await, OwnershipEvent::Lost { partition, epoch });
    }
    assert!(matches!(log.read_confirmed(epoch, read).await, Err(ReadError::NotOwner)));
    assert_eq!(log.read(read).await.unwrap().next_offset, Offset(1));
    cluster.stop().await;
    while timeout(TIMEOUT, late.next()).await.unwrap().is_some() {}
}

#[tokio::test(flavor = "multi_thread")]
async fn sole_replica_reports_its_epoch_and_serves_fenced_reads() {
    let cluster = Cluster::formed(1).await;
    let engine = cluster.nodes[0].engine().unwrap();
    let mut events = engine.ownership_events();

    cluster.create("s", 1, Policy::ServeSettled).await;

    let OwnershipEvent::Gained { partition, epoch } = next(&mut events).await else { panic!() };
    engine
        .partition(&partition)
        .unwrap()
        .read_confirmed(epoch, Read::from(Offset(0)))
        .await
        .unwrap();
    engine.gate().revoke(partition, epoch).await.unwrap();
    assert_eq!(next(&mut events).await, OwnershipEvent::Lost { partition, epoch });
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_refuses_clients_still_replicates() {
    let mut cluster = Cluster::formed(0).await;
    for position in 0..2 {
        let mut config = cluster.node_config(position);
        config.refuses_clients = true;
        cluster.nodes.push(NodeAgent::start(config).await.unwrap());
        cluster.nodes[position].ready(TIMEOUT).await.unwrap();
    }
    let engine = cluster.nodes[0].engine().unwrap();
    let mut events = engine.ownership_events();
    cluster.create_replicated("s", 2, Policy::ServeSettled, (2, 2)).await;
    let OwnershipEvent::Gained { partition, .. } = next(&mut events).await else { panic!() };
    let client = cluster.client();
    let index = partition.index.0;

    let own = engine
        .partition(&partition)
        .unwrap()
        .append(RecordBatch::single(b"tea").unwrap(), AppendOptions::default());
    assert_eq!(own.await.unwrap().base_offset, Offset(0));
    let refusals = [
        client.append("s", index, batch(&[b"small"]), Default::default()).await.err(),
        client.append("s", index, batch(&[&[0; 500_000]]), Default::default()).await.err(),
        client.read("s", index, 0, 1, TIMEOUT).await.err(),
        client.watermarks("s", index).await.err(),
    ];

    for refusal in refusals {
        assert!(
            matches!(refusal, Some(ClientError::Data(DataError::ClientsRefused))),
            "{refusal:?}"
        );
    }
    cluster.stop().await;
}
