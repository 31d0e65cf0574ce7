//! Runs three voters and three nodes as processes that can be killed, paused and restarted.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use futures_util::future::{join, join_all};
use palisade_benches::stopwatch::Stopwatch;
use palisade_sidecar::admin::{
    AdminAnswer, AdminChange, AdminClient, ChangeRequest, CreateStreamRequest,
};
use palisade_sidecar::agent::NodeStatus;
use palisade_sidecar::client::{
    AppendOptions, DataClient, DataClientConfig, ProducerClient, RecordBatch,
};
use palisade_sidecar::state::{Duty, Policy};
use rustix::process::{Pid, Signal, kill_process};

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

struct Process {
    arguments: Vec<String>,
    listen: String,
    admin: String,
    child: Option<Child>,
}

impl Process {
    fn start(&mut self) {
        let program = std::env::current_exe().expect("a path of this bench");
        let directory =
            program.parent().and_then(Path::parent).expect("below the target directory");
        let program = directory.join("palisade");
        let log = std::env::var("PALISADE_LOG").unwrap_or_else(|_unset| "error".to_owned());
        let mut command = Command::new(&program);
        command.args(&self.arguments).env("PALISADE_LOG", log).stdin(Stdio::null());
        let child = command.stdout(Stdio::null()).spawn();
        self.child = Some(child.unwrap_or_else(|error| {
            panic!("{}: {error}; build it with --workspace --bins", program.display())
        }));
    }

    fn end(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().expect("a child of this bench");
            child.wait().expect("a child of this bench");
        }
    }

    fn signal(&self, signal: Signal) {
        let child = self.child.as_ref().expect("a running process");
        kill_process(Pid::from_child(child), signal).expect("a child of this bench");
    }
}

/// The cluster. Dropping it kills the processes.
pub(crate) struct Processes {
    voters: Vec<Process>,
    nodes: Vec<Process>,
    admin: AdminClient,
    client: DataClient,
    /// One producer per partition. With hundreds of producers, a partition would evict some and
    /// then refuse a retried first batch.
    producers: RefCell<BTreeMap<u32, ProducerClient>>,
}

impl Drop for Processes {
    fn drop(&mut self) {
        self.nodes.iter_mut().chain(&mut self.voters).for_each(Process::end);
    }
}

/// Returns free loopback ports below the ephemeral range, so that a restarted process finds its
/// port free.
fn free_ports(count: usize) -> Vec<String> {
    let first = 10_000 + u16::try_from(std::process::id() % 20_000).expect("below 20,000");
    let addresses = (first..u16::MAX).map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let free = addresses.filter(|address| TcpListener::bind(address).is_ok());
    free.take(count).map(|address| address.to_string()).collect()
}

fn process(role: &str, index: usize, ports: &[String], cluster: [&str; 2], at: &Path) -> Process {
    let name = format!("{}{}", &role[..1], index + 1);
    let (listen, admin) = (ports[0].clone(), ports[1].clone());
    let directory: PathBuf = at.join(&name);
    let mut arguments = vec![role.to_owned(), "run".to_owned()];
    for (flag, value) in [
        ("--name", name.as_str()),
        ("--listen", &listen),
        ("--admin-listen", &admin),
        ("--data-dir", &directory.display().to_string()),
        (cluster[0], cluster[1]),
    ] {
        arguments.extend([flag.to_owned(), value.to_owned()]);
    }
    if role == "node" {
        arguments.extend(["--shards", "1", "--unpinned"].map(str::to_owned));
    }
    Process { arguments, listen, admin: format!("http://{admin}"), child: None }
}

impl Processes {
    /// Starts the cluster under `directory`, and creates a stream with `partitions` partitions.
    pub(crate) async fn start(directory: &Path, partitions: u32, policy: Policy) -> Processes {
        let cluster = Processes::start_empty(directory).await;
        cluster.create_stream(partitions, policy).await;
        cluster
    }

    pub(crate) async fn start_empty(directory: &Path) -> Processes {
        let ports = free_ports(12);
        let ports: Vec<&[String]> = ports.chunks(2).collect();
        let peers: Vec<String> =
            (0..3).map(|index| format!("s{}={}", index + 1, ports[index][0])).collect();
        let sidecars: Vec<&str> = (0..3).map(|index| ports[index][0].as_str()).collect();
        let (peers, sidecars) = (peers.join(","), sidecars.join(","));
        let voter = |index| process("sidecar", index, ports[index], ["--peers", &peers], directory);
        let node =
            |index| process("node", index, ports[index + 3], ["--sidecars", &sidecars], directory);
        let (voters, nodes): (Vec<_>, Vec<_>) =
            ((0..3).map(voter).collect(), (0..3).map(node).collect());
        let admin =
            AdminClient::new(voters.iter().map(|voter: &Process| voter.admin.clone()).collect());
        let addresses = nodes.iter().map(|node: &Process| node.listen.clone()).collect();
        let config = DataClientConfig { deadline: TIMEOUT, ..DataClientConfig::new(addresses) };
        let (client, producers) = (DataClient::new(config), RefCell::default());
        let mut cluster = Processes { voters, nodes, admin, client, producers };
        cluster.voters.iter_mut().chain(&mut cluster.nodes).for_each(Process::start);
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
            policy,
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
            let asked = self.nodes.iter().map(|node| async {
                let client = AdminClient::new(vec![node.admin.clone()]);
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
        let (key, value) = ("owners.return".to_owned(), "never".to_owned());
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
        let index =
            self.nodes.iter().position(|node| node.listen == address).expect("a node of ours");

        let clock = Stopwatch::start();
        match failure {
            Failure::Killed => self.nodes[index].end(),
            Failure::Stopped => self.nodes[index].signal(Signal::STOP),
        }
        let appends = watched.map(|partition| async {
            self.append(*partition).await;
            clock.elapsed()
        });
        let gaps = join_all(appends).await;

        match failure {
            Failure::Killed => self.nodes[index].start(),
            Failure::Stopped => self.nodes[index].signal(Signal::CONT),
        }
        (gaps, owned.len())
    }

    async fn append(&self, partition: u32) {
        let mut batch = RecordBatch::builder(16);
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
