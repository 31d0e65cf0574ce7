//! Scenarios M8 and M3, and other tests over real sockets that need direct access to the Raft core,
//! for example to take a snapshot or purge the log at a chosen moment.
//!
//! In M8, the voters change while a snapshot goes to a lagging voter that has an uncommitted
//! membership entry. There must never be two disjoint majorities, and no committed change may be
//! lost.

use std::collections::BTreeSet;
use std::io::Cursor;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use openraft::{ChangeMembers, CommittedLeaderId, LogId, Snapshot, SnapshotMeta, Vote};
use palisade_sidecar_metadata::state::{Command, OperationId, Refusal};
use palisade_sidecar_metadata::status::{Answer, VoterChange, VoterRequest};
use palisade_sidecar_metadata::timings::Timings;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep, timeout};

use super::MetadataRole;
use super::config::{StartError, VoterConfig};
use crate::raft::{Hello, HelloAnswer, decode_snapshot, encode_snapshot, read_frame, write_frame};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Three voters on a dedicated loopback address, where no outgoing connection can take their ports.
struct Group {
    _directory: tempfile::TempDir,
    configs: Vec<VoterConfig>,
    running: Vec<Option<MetadataRole>>,
}

impl Group {
    async fn start() -> Group {
        static NEXT: AtomicU8 = AtomicU8::new(1);
        let [high, low, ..] = std::process::id().to_le_bytes();
        let host = NEXT.fetch_add(1, Ordering::Relaxed);
        let address = |port| SocketAddr::from(([127, 1 + high % 250, low, host], port));
        let directory =
            tempfile::tempdir_in(concat!(env!("CARGO_MANIFEST_DIR"), "/../../target")).unwrap();
        let peers = [("v1", 7001), ("v2", 7002), ("v3", 7003)];
        let peers = peers.map(|(name, port)| (name.to_owned(), address(port)));
        let config = |(name, listen): &(String, SocketAddr)| {
            let peers = peers.iter().map(|(name, at)| (name.clone(), at.to_string())).collect();
            let config = VoterConfig::new(name, directory.path().join(name), *listen, peers);
            VoterConfig { admin_listen: *listen, ..config }
        };
        let configs: Vec<_> = peers.iter().map(config).collect();
        let running = configs.iter().map(|_| None).collect();
        let mut group = Group { _directory: directory, configs, running };
        for position in 0..3 {
            group.start_one(position).await;
        }
        group
    }

    async fn start_one(&mut self, position: usize) {
        let started = MetadataRole::start(self.configs[position].clone()).await;
        self.running[position] = Some(started.unwrap());
    }

    async fn stop_one(&mut self, position: usize) {
        self.running[position].take().unwrap().stop().await;
    }

    fn role(&self, position: usize) -> &MetadataRole {
        self.running[position].as_ref().unwrap()
    }

    async fn leader(&self) -> usize {
        let leads = |position: &usize| {
            self.running[*position].as_ref().is_some_and(|role| role.voter.leading_term().is_some())
        };
        let mut leader = None;
        until("a voter leads", || {
            leader = (0..3).find(leads);
            leader.is_some()
        })
        .await;
        leader.unwrap()
    }

    /// Commits `count` distinct changes and returns the index of the last one.
    async fn admit(&self, position: usize, count: u32) -> u64 {
        let mut last = 0;
        for number in 0..count {
            let value = format!("{}ms", 1000 + number);
            let command =
                Command::SetConfig { key: "canary.interval".into(), value, expected_version: None };
            match self.role(position).propose(command, TIMEOUT).await {
                Answer::Admitted { index, .. } => last = index,
                other => panic!("{other:?}"),
            }
        }
        last
    }

    /// Takes a snapshot on a voter and purges its log.
    async fn compact(&self, position: usize, index: u64) {
        let raft = self.role(position).voter.node.raft();
        raft.trigger().snapshot().await.unwrap();
        let metrics = || raft.metrics().borrow().clone();
        until("the snapshot is written", || {
            metrics().snapshot.is_some_and(|last| last.index >= index)
        })
        .await;
        raft.trigger().purge_log(index).await.unwrap();
        until("the log is dropped", || metrics().purged.is_some_and(|last| last.index >= index))
            .await;
    }
}

async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < TIMEOUT, "not within {TIMEOUT:?}: {what}");
        sleep(Duration::from_millis(10)).await;
    }
}

// An isolated leader appends the removal of another voter, which never commits. The others continue
// and purge their logs. When the old leader returns, it receives a snapshot, which must replace its
// uncommitted membership.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_replaces_an_uncommitted_membership_on_a_lagging_voter() {
    let mut group = Group::start().await;
    let lagging = group.leader().await;
    group.admit(lagging, 3).await;
    let others: Vec<usize> = (0..3).filter(|position| *position != lagging).collect();
    group.stop_one(others[0]).await;
    group.stop_one(others[1]).await;
    let voter = &group.role(lagging).voter;
    let removed = voter.other_member(&group.configs[others[0]].name).unwrap().id;
    let removal = ChangeMembers::RemoveVoters(BTreeSet::from([removed]));
    let asked =
        timeout(Duration::from_millis(300), voter.node.raft().change_membership(removal, false));
    assert!(asked.await.is_err(), "no majority can commit it");
    assert!(voter.members().is_changing(), "the change is in its own log");
    group.stop_one(lagging).await;

    group.start_one(others[0]).await;
    group.start_one(others[1]).await;
    group.leader().await;
    let index = group.admit(others[0], 20).await;
    for position in &others {
        until("it is applied", || group.role(*position).view().index >= index).await;
        group.compact(*position, index).await;
    }
    group.start_one(lagging).await;

    until("the snapshot has arrived", || group.role(lagging).view().index >= index).await;
    let agreed = group.role(others[0]).voter.members();
    assert_eq!(agreed.voters().len(), 3);
    until("one membership everywhere", || *group.role(lagging).voter.members() == *agreed).await;
    // Its vote counts again, and it needs a second voter for a majority.
    group.stop_one(others[1]).await;
    group.leader().await;
    group.admit(lagging, 1).await;
    group.stop_one(others[0]).await;
    let alone = group.role(lagging);
    until("one voter is not a majority", || !alone.quorum_status().majority.held).await;
}

// The voter that has waited longest for a leader would stand first, and of two candidates in one
// term the higher id wins. The lagging voter has both advantages, so without the pre-vote it would
// disrupt the other voter's election.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_with_the_shorter_log_leaves_the_election_to_the_other() {
    let timings = Timings::default();
    let mut group = Group::start().await;
    let leader = group.leader().await;
    let mut others = (0..3).filter(|position| *position != leader);
    let ahead = others.next().unwrap();
    let lagging = others.next().unwrap();
    group.admit(leader, 1).await;
    group.stop_one(lagging).await;
    let index = group.admit(leader, 5).await;
    until("it is applied", || group.role(ahead).view().index >= index).await;
    let term = group.role(leader).voter.leading_term().unwrap();
    group.stop_one(ahead).await;
    group.stop_one(leader).await;
    group.start_one(lagging).await;
    let began = Instant::now();
    until("it has waited long enough to stand", || began.elapsed() > timings.election_max * 3)
        .await;

    group.start_one(ahead).await;

    assert_eq!(group.leader().await, ahead);
    assert_eq!(group.role(ahead).voter.leading_term(), Some(term + 1), "no other voter stood");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proposal_bound_to_a_term_is_refused_by_a_follower_and_for_any_other_term() {
    let group = Group::start().await;
    let leader = group.leader().await;
    until("the cluster is formed", || group.role(leader).view().cluster.is_some()).await;

    let term = group.role(leader).voter.leading_term().unwrap();
    for (position, term) in [((leader + 1) % 3, term), (leader, term - 1)] {
        let answer = group.role(position).propose_in(term, Command::Noop, TIMEOUT).await;
        let is_refused = matches!(answer, Answer::Refused { reason: Refusal::NoLeader, .. });
        assert!(is_refused, "{answer:?}");
    }
}

// A removal and its record are two entries, and the leader may fail between them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removal_that_was_made_and_not_recorded_is_admitted_when_it_is_repeated() {
    let group = Group::start().await;
    let leader = group.leader().await;
    let role = group.role(leader);
    let name = group.configs[(leader + 1) % 3].name.clone();
    let change = VoterChange::Remove { name: name.clone(), force: true };
    let remove = |operation| {
        let request = VoterRequest { operation, change: change.clone(), dry_run: false };
        role.change_voters(request, TIMEOUT)
    };
    let operation = OperationId::random();
    let begins = Command::RecordVoterChange { change: format!("begin to {change}") };
    role.propose_as(operation.begun(), begins, TIMEOUT).await;
    let id = role.voter.other_member(&name).unwrap().id;
    let removal = ChangeMembers::RemoveVoters(BTreeSet::from([id]));
    // Without the lock, the leader's own task would race to leave the joint consensus.
    let lock = role.voter.roster.begin_change().unwrap();
    role.voter.node.raft().change_membership(removal, false).await.unwrap();
    drop(lock);

    let again = remove(operation).await;
    let of_nobody = remove(OperationId::random()).await;

    assert!(matches!(again, Answer::Admitted { .. }), "{again:?}");
    let is_unknown =
        matches!(of_nobody, Answer::Refused { reason: Refusal::VoterNotFound { .. }, .. });
    assert!(is_unknown, "{of_nobody:?}");
}

// M3: one bit of the snapshot flips while the voter is down.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_with_a_damaged_snapshot_does_not_start() {
    let mut group = Group::start().await;
    let leader = group.leader().await;
    let index = group.admit(leader, 5).await;
    let damaged = (leader + 1) % 3;
    until("it is applied", || group.role(damaged).view().index >= index).await;
    group.compact(damaged, index).await;
    group.stop_one(damaged).await;
    let files = std::fs::read_dir(group.configs[damaged].data_directory.join("snapshots")).unwrap();
    let file = files.last().unwrap().unwrap().path();
    let mut bytes = std::fs::read(&file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&file, &bytes).unwrap();

    let refused = MetadataRole::start(group.configs[damaged].clone()).await.unwrap_err();

    assert!(matches!(&refused, StartError::Damaged { path, .. } if *path == file), "{refused}");
    assert!(refused.to_string().contains("replace this voter"), "{refused}");
    assert_eq!(std::fs::read(&file).unwrap(), bytes, "kept as evidence");
    // The voter also refuses to start without the snapshot, because its log has been purged.
    std::fs::remove_file(&file).unwrap();
    let refused = MetadataRole::start(group.configs[damaged].clone()).await.unwrap_err();
    assert!(matches!(refused, StartError::Damaged { .. }), "{refused}");
    group.admit(leader, 1).await;
}

// A leader is isolated with an entry in flight. A snapshot then replaces its log, and openraft never
// completes that write.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entry_replaced_by_a_snapshot_does_not_block_later_ones() {
    let mut group = Group::start().await;
    let cut_off = group.leader().await;
    let index = group.admit(cut_off, 1).await;
    let others: Vec<usize> = (0..3).filter(|position| *position != cut_off).collect();
    let next = group.role(cut_off).voter.other_member(&group.configs[others[0]].name).unwrap().id;
    group.stop_one(others[0]).await;
    group.stop_one(others[1]).await;
    let voter = &group.role(cut_off).voter;
    assert!(!voter.commits_barrier(Duration::from_millis(80)).await);

    let (meta, mut view) = decode_snapshot(&voter.node.machine().encode_now()).unwrap();
    let term = voter.node.metrics().borrow().current_term + 1;
    let last = LogId::new(CommittedLeaderId::new(term, next), index + 1000);
    view.apply(last.index, &[]);
    let meta = SnapshotMeta { last_log_id: Some(last), snapshot_id: "newer".into(), ..meta };
    let snapshot = Box::new(Cursor::new(encode_snapshot(&meta, &view)));
    let vote = Vote::new_committed(term, next);
    voter.node.raft().install_full_snapshot(vote, Snapshot { meta, snapshot }).await.unwrap();
    // With only one other voter running, only this voter can win. The other voter still follows it
    // in the old term.
    group.start_one(others[0]).await;

    let leads = async {
        while group.role(cut_off).voter.leading_term() <= Some(term) {
            sleep(Duration::from_millis(10)).await;
        }
    };
    let leads = timeout(TIMEOUT, leads).await;
    assert!(leads.is_ok(), "{:?}", group.role(cut_off).voter.node.metrics().borrow());
    assert!(group.admit(cut_off, 1).await > last.index);
}

// A failed store is never written again. The voter stops, so that its process can be restarted.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_whose_log_fails_ends_and_says_why() {
    let group = Group::start().await;
    let leader = group.leader().await;
    group.role(leader).voter.node.log().close();

    let why = timeout(TIMEOUT, group.role(leader).ended()).await.unwrap();

    assert!(why.as_ref().is_some_and(|why| why.contains("log store")), "{why:?}");
    group.admit((leader + 1) % 3, 1).await;
    group.role((leader + 1) % 3).stop().await;
    assert_eq!(group.role((leader + 1) % 3).ended().await, None, "the stop was requested");
}

// With a hung disk the Raft core publishes no metrics, not even the loss of its leadership.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn leader_with_a_stalled_core_stops_claiming_to_lead() {
    let group = Group::start().await;
    let leader = group.leader().await;
    group.admit(leader, 1).await;
    let (release, held) = std::sync::mpsc::channel::<()>();
    group.role(leader).voter.node.raft().external_request(move |_| {
        // This returns when the test drops the sender.
        let _ = held.recv();
    });

    let name = group.configs[leader].name.clone();
    until("it does not name itself", || {
        group.role(leader).quorum_status().majority.leader.as_ref() != Some(&name)
    })
    .await;

    group.admit((leader + 1) % 3, 1).await;
    drop(release);
}

// A superseded directory behaves like this: it accepts the handshake and closes the connection at
// the first request.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reconnects_pause_for_a_voter_that_closes_after_the_handshake() {
    let mut group = Group::start().await;
    let gone = (group.leader().await + 1) % 3;
    let greeting = group.role(gone).voter.peers.greeting();
    group.stop_one(gone).await;
    let listener = TcpListener::bind(group.configs[gone].listen).await.unwrap();
    let began = Instant::now();
    let mut calls = 0;

    while began.elapsed() < Duration::from_secs(1) {
        let Ok(accepted) = timeout(Duration::from_secs(1), listener.accept()).await else { break };
        let (mut stream, _) = accepted.unwrap();
        let mut magic = [0; 8];
        stream.read_exact(&mut magic).await.unwrap();
        let _hello: Hello = read_frame(&mut stream, 4096).await.unwrap();
        write_frame(&mut stream, &HelloAnswer::Welcome(greeting)).await.unwrap();
        calls += 1;
    }

    // Two voters connect, each for its pings and, if it leads, for replication.
    let heartbeats = began.elapsed().as_millis() / Timings::default().heartbeat.as_millis();
    assert!(calls > 0 && calls <= 10 * heartbeats, "{calls} calls in {heartbeats} heartbeats");
}
