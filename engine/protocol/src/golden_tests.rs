//! Golden bytes of the replica protocol: each version of the hello, and a frame with every message.
//!
//! Replicas of different builds talk to each other during an upgrade, so these bytes never change.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use palisade_engine_format::entries::{Entries, Reset};
use palisade_engine_format::id::{
    Epoch, NodeId, Offset, PartitionId, PartitionIndex, StorageId, StreamId,
};
use palisade_engine_format::{
    BATCH_HEADER_BYTES, BatchHeader, BatchStamp, Descriptor, LogPoint, Member, Policy, Producer,
    ProducerEntry, RecordBatch, ReplicaSet, StoredSettings, WallTime,
};

use crate::message::{Append, Begin, Body, Hello, Message, Unable, decode_frame, encode_frame};

fn golden(name: &str) -> Bytes {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/golden").join(name);
    std::fs::read(path).unwrap_or_else(|error| panic!("golden file {name}: {error}")).into()
}

fn node(id: u32) -> NodeId {
    NodeId::new(id).unwrap()
}

fn point(term: u32, end: u64) -> LogPoint {
    LogPoint::new(Epoch::named(term, node(2)), Offset(end))
}

fn descriptor() -> Descriptor {
    let member = |id| Member { node: node(id), storage: StorageId(0xfeed << 64 | u128::from(id)) };
    Descriptor {
        term: 7,
        set: ReplicaSet { members: vec![member(1), member(2), member(3)], ack_quorum: 2 },
        seal_sets: vec![ReplicaSet { members: vec![member(4)], ack_quorum: 1 }],
        policy: Policy::SelfElect,
        loss_generation: 5,
        successors: vec![node(3), node(1)],
    }
}

/// A marker and a batch of one record.
fn entries() -> Entries {
    let stamp = BatchStamp {
        base_offset: Offset(12),
        epoch: point(7, 12).epoch,
        append_time: WallTime(1_700_000_000_123_456),
        client_time: WallTime(1_700_000_000_000_000),
        producer: Producer { id: 77, epoch: 4, sequence: 13 },
    };
    let mut builder = RecordBatch::builder();
    builder.push(b"record").unwrap();
    let batch = builder.finish();
    let mut bytes = vec![0; BATCH_HEADER_BYTES + batch.bytes()];
    BatchHeader::write_marker(&mut bytes, &[], &stamp);
    batch.write_into(&mut bytes[BATCH_HEADER_BYTES..], &stamp);
    Entries::new(point(6, 12), vec![bytes.into()])
}

fn messages() -> Vec<Message> {
    let settings = StoredSettings {
        segment_bytes: 1 << 20,
        first_segment_bytes: 1 << 16,
        retention_bytes: Some(1 << 30),
        retention_age: Some(Duration::from_secs(3600)),
    };
    let begin = Begin { name: "orders/3".parse().unwrap(), descriptor: descriptor(), settings };
    let last = point(6, 12);
    let committed = point(5, 11);
    let log_start = Offset(3);
    let remembered = ProducerEntry {
        producer: Producer { id: 8, epoch: 1, sequence: 40 },
        base_offset: Offset(9),
        records: 3,
        append_time: WallTime(77),
        epoch: last.epoch,
    };
    let promised = Epoch::promise_of(9);
    let bodies = vec![
        Body::Begin(Box::new(begin)),
        Body::Begun { last, committed, log_start, has_lost_end: true },
        Body::Refused { promised, descriptor: Some(Box::new(descriptor())) },
        Body::Refused { promised, descriptor: None },
        Body::Unable(Unable::NotBegun),
        Body::Unable(Unable::NotThere),
        Body::Unable(Unable::Offline),
        Body::Unable(Unable::Busy),
        Body::Append(Append {
            number: 2,
            entries: entries(),
            committed,
            log_start,
            wants_report: true,
        }),
        Body::Report { number: 4, durable: last },
        Body::Missing { number: 5, has: committed },
        Body::Fetch { after: committed, until: last },
        Body::Fetched(entries()),
        Body::Reset { number: 6, reset: Reset { to: last, producers: vec![remembered] } },
    ];
    let message = |(index, body)| Message {
        partition: PartitionId { stream: StreamId(0xabc << 64 | 7), index: PartitionIndex(index) },
        epoch: point(7, 0).epoch,
        body,
    };
    (0..).zip(bodies).map(message).collect()
}

#[test]
fn hello_keeps_the_bytes_of_version_1() {
    let hello = Hello { cluster: 0xc1 << 64 | 3, node: node(2), storage: StorageId(0xfeed) };
    let bytes = golden("replica_hello.v1.bin");

    assert_eq!(Hello::decode(&bytes), Ok(hello));
    assert_eq!(hello.encode(), bytes);
}

#[test]
fn hello_of_a_shard_keeps_the_bytes_of_version_2() {
    let hello = Hello { cluster: 0xc1 << 64 | 3, node: node(2), storage: StorageId(0xfeed) };
    let bytes = golden("replica_hello.v2.bin");

    assert_eq!((Hello::decode(&bytes), Hello::shard_of(&bytes)), (Ok(hello), Some((1, 3))));
    assert_eq!(hello.encode_from((1, 3)), bytes);
}

#[test]
fn every_message_keeps_the_bytes_of_version_1() {
    let bytes = golden("replica_frame.v1.bin");

    assert_eq!(decode_frame(&bytes).unwrap(), messages());
    assert_eq!(encode_frame(messages()).concat(), bytes);
}
