//! Checks from outside what each stream policy does when two of three voter processes are killed.
//! See "When the majority is lost" in docs/OPERATIONS.md.

use palisade_engine::RecordBatch;
use std::time::Duration;

use crate::harness::history::append_one;
use crate::harness::partitions::{NODES, change, create, owned, owner};
use crate::harness::{Cluster, TIMEOUT, TWO_SECONDS};
use palisade_sidecar::client::{AppendOptions, DataClient, DataClientConfig};
use serde_json::{Value, json};

/// A blocking client for the data port of `n1`.
struct Client {
    runtime: tokio::runtime::Runtime,
    data: DataClient,
}

impl Client {
    fn of(cluster: &Cluster) -> Client {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let data = DataClient::new(DataClientConfig::new(vec![cluster.address("n1")]));
        Client { runtime, data }
    }

    /// Appends one record to the first partition, and returns its offset or the error.
    fn append(&self, stream: &str) -> Result<u64, String> {
        let mut batch = RecordBatch::builder();
        batch.push(b"record").unwrap();
        let append = self.data.append(stream, 0, batch.finish(), AppendOptions::default());
        let appended = self.runtime.block_on(append).map_err(|error| error.to_string())?;
        Ok(appended.base_offset)
    }

    /// Returns the number of records in the first partition.
    fn read(&self, stream: &str) -> Result<usize, String> {
        let read = self.data.read(stream, 0, 0, 1 << 20, Duration::ZERO);
        let read = self.runtime.block_on(read).map_err(|error| error.to_string())?;
        Ok(read.batches.iter().map(|batch| batch.records().count()).sum())
    }
}

fn lines(status: &Value, list: &str) -> String {
    let lines = status[list].as_array().into_iter().flatten();
    lines.filter_map(Value::as_str).collect::<Vec<_>>().join("\n")
}

/// Checks that every kind of change is refused promptly and with the voter counts, through the CLI
/// and over HTTP.
fn changes_are_refused(cluster: &Cluster, asked: &str) {
    let changes: [&[&str]; 7] = [
        &["stream", "create", "later"],
        &["stream", "create", "later", "--dry-run"],
        &["stream", "set", "orders", "--policy", "fail-closed"],
        &["stream", "grow", "orders", "--partitions", "5"],
        &["stream", "delete", "orders"],
        &["stream", "delete", "never-was"],
        &["config", "set", "canary.interval", "2s"],
    ];
    for change in changes {
        let answer = cluster.palisade(&[asked], &[change, &["--deadline", "2s"]].concat());
        assert_eq!((answer.code, &answer.json["reason"]), (3, &json!("no_majority")), "{answer:?}");
        assert_eq!(answer.json["needed"], 2, "{answer:?}");
        assert!(answer.json["retry_after_ms"].as_u64() > Some(0), "{answer:?}");
    }
    let over_http = cluster.post(asked, "/v1/streams", &json!({"name": "later"}));
    assert_eq!((over_http.status, &over_http.json["outcome"]), (503, &json!("refused")));
    assert!(over_http.took < TWO_SECONDS, "{over_http:?}");
}

#[test]
fn each_policy_behaves_as_documented_and_recovers() {
    let mut cluster = Cluster::formed(3, 1);
    let all = ["v1", "v2", "v3"];
    for (stream, policy) in [("ledger", "fail-closed"), ("orders", "serve-settled")] {
        let create = ["stream", "create", stream, "--partitions", "2", "--policy", policy];
        let created = cluster.palisade(&all, &create);
        assert_eq!(created.code, 0, "{created:?}");
    }
    let client = Client::of(&cluster);
    assert_eq!((client.append("ledger"), client.append("orders")), (Ok(0), Ok(0)));
    let held = cluster.palisade(&["v3"], &["status"]);
    assert_eq!((held.code, lines(&held.json, "stops").as_str()), (0, ""), "{held:?}");

    cluster.kill("v1");
    cluster.kill("v2");
    for asked in ["v3", "n1"] {
        cluster.until("it knows", || cluster.status(asked)["majority"]["held"] == false);
        changes_are_refused(&cluster, asked);
        assert_eq!(cluster.get(asked, "/ready/admin").status, 503);
    }
    let status = cluster.status("v3");
    let majority = &status["majority"];
    assert_eq!(
        (&majority["live"], &majority["needed"], &majority["margin"]),
        (&json!(1), &json!(2), &json!(-1))
    );
    assert_eq!((&majority["missing"], &majority["leader"]), (&json!(["v1", "v2"]), &Value::Null));

    // `serve-settled` continues. `fail-closed` stops when its lease expires, and reports why.
    cluster.until("the leases have ended", || client.append("ledger").is_err());
    // Until its clock's next tick, the owner still admits appends, but it acknowledges none of
    // them.
    cluster.until("it says why", || client.append("ledger").unwrap_err().contains("lease"));
    assert!(client.read("ledger").is_err(), "a fail-closed owner without a lease reads nothing");
    assert_eq!(client.append("orders"), Ok(1));
    // The node stays ready for a load balancer, because it still serves a partition.
    assert_eq!(cluster.get("n1", "/ready/data").status, 200);
    assert_eq!(client.read("orders"), Ok(2));
    for asked in ["v3", "n1"] {
        cluster.until("the lists say the same", || {
            let status = cluster.status(asked);
            let continues = lines(&status, "continues");
            let stops = lines(&status, "stops");
            stops.contains("ledger (fail-closed)") && continues.contains("orders (serve-settled)")
        });
    }
    let listed = cluster.palisade(&["v3"], &["stream", "list"]);
    assert_eq!((listed.code, listed.json.as_array().map(Vec::len)), (0, Some(2)), "{listed:?}");

    // The owner dies too. No replica takes over, and the owner later restarts on its own directory.
    cluster.kill("n1");
    assert!(client.append("orders").is_err());
    cluster.start("v1");
    cluster.start("v2");
    cluster.start("n1");
    cluster.until_held();
    cluster.until_serving();
    let created = cluster.palisade(&all, &["stream", "create", "later", "--deadline", "10s"]);
    assert_eq!(created.code, 0, "{created:?}");
    cluster.until("both streams take records again", || {
        client.append("ledger").is_ok() && client.append("orders").is_ok()
    });
    assert!(client.read("orders").unwrap() >= 3, "nothing that was acknowledged is gone");
}

#[test]
fn owner_with_dead_followers_is_reported_as_stopped() {
    let mut cluster = Cluster::formed(3, 3);
    create(&cluster, "orders", 1, "self-elect");
    owner(&cluster, "v1", "orders");
    cluster.kill("v2");
    cluster.kill("v3");
    let owner = owner(&cluster, "v1", "orders");

    NODES.iter().filter(|node| **node != owner).for_each(|node| cluster.kill(node));

    cluster.until("the voter that is left says so", || {
        let status = cluster.status("v1");
        lines(&status, "stops").contains("orders (self-elect): too few live replicas")
            && !lines(&status, "continues").contains("orders")
    });
    assert_eq!(cluster.metric("v1", r#"partitions_without_quorum{policy="self-elect"}"#), Some(1));
    let found = cluster.palisade(&["v1"], &["doctor"]).json.to_string();
    assert!(found.contains("partitions_not_served"), "{found}");
}

#[test]
fn isolated_owner_reports_it_without_any_voter() {
    let mut cluster = Cluster::formed(1, 3);
    create(&cluster, "orders", 1, "serve-settled");
    let client = Client::of(&cluster);
    cluster.until("it is served", || client.append("orders").is_ok());
    // Without a voter, a node that has not yet heard of the partition never opens it.
    cluster.until("every node has the record", || {
        NODES.iter().all(|node| {
            let status = cluster.get(node, "/v1/node").json;
            status["partitions"][0]["watermarks"]["durable"].as_u64() > Some(0)
        })
    });
    cluster.kill("v1");
    // Until now, the voter could replace an owner that was slow to report.
    let owners = || NODES.iter().filter(|node| owned(&cluster, node, "orders").is_string());
    cluster.until("there is one owner", || owners().count() == 1);
    let owner = owners().next().unwrap().to_string();
    let followers = || NODES.iter().filter(|node| **node != owner);

    followers().for_each(|node| cluster.pause(node));

    let printed = format!("1 partition of orders: {owner} reaches too few replicas");
    // A busy disk is reported first.
    cluster.until("it is not ready, for this reason", || {
        let ready = cluster.get(&owner, "/ready/data");
        ready.status == 503 && ready.text.contains(&printed)
    });
    assert!(lines(&cluster.status(&owner), "stops").contains(&printed));
    cluster.until("it makes no promise based on stale metadata", || {
        let continues = lines(&cluster.status(&owner), "continues");
        continues.lines().filter(|line| line.contains("orders")).all(|line| line.contains("unless"))
    });
    assert_eq!(cluster.metric(&owner, "partitions_cut_off"), Some(1));

    followers().take(1).for_each(|node| cluster.resume(node));

    cluster.until("it is ready again", || cluster.get(&owner, "/ready/data").status == 200);
    assert!(!lines(&cluster.status(&owner), "stops").contains(&printed));
    assert_eq!(cluster.metric(&owner, "partitions_cut_off"), Some(0));
}

#[test]
fn restarted_owner_is_not_reported_as_serving() {
    let mut cluster = Cluster::formed(3, 3);
    create(&cluster, "orders", 1, "serve-settled");
    owner(&cluster, "v1", "orders");
    cluster.kill("v2");
    cluster.kill("v3");
    let owner = owner(&cluster, "v1", "orders");
    let has_silent = |status: &Value| {
        status["nodes"].as_array().unwrap().iter().any(|node| node["silent"] == true)
    };
    cluster.kill(&owner);
    cluster.until("it is reported as silent", || {
        let status = cluster.status("v1");
        has_silent(&status) && lines(&status, "stops").contains("no live owner")
    });

    cluster.start(&owner);

    cluster.until("it reports again", || !has_silent(&cluster.status("v1")));
    cluster.until("it has heard from a voter", || cluster.status(&owner)["majority"]["live"] == 1);
    let status = cluster.status("v1");
    assert!(lines(&status, "stops").contains("orders (serve-settled): no live owner"), "{status}");
}

#[test]
fn a_drill_shows_leases_that_have_ended() {
    let cluster = Cluster::formed(3, 3);
    create(&cluster, "ledger", 1, "fail-closed");
    owner(&cluster, "v1", "ledger");

    let drill = cluster.palisade(&["v1"], &["drill", "lose-majority", "--for", "600s"]);

    assert_eq!(drill.code, 0, "{drill:?}");
    for name in cluster.names() {
        cluster.until("every process reports the expired leases", || {
            lines(&cluster.status(&name), "stops")
                .contains("(fail-closed): their leases have ended")
        });
    }
}

/// Fails the owner as soon as the nodes know that the majority is lost, and returns the time until
/// another node owns the partition. The lease is the default one, so a successor that waited for
/// one and a half leases would need more than six seconds.
fn time_self_election(fail: impl FnOnce(&mut Cluster, &str)) -> Duration {
    let mut cluster = Cluster::new(3, 3);
    cluster.change_timings("lease=4s,renew=500ms,node-silent=1500ms");
    cluster.start_all();
    cluster.until_held();
    cluster.until_serving();
    create(&cluster, "orders", 1, "self-elect");
    append_one(&NODES.map(|node| cluster.address(node)), "orders", "before");
    let old = owner(&cluster, "v3", "orders");
    let others: Vec<_> = NODES.into_iter().filter(|node| *node != old).collect();
    cluster.kill("v1");
    cluster.kill("v2");
    cluster.until("the nodes know that too few voters are live", || {
        others.iter().all(|node| cluster.status(node)["majority"]["live"] == 1)
    });

    fail(&mut cluster, &old);
    let epochs = || others.iter().map(|node| owned(&cluster, node, "orders"));
    let took = cluster.until_within(TIMEOUT, "a successor", || epochs().any(|it| it.is_string()));

    let addresses: Vec<_> = others.iter().map(|node| cluster.address(node)).collect();
    assert_eq!(append_one(&addresses, "orders", "after"), 1);
    let epochs: Vec<_> = epochs().filter_map(|epoch| epoch.as_str().map(str::to_owned)).collect();
    assert_eq!(epochs.len(), 1, "{epochs:?}");
    assert_eq!(epochs[0].split('.').nth(1), Some("1"), "the first ballot won: {epochs:?}");
    eprintln!("a successor owned the partition after {took:?}");
    took
}

#[test]
fn a_successor_does_not_wait_out_the_lease_of_a_killed_owner() {
    let took = time_self_election(|cluster, owner| cluster.kill(owner));

    assert!(took < 3 * TWO_SECONDS, "{took:?}");
}

#[test]
fn a_successor_does_not_wait_out_the_lease_of_a_silent_owner() {
    let took = time_self_election(|cluster, owner| cluster.pause(owner));

    assert!(took < 3 * TWO_SECONDS, "{took:?}");
}

/// The followers are paused, so the leader that receives the release cannot finish the move before
/// it is killed.
#[test]
fn a_new_leader_learns_that_a_fail_closed_owner_has_released_its_partition() {
    const LEASE: Duration = Duration::from_secs(40);
    let mut cluster = Cluster::new(3, 3);
    cluster.change_timings("lease=40s,node-silent=15s");
    cluster.start_all();
    let leader = cluster.until_held();
    cluster.until_serving();
    create(&cluster, "ledger", 1, "fail-closed");
    let addresses = NODES.map(|node| cluster.address(node));
    append_one(&addresses, "ledger", "before");
    let old = owner(&cluster, &leader, "ledger");
    let others: Vec<_> = NODES.into_iter().filter(|node| *node != old).collect();
    others.iter().for_each(|node| cluster.pause(node));
    change(&cluster, &[&leader], &["partition", "move", "ledger/0", "--to", others[0]]);
    cluster.until("the owner releases it", || owned(&cluster, &old, "ledger").is_null());

    cluster.kill(&leader);
    others.iter().for_each(|node| cluster.resume(node));

    cluster.until_within(LEASE / 2, "the partition has an owner", || {
        NODES.iter().any(|node| owned(&cluster, node, "ledger").is_string())
    });
    assert_eq!(append_one(&addresses, "ledger", "after"), 1);
}
