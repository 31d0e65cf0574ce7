//! Tests sessions over real sockets: registration, leases confirmed by a majority, pushes, expiry
//! and bad input.

use std::time::Duration;

use palisade_engine::id::{NodeId, StorageId};
use palisade_sidecar::types::{Duty, HelloRefusal, Lane, Refusal};
use palisade_sidecar_metadata::state::{Command, DirectoryHistory};
use palisade_sidecar_metadata::status::Answer;
use palisade_sidecar_metadata::wire::NEWEST_VERSION;
use palisade_sidecar_metadata::wire::frame::{MESSAGE_BYTES_MAX, receive, send, send_encoded};
use palisade_sidecar_metadata::wire::hello::{Hello, HelloAnswer, SESSION_MAGIC};
use palisade_sidecar_metadata::wire::lookup::{Lookup, LookupAnswer};
use palisade_sidecar_metadata::wire::session::{
    FromNode, FromVoter, GrantChange, GrantFrame, Push, Registered, Registration,
    RegistrationRefusal, Renewal, RenewalAnswer, RenewalOutcome,
};
use palisade_sidecar_voter::session::SessionStatus;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use crate::harness::cluster::Cluster;
use crate::harness::{TIMEOUT, admit, create, until};

impl Cluster {
    fn status(&self, position: usize) -> SessionStatus {
        self.servers[position].as_ref().unwrap().status()
    }

    fn address(&self, position: usize) -> String {
        self.voters.configs[position].listen.to_string()
    }

    fn cluster(&self) -> u128 {
        self.voters.live().next().unwrap().view().cluster.unwrap().as_u128()
    }

    /// Returns the index of the leader.
    async fn leader(&self) -> usize {
        self.voters.leader().await
    }

    /// Registers with the current leader.
    async fn register(&self, node: &FakeNode) -> (TcpStream, Registered, usize) {
        let started = Instant::now();
        loop {
            let position = self.leader().await;
            let mut lane = node.control_lane(&self.address(position)).await;
            match next_message(&mut lane).await {
                FromVoter::Registered(registered) => return (lane, registered, position),
                other => assert!(started.elapsed() < TIMEOUT, "{other:?}"),
            }
        }
    }
}

struct FakeNode {
    name: &'static str,
    incarnation: u64,
}

impl FakeNode {
    fn hello(&self, lane: Lane, cluster: Option<u128>, node: Option<NodeId>) -> Hello {
        Hello { lane, cluster, name: self.name.to_owned(), node, incarnation: self.incarnation }
    }

    /// Opens a control connection and sends the registration.
    async fn control_lane(&self, address: &str) -> TcpStream {
        let hello = self.hello(Lane::Control, None, None);
        let (mut lane, answer) = open(address, &hello).await;
        assert!(matches!(answer, HelloAnswer::Welcome(_)), "{answer:?}");
        let mut history = DirectoryHistory::new(StorageId(7), 1);
        (2..=self.incarnation).for_each(|start| history.begin(start.into()));
        let registration = Registration {
            name: self.name.to_owned(),
            incarnation: self.incarnation,
            storage_id: 7,
            data_address: "127.0.0.1:1".to_owned(),
            admin_address: "127.0.0.1:2".to_owned(),
            rack: String::new(),
            history,
            host: String::new(),
            version: NEWEST_VERSION,
        };
        send(&mut lane, &FromNode::Register(registration)).await.unwrap();
        lane
    }

    async fn lease_lane(&self, address: &str, registered: &Registered) -> TcpStream {
        let hello = self.hello(Lane::Lease, Some(registered.cluster), Some(registered.node));
        let (lane, answer) = open(address, &hello).await;
        assert!(matches!(answer, HelloAnswer::Welcome(_)), "{answer:?}");
        lane
    }
}

async fn open(address: &str, hello: &Hello) -> (TcpStream, HelloAnswer) {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(&SESSION_MAGIC).await.unwrap();
    send(&mut stream, hello).await.unwrap();
    let answer = timeout(TIMEOUT, receive(&mut stream, MESSAGE_BYTES_MAX)).await;
    (stream, answer.unwrap().unwrap())
}

/// Skips the lists of special streams, which no test here is about.
async fn next_message(lane: &mut TcpStream) -> FromVoter {
    loop {
        match timeout(TIMEOUT, receive(lane, MESSAGE_BYTES_MAX)).await.unwrap().unwrap() {
            FromVoter::Restoring { .. }
            | FromVoter::Unclaimed(_)
            | FromVoter::Compaction { .. } => {}
            message => return message,
        }
    }
}

async fn renew(lane: &mut TcpStream, sequence: u64) -> RenewalOutcome {
    let renewal =
        Renewal { sequence, applied: Default::default(), shards: vec![], load: Default::default() };
    send(lane, &renewal).await.unwrap();
    let answer: RenewalAnswer =
        timeout(TIMEOUT, receive(lane, MESSAGE_BYTES_MAX)).await.unwrap().unwrap();
    assert_eq!(answer.sequence, sequence);
    answer.outcome
}

/// Applies pushes until the set of grants satisfies `wanted`.
async fn follow(
    lane: &mut TcpStream,
    held: &mut Vec<GrantFrame>,
    wanted: impl Fn(&[GrantFrame]) -> bool,
) {
    let mut last = None;
    while !wanted(held) {
        let (at, change) = match next_message(lane).await {
            FromVoter::Push(Push { at, change, .. }) => (at, change),
            FromVoter::Deleted(_) => continue,
            other => panic!("{other:?}"),
        };
        assert!(last.is_none_or(|last| last <= at), "{last:?} then {at:?}");
        last = Some(at);
        match change {
            GrantChange::Full(grants) => *held = grants,
            GrantChange::Delta { granted, revoked } => {
                held.retain(|grant| {
                    revoked.iter().all(|gone| gone.partition != grant.partition)
                        && granted.iter().all(|new| new.partition != grant.partition)
                });
                held.extend(granted);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_is_renewed_only_while_a_majority_confirms_the_leader() {
    let mut cluster = Cluster::formed(0).await;
    let node = FakeNode { name: "n1", incarnation: 1 };
    let (_control, registered, leader) = cluster.register(&node).await;
    let mut lane = node.lease_lane(&cluster.address(leader), &registered).await;

    let RenewalOutcome::Renewed { at, lease_us } = renew(&mut lane, 1).await else { panic!() };
    assert!(at >= registered.at);
    assert_eq!(lease_us, registered.lease_us);

    let others: Vec<usize> = (0..3).filter(|position| *position != leader).collect();
    for position in others {
        cluster.stop_voter(position).await;
    }
    let outcome = renew(&mut lane, 2).await;

    assert_eq!(outcome, RenewalOutcome::Later, "the voter knows no other leader");
    let status = cluster.status(leader);
    assert_eq!((status.renewals, status.renewals_refused), (1, 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_voter_that_follows_names_the_leader() {
    let cluster = Cluster::formed(0).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let node = FakeNode { name: "n1", incarnation: 1 };

    let mut lane = node.control_lane(&cluster.address(follower)).await;

    let FromVoter::NotLeading(answer) = next_message(&mut lane).await else { panic!() };
    assert_eq!(answer.leader.unwrap().address, cluster.address(leader));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn grants_are_pushed_in_full_then_as_deltas_and_a_new_incarnation_gets_new_epochs() {
    let cluster = Cluster::formed(0).await;
    let node = FakeNode { name: "n1", incarnation: 1 };
    let (mut lane, _, leader) = cluster.register(&node).await;
    let mut held = Vec::new();

    let FromVoter::Push(first) = next_message(&mut lane).await else { panic!() };
    assert_eq!(first.change, GrantChange::Full(vec![]));
    admit(cluster.voters.voter(leader), create("orders", 6)).await;
    follow(&mut lane, &mut held, |held| held.len() == 6).await;
    let first_epoch = held[0].epoch;

    drop(lane);
    let next = FakeNode { name: "n1", incarnation: 2 };
    let (mut lane, _, leader) = cluster.register(&next).await;
    held.clear();
    follow(&mut lane, &mut held, |held| held.len() == 6).await;
    assert!(held.iter().all(|grant| grant.epoch > first_epoch), "{held:?}");

    let view = cluster.voters.voter(leader).view();
    let stream = view.stream_by_name("orders").unwrap().uuid;
    let delete = Command::DeleteStream { stream, expected_version: None };
    admit(cluster.voters.voter(leader), delete).await;
    follow(&mut lane, &mut held, <[GrantFrame]>::is_empty).await;

    let old = node.hello(Lane::Lease, Some(cluster.cluster()), Some(NodeId::of(1)));
    let (_, answer) = open(&cluster.address(leader), &old).await;
    let refused = HelloRefusal::Incarnation { incarnation: 1 };
    assert_eq!(answer, HelloAnswer::Refused(refused));
    let mut leftover = node.control_lane(&cluster.address(leader)).await;
    let answer = next_message(&mut leftover).await;
    assert_eq!(answer, FromVoter::InUse { address: "127.0.0.1:1".to_owned() });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silent_node_is_gone_only_after_its_lease_and_its_incarnation_never_returns() {
    let cluster = Cluster::formed(0).await;
    let node = FakeNode { name: "n1", incarnation: 1 };
    let (_control, registered, leader) = cluster.register(&node).await;
    let mut lane = node.lease_lane(&cluster.address(leader), &registered).await;
    let before = Instant::now();
    let renewed = renew(&mut lane, 1).await;
    assert!(matches!(renewed, RenewalOutcome::Renewed { .. }), "{renewed:?}");

    let voter = cluster.voters.voter(leader);
    until("the node is declared gone", || {
        voter.view().node_by_name("n1").is_some_and(|node| node.gone)
    })
    .await;

    let lease = Duration::from_micros(registered.lease_us);
    assert!(before.elapsed() > lease, "{:?}", before.elapsed());
    let outcome = renew(&mut lane, 2).await;
    let is_refused =
        matches!(outcome, RenewalOutcome::DeclaredGone | RenewalOutcome::NotLeading(_));
    assert!(is_refused, "{outcome:?}");
    let (_, again, _) = cluster.register(&FakeNode { name: "n1", incarnation: 2 }).await;
    assert_eq!(again.node, registered.node);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_renewing_node_is_never_declared_gone_and_keeps_its_lease_over_a_new_leader() {
    let mut cluster = Cluster::formed(0).await;
    let node = FakeNode { name: "n1", incarnation: 1 };
    let (_control, registered, leader) = cluster.register(&node).await;
    let mut lane = node.lease_lane(&cluster.address(leader), &registered).await;
    assert!(matches!(renew(&mut lane, 1).await, RenewalOutcome::Renewed { .. }));

    cluster.stop_voter(leader).await;
    let (_control, registered, successor) = cluster.register(&node).await;
    let mut lane = node.lease_lane(&cluster.address(successor), &registered).await;

    let lease = Duration::from_micros(registered.lease_us);
    let started = Instant::now();
    for sequence in 1.. {
        let outcome = renew(&mut lane, sequence).await;
        assert!(matches!(outcome, RenewalOutcome::Renewed { .. }), "{outcome:?}");
        if started.elapsed() > lease * 3 {
            break;
        }
        tokio::time::sleep(Duration::from_micros(registered.renew_every_us)).await;
    }
    assert_eq!(cluster.status(successor).declared_gone, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_of_a_release_before_0_4_0_is_told_the_upgrade_step() {
    let cluster = Cluster::formed(0).await;
    let hello = FakeNode { name: "n", incarnation: 2 }.hello(Lane::Control, None, None);
    let (mut lane, _) = open(&cluster.address(cluster.leader().await), &hello).await;

    send_encoded(&mut lane, b"\x09\x00\x01n\x02\x03\x01d\x01a\x00").await.unwrap();

    let answer = next_message(&mut lane).await;
    let FromVoter::Refused(RegistrationRefusal::Later { reason, .. }) = answer else {
        panic!("{answer:?}");
    };
    assert!(reason.contains("upgrade every process to release 0.4.0"), "{reason}");
    assert!(cluster.voters.live().all(|voter| voter.view().node_by_name("n").is_none()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_waits_to_be_admitted_under_manual_admission() {
    let cluster = Cluster::formed(0).await;
    let leader = cluster.leader().await;
    let voter = cluster.voters.voter(leader);
    let key = "admission".to_owned();
    let value = "manual".to_owned();
    admit(voter, Command::SetConfig { key, value, expected_version: None }).await;
    let node = FakeNode { name: "n1", incarnation: 1 };

    let mut lane = node.control_lane(&cluster.address(leader)).await;
    let answer = next_message(&mut lane).await;
    let FromVoter::Refused(RegistrationRefusal::Later { reason, .. }) = answer else {
        panic!("{answer:?}");
    };
    assert!(reason.contains("palisade node admit n1"), "{reason}");
    let refused = voter.propose(create("orders", 1), TIMEOUT).await;
    let is_refused = matches!(
        refused,
        Answer::Refused { reason: Refusal::TooFewNodes { needed: 1, live: 0 }, .. }
    );
    assert!(is_refused, "{refused:?}");

    let id = voter.view().node_by_name("n1").unwrap().id;
    let duty = |duty| Command::SetDuty { node: id, duty, expected_version: None };
    admit(voter, duty(Duty::Serving)).await;
    let (_lane, registered, _) = cluster.register(&node).await;
    assert_eq!(registered.node, id);
    admit(voter, create("orders", 1)).await;
    let again = voter.propose(duty(Duty::Waiting), TIMEOUT).await;
    assert!(matches!(again, Answer::Refused { reason: Refusal::NodeAdmitted { .. }, .. }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_voter_answers_owner_lookups_and_survives_bad_input() {
    let mut cluster = Cluster::formed(0).await;
    let node = FakeNode { name: "n1", incarnation: 1 };
    let (_control, _, leader) = cluster.register(&node).await;
    admit(cluster.voters.voter(leader), create("orders", 2)).await;
    let last = (leader + 1) % 3;
    until("the follower has the stream", || {
        cluster.voters.voter(last).view().stream_by_name("orders").is_some()
    })
    .await;
    cluster.stop_voter(leader).await;
    cluster.stop_voter((leader + 2) % 3).await;

    // A frame length of 4 GiB, meaningless bytes, and a client of another cluster.
    for garbage in [[0xff; 64].as_slice(), &[0; 64], b"GET / HTTP/1.1\r\n\r\n"] {
        let mut stream = TcpStream::connect(cluster.address(last)).await.unwrap();
        stream.write_all(&SESSION_MAGIC).await.unwrap();
        stream.write_all(garbage).await.unwrap();
        stream.shutdown().await.unwrap();
        // The voter closes or resets the connection without a useful response.
        let _ = timeout(TIMEOUT, stream.read_to_end(&mut Vec::new())).await.unwrap();
    }
    let outsider = node.hello(Lane::Lookup, Some(1), None);
    let (_, answer) = open(&cluster.address(last), &outsider).await;
    assert!(matches!(answer, HelloAnswer::Refused(HelloRefusal::OtherCluster { .. })));

    let hello = node.hello(Lane::Lookup, Some(cluster.cluster()), None);
    let (mut lane, _) = open(&cluster.address(last), &hello).await;
    send(&mut lane, &Lookup::Stream { name: "orders".to_owned() }).await.unwrap();
    let answer: LookupAnswer = receive(&mut lane, MESSAGE_BYTES_MAX).await.unwrap();
    let LookupAnswer::Stream(owners) = answer else { panic!("{answer:?}") };
    assert_eq!((owners.partitions, owners.owners.len()), (2, 2));
    assert!(owners.owners.iter().all(|owner| owner.address == "127.0.0.1:1"));
}

async fn next_deletion(lane: &mut TcpStream) -> Vec<u128> {
    loop {
        match next_message(lane).await {
            FromVoter::Deleted(streams) => return streams,
            other => assert!(matches!(other, FromVoter::Push(_)), "{other:?}"),
        }
    }
}

// M3: the metadata was restored from an old backup, or belongs to another cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_that_the_metadata_does_not_know_are_an_alarm_and_are_kept() {
    let cluster = Cluster::formed(0).await;
    let node = FakeNode { name: "n1", incarnation: 1 };
    let (mut lane, _, leader) = cluster.register(&node).await;
    let voter = cluster.voters.voter(leader);
    let mut streams = Vec::new();
    for name in ["live", "deleted"] {
        admit(voter, create(name, 1)).await;
        streams.push(voter.view().stream_by_name(name).unwrap().uuid);
    }
    admit(voter, Command::DeleteStream { stream: streams[1], expected_version: None }).await;
    let live = streams[0].as_u128();
    let deleted = streams[1].as_u128();

    assert_eq!(next_deletion(&mut lane).await, [deleted], "the leader pushes a deletion");

    send(&mut lane, &FromNode::Holds(vec![live, deleted, 5])).await.unwrap();

    let reported = next_deletion(&mut lane).await;
    assert_eq!((reported, cluster.status(leader).unclaimed_streams), (vec![deleted], 1));
}
