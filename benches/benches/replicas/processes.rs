//! Runs three voters and three nodes as processes that can be killed, paused and restarted.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use futures_util::future::{join, join_all};
use palisade_benches::built_program;
use palisade_benches::stopwatch::Stopwatch;
use palisade_cluster::{Member, Members};
use palisade_sidecar::admin::{
    AdminAnswer, AdminChange, AdminClient, ChangeRequest, CreateStreamRequest,
};
use palisade_sidecar::client::{
    AppendOptions, DataClient, DataClientConfig, ProducerClient, RecordBatch,
};
use palisade_sidecar::types::{Duty, NodeStatus, Policy};

pub(crate) const STREAM: &str = "bench";
/// The timeout for any step of the benchmark.
const TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The number of partitions that are probed with an append after their owner has failed.
const WATCHED: usize = 100;

/// How an owner fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    Killed,
    Stopped,
}

/// The cluster. Dropping it kills the processes.
pub(crate) struct Processes {
    members: Members,
    admin: AdminClient,
    client: DataClient,
    /// One producer per partition. With hundreds of producers, a partition would evict some and
    /// then refuse a retried first batch.
    producers: RefCell<BTreeMap<u32, ProducerClient>>,
}

fn start(member: &mut Member) {
    member.log_path = None;
    member.start(built_program("palisade")).expect("`benches/goals` builds it");
}

impl Processes {
    /// Starts the cluster under `directory`, and creates a stream with `partitions` partitions.
    pub(crate) async fn start(directory: &Path, partitions: u32, policy: Policy) -> Processes {
        let cluster = Processes::start_empty(directory).await;
        cluster.create_stream(partitions, policy).await;
        cluster
    }

    pub(crate) async fn start_empty(directory: &Path) -> Processes {
        let mut members = Members::on_loopback(directory, 3, 3).expect("free ports");
        members.add_node_flags(&["--shards", "1", "--unpinned"]);
        if std::env::var_os("PALISADE_LOG").is_none() {
            members.set_environment("PALISADE_LOG", "error");
        }
        members.iter_mut().for_each(start);
        let admin = AdminClient::new(members.admin_urls());
        let addresses = members.data_addresses();
        let config = DataClientConfig { deadline: TIMEOUT, ..DataClientConfig::new(addresses) };
        let client = DataClient::new(config);
        let producers = RefCell::default();
        let cluster = Processes { members, admin, client, producers };
        cluster.until("every node serves", |nodes| nodes.len() == 3).await;
        cluster
    }

    /// Creates the stream, and waits until all its partitions are served.
    pub(crate) async fn create_stream(&self, partitions: u32, policy: Policy) {
        let stream = CreateStreamRequest {
            name: STREAM.to_owned(),
            partitions,
            replicas: 3,
            ack_quorum: Some(2),
            policy: Some(policy),
            segment_bytes: 64 << 10,
            ..CreateStreamRequest::default()
        };
        let created = self.admin.create_stream(&stream, TIMEOUT).await.expect("an answer");
        assert!(matches!(created, AdminAnswer::Admitted { .. }), "{created:?}");
        self.until_settled(partitions as usize).await;
    }

    /// Waits until `is_true` holds for the statuses of the serving nodes.
    async fn until(&self, what: &str, is_true: impl Fn(&[NodeStatus]) -> bool) {
        let clock = Stopwatch::start();
        loop {
            let look = Stopwatch::start();
            let asked = self.members.nodes().iter().map(|node| async {
                let client = AdminClient::new(vec![node.admin_url()]);
                client.node(TIMEOUT).await.ok().filter(|node| node.is_serving)
            });
            let nodes: Vec<NodeStatus> = join_all(asked).await.into_iter().flatten().collect();
            if is_true(&nodes) {
                return;
            }
            assert!(clock.elapsed() < TIMEOUT, "timed out waiting for: {what}");
            // Listing 10,000 partitions is expensive, so back off to leave the nodes time for their
            // work.
            tokio::time::sleep(POLL_INTERVAL.max(4 * look.elapsed())).await;
        }
    }

    /// Waits until every partition has an owner and all replicas have the same committed offset.
    pub(crate) async fn until_settled(&self, partitions: usize) {
        self.until("all partitions are served by three replicas", |nodes| {
            let owned = nodes.iter().flat_map(|node| &node.partitions);
            let owned = owned.filter(|partition| partition.epoch.is_some()).count();
            let ends = |node: &NodeStatus| {
                let ends = node
                    .partitions
                    .iter()
                    .map(|replica| (replica.name.clone(), replica.watermarks.committed));
                ends.collect::<BTreeMap<_, _>>()
            };
            let first = nodes.first().map(ends).unwrap_or_default();
            let is_same = nodes.iter().all(|node| ends(node) == first);
            nodes.len() == 3 && owned == partitions && first.len() == partitions && is_same
        })
        .await;
    }

    /// Makes the first node own all partitions, by draining the others temporarily. A stream three
    /// times as large would do the same, but needs three times the disk space.
    pub(crate) async fn gather_on_first(&self, partitions: usize) {
        let key = "owners.return".to_owned();
        let value = "never".to_owned();
        self.change(AdminChange::SetConfig { key, value, expected_version: None }).await;
        self.set_duty_of_others(Duty::Drained).await;
        let owned = |nodes: &[NodeStatus]| {
            let first = nodes.iter().filter(|node| node.name == "n1");
            first
                .flat_map(|node| &node.partitions)
                .filter(|replica| replica.epoch.is_some())
                .count()
        };
        // Partitions move a few hundred at a time, so each quarter gets the full timeout.
        for quarters in 1..=4 {
            let due = partitions * quarters / 4;
            self.until("one node owns all partitions", |nodes| owned(nodes) >= due).await;
        }
        self.set_duty_of_others(Duty::Serving).await;
        self.until_settled(partitions).await;
    }

    async fn set_duty_of_others(&self, duty: Duty) {
        for node in ["n2", "n3"].map(str::to_owned) {
            self.change(AdminChange::SetDuty { node, duty, expected_version: None }).await;
        }
    }

    async fn change(&self, change: AdminChange) {
        let answer = self.admin.change(&ChangeRequest::new(change), TIMEOUT).await;
        assert!(matches!(answer, Ok(AdminAnswer::Admitted { .. })), "{answer:?}");
    }

    /// Fails the owner of the first partition. Returns the outage of each probed partition, and how
    /// many partitions the node owned.
    pub(crate) async fn fail_owner(&mut self, failure: Failure) -> (Vec<Duration>, usize) {
        let owners = self.client.owners(STREAM).await.expect("nodes that answer").owners;
        let address =
            owners.iter().find(|owner| owner.index == 0).expect("an owner").address.clone();
        let owned: Vec<u32> = owners
            .iter()
            .filter(|owner| owner.address == address)
            .map(|owner| owner.index)
            .collect();
        let watched = owned.iter().step_by(owned.len().div_ceil(WATCHED));
        let node = self.members.listening_at(&address).expect("a node of ours");
        let clock = Stopwatch::start();
        match failure {
            Failure::Killed => node.process.kill().expect("the node runs"),
            Failure::Stopped => node.process.set_paused(true).expect("the node runs"),
        }
        let appends = watched.map(|partition| async {
            self.append(*partition).await;
            clock.elapsed()
        });
        let gaps = join_all(appends).await;

        let node = self.members.listening_at(&address).expect("a node of ours");
        match failure {
            Failure::Killed => start(node),
            Failure::Stopped => node.process.set_paused(false).expect("the node runs"),
        }
        (gaps, owned.len())
    }

    async fn append(&self, partition: u32) {
        let mut batch = RecordBatch::builder();
        batch.push(b"record").expect("a short record");
        let known = self.producers.borrow_mut().remove(&partition);
        let mut producer =
            known.unwrap_or_else(|| ProducerClient::new(self.client.clone(), STREAM, partition));
        let clock = Stopwatch::start();
        if let Err(error) = producer.append(batch.finish(), AppendOptions::default()).await {
            panic!("{STREAM}/{partition} is not served after {:?}: {error}", clock.elapsed());
        }
        self.producers.borrow_mut().insert(partition, producer);
    }

    /// Moves the first partition to another replica during sequential appends, and returns the
    /// slowest append.
    pub(crate) async fn move_first(&self) -> Duration {
        let entry = self.admin.partition(STREAM, 0, TIMEOUT).await.expect("an answer");
        let entry = entry.expect("a partition");
        let to = entry.replicas.iter().find(|node| Some(*node) != entry.owner.as_ref());
        let to = to.expect("three replicas").clone();
        let partition = format!("{STREAM}/0");
        let change = AdminChange::MovePartition { partition, to: to.clone(), expected_epoch: None };
        let is_over = Cell::new(false);
        let moving = async {
            self.change(change).await;
            loop {
                let found = self.admin.partition(STREAM, 0, TIMEOUT).await.expect("an answer");
                if found.and_then(|found| found.owner).as_ref() == Some(&to) {
                    break;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            is_over.set(true);
        };
        let appending = async {
            let mut slowest = Duration::ZERO;
            // The last append starts after the new owner was named, so it includes the wait until
            // that owner is ready.
            loop {
                let is_last = is_over.get();
                let clock = Stopwatch::start();
                self.append(0).await;
                slowest = slowest.max(clock.elapsed());
                if is_last {
                    return slowest;
                }
            }
        };
        join(moving, appending).await.1
    }
}
