//! Tests `consume --group` while its records are served, but a node that the group needs is down.

use std::io::{BufRead, BufReader};

use palisade_sidecar::StreamRoute;
use serde_json::json;

use crate::harness::Cluster;
use crate::harness::partitions::{change, partition};
use crate::launch::{command, done, output_of, until_ready, voter_with_hosts};

/// Starts a cluster in which `n1` has the stream `s`, with one record and the group `g`, and in
/// which only `n2` gets new replicas.
fn cluster_with_a_group() -> Cluster {
    let mut cluster = voter_with_hosts(2);
    cluster.start("n1");
    until_ready(&cluster, "n1");
    done(&cluster, "stream create s --replicas 1", "");
    done(&cluster, "produce s --deadline 60s", "first\n");
    done(&cluster, "group reset g --stream s --to start --deadline 60s", "");
    cluster.start("n2");
    until_ready(&cluster, "n2");
    done(&cluster, "node drain n1", "");
    cluster
}

#[test]
fn only_a_group_of_a_kafka_topic_waits_for_its_kafka_coordinator() {
    let mut cluster = cluster_with_a_group();
    done(&cluster, "stream create __kafka_groups --partitions 8 --replicas 1", "");
    cluster.kill("n2");
    let reset = "group reset g --stream s --to start --deadline 5s";
    cluster.until("n1 knows the coordinators", || {
        !output_of(command(&cluster, reset), "").status.success()
    });

    assert_eq!(done(&cluster, "consume s --group native --deadline 60s", ""), "first\n");

    let labels = json!({StreamRoute::KAFKA_TOPIC_LABEL: ""});
    let request = json!({"change": {"alter_stream": {"name": "s"}}, "labels": labels});
    assert_eq!(cluster.post("v1", "/v1/configure", &request).status, 200);
    cluster.until("n1 knows the label", || {
        let consume = command(&cluster, "consume s --group native --deadline 5s");
        !output_of(consume, "").status.success()
    });
    let refused = output_of(command(&cluster, "consume s --group g --deadline 5s"), "");

    assert_eq!((refused.status.code(), &refused.stdout[..]), (Some(3), &b""[..]), "{refused:?}");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("Kafka members"), "{refused:?}");
    cluster.start("n2");
    assert_eq!(done(&cluster, "consume s --group g --deadline 60s", ""), "first\n");
}

#[test]
fn following_consumer_fails_if_its_last_positions_were_not_committed() {
    let mut cluster = cluster_with_a_group();
    change(&cluster, &["v1"], &["node", "admit", "n1"]);
    change(&cluster, &["v1"], &["partition", "replicas", "s.__groups/0", "--nodes", "n2"]);
    cluster.until("only n2 has the positions", || {
        let storage = partition(&cluster, "v1", "s.__groups");
        storage["owner"] == "n2" && storage["replicas"] == json!(["n2"])
    });
    let following = "consume s --group g --follow --max 2 --deadline 5s";
    let mut consumer = command(&cluster, following).spawn().unwrap();
    let mut lines = BufReader::new(consumer.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "first");
    cluster.kill("n2");

    done(&cluster, "produce s --deadline 60s", "second\n");

    assert_eq!(lines.next().unwrap().unwrap(), "second");
    let output = consumer.wait_with_output().unwrap();
    assert!(output.status.code().is_some_and(|code| code != 0), "{output:?}");
}
