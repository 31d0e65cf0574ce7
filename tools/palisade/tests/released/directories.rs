//! Checks that directories written by a release open with all their records and accept new ones.

use serde_json::Value;

use super::{client, lines, unpack, until_read, upgraded_cluster, upgraded_cluster_from};
use crate::harness::partitions::{NODES, partition};
use crate::log_commands::{palisade, scratch};

/// The first release has no packs and no bulk files.
const RELEASES: [&str; 4] = ["0.1.0", "0.2.0", "0.3.0", "0.4.0"];

/// Reads each partition offline, opens the engine to append to it, and reads it again.
fn assert_opens_with_all_records(release: &str, archive: &str, partitions: &[&str]) {
    for io in ["auto", "blocking"] {
        let scratch = scratch();
        unpack(&format!("{release}/{archive}.tar.gz"), scratch.path());
        let data = scratch.path().join("data");
        let log = |command: &str, more: &[&str], input: &[u8]| {
            let output =
                palisade(&[&["log", command, data.to_str().unwrap()], more].concat(), input);
            assert!(output.status.success(), "log {command} {more:?}: {output:?}");
            output.stdout
        };
        let expected = |name| std::fs::read(scratch.path().join("expected").join(name)).unwrap();

        log("verify", &[], b"");
        for name in partitions {
            assert!(log("read", &[name], b"") == expected(name), "{name} before it is opened");
        }
        for name in partitions {
            log("append", &[name, "--io", io], b"later\n");
        }

        log("verify", &[], b"");
        for name in partitions {
            let expected = [expected(name), b"later\n".to_vec()].concat();
            assert!(log("read", &[name], b"") == expected, "{name} with --io {io}");
        }
    }
}

#[test]
fn cleanly_closed_standalone_directory_opens_with_all_records() {
    for release in RELEASES {
        assert_opens_with_all_records(release, "clean", &["orders/0", "orders/1", "wide/0"]);
    }
}

#[test]
fn standalone_directory_opens_with_its_journal_only_records() {
    for release in RELEASES {
        assert_opens_with_all_records(
            release,
            "journaled",
            &["bench/0", "bench/1", "bench/2", "bench/3"],
        );
    }
}

#[test]
fn standalone_directory_opens_with_the_records_in_its_packs() {
    for release in &RELEASES[1..] {
        assert_opens_with_all_records(release, "packed", &["slow/0", "slow/4", "slow/7"]);
    }
}

#[test]
fn killed_standalone_directory_opens_with_the_records_in_its_bulk_files() {
    for release in &RELEASES[1..] {
        assert_opens_with_all_records(release, "bulk", &["bench/8", "bench/15"]);
    }
}

#[test]
fn killed_voters_and_nodes_of_0_1_0_open_with_all_records() {
    assert_cluster_opens_with_all_records("0.1.0");
}

#[test]
fn killed_voters_and_nodes_of_0_2_0_open_with_all_records() {
    assert_cluster_opens_with_all_records("0.2.0");
}

#[test]
fn killed_voters_and_nodes_of_0_3_0_open_with_all_records() {
    assert_cluster_opens_with_all_records("0.3.0");
}

#[test]
fn killed_voters_and_nodes_of_0_4_0_open_with_all_records() {
    assert_cluster_opens_with_all_records("0.4.0");
}

/// The log has 1 to 5 committed, 901 to 903 aborted, 6 to 10 committed, 911 to 913 in a transaction
/// that is still open, and then 11 to 15 without a transaction.
#[test]
fn transactions_of_0_4_0_keep_their_outcomes() {
    let cluster = upgraded_cluster_from("0.4.0/transactions.tar.gz");

    // The open transaction has either expired, or its successor aborts it.
    let successor = ["produce", "ledger", "--transaction", "abandoned"];
    let output = client(&cluster, &successor, &lines(16..=20));

    assert!(output.status.success(), "{output:?}");
    until_read(&cluster, "ledger", "0", &lines(1..=20));
}

fn assert_cluster_opens_with_all_records(release: &str) {
    let cluster = upgraded_cluster(release);

    let partitions =
        [("orders", "0", 200), ("elects", "0", 50), ("lone", "0", 10), ("lone", "1", 20)];
    for (stream, index, last) in partitions {
        until_read(&cluster, stream, index, &lines(1..=last));
        let more = lines(last + 1..=last + 5);
        let output = client(&cluster, &["produce", stream, "--partition", index], &more);
        assert!(output.status.success(), "{output:?}");
        until_read(&cluster, stream, index, &lines(1..=last + 5));
    }

    let streams = cluster.get("v1", "/v1/streams").json;
    let name_of = |stream: &Value| stream["name"].as_str().unwrap().to_owned();
    let mut names: Vec<String> = streams.as_array().unwrap().iter().map(name_of).collect();
    names.sort();
    assert_eq!(names, ["elects", "lone", "orders"]);
    let setting = cluster.palisade(&["v1"], &["config", "get", "owners.return"]);
    assert!(setting.json.to_string().contains("\"never\""), "{setting:?}");
    let history = partition(&cluster, "v1", "orders")["history"].to_string();
    assert!(history.contains("\"requested\""), "the move before the kill is kept: {history}");
    for node in NODES {
        cluster
            .until(&format!("{node} is ready"), || cluster.get(node, "/ready/data").status == 200);
    }
}
