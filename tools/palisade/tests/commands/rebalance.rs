//! Adds a node to a loaded cluster, with the commands from the manual.

use serde_json::Value;

use crate::harness::Cluster;
use crate::launch::done;

fn json(cluster: &Cluster, arguments: &str) -> Value {
    serde_json::from_str(&done(cluster, &format!("{arguments} --json --deadline 20s"), "")).unwrap()
}

/// Returns each node's number of replicas and of owned partitions.
fn loads(cluster: &Cluster) -> Vec<(u64, u64)> {
    let nodes = json(cluster, "node list");
    let load = |node: &Value| {
        (node["replicas"].as_u64().unwrap(), node["partitions_owned"].as_u64().unwrap())
    };
    nodes.as_array().unwrap().iter().map(load).collect()
}

#[test]
fn added_node_gets_an_even_share_and_no_record_is_lost() {
    let mut cluster = Cluster::new(1, 4);
    ["v1", "n1", "n2", "n3"].iter().for_each(|name| cluster.start(name));
    cluster.until_held();
    cluster.until_serving();
    json(&cluster, "stream create triple --partitions 4 --replicas 3");
    json(&cluster, "stream create single --partitions 4 --replicas 1");
    let lines: String = (0..40).map(|number| format!("{number:02}\n")).collect();
    for stream in ["triple", "single"] {
        done(&cluster, &format!("produce {stream} --batch 5 --deadline 60s"), &lines);
    }
    json(&cluster, "config set admission manual");
    cluster.start("n4");
    cluster
        .until("n4 is admitted", || cluster.palisade(&["v1"], &["node", "admit", "n4"]).code == 0);
    cluster.until_serving();

    let planned = json(&cluster, "rebalance --dry-run");
    let after_dry_run = loads(&cluster);
    let moved = json(&cluster, "rebalance --move-within 60s");

    assert_eq!(planned["moves"][0]["state"], "planned");
    assert_eq!(after_dry_run[3], (0, 0));
    assert!(moved["moves"].as_array().unwrap().iter().all(|one| one["state"] == "done"), "{moved}");
    assert_eq!(loads(&cluster), [(4, 2); 4], "{moved}");
    assert!(done(&cluster, "rebalance", "").contains("nothing to move"));
    for stream in ["triple", "single"] {
        let read = done(&cluster, &format!("consume {stream} --deadline 60s"), "");
        let mut read: Vec<_> = read.lines().collect();
        read.sort_unstable();
        assert_eq!(read, lines.lines().collect::<Vec<_>>());
    }
    assert!(done(&cluster, "node list", "").contains(&cluster.address("n4")));
    assert!(done(&cluster, "node drain n4 --deadline 20s", "").contains("node show n4"));
}

#[test]
fn partition_that_has_yet_to_grow_is_skipped() {
    let cluster = Cluster::formed(1, 3);
    json(&cluster, "stream create single --partitions 2 --replicas 1");
    json(&cluster, "node drain n3");
    json(&cluster, "node drain n2");
    json(&cluster, "stream set single --replicas 3");

    let planned = cluster.palisade(&["v1"], &["rebalance", "--dry-run"]).json;

    assert!(planned["skipped"].to_string().contains("single/0"), "{planned}");
}

#[test]
fn skipped_partition_is_no_success() {
    let mut cluster = Cluster::formed(1, 3);
    json(&cluster, "stream create s --replicas 3");
    cluster.kill("n3");

    cluster.until("the partition is skipped", || {
        cluster.palisade(&["v1"], &["rebalance", "--dry-run"]).json["skipped"][0] == "s/0"
    });
    let finished = cluster.palisade(&["v1"], &["rebalance"]);

    assert_eq!((finished.code, finished.json["outcome"].as_str()), (4, Some("partial")));
}
