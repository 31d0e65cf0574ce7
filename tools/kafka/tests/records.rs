//! Produce, Fetch and ListOffsets.

use palisade_engine::RecordBatch;
use palisade_kafka::messages::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic, ErrorCode, FetchRequest,
    FetchResponse, ProduceRequest,
};
use palisade_kafka_records::Producer;
use palisade_sidecar::client::AppendOptions;

use crate::broker::Broker;
use crate::client::{base_offsets, batch, fetch, produce};

fn batches(response: &FetchResponse) -> Vec<Vec<i64>> {
    response.responses[0].partitions.iter().map(|it| base_offsets(&it.records)).collect()
}

/// With two shards, the connection moves whenever the requests turn to the other shard's partition.
#[test]
fn pipelined_requests_are_answered_in_order_on_any_shard() {
    for io in ["auto", "blocking"] {
        let broker = Broker::start(&["--shards", "2", "--io", io]);
        let mut client = broker.connect();
        client.create("t", 4, &[]);

        for number in 0..200 {
            client.send(&produce(
                "t",
                number / 50,
                batch(None, &[1], [10, 9_000][usize::from(number % 2 == 1)]),
            ));
            if number % 50 == 49 {
                client.send(&fetch("t", &[49; 4][..=usize::try_from(number / 50).unwrap()], 1));
            }
        }

        for number in 0..200 {
            let mut response = client.receive::<ProduceRequest>();
            assert_eq!(
                response.responses.remove(0).partition_responses[0].base_offset,
                number % 50
            );
            if number % 50 == 49 {
                let response = client.receive::<FetchRequest>();
                assert_eq!(response.responses[0].partitions.last().unwrap().high_watermark, 50);
            }
        }
    }
}

#[test]
fn batch_is_served_as_it_arrived_from_any_of_its_offsets() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 1, &[]);
    let sent = batch(None, &[1, 2, 3], 100_000);

    client.send(&ProduceRequest { acks: 0, ..produce("t", 0, batch(None, &[1, 2], 5)) });
    client.expect_no_response();
    assert_eq!(client.produce("t", 0, sent.clone()).base_offset, 2);

    let response = client.call(&fetch("t", &[4], 10));
    assert_eq!(batches(&response), [[2]]);
    // The broker sets the leader epoch, which is 256 in the first term.
    let served = [&sent[8..12], &256_i32.to_be_bytes(), &sent[16..]].concat();
    assert_eq!(response.responses[0].partitions[0].records.0[0][8..], served);
}

#[test]
fn consumer_gets_past_the_opaque_batch_of_another_protocol() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 1, &[]);
    let opaque = RecordBatch::opaque("three records".into(), 3).unwrap();
    let append =
        async { broker.data_client().append("t", 0, opaque, AppendOptions::default()).await };
    tokio::runtime::Runtime::new().unwrap().block_on(append).unwrap();

    // A consumer drops records before its offset, and goes on after the last one that it has seen.
    for offset in 0..3 {
        assert_eq!(batches(&client.call(&fetch("t", &[offset], 1_000))), [[2]]);
    }
    assert_eq!(client.offset("t", 0, 0).0, 2);
}

#[test]
fn fetch_keeps_its_byte_limits_but_never_stalls() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 2, &[]);
    (0..8).for_each(|number| drop(client.produce("t", number % 2, batch(None, &[1], 1_000))));
    let mut fetched = |partition_bytes, max_bytes| {
        batches(&client.call(&FetchRequest { max_bytes, ..fetch("t", &[0, 0], partition_bytes) }))
    };

    assert_eq!(fetched(2_500, 100_000), [vec![0, 1], vec![0, 1]]);
    assert_eq!(fetched(2_500, 3_500), [vec![0, 1], vec![0]]);
    assert_eq!(fetched(1, 1), [vec![0], vec![]]);
    let beyond = client.call(&fetch("t", &[5, -1, 0], 1_000)).responses.remove(0).partitions;
    assert_eq!(beyond.iter().map(|it| it.error_code.0).collect::<Vec<_>>(), [1, 1, 3]);
}

#[test]
fn long_poll_waits_until_it_has_enough_bytes() {
    let broker = Broker::start(&[]);
    let mut producer = broker.connect();
    let mut consumer = broker.connect();
    producer.create("t", 2, &[]);
    let poll =
        |max_wait_ms| FetchRequest { min_bytes: 1_500, max_wait_ms, ..fetch("t", &[0, 0], 10_000) };

    assert_eq!(batches(&consumer.call(&poll(20))), [[0; 0]; 2]);
    consumer.send(&poll(30_000));
    (0..2).for_each(|index| drop(producer.produce("t", index, batch(None, &[1], 1_000))));

    assert_eq!(batches(&consumer.receive::<FetchRequest>()), [[0], [0]]);
}

#[test]
fn idempotent_retry_is_stored_once_even_after_a_crash() {
    let mut broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 1, &[]);
    let from = |epoch, sequence| batch(Some(Producer { id: 0, epoch, sequence }), &[1, 2, 3], 5);
    assert_eq!(
        [0, 3].map(|sequence| client.produce("t", 0, from(1, sequence)).base_offset),
        [0, 3]
    );

    broker.kill_and_restart();

    let mut client = broker.connect();
    assert_eq!(client.offset("t", 0, -1).0, 6);
    assert_eq!(client.produce("t", 0, from(1, 3)).base_offset, 3);
    assert_eq!(
        client.produce("t", 0, from(1, 9)).error_code,
        ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
    );
    assert_eq!(client.produce("t", 0, from(0, 6)).error_code, ErrorCode::INVALID_PRODUCER_EPOCH);
    assert_eq!(client.produce("t", 0, from(1, 6)).base_offset, 6);
}

#[test]
fn no_batch_overtakes_a_refused_first_one_on_any_connection() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 1, &[("max.message.bytes", "1000")]);
    let from = |sequence, timestamps: &[i64]| {
        batch(Some(Producer { id: 7, epoch: 0, sequence }), timestamps, 600)
    };
    assert_eq!(client.produce("t", 0, from(0, &[1, 2])).error_code, ErrorCode::MESSAGE_TOO_LARGE);

    let second = broker.connect().produce("t", 0, from(2, &[3]));

    assert_eq!(second.error_code, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    let retries = [0, 1, 2].map(|sequence| client.produce("t", 0, from(sequence, &[1])));
    assert_eq!(retries.map(|response| response.base_offset), [0, 1, 2]);
}

#[test]
fn offsets_are_found_by_the_time_of_each_record() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 1, &[]);
    [[10, 50, 20], [30, 40, 60]]
        .iter()
        .for_each(|it| drop(client.produce("t", 0, batch(None, it, 5))));

    let found = [0, 11, 51, 61].map(|time| client.offset("t", 0, time));
    assert_eq!(found, [(0, 10), (1, 50), (5, 60), (-1, -1)]);

    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: 2 }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions }];
    client.call(&DeleteRecordsRequest { topics, timeout_ms: 0 });
    assert_eq!([-2, 35].map(|time| client.offset("t", 0, time)), [(2, -1), (4, 40)]);
}

#[test]
fn topic_can_stamp_records_with_the_time_of_their_append() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 1, &[("message.timestamp.type", "LogAppendTime")]);

    let time = client.produce("t", 0, batch(None, &[1, 2], 5)).log_append_time_ms;

    assert_eq!(client.offset("t", 0, 3), (0, time));
    assert_eq!(batches(&client.call(&fetch("t", &[0], 1))), [[0]]);
}

#[test]
fn data_client_recognises_a_topic_with_or_without_configs() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("plain", 2, &[]);
    client.create("compacted", 2, &[("cleanup.policy", "compact")]);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();

    for topic in ["plain", "compacted"] {
        assert!(
            runtime.block_on(broker.data_client().is_kafka_topic(topic, 1)).unwrap(),
            "{topic}"
        );
    }
}
