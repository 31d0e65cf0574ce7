//! Checks that the backups of a release are verified, restored and continued, and that its
//! compacted streams keep their offsets.

use serde_json::{Value, json};

use super::{client, lines, unpack, until_read, upgraded_cluster_from};
use crate::harness::Cluster;
use crate::log_commands::{palisade, scratch};

/// Checks the streams that `.ci/freeze/directories` has backed up.
fn assert_has_all_streams(cluster: &Cluster) {
    until_read(cluster, "orders", "0", &lines(1..=210));
    until_read(cluster, "lone", "1", &lines(1..=20));
    until_read(cluster, "prices", "0", "1\n4\n\n");
    let printed = |arguments: &[&str]| {
        let output = client(cluster, arguments, "");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };

    let prices = printed(&["consume", "prices", "--json"]);
    let prices = prices.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let prices: Vec<Value> = prices.map(|it| json!([it["offset"], it["record"]])).collect();
    assert_eq!(prices, [json!([2, "1"]), json!([3, "4"]), json!([4, null])]);
    assert_eq!(printed(&["consume", "orders", "--group", "audit", "--max", "1"]), "5\n");
    assert_eq!(printed(&["queue", "work", "jobs", "--max", "1", "--", "cat"]).trim(), "ready");
}

fn assert_verified(archive: &str) {
    let output = palisade(&["backup", "verify", archive], b"");
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn cluster_of_0_3_0_keeps_its_compacted_stream_and_continues_its_backups() {
    assert_cluster_continues_its_backups("0.3.0");
}

#[test]
fn cluster_of_0_4_0_keeps_its_compacted_stream_and_continues_its_backups() {
    assert_cluster_continues_its_backups("0.4.0");
}

fn assert_cluster_continues_its_backups(release: &str) {
    let scratch = scratch();
    unpack(&format!("{release}/backups.tar.gz"), scratch.path());
    let archive = scratch.path().join("archive");
    let archive = archive.to_str().unwrap();

    let cluster = upgraded_cluster_from(&format!("{release}/compacted.tar.gz"));

    assert_has_all_streams(&cluster);
    let output = client(&cluster, &["backup", "create", archive], "");
    assert!(output.status.success(), "{output:?}");
    assert_verified(archive);
}

#[test]
fn backups_of_0_3_0_are_verified_and_restored() {
    assert_backups_are_restored("0.3.0");
}

#[test]
fn backups_of_0_4_0_are_verified_and_restored() {
    assert_backups_are_restored("0.4.0");
}

#[test]
fn backup_of_0_4_0_restores_only_committed_transactions() {
    let scratch = scratch();
    unpack("0.4.0/transactions.tar.gz", scratch.path());
    let archive = scratch.path().join("archive");
    let cluster = Cluster::formed(1, 3);

    let output = client(&cluster, &["restore", archive.to_str().unwrap()], "");

    assert!(output.status.success(), "{output:?}");
    until_read(&cluster, "ledger", "0", &lines(1..=10));
}

fn assert_backups_are_restored(release: &str) {
    let scratch = scratch();
    unpack(&format!("{release}/backups.tar.gz"), scratch.path());
    let archive = scratch.path().join("archive");
    let archive = archive.to_str().unwrap();
    let cluster = Cluster::formed(1, 3);
    let run = |arguments: &[&str]| {
        let output = client(&cluster, arguments, "");
        assert!(output.status.success(), "{output:?}");
    };

    assert_verified(archive);
    run(&["restore", archive]);
    run(&["restore", archive, "--backup", "1", "--stream", "orders", "--as", "earlier"]);

    assert_has_all_streams(&cluster);
    until_read(&cluster, "earlier", "0", &lines(1..=205));
}
