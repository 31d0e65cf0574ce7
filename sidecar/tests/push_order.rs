//! Tests a node against scripted voters: late pushes from a deposed leader, and voters that stop
//! reading.

use palisade_engine::id::{NodeId, PartitionId};
use std::time::Duration;

use crate::harness::{TIMEOUT, timings, until};
use palisade_sidecar::types::{Lane, MetadataPoint, Policy};
use palisade_sidecar::{NodeAgent, NodeConfig};
use palisade_sidecar_metadata::wire::frame::{MESSAGE_BYTES_MAX, receive, send};
use palisade_sidecar_metadata::wire::grant_ranges::GrantRanges;
use palisade_sidecar_metadata::wire::hello::{Hello, HelloAnswer, SESSION_MAGIC, Welcome};
use palisade_sidecar_metadata::wire::session::{
    FromNode, FromVoter, GrantChange, GrantFrame, NotLeading, Push, Registered, Renewal,
    RenewalAnswer, RenewalOutcome, Replica, Retention,
};
use tempfile::TempDir;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

const CLUSTER: u128 = 77;
/// How often the node is told to renew.
const RENEW: Duration = Duration::from_millis(50);

fn at(index: u64) -> MetadataPoint {
    MetadataPoint { lineage: 0, index }
}

fn grant(index: u32, term: u64, storage_id: u128) -> GrantFrame {
    GrantFrame {
        partition: PartitionId::new(5, index),
        stream_name: "orders".to_owned(),
        epoch: term << 32 | 1,
        replicas: vec![Replica { node: NodeId::of(1), storage_id }],
        ack_quorum: 1,
        policy: Policy::ServeSettled,
        loss_generation: 0,
        seal_sets: vec![],
        successors: vec![],
        retention: Retention::default(),
        start: None,
        joining: vec![],
    }
}

/// Accepts the node's connections. It always renews leases, and passes control connections to the
/// test.
async fn serve(listener: TcpListener, lanes: mpsc::Sender<(TcpStream, u128)>) {
    loop {
        let (mut stream, _) = listener.accept().await.unwrap();
        let lanes = lanes.clone();
        tokio::spawn(async move {
            let mut magic = [0; 8];
            stream.read_exact(&mut magic).await.unwrap();
            assert_eq!(magic, SESSION_MAGIC);
            let hello: Hello = receive(&mut stream, MESSAGE_BYTES_MAX).await.unwrap();
            let welcome = Welcome::of_voter(CLUSTER, "v1");
            send(&mut stream, &HelloAnswer::Welcome(welcome)).await.unwrap();
            match hello.lane {
                Lane::Control => {
                    let message = receive(&mut stream, MESSAGE_BYTES_MAX).await;
                    let FromNode::Register(registration) = message.unwrap() else {
                        return send(&mut stream, &FromVoter::NotBehind).await.unwrap();
                    };
                    let registered = Registered {
                        node: NodeId::of(1),
                        cluster: CLUSTER,
                        at: at(1),
                        lease_us: 1_000_000,
                        renew_every_us: u64::try_from(RENEW.as_micros()).unwrap(),
                        lease_at: None,
                        incarnation: registration.incarnation,
                    };
                    send(&mut stream, &FromVoter::Registered(registered)).await.unwrap();
                    lanes.send((stream, registration.storage_id)).await.unwrap();
                }
                _ => renew_forever(stream).await,
            }
        });
    }
}

async fn renew_forever(mut stream: TcpStream) {
    while let Ok(renewal) = receive::<Renewal, _>(&mut stream, MESSAGE_BYTES_MAX).await {
        let outcome = RenewalOutcome::Renewed { at: at(1), lease_us: 1_000_000 };
        let answer = RenewalAnswer { sequence: renewal.sequence, outcome };
        if send(&mut stream, &answer).await.is_err() {
            return;
        }
    }
}

async fn push(lane: &mut TcpStream, index: u64, grants: Vec<GrantFrame>) {
    let push = Push { at: at(index), change: GrantChange::Full(grants), more: false };
    send(lane, &FromVoter::Push(push)).await.unwrap();
}

/// Makes the node send more than the connection and its queue can hold, while the voter reads
/// nothing.
async fn fill_send_queue(lane: &mut TcpStream, node: &NodeAgent, index: u64, storage: u128) {
    // The node answers each invalid request with a short error about its name, and does nothing
    // else.
    let nonsense = GrantFrame { stream_name: String::new(), replicas: vec![], ..grant(0, 1, 0) };
    for count in [8_000; 13].into_iter().chain([1; 100]) {
        send(lane, &FromVoter::Promise(GrantRanges::of(&vec![nonsense.clone(); count])))
            .await
            .unwrap();
    }
    push(lane, index, vec![grant(0, index, storage)]).await;
    until("the grant is applied", || node.status().applied == at(index)).await;
}

/// Returns the next session in which the node's engine is open. After the first contact, the node
/// registers again with its real port.
async fn session(
    lanes: &mut mpsc::Receiver<(TcpStream, u128)>,
    node: &NodeAgent,
) -> (TcpStream, u128) {
    loop {
        let lane = timeout(TIMEOUT, lanes.recv()).await.unwrap().unwrap();
        if node.data_address().is_some() {
            return lane;
        }
    }
}

/// Starts a node whose voter is this test.
async fn start_node(directory: &TempDir) -> (NodeAgent, mpsc::Receiver<(TcpStream, u128)>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let sidecars = vec![listener.local_addr().unwrap().to_string()];
    let (sender, lanes) = mpsc::channel(8);
    tokio::spawn(serve(listener, sender));
    let mut config = NodeConfig::new("n1", directory.path().join("n1"), sidecars);
    config.timings = timings();
    config.arena_bytes = 16 << 20;
    (NodeAgent::start(config).await.unwrap(), lanes)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pushes_of_a_deposed_leader_are_dropped_and_counted() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let (node, mut lanes) = start_node(&directory).await;
    let (mut lane, storage) = session(&mut lanes, &node).await;

    push(&mut lane, 9, vec![grant(0, 3, storage)]).await;
    until("the grant is applied", || node.status().applied == at(9)).await;
    let epochs = |node: &NodeAgent| -> Vec<_> {
        node.status().partitions.into_iter().map(|p| (p.name, p.epoch)).collect()
    };
    let held = vec![("orders/0".to_owned(), Some("3.0.1".to_owned()))];
    assert_eq!(epochs(&node), held);

    // The old leader's connection arrives last, with its queued pushes.
    drop(lane);
    let (mut lane, _) = session(&mut lanes, &node).await;
    push(&mut lane, 7, vec![grant(0, 2, storage), grant(1, 2, storage)]).await;
    until("the late push is counted", || node.status().pushes_dropped == 1).await;
    assert_eq!(epochs(&node), held);
    assert_eq!(node.status().applied, at(9));

    // The node follows that voter once it has caught up.
    push(&mut lane, 10, vec![grant(0, 3, storage), grant(1, 4, storage)]).await;
    until("the new grant is applied", || node.status().applied == at(10)).await;
    assert_eq!(epochs(&node).len(), 2);

    // M3: an empty view revokes the grants but deletes no data.
    push(&mut lane, 11, vec![]).await;
    until("the empty view is applied", || node.status().applied == at(11)).await;
    let mut kept = epochs(&node);
    kept.sort();
    assert_eq!(kept, [("orders/0".to_owned(), None), ("orders/1".to_owned(), None)]);
    // A view that seems to know nothing of the partitions deletes no data either.
    push(&mut lane, 12, vec![grant(7, 5, storage)]).await;
    until("the unrelated view is applied", || node.status().applied == at(12)).await;
    let mut kept = epochs(&node);
    kept.sort();
    assert_eq!(kept[..2], [("orders/0".to_owned(), None), ("orders/1".to_owned(), None)]);
    assert_eq!(kept[2..], [("orders/7".to_owned(), Some("5.0.1".to_owned()))]);
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_that_is_over_is_closed_at_once_and_its_pushes_are_only_counted() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let (node, mut lanes) = start_node(&directory).await;
    let (mut old, storage) = session(&mut lanes, &node).await;
    send(&mut old, &FromVoter::NotLeading(NotLeading { leader: None })).await.unwrap();
    push(&mut old, 20, vec![]).await;
    timeout(TIMEOUT, old.read_to_end(&mut Vec::new())).await.unwrap().unwrap();
    let (mut new, _) = session(&mut lanes, &node).await;
    push(&mut new, 9, vec![grant(0, 3, storage)]).await;
    until("the grant is applied", || node.status().applied == at(9)).await;

    // Judged by its metadata position alone, this push would take effect.
    push(&mut old, 21, vec![]).await;

    until("both are counted", || node.status().pushes_dropped == 2).await;
    assert_eq!(node.status().applied, at(9));
    assert_eq!(node.status().partitions[0].epoch.as_deref(), Some("3.0.1"));
    timeout(TIMEOUT, node.stop()).await.unwrap().unwrap();
}

// A machine that loses power closes no sockets. The node notices through its lease, and must not
// block on sending.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_that_stops_reading_blocks_neither_the_next_session_nor_a_stop() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let sidecars = vec![listener.local_addr().unwrap().to_string()];
    let (sender, mut lanes) = mpsc::channel(8);
    tokio::spawn(serve(listener, sender));
    let mut config = NodeConfig::new("n1", directory.path().join("n1"), sidecars);
    config.timings = timings();
    config.arena_bytes = 16 << 20;
    let node = NodeAgent::start(config).await.unwrap();
    let (mut unread, storage) = session(&mut lanes, &node).await;
    fill_send_queue(&mut unread, &node, 9, storage).await;

    send(&mut unread, &FromVoter::NotLeading(NotLeading { leader: None })).await.unwrap();
    let (mut next, _) = session(&mut lanes, &node).await;

    fill_send_queue(&mut next, &node, 10, storage).await;
    timeout(TIMEOUT, node.stop()).await.unwrap().unwrap();
}

// Each of many pushes revokes one partition, as when the nodes of a large cluster move to a new
// leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_batches_its_queries_about_revoked_partitions() {
    const PARTITIONS: u32 = 60;
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let (node, mut lanes) = start_node(&directory).await;
    let (mut lane, storage) = session(&mut lanes, &node).await;
    let grants: Vec<_> = (0..PARTITIONS).map(|index| grant(index, 3, storage)).collect();
    push(&mut lane, 9, grants.clone()).await;
    until("the grants are applied", || node.status().applied == at(9)).await;

    let began = Instant::now();
    for taken in 1..=PARTITIONS {
        push(&mut lane, 9 + u64::from(taken), grants[taken as usize..].to_vec()).await;
    }
    let mut asked = 0;
    loop {
        match timeout(TIMEOUT, receive(&mut lane, MESSAGE_BYTES_MAX)).await.unwrap().unwrap() {
            FromNode::Holds(_) => asked += 1,
            FromNode::Applied(point) if point == at(9 + u64::from(PARTITIONS)) => break,
            _ => {}
        }
    }

    let pauses = began.elapsed().as_millis() / RENEW.as_millis();
    assert!(asked <= pauses + 2, "{asked} questions in {pauses} pauses");
    node.stop().await.unwrap();
}
