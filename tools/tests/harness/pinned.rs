//! One connection to one node. Unlike the client it looks for no other owner, repeats nothing and never leaves a silent
//! node, so every answer of that node is seen.

use std::io::{Read, Write};
use std::net::TcpStream;

use palisade_sidecar::wire::data::{
    AppendRequest, DataError, Durability, Request, Response, head, split,
};
use palisade_sidecar::wire::hello::{Hello, HelloAnswer};
use palisade_sidecar::wire::session::PartitionKey;

use crate::harness::history::batch_of;
use crate::harness::{Cluster, PATIENCE};

/// Appends that are sent at a time; the socket of a stopped process holds them.
const APPENDS: usize = 16;
/// The number of every append, and that of every other request.
const APPEND: u64 = 1;
const QUESTION: u64 = 2;

/// Appends to the first partition of a stream what must never be in it: the judge of a load takes none of these records.
pub struct Pinned {
    socket: TcpStream,
    partition: PartitionKey,
    unanswered: usize,
    refusals: Vec<DataError>,
}

impl Pinned {
    /// Connects to a node that has a copy.
    pub fn to(cluster: &Cluster, node: &str, stream: &str) -> Pinned {
        let status = cluster.get(node, "/v1/node").json;
        let mut copies = status["partitions"].as_array().into_iter().flatten();
        let copy = copies.find(|copy| copy["name"] == format!("{stream}/0")).expect("a copy");
        let stream = uuid::Uuid::parse_str(copy["stream"].as_str().unwrap()).unwrap().as_u128();
        let socket = TcpStream::connect(cluster.address(node)).unwrap();
        socket.set_nodelay(true).unwrap();
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        let partition = PartitionKey { stream, index: 0 };
        let mut pinned = Pinned { socket, partition, unanswered: 0, refusals: Vec::new() };
        pinned.send(QUESTION, &Request::Hello(Hello::of_client("pinned", None)), &[]);
        let answer = pinned.receive();
        assert!(matches!(answer, Some(Response::Hello(HelloAnswer::Welcome(_)))), "{answer:?}");
        pinned
    }

    /// Sends some appends and waits for no answer.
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
        });
        (0..APPENDS).for_each(|_| self.send(APPEND, &request, batch.payload()));
        self.unanswered += APPENDS;
    }

    /// Waits until the node has taken all that was sent: it takes the requests of a connection in order.
    pub fn until_taken(&mut self) {
        self.send(QUESTION, &Request::Watermarks(self.partition), &[]);
        while self.receive().is_none() {}
    }

    /// Waits for the answers to all appends and returns each different one once. An acknowledgement fails the test.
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

    /// Reads one answer. That to an append is kept, any other returned.
    fn receive(&mut self) -> Option<Response> {
        let mut length = [0; 4];
        self.socket.read_exact(&mut length).expect("every request is answered");
        let mut frame = vec![0; u32::from_le_bytes(length) as usize];
        self.socket.read_exact(&mut frame).unwrap();
        let (number, response, _) = split(frame.into()).unwrap();
        if number == QUESTION {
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
