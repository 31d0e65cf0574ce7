//! What an operator sees and does about the transaction of a dead producer, and about the other
//! storage that restored metadata does not know.

use std::fs;
use std::time::Duration;

use palisade_sidecar::client::{
    DataClient, DataClientConfig, GroupClient, RecordBatch, TransactionClient,
};
use serde_json::json;

use crate::backups::{attempt, run, run_json, until_found};
use crate::harness::Cluster;
use crate::log_commands::{palisade, scratch};

/// What an abandoned transaction has written.
enum Written {
    Record,
    Position,
}

/// Leaves a transaction of the id `job` open for an hour, in `s/0` or in its group `worker`.
fn abandon(cluster: &Cluster, written: Written) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let config = DataClientConfig::new(vec![cluster.address("n1")]);
        let config = DataClientConfig { deadline: Duration::from_secs(60), ..config };
        let client = DataClient::new(config);
        let timeout = Duration::from_secs(3600);
        let mut producer =
            TransactionClient::start_with_timeout(client.clone(), "job", timeout).await.unwrap();
        let transaction = producer.begin().await.unwrap();
        match written {
            Written::Record => {
                let mut batch = RecordBatch::builder();
                batch.push(b"x").unwrap();
                transaction.append("s", 0, batch.finish()).await.unwrap();
            }
            Written::Position => {
                let member = GroupClient::new(client, "s").join("worker", &[0]).await.unwrap();
                transaction.store(&member, &[(0, 1)]).await.unwrap();
            }
        }
        // Dropping it would abort it.
        std::mem::forget(transaction);
    });
}

fn assert_refused(cluster: &Cluster, command: &str, advice: &str) {
    let (code, _, errors) = attempt(cluster, command, "");
    assert!(code == 3 && errors.contains(advice), "{command}: {code} {errors}");
}

fn restore_only_voter(cluster: &mut Cluster, snapshot: &str) {
    cluster.kill("v1");
    let directory = cluster.directory("v1");
    fs::remove_dir_all(&directory).unwrap();
    let address = cluster.address("v1");
    let target = ["--data-dir", directory.to_str().unwrap(), "--name", "v1", "--listen", &address];
    let restored = palisade(&[&["snapshot", "restore", snapshot], &target[..]].concat(), b"");
    assert!(restored.status.success(), "{restored:?}");
    cluster.start("v1");
    cluster.until_held();
}

#[test]
fn group_that_a_pending_position_blocks_is_measured_and_freed_by_an_abort() {
    let cluster = Cluster::formed(1, 1);
    run(&cluster, "stream create s", "");
    run(&cluster, "produce s", "a\n");
    assert_refused(&cluster, "transaction abort job", "has no open transaction");
    abandon(&cluster, Written::Position);
    cluster.until("the metric rises", || cluster.metric("n1", "held_back_seconds") > Some(0));
    let counts =
        ["groups_held_back", "partitions_held_back"].map(|name| cluster.metric("n1", name));
    assert_eq!(counts, [Some(1), Some(0)]);

    let aborted = run_json(&cluster, "transaction abort job");

    assert_eq!(aborted, json!({"id": "job", "outcome": "aborted", "detail": null}));
    assert_eq!(run(&cluster, "consume s --group worker", ""), "a\n");
    cluster.until("the metric falls", || cluster.metric("n1", "groups_held_back") == Some(0));
}

#[test]
fn restored_metadata_replaces_nothing_that_a_node_still_has() {
    let mut cluster = Cluster::formed(1, 3);
    let scratch = scratch();
    let snapshot = scratch.path().join("snapshot").display().to_string();
    run(&cluster, "stream create s", "");
    run(&cluster, &format!("snapshot save {snapshot}"), "");
    run(&cluster, "produce s", "a\nb\n");
    assert_eq!(run(&cluster, "consume s --group g --max 1", ""), "a\n");
    run(&cluster, "stream grow s --partitions 2", "");
    run(&cluster, "produce s --partition 1", "c\n");
    run(&cluster, "stream create late", "");
    run(&cluster, "produce late", "d\n");
    abandon(&cluster, Written::Record);
    // A node that outlived the voter could elect itself, and keep the coordinators visible.
    for node in ["n1", "n2", "n3"] {
        cluster.kill(node);
    }

    restore_only_voter(&mut cluster, &snapshot);
    cluster.start("n1");
    cluster.start("n2");

    until_found(&cluster, "metadata recovery: n3");
    assert_refused(&cluster, "stream create new", "palisade node drain n3 --replicas");
    cluster.start("n3");
    cluster.until("n3 is heard", || attempt(&cluster, "stream create new --dry-run", "").0 == 0);
    cluster.until_serving();
    // A replica that was killed learns from its owner that the record is committed.
    cluster.until("the transaction holds readers back", || {
        attempt(&cluster, "consume s --deadline 2s", "")
            .2
            .contains("an open transaction holds back")
    });
    for (command, adopted) in [
        ("stream create late", "late"),
        ("stream grow s --partitions 2", "s"),
        ("consume s --group g", "s"),
        ("stream delete s --yes", "s"),
        ("produce s --transaction job", "__transactions"),
        ("transaction list", "__transactions"),
        ("transaction abort job", "__transactions"),
        ("partition abort s/0", "__transactions"),
    ] {
        assert_refused(&cluster, command, &format!("`palisade stream adopt {adopted}`"));
    }
    let (code, listed, _) = attempt(&cluster, "group list s --deadline 2s", "");
    assert!(code != 0, "the groups count as missing: {listed}");
    let archive = scratch.path().join("archive");
    run(&cluster, "stream create new", "");
    let (code, output, errors) =
        attempt(&cluster, &format!("backup create {}", archive.display()), "");
    let is_named = |name| format!("{output}{errors}").contains(&format!("stream adopt {name}`"));
    assert!(code == 1 && is_named("late") && is_named("s"), "{code}: {output}{errors}");
    for name in ["late", "s", "__transactions"] {
        run(&cluster, &format!("stream adopt {name}"), "");
    }
    cluster.until("the transaction is listed", || {
        attempt(&cluster, "transaction list --json", "").1.contains("\"job\"")
    });
    assert_refused(&cluster, "partition abort s/0", "its coordinator will end it");
    run(&cluster, "transaction abort job", "");
    assert_eq!(run(&cluster, "consume s --group g --partition 0", ""), "b\n");
    assert_eq!(run(&cluster, "consume s --partition 1", ""), "c\n");
    assert_eq!(run(&cluster, "consume late", ""), "d\n");
}
