//! Tests a voter whose state machine or followers stall, and its restart.

use std::time::Duration;

use palisade_sidecar_metadata::state::{
    Command, CreateStream, Policy, Refusal, StreamKind, StreamSettings,
};
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_metadata::timings::Timings;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::*;
use crate::agent::SimulatedNode;

const TIMEOUT: Duration = Duration::from_secs(60);
const NODES: usize = 40;
/// More proposals than the queue holds.
const CREATES: usize = 16_000;

fn create(number: usize) -> Command {
    Command::CreateStream(CreateStream {
        name: format!("s{number}"),
        kind: StreamKind::Log,
        partitions: 1,
        replicas: 1,
        ack_quorum: 1,
        policy: Policy::ServeSettled,
        settings: StreamSettings::default(),
    })
}

async fn until(what: &str, condition: impl Fn() -> bool) {
    let met = async {
        while !condition() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    assert!(timeout(TIMEOUT, met).await.is_ok(), "not within {TIMEOUT:?}: {what}");
}

/// Returns the configuration of a single-voter group.
fn single_voter_config(directory: &tempfile::TempDir) -> VoterConfig {
    let free = || std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let listen = free();
    let peers = vec![("v1".into(), listen.to_string())];
    VoterConfig {
        admin_listen: free(),
        timings: Timings { lease: Duration::from_secs(2), ..Timings::fast() },
        ..VoterConfig::new("v1", directory.path().join("v1"), listen, peers)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn majority_is_not_held_while_the_leader_commits_nothing() {
    let directory =
        tempfile::tempdir_in(concat!(env!("CARGO_MANIFEST_DIR"), "/../target")).unwrap();
    let role = MetadataRole::start(single_voter_config(&directory)).await.unwrap();
    until("it is held", || role.quorum_status().majority.held).await;

    let member = role.clone();
    let (resume, held) = oneshot::channel::<()>();
    let stalling = tokio::task::spawn_blocking(move || {
        let _stalled = member.stall_state_machine();
        held.blocking_recv()
    });

    until("the status and doctor say so", || {
        let majority = role.quorum_status().majority;
        let is_found = role.examine().iter().any(|finding| finding.code == "nothing_admitted");
        !majority.held && majority.leader.is_some() && is_found
    })
    .await;
    resume.send(()).unwrap();
    stalling.await.unwrap().unwrap();
    until("it is held again", || role.quorum_status().majority.held).await;
    role.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_starts_again_never_resumes_its_term() {
    let directory =
        tempfile::tempdir_in(concat!(env!("CARGO_MANIFEST_DIR"), "/../target")).unwrap();
    let mut terms = Vec::new();

    for _ in 0..2 {
        let role = MetadataRole::start(single_voter_config(&directory)).await.unwrap();
        until("it leads", || role.quorum_status().majority.held && role.view().cluster.is_some())
            .await;
        terms.push(role.confirm_leadership(TIMEOUT).await.unwrap().term);
        role.stop().await;
    }

    assert!(terms[0] < terms[1], "{terms:?}");
}

// M10. The group has one voter, so a fail-over cannot hide the stall.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_state_machine_costs_no_lease_and_too_many_changes_are_throttled() {
    let directory =
        tempfile::tempdir_in(concat!(env!("CARGO_MANIFEST_DIR"), "/../target")).unwrap();
    let config = single_voter_config(&directory);
    let listen = config.listen;
    let timings = config.timings;
    let voter = Voter::start(config).await.unwrap();
    let (stop, stopping) = watch::channel(false);
    let mut nodes = JoinSet::new();
    let sidecars = vec![listen.to_string()];
    for number in 0..NODES {
        let name = format!("n{number}");
        let node = SimulatedNode { name, incarnation: 1, sidecars: sidecars.clone(), timings };
        nodes.spawn(node.run(stopping.clone()));
    }
    until("all nodes have a session", || voter.sessions().status().sessions == NODES).await;

    let member = voter.role().clone();
    let (resume, held) = oneshot::channel::<()>();
    let stalling = tokio::task::spawn_blocking(move || {
        let stalled = member.stall_state_machine();
        let _ = held.blocking_recv();
        drop(stalled);
    });
    let role = voter.role().clone();
    let creating = tokio::spawn(async move {
        role.propose_many((0..CREATES).map(create).collect(), TIMEOUT).await
    });
    until("some changes are throttled", || voter.role().throttled() > 0).await;
    let renewals = voter.sessions().status().renewals;
    let stalled = Instant::now();
    until("three leases have passed", || stalled.elapsed() > timings.lease * 3).await;
    assert_eq!(voter.role().view().streams().count(), 0, "nothing was applied meanwhile");
    assert!(voter.sessions().status().renewals > renewals + NODES as u64);
    resume.send(()).unwrap();
    stalling.await.unwrap();

    let answers = creating.await.unwrap();
    let is_busy =
        |answer: &&Answer| matches!(answer, Answer::Refused { reason: Refusal::Busy, .. });
    let busy = answers.iter().filter(is_busy).count();
    let admitted = answers.iter().filter(|a| matches!(a, Answer::Admitted { .. })).count();
    assert_eq!(admitted + busy, CREATES);
    // The leader's canary may also have found the queue full.
    assert!(voter.role().throttled() >= busy as u64);
    assert_eq!(voter.role().view().streams().count(), admitted);
    stop.send_replace(true);
    while let Some(account) = nodes.join_next().await {
        let account = account.unwrap();
        assert_eq!((account.lapses, account.declared_gone), (0, 0), "{account:?}");
    }
    voter.stop().await;
}

/// Starts a group of three, and returns its members and their addresses.
async fn start_three(
    directory: &tempfile::TempDir,
    timings: Timings,
) -> (Vec<MetadataRole>, Vec<String>) {
    let mut listeners = Vec::new();
    let mut peers = Vec::new();
    let mut roles = Vec::new();
    for name in ["v1", "v2", "v3"] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        peers.push((name.to_owned(), listener.local_addr().unwrap().to_string()));
        listeners.push((name, listener));
    }
    for (name, listener) in listeners {
        let listen = listener.local_addr().unwrap();
        let config = VoterConfig::new(name, directory.path().join(name), listen, peers.clone());
        let config = VoterConfig { admin_listen: listen, timings, ..config };
        roles.push(MetadataRole::start_on(config, listener).await.unwrap());
    }
    (roles, peers.into_iter().map(|(_, address)| address).collect())
}

// Both followers stall for longer than a leader check may take, as they would on a slow disk.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_keeps_its_sessions_through_a_failed_leader_check() {
    let timings = Timings {
        election_min: Duration::from_secs(1),
        election_max: Duration::from_millis(1100),
        lease: Duration::from_secs(2),
        ..Timings::fast()
    };
    let directory =
        tempfile::tempdir_in(concat!(env!("CARGO_MANIFEST_DIR"), "/../target")).unwrap();
    let (roles, addresses) = start_three(&directory, timings).await;
    let leads = |role: &MetadataRole| role.leading_term().is_some();
    until("a voter leads", || roles.iter().any(leads)).await;
    let leader = roles.iter().position(leads).unwrap();
    let servers: Vec<_> = roles.iter().cloned().map(SessionServer::start).collect();
    until("the cluster is formed", || roles[leader].view().cluster.is_some()).await;
    let (stop, stopping) = watch::channel(false);
    let node = SimulatedNode {
        name: "n1".into(),
        incarnation: 1,
        sidecars: vec![addresses[leader].clone()],
        timings,
    };
    let node = tokio::spawn(node.run(stopping));
    until("it renews", || servers[leader].status().renewals > 1).await;

    for follower in (0..3).filter(|position| *position != leader) {
        roles[follower].stall_raft(timings.lease * 3 / 10);
    }
    until("a renewal was deferred", || servers[leader].status().renewals_refused > 0).await;
    let renewals = servers[leader].status().renewals;
    until("it renews again", || servers[leader].status().renewals > renewals + 1).await;

    assert_eq!(servers[leader].status().sessions, 1);
    stop.send_replace(true);
    let account = node.await.unwrap();
    assert_eq!((account.sessions, account.lapses, account.declared_gone), (1, 0, 0));
}
