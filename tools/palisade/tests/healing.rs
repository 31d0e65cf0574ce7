//! A cluster of real processes repairs itself under load, and its status says what it survives.

mod defaults;

use std::os::unix::fs::symlink;

use palisade_test_host::mounted::{EXT4, FileSystem, Mounted};
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::full_disk::fill;
use crate::harness::Cluster;
use crate::harness::history::{Load, append_one};
use crate::harness::partitions::{NODES, change, create, owned, owner, partition};

fn run(cluster: &Cluster, command: &str) {
    change(cluster, &["v1"], &Vec::from_iter(command.split(' ')));
}

fn start(cluster: &mut Cluster) {
    cluster.start_all();
    cluster.until_held();
    cluster.until_serving();
}

fn until_replicas(cluster: &Cluster, nodes: &[&str]) {
    cluster.until(&format!("the replicas are {nodes:?}"), || {
        let entry = partition(cluster, "v1", "s");
        let is_in_sync =
            |it: &Value| it["state"] == "in-sync" && nodes.iter().any(|node| it["node"] == *node);
        let states = entry["replica_states"].as_array();
        states.is_some_and(|it| it.len() == nodes.len() && it.iter().all(is_in_sync))
    });
}

#[test]
fn declared_replicas_are_built_on_distinct_hosts_and_rebuilt_after_a_loss() {
    let mut cluster = Cluster::new(1, 4);
    for (node, host) in [("n1", "a"), ("n2", "b"), ("n3", "c"), ("n4", "c")] {
        cluster.add_flag(node, "--host", host);
    }
    start(&mut cluster);
    assert_eq!(cluster.palisade(&["n1"], &["node", "show", "n4"]).json["host"], "c");
    run(&cluster, "node drain n4");
    run(&cluster, "stream create s --replicas 1");
    let load = Load::start(&cluster, "s", 1);
    load.wait_for_progress(&cluster);

    let refused = cluster.palisade(&["v1"], &["stream", "set", "s", "--replicas", "4"]);
    assert_eq!((refused.code, &refused.json["reason"]), (3, &json!("too_few_hosts")));
    run(&cluster, "stream set s --replicas 3");
    until_replicas(&cluster, &["n1", "n2", "n3"]);
    let survives = |n, not_in_sync: &[&str]| {
        json!([{
            "stream": "s", "replicas": 3, "nodes": n, "hosts": n, "racks": n,
            "not_in_sync": not_in_sync,
        }])
    };
    cluster
        .until("a node has the tolerance", || cluster.status("n1")["survives"] == survives(1, &[]));
    cluster.kill("n3");
    cluster.until("no failure is survived", || {
        cluster.status("v1")["survives"] == survives(0, &["n3"])
    });
    assert_eq!(cluster.palisade(&["v1"], &["can-stop", "a"]).code, 3);
    run(&cluster, "node admit n4");
    run(&cluster, "config set replicas.replace 1s");

    until_replicas(&cluster, &["n1", "n2", "n4"]);
    cluster.until("the host can stop", || cluster.palisade(&["v1"], &["can-stop", "a"]).code == 0);
    load.wait_for_progress(&cluster);
    load.finish_and_check();
}

#[test]
fn pair_with_a_minimum_of_one_survives_either_member() {
    let mut cluster = Cluster::formed(1, 2);
    run(&cluster, "stream create s --replicas 2 --min-replicas 1");
    cluster.until("the owner is replaceable", || {
        cluster.status("v1")["continues"].to_string().contains("owners that fail are replaced")
    });
    ["stream set s --replicas 1", "stream set s --replicas 2"]
        .iter()
        .for_each(|it| run(&cluster, it));
    let load = Load::start(&cluster, "s", 1);

    for (lost, left) in [("n1", "n2"), ("n2", "n1")] {
        until_replicas(&cluster, &["n1", "n2"]);
        cluster.until("it can stop", || cluster.palisade(&["v1"], &["can-stop", lost]).code == 0);
        cluster.kill(lost);
        until_replicas(&cluster, &[left]);
        assert_eq!(cluster.metric("v1", "partitions_under_replicated"), Some(1));
        load.wait_for_progress(&cluster);
        cluster.start(lost);
    }

    load.finish_and_check();
}

#[test]
fn owner_with_a_full_disk_gives_way_and_later_catches_up() {
    let kind = FileSystem { bytes: 64 << 20, ..EXT4 };
    let Some(disk) = Mounted::make(kind, env!("CARGO_TARGET_TMPDIR")) else { return };
    let mut cluster = Cluster::new(1, 3);
    symlink(disk.path(), cluster.directory("n1")).unwrap();
    start(&mut cluster);
    create(&cluster, "s", 1, "serve-settled");
    until_replicas(&cluster, &NODES);
    run(&cluster, "partition move s/0 --to n1");
    cluster.until("n1 owns it", || owned(&cluster, "n1", "s").is_string());
    let nodes = NODES.map(|node| cluster.address(node));
    let record = "x".repeat(500_000);

    fill(&disk.path().join("filler"));
    cluster.until("another node owns it", || {
        append_one(&nodes, "s", &record);
        owner(&cluster, "v1", "s") != "n1"
    });

    std::fs::remove_file(disk.path().join("filler")).unwrap();
    until_replicas(&cluster, &NODES);
}

#[test]
fn status_names_a_stream_only_under_its_own_state() {
    let mut cluster = Cluster::formed(1, 2);
    ["stream create lost --replicas 1", "stream create fine --replicas 1"]
        .iter()
        .for_each(|it| run(&cluster, it));

    cluster.kill(&owner(&cluster, "v1", "lost"));

    cluster.until("each stream is named once", || {
        let status = cluster.status("v1");
        let names = |key: &str| ["lost", "fine"].map(|it| status[key].to_string().contains(it));
        (names("stops"), names("continues")) == ([true, false], [false, true])
    });
}

#[test]
fn replicas_reopen_once_writes_work_again_and_a_hangup_stops_nothing() {
    for nodes in [&NODES[..1], &NODES] {
        let cluster = Cluster::formed(1, nodes.len());
        run(&cluster, &format!("stream create s --replicas {}", nodes.len()));
        let load = Load::start(&cluster, "s", 1);
        load.wait_for_progress(&cluster);
        let faulty = owner(&cluster, "v1", "s");
        cluster.names().iter().for_each(|it| cluster.process(it).signal(Signal::HUP).unwrap());

        cluster.process(&faulty).set_writes_failing(true).unwrap();
        cluster.until("doctor names the disk", || {
            cluster.palisade(&["v1"], &["doctor"]).json.to_string().contains("disk_failing")
        });
        cluster.process(&faulty).set_writes_failing(false).unwrap();

        until_replicas(&cluster, nodes);
        load.wait_for_progress(&cluster);
        load.finish_and_check();
    }
}

#[test]
fn replica_reopens_without_the_majority() {
    let mut cluster = Cluster::formed(1, 3);
    create(&cluster, "s", 1, "serve-settled");
    until_replicas(&cluster, &NODES);
    let load = Load::start(&cluster, "s", 1);
    let owner = owner(&cluster, "v1", "s");
    let followers: Vec<_> = NODES.into_iter().filter(|node| *node != owner).collect();
    load.wait_for_progress(&cluster);
    cluster.kill("v1");

    cluster.process(followers[0]).set_writes_failing(true).unwrap();
    cluster.until("the replica has stopped", || {
        cluster.get(followers[0], "/v1/node").json["partitions"][0]["stopped"].is_string()
    });
    cluster.process(followers[0]).set_writes_failing(false).unwrap();
    cluster.kill(followers[1]);

    load.wait_for_progress(&cluster);
    cluster.start("v1");
    load.finish_and_check();
}

#[test]
fn unreachable_node_is_a_finding_without_any_replicated_stream() {
    let mut cluster = Cluster::new(1, 3);
    let listening = cluster.address("n3");
    let closed = 1;
    let host = listening.rsplit_once(':').unwrap().0;
    cluster.add_flag("n3", "--advertise", &format!("{host}:{closed}"));

    start(&mut cluster);

    cluster.until("doctor names the node", || {
        cluster.palisade(&["v1"], &["doctor"]).json.to_string().contains("n3 runs, but")
    });
}
