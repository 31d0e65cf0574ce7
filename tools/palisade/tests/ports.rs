//! Tests the ports of nodes and voters: advertised addresses, and idle connections under a low
//! open-file limit.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use palisade_sidecar::types::Lane;
use palisade_sidecar_metadata::wire::data::{Request, head};
use palisade_sidecar_metadata::wire::encode;
use palisade_sidecar_metadata::wire::hello::Hello;

use crate::harness::Cluster;
use crate::launch::{Launched, admin_address, done, listen_flags, until_ready, voter_with_hosts};

const OPEN_FILES: u32 = 192;
/// More connections than the process has descriptors.
const IDLE: usize = 220;

fn framed(body: &[u8]) -> Vec<u8> {
    [&u32::try_from(body.len()).unwrap().to_le_bytes(), body].concat()
}

/// Opens connections that send `greeting`, wait for the response if `is_answered`, and then stay
/// idle.
fn idle_connections(address: &str, greeting: &[u8], is_answered: bool) -> Vec<TcpStream> {
    let connect = |number| {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(greeting).unwrap();
        if is_answered {
            stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
            assert!(stream.read_exact(&mut [0]).is_ok(), "connection {number} has no answer");
        }
        stream
    };
    (0..IDLE).map(connect).collect()
}

#[test]
fn nodes_that_bind_every_address_replicate_through_their_advertised_names() {
    let cluster = voter_with_hosts(3);
    if !cluster.network.can_cut_or_skips("advertised names") {
        return;
    }
    let hosts = [("one.test", "n1"), ("two.test", "n2"), ("three.test", "n3")];
    let _nodes = hosts.map(|(host, name)| {
        cluster.network.set_hosts(name, &hosts);
        let flags = format!("--listen 0.0.0.0:7001 --admin-listen 0.0.0.0:7002 --advertise {host}");
        Launched::node(&cluster, name, &flags, 1_024)
    });
    hosts.iter().for_each(|(_, name)| until_ready(&cluster, name));
    done(&cluster, "stream create s --replicas 3 --deadline 20s", "");

    // Run the client where the names resolve. Its append is acknowledged only after another replica
    // has it.
    let client = |arguments: &str, input| {
        let mut command = cluster.network.command_at("n1", env!("CARGO_BIN_EXE_palisade"));
        command.args(arguments.split(' ')).args(["--admin", &cluster.admin("v1")]);
        command.stdin(std::process::Stdio::piped()).stdout(std::process::Stdio::piped());
        crate::launch::output_of(command, input)
    };
    let produced = client("produce s --deadline 40s", "by name\n");

    assert!(produced.status.success(), "{produced:?}");
    assert_eq!(client("consume s", "").stdout, b"by name\n");
    let shown = cluster.palisade(&["v1"], &["node", "show", "n2"]).json;
    assert_eq!(shown["data_address"], "two.test:7001");
    assert_eq!(shown["admin_address"], "two.test:7002");
}

#[test]
fn idle_clients_do_not_exhaust_the_descriptors_of_a_node() {
    let cluster = voter_with_hosts(1);
    let node = Launched::node(&cluster, "n1", &listen_flags(&cluster, "n1"), OPEN_FILES);
    until_ready(&cluster, "n1");
    let hello = framed(&head(0, &Request::Hello(Hello::of_client("idle", None))));

    let _clients = idle_connections(&cluster.address("n1"), &hello, true);
    let _before_handshake = idle_connections(&cluster.address("n1"), b"", false);
    done(&cluster, "stream create s --partitions 16 --deadline 20s", "");

    done(&cluster, "produce s --batch 1 --deadline 40s", &"record\n".repeat(16));
    assert_eq!(cluster.get("n1", "/ready/data").status, 200);
    cluster.until("the partitions have reduced the connection limit", || {
        cluster.metric("n1", "connections_max") == Some(80)
            && cluster.metric("n1", "connections").is_some_and(|open| open <= 80)
    });
    assert!(cluster.metric("n1", r#"connections_given_way_total{port="data"}"#) > Some(0));
    assert!(node.open_files() < OPEN_FILES as usize);
    assert!(!node.log().contains("Too many open files"), "{}", node.log());
}

#[test]
fn idle_connections_do_not_exhaust_the_descriptors_of_a_voter() {
    let cluster = Cluster::new(1, 1);
    let address = cluster.address("v1");
    let flags = listen_flags(&cluster, "v1");
    let arguments = format!("sidecar run --peers v1={address} {flags}");
    let voter = Launched::start(&cluster, "v1", &arguments, OPEN_FILES);
    cluster.until_led(&["v1"]);
    done(&cluster, "config set admission open --deadline 20s", "");
    let hello = Hello { lane: Lane::Lookup, ..Hello::of_client("idle", None) };
    let hello =
        [&palisade_sidecar_metadata::wire::hello::SESSION_MAGIC[..], &framed(&encode(&hello))]
            .concat();

    let _lookups = idle_connections(&address, &hello, true);
    let _before_handshake = idle_connections(&address, b"", false);
    let _admin_connections = idle_connections(&admin_address(&cluster, "v1"), b"", false);
    let _node = Launched::node(&cluster, "n1", &listen_flags(&cluster, "n1"), 1_024);

    until_ready(&cluster, "n1");
    done(&cluster, "stream create s --deadline 20s", "");
    assert!(!voter.log().contains("Too many open files"), "{}", voter.log());
}
