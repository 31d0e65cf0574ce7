//! Transactions before and after KIP-890, with the requests that real clients send rarely or late.

use bytes::Bytes;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{self as m, GroupId, TopicName, TransactionalId};
use kafka_protocol::records::RecordBatchDecoder;
use palisade_kafka::messages::{ErrorCode, FetchRequest};
use palisade_kafka_records::{Producer, set_append_time};
use palisade_test_host::sweep::Sweep;

use crate::broker::Broker;
use crate::client::{Client, batch, fetch};
use crate::current::join;

const INVALID_EPOCH: i16 = 47;
const INVALID_STATE: i16 = 48;
const UNKNOWN_ID: i16 = 49;
const UNSTABLE: i16 = 88;
const FENCED: i16 = 90;

/// The versions of Produce, TxnOffsetCommit and EndTxn.
type Versions = [i16; 3];
const BEFORE_KIP_890: Versions = [11, 4, 4];
const KIP_890: Versions = [12, 5, 5];

/// A producer with the transactional id `tx`, which writes to the topic `t`.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Session {
    id: i64,
    epoch: i16,
    versions: Versions,
}

fn id() -> TransactionalId {
    TransactionalId("tx".into())
}

fn topic() -> TopicName {
    TopicName("t".into())
}

fn start_broker() -> (Broker, Client) {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 2, &[]);
    for (key, key_type) in [("tx", 1), ("g", 0)] {
        let find =
            m::FindCoordinatorRequest::default().with_key(key.into()).with_key_type(key_type);
        assert_eq!(code_of(&mut client, |it| it.call_in(3, &find).error_code), 0);
    }
    (broker, client)
}

fn code_of(client: &mut Client, call: impl Fn(&mut Client) -> i16) -> i16 {
    client.until(|client| (ErrorCode(call(client)), ())).0.0
}

fn init(client: &mut Client, timeout_ms: i32, own: Option<Session>) -> Result<(i64, i16), i16> {
    let request = m::InitProducerIdRequest::default()
        .with_transactional_id(Some(id()))
        .with_transaction_timeout_ms(timeout_ms)
        .with_producer_id(own.map_or(-1, |it| it.id).into())
        .with_producer_epoch(own.map_or(-1, |it| it.epoch));
    let (code, producer) = client.until(|client| {
        let response = client.call_in(5, &request);
        (ErrorCode(response.error_code), (response.producer_id.0, response.producer_epoch))
    });
    if code == ErrorCode::NONE { Ok(producer) } else { Err(code.0) }
}

impl Session {
    fn start(client: &mut Client, versions: Versions) -> Session {
        let (id, epoch) = init(client, 60_000, None).unwrap();
        Session { id, epoch, versions }
    }

    fn add(self, client: &mut Client, partitions: &[i32]) -> Vec<i16> {
        let added = AddPartitionsToTxnTopic::default()
            .with_name(topic())
            .with_partitions(partitions.into());
        let request = m::AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(id())
            .with_v3_and_below_producer_id(self.id.into())
            .with_v3_and_below_producer_epoch(self.epoch)
            .with_v3_and_below_topics(vec![added]);
        let add = |client: &mut Client| {
            let results = client.call_in(3, &request).results_by_topic_v3_and_below.remove(0);
            let codes: Vec<_> =
                results.results_by_partition.iter().map(|it| it.partition_error_code).collect();
            (ErrorCode(codes[0]), codes)
        };
        client.until(add).1
    }

    /// Sends one record whose timestamp is `mark`, without adding its partition first.
    fn send(self, client: &mut Client, index: i32, sequence: i32, mark: i64) -> i16 {
        let mut records =
            batch(Some(Producer { id: self.id, epoch: self.epoch, sequence }), &[0], 1);
        records[22] |= 0x10;
        // This also renews the checksum.
        set_append_time(&mut records, mark);
        let data =
            PartitionProduceData::default().with_index(index).with_records(Some(records.into()));
        let data = TopicProduceData::default().with_name(topic()).with_partition_data(vec![data]);
        let request = m::ProduceRequest::default()
            .with_transactional_id(Some(id()))
            .with_acks(-1)
            .with_timeout_ms(60_000)
            .with_topic_data(vec![data]);
        code_of(client, |it| {
            it.call_in(self.versions[0], &request).responses[0].partition_responses[0].error_code
        })
    }

    fn write(self, client: &mut Client, index: i32, sequence: i32, mark: i64) {
        if self.versions == BEFORE_KIP_890 {
            assert_eq!(self.add(client, &[index]), [0]);
        }
        assert_eq!(self.send(client, index, sequence, mark), 0);
    }

    fn store(self, client: &mut Client, member: (&'static str, i32), offset: i64) -> i16 {
        let stored = TxnOffsetCommitRequestPartition::default().with_committed_offset(offset);
        let stored =
            TxnOffsetCommitRequestTopic::default().with_name(topic()).with_partitions(vec![stored]);
        let request = m::TxnOffsetCommitRequest::default()
            .with_transactional_id(id())
            .with_group_id(GroupId("g".into()))
            .with_producer_id(self.id.into())
            .with_producer_epoch(self.epoch)
            .with_member_id(member.0.into())
            .with_generation_id(member.1)
            .with_topics(vec![stored]);
        code_of(client, |it| {
            it.call_in(self.versions[1], &request).topics[0].partitions[0].error_code
        })
    }

    /// Returns the session of the next transaction.
    fn end(self, client: &mut Client, commits: bool) -> Result<Session, i16> {
        let request = m::EndTxnRequest::default()
            .with_transactional_id(id())
            .with_producer_id(self.id.into())
            .with_producer_epoch(self.epoch)
            .with_committed(commits);
        let (code, next) = client.until(|client| {
            let ended = client.call_in(self.versions[2], &request);
            (
                ErrorCode(ended.error_code),
                Session { id: ended.producer_id.0, epoch: ended.producer_epoch, ..self },
            )
        });
        match code.0 {
            0 if self.versions == KIP_890 => Ok(next),
            0 => Ok(self),
            code => Err(code),
        }
    }
}

/// Reads a partition to its end. Returns the marks of its records, and the end.
fn read(client: &mut Client, index: usize, isolation_level: i8) -> (Vec<i64>, i64) {
    let mut marks = Vec::new();
    let mut next = 0;
    loop {
        let mut request = FetchRequest { isolation_level, ..fetch("t", &[next; 2], 1 << 20) };
        request.topics[0].partitions = vec![request.topics[0].partitions[index].clone()];
        let fetched = client.call(&request).responses.remove(0).partitions.remove(0);
        assert_eq!(
            (fetched.error_code, fetched.aborted_transactions),
            (ErrorCode::NONE, Vec::new())
        );
        let mut rest = Bytes::from(fetched.records.0.concat());
        while !rest.is_empty() {
            let field = |at: usize| i64::from_be_bytes(*rest[at..].first_chunk().unwrap());
            let mark = field(35);
            let end = field(0) + (field(23) >> 32) + 1;
            let records = RecordBatchDecoder::decode(&mut rest).unwrap().records;
            marks
                .extend(records.iter().filter(|it| !it.control && it.offset >= next).map(|_| mark));
            next = end;
        }
        let end =
            if isolation_level == 0 { fetched.high_watermark } else { fetched.last_stable_offset };
        if next >= end {
            return (marks, end);
        }
    }
}

fn wait_for_end(client: &mut Client, index: usize, end: i64) -> Vec<i64> {
    client.wait_until(|client| read(client, index, 1).1 == end);
    read(client, index, 1).0
}

fn committed_offset(client: &mut Client) -> (i16, i64) {
    let asked =
        OffsetFetchRequestTopic::default().with_name(topic()).with_partition_indexes(vec![0]);
    let request = m::OffsetFetchRequest::default()
        .with_group_id(GroupId("g".into()))
        .with_topics(Some(vec![asked]))
        .with_require_stable(true);
    let (code, offset) = client.until(|client| {
        let found = client.call_in(7, &request).topics.remove(0).partitions.remove(0);
        (ErrorCode(found.error_code), found.committed_offset)
    });
    (code.0, offset)
}

#[test]
fn committed_reads_skip_open_and_aborted_records_and_late_batches_stay_out() {
    for versions in [BEFORE_KIP_890, KIP_890] {
        let (mut broker, mut client) = start_broker();
        let first = Session::start(&mut client, versions);
        first.write(&mut client, 0, 0, 1);
        assert_eq!([1, 0].map(|level| read(&mut client, 0, level)), [(vec![], 0), (vec![1], 1)]);

        let second = first.end(&mut client, false).unwrap();
        assert_eq!(wait_for_end(&mut client, 0, 2), [0; 0]);
        assert_eq!([0, 1].map(|index| first.send(&mut client, index, 1, 9)), [INVALID_STATE; 2]);
        let sequence = i32::from(versions == BEFORE_KIP_890);
        second.write(&mut client, 0, sequence, 2);
        second.write(&mut client, 1, 0, 3);
        broker.kill_and_restart();
        let mut client = broker.connect();
        second.write(&mut client, 0, sequence + 1, 4);
        let third = second.end(&mut client, true).unwrap();

        assert_eq!(second.end(&mut client, true), Ok(third), "a retry gets the same answer");
        assert_eq!(second.end(&mut client, false), Err(INVALID_STATE));
        assert_eq!(
            [wait_for_end(&mut client, 0, 5), wait_for_end(&mut client, 1, 2)],
            [&[2, 4][..], &[3]]
        );
        assert_eq!(read(&mut client, 0, 0).0, [1, 2, 4]);
    }
}

#[test]
fn partition_outside_the_transaction_and_bad_requests_are_refused() {
    let (_broker, mut client) = start_broker();
    let session = Session::start(&mut client, BEFORE_KIP_890);

    assert_eq!(session.end(&mut client, true), Err(INVALID_STATE));
    assert_eq!(session.store(&mut client, ("", -1), 1), INVALID_STATE);
    assert_eq!(session.add(&mut client, &[0, 2]), [55, 3]);
    assert_eq!(session.add(&mut client, &[0]), [0]);
    assert_eq!(session.send(&mut client, 1, 0, 1), INVALID_STATE);
    assert_eq!(Session { id: -1, ..session }.add(&mut client, &[0]), [UNKNOWN_ID]);
    assert_eq!([0, 3_600_001].map(|timeout_ms| init(&mut client, timeout_ms, None)), [Err(50); 2]);
    assert_eq!(read(&mut client, 1, 0), (vec![], 0));
}

// Java's producer can send its commit ahead of its only batch.
#[test]
fn empty_transaction_can_abort_but_not_commit() {
    let (_broker, mut client) = start_broker();
    let first = Session::start(&mut client, KIP_890);
    assert_eq!(first.end(&mut client, true), Err(INVALID_STATE));
    first.write(&mut client, 0, 0, 1);
    let second = first.end(&mut client, true).unwrap();

    assert_eq!(second.end(&mut client, true), Err(INVALID_STATE));

    assert_eq!(first.end(&mut client, true), Ok(second), "a retry gets its answer");
    assert_eq!(second.end(&mut client, false).unwrap().epoch, second.epoch + 1);
}

// A client starts again after this code, but stops for good if it is told that it is fenced.
#[test]
fn producer_of_a_forgotten_id_may_start_again() {
    let (_broker, mut client) = start_broker();
    let forgotten = Session { id: 7, epoch: 3, versions: BEFORE_KIP_890 };

    assert_eq!(forgotten.add(&mut client, &[0]), [UNKNOWN_ID]);
    let (id, epoch) = init(&mut client, 60_000, Some(forgotten)).unwrap();

    Session { id, epoch, ..forgotten }.write(&mut client, 0, 0, 1);
    assert_eq!(forgotten.add(&mut client, &[0]), [FENCED]);
}

#[test]
fn successor_fences_for_good_but_an_expired_producer_may_recover() {
    for versions in Sweep::chosen().cases([KIP_890, BEFORE_KIP_890]) {
        let (_broker, mut client) = start_broker();
        let zombie = Session::start(&mut client, versions);
        zombie.write(&mut client, 0, 0, 1);

        let (id, epoch) = init(&mut client, 3_000, None).unwrap();

        assert_eq!(zombie.send(&mut client, 0, 1, 2), INVALID_EPOCH);
        assert_eq!(zombie.end(&mut client, true), Err(FENCED));
        assert_eq!(init(&mut client, 3_000, Some(zombie)), Err(FENCED));
        let slow = Session { id, epoch, versions };
        slow.write(&mut client, 0, 0, 3);
        assert_eq!(wait_for_end(&mut client, 0, 4), [0; 0]);
        assert_eq!(slow.end(&mut client, true), Err(FENCED));
        let (id, epoch) = init(&mut client, 60_000, Some(slow)).unwrap();
        let recovered = Session { id, epoch, versions };
        recovered.write(&mut client, 0, 0, 4);
        recovered.end(&mut client, true).unwrap();
        assert_eq!(wait_for_end(&mut client, 0, 6), [4]);
    }
}

#[test]
fn offsets_are_unstable_until_their_transaction_ends() {
    let (_broker, mut client) = start_broker();
    let mut session = Session::start(&mut client, KIP_890);
    assert_eq!(join(&mut client, "member", "t").0, ErrorCode::NONE);

    assert_eq!(session.store(&mut client, ("stranger", 1), 9), ErrorCode::UNKNOWN_MEMBER_ID.0);
    assert_eq!(session.store(&mut client, ("member", 99), 9), ErrorCode::ILLEGAL_GENERATION.0);
    assert_eq!(committed_offset(&mut client), (0, -1));
    for (offset, commits, expected) in [(1, true, 1), (2, false, 1), (3, true, 3)] {
        assert_eq!(session.store(&mut client, ("", -1), offset), 0);
        assert_eq!(committed_offset(&mut client), (UNSTABLE, -1));
        session = session.end(&mut client, commits).unwrap();
        client.wait_until(|client| committed_offset(client).0 != UNSTABLE);
        assert_eq!(committed_offset(&mut client), (0, expected));
    }
}

#[test]
fn open_transaction_is_listed_and_described() {
    let (_broker, mut client) = start_broker();
    let session = Session::start(&mut client, KIP_890);
    session.write(&mut client, 1, 0, 1);
    let list = |client: &mut Client, state: &'static str| {
        let request = m::ListTransactionsRequest::default().with_state_filters(vec![state.into()]);
        let (_, listed) = client.until(|client| {
            let listed = client.call_in(1, &request);
            (ErrorCode(listed.error_code), listed)
        });
        (listed.transaction_states.len(), listed.unknown_state_filters.len())
    };

    let ids = vec![id(), TransactionalId("none".into())];
    let listed = ["Ongoing", "Empty", "Odd"].map(|state| list(&mut client, state));
    let described =
        client.call_in(0, &m::DescribeTransactionsRequest::default().with_transactional_ids(ids));
    let asked = TopicRequest::default().with_name(topic()).with_partition_indexes(vec![0, 1]);
    let producers =
        client.call_in(0, &m::DescribeProducersRequest::default().with_topics(vec![asked]));

    assert_eq!(listed, [(1, 0), (0, 0), (0, 1)]);
    let [open, unknown] = &described.transaction_states[..] else { panic!("{described:?}") };
    assert_eq!((&*open.transaction_state, open.producer_id.0), ("Ongoing", session.id));
    assert_eq!((&open.topics[0].partitions[..], unknown.error_code), (&[1][..], 105));
    let [idle, held] = &producers.topics[0].partitions[..] else { panic!("{producers:?}") };
    let active = &held.active_producers[0];
    assert_eq!(idle.active_producers, []);
    assert_eq!((active.producer_id.0, active.current_txn_start_offset), (session.id, 0));
}

#[test]
fn producer_is_still_described_after_its_transaction() {
    let (_broker, mut client) = start_broker();
    let session = Session::start(&mut client, BEFORE_KIP_890);
    session.write(&mut client, 0, 0, 1);
    session.write(&mut client, 0, 1, 2);
    let asked = TopicRequest::default().with_name(topic()).with_partition_indexes(vec![0]);
    let request = m::DescribeProducersRequest::default().with_topics(vec![asked]);
    let describe = |client: &mut Client| {
        client.call_in(0, &request).topics.remove(0).partitions.remove(0).active_producers
    };

    // A new producer with the id aborts the transaction.
    init(&mut client, 60_000, None).unwrap();

    client.wait_until(|client| {
        describe(client).iter().all(|producer| producer.current_txn_start_offset == -1)
    });
    let [idle] = &describe(&mut client)[..] else { panic!("one producer has written") };
    assert_eq!((idle.producer_id.0, idle.last_sequence), (session.id, 1));
    assert!(idle.last_timestamp > 0);
}
