//! A raw connection to one node. Unlike the real client, it never looks for another owner, retries
//! or gives up on a silent node, so the test sees every response of that node.

use palisade_engine::id::PartitionId;
use std::io::{Read, Write};
use std::net::TcpStream;

use palisade_sidecar_metadata::wire::data::{
    AppendRequest, DataError, Durability, Request, Response, head, split,
};
use palisade_sidecar_metadata::wire::hello::{Hello, HelloAnswer};

use crate::harness::history::batch_of;
use crate::harness::{Cluster, TIMEOUT};

/// The number of appends sent at a time. They fit into the socket buffer of a paused process.
const APPENDS: usize = 16;
/// The request number of all appends, and that of all other requests.
const APPEND: u64 = 1;
const OTHER_REQUEST: u64 = 2;

/// Sends appends that must never reach the log. The history check fails if it finds one of these
/// records.
pub struct Pinned {
    socket: TcpStream,
    partition: PartitionId,
    unanswered: usize,
    refusals: Vec<DataError>,
}

impl Pinned {
    /// Connects to a node that has a replica of the stream's first partition.
    pub fn to(cluster: &Cluster, node: &str, stream: &str) -> Pinned {
        let status = cluster.get(node, "/v1/node").json;
        let mut replicas = status["partitions"].as_array().into_iter().flatten();
        let replica =
            replicas.find(|replica| replica["name"] == format!("{stream}/0")).expect("a replica");
        let stream = uuid::Uuid::parse_str(replica["stream"].as_str().unwrap()).unwrap().as_u128();
        let socket = TcpStream::connect(cluster.address(node)).unwrap();
        socket.set_nodelay(true).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        let partition = PartitionId::new(stream, 0);
        let mut pinned = Pinned { socket, partition, unanswered: 0, refusals: Vec::new() };
        pinned.send(OTHER_REQUEST, &Request::Hello(Hello::of_client("pinned", None)), &[]);
        let answer = pinned.receive();
        assert!(matches!(answer, Some(Response::Hello(HelloAnswer::Welcome(_)))), "{answer:?}");
        pinned
    }

    /// Sends some appends without waiting for the responses.
    pub fn send_appends(&mut self) {
        let batch = batch_of("pinned");
        let request = Request::Append(AppendRequest {
            partition: self.partition,
            records: batch.records(),
            payload_crc: batch.payload_crc(),
            durability: Durability::Committed,
            expected_offset: None,
            client_time_us: 0,
            producer: None,
            is_first_try: true,
            encoding: 0,
        });
        (0..APPENDS).for_each(|_| self.send(APPEND, &request, batch.payload()));
        self.unanswered += APPENDS;
    }

    /// Waits until the node has read all requests so far. It handles the requests of a connection
    /// in order.
    pub fn until_received(&mut self) {
        self.send(OTHER_REQUEST, &Request::Ping, &[]);
        while self.receive().is_none() {}
    }

    /// Waits for the responses to all appends, and returns the distinct errors. An acknowledgement
    /// fails the test.
    pub fn refusals(&mut self) -> Vec<DataError> {
        while self.unanswered > 0 {
            self.receive();
        }
        std::mem::take(&mut self.refusals)
    }

    fn send(&mut self, number: u64, request: &Request, payload: &[u8]) {
        let head = head(number, request);
        let length = u32::try_from(head.len() + payload.len()).unwrap().to_le_bytes();
        self.socket.write_all(&[&length[..], &head, payload].concat()).unwrap();
    }

    /// Reads one response. Stores it if it belongs to an append, and returns it otherwise.
    fn receive(&mut self) -> Option<Response> {
        let mut length = [0; 4];
        self.socket.read_exact(&mut length).expect("every request is answered");
        let mut frame = vec![0; u32::from_le_bytes(length) as usize];
        self.socket.read_exact(&mut frame).unwrap();
        let (number, response, _) = split(frame.into()).unwrap();
        if number == OTHER_REQUEST {
            return Some(response);
        }
        let Response::Failed(refusal) = response else { panic!("acknowledged: {response:?}") };
        self.unanswered -= 1;
        if !self.refusals.contains(&refusal) {
            self.refusals.push(refusal);
        }
        None
    }
}
