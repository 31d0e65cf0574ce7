//! Many nodes and partitions, while the voters take snapshots, create streams and fail over.
//! `benches/metadata` runs this at full size.

use std::time::Duration;

use crate::harness::{TIMEOUT, Voters, create, until};
use palisade_sidecar::agent::SimulatedNode;
use palisade_sidecar::role::{Answer, Timings, VoterConfig};
use palisade_sidecar::voter::Voter;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;

const NODES: usize = 60;
const STREAMS: usize = 20;
const PARTITIONS: u32 = 500;

/// A voter on its own runtime, so that it can be killed like a process.
struct Process {
    runtime: Runtime,
    voter: Voter,
}

impl Process {
    async fn start(config: VoterConfig) -> Process {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        let runtime = builder.worker_threads(2).enable_all().build().unwrap();
        let voter = runtime.spawn(Voter::start(config)).await.unwrap().unwrap();
        Process { runtime, voter }
    }

    /// Kills the voter at an arbitrary point: there is no leadership transfer, and its connections
    /// break.
    fn crash(self) {
        self.runtime.shutdown_background();
    }

    async fn stop(self) {
        self.runtime.spawn(self.voter.stop()).await.unwrap();
        self.runtime.shutdown_background();
    }
}

fn leading(voters: &[Option<Process>]) -> Option<usize> {
    voters.iter().position(|process| {
        process.as_ref().is_some_and(|process| {
            let majority = process.voter.role().quorum_status().majority;
            majority.held && majority.leader.as_deref() == Some(process.voter.role().name())
        })
    })
}

// M22
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshots_creates_and_a_leader_that_dies_cost_no_lease() {
    let group = Voters::new(3);
    let timings = Timings::default();
    let mut voters = Vec::new();
    for config in &group.configs {
        let mut config = config.clone();
        config.timings = timings;
        voters.push(Some(Process::start(config).await));
    }
    let sidecars: Vec<String> = group.configs.iter().map(|c| c.listen.to_string()).collect();
    let (stop, stopping) = watch::channel(false);
    let mut nodes = JoinSet::new();
    for number in 0..NODES {
        let (name, sidecars) = (format!("n{number}"), sidecars.clone());
        let node = SimulatedNode { name, incarnation: 1, sidecars, timings };
        nodes.spawn(node.run(stopping.clone()));
    }
    let sessions = |voters: &[Option<Process>]| -> usize {
        let sessions = |process: &Process| process.voter.sessions().status().sessions;
        voters.iter().flatten().map(sessions).max().unwrap()
    };
    until("all nodes have a session", || sessions(&voters) == NODES).await;

    let leader = leading(&voters).unwrap();
    let stays = (leader + 1) % 3;
    let role = voters[stays].as_ref().unwrap().voter.role().clone();
    let creating = tokio::spawn(async move {
        for number in 0..STREAMS {
            let answer = role.propose(create(&format!("s{number}"), PARTITIONS), TIMEOUT).await;
            assert!(matches!(answer, Answer::Admitted { .. }), "s{number}: {answer:?}");
        }
    });
    for process in voters.iter().flatten() {
        process.voter.role().begin_snapshot().await.unwrap();
    }
    let view = || voters[stays].as_ref().unwrap().voter.role().view();
    until("stream creation has started", || view().partition_count() > 0).await;
    voters[leader].take().unwrap().crash();
    until("another leads", || leading(&voters).is_some_and(|next| next != leader)).await;
    let changed = Instant::now();
    until("all nodes have a session with the new leader", || sessions(&voters) == NODES).await;
    creating.await.unwrap();
    until("two leases have passed", || changed.elapsed() > timings.lease * 2).await;

    let total = u64::from(PARTITIONS) * STREAMS as u64;
    for process in voters.iter().flatten() {
        let role = process.voter.role();
        until("all has been applied", || role.view().partition_count() == total).await;
    }
    stop.send_replace(true);
    let mut slowest = Duration::ZERO;
    while let Some(account) = nodes.join_next().await {
        let account = account.unwrap();
        assert_eq!((account.lapses, account.declared_gone), (0, 0), "{account:?}");
        slowest = slowest.max(account.renewals.into_iter().max().unwrap());
    }
    eprintln!("the slowest renewal took {slowest:?}");
    for process in voters.into_iter().flatten() {
        process.stop().await;
    }
}
