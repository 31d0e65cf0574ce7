//! Tests `produce` and `consume` while the cluster changes: nodes move, streams grow, and the
//! majority or the replicas are lost.

use std::io::Write;
use std::process::{Child, Output};

use serde_json::Value;

use crate::harness::Cluster;
use crate::launch::{
    Launched, admin_address, command, done, listen_flags, output_of, until_ready, voter_with_hosts,
};

/// A `produce` whose input the test writes. Dropping it kills it.
struct Producer(Option<Child>);

impl Producer {
    fn start(cluster: &Cluster, flags: &str) -> Producer {
        let arguments = format!("produce s --json --deadline 60s{flags}");
        Producer(Some(command(cluster, &arguments).spawn().unwrap()))
    }

    fn send(&self, line: &str) {
        let mut input = self.0.as_ref().unwrap().stdin.as_ref().unwrap();
        input.write_all(format!("{line}\n").as_bytes()).unwrap();
    }

    /// Closes the input, and checks that all of it was acknowledged.
    fn finish(mut self) {
        let output = self.0.take().unwrap().wait_with_output().unwrap();
        assert_eq!(output.status.code(), Some(0), "{output:?}");
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        if let Some(child) = &mut self.0 {
            // The process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

fn consumed(cluster: &Cluster, flags: &str) -> String {
    done(cluster, &format!("consume s --deadline 60s{flags}"), "")
}

fn stderr_of(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Starts a node on its host with a different port. If all processes share one host, it takes the
/// port of the unused process `spare`.
fn moved_node(cluster: &Cluster, name: &str, spare: &str) -> Launched {
    let old = cluster.address(name);
    let spare = cluster.address(spare);
    let host = old.rsplit_once(':').unwrap().0;
    let port = spare.strip_prefix(&format!("{host}:")).unwrap_or("7100");
    let flags = format!("--listen {host}:{port} --admin-listen {}", admin_address(cluster, name));
    Launched::node(cluster, name, &flags, 1_024)
}

#[test]
fn producer_without_an_admin_address_follows_a_rolling_move() {
    let mut cluster = Cluster::new(1, 4);
    ["v1", "n1", "n2"].iter().for_each(|name| cluster.start(name));
    cluster.until_held();
    cluster.until_serving();
    done(&cluster, "stream create s --replicas 2 --deadline 20s", "");
    done(&cluster, "produce s --deadline 60s", "0\n");
    let shown = cluster.palisade(&["v1"], &["partition", "show", "s/0"]).json;
    let [owner, follower] = if shown["owner"] == "n1" { ["n1", "n2"] } else { ["n2", "n1"] };
    let arguments = format!("produce s --deadline 60s --nodes {}", cluster.address(owner));
    let running = command(&cluster, &arguments).env_remove("PALISADE_ADMIN").spawn();
    let running = Producer(Some(running.unwrap()));

    // The producer never needs the follower, so only the owner can tell it the new address.
    cluster.kill(follower);
    let _follower = moved_node(&cluster, follower, "n3");
    running.send("1");
    cluster.until("the follower is back", || consumed(&cluster, "") == "0\n1\n");
    cluster.kill(owner);
    let _owner = moved_node(&cluster, owner, "n4");
    running.send("2");

    running.finish();
    assert_eq!(consumed(&cluster, ""), "0\n1\n2\n");
}

#[test]
fn producers_find_the_cluster_again_after_every_node_has_moved() {
    let cluster = voter_with_hosts(2);
    let node = Launched::node(&cluster, "n1", &listen_flags(&cluster, "n1"), 1_024);
    until_ready(&cluster, "n1");
    done(&cluster, "stream create s --replicas 1 --deadline 20s", "");
    let by_nodes = format!(" --nodes {}", cluster.address("n1"));
    let producers = ["", &by_nodes].map(|flags| Producer::start(&cluster, flags));
    producers.iter().for_each(|producer| producer.send("before"));
    cluster.until("both have produced", || consumed(&cluster, "") == "before\nbefore\n");

    drop(node);
    let _moved = moved_node(&cluster, "n1", "n2");
    producers.iter().for_each(|producer| producer.send("after"));

    producers.into_iter().for_each(Producer::finish);
    assert_eq!(consumed(&cluster, ""), "before\nbefore\nafter\nafter\n");
}

/// The slow run has compared its input with the log before the other run appends.
#[test]
fn batch_whose_sequence_a_concurrent_run_has_taken_fails_the_run() {
    let cluster = Cluster::formed(1, 1);
    done(&cluster, "stream create s --partitions 2", "");
    let flags = " --producer 7 --batch 1";
    let mut slow = Producer::start(&cluster, flags);
    ["a", "b", "c"].iter().for_each(|line| slow.send(line));
    cluster.until("it has produced", || consumed(&cluster, "").lines().count() == 3);
    done(&cluster, &format!("produce s --deadline 60s{flags}"), "a\nb\nc\nfast\n");

    slow.send("slow");

    let output = slow.0.take().unwrap().wait_with_output().unwrap();
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &report["records"]), (Some(1), &3.into()), "{output:?}");
    assert!(report["error"].as_str().unwrap().contains("different batches"), "{report}");
    assert!(!consumed(&cluster, "").contains("slow"));
}

#[test]
fn named_producer_needs_the_partition_count_while_no_voter_answers() {
    let mut cluster = Cluster::formed(1, 1);
    done(&cluster, "stream create s --partitions 2", "");
    let named = format!("produce s --producer 7 --nodes {}", cluster.address("n1"));
    done(&cluster, &format!("{named} --batch 1 --deadline 60s"), "a\nb\n");
    cluster.kill("v1");

    let refused = output_of(command(&cluster, &format!("{named} --batch 1")), "a\nb\n");

    assert_eq!(refused.status.code(), Some(3), "{refused:?}");
    assert!(stderr_of(&refused).contains("--partitions"), "{refused:?}");
    let counted = format!("{named} --batch 1 --partitions 2 --deadline 60s --json");
    let report: Value = serde_json::from_str(&done(&cluster, &counted, "a\nb\nc\n")).unwrap();
    assert_eq!([&report["repeated"], &report["records"]], [2, 1], "{report}");
}

#[test]
fn producers_of_a_fail_closed_stream_wait_for_the_majority() {
    let mut cluster = Cluster::formed(1, 1);
    done(&cluster, "stream create s --policy fail-closed --deadline 20s", "");
    let running = Producer::start(&cluster, "");
    running.send("line");
    cluster.until("it has produced", || consumed(&cluster, "") == "line\n");
    cluster.kill("v1");
    cluster.until("the lease has run out", || cluster.metric("n1", "lease_usable") == Some(0));

    let started_without_a_voter = Producer::start(&cluster, "");
    started_without_a_voter.send("line");
    running.send("line");
    cluster.until("an append was refused several times", || {
        cluster.metric("n1", "appends_refused_total").is_some_and(|refused| refused >= 5)
    });
    cluster.start("v1");

    running.finish();
    started_without_a_voter.finish();
    assert_eq!(consumed(&cluster, ""), "line\nline\nline\n");
}

#[test]
fn growing_warns_about_keys_and_a_running_producer_uses_the_new_partitions() {
    let cluster = Cluster::formed(1, 1);
    done(&cluster, "stream create s --partitions 2 --deadline 20s", "");
    let keyed = "produce s --key a --producer 7 --json --deadline 60s";
    done(&cluster, keyed, "keyed\n");
    let running = Producer::start(&cluster, " --batch 1");
    running.send("first");
    cluster.until("it has produced", || consumed(&cluster, "").contains("first"));

    let grown = output_of(command(&cluster, "stream grow s --partitions 5 --deadline 20s"), "");

    assert!(stderr_of(&grown).contains("hash to a different partition"), "{grown:?}");
    assert!(stderr_of(&grown).contains("--partitions 2"), "{grown:?}");
    for partition in 2..5 {
        cluster.until("a new partition has a record", || {
            running.send("later");
            !consumed(&cluster, &format!(" --partition {partition}")).is_empty()
        });
    }
    running.finish();
    let again = done(&cluster, &format!("{keyed} --partitions 2"), "keyed\n");
    assert_eq!(serde_json::from_str::<Value>(&again).unwrap()["repeated"], 1);
    assert_eq!(consumed(&cluster, "").matches("keyed").count(), 1);
}

#[test]
fn owner_that_waits_for_its_replicas_is_not_reported_as_down() {
    let mut cluster = Cluster::formed(1, 2);
    done(&cluster, "stream create s --replicas 2 --deadline 20s", "");
    done(&cluster, "produce s --deadline 60s", "replicated\n");
    let owner = cluster.palisade(&["v1"], &["partition", "show", "s/0"]).json["owner"].clone();
    cluster.kill(if owner == "n1" { "n2" } else { "n1" });

    let unknown = output_of(command(&cluster, "produce s --deadline 2s"), "alone\n");

    let printed = stderr_of(&unknown);
    assert_eq!(unknown.status.code(), Some(4), "{printed}");
    assert!(printed.contains("its replicas") && !printed.contains("--producer"), "{printed}");
}

#[test]
fn nodes_that_cannot_be_reached_at_the_start_are_named() {
    let cluster = Cluster::new(1, 1);
    let arguments = format!("produce s --deadline 200ms --nodes {}", cluster.address("n1"));

    let refused = output_of(command(&cluster, &arguments), "line\n");

    assert_eq!(refused.status.code(), Some(3), "{refused:?}");
    assert!(stderr_of(&refused).contains(&cluster.address("n1")), "{refused:?}");
}
