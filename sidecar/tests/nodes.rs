//! Tests nodes with three voters over real sockets and disks: appends and reads, lease expiry, and
//! majority loss.

use palisade_sidecar_admin::{AdminServer, VoterAdmin};
use std::collections::BTreeMap;
use std::time::Duration;

use crate::harness::cluster::{Cluster, append, append_retrying, batch, read_all};
use crate::harness::losing_proxy::LosingProxy;
use crate::harness::{TIMEOUT, TWO_SECONDS, admit, create, timings, until};
use palisade_sidecar::admin::{AdminAnswer, AdminClient, CreateStreamRequest};
use palisade_sidecar::client::{
    AppendOptions, ClientError, DataClient, DataClientConfig, DataError, Producer, ProducerClient,
};
use palisade_sidecar::types::{Policy, Refusal};
use palisade_sidecar::{NodeAgent, NodeConfig, NodeError, Timings};
use palisade_sidecar_metadata::state::Command;
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_metadata::wire::data::{Request, head};
use palisade_sidecar_metadata::wire::frame::{HELLO_BYTES_MAX, read_frame, write_frame};
use palisade_sidecar_metadata::wire::hello::Hello;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn appends_continue_through_a_majority_loss_and_the_cluster_recovers() {
    let mut cluster = Cluster::formed(3).await;
    cluster.create("orders", 6, Policy::ServeSettled).await;
    let client = cluster.client();
    let mut expected: BTreeMap<u32, Vec<String>> = BTreeMap::new();
    for number in 0..60u32 {
        let partition = number % 6;
        let record = format!("record {number}");
        append_retrying(&client, "orders", partition, &record).await;
        expected.entry(partition).or_default().push(record);
    }
    let owners = client.owners("orders").await.unwrap();
    assert_eq!((owners.partitions, owners.owners.len()), (6, 6));

    cluster.stop_voter(0).await;
    cluster.stop_voter(1).await;
    let lease = timings().lease;
    let lost = Instant::now();
    let mut number = 60;
    while lost.elapsed() < lease * 2 || number < 120 {
        let partition = number % 6;
        let record = format!("record {number}");
        append(&client, "orders", partition, &record).await;
        expected.entry(partition).or_default().push(record);
        number += 1;
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let asked = Instant::now();
    let refused = cluster.voters.voter(2).propose(create("later", 1), TWO_SECONDS).await;
    assert!(asked.elapsed() < TWO_SECONDS, "{:?}", asked.elapsed());
    let Answer::Refused { reason, live, needed, .. } = refused else { panic!("{refused:?}") };
    assert_eq!((reason, live, needed), (Refusal::NoMajority, 1, 2));
    let fresh = cluster.client();
    for (partition, expected) in &expected {
        assert_eq!(&read_all(&fresh, "orders", *partition).await, expected);
    }
    let read = fresh.read("orders", 0, 0, 1, Duration::ZERO).await.unwrap();
    assert!(read.metadata_age >= lease, "{:?}", read.metadata_age);

    cluster.start_voter(0).await;
    cluster.start_voter(1).await;
    cluster.voters.leader().await;
    admit(cluster.voters.voter(2), create("later", 1)).await;
    for node in &cluster.nodes {
        node.ready(TIMEOUT).await.unwrap();
    }
    append_retrying(&client, "later", 0, "first").await;
    append(&client, "orders", 0, "last").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_majority_fail_closed_ends_with_the_lease_and_serve_settled_continues() {
    let mut cluster = Cluster::formed(1).await;
    cluster.create("closed", 1, Policy::FailClosed).await;
    cluster.create("settled", 1, Policy::ServeSettled).await;
    let client = cluster.client();
    append_retrying(&client, "closed", 0, "before").await;
    append_retrying(&client, "settled", 0, "before").await;

    cluster.stop_voter(0).await;
    cluster.stop_voter(1).await;
    let node = cluster.nodes[0].clone();
    until("the lease has ended", || !node.status().lease.is_usable).await;

    let config = DataClientConfig::new(vec![node.data_address().unwrap().to_string()]);
    let short_deadline =
        DataClient::new(DataClientConfig { deadline: Duration::from_secs(3), ..config });
    let refused =
        short_deadline.append("closed", 0, batch(&[b"after"]), AppendOptions::default()).await;
    assert!(matches!(refused, Err(ClientError::Data(DataError::LeaseExpired))), "{refused:?}");
    let refused = short_deadline.read("closed", 0, 0, 1, Duration::ZERO).await;
    assert!(matches!(refused, Err(ClientError::Data(DataError::LeaseExpired))), "{refused:?}");
    append(&client, "settled", 0, "after").await;
    assert_eq!(read_all(&client, "settled", 0).await, ["before", "after"]);

    cluster.start_voter(0).await;
    cluster.voters.leader().await;
    cluster.nodes[0].ready(TIMEOUT).await.unwrap();
    // The lease may end once more during the append, so its retries must not store it twice.
    let mut producer = ProducerClient::new(client.clone(), "closed", 0);
    producer.append(batch(&[b"again"]), AppendOptions::default()).await.unwrap();
    assert_eq!(read_all(&client, "closed", 0).await, ["before", "again"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_stream_leaves_every_disk_and_its_name_can_be_used_again() {
    let cluster = Cluster::formed(3).await;
    let client = cluster.client();
    let voter = cluster.voters.live().next().unwrap();
    let streams = [("copied", (3, 2)), ("alone", (1, 1))];
    let mut deleted = Vec::new();
    for (name, copies) in streams {
        cluster.create_replicated(name, 2, Policy::ServeSettled, copies).await;
        append_retrying(&client, name, 0, "old").await;
        append_retrying(&client, name, 1, "old").await;
        until("it is applied", || voter.view().stream_by_name(name).is_some()).await;
        let stream = voter.view().stream_by_name(name).unwrap().uuid;
        deleted.push(stream.as_u128());
        admit(voter, Command::DeleteStream { stream, expected_version: None }).await;
        cluster.create_replicated(name, 2, Policy::ServeSettled, copies).await;
    }

    let is_clean = |node: &NodeAgent| {
        let partitions = node.engine().unwrap().partitions();
        partitions.iter().all(|partition| !deleted.contains(&partition.id.stream.0))
    };
    until("every replica is deleted", || cluster.nodes.iter().all(is_clean)).await;

    let client = cluster.client();
    for (name, _) in streams {
        append_retrying(&client, name, 1, "new").await;
        assert_eq!(read_all(&client, name, 1).await, ["new"]);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_node_is_a_new_incarnation_with_new_epochs_and_all_its_records() {
    let mut cluster = Cluster::formed(1).await;
    cluster.create("orders", 2, Policy::ServeSettled).await;
    let client = cluster.client();
    append_retrying(&client, "orders", 0, "one").await;
    append_retrying(&client, "orders", 1, "other").await;
    let before = cluster.nodes[0].status();
    let epoch = client.owners("orders").await.unwrap().owners[0].epoch;

    let report = cluster.nodes.remove(0).stop().await.unwrap();
    assert_eq!(report.released, 2);
    assert_eq!(report.closed.unwrap().clean, 2);
    let node = cluster.start_node(0).await;
    cluster.nodes.push(node);

    let after = cluster.nodes[0].status();
    assert_eq!((after.node, after.cluster), (before.node, before.cluster));
    assert_eq!(after.incarnation, before.incarnation + 1);
    let client = cluster.client();
    let appended =
        client.append("orders", 0, batch(&[b"two"]), AppendOptions::default()).await.unwrap();
    assert!(appended.epoch > epoch, "{} after {epoch}", appended.epoch);
    assert_eq!(read_all(&client, "orders", 0).await, ["one", "two"]);
    assert_eq!(read_all(&client, "orders", 1).await, ["other"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_requests_get_typed_errors_and_do_not_affect_other_clients() {
    let cluster = Cluster::formed(1).await;
    cluster.create("orders", 1, Policy::ServeSettled).await;
    let client = cluster.client();
    append_retrying(&client, "orders", 0, "one").await;
    let options = AppendOptions::default();

    let answer = client.append("nothing", 0, batch(&[b"x"]), options).await;
    assert!(matches!(answer, Err(ClientError::UnknownStream { .. })), "{answer:?}");
    let answer = client.append("orders", 1, batch(&[b"x"]), options).await;
    assert!(matches!(answer, Err(ClientError::UnknownPartition { .. })), "{answer:?}");
    let answer = client.append("orders", 0, batch(&[]), options).await;
    assert!(matches!(answer, Err(ClientError::Data(DataError::EmptyBatch))), "{answer:?}");
    let expecting = AppendOptions { expected_offset: Some(7), ..options };
    let answer = client.append("orders", 0, batch(&[b"x"]), expecting).await;
    let mismatch = DataError::OffsetMismatch { expected: 7, log_end: 1 };
    assert!(matches!(&answer, Err(ClientError::Data(error)) if *error == mismatch), "{answer:?}");
    let answer = client.read("orders", 0, 9, 1, Duration::ZERO).await;
    let beyond = DataError::BeyondEnd { committed: 1 };
    assert!(matches!(&answer, Err(ClientError::Data(error)) if *error == beyond), "{answer:?}");
    assert_eq!(append(&client, "orders", 0, "").await, 1);

    let address = cluster.nodes[0].data_address().unwrap();
    for garbage in [[0xff; 64].as_slice(), &[0; 64], b"GET / HTTP/1.1\r\n\r\n"] {
        let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
        stream.write_all(garbage).await.unwrap();
        stream.shutdown().await.unwrap();
        // The node closes or resets the connection without a useful response.
        let _ = timeout(TIMEOUT, stream.read_to_end(&mut Vec::new())).await.unwrap();
    }
    let mut config = DataClientConfig::new(vec![address.to_string()]);
    config.cluster = Some(1);
    config.deadline = Duration::from_secs(1);
    let answer = DataClient::new(config).owners("orders").await;
    assert!(matches!(answer, Err(ClientError::Refused { .. })), "{answer:?}");

    assert_eq!(read_all(&client, "orders", 0).await, ["one", ""]);
    cluster.stop().await;
}

/// If append-sized frames were allowed before the handshake, any peer could make the node allocate
/// them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frames_before_the_handshake_are_limited_to_the_size_of_a_hello() {
    let cluster = Cluster::formed(1).await;
    let address = cluster.nodes[0].data_address().unwrap();
    let greet = async |more_bytes: usize| {
        let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
        let hello = head(0, &Request::Hello(Hello::of_client("stranger", None)));
        // The node may close before it has read everything.
        write_frame(&mut stream, &[hello, vec![0; more_bytes].into()]).await?;
        timeout(TIMEOUT, read_frame(&mut stream, HELLO_BYTES_MAX)).await.unwrap()
    };

    let short = greet(HELLO_BYTES_MAX / 2).await;
    let long = greet(HELLO_BYTES_MAX).await;

    assert!(matches!(short, Ok(Some(_))), "{short:?}");
    assert!(!matches!(long, Ok(Some(_))), "{long:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tail_read_waits_and_many_appends_are_in_flight_in_order() {
    let cluster = Cluster::formed(1).await;
    cluster.create("orders", 1, Policy::ServeSettled).await;
    let client = cluster.client();
    append_retrying(&client, "orders", 0, "0").await;

    let waiting = client.clone();
    let tail = tokio::spawn(async move { waiting.read("orders", 0, 1, 1, TIMEOUT).await });
    let mut pending = Vec::new();
    for number in 1..500 {
        let batch = batch(&[number.to_string().as_bytes()]);
        pending.push(client.submit("orders", 0, batch, AppendOptions::default()));
    }
    for (offset, submitting) in (1..).zip(pending) {
        let appended = submitting.await.unwrap().acknowledged().await.unwrap();
        assert_eq!(appended.base_offset, offset);
    }

    let read = tail.await.unwrap().unwrap();
    assert_eq!(read.batches[0].records().next().unwrap(), (1, b"1".as_slice()));
    let expected: Vec<_> = (0..500).map(|number| number.to_string()).collect();
    assert_eq!(read_all(&client, "orders", 0).await, expected);
    cluster.stop().await;
}

/// The connection breaks between the append and its response: repeatedly for an idempotent
/// producer, and once for a plain client.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_append_whose_answer_was_lost_is_sent_again_and_is_in_the_log_once() {
    let cluster = Cluster::formed(1).await;
    cluster.create("orders", 1, Policy::ServeSettled).await;
    append_retrying(&cluster.client(), "orders", 0, "0").await;
    let proxy = LosingProxy::start(cluster.nodes[0].data_address().unwrap()).await;
    let client = DataClient::new(DataClientConfig::new(vec![proxy.address.to_string()]));
    let options = AppendOptions::default();

    let mut producer = ProducerClient::new(client.clone(), "orders", 0);
    for number in 1..6u64 {
        proxy.lose_next(number % 3);
        let batch = batch(&[number.to_string().as_bytes()]);
        assert_eq!(producer.append(batch, options).await.unwrap().base_offset, number);
    }
    assert_eq!(proxy.lost(), 6);

    proxy.lose_next(1);
    let answer = client.append("orders", 0, batch(&[b"6"]), options).await;
    assert!(matches!(answer, Err(ClientError::Unknown { .. })), "{answer:?}");
    let all: Vec<_> = (0..7).map(|number| number.to_string()).collect();
    assert_eq!(read_all(&client, "orders", 0).await, all);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn out_of_order_batch_is_refused_and_a_new_producer_epoch_continues() {
    let cluster = Cluster::formed(1).await;
    cluster.create("orders", 1, Policy::ServeSettled).await;
    let client = cluster.client();
    append_retrying(&client, "orders", 0, "0").await;
    let send = async |epoch, sequence| {
        let producer = Some(Producer { id: 9, epoch, sequence });
        let options = AppendOptions { producer, ..AppendOptions::default() };
        match client.append("orders", 0, batch(&[b"x"]), options).await {
            Err(ClientError::Data(error)) => Err(error),
            other => Ok(other.unwrap().base_offset),
        }
    };

    assert_eq!(send(1, 3).await, Err(DataError::OutOfOrder { expected: 0, got: 3 }));
    for sequence in 0..7 {
        assert_eq!(send(1, sequence).await, Ok(1 + sequence));
    }
    assert_eq!(send(1, 5).await, Ok(6));
    assert_eq!(send(1, 0).await, Err(DataError::AlreadyAppended { oldest: 2, got: 0 }));
    assert_eq!(send(2, 0).await, Ok(8));
    assert_eq!(send(1, 7).await, Err(DataError::ProducerFenced { epoch: 2 }));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_needs_its_own_directory_and_waits_for_voters_that_are_not_there() {
    let cluster = Cluster::formed(1).await;

    let second = NodeAgent::start(cluster.node_config(0)).await;
    assert!(matches!(second, Err(NodeError::Identity(_))), "{second:?}");

    let mut lonely = cluster.node_config(7);
    lonely.sidecars = vec!["127.0.0.1:1".to_owned(), "no-such-host.invalid:1".to_owned()];
    let lonely = NodeAgent::start(lonely).await.unwrap();
    let answer = lonely.ready(Duration::from_millis(300)).await;
    assert!(matches!(answer, Err(NodeError::NotReady { .. })), "{answer:?}");
    assert!(lonely.status().reason.is_some());
    lonely.stop().await.unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clone_of_a_running_node_fails_with_a_reason() {
    let cluster = Cluster::formed(1).await;
    cluster.create("orders", 1, Policy::ServeSettled).await;
    append_retrying(&cluster.client(), "orders", 0, "one").await;
    let original = cluster.node_directory(0);
    let copy = cluster.node_directory(8);
    let copied = std::process::Command::new("cp").arg("-r").arg(&original).arg(&copy).status();
    assert!(copied.unwrap().success());

    let config = NodeConfig { data_directory: copy, ..cluster.node_config(0) };
    let clone = NodeAgent::start(config).await.unwrap();
    let reason = timeout(TIMEOUT, clone.failed()).await.unwrap();

    assert!(matches!(reason, NodeError::Refused { .. }), "{reason}");
    assert!(reason.to_string().contains("another process with this name"), "{reason}");
    let partitions = clone.engine().unwrap().partitions();
    assert!(partitions.iter().all(|partition| partition.owned.is_none()), "{partitions:?}");
    append_retrying(&cluster.client(), "orders", 0, "two").await;
    assert_eq!(read_all(&cluster.client(), "orders", 0).await, ["one", "two"]);
    clone.stop().await.unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_reports_the_majority_from_its_cache_and_forwards_changes() {
    let mut cluster = Cluster::formed(1).await;
    // The harness's voters have no admin API, so start one for a single voter.
    let address = cluster.voters.configs[2].admin_listen;
    let sessions = cluster.servers[2].as_ref().unwrap().observer();
    let source = VoterAdmin::new(cluster.voters.voter(2).clone(), sessions);
    let source = std::sync::Arc::new(source);
    let voter_admin = AdminServer::start(address, source).await.unwrap();
    let node = cluster.nodes[0].clone();
    let admin = AdminClient::new(vec![format!("http://{}", node.admin_address())]);
    let request = CreateStreamRequest { name: "orders".to_owned(), ..Default::default() };
    let started = Instant::now();
    loop {
        match admin.create_stream(&request, TIMEOUT).await.unwrap() {
            AdminAnswer::Admitted { .. } => break,
            // The node does not know yet that the voter with the admin API is up.
            other => assert!(started.elapsed() < TIMEOUT, "{other:?}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    append_retrying(&cluster.client(), "orders", 0, "one").await;

    cluster.stop_voter(0).await;
    cluster.stop_voter(1).await;
    let lost = async |live| {
        let started = Instant::now();
        loop {
            let status = admin.status(TIMEOUT).await.unwrap();
            let majority = &status.majority;
            if (majority.held, majority.live, majority.needed) == (false, live, 2) {
                return status;
            }
            assert!(started.elapsed() < TIMEOUT, "{majority:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let status = lost(1).await;
    assert_eq!(status.majority.missing, ["v1", "v2"]);
    assert_eq!(status.nodes[0].partitions_owned, 1);
    let refused = admin
        .create_stream(&CreateStreamRequest { name: "later".to_owned(), ..request }, TWO_SECONDS)
        .await
        .unwrap();
    let AdminAnswer::Refused { reason, live, needed, .. } = refused else { panic!("{refused:?}") };
    assert_eq!((reason.as_str(), live, needed), ("no_majority", 1, 2));

    voter_admin.stop().await;
    cluster.stop_voter(2).await;
    let status = lost(0).await;
    assert_eq!(status.majority.missing, ["v1", "v2", "v3"]);
    assert!(!status.stops.is_empty() && status.age_ms > 0);
    append(&cluster.client(), "orders", 0, "two").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_adopts_the_lease_timings_of_the_voters() {
    let cluster = Cluster::formed(0).await;
    let mut config = cluster.node_config(0);
    config.timings = Timings::default();

    let node = NodeAgent::start(config).await.unwrap();
    node.ready(TIMEOUT).await.unwrap();

    let lease = node.status().lease;
    assert_eq!(Duration::from_millis(lease.lasts_ms), timings().lease);
    assert_eq!(Duration::from_millis(lease.renewed_every_ms), timings().renew);
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_looks_for_voters_at_another_port_says_so() {
    let cluster = Cluster::formed(1).await;
    let data = cluster.nodes[0].data_address().unwrap();
    let admin = cluster.nodes[0].admin_address();

    for (position, (wrong, said)) in
        (1..).zip([(data, "a voter's port"), (admin, "this is an admin API")])
    {
        let mut config = cluster.node_config(position);
        config.sidecars = vec![wrong.to_string()];
        let node = NodeAgent::start(config).await.unwrap();
        until(said, || node.status().reason.is_some_and(|reason| reason.contains(said))).await;
        node.stop().await.unwrap();
    }
    cluster.stop().await;
}

/// Thousands of silent connections are open before the client connects.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_connections_do_not_crowd_out_a_client() {
    let cluster = Cluster::formed(1).await;
    cluster.create("orders", 1, Policy::ServeSettled).await;
    append_retrying(&cluster.client(), "orders", 0, "first").await;
    let address = cluster.nodes[0].data_address().unwrap();
    let mut silent = Vec::new();
    for _ in 0..2_500 {
        silent.push(tokio::net::TcpStream::connect(address).await.unwrap());
    }

    let nodes = vec![address.to_string()];
    // This is shorter than the node's handshake timeout.
    let deadline = Duration::from_secs(3);
    let short_deadline =
        DataClient::new(DataClientConfig { deadline, ..DataClientConfig::new(nodes) });

    assert_eq!(short_deadline.watermarks("orders", 0).await.unwrap().committed, 1);
    drop(silent);
    cluster.stop().await;
}

// Without a majority the node cannot be declared gone, so the metadata still lists it as up.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_fails_after_a_majority_loss_is_not_reported_as_serving() {
    let mut cluster = Cluster::formed(2).await;
    cluster.create("s", 8, Policy::ServeSettled).await;
    let voter = cluster.voters.voter(2).clone();
    until("both nodes own something", || {
        let view = voter.view();
        view.nodes().all(|node| view.owned_count(node.id) > 0)
    })
    .await;
    // Without a majority, the voter would never learn that a new partition has started.
    until("the voter counts every partition as served", || {
        voter.quorum_status().policies.iter().any(|shape| shape.partitions == 8)
    })
    .await;
    cluster.stop_voter(0).await;
    cluster.stop_voter(1).await;
    until("the loss is seen", || !voter.quorum_status().majority.held).await;

    cluster.nodes.remove(0).stop().await.unwrap();

    // The status limits how often it counts the partitions, so it can lag.
    until("only the stopped node's partitions are reported as down", || {
        let status = voter.quorum_status();
        voter.silent_nodes().len() == 1
            && status.stops.iter().any(|line| line.contains("no live owner"))
            && status.continues.iter().filter(|line| line.contains("appends")).count() == 1
    })
    .await;
    cluster.stop().await;
}
