//! The data port: encoded batches, pipelined producers, shards, and clients that misbehave.

use bytes::Bytes;
use futures_util::stream;
use palisade_engine::id::PartitionId;
use palisade_engine::{IoChoice, ShardIndex};
use palisade_sidecar::client::{
    AppendOptions, BatchError, BatchingOptions, BatchingProducer, ClientError, Compression,
    DataClient, DataClientConfig, DataError, PartitionReader, ProducerClient, ReadGroup, Record,
    RecordBatch, WallTime,
};
use palisade_sidecar::types::Policy;
use palisade_sidecar::{NodeAgent, NodeConfig};
use palisade_sidecar_metadata::wire::data::{
    AppendRequest, ReadRequest, Request, Response, head, split,
};
use palisade_sidecar_metadata::wire::frame::{DATA_FRAME_BYTES_MAX, read_frame, write_frame};
use palisade_sidecar_metadata::wire::hello::{Hello, HelloAnswer};
use palisade_sidecar_metadata::wire::reads::Guarantee;
use std::time::Duration;
use tokio::net::TcpStream;

use crate::harness::cluster::{Cluster, append, append_retrying, batch, read_all};
use crate::harness::losing_proxy::LosingProxy;
use crate::harness::{TIMEOUT, until};

/// A connection that has asked for no shard, and the key of partition 0.
async fn raw_client(client: &DataClient, stream: &str) -> (TcpStream, PartitionId) {
    let owners = client.owners(stream).await.unwrap();
    let mut socket = TcpStream::connect(&owners.owners[0].address).await.unwrap();
    ask(&mut socket, &Request::Hello(Hello::of_client("raw", None)), Bytes::new()).await;
    (socket, PartitionId::new(owners.stream, 0))
}

async fn ask(socket: &mut TcpStream, request: &Request, payload: Bytes) -> (Response, Bytes) {
    write_frame(socket, &[head(1, request), payload]).await.unwrap();
    let frame = read_frame(socket, DATA_FRAME_BYTES_MAX).await.unwrap().unwrap();
    split(frame).map(|(_, response, payload)| (response, payload)).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn encoded_batches_are_replicated() {
    let cluster = Cluster::formed(3).await;
    cluster.create_replicated("s", 1, Policy::ServeSettled, (3, 3)).await;
    let client = cluster.client();
    let value = vec![7; 100 << 10];
    let codecs = [Compression::None, Compression::Lz4, Compression::Zstd]
        .into_iter()
        .filter(|it| it.is_available());
    let count = codecs.clone().count() as u64;
    for codec in codecs {
        let mut batch = RecordBatch::builder();
        let record = Record::new(&value)
            .with_key(b"k")
            .with_headers(&[("h", b"1")])
            .with_timestamp(WallTime(9));
        batch.push_record(&record).unwrap();
        client
            .append("s", 0, batch.finish().compressed(codec).unwrap(), AppendOptions::default())
            .await
            .unwrap();
    }
    let opaque = RecordBatch::opaque("foreign".into(), 50).unwrap();
    client.append("s", 0, opaque, AppendOptions::default()).await.unwrap();

    for from in 0..count {
        let read = client.read("s", 0, from, 1, Duration::ZERO).await.unwrap();
        let (_, record) = read.batches[0].full_records().next().unwrap();
        assert_eq!(
            (record.key(), record.timestamp(), record.value()),
            (Some(&b"k"[..]), WallTime(9), &value[..])
        );
        assert_eq!(record.headers().collect::<Vec<_>>(), [("h", &b"1"[..])]);
    }
    let read = client.read("s", 0, count + 9, 1, Duration::ZERO).await.unwrap();
    assert_eq!(
        (read.batches[0].records().next(), read.next_offset),
        (Some((count, &b"foreign"[..])), count + 50)
    );
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_reach_the_shard_of_each_partition() {
    let mut cluster = Cluster::formed(0).await;
    for (position, io) in [IoChoice::Auto, IoChoice::Blocking].into_iter().enumerate() {
        let config = NodeConfig { shards: 3, io, ..cluster.node_config(position) };
        cluster.nodes.push(NodeAgent::start(config).await.unwrap());
        cluster.nodes[position].ready(TIMEOUT).await.unwrap();
    }
    cluster.create_replicated("s", 12, Policy::ServeSettled, (2, 2)).await;
    let client = cluster.client();
    let large = "x".repeat(700 << 10);

    for partition in 0..12 {
        append(&client, "s", partition, "small").await;
        append(&client, "s", partition, &large).await;
        assert!(read_all(&client, "s", partition).await == ["small", &large]);
    }

    let forwarded = || cluster.nodes.iter().map(NodeAgent::forwarded_requests).sum::<u64>();
    assert_eq!(forwarded(), 0);
    let (mut raw, key) = raw_client(&client, "s").await;
    for index in 0..12 {
        let partition = PartitionId::new(key.stream.0, index);
        ask(&mut raw, &Request::Bounds { partition, is_stale: false }, Bytes::new()).await;
    }
    assert_eq!(forwarded(), 8, "this connection stays on the shard that accepted it");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_started_before_its_voters_reports_partition_counts() {
    let mut cluster = Cluster::formed(0).await;
    for position in 0..3 {
        cluster.stop_voter(position).await;
    }
    // The node's first poll reaches no voter, and its second one is a minute later.
    let mut config = cluster.node_config(0);
    (config.timings.renew, config.timings.lease) =
        (Duration::from_secs(60), Duration::from_secs(600));
    cluster.nodes.push(NodeAgent::start(config).await.unwrap());
    tokio::time::sleep(Duration::from_millis(200)).await;
    for position in 0..3 {
        cluster.start_voter(position).await;
    }
    cluster.nodes[0].ready(TIMEOUT).await.unwrap();
    cluster.create("s", 2, Policy::ServeSettled).await;
    append_retrying(&cluster.client(), "s", 0, "record").await;

    assert_eq!(cluster.client().partitions("s").await.unwrap(), Some(2));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_shard_accepts_connections_while_the_other_is_blocked() {
    let mut cluster = Cluster::formed(0).await;
    for (position, io) in [IoChoice::Auto, IoChoice::Blocking].into_iter().enumerate() {
        let config = NodeConfig { shards: 2, io, ..cluster.node_config(position) };
        let node = NodeAgent::start(config).await.unwrap();
        node.ready(TIMEOUT).await.unwrap();
        for blocked in [ShardIndex(0), ShardIndex(1)] {
            let (started, is_blocked) = tokio::sync::oneshot::channel();
            let (release, released) = std::sync::mpsc::channel::<()>();
            let block = move || async move {
                started.send(()).unwrap();
                released.recv().unwrap_err();
            };
            node.engine().unwrap().spawn_on(blocked, block).unwrap();
            is_blocked.await.unwrap();

            let mut socket = TcpStream::connect(node.data_address().unwrap()).await.unwrap();
            let hello = Request::Hello(Hello::of_client("test", None));
            let answer =
                tokio::time::timeout(TIMEOUT, ask(&mut socket, &hello, Bytes::new())).await;

            drop(release);
            let (answer, _) = answer.expect("the other shard accepts the connection");
            assert!(matches!(answer, Response::Hello(HelloAnswer::Welcome(_))), "{answer:?}");
        }
        cluster.nodes.push(node);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pipelined_batches_are_stored_once_and_in_order_when_responses_are_lost() {
    let cluster = Cluster::formed(1).await;
    cluster.create("s", 1, Policy::ServeSettled).await;
    let proxy = LosingProxy::start(cluster.nodes[0].data_address().unwrap()).await;
    let client = DataClient::new(DataClientConfig::new(vec![proxy.address.to_string()]));
    let expected: Vec<String> = (0..300).map(|number| number.to_string()).collect();
    let batches = stream::iter(expected.iter().map(|record| batch(&[record.as_bytes()])).zip(0..));

    let mut producer = ProducerClient::new(client, "s", 0);
    let sent = producer.append_all(batches, AppendOptions::default(), |number: u64, answer| {
        assert_eq!(answer.unwrap().base_offset, number);
        if number % 40 == 20 {
            proxy.lose_next(2);
        }
    });
    sent.await.unwrap();

    assert!(proxy.lost() >= 10);
    assert_eq!(read_all(&cluster.client(), "s", 0).await, expected);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pipelined_batches_begin_only_at_the_expected_offset() {
    let cluster = Cluster::formed(1).await;
    cluster.create("s", 1, Policy::ServeSettled).await;
    let mut producer = ProducerClient::new(cluster.client(), "s", 0);
    let batches = || stream::iter([b"a", b"b", b"c"].map(|record| (batch(&[record]), ())));
    let at = |offset| AppendOptions { expected_offset: Some(offset), ..AppendOptions::default() };

    producer.append_all(batches(), at(0), |(), _| {}).await.unwrap();
    let refused = producer.append_all(batches(), at(0), |(), _| {}).await.unwrap_err();

    let is_mismatch = matches!(refused, ClientError::Data(DataError::OffsetMismatch { .. }));
    assert!(is_mismatch, "{refused:?}");
    assert_eq!(read_all(&cluster.client(), "s", 0).await, ["a", "b", "c"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn single_records_share_batches_and_a_bad_one_affects_no_other() {
    let cluster = Cluster::formed(1).await;
    cluster.create("s", 1, Policy::ServeSettled).await;
    let mut options = BatchingOptions::default();
    (options.batch_bytes, options.linger) = (1_000, Duration::from_millis(200));
    let mut producer =
        BatchingProducer::new(ProducerClient::new(cluster.client(), "s", 0), options).unwrap();

    let mut deliveries = Vec::new();
    for number in 0..2_000 {
        deliveries
            .push(producer.send(&Record::new(format!("{number:06}").as_bytes())).await.unwrap());
    }
    let bad = producer.send(&Record::new(b"").with_key(&[0; 70_000])).await;
    deliveries.push(producer.send(&Record::new(b"lingers")).await.unwrap());

    assert!(matches!(bad, Err(ClientError::Batch(BatchError::KeyTooLarge { .. }))), "{bad:?}");
    for (offset, delivery) in (0..).zip(deliveries) {
        assert_eq!(delivery.offset().await.unwrap(), offset);
    }
    producer.close().await.unwrap();
    let read = cluster.client().read("s", 0, 0, 1, Duration::ZERO).await.unwrap();
    assert!(read.batches[0].head().records > 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_appends_that_are_invalid_get_typed_refusals_and_the_connection_goes_on() {
    let cluster = Cluster::formed(1).await;
    cluster.create("s", 1, Policy::ServeSettled).await;
    append(&cluster.client(), "s", 0, "first").await;
    let (mut socket, partition) = raw_client(&cluster.client(), "s").await;
    let valid = batch(&[&[1; 500_000]]);
    let mut send = async |payload: Bytes, payload_crc| {
        let (durability, expected_offset, producer) = Default::default();
        let request = AppendRequest {
            partition,
            records: 1,
            payload_crc,
            durability,
            expected_offset,
            client_time_us: 0,
            producer,
            is_first_try: false,
            encoding: 0,
        };
        ask(&mut socket, &Request::Append(request), payload).await.0
    };

    let oversized = send(vec![0; 9 << 20].into(), 0).await;
    let corrupt = send(valid.shared_payload().clone(), !valid.payload_crc()).await;
    let appended = send(valid.shared_payload().clone(), valid.payload_crc()).await;

    assert!(
        matches!(oversized, Response::Failed(DataError::BatchTooLarge { .. })),
        "{oversized:?}"
    );
    assert!(matches!(corrupt, Response::Failed(DataError::Malformed { .. })), "{corrupt:?}");
    assert!(matches!(appended, Response::Appended(it) if it.base_offset == 1), "{appended:?}");
    cluster.stop().await;
}

/// Together the clients ask for 2.5 GB. Each gets its budget, and the shard disconnects some.
#[tokio::test(flavor = "multi_thread")]
async fn clients_that_never_read_take_bounded_memory_while_others_are_served() {
    let cluster = Cluster::formed(1).await;
    cluster.create("s", 1, Policy::ServeSettled).await;
    let client = cluster.client();
    append(&client, "s", 0, &"x".repeat(1_000_000)).await;
    let mut silent = Vec::new();
    for _ in 0..40 {
        let (mut socket, key) = raw_client(&client, "s").await;
        let request = ReadRequest { partition: key, from: 0, bytes_max: 1 << 20, wait_ms: 0 };
        let read = Request::Read { request, guarantee: Guarantee::Complete };
        for number in 0..64 {
            write_frame(&mut socket, &[head(number, &read)]).await.unwrap();
        }
        silent.push(socket);
    }

    assert_eq!(append(&client, "s", 0, "another client").await, 1);
    assert_eq!(read_all(&client, "s", 0).await.len(), 2);

    let is_disconnected = |socket: &TcpStream| {
        socket.try_write(&[]).is_err() || socket.take_error().unwrap().is_some()
    };
    let probe = || silent.iter().for_each(|socket| drop(socket.try_write(&[2, 0, 0, 0, 10, 0])));
    until("a client that does not read is disconnected", || {
        probe();
        silent.iter().any(is_disconnected)
    })
    .await;
    let reads: u64 = cluster.nodes[0]
        .metrics()
        .shards
        .iter()
        .map(|shard| shard.tail_reads + shard.cold_reads)
        .sum();
    assert!(reads < 40 * 32, "{reads} reads were served");
    drop(silent);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_of_a_group_share_a_subscription_and_can_seek() {
    let cluster = Cluster::formed(3).await;
    cluster.create_replicated("s", 12, Policy::ServeSettled, (3, 2)).await;
    let client = &cluster.client();
    let group = &ReadGroup::default();
    let follow = async |partition| {
        let add = async || {
            let mut batch = RecordBatch::builder();
            batch.push_record(&Record::new(b"tea")).unwrap();
            client.append("s", partition, batch.finish(), AppendOptions::default()).await.unwrap()
        };
        let offsets = async |reader: &mut PartitionReader, wait| {
            let batches = reader.read(1, wait).await.unwrap().batches;
            batches.iter().map(|batch| batch.head().base_offset).collect::<Vec<_>>()
        };
        tokio::join!(add(), add());
        let mut reader = PartitionReader::open(client.clone(), "s", partition).await.unwrap();
        reader.share(group);

        // A read of its own would return one batch for this limit.
        assert_eq!(offsets(&mut reader, Duration::ZERO).await, [0, 1]);
        assert!(offsets(&mut reader, Duration::from_millis(20)).await.is_empty());
        assert_eq!(tokio::join!(offsets(&mut reader, TIMEOUT), add()).0, [2]);
        reader.seek(1);
        assert_eq!(offsets(&mut reader, TIMEOUT).await, [1, 2]);
        reader.seek(9);
        let beyond = reader.read(1, TIMEOUT).await;
        assert!(
            matches!(beyond, Err(ClientError::Data(DataError::BeyondEnd { .. }))),
            "{beyond:?}"
        );
    };

    futures_util::future::join_all((0..12).map(follow)).await;
}
