//! Fetch sessions, and the positions that a connection keeps without one.

use palisade_kafka::messages::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic, ErrorCode, FetchRequest,
    FetchResponse, ForgottenTopic,
};

use crate::broker::Broker;
use crate::client::{base_offsets, batch, fetch};

/// Each partition in the response, with the offsets of its batches.
fn listed(response: &FetchResponse) -> Vec<(i32, Vec<i64>)> {
    assert_eq!(response.error_code, ErrorCode::default());
    let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    let partitions = partitions.inspect(|it| assert_eq!(it.error_code, ErrorCode::default()));
    partitions.map(|it| (it.partition_index, base_offsets(&it.records))).collect()
}

#[test]
fn session_is_told_only_what_has_changed() {
    let broker = Broker::start(&["--shards", "2", "--no-polling"]);
    let mut client = broker.connect();
    let mut producer = broker.connect();
    producer.create("t", 3, &[]);
    let first = client.call(&FetchRequest { session_epoch: 0, ..fetch("t", &[0; 3], 1 << 20) });
    let session_id = first.session_id;
    let next = |session_epoch, offsets: &[i64]| FetchRequest {
        session_id,
        session_epoch,
        ..fetch("t", offsets, 1 << 20)
    };
    assert_eq!((listed(&first).len(), session_id > 0), (3, true));
    assert_eq!(listed(&client.call(&next(1, &[]))), []);

    client.send(&FetchRequest { min_bytes: 1, max_wait_ms: 20_000, ..next(2, &[]) });
    producer.produce("t", 0, batch(None, &[1], 10));
    assert_eq!(listed(&client.receive::<FetchRequest>()), [(0, vec![0])]);
    assert_eq!(listed(&client.call(&next(3, &[]))), [(0, vec![0])], "the client has not moved");
    assert_eq!(listed(&client.call(&next(4, &[1]))), [(0, vec![])]);

    (1..3).for_each(|partition| drop(producer.produce("t", partition, batch(None, &[1], 10))));
    let forgotten_topics_data =
        vec![ForgottenTopic { topic: "t".into(), partitions: vec![1], topic_id: 0 }];
    let response = client.call(&FetchRequest { forgotten_topics_data, ..next(5, &[]) });
    assert_eq!(listed(&response), [(2, vec![0])]);
    assert!(listed(&client.call(&next(6, &[1, 0, 1]))).contains(&(1, vec![0])));

    assert_eq!(client.call(&next(6, &[])).error_code, ErrorCode::INVALID_FETCH_SESSION_EPOCH);
    assert_eq!(producer.call(&next(7, &[])).error_code, ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
}

#[test]
fn session_is_told_of_a_new_log_start() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 1, &[]);
    client.produce("t", 0, batch(None, &[1, 2], 10));
    let first = client.call(&FetchRequest { session_epoch: 0, ..fetch("t", &[2], 1 << 20) });
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: 2 }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions }];

    client.call(&DeleteRecordsRequest { topics, timeout_ms: 60_000 });

    let told = (1..100).find_map(|session_epoch| {
        let idle = FetchRequest { min_bytes: 1, max_wait_ms: 300, ..fetch("t", &[], 1 << 20) };
        let request = FetchRequest { session_id: first.session_id, session_epoch, ..idle };
        client.call(&request).responses.pop()
    });
    assert_eq!(told.unwrap().partitions[0].log_start_offset, 2);
}

#[test]
fn backlog_arrives_in_order_whatever_the_limits() {
    let mut broker = Broker::start(&["--shards", "1"]);
    let mut client = broker.connect();
    client.create("t", 8, &[]);
    (0..240).for_each(|number| drop(client.produce("t", number % 8, batch(None, &[1], 9_000))));
    broker.kill_and_restart();
    let mut client = broker.connect();
    client.until(|client| {
        let response = client.call(&fetch("t", &[30; 8], 1));
        let mut codes = response.responses[0].partitions.iter().map(|it| it.error_code);
        (codes.find(|code| *code != ErrorCode::default()).unwrap_or_default(), ())
    });

    for (partition_bytes, max_bytes) in [(1, 1), (20_000, 1 << 20), (1 << 20, 50_000)] {
        for first_epoch in [-1, 0] {
            let mut offsets = [0; 8];
            let mut session_id = 0;
            let mut session_epoch = first_epoch;
            while offsets != [30; 8] {
                let request = fetch("t", &offsets, partition_bytes);
                let before = offsets;
                let response =
                    client.call(&FetchRequest { session_id, session_epoch, max_bytes, ..request });
                (session_id, session_epoch) =
                    (response.session_id, session_epoch + first_epoch + 1);
                for (partition, bases) in listed(&response) {
                    let next = &mut offsets[usize::try_from(partition).unwrap()];
                    assert!(
                        bases.len() <= 5 && bases.iter().copied().eq((*next..).take(bases.len()))
                    );
                    *next += i64::try_from(bases.len()).unwrap();
                }
                assert_ne!(offsets, before, "a response was empty");
            }
        }
    }
}
