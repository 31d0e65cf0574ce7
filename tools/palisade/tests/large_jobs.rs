//! Lists, trims and restores that take more than one request.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::backups::{attempt, run, run_json};
use crate::harness::Cluster;
use crate::log_commands::scratch;

fn names(list: &Value) -> Vec<String> {
    let name = |entry: &Value| entry["name"].as_str().unwrap().to_owned();
    list.as_array().unwrap().iter().map(name).collect()
}

#[test]
fn list_has_every_partition_of_a_large_stream() {
    let mut cluster = Cluster::formed(1, 1);
    run(&cluster, "stream create s --partitions 10010", "");
    // The list needs only the metadata.
    cluster.kill("n1");

    for command in ["partition list", "partition list s"] {
        let listed = names(&run_json(&cluster, command));
        assert_eq!(listed, Vec::from_iter((0..10_010).map(|index| format!("s/{index}"))));
    }
    assert_eq!(names(&cluster.get("v1", "/v1/partitions").json).len(), 10_010);
}

#[test]
fn pages_continue_across_streams_and_after_a_deleted_one() {
    let cluster = Cluster::formed(1, 1);
    for name in ["a", "b", "c"] {
        run(&cluster, &format!("stream create {name} --partitions 3"), "");
    }
    let all = cluster.get("v1", "/v1/partitions").json;
    let after = |at: usize, filter: &str| {
        let last = format!("{}/{}", all[at]["stream"].as_str().unwrap(), all[at]["index"]);
        names(&cluster.get("v1", &format!("/v1/partitions?limit=4&after={last}{filter}")).json)
    };
    let listed = names(&all);

    assert_eq!(after(0, ""), listed[1..5]);
    assert_eq!(after(5, ""), listed[6..]);
    assert_eq!(after(1, "&index=1"), [listed[4].clone(), listed[7].clone()]);
    assert!(after(8, "").is_empty());
    run(&cluster, &format!("stream delete {} --yes", &listed[3][..1]), "");
    assert_eq!(after(3, ""), listed[6..]);
    assert_eq!(attempt(&cluster, &format!("partition list {}", &listed[3][..1]), "").0, 3);
    for query in ["limit=0", "limit=50001", "after=a/0", "after="] {
        assert_eq!(cluster.get("v1", &format!("/v1/partitions?{query}")).status, 400, "{query}");
    }
}

#[test]
fn trim_covers_more_partitions_than_one_request_takes() {
    let cluster = Cluster::formed(1, 2);
    run(&cluster, "stream create s --partitions 600 --replicas 1", "");
    run(&cluster, "produce s --batch 1", &"record\n".repeat(600));

    let trimmed = run_json(&cluster, "stream trim s --all --yes");

    let trimmed = trimmed.as_array().unwrap();
    assert_eq!(trimmed.len(), 600);
    for (index, entry) in trimmed.iter().enumerate() {
        assert_eq!(entry["partition"], format!("s/{index}"));
        assert_eq!(entry["log_start"], 1);
    }
    assert_eq!(run(&cluster, "consume s", ""), "");
}

#[test]
fn restore_of_many_streams_creates_a_queue_after_its_dead_letters() {
    let original = Cluster::formed(1, 1);
    let scratch = scratch();
    let archive = scratch.path().display();
    let mut streams = BTreeSet::from_iter((0..40).map(|number| format!("s{number}")));
    for name in &streams {
        run(&original, &format!("stream create {name}"), "");
    }
    run(&original, "produce s9", "record\n");
    for (queue, letters) in [("q2", "s9"), ("q1", "q2")] {
        run(&original, &format!("stream create {queue} --kind queue --dead-letter {letters}"), "");
        streams.insert(queue.to_owned());
    }
    run(&original, &format!("backup create {archive}"), "");
    drop(original);
    let cluster = Cluster::formed(1, 1);

    let (code, output, errors) = attempt(&cluster, &format!("restore {archive}"), "");

    assert_eq!(code, 0, "{output}{errors}");
    assert!(!(output + &errors).contains("keeps its dead jobs"));
    assert_eq!(BTreeSet::from_iter(names(&run_json(&cluster, "stream list"))), streams);
    assert_eq!(run(&cluster, "consume s9", ""), "record\n");
}
