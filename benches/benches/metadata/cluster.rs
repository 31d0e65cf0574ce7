//! Runs three voters on loopback, each with its own runtime as if it were a process, plus simulated
//! nodes.

use std::path::Path;
use std::time::Duration;

use palisade_cluster::{Members, VoterThreads};
use palisade_engine::io::SystemClock;
use palisade_engine::io::clock::{Clock, ClockReading};
use palisade_sidecar::types::{Policy, StreamKind};
use palisade_sidecar::{LeaseAccount, SimulatedNode};
use palisade_sidecar::{Timings, Voter, VoterConfig};
use palisade_sidecar_metadata::state::{Command, CreateStream, StreamSettings};
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_voter::member::MetadataRole;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The timeout for any step of the benchmark.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

const VOTERS: usize = 3;

pub(crate) struct Cluster {
    slots: Vec<VoterSlot>,
    pub(crate) timings: Timings,
}

struct VoterSlot {
    config: VoterConfig,
    running: Option<VoterThreads>,
}

pub(crate) fn threads(count: usize) -> Runtime {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(count).enable_all().build().expect("a runtime")
}

/// Milliseconds since `earlier`.
pub(crate) fn millis_since(earlier: ClockReading) -> f64 {
    SystemClock.now().elapsed_for_holder(earlier).as_secs_f64() * 1e3
}

pub(crate) fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let started = SystemClock.now();
    while !condition() {
        assert!(
            SystemClock.now().elapsed_for_holder(started) < TIMEOUT,
            "timed out waiting for: {what}"
        );
        std::thread::park_timeout(Duration::from_millis(2));
    }
}

pub(crate) fn create(name: String, partitions: u32) -> Command {
    Command::CreateStream(CreateStream {
        name,
        kind: StreamKind::Log,
        partitions,
        replicas: 1,
        ack_quorum: 1,
        policy: Policy::ServeSettled,
        settings: StreamSettings::default(),
    })
}

pub(crate) fn admitted(answers: &[Answer]) -> u64 {
    answers.iter().filter(|answer| matches!(answer, Answer::Admitted { .. })).count() as u64
}

impl Cluster {
    /// Starts three voters below `directory` and waits for their first leader.
    pub(crate) fn start(directory: &Path, timings: Timings) -> Cluster {
        let members = Members::on_loopback(directory, VOTERS, 0).expect("free ports");
        let slots =
            members.iter().map(|it| VoterSlot { config: it.voter_config(timings), running: None });
        let mut cluster = Cluster { slots: slots.collect(), timings };
        (0..VOTERS).for_each(|index| cluster.start_voter(index));
        cluster.leader();
        cluster
    }

    pub(crate) fn start_voter(&mut self, index: usize) {
        let slot = &mut self.slots[index];
        slot.running = Some(VoterThreads::start(slot.config.clone()).expect("a voter starts"));
    }

    pub(crate) fn crash(&mut self, index: usize) {
        self.slots[index].running.take().expect("a running voter").crash();
    }

    pub(crate) fn stop_all(&mut self) {
        self.slots.iter_mut().filter_map(|slot| slot.running.take()).for_each(VoterThreads::stop);
    }

    /// Runs a future on a voter's runtime.
    pub(crate) fn run<T>(&self, index: usize, work: impl Future<Output = T>) -> T {
        self.slots[index].running.as_ref().expect("a running voter").runtime.block_on(work)
    }

    pub(crate) fn voter(&self, index: usize) -> &Voter {
        &self.slots[index].running.as_ref().expect("a running voter").voter
    }

    pub(crate) fn role(&self, index: usize) -> MetadataRole {
        self.voter(index).role().clone()
    }

    pub(crate) fn live(&self) -> impl Iterator<Item = usize> {
        (0..VOTERS).filter(|index| self.slots[*index].running.is_some())
    }

    /// Waits until all running voters agree on a running leader, and returns its index.
    pub(crate) fn leader(&self) -> usize {
        let mut found = 0;
        wait_until("a leader", || {
            let seen: Vec<_> =
                self.live().map(|index| self.role(index).quorum_status().majority).collect();
            let name = seen[0].leader.clone();
            let is_agreed = seen.iter().all(|majority| majority.held && majority.leader == name);
            let index =
                self.live().find(|index| Some(&self.slots[*index].config.name) == name.as_ref());
            found = index.unwrap_or(found);
            is_agreed && index.is_some()
        });
        found
    }

    /// Returns a running voter other than `index`.
    pub(crate) fn other_than(&self, index: usize) -> usize {
        self.live().find(|other| *other != index).expect("another voter runs")
    }

    pub(crate) fn sidecars(&self) -> Vec<String> {
        self.slots.iter().map(|index| index.config.listen.to_string()).collect()
    }
}

/// Simulated nodes on their own runtime.
pub(crate) struct Nodes {
    runtime: Runtime,
    stop: watch::Sender<bool>,
    running: JoinSet<LeaseAccount>,
}

impl Nodes {
    /// Starts `count` nodes and waits until each has a session.
    pub(crate) fn start(cluster: &Cluster, count: u64, incarnation: u64) -> Nodes {
        let runtime = threads(1);
        let (stop, stopping) = watch::channel(false);
        let mut running = JoinSet::new();
        for number in 0..count {
            let node = SimulatedNode {
                name: format!("n{number}"),
                incarnation,
                sidecars: cluster.sidecars(),
                timings: cluster.timings,
            };
            running.spawn_on(node.run(stopping.clone()), runtime.handle());
        }
        let nodes = Nodes { runtime, stop, running };
        nodes.wait_for_sessions(cluster);
        nodes
    }

    /// Waits until the leader has a session with every node.
    pub(crate) fn wait_for_sessions(&self, cluster: &Cluster) {
        wait_until("a session of each node", || {
            let sessions = |index| cluster.voter(index).sessions().status().sessions;
            cluster.live().map(sessions).max() >= Some(self.running.len())
        });
    }

    /// Stops the nodes and returns their lease statistics.
    pub(crate) fn stop(self) -> Vec<LeaseAccount> {
        let Nodes { runtime, stop, mut running } = self;
        stop.send_replace(true);
        runtime.block_on(async {
            let mut accounts = Vec::new();
            while let Some(account) = running.join_next().await {
                accounts.push(account.expect("a simulated node exits cleanly"));
            }
            accounts
        })
    }
}
