//! `palisade stream delete` against real processes: when it succeeds, and what it says first.

use std::io::Write;
use std::process::Stdio;

use serde_json::{Value, json};

use crate::harness::history::append_one;
use crate::harness::partitions::{NODES, VOTERS, change, create, owner};
use crate::harness::{Cluster, program, with_deadline};

/// Returns how many replicas a node has.
fn replicas(cluster: &Cluster, node: &str) -> Value {
    cluster.status(node)["nodes"][0]["replicas"].clone()
}

/// Creates the stream `orders` with a record, and returns its nodes, the owner first.
fn create_orders(cluster: &Cluster) -> [&'static str; 3] {
    create(cluster, "orders", 1, "self-elect");
    append_one(&NODES.map(|node| cluster.address(node)), "orders", "record");
    cluster.until("each node has its replica", || {
        NODES.iter().all(|node| replicas(cluster, node) == 1)
    });
    let owner = owner(cluster, "v1", "orders");
    let mut nodes = NODES;
    nodes.sort_by_key(|node| *node != owner);
    nodes
}

/// Runs a command without `--json`, and returns its exit code and its standard error.
fn run(cluster: &Cluster, arguments: &str) -> (Option<i32>, String) {
    let output = program()
        .args(with_deadline(arguments.split(' ')))
        .env("PALISADE_ADMIN", cluster.admin("v1"))
        .stdin(Stdio::null())
        .output()
        .unwrap();
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn followers_have_no_replica_after_a_deletion_even_if_everything_is_killed_at_once() {
    let mut cluster = Cluster::formed(3, 3);
    let [owner, followers @ ..] = create_orders(&cluster);
    cluster.kill(owner);

    let deleted = cluster.palisade(&VOTERS, &["stream", "delete", "orders"]);
    followers.iter().chain(&VOTERS).for_each(|name| cluster.kill(name));

    assert_eq!(deleted.code, 0, "{deleted:?}");
    for follower in followers {
        cluster.start(follower);
        cluster.until("its engine is open", || replicas(&cluster, follower).is_number());
        assert_eq!(replicas(&cluster, follower), 0, "{follower}");
    }
}

#[test]
fn deletion_names_the_nodes_that_are_down_and_succeeds_once_one_is_back() {
    const OPERATION: &str = "00000000-0000-0000-0000-000000000007";
    let mut cluster = Cluster::formed(3, 3);
    create_orders(&cluster);
    cluster.kill("n2");
    cluster.kill("n3");
    let delete = ["stream", "delete", "orders", "--operation-id", OPERATION];

    let unconfirmed = cluster.palisade(&["n1"], &[&delete[..], &["--deadline", "3s"]].concat());

    assert_eq!(unconfirmed.code, 4, "{unconfirmed:?}");
    assert_eq!(unconfirmed.json["unconfirmed"], json!(["n2", "n3"]), "{unconfirmed:?}");
    change(&cluster, &VOTERS, &["stream", "create", "orders", "--replicas", "1"]);

    cluster.start("n2");
    let repeated = cluster.palisade(&["v2"], &delete);

    assert_eq!(repeated.code, 0, "{repeated:?}");
    assert_eq!(replicas(&cluster, "n2"), 0);
    assert_eq!(cluster.get("v2", "/v1/streams/orders").status, 200, "the new stream stays");
}

#[test]
fn deletion_names_a_settled_owner_until_it_has_stopped_serving() {
    const OPERATION: &str = "00000000-0000-0000-0000-000000000009";
    let mut cluster = Cluster::formed(1, 1);
    for name in ["orders", "other"] {
        change(&cluster, &["v1"], &["stream", "create", name]);
        append_one(&[cluster.address("n1")], name, "record");
    }
    let delete = ["stream", "delete", "orders", "--operation-id", OPERATION, "--deadline", "3s"];

    cluster.pause("n1");
    let unconfirmed = cluster.palisade(&["v1"], &delete);

    assert_eq!((unconfirmed.code, &unconfirmed.json["unconfirmed"]), (4, &json!(["n1"])));
    cluster.resume("n1");
    assert_eq!(cluster.palisade(&["v1"], &delete).code, 0);
    cluster.kill("n1");
    change(&cluster, &["v1"], &["stream", "delete", "other"]);
}

/// A voter that has started from a snapshot knows the operation, but not the stream's replicas.
#[test]
fn repeated_deletion_still_waits_for_the_nodes_on_a_voter_that_has_it_from_a_snapshot() {
    const OPERATION: &str = "00000000-0000-0000-0000-000000000008";
    let mut cluster = Cluster::formed(1, 3);
    create_orders(&cluster);
    NODES.iter().for_each(|node| cluster.kill(node));
    let delete = ["stream", "delete", "orders", "--operation-id", OPERATION, "--deadline", "3s"];
    assert_eq!(cluster.palisade(&["v1"], &delete).json["unconfirmed"], json!(NODES));
    let directory = cluster.directory("v1");
    let snapshot = directory.with_extension("snapshot").display().to_string();
    change(&cluster, &["v1"], &["snapshot", "save", &snapshot]);
    cluster.kill("v1");
    std::fs::remove_dir_all(&directory).unwrap();
    let address = cluster.address("v1");
    let target = ["--data-dir", directory.to_str().unwrap(), "--name", "v1", "--listen", &address];
    change(&cluster, &["v1"], &[&["snapshot", "restore", &snapshot], &target[..]].concat());
    cluster.start("v1");
    cluster.until_held();

    let repeated = cluster.palisade(&["v1"], &delete);

    assert_eq!((repeated.code, &repeated.json["unconfirmed"]), (4, &json!(NODES)), "{repeated:?}");
}

#[test]
fn deletion_of_a_dead_letter_stream_is_announced_and_then_a_finding() {
    let cluster = Cluster::formed(1, 1);
    change(&cluster, &["v1"], &["stream", "create", "dead"]);
    let queue = ["stream", "create", "jobs", "--kind", "queue", "--dead-letter", "dead"];
    change(&cluster, &["v1"], &queue);
    let is_found =
        || cluster.get("v1", "/v1/doctor").json.to_string().contains("dead_letter_missing");
    assert!(!is_found());

    let (code, warning) = run(&cluster, "stream delete dead");

    assert_eq!(code, Some(0), "{warning}");
    assert!(warning.contains("dead letters of jobs"), "{warning}");
    assert!(is_found());
    cluster.until("`queue show` says so too", || {
        let shown = cluster.palisade(&["v1"], &["queue", "show", "jobs"]);
        shown.json["dead_letter_missing"] == true
    });
    change(&cluster, &["v1"], &["stream", "create", "dead"]);
    assert!(!is_found());
}

#[test]
fn deletion_of_the_transactions_is_refused_without_a_warning() {
    let cluster = Cluster::formed(1, 1);
    change(&cluster, &["v1"], &["stream", "create", "orders"]);
    cluster.until("a producer has started the transactions", || {
        let mut produce = program();
        produce.args(["produce", "orders", "--transaction", "loader"]);
        produce.env("PALISADE_NODES", cluster.address("n1")).stdin(Stdio::piped());
        let mut child = produce.spawn().unwrap();
        drop(child.stdin.take().unwrap().write_all(b"record\n"));
        child.wait().unwrap();
        cluster.get("v1", "/v1/streams/__transactions").status == 200
    });

    let (code, text) = run(&cluster, "stream delete __transactions");

    assert_eq!(code, Some(3), "{text}");
    assert!(text.contains("stores the transactions") && !text.contains("this deletes"), "{text}");
}
