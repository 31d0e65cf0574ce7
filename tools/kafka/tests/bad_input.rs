//! Broken requests get an error code or a closed connection, while other clients are served.

use std::io::{ErrorKind, Write};
use std::net::Shutdown;

use palisade_kafka::messages::{
    ErrorCode, FetchRequest, MetadataRequest, ProduceRequest, Request as _, encode_request,
};
use palisade_kafka_records::{HEADER_BYTES, set_append_time};
use palisade_test_host::sweep::Sweep;

use crate::broker::Broker;
use crate::client::{batch, fetch, produce};

/// Frames a request. The client id is null.
fn frame(key: i16, version: i16, body: &[u8]) -> Vec<u8> {
    let request =
        [&key.to_be_bytes()[..], &version.to_be_bytes(), &[0, 0, 0, 1, 255, 255], body].concat();
    [&u32::try_from(request.len()).unwrap().to_be_bytes()[..], &request].concat()
}

/// Corrects a batch's length and CRC.
fn reseal(mut batch: Vec<u8>) -> Vec<u8> {
    let length = u32::try_from(batch.len() - 12).unwrap();
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    set_append_time(&mut batch, 1);
    batch
}

#[test]
fn bad_batches_are_refused_and_nothing_is_stored() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 1, &[("max.message.bytes", "100000")]);
    let good = || batch(None, &[1, 2], 50);
    let with = |changes: &[(usize, u8)]| {
        let mut batch = good();
        changes.iter().for_each(|(at, byte)| batch[*at] = *byte);
        batch
    };
    // Each zstd frame of a few bytes unpacks to 1 MiB.
    let bomb = zstd::encode_all(&vec![0; 1 << 20][..], 1).unwrap().repeat(1_024);
    let cases = [
        ("a wrong CRC", with(&[(80, 0)]), 2),
        ("a truncated batch", good()[..90].to_vec(), 2),
        ("no batch", Vec::new(), 2),
        ("two batches", good().repeat(2), 87),
        ("an old format", with(&[(16, 1)]), 87),
        ("a count that lies", reseal(with(&[(26, 8), (60, 9)])), 87),
        ("a transaction", reseal(with(&[(22, 0x10)])), 87),
        ("an unknown codec", reseal(with(&[(22, 7)])), 76),
        ("records that are not gzip", reseal(with(&[(22, 1)])), 2),
        ("a bomb", reseal([&with(&[(22, 4)])[..HEADER_BYTES], &bomb].concat()), 10),
        ("a batch above the topic's limit", batch(None, &[1], 100_000), 10),
    ];

    for (case, batch, code) in cases {
        let refusal = client.produce("t", 0, batch);

        assert_eq!(refusal.error_code.0, code, "{case}: {refusal:?}");
    }
    for topic in ["missing", "t.__groups", "__kafka_groups"] {
        assert_eq!(
            client.produce(topic, 0, good()).error_code,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        );
    }
    assert_eq!(client.produce("t", 0, good()).base_offset, 0);
    assert!(broker.peak_mebibytes() < 400, "{} MiB", broker.peak_mebibytes());
}

#[test]
fn undecodable_requests_close_the_connection() {
    let broker = Broker::start(&[]);
    let unacknowledged = ProduceRequest { acks: 0, ..produce("missing", 0, batch(None, &[1], 1)) };
    let cases = [
        b"\x7f\xff\xff\xff".to_vec(),
        b"GET / HTTP/1.1\r\n\r\n".to_vec(),
        vec![0; 4],
        frame(9_999, 0, &[]),
        frame(FetchRequest::API.key, 99, &[]),
        frame(MetadataRequest::API.key, 1, b"\x7f\xff\xff\xff"),
        frame(ProduceRequest::API.key, 8, &[0]),
        frame(MetadataRequest::API.key, 13, &[0xff; 20]),
        frame(MetadataRequest::API.key, 13, b"\0\xff\xff\xff\xff\x07"),
        encode_request(&unacknowledged, 8, 1).concat(),
    ];

    for request in cases {
        let mut client = broker.connect();
        client.stream.write_all(&request).unwrap();

        assert_eq!(client.receive_frame(), None, "{request:?}");
    }
    broker.connect().create("t", 1, &[]);
}

/// Most bytes of a body are small, so that many requests decode and reach their handlers.
/// `PALISADE_FUZZ_SEEDS` sets how many requests are sent.
#[test]
fn random_requests_are_answered_or_closed() {
    let broker = Broker::start(&[]);
    let default = Sweep::chosen().seeds(0..3_000).end;
    let seeds = std::env::var("PALISADE_FUZZ_SEEDS").map_or(default, |it| it.parse().unwrap());
    let served = palisade_kafka::fuzzing::served_versions();
    let words: [&[u8]; 9] = [
        b"\x02t",
        b"\0\x02\x02t\x02",
        b"\0\x01t",
        b"\0\0\0\x01",
        b"\0\0\0\0",
        b"\0\0",
        b"\xff\xff",
        b"\0",
        b"\0\0\0\x01\0\x01t\0\0\0\x01",
    ];
    let mut answered = 0;
    broker.connect().create("t", 1, &[]);
    for seed in 0..seeds {
        let mut random = fastrand::Rng::with_seed(seed);
        let (key, version) = served[random.usize(..served.len())];
        let mut body: Vec<u8> = (0..random.u8(..12))
            .flat_map(|_| words[random.usize(..words.len())])
            .copied()
            .collect();
        body.extend((0..random.u8(..3)).map(|_| random.u8(..)).chain([0; 40]));
        let request = frame(key, version, &body);
        let mut client = broker.connect();
        // The end of the stream cuts short a long poll or a join.
        client
            .stream
            .write_all(&request)
            .and_then(|()| client.stream.shutdown(Shutdown::Write))
            .unwrap();

        answered += u64::from(client.receive_frame().is_some());
    }
    assert!(answered > seeds / 5, "only {answered} requests have reached their handlers");
    broker.connect().create("last", 1, &[]);
}

#[test]
fn clients_that_stall_hold_bounded_memory() {
    let broker = Broker::start(&[]);
    let mut client = broker.connect();
    client.create("t", 1, &[]);
    (0..20).for_each(|_| drop(client.produce("t", 0, batch(None, &[1], 1 << 20))));
    let mut not_reading = Vec::new();
    let mut not_sending = Vec::new();

    for _ in 0..60 {
        let mut reader = broker.connect();
        let mut sender = broker.connect();
        (0..10).for_each(|_| reader.send(&fetch("t", &[0], i32::MAX)));
        sender
            .stream
            .write_all(&[&(30_u32 << 20).to_be_bytes()[..], &[0; 9_000]].concat())
            .unwrap();
        not_reading.push(reader);
        not_sending.push(sender);
    }

    assert_eq!(client.produce("t", 0, batch(None, &[1], 1 << 20)).base_offset, 20);
    assert!(!client.call(&fetch("t", &[0], 1)).responses[0].partitions[0].records.0[0].is_empty());
    not_sending[0].stream.set_nonblocking(true).unwrap();
    let unread = not_sending[0].stream.peek(&mut [0]).map_err(|error| error.kind());
    assert_eq!(unread, Err(ErrorKind::WouldBlock), "the client had to wait for a timeout");
    assert!(broker.peak_mebibytes() < 700, "{} MiB", broker.peak_mebibytes());
}
