//! Checks the history of a queue while real processes are killed and paused and the majority is
//! lost, and that a queue can still be drained when it has filled its disk.

use std::os::unix::fs::symlink;
use std::time::Duration;

use palisade_sidecar::client::{
    AppendOptions, ClientError, DataClient, DataClientConfig, DataError, QueueClient, RecordBatch,
    Settlement,
};
use palisade_tests::mounted::{EXT4, FileSystem, Mounted};
use palisade_workload::queue_history::QueueRule;
use palisade_workload::queue_workload::QueueWorkload;
use tokio::runtime::Runtime;

use super::{counts, create, ok};
use crate::harness::Cluster;
use crate::harness::partitions::{NODES, VOTERS, owned};

const VISIBILITY: Duration = Duration::from_secs(2);
const DELIVERIES_MAX: u32 = 4;

fn until_progress(work: &QueueWorkload, cluster: &Cluster) {
    let goal = work.settled() + 100;
    cluster.until("consumers make progress", || work.settled() > goal);
}

/// Waits until one of `nodes` owns the queue's first partition.
fn owner_among(cluster: &Cluster, nodes: &[&'static str]) -> &'static str {
    let find = || nodes.iter().copied().find(|node| owned(cluster, node, "jobs").is_string());
    loop {
        cluster.until("the queue has an owner", || find().is_some());
        if let Some(owner) = find() {
            return owner;
        }
    }
}

fn all_but(node: &str) -> Vec<&'static str> {
    NODES.into_iter().filter(|other| *other != node).collect()
}

#[test]
fn queue_keeps_its_rules_through_kills_pauses_and_a_lost_majority() {
    let mut cluster = Cluster::formed(3, 3);
    create(&cluster, "dead --replicas 3 --policy self-elect");
    let settings = "--visibility 2s --max-deliveries 4 --retry-backoff 50ms --dead-letter dead";
    create(
        &cluster,
        &format!("jobs --kind queue --partitions 2 --replicas 3 --policy self-elect {settings}"),
    );
    let client =
        DataClient::new(DataClientConfig::new(NODES.map(|node| cluster.address(node)).into()));
    let work = QueueWorkload::new(client, "jobs");
    let runtime = Runtime::new().unwrap();
    let producer = runtime.spawn(work.clone().produce(2, Duration::from_millis(20)));
    let consumers = [0, 1, 2, 3].map(|seed| runtime.spawn(work.clone().consume(seed)));
    until_progress(&work, &cluster);

    let killed = owner_among(&cluster, &NODES);
    cluster.kill(killed);
    let paused = owner_among(&cluster, &all_but(killed));
    until_progress(&work, &cluster);
    cluster.start(killed);
    cluster.until_serving();
    cluster.pause(paused);
    let last = owner_among(&cluster, &all_but(paused));
    until_progress(&work, &cluster);
    cluster.resume(paused);
    until_progress(&work, &cluster);
    VOTERS.iter().for_each(|voter| cluster.kill(voter));
    until_progress(&work, &cluster);
    cluster.kill(last);
    owner_among(&cluster, &all_but(last));
    until_progress(&work, &cluster);
    VOTERS.iter().chain([&last]).for_each(|name| cluster.start(name));
    cluster.until_serving();
    work.stop_producing();
    runtime.block_on(producer).unwrap();

    cluster.until("the queue is drained and every record is accounted for", || {
        let (code, shown) = super::run(&cluster, "queue show jobs", "");
        if code != 0 || ["ready", "in_flight", "delayed"].iter().any(|key| shown[0][key] != 0) {
            return false;
        }
        let letters = ok(&cluster, "consume dead --deadline 60s", "");
        let mut history = work.history();
        letters.iter().for_each(|letter| {
            history.dead_lettered(letter["record"].as_str().unwrap().parse().unwrap())
        });
        let violations = history.check(VISIBILITY, DELIVERIES_MAX);
        // A dead record may not have been forwarded yet.
        let is_unfinished = |(rule, _): &(_, _)| *rule == QueueRule::Finished;
        assert!(violations.iter().all(is_unfinished), "{violations:#?}");
        violations.first().inspect(|first| eprintln!("{first:?}")).is_none()
    });
    assert!(!consumers.iter().any(|it| it.is_finished()), "a record came from no producer");
    let coverage = work.history().coverage();
    assert!(coverage.iter().all(|count| *count > 0), "{coverage:?}");
}

#[test]
fn queue_that_has_filled_its_disk_can_be_drained() {
    let kind = FileSystem { bytes: 256 << 20, ..EXT4 };
    let Some(disk) = Mounted::make(kind, env!("CARGO_TARGET_TMPDIR")) else { return };
    let mut cluster = Cluster::new(1, 1);
    symlink(disk.path(), cluster.directory("n1")).unwrap();
    cluster.start_all();
    cluster.until_held();
    cluster.until_serving();
    create(&cluster, "jobs --kind queue --segment-bytes 4M");
    let client = DataClient::new(DataClientConfig::new(vec![cluster.address("n1")]));
    let (runtime, mut batch) = (Runtime::new().unwrap(), RecordBatch::builder(0));
    batch.push(&vec![7; 512 << 10]).unwrap();
    let batch = batch.finish();
    let send =
        || runtime.block_on(client.append("jobs", 0, batch.clone(), AppendOptions::default()));
    let mut sent = 0;
    let refusal = loop {
        match send() {
            Ok(_) => sent += 1,
            Err(error) => break error,
        }
    };
    assert!(matches!(refusal, ClientError::Data(DataError::DiskFull { .. })), "{refusal}");

    let mut queue = QueueClient::new(client.clone(), "jobs");
    for _ in 0..sent {
        let received = runtime.block_on(queue.receive(1, Duration::ZERO)).unwrap();
        runtime.block_on(queue.settle(&[received[0].receipt], Settlement::Acknowledge)).unwrap();
    }

    assert_eq!(counts(&cluster, "jobs"), serde_json::json!([0, 0, 0, 0]));
    cluster.until("the queue accepts records again", || send().is_ok());
}
