//! Tests replicas that are damaged, abandoned or removed from the cluster, with real node and voter
//! processes.
//!
//! In L25, a replica is asked during a change of owner for an offset that is corrupt there. The new
//! owner must truncate no acknowledged record because of its answer.

mod restored_nodes;

use std::path::Path;

use palisade_engine::id::BLOCK_BYTES;
use serde_json::{Value, json};

use crate::harness::history::{Load, append_one, log_of};
use crate::harness::partitions::{
    NODES, VOTERS, assert_explained, change, create, owned, owner, partition,
};
use crate::harness::{Cluster, Finished, writes_directly_or_skips};

/// The election reasons that are valid when nodes are killed and restarted.
const REASONS: [&str; 6] =
    ["created", "requested", "new-incarnation", "owner-gone", "owner-failed", "returned"];

/// A cluster under load whose owner is dead, and in which only one other replica has the latest
/// records.
struct LastReplica {
    load: Load,
    cluster: Cluster,
    owner: String,
    /// The running node that has the latest records.
    holder: &'static str,
    /// The node that was killed before `record` was written.
    behind: &'static str,
    /// The offset and content of an acknowledged record that is not the last one.
    record: (u64, String),
}

impl LastReplica {
    fn new() -> LastReplica {
        let mut last = LastReplica::with_live_owner();
        last.cluster.kill(&last.owner);
        last
    }

    fn with_live_owner() -> LastReplica {
        let mut cluster = Cluster::formed(3, 3);
        create(&cluster, "orders", 1, "serve-settled");
        let load = Load::start(&cluster, "orders", 1);
        // Shorter records could match bytes in a header by chance.
        cluster.until("records have three digits", || load.last_acknowledged().0 >= 100);
        let owner = owner(&cluster, "v1", "orders");
        let [holder, behind] = followers(&owner);
        cluster.kill(behind);
        load.wait_for_progress(&cluster);
        let record = load.last_acknowledged();
        cluster.until("more records follow", || load.last_acknowledged().0 > record.0 + 20);
        LastReplica { load, cluster, owner, holder, behind, record }
    }

    /// Damages `record` on the stopped holder, and starts both followers.
    fn damage_and_restart(&mut self, harm: fn(&mut Vec<u8>, usize)) {
        let LastReplica { cluster, holder, behind, record: (_, record), .. } = self;
        let files = damage(&cluster.directory(holder), record, harm);
        assert!(files > 0, "the record is somewhere on the disk of {holder}");
        cluster.start(holder);
        cluster.start(behind);
        cluster.until_serving();
    }

    fn assert_no_owner_is_elected(&self) {
        let LastReplica { cluster, load, holder, record: (offset, _), .. } = self;
        let acknowledged = load.last_acknowledged();
        cluster.until("the election waits for another replica", || {
            VOTERS.iter().any(|voter| cluster.metric(voter, "partitions_stranded") == Some(1))
        });
        assert!(log_end(cluster, holder) <= *offset, "acknowledged records are missing");
        assert_eq!(partition(cluster, &cluster.until_held(), "orders")["owner"], Value::Null);
        assert_eq!(load.last_acknowledged(), acknowledged, "nothing is acknowledged without them");
    }

    /// Restarts the owner, and reads everything from the replica that was damaged.
    fn restore_and_check(self) -> Cluster {
        let LastReplica { load, mut cluster, owner, holder, .. } = self;
        cluster.start(&owner);
        eprintln!(
            "L25: {owner} is back; served again after {:?}",
            load.wait_for_progress(&cluster)
        );
        cluster.until_serving();
        change(&cluster, &VOTERS, &["partition", "move", "orders/0", "--to", holder]);
        cluster.until("it has moved", || owned(&cluster, holder, "orders").is_string());
        load.wait_for_progress(&cluster);
        assert_explained(&cluster, "orders", &load.finish_and_check(), &REASONS);
        cluster
    }
}

// L25: the replica knows where its log ends, but cannot read one record before that. Any new owner
// has to wait for that record.
#[test]
fn record_that_no_live_replica_can_read_is_not_truncated() {
    let mut last = LastReplica::new();
    last.cluster.kill(last.holder);
    last.damage_and_restart(|bytes, at| bytes[at] ^= 0x10);

    let LastReplica { cluster, load, holder, behind, record: (offset, _), .. } = &mut last;
    let acknowledged = load.last_acknowledged();
    // Make the replica that lacks the record the owner, so that it has to fetch the record from the
    // damaged one.
    change(cluster, &VOTERS, &["partition", "move", "orders/0", "--to", behind]);
    cluster.until("a new owner has given up", || {
        let history = partition(cluster, "v1", "orders")["history"].clone();
        let reasons = history.as_array().into_iter().flatten().map(|past| &past["reason"]);
        reasons.skip_while(|reason| *reason != "requested").any(|reason| reason == "owner-failed")
    });
    cluster
        .until("the damaged replica is elected", || owned(cluster, holder, "orders").is_string());

    assert_eq!(
        load.last_acknowledged(),
        acknowledged,
        "nothing is acknowledged without the record"
    );
    assert!(log_end(cluster, holder) > acknowledged.0, "nothing is truncated");
    assert!(log_end(cluster, behind) <= *offset, "nothing is skipped");
    let holder = *holder;
    let cluster = last.restore_and_check();
    cluster.until("it reports a repaired segment", || {
        cluster.get(holder, "/v1/node").json["shards"][0]["repaired_segments"].as_u64() > Some(0)
    });
}

// L25: the damage includes the end of the log. If the replica reported what is left, two of three
// replicas would seal the log without the acknowledged records.
#[test]
fn replica_with_a_lost_tail_answers_unknown_and_no_owner_is_elected() {
    let mut last = LastReplica::new();
    last.cluster.terminate(last.holder);
    last.damage_and_restart(Vec::truncate);

    last.assert_no_owner_is_elected();
    last.restore_and_check();
}

// L25: the same, but nothing after the damage shows that the record was durable, so it looks like a
// torn write.
#[test]
fn killed_replica_with_a_damaged_last_write_answers_unknown() {
    if !writes_directly_or_skips("a damaged last write") {
        return;
    }
    // The holder dies first. Once idle, it would write a checkpoint that covers its last write.
    let mut last = LastReplica::with_live_owner();
    last.cluster.kill(last.holder);
    last.cluster.kill(&last.owner);
    last.record = last.load.last_acknowledged();
    // Nothing after the last acknowledged record reached the disk.
    last.damage_and_restart(|bytes, at| {
        bytes[at] ^= 0x10;
        bytes[(at + 1).next_multiple_of(BLOCK_BYTES)..].fill(0);
    });

    // A stalled writer also lets it become idle. It then knows its log end, and may be elected.
    if log_end(&last.cluster, last.holder) > last.record.0 {
        eprintln!("a checkpoint covers the damaged write")
    } else {
        last.assert_no_owner_is_elected()
    }
    last.restore_and_check();
}

// Two of three replicas are lost, with a record that the third lacks. They return later.
#[test]
fn partition_recover_drops_the_records_of_lost_replicas_and_reports_it() {
    let mut cluster = Cluster::formed(3, 3);
    create(&cluster, "orders", 1, "serve-settled");
    let nodes = NODES.map(|node| cluster.address(node));
    assert_eq!(append_one(&nodes, "orders", "kept"), 0);
    let first = owner(&cluster, "v1", "orders");
    let [second, survivor] = followers(&first);
    let epoch = |cluster: &Cluster| partition(cluster, "v1", "orders")["epoch"].clone();
    let recover = |cluster: &Cluster, epoch: Value| {
        let epoch = epoch.as_str().unwrap();
        let flags = ["--from", survivor, "--expected-epoch", epoch, "--deadline", "30s"];
        cluster.palisade(&VOTERS, &[&["partition", "recover", "orders/0"][..], &flags].concat())
    };
    assert_refused(&cluster, "nothing_lost", || recover(&cluster, epoch(&cluster)));
    cluster.until("the survivor has the first record", || log_end(&cluster, survivor) == 1);
    cluster.kill(survivor);
    assert_eq!(append_one(&nodes, "orders", "given up"), 1);
    cluster.kill(&first);
    cluster.kill(second);
    cluster.start(survivor);
    cluster.until_serving();

    assert_refused(&cluster, "epoch_mismatch", || recover(&cluster, json!("99.0.1")));
    assert_eq!(partition(&cluster, "v1", "orders")["loss_generation"], 0);
    cluster.until("the loss is accepted", || recover(&cluster, epoch(&cluster)).code == 0);
    assert_eq!(append_one(&nodes, "orders", "anew"), 1);

    cluster.start_all();
    cluster.until_serving();
    change(&cluster, &VOTERS, &["partition", "replicas", "orders/0", "--nodes", "n1,n2,n3"]);
    cluster.until("it has three replicas again", || {
        partition(&cluster, "v1", "orders")["replicas"] == json!(NODES)
    });
    change(&cluster, &VOTERS, &["partition", "move", "orders/0", "--to", &first]);
    cluster.until("it has moved", || owned(&cluster, &first, "orders").is_string());
    assert_eq!(append_one(&nodes, "orders", "last"), 2);
    let records = log_of(&nodes, "orders", 0).into_values().map(|(_, record)| record);
    assert_eq!(records.collect::<Vec<_>>(), ["kept", "anew", "last"]);
    let shown = partition(&cluster, "v1", "orders");
    assert_eq!((&shown["loss_generation"], &shown["ack_quorum"]), (&json!(1), &json!(2)));
    let mut history = shown["history"].as_array().into_iter().flatten();
    assert!(history.any(|past| past["reason"] == "loss-accepted"), "{shown}");
}

#[test]
fn a_node_is_retired_only_when_emptied_and_never_comes_back() {
    let mut cluster = Cluster::formed(3, 4);
    create(&cluster, "orders", 2, "serve-settled");
    let load = Load::start(&cluster, "orders", 2);
    let leaving = owner(&cluster, "v1", "orders");
    let retire = ["node", "retire", &leaving];
    assert_refused(&cluster, "node_in_use", || cluster.palisade(&VOTERS, &retire));

    change(&cluster, &VOTERS, &["node", "drain", &leaving, "--replicas"]);
    change(&cluster, &VOTERS, &retire);
    cluster.kill(&leaving);
    load.wait_for_progress(&cluster);
    cluster.start(&leaving);

    let (status, printed) = cluster.until_ended(&leaving);
    assert_eq!(status.code(), Some(1), "{printed}");
    assert!(printed.contains("retired"), "{printed}");
    let admit = ["node", "admit", &leaving];
    assert_refused(&cluster, "node_retired", || cluster.palisade(&VOTERS, &admit));
    // There are three replicas without the retired node, so one more may fail.
    cluster.kill(&owner(&cluster, "v1", "orders"));
    load.wait_for_progress(&cluster);
    load.finish_and_check();
}

/// Retries a command until it is refused for `reason`. It must never be admitted, but on a busy
/// machine it may time out.
fn assert_refused(cluster: &Cluster, reason: &str, command: impl Fn() -> Finished) {
    cluster.until(&format!("it is refused with {reason}"), || {
        let finished = command();
        assert_ne!(finished.code, 0, "{finished:?}");
        finished.json["reason"] == reason
    });
}

fn followers(owner: &str) -> [&'static str; 2] {
    let others: Vec<&str> = NODES.into_iter().filter(|node| *node != owner).collect();
    others.try_into().unwrap()
}

/// Returns the durable end offset of a node's only replica.
fn log_end(cluster: &Cluster, node: &str) -> u64 {
    let status = cluster.get(node, "/v1/node").json;
    status["partitions"][0]["watermarks"]["durable"].as_u64().unwrap_or_default()
}

/// Applies `harm` at every occurrence of `record` in the files below `directory`, and returns the
/// number of files changed.
fn damage(directory: &Path, record: &str, harm: fn(&mut Vec<u8>, usize)) -> usize {
    // In a batch, a record follows its length.
    let length = u32::try_from(record.len()).unwrap().to_le_bytes();
    let wanted = [&length[..], record.as_bytes()].concat();
    let mut files = 0;
    for entry in std::fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let path = entry.path();
        if path.is_dir() {
            files += damage(&path, record, harm);
            continue;
        }
        let mut bytes = std::fs::read(&path).unwrap();
        let places = bytes.windows(wanted.len()).enumerate();
        let places: Vec<usize> =
            places.filter(|(_, found)| *found == wanted).map(|(at, _)| at).collect();
        places.iter().for_each(|at| harm(&mut bytes, at + length.len()));
        if !places.is_empty() {
            std::fs::write(&path, bytes).unwrap();
            files += 1;
        }
    }
    files
}
