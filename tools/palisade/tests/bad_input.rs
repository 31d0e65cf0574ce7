//! Sends invalid requests and malformed bytes to a running cluster. Each gets a typed refusal, and
//! the metadata is unchanged.

use std::io::{Read as _, Write as _};
use std::net::{IpAddr, TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use crate::harness::Cluster;
use palisade_sidecar::client::{ClientError, DataClient, DataClientConfig};
use palisade_sidecar::types::{HelloRefusal, Lane, WireError};
use palisade_sidecar_metadata::wire::frame::{HELLO_BYTES_MAX, receive, send};
use palisade_sidecar_metadata::wire::hello::{Hello, HelloAnswer, SESSION_MAGIC};
use serde_json::{Value, json};

/// A port that receives garbage either closes or waits for more. The test waits this long for its
/// response.
const RESPONSE_WITHIN: Duration = Duration::from_millis(50);

/// Returns the metadata that must be the same before and after.
fn state_of(cluster: &Cluster) -> Value {
    json!([
        cluster.status("v1")["membership"],
        cluster.get("v1", "/v1/streams").json,
        cluster.get("v1", "/v1/config").json,
    ])
}

fn refuse_bad_changes(cluster: &Cluster) {
    let long = "x".repeat(300);
    let creates = [
        (json!({"name": "a/b"}), "bad_name"),
        (json!({"name": ".."}), "bad_name"),
        (json!({"name": ""}), "bad_name"),
        (json!({"name": long}), "bad_name"),
        (json!({"name": "日本語"}), "bad_name"),
        (json!({"name": "s\n"}), "bad_name"),
        (json!({"name": "s", "partitions": 0}), "bad_partition_count"),
        (json!({"name": "s", "partitions": 1_000_000}), "bad_partition_count"),
        (json!({"name": "s", "partitions": -1}), "bad_request"),
        (json!({"name": "s", "ack_quorum": 2}), "bad_ack_quorum"),
        (json!({"name": "s", "policy": "self-elect"}), "self_elect_not_allowed"),
        (json!({"name": "s", "policy": "hope"}), "bad_request"),
        (json!({"name": "s", "kind": "queue", "retention_ms": 1}), "bad_queue"),
        (json!({"name": "s", "no_such_setting": 1}), "bad_request"),
        (json!(["s"]), "bad_request"),
        (json!({"name": "x".repeat(100_000)}), "too_large"),
    ];
    for asked in ["v1", "v2", "n1"] {
        for (stream, reason) in &creates {
            let answer = cluster.post(asked, "/v1/streams?deadline_ms=10000", stream);
            assert_eq!(answer.json["outcome"], "refused", "{asked}: {answer:?}");
            assert_eq!(answer.json["reason"], *reason, "{asked}: {answer:?}");
            assert!((400..500).contains(&answer.status), "{asked}: {answer:?}");
        }
    }
    // Ask for more replicas than there are nodes.
    let replicas = json!({"name": "s", "replicas": 3, "ack_quorum": 2});
    let answer = cluster.post("v1", "/v1/streams?deadline_ms=10000", &replicas);
    assert_eq!(answer.json["outcome"], "refused", "{answer:?}");
    for (change, reason) in [
        (json!({"set_config": {"key": "no.such", "value": "1"}}), "bad_config"),
        (json!({"set_config": {"key": "canary.interval", "value": "-1s"}}), "bad_config"),
        (json!({"delete_stream": {"name": "../../etc/passwd"}}), "stream_not_found"),
        (json!({"grow_stream": {"name": "kept", "partitions": 1}}), "partitions_only_grow"),
        (
            json!({"grow_stream": {"name": "kept", "partitions": 4_000_000_000u64}}),
            "bad_partition_count",
        ),
        (
            json!({"alter_stream": {"name": "kept", "policy": "self-elect"}}),
            "self_elect_not_allowed",
        ),
        (json!({"be_kind": {}}), "bad_request"),
    ] {
        let answer =
            cluster.post("v2", "/v1/changes?deadline_ms=10000", &json!({"change": change}));
        assert_eq!(answer.json["reason"], reason, "{answer:?}");
    }
}

/// Returns inputs that are not a message, are a truncated message, or are far too long.
fn garbage() -> Vec<Vec<u8>> {
    let mut random = fastrand::Rng::with_seed(7);
    let mut noise = |bytes: usize| (0..bytes).map(|_| random.u8(..)).collect::<Vec<u8>>();
    let framed = |length: u32, body: &[u8]| [&length.to_le_bytes()[..], body].concat();
    let mut inputs = vec![
        Vec::new(),
        vec![0],
        noise(7),
        noise(200_000),
        framed(u32::MAX, b"\x02"),
        framed(0, b""),
        framed(100, b"\x02cut short"),
        framed(5, b"\x02\xff\xff\xff\xff"),
        b"GET / HTTP/1.1\r\nhost: ".to_vec(),
        b"POST /v1/streams HTTP/1.1\r\nhost: v\r\ncontent-length: 99999999999\r\n\r\n{".to_vec(),
        b"POST /v1/streams HTTP/1.1\r\nhost: v\r\ncontent-length: 50\r\n\r\n{\"name\":".to_vec(),
    ];
    for magic in [SESSION_MAGIC, *b"PALVOTE1"] {
        inputs.push(magic.to_vec());
        for rest in [framed(u32::MAX, b""), framed(3, &noise(3)), noise(5000)] {
            inputs.push([&magic[..], &rest].concat());
        }
    }
    inputs
}

fn send_garbage(cluster: &Cluster) {
    let names = cluster.running().into_iter();
    let ports = names
        .flat_map(|name| [cluster.address(&name), cluster.admin(&name).replace("http://", "")]);
    // Use one thread per port. Each thread inherits the test's network namespace.
    std::thread::scope(|threads| {
        for address in ports {
            threads.spawn(move || {
                let mut open = Vec::new();
                for input in garbage() {
                    let mut stream = TcpStream::connect(&address).unwrap();
                    stream.set_read_timeout(Some(RESPONSE_WITHIN)).unwrap();
                    // The server may close the connection before it has read everything.
                    let _ = stream.write_all(&input);
                    let _ = stream.read(&mut [0; 64]);
                    // Leave half of the connections open and idle while the test continues.
                    open.push(Some(stream).filter(|_| open.len() % 2 == 0));
                }
            });
        }
    });
}

/// Sends a voter and a node a handshake that names another cluster.
fn connect_from_another_cluster(cluster: &Cluster) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let answer = greet_as_node(&cluster.address("v1"), Some(7)).await.unwrap();
        let is_typed = matches!(answer, HelloAnswer::Refused(HelloRefusal::OtherCluster { .. }));
        assert!(is_typed, "{answer:?}");

        let config = DataClientConfig {
            cluster: Some(7),
            ..DataClientConfig::new(vec![cluster.address("n1")])
        };
        let refused = DataClient::new(config).read("kept", 0, 0, 1000, Duration::ZERO).await;
        let refused = refused.expect_err("the node belongs to another cluster");
        let is_typed = matches!(
            &refused,
            ClientError::Refused { refusal: HelloRefusal::OtherCluster { .. }, .. }
        );
        assert!(is_typed, "{refused:?}");
    });
}

/// Connects each kind of client to the wrong kinds of port. Each error must say what the port is.
fn connect_to_wrong_ports(cluster: &Cluster) {
    let voter = cluster.palisade(&["v1"], &["status", "--admin", &cluster.address("v1")]);
    assert!(voter.json.to_string().contains(&cluster.admin("v1")), "{voter:?}");
    let node = cluster.palisade(&["v1"], &["status", "--admin", &cluster.address("n1")]);
    assert!(node.json.to_string().contains("--admin-listen"), "{node:?}");

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let read = async |address: &str| {
            let client = DataClient::new(DataClientConfig::new(vec![address.to_owned()]));
            client.read("kept", 0, 0, 1000, Duration::ZERO).await.unwrap_err().to_string()
        };
        let voter = cluster.address("v1");
        let is_explained = |it: &String| it.contains("a voter's port") && it.contains("you want");
        retry_until(async || read(&voter).await, is_explained).await;
        let admin = cluster.admin("n1").replace("http://", "");
        retry_until(async || read(&admin).await, |it| it.contains("an admin API")).await;
        let admin = cluster.admin("v1").replace("http://", "");
        let greet = async || greet_as_node(&admin, None).await;
        retry_until(greet, |it| matches!(it, Err(WireError::Http))).await;
    });
}

/// Retries until the expected response arrives. Closing a socket with unread data sends a reset,
/// which can discard the response.
async fn retry_until<T: std::fmt::Debug>(ask: impl AsyncFn() -> T, is_wanted: impl Fn(&T) -> bool) {
    let mut answers = Vec::new();
    while answers.len() < 20 {
        let answer = ask().await;
        if is_wanted(&answer) {
            return;
        }
        answers.push(answer);
    }
    panic!("the expected response never came: {answers:?}");
}

/// Sends the handshake of a node that is looking for a voter.
async fn greet_as_node(address: &str, cluster: Option<u128>) -> Result<HelloAnswer, WireError> {
    let mut stream = tokio::net::TcpStream::connect(address).await?;
    let hello = Hello {
        lane: Lane::Control,
        cluster,
        name: "stranger".to_owned(),
        node: None,
        incarnation: 1,
    };
    tokio::io::AsyncWriteExt::write_all(&mut stream, &SESSION_MAGIC).await?;
    send(&mut stream, &hello).await?;
    receive(&mut stream, HELLO_BYTES_MAX).await
}

/// Returns the address at which the cluster's processes can reach this thread.
fn own_address(cluster: &Cluster) -> IpAddr {
    let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
    socket.connect(cluster.address("n1")).unwrap();
    socket.local_addr().unwrap().ip()
}

#[test]
fn invalid_input_is_refused_and_leaves_the_metadata_unchanged() {
    let mut cluster = Cluster::new(3, 1);
    // The node is also given a voter address that accepts connections but never responds.
    let silent = TcpListener::bind((own_address(&cluster), 0)).unwrap();
    cluster.add_flag("n1", "--sidecars", &silent.local_addr().unwrap().to_string());
    cluster.start_all();
    cluster.until_held();
    cluster.until_serving();
    let created = cluster.post(
        "v1",
        "/v1/streams?deadline_ms=10000",
        &json!({"name": "kept", "partitions": 2}),
    );
    assert_eq!(created.json["outcome"], "admitted", "{created:?}");
    cluster.until("the first voter has applied it", || {
        cluster.get("v1", "/v1/nodes").json[0]["partitions_owned"] == 2
    });
    let before = state_of(&cluster);

    refuse_bad_changes(&cluster);
    send_garbage(&cluster);
    connect_from_another_cluster(&cluster);
    connect_to_wrong_ports(&cluster);

    assert_eq!(cluster.running().len(), 4);
    cluster.until_held();
    cluster.until_serving();
    assert_eq!(state_of(&cluster), before);
    let created = cluster.post("v3", "/v1/streams?deadline_ms=10000", &json!({"name": "later"}));
    assert_eq!(created.json["outcome"], "admitted", "{created:?}");
}

#[test]
fn data_directory_in_memory_is_used_with_a_warning() {
    let memory = tempfile::tempdir_in("/dev/shm").unwrap();
    let directory = memory.path().to_str().unwrap();

    for io in ["auto", "blocking"] {
        let arguments = ["log", "append", directory, "s/0", "--io", io];
        let output = crate::log_commands::palisade(&arguments, b"record\n");

        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{output:?}");
        assert!(printed.contains("the data directory is on tmpfs, in memory"), "{printed}");
    }
}
