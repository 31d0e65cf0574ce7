//! `produce` with keys, headers and compression, and the batches that it makes.

use std::time::Duration;

use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::Clock;
use serde_json::{Value, json};

use super::{Cluster, TIMEOUT, lines};

fn consumed(cluster: &Cluster, stream: &str) -> Vec<Value> {
    let output = cluster.run(&["consume", stream, "--json"], b"");
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn keys_choose_the_partition_and_come_back_with_headers_and_timestamps() {
    let cluster = Cluster::start();
    cluster.run_until_done(&["stream", "create", "keyed", "--partitions", "4"]);
    let input: String =
        (0..500).map(|number| format!("key {}:{number}:x\n", number % 10)).collect();
    let flags = [
        "--key-separator",
        ":",
        "--header",
        "a=1",
        "--header",
        "a=b=c",
        "--compression",
        "zstd",
        "--batch",
        "7",
    ];

    let sent = cluster
        .run(&[&["produce", "keyed"], &flags[..]].concat(), format!("{input}no key\n").as_bytes());

    assert_eq!(sent.status.code(), Some(0), "{sent:?}");
    let records = consumed(&cluster, "keyed");
    assert_eq!(
        records.iter().filter(|it| it["key"].is_null() && it["record"] == "no key").count(),
        1
    );
    for key in 0..10 {
        let of_key: Vec<_> =
            records.iter().filter(|it| it["key"] == format!("key {key}")).collect();
        let partition = palisade_sidecar::client::partition_of(format!("key {key}").as_bytes(), 4);
        assert_eq!(of_key.len(), 50);
        for (record, number) in of_key.into_iter().zip((key..).step_by(10)) {
            assert_eq!(
                (&record["record"], &record["partition"]),
                (&json!(format!("{number}:x")), &json!(partition))
            );
            assert_eq!(
                record["headers"],
                json!([{"name": "a", "value": "1"}, {"name": "a", "value": "b=c"}])
            );
            assert!(record["timestamp"].as_u64().unwrap() > 1 << 50);
        }
    }
    oversized_key_ends_the_input_after_the_earlier_records(&cluster);
    batches_are_not_cut_by_the_input_buffer(&cluster);
}

fn oversized_key_ends_the_input_after_the_earlier_records(cluster: &Cluster) {
    cluster.run_until_done(&["stream", "create", "oversized"]);
    let input = format!("k:first\n{}:second\n", "k".repeat(70_000));

    let sent = cluster.run(&["produce", "oversized", "--key-separator", ":"], input.as_bytes());

    let error = String::from_utf8_lossy(&sent.stderr);
    assert!(
        sent.status.code() == Some(1)
            && error.contains("record 2")
            && error.contains("the key has 70000"),
        "{sent:?}"
    );
    assert_eq!(consumed(cluster, "oversized").len(), 1);
    assert_eq!(
        cluster.run(&["produce", "oversized", "--header", "no value"], b"").status.code(),
        Some(2)
    );
}

/// The records of a batch share their append time.
fn batches_are_not_cut_by_the_input_buffer(cluster: &Cluster) {
    cluster.run_until_done(&["stream", "create", "plain"]);

    cluster.run(&["produce", "plain", "--batch", "5000", "--linger", "60s"], &lines(5_000));

    let records = consumed(cluster, "plain");
    assert_eq!((records.len(), &records[0]["time_us"]), (5_000, &records[4_999]["time_us"]));
    assert_eq!(
        [&records[0]["key"], &records[0]["timestamp"], &records[0]["headers"]],
        [&Value::Null, &Value::Null, &json!([])]
    );
}

#[test]
fn network_benchmark_deletes_its_stream_from_a_running_cluster() {
    let cluster = Cluster::start();
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    cluster.run_until_done(&["stream", "create", "orders", "--replicas", "2"]);
    let flags = [
        "--admin",
        &cluster.members.admin_urls().join(","),
        "--replicas",
        "2",
        "--runtime",
        "300ms",
        "--json",
        "--data-dir",
        scratch.path().to_str().unwrap(),
    ];

    let output = cluster.run(&[&["bench", "produce"], &flags[..]].concat(), b"");

    assert!(output.status.success(), "{output:?}");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(report["records"].as_u64().unwrap() > 0 && report["disk_bytes"].is_null(), "{report}");
    let streams = String::from_utf8(cluster.run(&["stream", "list"], b"").stdout).unwrap();
    assert!(streams.contains("orders") && !streams.contains("bench-"), "{streams}");
}

#[test]
fn byte_order_mark_is_no_part_of_a_key() {
    let cluster = Cluster::start();
    cluster.run_until_done(&["stream", "create", "s", "--partitions", "16"]);
    let produce = ["produce", "s", "--key-separator", ","];

    cluster.run(&produce, "\u{feff}ada,1\nada,2\n\u{feff}ada,3\n".as_bytes());

    let records = consumed(&cluster, "s");
    let places: Vec<_> = records.iter().map(|it| (&it["key"], &it["partition"])).collect();
    assert_eq!(places, [(&json!("ada"), places[1].1); 3]);
}

#[test]
fn text_that_would_be_misread_is_refused() {
    let cluster = Cluster::start();
    cluster.run_until_done(&["stream", "create", "s"]);
    let keyed: &[&str] = &["produce", "s", "--key-separator", ","];
    let inputs: [(&[&str], &[u8], &str); 4] = [
        (keyed, b"\xff\xfea\0,\0b\0\n\0", "UTF-16"),
        (keyed, b"\0a\0,\0b\0\n", "UTF-16"),
        (&keyed[..2], b"\xfe\xff\0a\0\n", "UTF-16"),
        (keyed, b"a,1\rb,2\r", "carriage return"),
    ];

    for (arguments, input, cause) in inputs {
        let refused = cluster.run(arguments, input);

        assert_eq!(refused.status.code(), Some(3), "{refused:?}");
        assert!(String::from_utf8_lossy(&refused.stderr).contains(cause), "{refused:?}");
    }
    assert_eq!(consumed(&cluster, "s").len(), 0);
}

#[test]
fn blank_lines_are_records_only_where_no_key_is_needed() {
    let cluster = Cluster::start();
    cluster.run_until_done(&["stream", "create", "log"]);
    cluster.run_until_done(&["stream", "create", "table", "--compact"]);

    let values = ["log", "table"].map(|stream| {
        let sent =
            cluster.run(&["produce", stream, "--key-separator=:"], b"a:1\n\n\r\n \t\nb:2\n\n");
        assert!(sent.status.success(), "{sent:?}");
        consumed(&cluster, stream).iter().map(|line| line["record"].clone()).collect::<Value>()
    });

    assert_eq!(values, [json!(["1", "", "\r", " \t", "2"]), json!(["1", "2"])]);
}

#[test]
fn compaction_can_be_turned_on_and_keeps_the_latest_record_of_each_key() {
    let cluster = Cluster::start();
    cluster.run_until_done(&["stream", "create", "s", "--replicas", "2"]);
    let sent = cluster
        .run(&["produce", "s", "--key-separator=:", "--tombstones"], b"a:1\nb:2\nc:3\na:4\nc:\r\n");
    assert!(sent.status.success(), "{sent:?}");

    cluster.run_until_done(&["stream", "set", "s", "--compact", "--compact-lag-max", "1ms"]);

    let began = SystemClock.now();
    while consumed(&cluster, "s").len() > 3 {
        assert!(SystemClock.now().elapsed_for_holder(began) < TIMEOUT, "no pass has run");
        std::thread::sleep(Duration::from_millis(200));
    }
    let left: Value =
        consumed(&cluster, "s").iter().map(|it| json!([it["offset"], it["record"]])).collect();
    assert_eq!(left, json!([[1, "2"], [3, "4"], [4, null]]));
    let refused = cluster.run(&["produce", "s"], b"no key");
    let error = String::from_utf8_lossy(&refused.stderr);
    assert!(error.contains("needs a key; pass --key-separator"), "{error}");
}
