//! Checks from outside that the status reports wrong clocks, stalled disks, lagging replicas and
//! dead nodes.

use palisade_engine::RecordBatch;
use std::os::unix::fs::symlink;
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use palisade_sidecar::client::{AppendOptions, DataClient, DataClientConfig};
use palisade_test_host::mounted::{EXT4, FileSystem, Mounted};
use serde_json::Value;

use crate::harness::partitions::{NODES, change, create, owned, owner, partition};
use crate::harness::{Cluster, TIMEOUT};

const FIVE_HOURS_S: i64 = 5 * 3600;

/// Returns the text of the `doctor` findings with this code, as `v1` reports them.
fn found(cluster: &Cluster, code: &str) -> String {
    let findings = cluster.get("v1", "/v1/doctor").json;
    let findings = findings.as_array().into_iter().flatten().filter(|it| it["code"] == code);
    findings.filter_map(|finding| finding["what"].as_str()).collect()
}

fn until_found(cluster: &Cluster, code: &str, words: &str) {
    cluster
        .until(&format!("doctor finds {code}: {words}"), || found(cluster, code).contains(words));
}

/// Returns the state of a node's replica of `s/0`, as `v1` reports it.
fn replica(cluster: &Cluster, node: &str) -> Value {
    let replicas = partition(cluster, "v1", "s")["replica_states"].clone();
    let mut replicas = replicas.as_array().into_iter().flatten();
    replicas.find(|replica| replica["node"] == node).cloned().unwrap_or_default()
}

fn until_in_sync(cluster: &Cluster) {
    cluster.until("all replicas are in sync", || {
        NODES.iter().all(|node| replica(cluster, node)["state"] == "in-sync")
    });
}

fn move_to(cluster: &Cluster, node: &str) {
    change(cluster, &["v1"], &["partition", "move", "s/0", "--to", node]);
    cluster.until("it has moved", || owned(cluster, node, "s").is_string());
}

/// Appends a record to `s/0`, and returns how far its append time is from this test's clock.
fn append(cluster: &Cluster) -> Duration {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let running = NODES.iter().filter(|node| cluster.is_running(node));
    let config = DataClientConfig::new(running.map(|node| cluster.address(node)).collect());
    let client = DataClient::new(DataClientConfig { deadline: TIMEOUT, ..config });
    let mut batch = RecordBatch::builder();
    batch.push(b"record").unwrap();
    let appended =
        runtime.block_on(client.append("s", 0, batch.finish(), AppendOptions::default()));
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    now.abs_diff(Duration::from_micros(appended.unwrap().append_time_us))
}

/// Starts a process whose wall clock alone is wrong.
#[cfg(target_arch = "x86_64")]
fn start_skewed(cluster: &mut Cluster, name: &str, seconds: i64) {
    let library = cluster.directory(name).with_extension("so");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/harness/skewed_clock.c");
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", source, "-ldl", "-o"]).arg(&library);
    assert!(compiler.status().unwrap().success());
    cluster.set_environment("LD_PRELOAD", library.to_str().unwrap());
    cluster.set_environment("SKEW_SECONDS", &seconds.to_string());
    cluster.start(name);
    cluster.set_environment("LD_PRELOAD", "");
}

// Retention uses the same clock as append times.
#[cfg(target_arch = "x86_64")]
#[test]
fn node_with_a_wrong_clock_stamps_by_the_cluster_time_and_is_named() {
    let mut cluster = Cluster::new(1, 3);
    start_skewed(&mut cluster, "n1", FIVE_HOURS_S);
    cluster.start_all();
    cluster.until_held();
    cluster.until_serving();
    create(&cluster, "s", 1, "self-elect");
    move_to(&cluster, "n1");
    assert!(append(&cluster) < TIMEOUT);
    until_found(&cluster, "node_clock_off", "n1 is 18000 s ahead");

    // Now no voter can supply the time, and every possible successor has a wrong clock.
    cluster.kill("v1");
    for node in NODES {
        cluster.kill(node);
    }
    start_skewed(&mut cluster, "n1", FIVE_HOURS_S);
    start_skewed(&mut cluster, "n2", 2 * FIVE_HOURS_S);

    assert!(append(&cluster) < TIMEOUT);
    assert_eq!(cluster.metric("n1", "clock_confirmed"), Some(0));
}

#[cfg(target_arch = "x86_64")]
#[test]
fn voter_with_a_wrong_clock_is_not_the_cluster_time_even_as_the_leader() {
    let mut cluster = Cluster::new(3, 3);
    start_skewed(&mut cluster, "v1", FIVE_HOURS_S);
    start_skewed(&mut cluster, "n1", -FIVE_HOURS_S);
    cluster.start_all();
    cluster.until_held();
    cluster.until_serving();
    if cluster.until_held() != "v1" {
        change(&cluster, &["v1"], &["voter", "transfer", "v1"]);
    }

    create(&cluster, "s", 1, "serve-settled");

    assert!(append(&cluster) < TIMEOUT);
    until_found(&cluster, "voter_clock_off", "v1 is 18000 s ahead");
    until_found(&cluster, "node_clock_off", "n1 is 18000 s behind");
    assert!(!found(&cluster, "node_clock_off").contains("n2"));
}

#[test]
fn dead_nodes_are_findings_and_their_owner_is_not_ready() {
    let mut cluster = Cluster::formed(1, 3);
    create(&cluster, "s", 1, "serve-settled");
    until_in_sync(&cluster);
    let owner = owner(&cluster, "v1", "s");
    let followers: Vec<_> = NODES.into_iter().filter(|node| *node != owner).collect();
    append(&cluster);
    until_in_sync(&cluster);
    cluster.until("only the single voter and the open ports are findings", || {
        let found = cluster.get("v1", "/v1/doctor").json;
        let others = found.as_array().into_iter().flatten().filter(|it| it["code"] != "port_open");
        others.count() == 1
    });
    assert_eq!(cluster.palisade(&["v1"], &["can-stop", followers[1]]).code, 0);

    cluster.kill(followers[0]);
    append(&cluster);

    until_found(&cluster, "node_gone", followers[0]);
    until_found(&cluster, "under_replicated", "1 of 1; the first is s/0");
    assert_eq!(cluster.metric("v1", "partitions_under_replicated"), Some(1));
    let behind = format!("replicas_behind{{node=\"{}\"}}", followers[0]);
    cluster.until("the owner counts the lag", || cluster.metric(&owner, &behind) == Some(1));
    assert_eq!(cluster.get(&owner, "/ready/data").status, 200);

    cluster.kill(followers[1]);

    cluster.until("the owner is not ready", || cluster.get(&owner, "/ready/data").status == 503);
    cluster.start(followers[0]);
    cluster.until("it is ready again", || cluster.get(&owner, "/ready/data").status == 200);
}

#[test]
fn replica_that_its_owner_cannot_reach_is_not_in_sync() {
    let cluster = Cluster::formed(1, 3);
    if !cluster.network.can_cut_or_skips("a replica out of its owner's reach") {
        return;
    }
    create(&cluster, "s", 1, "serve-settled");
    move_to(&cluster, "n1");
    until_in_sync(&cluster);

    cluster.network.cut("n1", "n3");
    append(&cluster);

    until_found(&cluster, "replicas_behind", "node n3");
    let shown = cluster.palisade(&["v1"], &["partition", "show", "s/0"]).json;
    assert!(shown["replica_states"].to_string().contains(r#""lag_records":1,"#), "{shown}");
    let refused = cluster.palisade(&["v1"], &["can-stop", "n2"]);
    assert_eq!(refused.json["reason"], "stops_partitions", "{refused:?}");
    assert_eq!(cluster.palisade(&["v1"], &["can-stop", "n3"]).code, 0);
    cluster.network.restore_link("n1", "n3");
    cluster.until("n2 can stop", || cluster.palisade(&["v1"], &["can-stop", "n2"]).code == 0);
}

/// Keeps a file system that the test mounted frozen until it is dropped.
struct Frozen<'d>(&'d Mounted);

impl Frozen<'_> {
    fn new(disk: &Mounted) -> Frozen<'_> {
        assert!(Command::new("fsfreeze").arg("-f").arg(disk.path()).status().unwrap().success());
        Frozen(disk)
    }
}

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        let thawed = Command::new("fsfreeze").arg("-u").arg(self.0.path()).status();
        assert!(thawed.is_ok_and(|status| status.success()) || std::thread::panicking());
    }
}

#[test]
fn stalled_disk_of_an_idle_follower_counts_everywhere() {
    let kind = FileSystem { bytes: 300 << 20, ..EXT4 };
    let Some(disk) = Mounted::make(kind, env!("CARGO_TARGET_TMPDIR")) else { return };
    let mut cluster = Cluster::new(1, 3);
    symlink(disk.path(), cluster.directory("n3")).unwrap();
    cluster.start_all();
    cluster.until_held();
    cluster.until_serving();
    create(&cluster, "s", 1, "serve-settled");
    move_to(&cluster, "n1");
    until_in_sync(&cluster);

    let frozen = Frozen::new(&disk);

    until_found(&cluster, "disk_stalled", "node n3");
    assert_eq!(replica(&cluster, "n3")["state"], "disk-stalled");
    assert_eq!(cluster.metric("v1", r#"node_disk_stalled{node="n3"}"#), Some(1));
    assert_eq!(cluster.get("n3", "/ready/data").status, 503);
    assert_eq!(cluster.palisade(&["v1"], &["can-stop", "n2"]).json["reason"], "stops_partitions");
    cluster.kill("n2");
    cluster.until("the status says that appends stop", || {
        cluster.status("v1")["stops"].to_string().contains("appends to 1 partition of s")
    });
    drop(frozen);
    cluster.until("the disk answers again", || found(&cluster, "disk_stalled").is_empty());
}

#[test]
fn without_a_majority_a_node_is_shown_where_it_listens_or_as_silent() {
    let mut cluster = Cluster::formed(3, 1);
    let shown = |cluster: &Cluster| cluster.status("v1")["nodes"][0].clone();
    cluster.kill("v2");
    cluster.kill("v3");

    cluster.kill("n1");
    cluster.until("the only node is reported as silent", || shown(&cluster)["silent"] == true);
    // Any other local address will do, because nothing connects to a node without replicas.
    let address = cluster.admin("n1").replace("http://", "");
    cluster.add_flag("n1", "--advertise", &address);
    cluster.start("n1");

    cluster.until("it reports again", || shown(&cluster)["silent"] == false);
    cluster.until("at its new address", || shown(&cluster)["data_address"] == address.as_str());
    until_found(&cluster, "node_address_unregistered", &format!("n1 listens at {address}"));
}

#[test]
fn node_that_keeps_its_records_in_memory_is_a_finding() {
    let Ok(memory) = tempfile::tempdir_in("/dev/shm") else {
        return palisade_test_host::skipped("a node on tmpfs: there is no /dev/shm");
    };
    let mut cluster = Cluster::new(1, 1);
    symlink(memory.path(), cluster.directory("n1")).unwrap();

    cluster.start_all();
    cluster.until_held();
    cluster.until_serving();

    until_found(&cluster, "directory_in_memory", "node n1");
}

/// The test cluster's members all accept such a disk.
#[test]
fn member_that_has_accepted_unflushed_syncs_is_a_finding() {
    use palisade_test_host::mounted::{EXT4, FileSystem, Mounted};
    let kind = FileSystem { options: "nobarrier", bytes: 1 << 30, ..EXT4 };
    let Some(mounted) = Mounted::make(kind, env!("CARGO_TARGET_TMPDIR")) else { return };
    let mut cluster = Cluster::new(1, 1);
    for name in ["v1", "n1"] {
        std::fs::create_dir(mounted.path().join(name)).unwrap();
        symlink(mounted.path().join(name), cluster.directory(name)).unwrap();
    }

    cluster.start_all();
    cluster.until_held();
    cluster.until_serving();

    until_found(&cluster, "cache_not_flushed", "node n1");
    until_found(&cluster, "cache_not_flushed", "voter v1");
}

#[test]
fn replica_without_its_packs_is_reported_until_the_others_have_repaired_it() {
    let mut cluster = Cluster::formed(1, 3);
    // With these, the shards have enough partitions to pack those that follow.
    create(&cluster, "others", 16, "serve-settled");
    cluster.until("n3 has them", || {
        cluster.get("n3", "/v1/node").json["partitions"].as_array().is_some_and(|it| it.len() == 16)
    });
    create(&cluster, "s", 1, "serve-settled");
    until_in_sync(&cluster);
    move_to(&cluster, "n3");
    append(&cluster);
    NODES.iter().for_each(|node| cluster.kill(node));
    cluster.start("n3");
    cluster.until("n3 has packed its journal", || cluster.metric("n3", "packs") > Some(0));

    let mut delete = Command::new("find");
    delete.arg(cluster.directory("n3")).args(["-name", "*.pack", "-delete"]);
    assert!(delete.status().unwrap().success());

    until_found(&cluster, "records_damaged", "n3 has missing or damaged records in s/0");
    until_found(&cluster, "copy_failed", "s/0: the replica on n3 is missing");
    ["n1", "n2"].iter().for_each(|node| cluster.start(node));
    until_in_sync(&cluster);
    assert_eq!(cluster.metric("n3", "records_repaired_total"), Some(1));
    cluster.until("the finding ends", || found(&cluster, "records_damaged").is_empty());
}
