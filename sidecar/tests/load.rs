//! Many nodes and partitions, while the voters take snapshots, create streams and fail over.
//! `benches/metadata` runs this at full size.

use std::time::Duration;

use palisade_cluster::VoterThreads;
use palisade_sidecar::SimulatedNode;
use palisade_sidecar::Timings;
use palisade_sidecar_metadata::status::Answer;
use tokio::sync::watch;
use tokio::task::{JoinSet, block_in_place};
use tokio::time::Instant;

use crate::harness::{TIMEOUT, Voters, create, until};

const NODES: usize = 60;
const STREAMS: usize = 20;
const PARTITIONS: u32 = 500;

fn leading(voters: &[Option<VoterThreads>]) -> Option<usize> {
    voters.iter().position(|member| {
        member.as_ref().is_some_and(|member| {
            let majority = member.voter.role().quorum_status().majority;
            majority.held && majority.leader.as_deref() == Some(member.voter.role().name())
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
        voters.push(Some(block_in_place(|| VoterThreads::start(config)).unwrap()));
    }
    let sidecars: Vec<String> = group.configs.iter().map(|c| c.listen.to_string()).collect();
    let (stop, stopping) = watch::channel(false);
    let mut nodes = JoinSet::new();
    for number in 0..NODES {
        let name = format!("n{number}");
        let sidecars = sidecars.clone();
        let node = SimulatedNode { name, incarnation: 1, sidecars, timings };
        nodes.spawn(node.run(stopping.clone()));
    }
    let sessions = |voters: &[Option<VoterThreads>]| -> usize {
        let sessions = |member: &VoterThreads| member.voter.sessions().status().sessions;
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
    for member in voters.iter().flatten() {
        member.voter.role().begin_snapshot().await.unwrap();
    }
    let view = || voters[stays].as_ref().unwrap().voter.role().view();
    until("stream creation has started", || view().partition_count() > 0).await;
    block_in_place(|| voters[leader].take().unwrap().crash());
    until("another leads", || leading(&voters).is_some_and(|next| next != leader)).await;
    let changed = Instant::now();
    until("all nodes have a session with the new leader", || sessions(&voters) == NODES).await;
    creating.await.unwrap();
    until("two leases have passed", || changed.elapsed() > timings.lease * 2).await;

    let total = u64::from(PARTITIONS) * STREAMS as u64;
    for member in voters.iter().flatten() {
        let role = member.voter.role();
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
    for member in voters.into_iter().flatten() {
        block_in_place(|| member.stop());
    }
}
