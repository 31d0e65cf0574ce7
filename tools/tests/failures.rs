//! Owners, replicas and voters fail under load: three real nodes and three real voters, each in a network namespace.
//!
//! Every test ends with the judgement of `harness/history.rs` over everything that was written and read meanwhile.

use std::time::{Duration, Instant};

use palisade_sidecar::client::DataError;

use crate::harness::Cluster;
use crate::harness::history::Load;
use crate::harness::partitions::{
    NODES, VOTERS, assert_explained, change, create, owned, owner, partition, until_replaced,
};
use crate::harness::pinned::Pinned;

/// The lease of the harness; whoever is away for longer has no right to anything.
const LEASE: Duration = Duration::from_secs(2);

/// Why an owner that nobody asked to leave is replaced.
const REPLACED: [&str; 4] = ["created", "owner-gone", "owner-failed", "new-incarnation"];

/// Every append on the connection is refused as a replaced owner's, or ends in doubt. That none of them is in the log is
/// for the judge to find.
fn assert_none_acknowledged(pinned: &mut Pinned) -> Vec<DataError> {
    let refusals = pinned.refusals();
    eprintln!("the old owner answered {refusals:?}");
    let is_of_replaced = |refusal: &DataError| is_fenced(refusal) || *refusal == DataError::Unknown;
    assert!(refusals.iter().all(is_of_replaced), "{refusals:?}");
    refusals
}

/// An owner that has given up its epoch already says that it is none.
fn is_fenced(refusal: &DataError) -> bool {
    matches!(refusal, DataError::Fenced { .. } | DataError::NotOwner)
}

/// What is appended from now on is refused before anything is written.
fn assert_fenced(pinned: &mut Pinned) {
    pinned.send_appends();
    let refusals = assert_none_acknowledged(pinned);
    assert!(refusals.iter().all(is_fenced), "{refusals:?}");
}

// M17: an owner loses the voters, not its clients. The next one loses its copies as well, so that it is certain to know
// nothing while it appends; then it gets back the copies alone, and only they can fence it.
#[test]
fn an_owner_without_voters_is_fenced_by_its_copies() {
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
        let copies = || NODES.into_iter().filter(|node| is_unaware && *node != old);
        copies().chain(VOTERS).for_each(|other| cluster.network.cut(&old, other));
        until_replaced(&cluster, "orders", &old);
        eprintln!("M17: {old} was cut off; clients went on after {:?}", load.goes_on(&cluster));

        pinned.send_appends();
        pinned.until_taken();
        copies().for_each(|copy| cluster.network.mend(&old, copy));

        let refusals = assert_none_acknowledged(&mut pinned);
        assert!(!is_unaware || refusals.contains(&DataError::Unknown), "it wrote none of them");
        assert_fenced(&mut pinned);
        VOTERS.iter().for_each(|voter| cluster.network.mend(&old, voter));
        cluster.until("it gives up what it owned", || owned(&cluster, &old, "orders") != epoch);
        cluster.until_serving();
        load.goes_on(&cluster);
    }

    let written = load.finish_and_judge();
    assert!(written.len() >= 3, "two owners were replaced: {written:?}");
    assert_explained(&cluster, "orders", &written, &REPLACED);
}

// M18: an owner stands still for three leases, with writes in flight that no copy got and requests queued behind them.
// Another one loses its copies, and neither the voters nor its clients.
// And a machine is gone without a goodbye: its cable is pulled.
#[test]
fn who_was_replaced_unawares_gets_nothing_acknowledged() {
    let cluster = Cluster::formed(3, 3);
    if !cluster.network.can_cut_or_skips("an owner that stands still") {
        return;
    }
    create(&cluster, "orders", 1, "serve-settled");
    let load = Load::start(&cluster, "orders", 1);

    let stopped = owner(&cluster, "v1", "orders");
    let epoch = owned(&cluster, &stopped, "orders");
    let mut pinned = Pinned::to(&cluster, &stopped, "orders");
    let copies = || NODES.into_iter().filter(|node| *node != stopped);
    copies().for_each(|copy| cluster.network.cut_one_way(&stopped, copy));
    pinned.send_appends();
    pinned.until_taken();
    cluster.pause(&stopped);
    let stopped_at = Instant::now();
    eprintln!("M18: {stopped} was stopped; served again after {:?}", load.goes_on(&cluster));
    copies().for_each(|copy| cluster.network.mend(&stopped, copy));
    pinned.send_appends();
    cluster.until("three leases have passed", || stopped_at.elapsed() > LEASE * 3);
    cluster.resume(&stopped);
    let refusals = assert_none_acknowledged(&mut pinned);
    assert!(refusals.contains(&DataError::Unknown), "no write was in flight");
    assert_fenced(&mut pinned);
    cluster.until("it gives up what it owned", || owned(&cluster, &stopped, "orders") != epoch);
    cluster.until_serving();
    load.goes_on(&cluster);

    // It keeps the voters and its clients, and has nobody to acknowledge with.
    let alone = owner(&cluster, "v1", "orders");
    let others = || NODES.into_iter().filter(|node| *node != alone);
    others().for_each(|other| cluster.network.cut(&alone, other));
    eprintln!("{alone} lost its copies; served again after {:?}", load.goes_on(&cluster));
    assert_ne!(owner(&cluster, "v1", "orders"), alone);
    others().for_each(|other| cluster.network.mend(&alone, other));
    cluster.until_serving();

    let gone = owner(&cluster, "v1", "orders");
    cluster.network.set_link(&gone, false);
    eprintln!("the cable of {gone} was pulled; served again after {:?}", load.goes_on(&cluster));
    cluster.network.set_link(&gone, true);
    cluster.until_serving();

    let written = load.finish_and_judge();
    assert!(written.len() >= 4, "three owners were replaced: {written:?}");
    assert_explained(&cluster, "orders", &written, &REPLACED);
}

// M20: a leader takes a partition from a node that it does not reach, and is deposed with that push on its way. The next
// one gives the partition back. Then the link is mended, and the push arrives.
#[test]
fn what_a_deposed_leader_had_queued_changes_nothing() {
    let cluster = Cluster::formed(3, 3);
    if !cluster.network.can_cut_or_skips("pushes of a deposed leader") {
        return;
    }
    create(&cluster, "orders", 1, "serve-settled");
    let load = Load::start(&cluster, "orders", 1);
    let (deposed, node) = (cluster.until_held(), owner(&cluster, "v1", "orders"));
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

    // Its kernel sends the push again. Awake, the voter might close first, and a reset would take what is unsent.
    cluster.network.mend(&deposed, &node);
    cluster.until("the late push is counted", || dropped() > Some(dropped_before));
    cluster.resume(&deposed);
    cluster.until("the deposed leader has ended its sessions, or leads anew", || {
        cluster.metric(&deposed, "sessions") == Some(0) || cluster.until_held() == deposed
    });
    cluster.until_held();
    load.goes_on(&cluster);

    let after = status();
    let applied = |status: &serde_json::Value| status["applied"]["index"].as_u64().unwrap();
    assert!(applied(&after) >= applied(&before), "{before} went back to {after}");
    assert_eq!(after["partitions"][0]["epoch"], before["partitions"][0]["epoch"]);
    let reasons = [&REPLACED[..], &["requested"]].concat();
    assert_explained(&cluster, "orders", &load.finish_and_judge(), &reasons);
}

// Two voters are killed, then the owner: the stream was told beforehand what to do. M21: then everything dies, and comes
// back in the worst order, at first without a majority.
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
    load.goes_on(&cluster);
    settled.goes_on(&cluster);
    assert_stops_with_its_lease(&cluster, "closed");
    let first = owner(&cluster, "v3", "elects");
    cluster.kill(&first);
    eprintln!("{first} was killed; a successor served after {:?}", load.goes_on(&cluster));

    // Power fails. All nodes come back, and one voter.
    for name in cluster.running() {
        cluster.kill(&name);
    }
    for name in ["n3", "n2", "n1", "v3"] {
        cluster.start(name);
    }
    eprintln!("M21: after a power cut, without a majority: {:?}", load.goes_on(&cluster));
    NODES.iter().for_each(|node| assert_serves_or_says_why(&cluster, node));

    cluster.start("v1");
    cluster.start("v2");
    cluster.until_held();
    load.goes_on(&cluster);
    settled.goes_on(&cluster);
    closed.goes_on(&cluster);
    let reasons = [&REPLACED[..], &["self-elected"]].concat();
    let written = load.finish_and_judge();
    assert!(written.iter().any(|epoch| epoch.ballot() > 0), "a successor wrote: {written:?}");
    assert_explained(&cluster, "elects", &written, &reasons);
    assert_explained(&cluster, "settled", &settled.finish_and_judge(), &REPLACED);
    assert_explained(&cluster, "closed", &closed.finish_and_judge(), &REPLACED);
}

// The first successor is killed before any voter can hear of it: only the log of the second one knows.
#[test]
fn the_history_tells_of_every_successor_that_elected_itself() {
    let mut cluster = Cluster::formed(3, 3);
    create(&cluster, "elects", 1, "self-elect");
    let load = Load::start(&cluster, "elects", 1);
    cluster.kill("v1");
    cluster.kill("v2");

    for _ in 0..2 {
        load.goes_on(&cluster);
        let serving = NODES.into_iter().find(|node| owned(&cluster, node, "elects").is_string());
        let serving = serving.expect("somebody has acknowledged");
        cluster.kill(serving);
        until_replaced(&cluster, "elects", serving);
        load.goes_on(&cluster);
        cluster.start(serving);
    }
    cluster.start_all();
    cluster.until_held();
    load.goes_on(&cluster);

    let written = load.finish_and_judge();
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

/// A node that was started without v1 and v2 serves what elects itself, or names them. It serves no other stream.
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
        assert!(epoch.is_null(), "{node} owns {epoch}: nobody may before the majority is back");
        let mut pinned = Pinned::to(cluster, node, stream);
        pinned.send_appends();
        assert_eq!(pinned.refusals(), [DataError::NotOwner], "{stream} at {node}");
    }
}

// The directory of a follower's copy is removed while the node is down: an empty one must not vote in its place. It comes
// back once the others have done without it.
#[test]
fn a_copy_whose_directory_is_gone_is_missed_and_begins_anew() {
    let mut cluster = Cluster::formed(3, 3);
    create(&cluster, "orders", 1, "serve-settled");
    let load = Load::start(&cluster, "orders", 1);
    let owner = owner(&cluster, "v1", "orders");
    let lost = NODES.into_iter().find(|node| *node != owner).unwrap();
    cluster.kill(lost);
    let directory = cluster.directory(lost);
    std::fs::remove_dir_all(directory.join("streams")).expect("it has a copy");
    let verified = cluster.palisade(&VOTERS, &["log", "verify", directory.to_str().unwrap()]);
    assert_eq!(verified.code, 1, "{verified:?}");
    assert!(format!("{verified:?}").contains("missing"), "{verified:?}");
    cluster.start(lost);
    let missing = |cluster: &Cluster| {
        let missing = &cluster.get(lost, "/v1/node").json["missing"];
        missing.as_array().map(Vec::len)
    };
    cluster.until("it misses its copy", || missing(&cluster) == Some(1));
    load.goes_on(&cluster);

    let others: Vec<&str> = NODES.into_iter().filter(|node| *node != lost).collect();
    let name = |nodes: &str| {
        let named = ["partition", "replicas", "orders/0", "--nodes", nodes];
        let answer = cluster.palisade(&VOTERS, &named);
        assert_eq!(answer.code, 0, "{answer:?}");
    };
    name(&others.join(","));
    cluster.until("the others do without it", || missing(&cluster) == Some(0));
    name(&NODES.join(","));
    cluster.until("it is a member again", || {
        let partition = partition(&cluster, "v1", "orders");
        let replicas = partition["replicas"].as_array().map(Vec::len);
        replicas == Some(3) && partition["joining"].as_array().is_none_or(Vec::is_empty)
    });
    cluster.kill(&owner);
    load.goes_on(&cluster);
    load.finish_and_judge();
}
