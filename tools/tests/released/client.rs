//! Replays the bytes that the released `produce` and `consume` sent against the current processes.
//!
//! The responses must use the wire versions of the requests, whose layouts are pinned by the
//! sidecar's golden files, and must contain what the released client needs. Each line of
//! `client.txt` holds all bytes sent on one connection.

use std::io::{Read, Write};
use std::net::TcpStream;

use bytes::Bytes;
use palisade_sidecar::wire::data::{Request, Response, split};
use palisade_sidecar::wire::hello::HelloAnswer;
use palisade_sidecar::wire::records::ReceivedBatch;
use serde_json::Value;

use super::{fixture, lines, until_read, upgraded_cluster};
use crate::harness::partitions::{NODES, owned};
use crate::harness::{Cluster, TIMEOUT};

/// The only version that the client of 0.1.0 reads.
const VERSION_9: u8 = 9;
/// The version of the feed of node addresses, whose frames are neither requests nor responses.
const FEED_VERSION: u8 = 10;
/// The admin address that the recorded requests name as their host.
const RECORDED_HOST: &str = "10.9.0.1:7002";

fn connect(address: &str) -> TcpStream {
    let socket = TcpStream::connect(address).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket
}

fn read_frame(from: &mut impl Read) -> Bytes {
    let mut length = [0; 4];
    from.read_exact(&mut length).unwrap();
    let mut frame = vec![0; u32::from_le_bytes(length) as usize];
    from.read_exact(&mut frame).unwrap();
    frame.into()
}

/// The client asks a voter for the nodes. The response must have every key that the release
/// returned.
fn replay_admin(cluster: &Cluster, release: &str, sent: &[u8]) {
    let address = cluster.admin("v1").replace("http://", "");
    let request = str::from_utf8(sent).unwrap().replace(RECORDED_HOST, &address);
    let mut socket = connect(&address);
    let mut answer = String::new();
    socket.write_all(request.as_bytes()).unwrap();
    socket.read_to_string(&mut answer).unwrap();

    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    let nodes: Vec<Value> = serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap();
    let released = std::fs::read(fixture(release).join("nodes.json")).unwrap();
    for released in serde_json::from_slice::<Vec<Value>>(&released).unwrap() {
        let name = released["name"].as_str().unwrap();
        let node = nodes.iter().find(|node| node["name"] == name).unwrap();
        for (key, value) in released.as_object().unwrap() {
            let kind = std::mem::discriminant::<Value>;
            assert_eq!(kind(&node[key]), kind(value), "{key} of {node}");
        }
        assert_eq!(node["duty"], "serving");
        assert_eq!(node["data_address"], cluster.address(name));
    }
}

/// Sends the frames of one connection to the owner, one at a time, and returns the records that it
/// read.
fn replay_version_9(owner: &str, mut sent: &[u8]) -> String {
    let mut socket = connect(owner);
    let mut read = String::new();
    while !sent.is_empty() {
        let before = sent;
        let (asked, request, _) = split::<Request>(read_frame(&mut sent)).unwrap();
        socket.write_all(&before[..before.len() - sent.len()]).unwrap();

        let frame = read_frame(&mut socket);
        assert_eq!(frame[0], VERSION_9, "the answer to {request:?}");
        let (answered, response, payload) = split::<Response>(frame).unwrap();
        assert_eq!(answered, asked);
        match (request, response) {
            (Request::Hello(_), Response::Hello(HelloAnswer::Welcome(_))) => {}
            (Request::Owners { .. }, Response::Owners(stream)) => {
                assert_eq!((stream.partitions, stream.owners[0].address.as_str()), (1, owner));
            }
            (Request::Watermarks(_), Response::Watermarks(marks)) => {
                assert!(marks.log_start == 0 && marks.committed >= 200, "{marks:?}");
            }
            (Request::Append(_), Response::Appended(appended)) => {
                assert_eq!((appended.base_offset, appended.records), (200, 5));
            }
            (Request::Read(_), Response::Read(answer)) => {
                let batches = ReceivedBatch::cut(&answer.batches, payload).unwrap();
                for (_, record) in batches.iter().flat_map(ReceivedBatch::records) {
                    read.extend([str::from_utf8(record).unwrap(), "\n"]);
                }
            }
            (request, response) => panic!("{request:?} was answered with {response:?}"),
        }
    }
    read
}

/// Like [`replay_version_9`]. The later messages are private, so this decodes only the payloads.
fn replay_later_versions(owner: &str, mut sent: &[u8]) -> String {
    let mut socket = connect(owner);
    let mut read = String::new();
    while !sent.is_empty() {
        let before = sent;
        let version = read_frame(&mut sent)[0];
        socket.write_all(&before[..before.len() - sent.len()]).unwrap();
        if version == FEED_VERSION {
            continue;
        }

        let mut frames = std::iter::repeat_with(|| read_frame(&mut socket));
        let frame = frames.find(|frame| frame[0] != FEED_VERSION).unwrap();
        assert_eq!(frame[0], version);
        // The message and each record after it start with their length, like a frame.
        let mut payload = &frame[1..];
        read_frame(&mut payload);
        while !payload.is_empty() {
            read.extend([str::from_utf8(&read_frame(&mut payload)).unwrap(), "\n"]);
        }
    }
    read
}

#[test]
fn produce_and_consume_of_0_1_0_are_served() {
    assert_served("0.1.0", replay_version_9);
}

#[test]
fn produce_and_consume_of_0_2_0_are_served() {
    assert_served("0.2.0", replay_later_versions);
}

#[test]
fn produce_and_consume_of_0_3_0_are_served() {
    assert_served("0.3.0", replay_later_versions);
}

fn assert_served(release: &str, replay_data: fn(&str, &[u8]) -> String) {
    let cluster = upgraded_cluster(release);
    for node in NODES {
        cluster
            .until(&format!("{node} is ready"), || cluster.get(node, "/ready/data").status == 200);
    }
    until_read(&cluster, "orders", "0", &lines(1..=200));
    let owner = NODES.into_iter().find(|node| owned(&cluster, node, "orders").is_string());
    let owner = cluster.address(owner.unwrap());

    let mut read = String::new();
    for line in std::fs::read_to_string(fixture(release).join("client.txt")).unwrap().lines() {
        let (connection, hex) = line.rsplit_once(' ').unwrap();
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let sent: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
        if connection.ends_with("admin") {
            replay_admin(&cluster, release, &sent)
        } else {
            read += &replay_data(&owner, &sent)
        }
    }

    // A read may stop at the end of a segment. The released client would continue from there.
    assert!(!read.is_empty() && lines(1..=205).starts_with(&read), "{read}");
    until_read(&cluster, "orders", "0", &lines(1..=205));
}
