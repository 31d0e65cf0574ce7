//! Tests a single-voter group: its behaviour while the state machine is stalled, and its restart.

use std::time::Duration;

use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::*;
use crate::agent::SimulatedNode;
use crate::role::{Answer, Timings};
use crate::state::{Command, CreateStream, Policy, Refusal, StreamKind, StreamSettings};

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
    VoterConfig {
        name: "v1".into(),
        data_directory: directory.path().join("v1"),
        listen,
        admin_listen: free(),
        peers: vec![("v1".into(), listen.to_string())],
        failure_domain: String::new(),
        timings: Timings { lease: Duration::from_secs(2), ..Timings::fast() },
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn majority_is_not_held_while_the_leader_commits_nothing() {
    let directory =
        tempfile::tempdir_in(concat!(env!("CARGO_MANIFEST_DIR"), "/../target")).unwrap();
    let role = MetadataRole::start(single_voter_config(&directory)).await.unwrap();
    until("it is held", || role.quorum_status().majority.held).await;

    let machine = role.machine().clone();
    let (resume, held) = oneshot::channel::<()>();
    let stalling = tokio::task::spawn_blocking(move || {
        let _stalled = machine.stall();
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
    let (listen, timings) = (config.listen, config.timings);
    let voter = Voter::start(config).await.unwrap();
    let (stop, stopping) = watch::channel(false);
    let (mut nodes, sidecars) = (JoinSet::new(), vec![listen.to_string()]);
    for number in 0..NODES {
        let name = format!("n{number}");
        let node = SimulatedNode { name, incarnation: 1, sidecars: sidecars.clone(), timings };
        nodes.spawn(node.run(stopping.clone()));
    }
    until("all nodes have a session", || voter.sessions().status().sessions == NODES).await;

    let machine = voter.role().machine().clone();
    let (resume, held) = oneshot::channel::<()>();
    let stalling = tokio::task::spawn_blocking(move || {
        let stalled = machine.stall();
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
