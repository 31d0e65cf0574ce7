//! A Kafka client for partition 0 of one topic. Its batches are ready-made, and it validates what
//! it fetches, as Palisade's own client does.

use std::net::SocketAddr;

use bytes::Bytes;
use palisade_benches::load::AppendWork;
use palisade_kafka::messages::{
    ErrorCode, FetchPartition, FetchRequest, FetchTopic, PartitionProduceData, ProduceRequest,
    Records, Request, TopicProduceData, decode_response, encode_request,
};
use palisade_kafka_records::Batch;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

const PRODUCE_VERSION: i16 = 8;
const FETCH_VERSION: i16 = 11;

async fn connect(address: SocketAddr) -> BufReader<TcpStream> {
    let stream = TcpStream::connect(address).await.expect("the broker listens");
    stream.set_nodelay(true).expect("the socket is open");
    BufReader::new(stream)
}

async fn receive<R: Request>(stream: &mut BufReader<TcpStream>, version: i16) -> R::Response {
    let bytes = stream.read_u32().await.expect("the broker responds") as usize;
    let mut frame = Vec::with_capacity(bytes);
    while frame.len() < bytes {
        assert!(stream.read_buf(&mut frame).await.expect("the broker responds") > 0);
    }
    decode_response::<R>(frame.into(), version).expect("the response is valid").1
}

pub(crate) async fn produce(address: SocketAddr, topic: &str, batch: Bytes, work: AppendWork) {
    let partition_data = vec![PartitionProduceData { index: 0, records: Records(vec![batch]) }];
    let topic_data = vec![TopicProduceData { name: topic.to_owned(), partition_data }];
    let request = ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data, ..Default::default() };
    let frame = encode_request(&request, PRODUCE_VERSION, 0).concat();
    let mut stream = connect(address).await;
    let window = work.window as u64;
    for turn in 0..work.count + window {
        if turn >= window {
            let response = receive::<ProduceRequest>(&mut stream, PRODUCE_VERSION).await;
            assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
        }
        if turn < work.count {
            stream.write_all(&frame).await.expect("the broker reads");
        }
    }
}

/// Fetches the offsets `from..end`, with one request in flight.
pub(crate) async fn fetch(address: SocketAddr, topic: &str, from: u64, end: u64, bytes_max: i32) {
    let mut stream = connect(address).await;
    let mut next = from;
    while next < end {
        let wanted = FetchPartition {
            fetch_offset: next.cast_signed(),
            partition_max_bytes: bytes_max,
            ..Default::default()
        };
        let topics =
            vec![FetchTopic { topic: topic.to_owned(), partitions: vec![wanted], topic_id: 0 }];
        let request = FetchRequest { max_bytes: bytes_max, topics, ..Default::default() };
        let frame = encode_request(&request, FETCH_VERSION, 0).concat();
        stream.write_all(&frame).await.expect("the broker reads");
        let response = receive::<FetchRequest>(&mut stream, FETCH_VERSION).await;
        let partition = &response.responses[0].partitions[0];
        assert_eq!(partition.error_code, ErrorCode::NONE);
        let mut rest = &partition.records.0[0][..];
        while let Some(length) = rest.get(8..).and_then(<[u8]>::first_chunk) {
            let batch = rest.split_off(..12 + u32::from_be_bytes(*length) as usize);
            let batch = Batch::parse(batch.expect("batches are whole")).expect("it is valid");
            batch.validate().expect("it is valid");
            next += u64::from(batch.count());
        }
    }
}
