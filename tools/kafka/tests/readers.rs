//! What consumers get from transactions: their way past aborted records, and their offsets.

use kafka_protocol::messages as m;
use palisade_kafka::messages::{self as p, ErrorCode};
use palisade_kafka_records::{BatchBuilder, Producer, set_append_time};

use crate::broker::Broker;
use crate::client::{Client, batch, fetch, produce};
use crate::current::join;

const TRANSACTIONAL: u8 = 0x10;
const CONTROL: u8 = 0x20;
const ATTRIBUTES_AT: usize = 22;
const VALUE_BYTES: usize = 512 << 10;

/// A broker with the topic `t`, and the producer `tx`, which follows KIP-890.
fn start() -> (Broker, Client, Producer) {
    start_with(&[])
}

fn start_with(configs: &[(&str, &str)]) -> (Broker, Client, Producer) {
    let broker = Broker::start(&["--kafka-session-timeout", "10m"]);
    let mut client = broker.connect();
    client.create("t", 1, configs);
    for (key, key_type) in [("tx", 1), ("g", 0)] {
        let find =
            m::FindCoordinatorRequest::default().with_key(key.into()).with_key_type(key_type);
        succeed(&mut client, |client| ErrorCode(client.call_in(3, &find).error_code));
    }
    let init = p::InitProducerIdRequest {
        transactional_id: Some("tx".into()),
        transaction_timeout_ms: 600_000,
        ..Default::default()
    };
    let (_, producer) = client.until(|client| {
        let started = client.call(&init);
        let epoch = started.producer_epoch;
        (started.error_code, Producer { id: started.producer_id, epoch, sequence: 0 })
    });
    (broker, client, producer)
}

fn succeed(client: &mut Client, call: impl Fn(&mut Client) -> ErrorCode) {
    assert_eq!(client.until(|client| (call(client), ())).0, ErrorCode::NONE);
}

fn send(client: &mut Client, producer: &mut Producer, value_bytes: usize) {
    let mut records = keyed(BatchBuilder::of(*producer), value_bytes);
    records[ATTRIBUTES_AT] |= TRANSACTIONAL;
    // This renews the checksum.
    set_append_time(&mut records, 1);
    let request =
        p::ProduceRequest { transactional_id: Some("tx".into()), ..produce("t", 0, records) };
    succeed(client, |client| {
        client.call_at(12, &request).responses[0].partition_responses[0].error_code
    });
    producer.sequence += 1;
}

fn keyed(mut batch: BatchBuilder, value_bytes: usize) -> Vec<u8> {
    batch.push(0, Some(b"k"), Some(&vec![7; value_bytes]), [].into_iter());
    batch.finish()
}

fn send_plain(client: &mut Client) {
    assert_eq!(client.produce("t", 0, batch(None, &[0], 1)).error_code, ErrorCode::NONE);
}

fn end(client: &mut Client, producer: &mut Producer, committed: bool) {
    let request = p::EndTxnRequest {
        transactional_id: "tx".into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        committed,
    };
    succeed(client, |client| client.call_at(5, &request).error_code);
    *producer = Producer { epoch: producer.epoch + 1, sequence: 0, ..*producer };
}

/// Makes one `read_committed` Fetch. Returns the offset after each batch, and whether that is a
/// control batch.
fn fetch_once(client: &mut Client, offset: i64) -> Vec<(i64, bool)> {
    let request = p::FetchRequest { isolation_level: 1, ..fetch("t", &[offset], 1 << 20) };
    let fetched = client.call(&request).responses.remove(0).partitions.remove(0);
    assert_eq!(fetched.error_code, ErrorCode::NONE);
    let bytes = fetched.records.0.concat();
    let mut rest = &bytes[..];
    let mut batches = Vec::new();
    while !rest.is_empty() {
        let word = |at: usize| u32::from_be_bytes(*rest[at..].first_chunk().unwrap());
        let end = i64::from(word(4)) + i64::from(word(23)) + 1;
        batches.push((end, rest[ATTRIBUTES_AT] & CONTROL != 0));
        rest = &rest[12 + word(8) as usize..];
    }
    batches
}

fn wait_for_stable_offset(client: &mut Client, offset: i64) {
    let request = p::FetchRequest { isolation_level: 1, ..fetch("t", &[offset], 1) };
    client.wait_until(|client| {
        client.call(&request).responses[0].partitions[0].last_stable_offset == offset
    });
}

// Only a control batch moves librdkafka's position.
#[test]
fn abort_after_a_plain_record_ends_with_a_control_batch() {
    let (broker, mut client, mut producer) = start();
    send_plain(&mut client);
    (0..3).for_each(|_| send(&mut client, &mut producer, 1));
    end(&mut client, &mut producer, false);
    wait_for_stable_offset(&mut client, 5);

    assert_eq!(fetch_once(&mut client, 0), [(1, false), (5, true)]);
    for offset in 1..5 {
        assert_eq!(fetch_once(&mut broker.connect(), offset), [(5, true)], "from {offset}");
    }
}

#[test]
fn abort_after_a_full_response_ends_with_a_control_batch_in_a_compacted_topic() {
    let (_broker, mut client, mut producer) = start_with(&[("cleanup.policy", "compact")]);
    let large = keyed(BatchBuilder::default(), 1 << 20);
    assert_eq!(client.produce("t", 0, large).error_code, ErrorCode::NONE);
    (0..3).for_each(|_| send(&mut client, &mut producer, 1));
    end(&mut client, &mut producer, false);
    wait_for_stable_offset(&mut client, 5);

    assert_eq!(fetch_once(&mut client, 0), [(1, false)]);
    assert_eq!(fetch_once(&mut client, 1), [(5, true)]);
}

#[test]
fn one_fetch_reads_few_aborted_records_and_skips_many() {
    let (_broker, mut client, mut producer) = start();
    // The plain records keep the first 24 MiB from being skipped.
    for _ in 0..12 {
        (0..4).for_each(|_| send(&mut client, &mut producer, VALUE_BYTES));
        send_plain(&mut client);
    }
    (0..48).for_each(|_| send(&mut client, &mut producer, VALUE_BYTES));
    end(&mut client, &mut producer, false);
    wait_for_stable_offset(&mut client, 109);

    let mut offsets = vec![0];
    let mut records = 0;
    while let Some(&offset @ ..109) = offsets.last() {
        let batches = fetch_once(&mut client, offset);
        records += batches.iter().filter(|(_, is_control)| !is_control).count();
        offsets.push(batches.last().expect("each Fetch moves the consumer").0);
    }

    assert_eq!(records, 12);
    assert!(offsets[1] < 60, "{offsets:?}");
    assert!(offsets.iter().filter(|offset| **offset > 60).count() <= 4, "{offsets:?}");
}

#[test]
fn search_by_time_passes_aborted_records() {
    let (_broker, mut client, mut producer) = start();
    (0..20).for_each(|_| send(&mut client, &mut producer, 1));
    end(&mut client, &mut producer, false);
    wait_for_stable_offset(&mut client, 21);
    let partitions = vec![p::ListOffsetsPartition { timestamp: 0, ..Default::default() }];
    let topics = vec![p::ListOffsetsTopic { name: "t".into(), partitions }];
    let request = p::ListOffsetsRequest { isolation_level: 1, topics, ..Default::default() };
    assert_eq!(client.call(&request).topics[0].partitions[0].offset, -1);

    send_plain(&mut client);

    assert_eq!(client.call(&request).topics[0].partitions[0].offset, 21);
}

fn topic_id(client: &mut Client) -> u128 {
    let topics = client.call_in(13, &m::MetadataRequest::default().with_topics(None)).topics;
    topics[0].topic_id.as_u128()
}

/// Stores an offset in the producer's transaction. With a topic id, it uses version 6.
fn store(
    client: &mut Client,
    producer: Producer,
    (member_id, generation_id): (&str, i32),
    topic_id: Option<u128>,
    partition: p::PendingPartition,
) -> ErrorCode {
    let version = if topic_id.is_some() { 6 } else { 5 };
    let topic_id = topic_id.unwrap_or(0);
    let request = p::TxnOffsetCommitRequest {
        transactional_id: "tx".into(),
        group_id: "g".into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        generation_id,
        member_id: member_id.into(),
        group_instance_id: None,
        topics: vec![p::PendingTopic { name: "t".into(), topic_id, partitions: vec![partition] }],
    };
    let call = |client: &mut Client| {
        let topic = client.call_at(version, &request).topics.remove(0);
        assert_eq!(topic.topic_id, topic_id);
        (topic.partitions[0].error_code, ())
    };
    client.until(call).0
}

fn at(committed_offset: i64) -> p::PendingPartition {
    p::PendingPartition { committed_offset, ..Default::default() }
}

/// Returns the committed offset and its leader epoch, once no transaction holds them back.
fn committed(client: &mut Client) -> (i64, i32) {
    let topics = vec![p::OffsetFetchTopic { name: "t".into(), partition_indexes: vec![0] }];
    let request = p::OffsetFetchRequest {
        group_id: "g".into(),
        topics: Some(topics),
        require_stable: true,
        ..Default::default()
    };
    let (code, found) = client.until(|client| {
        let found = client.call_at(7, &request).topics.remove(0).partitions.remove(0);
        let code = match found.error_code {
            ErrorCode::UNSTABLE_OFFSET_COMMIT => ErrorCode::NOT_COORDINATOR,
            code => code,
        };
        (code, (found.committed_offset, found.committed_leader_epoch))
    });
    assert_eq!(code, ErrorCode::NONE);
    found
}

fn replace_topic(client: &mut Client) {
    client.call(&p::DeleteTopicsRequest { topic_names: vec!["t".into()], ..Default::default() });
    client.create("t", 1, &[]);
}

#[test]
fn transaction_stores_no_offset_of_a_member_that_has_read_a_deleted_topic() {
    let (broker, mut client, producer) = start();
    let mut consumer = broker.connect();
    assert_eq!(join(&mut consumer, "member", "t"), (ErrorCode::NONE, 1));
    assert_eq!(committed(&mut consumer), (-1, -1));
    let describe =
        m::ConsumerGroupDescribeRequest::default().with_group_ids(vec![m::GroupId("g".into())]);
    let member = ("member", client.call_in(1, &describe).groups[0].members[0].member_epoch);
    assert_eq!(store(&mut client, producer, member, None, at(0)), ErrorCode::NONE);

    replace_topic(&mut client);

    assert_eq!(store(&mut client, producer, member, None, at(9)), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(committed(&mut client), (-1, -1));
}

#[test]
fn transaction_stores_no_offset_under_the_id_of_a_deleted_topic() {
    let (_broker, mut client, mut producer) = start();
    let old_id = topic_id(&mut client);
    replace_topic(&mut client);
    let new_id = topic_id(&mut client);

    let codes = [(new_id, 1), (old_id, 9)]
        .map(|(id, offset)| store(&mut client, producer, ("", -1), Some(id), at(offset)));
    end(&mut client, &mut producer, true);

    assert_eq!(codes, [ErrorCode::NONE, ErrorCode::UNKNOWN_TOPIC_ID]);
    assert_eq!(committed(&mut client), (1, -1));
}

fn leader_epoch(client: &mut Client) -> i32 {
    let topics = client.call_in(13, &m::MetadataRequest::default().with_topics(None)).topics;
    topics[0].partitions[0].leader_epoch
}

/// Commits an offset, and returns what OffsetFetch then finds.
fn commit(client: &mut Client, committed_offset: i64, committed_leader_epoch: i32) -> (i64, i32) {
    let partition =
        p::CommitPartition { committed_offset, committed_leader_epoch, ..Default::default() };
    let topics = vec![p::CommitTopic { name: "t".into(), partitions: vec![partition] }];
    let request = p::OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() };
    succeed(client, |client| client.call(&request).topics[0].partitions[0].error_code);
    committed(client)
}

#[test]
fn committed_offset_keeps_a_leader_epoch_of_its_own_log() {
    let (mut broker, mut client, mut producer) = start();
    (0..2).for_each(|_| send_plain(&mut client));
    let epoch = leader_epoch(&mut client);
    assert_eq!(commit(&mut client, 1, epoch), (1, epoch));
    assert_eq!(commit(&mut client, 1, -1), (1, -1));
    for (offset, commits) in [(2, true), (1, false)] {
        let partition = p::PendingPartition { committed_leader_epoch: epoch, ..at(offset) };
        assert_eq!(store(&mut client, producer, ("", -1), None, partition), ErrorCode::NONE);
        end(&mut client, &mut producer, commits);
        assert_eq!(committed(&mut client), (2, epoch));
    }

    broker.kill_and_restart();
    let mut client = broker.connect();
    succeed(&mut client, |client| client.produce("t", 0, batch(None, &[0], 1)).error_code);

    assert_eq!(committed(&mut client), (2, epoch));
    assert_eq!(commit(&mut client, 3, epoch), (3, -1), "that epoch has ended at 2");
    for foreign in [0, 7, i32::MAX] {
        assert_eq!(commit(&mut client, 1, foreign), (1, -1));
    }
}
