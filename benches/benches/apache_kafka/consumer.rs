//! Fetches the partitions of one leader, with the Java consumer's default sizes. It uses a fetch
//! session if the broker offers one, and checks every batch's offset and checksum.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use palisade_benches::stopwatch::Stopwatch;
use palisade_kafka::messages::{ErrorCode, FetchPartition, FetchRequest, FetchTopic};
use palisade_kafka_records::Batch;

use crate::connection::{Connection, TIMEOUT};

/// An offset for each of some partitions.
pub(crate) type Offsets = BTreeMap<i32, i64>;

pub(crate) struct Consumer {
    connection: Connection,
    topic: &'static str,
    positions: Offsets,
    /// The partitions that the next request names. A session remembers those that have not moved.
    named: Vec<i32>,
    session_id: i32,
    session_epoch: i32,
    age: Stopwatch,
}

impl Consumer {
    pub(crate) fn new(leader: SocketAddr, topic: &'static str, positions: Offsets) -> Consumer {
        let connection = Connection::to(leader);
        let named = positions.keys().copied().collect();
        let age = Stopwatch::start();
        Consumer { connection, topic, positions, named, session_id: 0, session_epoch: 0, age }
    }

    pub(crate) fn positions(&self) -> &Offsets {
        &self.positions
    }

    /// Fetches once. Calls `deliver` with each batch's partition, first offset and record count.
    pub(crate) fn poll(&mut self, max_wait_ms: i32, mut deliver: impl FnMut(i32, i64, u32)) {
        assert!(self.age.elapsed() < TIMEOUT, "some records have not arrived");
        let wanted = |&partition: &i32| FetchPartition {
            partition,
            fetch_offset: self.positions[&partition],
            partition_max_bytes: 1 << 20,
            ..Default::default()
        };
        let partitions = self.named.iter().map(wanted).collect();
        let response = self.connection.call(&FetchRequest {
            max_wait_ms,
            min_bytes: 1,
            max_bytes: 50 << 20,
            session_id: self.session_id,
            session_epoch: self.session_epoch,
            topics: vec![FetchTopic { topic: self.topic.into(), partitions, topic_id: 0 }],
            ..Default::default()
        });
        assert_eq!(response.error_code, ErrorCode::NONE);
        let mut moved = Vec::new();
        for fetched in response.responses.iter().flat_map(|topic| &topic.partitions) {
            assert_eq!(fetched.error_code, ErrorCode::NONE);
            let Some(records) = fetched.records.0.first().filter(|it| !it.is_empty()) else {
                continue;
            };
            let partition = fetched.partition_index;
            let mut rest = &records[..];
            let position = self.positions.get_mut(&partition).expect("it was asked for");
            // Kafka may cut the last batch short.
            while let Some(length) = rest.get(8..).and_then(<[u8]>::first_chunk)
                && let Some(bytes) = rest.split_off(..12 + u32::from_be_bytes(*length) as usize)
            {
                assert_eq!(bytes[..8], position.to_be_bytes(), "the offsets have no gap");
                let batch = Batch::parse(bytes).expect("the batch is valid");
                batch.check_crc().expect("the batch is intact");
                deliver(partition, *position, batch.count());
                *position += i64::from(batch.count());
            }
            moved.push(partition);
        }
        self.session_id = response.session_id;
        if self.session_id != 0 {
            (self.named, self.session_epoch) = (moved, self.session_epoch + 1);
        } else if let Some(last) = self.named.iter().position(|it| Some(it) == moved.last()) {
            // The partitions that did not fit come first next time.
            self.named.rotate_left(last + 1);
        }
    }
}
