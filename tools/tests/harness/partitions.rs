//! Streams with three copies in a cluster of three voters, and what voters and nodes say of their first partition.

use std::cell::RefCell;
use std::collections::BTreeSet;

use palisade_engine::id::Epoch;
use palisade_sidecar::state::HISTORY_MAX;
use serde_json::{Value, json};

use crate::harness::Cluster;

pub const VOTERS: [&str; 3] = ["v1", "v2", "v3"];
pub const NODES: [&str; 3] = ["n1", "n2", "n3"];

pub fn create(cluster: &Cluster, name: &str, partitions: u32, policy: &str) {
    let stream = json!({
        "name": name, "partitions": partitions, "replicas": 3, "ack_quorum": 2, "policy": policy,
    });
    let answer = cluster.post("v1", "/v1/streams?deadline_ms=10000", &stream);
    assert_eq!(answer.json["outcome"], "admitted", "{answer:?}");
}

/// What a voter knows of the first partition of a stream.
pub fn partition(cluster: &Cluster, asked: &str, stream: &str) -> Value {
    cluster.get(asked, &format!("/v1/partitions?stream={stream}&index=0")).json[0].clone()
}

pub fn owner(cluster: &Cluster, asked: &str, stream: &str) -> String {
    let named = RefCell::new(Value::Null);
    cluster.until("the partition has an owner", || {
        named.replace(partition(cluster, asked, stream)["owner"].clone());
        named.borrow().is_string()
    });
    named.into_inner().as_str().unwrap().to_owned()
}

/// The epoch of a stream's first partition that a node says it owns.
pub fn owned(cluster: &Cluster, node: &str, stream: &str) -> Value {
    let status = cluster.get(node, "/v1/node").json;
    let mut partitions = status["partitions"].as_array().into_iter().flatten();
    let name = format!("{stream}/0");
    partitions.find(|found| found["name"] == name).map_or(Value::Null, |it| it["epoch"].clone())
}

/// Runs a command until it is admitted: a leader that has just begun, or a change under way, refuses for a moment.
pub fn change(cluster: &Cluster, asked: &[&str], arguments: &[&str]) {
    cluster.until(&arguments.join(" "), || {
        let finished = cluster.palisade(asked, arguments);
        if finished.code != 0 {
            eprintln!("{finished:?}");
        }
        finished.code == 0
    });
}

/// Waits until another node says that it owns the first partition: the copies have promised a higher epoch by then.
pub fn until_replaced(cluster: &Cluster, stream: &str, old: &str) {
    cluster.until("another node owns the partition", || {
        NODES.iter().any(|node| *node != old && owned(cluster, node, stream).is_string())
    });
}

/// The history of a stream's first partition explains every epoch in which it was written, by one of these reasons and
/// with evidence, as far as it is kept ("What the history tells" in docs/FENCING.md).
pub fn assert_explained(
    cluster: &Cluster,
    stream: &str,
    written: &BTreeSet<Epoch>,
    reasons: &[&str],
) {
    let numbers = |epoch: &str| -> Vec<u64> { epoch.split('.').flat_map(str::parse).collect() };
    let epoch_of = |entry: &Value| numbers(entry["epoch"].as_str().unwrap_or_default());
    let written: Vec<Vec<u64>> = written.iter().map(|epoch| numbers(&epoch.to_string())).collect();
    for epoch in written {
        // Successors that nobody saw are recorded a moment after the next owner serves.
        cluster.until(&format!("the history says why {epoch:?} came about"), || {
            let shown = partition(cluster, "v1", stream);
            let told = shown["history"].as_array().into_iter().flatten();
            let told: Vec<Vec<u64>> = told.map(epoch_of).collect();
            let is_too_old = told.len() >= HISTORY_MAX && epoch < told[0];
            told.contains(&epoch) || is_too_old
        });
    }
    let history = partition(cluster, "v1", stream)["history"].clone();
    let elections = history.as_array().unwrap();
    for election in elections {
        let reason = election["reason"].as_str().unwrap_or_default();
        assert!(reasons.contains(&reason), "{reason:?} is no reason here: {history}");
        assert_eq!(election["owner"].is_string(), epoch_of(election)[2] > 0, "{history}");
        assert!(election["evidence"].as_str().is_some_and(|text| !text.is_empty()), "{history}");
    }
    assert!(elections.iter().map(epoch_of).is_sorted_by(|a, b| a < b), "{history}");
}
