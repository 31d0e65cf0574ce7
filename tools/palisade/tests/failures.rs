//! Fails owners, replicas and voters under load. There are three node and three voter processes,
//! each in its own network namespace.
//!
//! Every test ends by checking all writes and reads with `harness/history.rs`.

use std::time::{Duration, Instant};

use palisade_sidecar::client::DataError;

use crate::harness::Cluster;
use crate::harness::history::Load;
use crate::harness::partitions::{
    NODES, VOTERS, assert_explained, change, create, owned, owner, partition, until_replaced,
};
use crate::harness::pinned::Pinned;

/// The lease that the harness configures. An owner that is away for longer has lost its lease.
const LEASE: Duration = Duration::from_secs(2);

/// The election reasons that are valid when no move was requested.
const REPLACED: [&str; 4] = ["created", "owner-gone", "owner-failed", "new-incarnation"];

/// Checks that every append on the connection is fenced or has an unknown outcome. The final
/// history check verifies that none of them is in the log.
fn assert_none_acknowledged(pinned: &mut Pinned) -> Vec<DataError> {
    let refusals = pinned.refusals();
    eprintln!("the old owner answered {refusals:?}");
    let is_from_stale_owner =
        |refusal: &DataError| is_fenced(refusal) || *refusal == DataError::Unknown;
    assert!(refusals.iter().all(is_from_stale_owner), "{refusals:?}");
    refusals
}

/// An owner that has already given up its epoch responds with `NotOwner`.
fn is_fenced(refusal: &DataError) -> bool {
    matches!(refusal, DataError::Fenced { .. } | DataError::NotOwner)
}

/// Checks that new appends are refused before anything is written.
fn assert_fenced(pinned: &mut Pinned) {
    pinned.send_appends();
    let refusals = assert_none_acknowledged(pinned);
    assert!(refusals.iter().all(is_fenced), "{refusals:?}");
}

// M17: an owner is cut off from the voters but not from its clients. The second owner is also cut
// off from its replicas, so it cannot know that it was replaced while it appends. Then only its
// replica links are restored, so only the replicas can fence it.
#[test]
fn owner_without_voters_is_fenced_by_its_replicas() {
    let cluster = Cluster::formed(3, 3);
    if !cluster.network.can_cut_or_skips("an owner without voters") {
        return;
    }
    create(&cluster, "orders", 1, "serve-settled");
    let load = Load::start(&cluster, "orders", 1);

    for is_unaware in [false, true] {
        let old = owner(&cluster, "v1", "orders");
        let epoch = owned(&cluster, &old, "orders");
        let mut pinned = Pinned::to(&cluster, &old, "orders");
        let replicas = || NODES.into_iter().filter(|node| is_unaware && *node != old);
        replicas().chain(VOTERS).for_each(|other| cluster.network.cut(&old, other));
        until_replaced(&cluster, "orders", &old);
        eprintln!(
            "M17: {old} was cut off; clients went on after {:?}",
            load.wait_for_progress(&cluster)
        );

        pinned.send_appends();
        pinned.until_received();
        replicas().for_each(|replica| cluster.network.restore_link(&old, replica));

        let refusals = assert_none_acknowledged(&mut pinned);
        assert!(!is_unaware || refusals.contains(&DataError::Unknown), "it wrote none of them");
        assert_fenced(&mut pinned);
        VOTERS.iter().for_each(|voter| cluster.network.restore_link(&old, voter));
        cluster.until("it gives up what it owned", || owned(&cluster, &old, "orders") != epoch);
        cluster.until_serving();
        load.wait_for_progress(&cluster);
    }

    let written = load.finish_and_check();
    assert!(written.len() >= 3, "two owners were replaced: {written:?}");
    assert_explained(&cluster, "orders", &written, &REPLACED);
}

// M18: an owner is paused for three leases, with writes in flight that no replica received and more
// requests queued. The next owner is cut off from its replicas, but not from the voters or its
// clients. The third owner's link goes down without closing any connection.
#[test]
fn stale_owner_acknowledges_nothing() {
    let cluster = Cluster::formed(3, 3);
    if !cluster.network.can_cut_or_skips("a paused owner") {
        return;
    }
    create(&cluster, "orders", 1, "serve-settled");
    let load = Load::start(&cluster, "orders", 1);

    let stopped = owner(&cluster, "v1", "orders");
    let epoch = owned(&cluster, &stopped, "orders");
    let mut pinned = Pinned::to(&cluster, &stopped, "orders");
    let replicas = || NODES.into_iter().filter(|node| *node != stopped);
    replicas().for_each(|replica| cluster.network.cut_one_way(&stopped, replica));
    pinned.send_appends();
    pinned.until_received();
    cluster.pause(&stopped);
    let stopped_at = Instant::now();
    eprintln!(
        "M18: {stopped} was stopped; served again after {:?}",
        load.wait_for_progress(&cluster)
    );
    replicas().for_each(|replica| cluster.network.restore_link(&stopped, replica));
    pinned.send_appends();
    cluster.until("three leases have passed", || stopped_at.elapsed() > LEASE * 3);
    cluster.resume(&stopped);
    let refusals = assert_none_acknowledged(&mut pinned);
    assert!(refusals.contains(&DataError::Unknown), "no write was in flight");
    assert_fenced(&mut pinned);
    cluster.until("it gives up what it owned", || owned(&cluster, &stopped, "orders") != epoch);
    cluster.until_serving();
    load.wait_for_progress(&cluster);

    // This owner still reaches the voters and its clients, but no replica that could confirm a
    // write.
    let alone = owner(&cluster, "v1", "orders");
    let others = || NODES.into_iter().filter(|node| *node != alone);
    others().for_each(|other| cluster.network.cut(&alone, other));
    eprintln!(
        "{alone} lost its replicas; served again after {:?}",
        load.wait_for_progress(&cluster)
    );
    assert_ne!(owner(&cluster, "v1", "orders"), alone);
    others().for_each(|other| cluster.network.restore_link(&alone, other));
    cluster.until_serving();

    let gone = owner(&cluster, "v1", "orders");
    cluster.network.set_link(&gone, false);
    eprintln!(
        "the cable of {gone} was pulled; served again after {:?}",
        load.wait_for_progress(&cluster)
    );
    cluster.network.set_link(&gone, true);
    cluster.until_serving();

    let written = load.finish_and_check();
    assert!(written.len() >= 4, "three owners were replaced: {written:?}");
    assert_explained(&cluster, "orders", &written, &REPLACED);
}

// M20: a leader revokes a partition from a node that it cannot reach, and is deposed while that
// push is in flight. The next leader gives the partition back. Then the link is restored, and the
// stale push arrives.
#[test]
fn stale_push_of_a_deposed_leader_changes_nothing() {
    let mut cluster = Cluster::new(3, 3);
    if !cluster.network.can_cut_or_skips("pushes from a deposed leader") {
        return;
    }
    // A push is in flight only if the session lasts until the cut, and the leader until the pause.
    cluster.set_environment("PALISADE_PROFILE", "default");
    let timings = "lease=6s,heartbeat=250ms,election-min=1s,election-max=1200ms";
    cluster.set_environment("PALISADE_TIMINGS", timings);
    cluster.start_all();
    cluster.until_held();
    cluster.until_serving();
    create(&cluster, "orders", 1, "serve-settled");
    let load = Load::start(&cluster, "orders", 1);
    let deposed = cluster.until_held();
    let node = owner(&cluster, "v1", "orders");
    let others: Vec<&str> = VOTERS.into_iter().filter(|voter| *voter != deposed).collect();
    let status = || cluster.get(&node, "/v1/node").json;
    let first = status();

    cluster.network.cut(&deposed, &node);
    let to = NODES.into_iter().find(|other| *other != node).unwrap();
    change(&cluster, &VOTERS, &["partition", "move", "orders/0", "--to", to]);
    until_replaced(&cluster, "orders", &node);
    cluster.pause(&deposed);
    cluster.until_led(&others);
    cluster.until("the node has left its session for another", || {
        status()["sessions"].as_u64() > first["sessions"].as_u64()
    });
    cluster.until_serving();
    change(&cluster, &others, &["partition", "move", "orders/0", "--to", &node]);
    cluster.until("it owns the partition again", || {
        let epoch = owned(&cluster, &node, "orders");
        epoch.is_string() && epoch == partition(&cluster, others[0], "orders")["epoch"]
    });
    let before = status();
    let dropped = || cluster.metric(&node, "pushes_dropped_total");
    let dropped_before = dropped().unwrap();

    // The paused voter's kernel retransmits the push. If the voter were running, it might close the
    // socket first, and the reset would discard the unsent data.
    cluster.network.restore_link(&deposed, &node);
    cluster.until("the late push is counted", || dropped() > Some(dropped_before));
    cluster.resume(&deposed);
    cluster.until("the deposed leader has ended its sessions, or leads anew", || {
        cluster.metric(&deposed, "sessions") == Some(0) || cluster.until_held() == deposed
    });
    cluster.until_held();
    load.wait_for_progress(&cluster);

    let after = status();
    let applied = |status: &serde_json::Value| status["applied"]["index"].as_u64().unwrap();
    assert!(applied(&after) >= applied(&before), "{before} went back to {after}");
    assert_eq!(after["partitions"][0]["epoch"], before["partitions"][0]["epoch"]);
    let reasons = [&REPLACED[..], &["requested"]].concat();
    assert_explained(&cluster, "orders", &load.finish_and_check(), &reasons);
}

// Two voters are killed, and then the owner of a `self-elect` stream. M21: then all processes are
// killed and restart in the worst order, at first without a majority.
#[test]
fn a_self_elect_stream_outlives_majority_owner_and_power_cut() {
    let mut cluster = Cluster::formed(3, 3);
    create(&cluster, "elects", 1, "self-elect");
    create(&cluster, "settled", 1, "serve-settled");
    create(&cluster, "closed", 1, "fail-closed");
    let load = Load::start(&cluster, "elects", 1);
    let closed = Load::start(&cluster, "closed", 1);
    let settled = Load::start(&cluster, "settled", 1);

    cluster.kill("v1");
    cluster.kill("v2");
    cluster.until("the majority is lost", || cluster.status("v3")["majority"]["held"] == false);
    load.wait_for_progress(&cluster);
    settled.wait_for_progress(&cluster);
    assert_stops_with_its_lease(&cluster, "closed");
    let first = owner(&cluster, "v3", "elects");
    cluster.kill(&first);
    eprintln!(
        "{first} was killed; a successor served after {:?}",
        load.wait_for_progress(&cluster)
    );

    // Simulate a power cut, after which all nodes and one voter come back.
    for name in cluster.running() {
        cluster.kill(&name);
    }
    for name in ["n3", "n2", "n1", "v3"] {
        cluster.start(name);
    }
    eprintln!("M21: after a power cut, without a majority: {:?}", load.wait_for_progress(&cluster));
    NODES.iter().for_each(|node| assert_serves_or_says_why(&cluster, node));

    cluster.start("v1");
    cluster.start("v2");
    cluster.until_held();
    load.wait_for_progress(&cluster);
    settled.wait_for_progress(&cluster);
    closed.wait_for_progress(&cluster);
    let reasons = [&REPLACED[..], &["self-elected"]].concat();
    let written = load.finish_and_check();
    assert!(written.iter().any(|epoch| epoch.ballot() > 0), "a successor wrote: {written:?}");
    assert_explained(&cluster, "elects", &written, &reasons);
    assert_explained(&cluster, "settled", &settled.finish_and_check(), &REPLACED);
    assert_explained(&cluster, "closed", &closed.finish_and_check(), &REPLACED);
}

// The first successor is killed before any voter learns of it, so only the second successor's log
// records its epoch.
#[test]
fn history_records_every_self_elected_successor() {
    let mut cluster = Cluster::formed(3, 3);
    create(&cluster, "elects", 1, "self-elect");
    let load = Load::start(&cluster, "elects", 1);
    cluster.kill("v1");
    cluster.kill("v2");

    for _ in 0..2 {
        load.wait_for_progress(&cluster);
        let serving = NODES.into_iter().find(|node| owned(&cluster, node, "elects").is_string());
        let serving = serving.expect("a node has acknowledged an append");
        cluster.kill(serving);
        until_replaced(&cluster, "elects", serving);
        load.wait_for_progress(&cluster);
        cluster.start(serving);
    }
    cluster.start_all();
    cluster.until_held();
    load.wait_for_progress(&cluster);

    let written = load.finish_and_check();
    assert!(written.iter().filter(|epoch| epoch.ballot() > 0).count() >= 2, "{written:?}");
    let reasons = [&REPLACED[..], &["self-elected"]].concat();
    assert_explained(&cluster, "elects", &written, &reasons);
}

fn assert_stops_with_its_lease(cluster: &Cluster, stream: &str) {
    let node = owner(cluster, "v3", stream);
    cluster.until("the lease has run out", || {
        cluster.get(&node, "/v1/node").json["lease"]["is_usable"] == false
    });
    let mut pinned = Pinned::to(cluster, &node, stream);
    pinned.send_appends();
    assert_eq!(pinned.refusals(), [DataError::LeaseExpired]);
}

/// A node that started without v1 and v2 either serves the `self-elect` stream or names the missing
/// voters. It serves no other stream.
fn assert_serves_or_says_why(cluster: &Cluster, node: &str) {
    cluster.until(&format!("{node} serves, or says that the majority is lost"), || {
        let ready = cluster.get(node, "/ready/data");
        if owned(cluster, node, "elects").is_string() {
            return ready.status == 200;
        }
        let why = "no metadata majority: 1 of 2 voters needed are live; missing v1, v2";
        ready.status == 503 && ready.text.contains(why)
    });
    for stream in ["settled", "closed"] {
        let epoch = owned(cluster, node, stream);
        assert!(
            epoch.is_null(),
            "{node} owns {epoch}: no node may own it before the majority is back"
        );
        let mut pinned = Pinned::to(cluster, node, stream);
        pinned.send_appends();
        assert_eq!(pinned.refusals(), [DataError::NotOwner], "{stream} at {node}");
    }
}

// A follower's replica directory is removed while the node is down. An empty replica must not vote
// in its place. The node can rejoin after it has been removed from the replica set.
#[test]
fn replica_with_a_missing_directory_is_reported_and_rebuilt() {
    let mut cluster = Cluster::formed(3, 3);
    create(&cluster, "orders", 1, "serve-settled");
    let load = Load::start(&cluster, "orders", 1);
    let owner = owner(&cluster, "v1", "orders");
    let lost = NODES.into_iter().find(|node| *node != owner).unwrap();
    cluster.kill(lost);
    let directory = cluster.directory(lost);
    std::fs::remove_dir_all(directory.join("streams")).expect("the node has a replica");
    let verified = cluster.palisade(&VOTERS, &["log", "verify", directory.to_str().unwrap()]);
    assert_eq!(verified.code, 1, "{verified:?}");
    assert!(format!("{verified:?}").contains("missing"), "{verified:?}");
    cluster.start(lost);
    let missing = |cluster: &Cluster| {
        let missing = &cluster.get(lost, "/v1/node").json["missing"];
        missing.as_array().map(Vec::len)
    };
    cluster.until("it reports the missing replica", || missing(&cluster) == Some(1));
    load.wait_for_progress(&cluster);

    let others: Vec<&str> = NODES.into_iter().filter(|node| *node != lost).collect();
    let name = |nodes: &str| {
        let named = ["partition", "replicas", "orders/0", "--nodes", nodes];
        let answer = cluster.palisade(&VOTERS, &named);
        assert_eq!(answer.code, 0, "{answer:?}");
    };
    name(&others.join(","));
    cluster.until("it is removed from the replica set", || missing(&cluster) == Some(0));
    name(&NODES.join(","));
    cluster.until("it is a member again", || {
        let partition = partition(&cluster, "v1", "orders");
        let replicas = partition["replicas"].as_array().map(Vec::len);
        replicas == Some(3) && partition["joining"].as_array().is_none_or(Vec::is_empty)
    });
    cluster.kill(&owner);
    load.wait_for_progress(&cluster);
    load.finish_and_check();
}
