//! Tests node processes that start from a backup, from a clone of a running node, or on an empty
//! disk.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::json;

use crate::harness::history::{append_one, log_of};
use crate::harness::partitions::{NODES, VOTERS, change, create, owned, owner, partition};
use crate::harness::{Cluster, TIMEOUT};

/// Long enough for a forbidden election to show up.
const AN_ELECTION: Duration = Duration::from_secs(3);

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

/// Copies the directory of a process that is stopped or paused.
fn back_up(cluster: &Cluster, name: &str) -> PathBuf {
    let backup = cluster.directory(name).with_extension("backup");
    copy(&cluster.directory(name), &backup);
    backup
}

/// Copies the directory of a running node, and waits until the voters and its peers have seen a
/// later generation.
fn snapshot(cluster: &Cluster, name: &str) -> PathBuf {
    cluster.pause(name);
    let backup = back_up(cluster, name);
    cluster.resume(name);
    let file = cluster.directory(name).join("generation");
    for _ in 0..5 {
        let before = std::fs::read(&file).unwrap();
        cluster.until("the generation advances", || std::fs::read(&file).unwrap() != before);
    }
    backup
}

fn restore(cluster: &Cluster, name: &str, backup: &Path) {
    std::fs::remove_dir_all(cluster.directory(name)).unwrap();
    copy(backup, &cluster.directory(name));
}

fn addresses(cluster: &Cluster) -> Vec<String> {
    let nodes = cluster.names().into_iter().filter(|name| name.starts_with('n'));
    nodes.map(|name| cluster.address(&name)).collect()
}

fn append(cluster: &Cluster, record: &str) {
    append_one(&addresses(cluster), "s", record);
}

fn records(cluster: &Cluster) -> Vec<String> {
    log_of(&addresses(cluster), "s", 0).into_values().map(|(_, record)| record).collect()
}

fn is_found(cluster: &Cluster, code: &str) -> bool {
    cluster.palisade(&VOTERS, &["doctor"]).json.to_string().contains(&format!("\"{code}\""))
}

fn has_logged(cluster: &Cluster, name: &str, words: &str) -> bool {
    let printed = std::fs::read(cluster.directory(name).with_extension("log")).unwrap();
    String::from_utf8_lossy(&printed).contains(words)
}

fn move_to(cluster: &Cluster, node: &str) {
    cluster.until(&format!("{node} owns the partition"), || {
        cluster.palisade(&VOTERS, &["partition", "move", "s/0", "--to", node]);
        owned(cluster, node, "s").is_string()
    });
}

/// Waits until `node` has rejoined the replica set, and checks that it serves these records as the
/// owner.
fn assert_rejoins_with(cluster: &Cluster, node: &str, expected: &[&str]) {
    cluster.until("the set has changed", || {
        partition(cluster, "v1", "s")["history"].to_string().contains("replicas-changed")
    });
    move_to(cluster, node);
    assert_eq!(records(cluster), expected);
    assert_eq!(partition(cluster, "v1", "s")["loss_generation"], 0);
    assert!(!is_found(cluster, "directory_replaced"));
}

fn assert_nobody_owns(cluster: &Cluster) {
    std::thread::sleep(AN_ELECTION);
    for node in cluster.running().iter().filter(|name| name.starts_with('n')) {
        assert!(!owned(cluster, node, "s").is_string(), "{node} owns the partition");
    }
}

fn with_one_replica(nodes: usize) -> Cluster {
    let mut cluster = Cluster::formed(3, nodes);
    let others = cluster.running().into_iter().filter(|name| name.starts_with('n') && name != "n1");
    for name in others {
        change(&cluster, &VOTERS, &["node", "drain", &name]);
        cluster.kill(&name);
    }
    let created = cluster.post("v1", "/v1/streams", &json!({"name": "s", "replicas": 1}));
    assert_eq!(created.json["outcome"], "admitted", "{created:?}");
    append(&cluster, "first");
    cluster
}

#[test]
fn owner_restored_after_a_power_cut_loses_nothing_and_serves_again() {
    let mut cluster = Cluster::formed(3, 3);
    create(&cluster, "s", 1, "serve-settled");
    append(&cluster, "first");
    cluster.terminate("n1");
    let backup = back_up(&cluster, "n1");
    cluster.start("n1");
    move_to(&cluster, "n1");
    append(&cluster, "second");
    cluster.running().iter().for_each(|name| cluster.kill(name));
    restore(&cluster, "n1", &backup);

    // Start it alone, so that it detects the rollback only after its engine has opened.
    cluster.start("n1");
    cluster
        .until("n1 has opened", || cluster.get("n1", "/v1/node").json["data_address"].is_string());
    cluster.start_all();
    cluster.until_held();
    append(&cluster, "third");

    assert_rejoins_with(&cluster, "n1", &["first", "second", "third"]);
    assert!(has_logged(&cluster, "n1", "is an old copy"));
}

/// Leaves the last record on the owner alone, which is down. Returns the owner, the node whose
/// directory was rolled back, and the node that was stopped before that record.
fn roll_back_the_second_holder(cluster: &mut Cluster) -> [String; 3] {
    create(cluster, "s", 1, "self-elect");
    append(cluster, "first");
    let owner = owner(cluster, "v1", "s");
    let followers: Vec<_> = NODES.into_iter().filter(|node| *node != owner).collect();
    let backup = snapshot(cluster, followers[0]);
    move_to(cluster, &owner);
    cluster.terminate(followers[1]);
    append(cluster, "second");
    cluster.kill(&owner);
    cluster.kill(followers[0]);
    restore(cluster, followers[0], &backup);
    [owner, followers[0].to_owned(), followers[1].to_owned()]
}

#[test]
fn peers_detect_a_rollback_while_no_voter_runs() {
    let mut cluster = Cluster::formed(3, 3);
    let [owner, rolled_back, lagging] = roll_back_the_second_holder(&mut cluster);
    VOTERS.iter().for_each(|voter| cluster.kill(voter));

    cluster.start(&rolled_back);
    cluster.start(&lagging);

    cluster.until("it finds out", || has_logged(&cluster, &rolled_back, "is an old copy"));
    assert_nobody_owns(&cluster);
    cluster.start(&owner);
    cluster.until("a successor elects itself", || {
        NODES.iter().any(|node| owned(&cluster, node, "s").is_string())
    });
    // A new owner reads only up to its old high watermark until its epoch has committed.
    append(&cluster, "third");
    assert_eq!(records(&cluster), ["first", "second", "third"]);
}

#[test]
fn restored_lone_replica_waits_for_recovery_however_often_it_restarts() {
    let mut cluster = with_one_replica(1);
    let backup = snapshot(&cluster, "n1");
    append(&cluster, "lost");
    for _ in 0..2 {
        cluster.kill("n1");
        restore(&cluster, "n1", &backup);
        cluster.start("n1");
        cluster.until("doctor names it", || is_found(&cluster, "recovery_needed"));
    }
    for _ in 0..3 {
        cluster.kill("n1");
        cluster.start("n1");
        cluster.until("n1 has a lease", || {
            cluster.get("n1", "/v1/node").json["lease"]["is_usable"] == true
        });
    }
    assert_nobody_owns(&cluster);

    let epoch = partition(&cluster, "v1", "s")["epoch"].as_str().unwrap().to_owned();
    let recover = ["partition", "recover", "s/0", "--from", "n1", "--expected-epoch", &epoch];
    change(&cluster, &VOTERS, &recover);

    append(&cluster, "after");
    assert_eq!(records(&cluster), ["first", "after"]);
    assert_eq!(partition(&cluster, "v1", "s")["loss_generation"], 1);
    assert!(!is_found(&cluster, "recovery_needed"));
}

#[test]
fn lone_replica_serves_again_when_its_own_disk_is_mounted_again() {
    let mut cluster = with_one_replica(1);
    cluster.terminate("n1");
    let original = back_up(&cluster, "n1");
    std::fs::remove_dir_all(cluster.directory("n1")).unwrap();
    cluster.start("n1");
    cluster.until("doctor names it", || is_found(&cluster, "recovery_needed"));
    cluster.kill("n1");

    restore(&cluster, "n1", &original);
    cluster.start("n1");

    cluster.until("n1 owns it", || owned(&cluster, "n1", "s").is_string());
    assert_eq!(records(&cluster), ["first"]);
    assert_eq!(partition(&cluster, "v1", "s")["loss_generation"], 0);
}

#[test]
fn clone_never_displaces_the_running_node() {
    let mut cluster = with_one_replica(2);
    let epoch = owned(&cluster, "n1", "s");
    // This is the freshest possible clone: no process has seen a later generation yet.
    cluster.pause("n1");
    let clone = back_up(&cluster, "n1");
    cluster.resume("n1");
    append(&cluster, "second");

    let voters = VOTERS.map(|voter| cluster.address(voter)).join(",");
    let admin = cluster.admin("n2").replace("http://", "");
    let mut command = cluster.network.command_at("n2", "timeout");
    command.args([&TIMEOUT.as_secs().to_string(), env!("CARGO_BIN_EXE_palisade"), "node", "run"]);
    command.args(["--name", "n1", "--shards", "1", "--profile", "fast", "--sidecars", &voters]);
    command.arg("--allow-anonymous");
    command.args(["--listen", &cluster.address("n2"), "--admin-listen", &admin, "--data-dir"]);
    let ended = command.arg(clone).stdin(Stdio::null()).output().unwrap();

    let printed = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(1), "{printed}");
    assert!(printed.contains(&format!("is running at {}", cluster.address("n1"))), "{printed}");
    assert_eq!(owned(&cluster, "n1", "s"), epoch);
    cluster.kill("n1");
    cluster.start("n1");
    assert_eq!(records(&cluster), ["first", "second"]);
}

#[test]
fn node_with_a_new_disk_returns_under_its_name() {
    let mut cluster = Cluster::formed(3, 3);
    create(&cluster, "s", 1, "fail-closed");
    append(&cluster, "first");
    let lost = owner(&cluster, "v1", "s");

    cluster.kill(&lost);
    std::fs::remove_dir_all(cluster.directory(&lost)).unwrap();
    cluster.start(&lost);

    append(&cluster, "second");
    assert_rejoins_with(&cluster, &lost, &["first", "second"]);
}

#[test]
fn whole_cluster_returns_from_one_cold_backup() {
    let mut cluster = Cluster::formed(3, 3);
    create(&cluster, "s", 1, "serve-settled");
    append(&cluster, "first");
    let names = cluster.names();
    names.iter().for_each(|name| assert!(cluster.terminate(name).success()));
    let backups: Vec<_> = names.iter().map(|name| back_up(&cluster, name)).collect();
    cluster.start_all();
    cluster.until_held();
    append(&cluster, "after the backup");
    names.iter().for_each(|name| cluster.kill(name));

    names.iter().zip(&backups).for_each(|(name, backup)| restore(&cluster, name, backup));
    cluster.start_all();
    cluster.until_held();

    append(&cluster, "second");
    assert_eq!(records(&cluster), ["first", "second"]);
    assert!(NODES.iter().all(|node| !has_logged(&cluster, node, "is an old copy")));
}
