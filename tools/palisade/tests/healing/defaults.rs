//! Streams that name no replicas, policy or retention follow the hosts and the cluster's settings.

use serde_json::{Value, json};

use super::until_replicas;
use crate::backups::{attempt, run, run_json};
use crate::harness::Cluster;
use crate::log_commands::scratch;

/// Returns these keys of a stream's entry in `stream list`.
fn listed(cluster: &Cluster, name: &str, keys: &[&str]) -> Value {
    let streams = run_json(cluster, "stream list");
    let stream = streams.as_array().unwrap().iter().find(|stream| stream["name"] == name).unwrap();
    keys.iter().map(|key| stream[key].clone()).collect()
}

fn replication(cluster: &Cluster, name: &str) -> Value {
    listed(cluster, name, &["replicas", "ack_quorum", "policy"])
}

#[test]
fn early_streams_gain_replicas_and_survive_the_loss_of_their_first_node() {
    let mut cluster = Cluster::new(1, 3);
    ["v1", "n1"].iter().for_each(|name| cluster.start(name));
    cluster.until_held();
    cluster.until_serving();
    let create = "stream create s --operation-id 11111111-2222-4333-8444-555555555555";
    run(&cluster, create, "");
    run(&cluster, "stream create jobs --kind queue", "");
    run(&cluster, "stream create single --replicas 1", "");
    run(&cluster, "produce s --transaction app", "early\n");

    ["n2", "n3"].iter().for_each(|name| cluster.start(name));
    until_replicas(&cluster, &["n1", "n2", "n3"]);

    for name in ["s", "jobs", "__transactions"] {
        assert_eq!(replication(&cluster, name), json!([3, 2, "self-elect"]), "{name}");
    }
    assert_eq!(replication(&cluster, "single"), json!([1, 1, "serve-settled"]));
    assert_eq!(attempt(&cluster, create, "").0, 0, "a retry gets the first outcome");
    cluster.kill("n1");
    assert_eq!(run(&cluster, "consume s", ""), "early\n");
}

#[test]
fn settings_apply_to_new_logs_that_name_nothing_else() {
    let cluster = Cluster::formed(1, 2);
    let scratch = scratch();
    let archive = scratch.path().display();
    run(&cluster, "stream create before", "");
    run(&cluster, &format!("backup create {archive}"), "");

    for setting in ["replicas 1", "policy fail-closed", "retention.time 1h", "retention.bytes 1k"] {
        run(&cluster, &format!("config set default.{setting}"), "");
    }
    for stream in ["s", "kept --retention-ms 0", "keyed --compact", "jobs --kind queue"] {
        run(&cluster, &format!("stream create {stream}"), "");
    }
    run(&cluster, &format!("restore {archive} --as restored"), "");

    assert_eq!(replication(&cluster, "s"), json!([1, 1, "fail-closed"]));
    assert_eq!(replication(&cluster, "before"), json!([2, 2, "serve-settled"]));
    let limits = |name| listed(&cluster, name, &["retention_bytes", "retention_ms"]);
    assert_eq!([limits("s"), limits("kept")], [json!([1024, 3_600_000]), json!([1024, 0])]);
    for name in ["before", "keyed", "jobs", "restored"] {
        assert_eq!(limits(name), json!([0, 0]), "{name}");
    }
    assert_eq!(attempt(&cluster, "config set default.replicas 0", "").0, 3);
    assert_eq!(
        attempt(&cluster, &format!("restore {archive} --as __transactions --dry-run"), "").0,
        3
    );
}

#[test]
fn inherited_retention_is_lifted_for_compaction_and_dead_letters() {
    let cluster = Cluster::formed(1, 1);
    run(&cluster, "config set default.retention.time 1h", "");
    run(&cluster, "config set default.retention.bytes 1k", "");
    for stream in ["keyed", "both", "changed", "letters", "named --retention-ms 3600000"] {
        run(&cluster, &format!("stream create {stream}"), "");
    }
    run(&cluster, "stream set changed --retention-ms 5000", "");
    run(&cluster, "config set default.retention.time 2h", "");
    let limits = |name| listed(&cluster, name, &["retention_bytes", "retention_ms"]);

    run(&cluster, "stream set keyed --compact --dry-run", "");
    assert_eq!(limits("keyed"), json!([1024, 3_600_000]));
    for stream in ["keyed", "both --retention-ms 3600000", "both", "changed"] {
        run(&cluster, &format!("stream set {stream} --compact"), "");
    }
    run(&cluster, "stream create q --kind queue --dead-letter letters", "");
    run(&cluster, "stream create r --kind queue --dead-letter named", "");

    assert_eq!([limits("keyed"), limits("letters")], [json!([0, 0]), json!([0, 0])]);
    assert_eq!([limits("both"), limits("named")], [json!([0, 3_600_000]), json!([0, 3_600_000])]);
    assert_eq!(limits("changed"), json!([0, 5000]));
    run(&cluster, "stream delete letters", "");
    run(&cluster, "stream create letters", "");
    assert_eq!(limits("letters"), json!([0, 0]));
}

#[test]
fn outage_does_not_lower_the_ack_quorum_of_a_restore() {
    let mut cluster = Cluster::formed(1, 3);
    let scratch = scratch();
    let archive = scratch.path().display();
    run(&cluster, "stream create old --replicas 3 --policy self-elect", "");
    run(&cluster, "produce old", "a\n");
    run(&cluster, &format!("backup create {archive}"), "");
    let mut lose = |name: &str| {
        cluster.kill(name);
        cluster.until("the voter misses the node", || {
            let status = cluster.status("v1");
            let is_missed = |node: &Value| node["silent"] == true || node["gone"] == true;
            let nodes = status["nodes"].as_array().unwrap();
            nodes.iter().any(|node| node["name"] == name && is_missed(node))
        });
        attempt(&cluster, &format!("restore {archive} --as without-{name}"), "")
    };

    let (code, _, errors) = lose("n3");
    assert_eq!(code, 0, "{errors}");
    let (code, _, errors) = lose("n2");

    assert_eq!(code, 3, "{errors}");
    assert!(errors.contains("do not serve") && errors.contains("n2"), "{errors}");
    assert_eq!(replication(&cluster, "without-n3"), json!([3, 2, "self-elect"]));
    assert_eq!(attempt(&cluster, "stream show without-n2", "").0, 3);

    // The remedy leaves a cluster of one host.
    for name in ["n2", "n3"] {
        run(&cluster, &format!("node drain {name} --replicas"), "");
    }
    run(&cluster, &format!("restore {archive} --as s"), "");
    assert_eq!(run(&cluster, "consume s", ""), "a\n");
    assert_eq!(replication(&cluster, "s"), json!([1, 1, "serve-settled"]));
    for name in ["n2", "n3"] {
        cluster.start(name);
        run(&cluster, &format!("node admit {name}"), "");
    }
    until_replicas(&cluster, &["n1", "n2", "n3"]);
    assert_eq!(replication(&cluster, "s"), json!([3, 2, "self-elect"]));
    assert_eq!(run(&cluster, "consume without-n3", ""), "a\n");
}

#[test]
fn restore_lowers_a_raised_ack_quorum_only_by_name() {
    let cluster = Cluster::formed(1, 4);
    let scratch = scratch();
    let archive = scratch.path().display();
    run(&cluster, "stream create s --replicas 4 --ack-quorum 4 --min-replicas 3", "");
    run(&cluster, &format!("backup create {archive}"), "");
    run(&cluster, "stream delete s", "");
    run(&cluster, "node drain n4 --replicas", "");

    let (code, _, errors) = attempt(&cluster, &format!("restore {archive} --stream s"), "");
    assert_eq!(code, 3, "{errors}");
    assert!(errors.contains("--ack-quorum 4") && errors.contains("--replicas 3"), "{errors}");

    let (code, output, errors) =
        attempt(&cluster, &format!("restore {archive} --stream s --replicas 3"), "");
    assert_eq!(code, 0, "{errors}");
    assert!((output + &errors).contains("loses --min-replicas 3"));
    assert_eq!(replication(&cluster, "s"), json!([3, 3, "serve-settled"]));
}

#[test]
fn node_list_fails_if_only_a_node_answers() {
    let mut cluster = Cluster::formed(1, 2);
    cluster.kill("v1");

    let listed = cluster.palisade(&["n1", "n2"], &["node", "list"]);
    let shown = cluster.palisade(&["n1"], &["node", "show", "n2"]);

    assert_eq!([listed.code, shown.code], [1, 1]);
}
