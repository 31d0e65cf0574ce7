//! Checks the history of a queue while real processes are killed and paused and the majority is
//! lost, and that a queue can still be drained when it has filled its disk.

use std::os::unix::fs::symlink;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use palisade_sidecar::client::{
    AppendOptions, ClientError, DataClient, DataClientConfig, DataError, QueueClient, RecordBatch,
    Settlement,
};
use palisade_tests::mounted::{EXT4, FileSystem, Mounted};
use palisade_tests::queue_history::QueueHistory;
use tokio::runtime::Runtime;

use super::{counts, create, ok};
use crate::harness::Cluster;
use crate::harness::partitions::{NODES, VOTERS, owned};

const VISIBILITY: Duration = Duration::from_secs(2);
const DELIVERIES_MAX: u32 = 4;

struct Workload {
    client: DataClient,
    started: Instant,
    history: Mutex<QueueHistory>,
    is_producing: AtomicBool,
    acknowledged: AtomicU64,
}

impl Workload {
    /// Sends each record once, so that a duplicate can only come from the queue.
    async fn produce(self: Arc<Self>) {
        for number in (0_u64..).step_by(5).take_while(|_| self.is_producing.load(Ordering::Relaxed))
        {
            let mut batch = RecordBatch::builder(0);
            (number..number + 5).for_each(|it| batch.push(it.to_string().as_bytes()).unwrap());
            let partition = u32::from(number % 2 == 0);
            if self
                .client
                .append("jobs", partition, batch.finish(), AppendOptions::default())
                .await
                .is_ok()
            {
                (number..number + 5).for_each(|it| self.history.lock().unwrap().sent(it));
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn consume(self: Arc<Self>, seed: u64) {
        let (mut queue, mut random) =
            (QueueClient::new(self.client.clone(), "jobs"), fastrand::Rng::with_seed(seed));
        loop {
            let asked = self.started.elapsed();
            let Ok(records) = queue.receive(4, Duration::from_millis(100)).await else { continue };
            let number = |value: &[u8]| str::from_utf8(value).unwrap().parse().unwrap();
            let during = asked..self.started.elapsed();
            for it in &records {
                self.history.lock().unwrap().delivered(
                    number(&it.value),
                    it.receipt,
                    it.deliveries,
                    during.clone(),
                );
            }
            for record in records {
                let how = match random.u8(..12) {
                    0 => continue,
                    1 => Settlement::Reject,
                    2 => Settlement::Release,
                    _ => Settlement::Acknowledge,
                };
                let asked = self.started.elapsed();
                // A retry is stale if the first attempt has succeeded, so no error is definite.
                let is_confirmed = queue.settle(&[record.receipt], how).await.is_ok();
                let during = asked..self.started.elapsed();
                self.history.lock().unwrap().settled(
                    number(&record.value),
                    (record.receipt, how),
                    is_confirmed,
                    during,
                );
                self.acknowledged.fetch_add(is_confirmed.into(), Ordering::Relaxed);
            }
        }
    }

    fn until_progress(&self, cluster: &Cluster) {
        let goal = self.acknowledged.load(Ordering::Relaxed) + 100;
        cluster
            .until("consumers make progress", || self.acknowledged.load(Ordering::Relaxed) > goal);
    }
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
    let (history, acknowledged) = Default::default();
    let work = Arc::new(Workload {
        client,
        started: Instant::now(),
        history,
        is_producing: true.into(),
        acknowledged,
    });
    let runtime = Runtime::new().unwrap();
    let producer = runtime.spawn(work.clone().produce());
    (0..4).for_each(|seed| drop(runtime.spawn(work.clone().consume(seed))));
    work.until_progress(&cluster);

    let killed = owner_among(&cluster, &NODES);
    cluster.kill(killed);
    let paused = owner_among(&cluster, &all_but(killed));
    work.until_progress(&cluster);
    cluster.start(killed);
    cluster.until_serving();
    cluster.pause(paused);
    let last = owner_among(&cluster, &all_but(paused));
    work.until_progress(&cluster);
    cluster.resume(paused);
    work.until_progress(&cluster);
    VOTERS.iter().for_each(|voter| cluster.kill(voter));
    work.until_progress(&cluster);
    cluster.kill(last);
    owner_among(&cluster, &all_but(last));
    work.until_progress(&cluster);
    VOTERS.iter().chain([&last]).for_each(|name| cluster.start(name));
    cluster.until_serving();
    work.is_producing.store(false, Ordering::Relaxed);
    runtime.block_on(producer).unwrap();

    cluster.until("the queue is drained and every record is accounted for", || {
        let (code, shown) = super::run(&cluster, "queue show jobs", "");
        if code != 0 || ["ready", "in_flight", "delayed"].iter().any(|key| shown[0][key] != 0) {
            return false;
        }
        let letters = ok(&cluster, "consume dead --deadline 60s", "");
        let mut history = work.history.lock().unwrap();
        letters.iter().for_each(|letter| {
            history.dead_lettered(letter["record"].as_str().unwrap().parse().unwrap())
        });
        let violations = history.check(VISIBILITY, DELIVERIES_MAX);
        // A dead record may not have been forwarded yet.
        let is_unfinished =
            |(rule, _): &(_, _)| *rule == palisade_tests::queue_history::QueueRule::Finished;
        assert!(violations.iter().all(is_unfinished), "{violations:#?}");
        violations.first().inspect(|first| eprintln!("{first:?}")).is_none()
    });
    let coverage = work.history.lock().unwrap().coverage();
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
