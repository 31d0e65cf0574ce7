//! Creates streams with three replicas, and queries voters and nodes about their first partition.

use std::cell::RefCell;
use std::collections::BTreeSet;

use palisade_engine::id::Epoch;
use palisade_sidecar_metadata::state::HISTORY_MAX;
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

/// Returns a voter's entry for the first partition of a stream.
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

/// Returns the epoch in which a node claims to own a stream's first partition, or null.
pub fn owned(cluster: &Cluster, node: &str, stream: &str) -> Value {
    let status = cluster.get(node, "/v1/node").json;
    let mut partitions = status["partitions"].as_array().into_iter().flatten();
    let name = format!("{stream}/0");
    partitions.find(|found| found["name"] == name).map_or(Value::Null, |it| it["epoch"].clone())
}

/// Retries a command until it is admitted. A new leader or a change in progress can cause a brief
/// refusal.
pub fn change(cluster: &Cluster, asked: &[&str], arguments: &[&str]) {
    cluster.until(&arguments.join(" "), || {
        let finished = cluster.palisade(asked, arguments);
        if finished.code != 0 {
            eprintln!("{finished:?}");
        }
        finished.code == 0
    });
}

/// Waits until another node claims the first partition. By then, the replicas have promised a
/// higher epoch.
pub fn until_replaced(cluster: &Cluster, stream: &str, old: &str) {
    cluster.until("another node owns the partition", || {
        NODES.iter().any(|node| *node != old && owned(cluster, node, stream).is_string())
    });
}

/// Checks that the election history of a stream's first partition has an entry for every epoch in
/// `written`, unless that entry has aged out. Each entry must have evidence and one of `reasons`.
/// See "Election history" in docs/PROTOCOL.md.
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
        // A successor that no voter saw is recorded shortly after the next owner starts serving.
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
        assert!(reasons.contains(&reason), "{reason:?} is not a valid reason here: {history}");
        assert_eq!(election["owner"].is_string(), epoch_of(election)[2] > 0, "{history}");
        assert!(election["evidence"].as_str().is_some_and(|text| !text.is_empty()), "{history}");
    }
    assert!(elections.iter().map(epoch_of).is_sorted_by(|a, b| a < b), "{history}");
}
