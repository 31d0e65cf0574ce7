//! Requests past the limits in `docs/LIMITS.md`, against real processes. Each is refused within its
//! deadline and with the limit in the message, and the processes stay under a cap on memory.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

use palisade_sidecar_metadata::wire::data::{Request, head};
use palisade_sidecar_metadata::wire::hello::Hello;
use serde_json::json;

use crate::harness::Cluster;
use crate::launch::{command, done, output_of};

/// How much the peak memory of a process may grow in one test.
const GROWTH_MEBIBYTES_MAX: u64 = 64;

fn under_memory_cap(work: impl FnOnce(&Cluster)) {
    let cluster = Cluster::formed(1, 1);
    done(&cluster, "stream create s --deadline 20s", "");
    done(&cluster, "produce s", "first\n");
    let peaks = || ["v1", "n1"].map(|name| cluster.peak_mebibytes(name));
    let before = peaks();

    work(&cluster);

    let after = peaks();
    assert!(
        (0..2).all(|it| after[it] <= before[it] + GROWTH_MEBIBYTES_MAX),
        "{before:?} {after:?}"
    );
    done(&cluster, "produce s", "still served\n");
}

#[test]
fn command_past_a_limit_is_refused_with_that_limit() {
    let long = |bytes| "x".repeat(bytes);
    let cases = [
        ("stream create t --partitions 100001".to_owned(), String::new(), "100000"),
        ("stream create t --partitions 4294967295".to_owned(), String::new(), "100000"),
        ("stream grow s --partitions 4294967295".to_owned(), String::new(), "100000"),
        ("stream create t --replicas 17".to_owned(), String::new(), "16"),
        ("stream create t --segment-bytes 5G".to_owned(), String::new(), "4294967296"),
        (format!("stream create {}", long(201)), String::new(), "200"),
        (format!("consume s --group {}", long(201)), String::new(), "200"),
        (format!("user create {}", long(65)), String::new(), "64"),
        (format!("user create u --produce {}", long(4096)), String::new(), "4096"),
        ("produce s".to_owned(), long(5 << 20), "4194304"),
        ("produce s --key-separator :".to_owned(), long(65_535) + ":v\n", "65534"),
        (format!("produce s --header h={}", long(65_535)), "v\n".to_owned(), "65535"),
    ];

    under_memory_cap(|cluster| {
        for (arguments, input, limit) in &cases {
            let output = output_of(command(cluster, arguments), input);

            let message = String::from_utf8_lossy(&output.stderr).replace(['x', ','], "");
            let is_refused = matches!(output.status.code(), Some(1..=3));
            assert!(is_refused && message.contains(limit), "{arguments:.60}: {message}");
        }
        assert_eq!(cluster.get("v1", "/v1/partitions").json.as_array().unwrap().len(), 1);
        assert_eq!(cluster.get("v1", "/v1/users").json, json!([]));
        assert_eq!(output_of(command(cluster, "consume s"), "").stdout, b"first\n");
    });
}

#[test]
fn announced_length_past_a_limit_ends_the_connection_before_its_bytes_arrive() {
    let hello = head(0, &Request::Hello(Hello::of_client("test", None)));
    let framed = |bytes: usize| u32::try_from(bytes).unwrap().to_le_bytes();
    let greeted = [&framed(hello.len())[..], &hello].concat();

    under_memory_cap(|cluster| {
        let cases = [
            ("n1", &b""[..], 4 << 10),
            ("n1", &greeted, 16 << 20),
            ("v1", b"PALSESS1", 4 << 10),
            ("v1", b"PALVOTE1", 4 << 10),
        ];
        for (name, start, limit) in cases.repeat(50) {
            let mut stream = TcpStream::connect(cluster.address(name)).unwrap();
            // This is less than the time after which a silent peer is dropped from the data port.
            stream.set_read_timeout(Some(2 * crate::harness::TWO_SECONDS)).unwrap();

            stream.write_all(&[start, &framed(limit + 1), &[0; 4]].concat()).unwrap();

            let ended = stream.read_to_end(&mut Vec::new()).map_err(|error| error.kind());
            assert!(matches!(ended, Ok(_) | Err(ErrorKind::ConnectionReset)), "{name} {limit}");
        }
        for name in ["v1", "n1"] {
            let answer =
                cluster.post(name, "/v1/streams", &json!({ "name": "x".repeat(64 << 10) }));
            assert_eq!((answer.status, &answer.json["reason"]), (413, &json!("too_large")));
        }
    });
}
