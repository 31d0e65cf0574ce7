//! Replays the bytes that the released `produce` and `consume` sent against the current processes.
//!
//! The responses must use the wire versions of the requests, whose layouts are pinned by the
//! sidecar's golden files, and must contain what the released client needs. Each line of
//! `client.txt` holds all bytes sent on one connection.

use std::io::{Read, Write};
use std::net::TcpStream;

use bytes::Bytes;
use palisade_sidecar_metadata::wire::data::{Response, split};
use serde_json::Value;

use super::{fixture, lines, until_read, upgraded_cluster};
use crate::harness::partitions::{NODES, owned};
use crate::harness::{Cluster, TIMEOUT};

/// The version of the feed of node addresses, whose frames are neither requests nor responses.
const FEED_VERSION: u8 = 10;
/// The version of a response with records.
const RECORDS_VERSION: u8 = 11;
/// The version of reads that name the epoch which the client has last seen.
const EPOCH_READ_VERSION: u8 = 14;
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

fn read_response(socket: &mut TcpStream) -> Bytes {
    let mut frames = std::iter::repeat_with(|| read_frame(socket));
    frames.find(|frame| frame[0] != FEED_VERSION).unwrap()
}

/// The recorded read names an epoch from before the upgrade, so its response is the log's bounds.
/// The released client then asks again in the newest epoch, and this returns that frame. It returns
/// `None` for any other request.
fn read_in_newest_epoch(request: &[u8], response: &[u8]) -> Option<Vec<u8>> {
    // The number, the variant, the stream, index, offset, size and wait, and the kind of guarantee.
    type ReadHead = (u64, u8, u128, u32, u64, u32, u32, u8);
    // The number, the variant, the watermarks, each epoch with its start, and the loss generation.
    type Bounds = (u64, u8, [u64; 4], Vec<(u64, u64)>, u64);
    // A message follows its version and its length.
    const MESSAGE_START: usize = 5;

    if request[0] != EPOCH_READ_VERSION {
        return None;
    }
    let (head, _old): (ReadHead, u64) = postcard::from_bytes(&request[MESSAGE_START..]).ok()?;
    assert_eq!(response[0], EPOCH_READ_VERSION);
    let (.., epochs, _): Bounds = postcard::from_bytes(&response[MESSAGE_START..]).unwrap();
    let (newest, _start) = epochs.last().unwrap();

    let framed =
        |bytes: &[u8]| [&u32::try_from(bytes.len()).unwrap().to_le_bytes(), bytes].concat();
    let message = framed(&postcard::to_stdvec(&(head, newest)).unwrap());
    Some(framed(&[&[EPOCH_READ_VERSION], &message[..]].concat()))
}

/// Sends the frames of one connection to the owner, one at a time, and returns the records that it
/// read.
fn replay_data(owner: &str, mut sent: &[u8]) -> String {
    let mut socket = connect(owner);
    let mut read = String::new();
    while !sent.is_empty() {
        let before = sent;
        let request = read_frame(&mut sent);
        socket.write_all(&before[..before.len() - sent.len()]).unwrap();
        if request[0] == FEED_VERSION {
            continue;
        }

        let mut frame = read_response(&mut socket);
        if let Some(again) = read_in_newest_epoch(&request, &frame) {
            socket.write_all(&again).unwrap();
            frame = read_response(&mut socket);
            assert_eq!(frame[0], RECORDS_VERSION);
        } else {
            assert_eq!(frame[0], request[0]);
        }
        // The message and each record after it start with their length, like a frame.
        let mut payload = &frame[1..];
        read_frame(&mut payload);
        while !payload.is_empty() {
            read.extend([str::from_utf8(&read_frame(&mut payload)).unwrap(), "\n"]);
        }
    }
    read
}

/// The bytes that a release's client has sent on each connection, with the connection's name.
fn recorded(release: &str) -> Vec<(String, Vec<u8>)> {
    let text = std::fs::read_to_string(fixture(release).join("client.txt")).unwrap();
    let parse = |line: &str| {
        let (connection, hex) = line.rsplit_once(' ').unwrap();
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        (connection.to_owned(), (0..hex.len()).step_by(2).map(byte).collect())
    };
    text.lines().map(parse).collect()
}

#[test]
fn client_of_0_1_0_is_told_the_upgrade_step() {
    let cluster = upgraded_cluster("0.1.0");
    cluster.until("n1 is ready", || cluster.get("n1", "/ready/data").status == 200);
    let (_, sent) = recorded("0.1.0").into_iter().find(|(name, _)| name.ends_with("data")).unwrap();
    let mut socket = connect(&cluster.address("n1"));

    socket.write_all(&sent).unwrap();

    let [_welcome, answer] = [(); 2].map(|()| split(read_frame(&mut socket)).unwrap().1);
    let Response::Rejected(refusal) = answer else { panic!("{answer:?}") };
    assert!(refusal.to_string().contains("upgrade every process to release 0.4.0"), "{refusal}");
}

#[test]
fn produce_and_consume_of_0_4_0_are_served() {
    let release = "0.4.0";
    let cluster = upgraded_cluster(release);
    for node in NODES {
        cluster
            .until(&format!("{node} is ready"), || cluster.get(node, "/ready/data").status == 200);
    }
    until_read(&cluster, "orders", "0", &lines(1..=200));
    let owner = NODES.into_iter().find(|node| owned(&cluster, node, "orders").is_string());
    let owner = cluster.address(owner.unwrap());

    let mut read = String::new();
    for (connection, sent) in recorded(release) {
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
