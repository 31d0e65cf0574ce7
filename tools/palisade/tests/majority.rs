//! Tests how the processes behave while the metadata majority is lost, partitioned, moved or not
//! yet formed.

use palisade_engine::RecordBatch;
use std::time::Duration;

use crate::harness::{Answer, Cluster, TWO_SECONDS};
use palisade_sidecar::client::{AppendOptions, DataClient, DataClientConfig};
use serde_json::{Value, json};

/// A fast election takes at most half a second, but a few split votes may come first.
const FEW_ELECTIONS: Duration = Duration::from_secs(20);

fn create(cluster: &Cluster, asked: &str, name: &str) -> Answer {
    let stream = json!({"name": name, "partitions": 2});
    let answer = cluster.post(asked, "/v1/streams?deadline_ms=10000", &stream);
    assert_eq!(answer.json["outcome"], "admitted", "{answer:?}");
    answer
}

fn streams(cluster: &Cluster, asked: &str) -> Vec<String> {
    let listed = cluster.get(asked, "/v1/streams").json;
    let names = listed.as_array().into_iter().flatten();
    names.filter_map(|stream| Some(stream["name"].as_str()?.to_owned())).collect()
}

/// Appends one record to the first partition of a stream, and returns all its records.
fn append_and_read(cluster: &Cluster, stream: &str, record: &str) -> Vec<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let client = DataClient::new(DataClientConfig::new(vec![cluster.address("n1")]));
        let mut batch = RecordBatch::builder();
        batch.push(record.as_bytes()).unwrap();
        client.append(stream, 0, batch.finish(), AppendOptions::default()).await.unwrap();
        let read = client.read(stream, 0, 0, 1 << 20, Duration::ZERO).await.unwrap();
        let records = read.batches.iter().flat_map(|batch| batch.records());
        records.map(|(_, record)| String::from_utf8_lossy(record).into_owned()).collect()
    })
}

// M11: two of three voters are paused, so the third gets no notice.
#[test]
fn without_a_majority_every_process_answers_every_call_in_two_seconds() {
    let cluster = Cluster::formed(3, 1);
    create(&cluster, "v1", "before");
    cluster.until("the last voter has applied it", || streams(&cluster, "v3") == ["before"]);

    cluster.pause("v1");
    cluster.pause("v2");
    // Even the first request must get a response in time, before any process can know of the loss.
    let first = cluster.post("v3", "/v1/streams", &json!({"name": "first"}));
    assert!(first.took < TWO_SECONDS + Duration::from_millis(200), "{first:?}");
    assert_ne!(first.json["outcome"], "admitted");
    for asked in ["v3", "n1"] {
        // A node forwards to a voter that it believes is live, so a voter that was just paused
        // could still receive the request.
        cluster.until("it knows", || {
            let majority = &cluster.status(asked)["majority"];
            majority["held"] == false && majority["live"] == 1
        });
    }

    for asked in ["v3", "n1"] {
        let changes = [
            cluster.post(asked, "/v1/streams", &json!({"name": "later"})),
            cluster.delete(asked, "/v1/streams/before"),
            cluster.post(
                asked,
                "/v1/changes",
                &json!({"change": {"delete_stream": {"name": "before"}}}),
            ),
        ];
        for answer in changes {
            assert!(answer.took < TWO_SECONDS, "{asked}: {answer:?}");
            assert_eq!(answer.json["outcome"], "refused", "{asked}: {answer:?}");
            assert_eq!(answer.json["reason"], "no_majority", "{asked}: {answer:?}");
            assert_eq!(answer.json["needed"], 2, "{asked}: {answer:?}");
            assert!(answer.json["retry_after_ms"].as_u64() > Some(0), "{asked}: {answer:?}");
        }
        for path in ["/v1/status", "/v1/nodes", "/metrics", "/ready/data", "/ready/admin", "/"] {
            let answer = cluster.get(asked, path);
            assert!(answer.took < TWO_SECONDS, "{asked} {path}: {answer:?}");
            assert_ne!(answer.status, 0, "{asked} {path}: {answer:?}");
        }
        assert_eq!(cluster.get(asked, "/ready/admin").status, 503);
        let majority = cluster.status(asked)["majority"].clone();
        assert_eq!(majority["leader"], Value::Null, "{asked}: nobody leads: {majority}");
    }
    let refused = cluster.post("v3", "/v1/streams", &json!({"name": "later"}));
    assert_eq!(
        (&refused.json["live"], &refused.json["missing"]),
        (&json!(1), &json!(["v1", "v2"]))
    );
    assert_eq!(streams(&cluster, "v3"), ["before"], "lists are answered from what is known");
    let told = cluster.palisade(&["v3"], &["stream", "create", "later", "--deadline", "2s"]);
    assert_eq!((told.code, &told.json["reason"]), (3, &json!("no_majority")), "{told:?}");

    cluster.resume("v1");
    cluster.resume("v2");
    cluster.until_held();
    create(&cluster, "v3", "later");
}

// M4: the processes start long before the voters' host names resolve.
#[test]
fn voters_and_nodes_wait_for_names_to_appear_and_then_need_no_restart() {
    let mut cluster = Cluster::new(3, 1);
    if !cluster.network.can_cut_or_skips("names that appear later") {
        return;
    }
    let host = |name: &str| format!("{name}.palisade.test");
    let peers = ["v1", "v2", "v3"].map(|name| (name.to_owned(), format!("{}:7001", host(name))));
    cluster.set_peers(&peers);
    cluster.start_all();
    for name in ["v1", "v2", "v3"] {
        cluster.until(&format!("{name} answers"), || cluster.status(name) != Value::Null);
        // Wait longer than the voter timeout, so that the missing majority is not just a startup
        // state.
        cluster.until("the names were looked up many times", || {
            cluster.status(name)["age_ms"].as_u64() > Some(3000)
        });
        assert_eq!(cluster.status(name)["majority"]["held"], false);
        let ready = cluster.get(name, "/ready/voter");
        assert_eq!(ready.status, 503, "{ready:?}");
        assert!(ready.text.contains("missing"), "it says what is missing: {ready:?}");
    }
    let ready = cluster.get("n1", "/ready/data");
    assert_eq!(ready.status, 503, "{ready:?}");

    let hosts = ["v1", "v2", "v3"].map(|name| (host(name), name));
    let hosts = hosts.each_ref().map(|(host, name)| (host.as_str(), *name));
    for place in cluster.names() {
        cluster.network.set_hosts(&place, &hosts);
    }

    cluster.until_held();
    cluster.until_serving();
    create(&cluster, "n1", "orders");
}

// M6: the leader is isolated and another takes over. When the old leader is reconnected, it must
// catch up without receiving any request.
#[test]
fn isolated_leader_catches_up_without_any_request() {
    let cluster = Cluster::formed(3, 0);
    if !cluster.network.can_cut_or_skips("an isolated leader") {
        return;
    }
    let old = cluster.until_held();
    let others: Vec<String> = cluster.names().into_iter().filter(|name| *name != old).collect();
    let others: Vec<&str> = others.iter().map(String::as_str).collect();

    cluster.network.isolate(&old);
    // This request reaches the old leader while it still believes that it leads.
    let pending = cluster.post(&old, "/v1/streams", &json!({"name": "pending"}));
    assert!(pending.took < TWO_SECONDS + Duration::from_millis(200), "{pending:?}");
    assert_ne!(pending.json["outcome"], "admitted", "{pending:?}");
    let new = cluster.until_led(&others);
    cluster.until("the old leader says that it leads no more", || {
        let majority = &cluster.status(&old)["majority"];
        majority["held"] == false && majority["leader"] == Value::Null
    });
    let registered = cluster.palisade(&others, &["stream", "list"]);
    assert_eq!(registered.code, 0, "{registered:?}");
    cluster.until("it has been away for a while", || {
        cluster.status(&old)["age_ms"].as_u64() > Some(5000)
    });

    cluster.network.rejoin(&old);

    let applied = |status: &Value, name: &str| {
        let voters = status["voters"].as_array().cloned().unwrap_or_default();
        voters.into_iter().find(|v| v["name"] == name).and_then(|v| v["applied_index"].as_u64())
    };
    let target = applied(&cluster.status(&new), &new);
    let took = cluster.until_within(FEW_ELECTIONS, "it is current", || {
        let status = cluster.status(&old);
        status["majority"]["held"] == true && applied(&status, &old) >= target
    });
    eprintln!("current again after {took:?}");
    // The pending request was admitted either once or never, and all voters agree on which.
    let operation = pending.json["operation_id"].as_str().map(str::to_owned);
    if let Some(operation) = operation {
        let path = format!("/v1/operations/{operation}");
        let names = cluster.names();
        let seen: Vec<u16> = names.iter().map(|name| cluster.get(name, &path).status).collect();
        assert!(seen.iter().all(|status| *status == seen[0]), "{seen:?}");
    }
}

// M7: of five voters, the old leader reaches only one, the bridge. The bridge and the rest reach
// each other.
#[test]
fn a_leader_that_only_reaches_a_bridge_is_replaced_and_renews_no_lease() {
    let cluster = Cluster::formed(5, 1);
    if !cluster.network.can_cut_or_skips("a bridge partition") {
        return;
    }
    let old = cluster.until_held();
    let others: Vec<String> =
        cluster.names().into_iter().filter(|n| n.starts_with('v') && *n != old).collect();
    let (bridge, rest) = others.split_first().unwrap();
    cluster.until("the node's session is with the leader", || {
        cluster.get("n1", "/v1/node").json["voter"] == old.as_str()
    });

    // The node reaches only the old leader, so any further lease could only come from that leader.
    for voter in rest {
        cluster.network.cut(&old, voter);
        cluster.network.cut("n1", voter);
    }
    cluster.network.cut("n1", bridge);
    let seen: Vec<&str> = others.iter().map(String::as_str).collect();
    cluster.until_led(&seen);
    let name = "only-once";
    let first = create(&cluster, &rest[0], name);
    let again = cluster.post(&rest[1], "/v1/streams", &json!({"name": name}));
    assert_eq!(again.json["reason"], "stream_exists", "{again:?}");

    cluster.until("the node's lease has run out", || {
        cluster.get("n1", "/v1/node").json["lease"]["is_usable"] == false
    });
    let renewals = || cluster.get("n1", "/v1/node").json["lease"]["renewals"].as_u64();
    let before = renewals();
    cluster.until("the node has been refused for a while", || {
        cluster.get("n1", "/v1/node").json["metadata_age_ms"].as_u64() > Some(6000)
    });
    assert_eq!(renewals(), before, "the old leader renews nothing");

    for voter in &others {
        cluster.network.restore_link(&old, voter);
        cluster.network.restore_link("n1", voter);
    }
    cluster.until_held();
    cluster.until_serving();
    for voter in cluster.names().iter().filter(|name| name.starts_with('v')) {
        cluster.until("all have the stream once", || {
            let listed = cluster.get(voter, "/v1/streams").json;
            let found = listed.as_array().into_iter().flatten().filter(|s| s["name"] == name);
            found.map(|s| s["uuid"].clone()).collect::<Vec<_>>() == [first.json["stream"].clone()]
        });
    }
}

// The node's first voter is cut off from the other voters, but not from the node.
#[test]
fn one_voter_that_is_cut_off_does_not_speak_for_the_majority() {
    let cluster = Cluster::formed(3, 1);
    if !cluster.network.can_cut_or_skips("a voter that only a node reaches") {
        return;
    }
    cluster.network.cut("v1", "v2");
    cluster.network.cut("v1", "v3");
    cluster.until_led(&["v2", "v3"]);
    cluster.until("the lone voter knows", || cluster.status("v1")["majority"]["held"] == false);

    cluster.until("the node has found a better informed one", || {
        cluster.status("n1")["majority"]["held"] == true
    });
    create(&cluster, "n1", "orders");
    assert_eq!(cluster.get("n1", "/ready/admin").status, 200);
}

// M21: the majority is lost and a node restarts. Then all processes are killed and restart in the
// worst order.
#[test]
fn everything_comes_back_in_whatever_order_it_starts() {
    let mut cluster = Cluster::formed(3, 1);
    create(&cluster, "v1", "orders");
    assert_eq!(append_and_read(&cluster, "orders", "kept"), ["kept"]);

    cluster.kill("v1");
    cluster.kill("v2");
    cluster.until("the majority is lost", || cluster.status("v3")["majority"]["held"] == false);
    cluster.kill("n1");
    cluster.start("n1");
    cluster.until("the node says why it does not serve", || {
        let ready = cluster.get("n1", "/ready/data");
        ready.status == 503 && !ready.text.trim().is_empty()
    });

    cluster.kill("v3");
    cluster.kill("n1");
    for name in ["n1", "v3", "v1", "v2"] {
        cluster.start(name);
        cluster.until(&format!("{name} answers"), || cluster.get(name, "/v1/status").status != 0);
    }
    cluster.until_held();
    cluster.until_serving();

    assert_eq!(append_and_read(&cluster, "orders", "new"), ["kept", "new"]);
}

/// Retries one append until it is acknowledged, and returns all records of the partition.
fn append_until_acknowledged(cluster: &Cluster, through: &str, record: &str) -> Vec<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let client = DataClient::new(DataClientConfig::new(vec![cluster.address(through)]));
    let found = std::cell::RefCell::new(Vec::new());
    cluster.until(&format!("{record} is acknowledged"), || {
        runtime.block_on(async {
            let mut batch = RecordBatch::builder();
            batch.push(record.as_bytes()).unwrap();
            let options = AppendOptions::default();
            if client.append("s", 0, batch.finish(), options).await.is_err() {
                return false;
            }
            let Ok(read) = client.read("s", 0, 0, 1 << 20, Duration::ZERO).await else {
                return false;
            };
            let records = read.batches.iter().flat_map(|batch| batch.records());
            let text = records.map(|(_, record)| String::from_utf8_lossy(record).into_owned());
            *found.borrow_mut() = text.collect();
            true
        })
    });
    found.into_inner()
}

// PROTOCOL 27: only the lost voters and one of the new replicas knew that the partition was
// reassigned.
#[test]
fn after_a_recovery_records_are_found_where_only_the_lost_voters_knew_them() {
    let mut cluster = Cluster::new(3, 4);
    for name in ["v1", "v2", "v3", "n1", "n2", "n3"] {
        cluster.start(name);
    }
    cluster.until_held();
    cluster.until_serving();
    let stream = json!({"name": "s", "replicas": 3});
    assert_eq!(cluster.post("v1", "/v1/streams", &stream).json["outcome"], "admitted");
    append_until_acknowledged(&cluster, "n1", "first");
    // Only v1's current metadata will survive.
    assert!(cluster.terminate("v1").success());
    let disk = cluster.directory("v1");
    let kept = cluster.directory("v1").with_extension("kept");
    let copied = std::process::Command::new("cp").arg("-r").args([&disk, &kept]).status().unwrap();
    assert!(copied.success());

    cluster.start("n4");
    cluster.until_led(&["v2", "v3"]);
    cluster.until_serving();
    let moved = ["partition", "replicas", "s/0", "--nodes", "n2,n3,n4", "--deadline", "20s"];
    let moved = cluster.palisade(&["v2", "v3"], &moved);
    assert_eq!(moved.code, 0, "{}", moved.stderr);
    append_until_acknowledged(&cluster, "n4", "second");
    cluster.kill("n3");
    append_until_acknowledged(&cluster, "n4", "third");
    for name in cluster.running() {
        cluster.kill(&name);
    }
    std::fs::remove_dir_all(&disk).unwrap();
    std::fs::rename(&kept, &disk).unwrap();
    let recover = |command: &str, more: &[&str]| {
        let directory = disk.to_str().unwrap();
        let mut arguments = vec!["recover", command, "--data-dir", directory];
        arguments.extend(more);
        let finished = cluster.palisade(&[], &arguments);
        assert_eq!(finished.code, 0, "{} {}", finished.json, finished.stderr);
        finished.json
    };
    let plan = recover("plan", &[]);
    recover("apply", &["--plan", plan["id"].as_str().unwrap()]);

    // n2 stays down. n1 and n3 are a quorum of the replica set that v1 knows, and they do not have
    // the third record.
    for name in ["v1", "n1", "n3", "n4"] {
        cluster.start(name);
    }
    cluster.until_led(&["v1"]);
    let mut found = append_until_acknowledged(&cluster, "n4", "fourth");

    // An append whose response was lost may be stored twice.
    found.dedup();
    assert_eq!(found, ["first", "second", "third", "fourth"]);
}
