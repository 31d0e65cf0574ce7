//! A blocking client that sends exactly the requests that a test makes.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{self as oracle, Decodable, Encodable, HeaderVersion};
use palisade_kafka::messages::{
    ConfigValue, CreatableTopic, CreateTopicsRequest, CreatedTopic, ErrorCode, FetchPartition,
    FetchRequest, FetchTopic, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, Records, Request,
    TopicProduceData, decode_response, encode_request,
};
use palisade_kafka_records::{Batch, BatchBuilder, Producer};

const TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Client<S = TcpStream> {
    pub(crate) stream: S,
    sent: i32,
    received: i32,
}

impl Client {
    pub(crate) fn connect(address: &str) -> Client {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        Client::over(stream)
    }
}

impl<S: Read + Write> Client<S> {
    pub(crate) fn over(stream: S) -> Client<S> {
        Client { stream, sent: 0, received: 0 }
    }

    /// Sends a request in its newest classic version.
    pub(crate) fn send<R: Request>(&mut self, request: &R) {
        self.sent += 1;
        let frame = encode_request(request, R::API.classic_version(), self.sent);
        self.stream.write_all(&frame.concat()).unwrap();
    }

    /// Returns the next frame, or `None` if the broker has closed the connection.
    pub(crate) fn receive_frame(&mut self) -> Option<Bytes> {
        let mut length = [0; 4];
        match self.stream.read_exact(&mut length).map_err(|error| error.kind()) {
            Err(ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) => return None,
            read => read.expect("the broker responds or closes"),
        }
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        self.stream.read_exact(&mut frame).unwrap();
        Some(frame.into())
    }

    /// Receives the next response, which must be that of the oldest request.
    pub(crate) fn receive<R: Request>(&mut self) -> R::Response {
        let frame = self.receive_frame().unwrap();
        let (number, response) = decode_response::<R>(frame, R::API.classic_version()).unwrap();
        self.received += 1;
        assert_eq!(number, self.received);
        response
    }

    pub(crate) fn expect_no_response(&mut self) {
        self.received += 1;
    }

    pub(crate) fn call<R: Request>(&mut self, request: &R) -> R::Response {
        self.send(request);
        self.receive::<R>()
    }

    pub(crate) fn call_at<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.stream.write_all(&encode_request(request, version, 0).concat()).unwrap();
        decode_response::<R>(self.receive_frame().unwrap(), version).unwrap().1
    }

    /// Sends a message of the `kafka-protocol` crate, whose encoding is independent of the broker's.
    pub(crate) fn call_in<R: oracle::Request>(&mut self, version: i16, request: &R) -> R::Response {
        let mut header =
            RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
        header.unknown_tagged_fields.insert(99, "skipped".into());
        let mut frame = Vec::new();
        header.encode(&mut frame, R::header_version(version)).unwrap();
        request.encode(&mut frame, version).unwrap();
        let length = u32::try_from(frame.len()).unwrap().to_be_bytes();
        self.stream.write_all(&[&length[..], &frame].concat()).unwrap();
        let mut frame = self.receive_frame().unwrap();
        ResponseHeader::decode(&mut frame, R::Response::header_version(version)).unwrap();
        R::Response::decode(&mut frame, version).unwrap()
    }

    /// Repeats a call while a partition or a coordinator is still starting.
    #[expect(clippy::disallowed_methods, reason = "the broker is another process")]
    pub(crate) fn until<T>(
        &mut self,
        call: impl Fn(&mut Client<S>) -> (ErrorCode, T),
    ) -> (ErrorCode, T) {
        for _ in 0..3_000 {
            match call(self) {
                (ErrorCode(5 | 6 | 14..=16), _) => std::thread::sleep(Duration::from_millis(20)),
                done => return done,
            }
        }
        panic!("the broker does not become ready");
    }

    pub(crate) fn wait_until(&mut self, is_done: impl Fn(&mut Client<S>) -> bool) {
        self.until(|it| {
            (if is_done(it) { ErrorCode::NONE } else { ErrorCode::NOT_COORDINATOR }, ())
        });
    }

    pub(crate) fn try_create(&mut self, topic: CreatableTopic) -> CreatedTopic {
        self.call(&CreateTopicsRequest { topics: vec![topic], ..Default::default() })
            .topics
            .remove(0)
    }

    /// Creates a topic, and waits until it is served.
    pub(crate) fn create(&mut self, name: &str, partitions: i32, configs: &[(&str, &str)]) {
        let created = self.try_create(creatable(name, partitions, configs));
        assert_eq!((created.error_code, created.error_message), (ErrorCode::NONE, None));
        (0..partitions).for_each(|index| assert_eq!(self.offset(name, index, -1), (0, -1)));
    }

    pub(crate) fn produce(
        &mut self,
        topic: &str,
        index: i32,
        batch: Vec<u8>,
    ) -> PartitionProduceResponse {
        self.call(&produce(topic, index, batch)).responses.remove(0).partition_responses.remove(0)
    }

    /// Returns the offset and the timestamp that ListOffsets finds.
    pub(crate) fn offset(
        &mut self,
        topic: &str,
        partition_index: i32,
        timestamp: i64,
    ) -> (i64, i64) {
        let partitions =
            vec![ListOffsetsPartition { partition_index, timestamp, ..Default::default() }];
        let topics = vec![ListOffsetsTopic { name: topic.into(), partitions }];
        let request = ListOffsetsRequest { topics, ..Default::default() };
        let (code, found) = self.until(|client| {
            let listed = client.call(&request).topics.remove(0).partitions.remove(0);
            (listed.error_code, (listed.offset, listed.timestamp))
        });
        assert_eq!(code, ErrorCode::NONE);
        found
    }
}

pub(crate) fn creatable(
    name: &str,
    num_partitions: i32,
    configs: &[(&str, &str)],
) -> CreatableTopic {
    let config = |&(name, value): &(&str, &str)| ConfigValue {
        name: name.into(),
        value: Some(value.into()),
    };
    let configs = configs.iter().map(config).collect();
    CreatableTopic { name: name.into(), num_partitions, configs, ..Default::default() }
}

pub(crate) fn produce(topic: &str, index: i32, batch: Vec<u8>) -> ProduceRequest {
    let partition_data = vec![PartitionProduceData { index, records: Records(vec![batch.into()]) }];
    let topic_data = vec![TopicProduceData { name: topic.into(), partition_data }];
    ProduceRequest { acks: -1, timeout_ms: 60_000, topic_data, ..Default::default() }
}

/// Asks for the partitions 0, 1 and so on, from these offsets.
pub(crate) fn fetch(topic: &str, offsets: &[i64], partition_max_bytes: i32) -> FetchRequest {
    let partition = |(partition, &fetch_offset)| FetchPartition {
        partition,
        fetch_offset,
        partition_max_bytes,
        ..Default::default()
    };
    let partitions = (0..).zip(offsets).map(partition).collect();
    let topics = vec![FetchTopic { topic: topic.into(), partitions, topic_id: 0 }];
    FetchRequest { max_bytes: i32::MAX, topics, ..Default::default() }
}

/// Returns a batch with one record of `value_bytes` for each timestamp.
pub(crate) fn batch(producer: Option<Producer>, timestamps: &[i64], value_bytes: usize) -> Vec<u8> {
    let mut builder = producer.map_or_else(BatchBuilder::default, BatchBuilder::of);
    let value = vec![7; value_bytes];
    timestamps.iter().for_each(|time| builder.push(*time, None, Some(&value), [].into_iter()));
    builder.finish()
}

/// Validates fetched batches, and returns their base offsets.
pub(crate) fn base_offsets(records: &Records) -> Vec<i64> {
    let mut rest = &records.0[0][..];
    let mut offsets = Vec::new();
    while !rest.is_empty() {
        offsets.push(i64::from_be_bytes(*rest.first_chunk().unwrap()));
        let length = u32::from_be_bytes(*rest[8..].first_chunk().unwrap()) as usize;
        Batch::parse(rest.split_off(..12 + length).unwrap()).unwrap().validate().unwrap();
    }
    offsets
}
