//! Tests the client against scripted nodes over loopback sockets.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use palisade_sidecar_metadata::wire::NEWEST_VERSION;
use palisade_sidecar_metadata::wire::data::{ReadAnswer, Request, Response, head, split};
use palisade_sidecar_metadata::wire::frame::{DATA_FRAME_BYTES_MAX, read_frame, write_frame};
use palisade_sidecar_metadata::wire::hello::{HelloAnswer, Welcome};
use palisade_sidecar_metadata::wire::session::MetadataPoint;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::*;

/// The time limit for any condition, generous enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A listening node. Until it serves, the kernel accepts connections but no handshake is answered.
struct FakeNode {
    address: String,
    listener: TcpListener,
}

impl FakeNode {
    async fn bind() -> FakeNode {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        FakeNode { address: listener.local_addr().unwrap().to_string(), listener }
    }

    /// Serves until the returned set is dropped. `answer` receives the connection's number, and
    /// returns `None` to leave a request unanswered.
    fn serve(
        self,
        answer: impl Fn(u64, Request) -> Option<Response> + Send + Sync + 'static,
    ) -> JoinSet<()> {
        let answer = Arc::new(answer);
        let mut serving = JoinSet::new();
        serving.spawn(async move {
            let mut connections = JoinSet::new();
            for number in 0.. {
                let (stream, _) = self.listener.accept().await.unwrap();
                connections.spawn(serve_connection(stream, number, answer.clone()));
            }
        });
        serving
    }
}

async fn serve_connection(
    mut stream: TcpStream,
    connection: u64,
    answer: Arc<impl Fn(u64, Request) -> Option<Response>>,
) {
    while let Ok(Some(frame)) = read_frame(&mut stream, DATA_FRAME_BYTES_MAX).await {
        let (number, request, _) = split::<Request>(frame).unwrap();
        let response = match request {
            Request::Hello(_) => {
                let name = "n".to_owned();
                let version = NEWEST_VERSION;
                let welcome = Welcome { cluster: 1, name, node: 1, incarnation: 1, version };
                Some(Response::Hello(HelloAnswer::Welcome(welcome)))
            }
            Request::Attach { .. } => Some(Response::Attached { shards: 1 }),
            Request::WatchNodes => None,
            request => answer(connection, request),
        };
        if let Some(response) = response {
            write_frame(&mut stream, &[head(number, &response)]).await.unwrap();
        }
    }
}

/// Returns the metadata's answer for a stream of 100 partitions that have one owner in `epoch`.
fn owned_by(address: &str, epoch: u64) -> Response {
    let owner = |index| PartitionOwner { index, epoch, node: 1, address: address.to_owned() };
    let at = MetadataPoint { lineage: 0, index: epoch };
    let owners = (0..100).map(owner).collect();
    Response::Owners(StreamOwners { stream: 7, at, partitions: 100, owners })
}

fn appended(base_offset: u64) -> Response {
    Response::Appended(Appended { base_offset, records: 1, epoch: 1, append_time_us: 1 })
}

fn nothing_read() -> Response {
    let watermarks = Watermarks::default();
    Response::Read(ReadAnswer {
        batches: vec![],
        next_offset: 9,
        watermarks,
        metadata_age_ms: 0,
        formats: vec![],
    })
}

fn client_of(nodes: &[&str]) -> DataClient {
    let nodes = nodes.iter().map(|node| (*node).to_owned()).collect();
    DataClient::new(DataClientConfig { deadline: TIMEOUT, ..DataClientConfig::new(nodes) })
}

fn batch() -> RecordBatch {
    let mut batch = RecordBatch::builder();
    batch.push(b"record").unwrap();
    batch.finish()
}

#[tokio::test]
async fn client_fails_over_from_a_silent_owner() {
    let old = FakeNode::bind().await;
    let new = FakeNode::bind().await;
    let old_address = old.address.clone();
    let new_address = new.address.clone();
    let client = client_of(&[&old_address, &new_address]);
    let is_silent = Arc::new(AtomicBool::new(false));
    let of_old = is_silent.clone();
    let _old = old.serve(move |_, request| match request {
        _ if of_old.load(Ordering::Relaxed) => None,
        Request::Owners { .. } => Some(owned_by(&old_address, 1)),
        _ => Some(appended(1)),
    });
    let _new = new.serve(move |_, request| match request {
        Request::Owners { .. } => Some(owned_by(&new_address, 2)),
        Request::Read { .. } => Some(nothing_read()),
        _ => Some(appended(2)),
    });
    let options = AppendOptions::default();
    assert_eq!(client.append("s", 0, batch(), options).await.unwrap().base_offset, 1);

    is_silent.store(true, Ordering::Relaxed);
    let silent = Instant::now();
    let mut producer = ProducerClient::new(client.clone(), "s", 1);
    // All three requests go to the old owner. The append that could be duplicated is not retried.
    let (idempotent, reading, plain) = tokio::join!(
        producer.append(batch(), options),
        client.read("s", 2, 0, 1, TIMEOUT),
        client.append("s", 3, batch(), options),
    );

    assert_eq!(idempotent.unwrap().base_offset, 2);
    assert_eq!(reading.unwrap().next_offset, 9);
    assert!(matches!(plain, Err(ClientError::Unknown { .. })), "{plain:?}");
    assert!(silent.elapsed() < TIMEOUT / 2, "{:?}", silent.elapsed());
    assert_eq!(client.append("s", 0, batch(), options).await.unwrap().base_offset, 2);
}

/// An owner that is partitioned from the voters and its replicas does not learn of its successor,
/// and keeps answering readers.
#[tokio::test]
async fn reader_fails_over_from_a_partitioned_owner() {
    let old = FakeNode::bind().await;
    let new = FakeNode::bind().await;
    let old_address = old.address.clone();
    let new_address = new.address.clone();
    let client = client_of(&[&old_address, &new_address]);
    let is_replaced = Arc::new(AtomicBool::new(false));
    let of_new = is_replaced.clone();
    let before = old_address.clone();
    let _old = old.serve(move |_, request| match (request, owned_by(&old_address, 1)) {
        // The node answers from its own state, not from the metadata.
        (Request::Owners { .. }, Response::Owners(owners)) => {
            Some(Response::Owners(StreamOwners { at: MetadataPoint::default(), ..owners }))
        }
        _ => Some(Response::Read(ReadAnswer {
            batches: vec![],
            next_offset: 5,
            watermarks: Watermarks::default(),
            metadata_age_ms: 60_000,
            formats: vec![],
        })),
    });
    let _new = new.serve(move |_, request| match request {
        Request::Owners { .. } if !of_new.load(Ordering::Relaxed) => Some(owned_by(&before, 1)),
        Request::Owners { .. } => Some(owned_by(&new_address, 2)),
        _ => Some(nothing_read()),
    });
    let read = async || {
        let read = client.read("s", 0, 5, 1, Duration::from_millis(1)).await;
        read.unwrap().next_offset
    };
    assert_eq!(read().await, 5);

    is_replaced.store(true, Ordering::Relaxed);
    let replaced = Instant::now();
    while read().await == 5 {
        assert!(replaced.elapsed() < TIMEOUT, "it stays with the old owner");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Starts an owner that gives every read the `answer`, and its successor, and reads until the
/// successor answers.
async fn read_from_the_successor(answer: Option<Response>, deadline: Duration) {
    let old = FakeNode::bind().await;
    let new = FakeNode::bind().await;
    let config = DataClientConfig::new(vec![old.address.clone()]);
    let client = DataClient::new(DataClientConfig { deadline, ..config });
    let owners = [owned_by(&old.address, 1), owned_by(&new.address, 2)];
    let is_replaced = AtomicBool::new(false);
    let _old = old.serve(move |_, request| match request {
        Request::Owners { .. } => {
            Some(owners[usize::from(is_replaced.load(Ordering::Relaxed))].clone())
        }
        _ => {
            is_replaced.store(true, Ordering::Relaxed);
            answer.clone()
        }
    });
    let _new = new.serve(|_, _| Some(nothing_read()));
    let started = Instant::now();

    while let Err(error) = client.read("s", 0, 0, 1, Duration::ZERO).await {
        assert!(started.elapsed() < TIMEOUT / 2, "it stays with the old owner: {error}");
    }
}

/// An owner that is cut off right after its election never becomes ready, and never learns why.
#[tokio::test]
async fn client_fails_over_from_an_owner_that_keeps_refusing() {
    let busy = DataError::Busy { retry_after_ms: 5 };
    let corrupt = DataError::Corrupt { reason: String::new(), next_offset: 5, may_be_mended: true };

    let reading = |refusal| read_from_the_successor(Some(Response::Failed(refusal)), TIMEOUT);

    join_all([busy, corrupt].map(reading)).await;
}

#[tokio::test]
async fn client_with_a_short_deadline_fails_over() {
    let busy = Response::Failed(DataError::Busy { retry_after_ms: 5 });

    let reading = |answer| read_from_the_successor(answer, Duration::from_millis(400));

    join_all([None, Some(busy)].map(reading)).await;
}

/// The flag matters because the log may have evicted the producer's state.
#[tokio::test]
async fn retried_first_batch_is_not_a_first_try() {
    let old = FakeNode::bind().await;
    let new = FakeNode::bind().await;
    let old_address = old.address.clone();
    let new_address = new.address.clone();
    let client = client_of(&[&old_address, &new_address]);
    let tries: Arc<Mutex<Vec<bool>>> = Arc::default();
    let of_old = tries.clone();
    let of_new = tries.clone();
    let _old = old.serve(move |_, request| match request {
        Request::Owners { .. } if of_old.lock().unwrap().is_empty() => {
            Some(owned_by(&old_address, 1))
        }
        Request::Append(request) => {
            of_old.lock().unwrap().push(request.is_first_try);
            None
        }
        _ => None,
    });
    let _new = new.serve(move |_, request| match request {
        Request::Owners { .. } => Some(owned_by(&new_address, 2)),
        Request::Append(request) => {
            of_new.lock().unwrap().push(request.is_first_try);
            Some(Response::Failed(DataError::ProducerForgotten { below: 9 }))
        }
        _ => None,
    });

    let answer =
        ProducerClient::new(client, "s", 0).append(batch(), AppendOptions::default()).await;

    assert!(matches!(answer, Err(ClientError::Unknown { .. })), "{answer:?}");
    assert_eq!(*tries.lock().unwrap(), [true, false]);
}

#[tokio::test]
async fn silent_bootstrap_address_delays_no_call() {
    let dead = FakeNode::bind().await;
    let live = FakeNode::bind().await;
    let address = live.address.clone();
    let client = client_of(&[&dead.address, &address]);
    let _live = live.serve(move |_, request| match request {
        Request::Owners { .. } => Some(owned_by(&address, 1)),
        _ => Some(nothing_read()),
    });
    let started = Instant::now();

    let reads = (0..48).map(|partition| client.read("s", partition, 0, 1, Duration::ZERO));

    assert!(join_all(reads).await.iter().all(Result::is_ok));
    let connect_wait = DataClientConfig::new(vec![]).connect_wait;
    assert!(started.elapsed() < connect_wait, "{:?}", started.elapsed());
}

#[tokio::test]
async fn expired_lease_leads_to_the_next_owner() {
    let old = FakeNode::bind().await;
    let new = FakeNode::bind().await;
    let old_address = old.address.clone();
    let new_address = new.address.clone();
    let client = client_of(&[&old_address]);
    let asked = AtomicU64::new(0);
    let _old = old.serve(move |_, request| match request {
        // The election takes a while.
        Request::Owners { .. } if asked.fetch_add(1, Ordering::Relaxed) < 3 => {
            Some(owned_by(&old_address, 1))
        }
        Request::Owners { .. } => Some(owned_by(&new_address, 2)),
        _ => Some(Response::Failed(DataError::LeaseExpired)),
    });
    let _new = new.serve(|_, _| Some(appended(5)));
    let options = AppendOptions::default();
    assert_eq!(client.append("s", 0, batch(), options).await.unwrap().base_offset, 5);
}

#[tokio::test]
async fn expired_lease_without_a_majority_is_retried_until_the_deadline() {
    let alone = FakeNode::bind().await;
    let address = alone.address.clone();
    let client = client_of(&[&address]);
    let deadline = Duration::from_secs(2);
    let config = DataClientConfig::new(vec![address.clone()]);
    let short_deadline = DataClient::new(DataClientConfig { deadline, ..config });
    let refusals = AtomicU64::new(0);
    let _alone = alone.serve(move |_, request| match request {
        // The node answers from its own state, which no majority has confirmed.
        Request::Owners { .. } => match owned_by(&address, 1) {
            Response::Owners(owners) => {
                Some(Response::Owners(StreamOwners { at: MetadataPoint::default(), ..owners }))
            }
            _ => None,
        },
        Request::Append(append)
            if append.partition.index.0 == 0 && refusals.fetch_add(1, Ordering::Relaxed) >= 5 =>
        {
            Some(appended(5))
        }
        _ => Some(Response::Failed(DataError::LeaseExpired)),
    });
    let started = Instant::now();

    let refused = short_deadline.append("s", 1, batch(), AppendOptions::default()).await;
    let waited = started.elapsed();
    let served = client.append("s", 0, batch(), AppendOptions::default()).await;

    assert!(matches!(refused, Err(ClientError::Data(DataError::LeaseExpired))), "{refused:?}");
    assert!(waited > deadline / 2, "{waited:?}");
    assert_eq!(served.unwrap().base_offset, 5);
}

#[tokio::test]
async fn a_node_too_busy_to_name_the_owner_is_asked_again() {
    let node = FakeNode::bind().await;
    let address = node.address.clone();
    let client = client_of(&[&address]);
    let asked = AtomicU64::new(0);
    let _node = node.serve(move |_, request| match request {
        Request::Owners { .. } => Some(match asked.fetch_add(1, Ordering::Relaxed) {
            0 => Response::Failed(DataError::Busy { retry_after_ms: 1 }),
            _ => owned_by(&address, 1),
        }),
        _ => Some(appended(3)),
    });

    let answer = client.append("s", 0, batch(), AppendOptions::default()).await;

    assert_eq!(answer.unwrap().base_offset, 3);
}

#[tokio::test]
async fn long_polls_are_spread_over_connections() {
    let node = FakeNode::bind().await;
    let address = node.address.clone();
    let client = client_of(&[&address]);
    let long_polls: Arc<Mutex<HashMap<u64, usize>>> = Arc::default();
    let seen = long_polls.clone();
    let _node = node.serve(move |connection, request| match request {
        Request::Owners { .. } => Some(owned_by(&address, 1)),
        Request::Read { .. } => {
            *seen.lock().unwrap().entry(connection).or_default() += 1;
            None
        }
        _ => Some(Response::Failed(DataError::NotOwner)),
    });

    let mut reads = JoinSet::new();
    for partition in 0..100 {
        let client = client.clone();
        reads.spawn(async move { client.read("s", partition, 9, 1, TIMEOUT).await.map(drop) });
    }
    let all_wait = async {
        while long_polls.lock().unwrap().values().sum::<usize>() < 100 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, all_wait).await.unwrap();

    assert!(long_polls.lock().unwrap().values().all(|count| *count <= 48), "{long_polls:?}");
}

#[tokio::test]
async fn fenced_producer_sends_nothing_more() {
    let node = FakeNode::bind().await;
    let address = node.address.clone();
    let client = client_of(&[&address]);
    let appends = Arc::new(AtomicU64::new(0));
    let counted = appends.clone();
    let _node = node.serve(move |_, request| match request {
        Request::Owners { .. } => Some(owned_by(&address, 1)),
        _ => {
            counted.fetch_add(1, Ordering::Relaxed);
            Some(Response::Failed(DataError::ProducerFenced { epoch: 4 }))
        }
    });
    let mut producer = ProducerClient::named(client, "s", 0, 9, 3);

    for _ in 0..2 {
        let refused = producer.append(batch(), AppendOptions::default()).await;
        let fenced = DataError::ProducerFenced { epoch: 4 };
        assert!(matches!(refused, Err(ClientError::Data(error)) if error == fenced));
    }

    assert_eq!(appends.load(Ordering::Relaxed), 1, "the second is not even sent");
}

#[tokio::test]
async fn a_stream_that_took_the_name_of_a_deleted_one_is_not_written_to() {
    let node = FakeNode::bind().await;
    let address = node.address.clone();
    let client = client_of(&[&address]);
    let next = client_of(&[&address]);
    let is_deleted = Arc::new(AtomicBool::new(false));
    let to_the_new = Arc::new(AtomicU64::new(0));
    let deleted = is_deleted.clone();
    let counted = to_the_new.clone();
    let _node = node.serve(move |_, request| match (deleted.load(Ordering::Relaxed), request) {
        (false, Request::Owners { .. }) => Some(owned_by(&address, 1)),
        (true, Request::Owners { .. }) => match owned_by(&address, 2) {
            Response::Owners(owners) => {
                Some(Response::Owners(StreamOwners { stream: 8, ..owners }))
            }
            _ => None,
        },
        (_, Request::Append(request)) if request.partition.stream.0 == 8 => {
            counted.fetch_add(1, Ordering::Relaxed);
            Some(appended(0))
        }
        (false, Request::Append(_)) => Some(appended(70)),
        _ => Some(Response::Failed(DataError::NotOwner)),
    });
    let mut producer = ProducerClient::new(client.clone(), "s", 0);
    let options = AppendOptions::default();
    assert_eq!(producer.append(batch(), options).await.unwrap().base_offset, 70);

    is_deleted.store(true, Ordering::Relaxed);

    for _ in 0..2 {
        let refused = producer.append(batch(), options).await;
        assert!(matches!(refused, Err(ClientError::StreamReplaced { .. })), "{refused:?}");
        let refused = client.read("s", 1, 71, 1, TIMEOUT).await;
        assert!(matches!(refused, Err(ClientError::StreamReplaced { .. })), "{refused:?}");
    }
    assert_eq!(to_the_new.load(Ordering::Relaxed), 0);
    assert_eq!(next.append("s", 0, batch(), options).await.unwrap().base_offset, 0);
}

#[tokio::test]
async fn newly_elected_owner_is_retried_until_it_is_ready() {
    for is_gone in [false, true] {
        let last = FakeNode::bind().await.address;
        let node = FakeNode::bind().await;
        let address = node.address.clone();
        let client = client_of(&[&address]);
        let questions = Arc::new(AtomicU64::new(0));
        let appends = AtomicU64::new(0);
        let asked = questions.clone();
        let _node = node.serve(move |_, request| match request {
            Request::Owners { .. } => Some(match asked.fetch_add(1, Ordering::Relaxed) {
                0 if is_gone => owned_by(&last, 1),
                0 => owned_by(&address, 1),
                _ => owned_by(&address, 2),
            }),
            Request::Append(_) if appends.fetch_add(1, Ordering::Relaxed) < 10 => {
                Some(Response::Failed(DataError::NotOwner))
            }
            Request::Append(_) => Some(appended(7)),
            _ => None,
        });

        let answer = client.append("s", 0, batch(), AppendOptions::default()).await;

        assert_eq!(answer.unwrap().base_offset, 7);
        assert_eq!(questions.load(Ordering::Relaxed), 2, "the new owner is looked up only once");
    }
}

#[tokio::test]
async fn repairable_corruption_is_retried_and_other_corruption_fails_at_once() {
    let node = FakeNode::bind().await;
    let address = node.address.clone();
    let config = DataClientConfig::new(vec![address.clone()]);
    let deadline = Duration::from_secs(2);
    let client = client_of(&[&address]);
    let short_deadline = DataClient::new(DataClientConfig { deadline, ..config });
    // One counter per partition, because an abandoned request may still arrive.
    let asked: Arc<[AtomicU64; 3]> = Arc::default();
    let counted = asked.clone();
    let corrupt = |may_be_mended| {
        let reason = "a file".to_owned();
        Some(Response::Failed(DataError::Corrupt { reason, next_offset: 5, may_be_mended }))
    };
    let _node = node.serve(move |_, request| match request {
        Request::Owners { .. } => Some(owned_by(&address, 1)),
        Request::Read { request: read, .. } => {
            let partition = read.partition.index.0;
            match (partition, counted[partition as usize].fetch_add(1, Ordering::Relaxed)) {
                (0, 3..) => Some(nothing_read()),
                (0 | 1, _) => corrupt(true),
                _ => corrupt(false),
            }
        }
        _ => None,
    });

    assert_eq!(client.read("s", 0, 0, 1, Duration::ZERO).await.unwrap().next_offset, 9);
    assert_eq!(asked[0].load(Ordering::Relaxed), 4);

    let refused = short_deadline.read("s", 1, 0, 1, Duration::ZERO).await;
    assert!(matches!(refused, Err(ClientError::Data(DataError::Corrupt { .. }))), "{refused:?}");
    assert!(asked[1].load(Ordering::Relaxed) > 1);
    let refused = client.read("s", 2, 0, 1, Duration::ZERO).await;
    assert!(matches!(refused, Err(ClientError::Data(DataError::Corrupt { .. }))), "{refused:?}");
    assert_eq!(asked[2].load(Ordering::Relaxed), 1);
}

// A pipelining caller submits more than the in-flight limit before it awaits any response.
#[tokio::test]
async fn acknowledged_appends_release_their_permits_before_they_are_awaited() {
    let node = FakeNode::bind().await;
    let address = node.address.clone();
    let client = client_of(&[&address]);
    let _node = node.serve(move |_, request| match request {
        Request::Owners { .. } => Some(owned_by(&address, 1)),
        _ => Some(appended(1)),
    });
    let mut pending = Vec::new();

    for _ in 0..300 {
        let submitted = client.submit("s", 0, batch(), AppendOptions::default());
        pending.push(tokio::time::timeout(TIMEOUT / 6, submitted).await.unwrap().unwrap());
    }

    for pending in pending {
        assert_eq!(pending.acknowledged().await.unwrap().base_offset, 1);
    }
}

// The next producer epoch belongs to the process that continues under the same id.
#[tokio::test]
async fn named_producer_starts_no_new_epoch_after_an_unknown_outcome() {
    let node = FakeNode::bind().await;
    let address = node.address.clone();
    let client = client_of(&[&address]);
    let _node = node.serve(move |_, request| match request {
        Request::Owners { .. } => Some(owned_by(&address, 1)),
        _ => None,
    });
    let mut producer = ProducerClient::named(client, "s", 0, 9, 3);
    let given_up = producer.append(batch(), AppendOptions::default());
    tokio::time::timeout(Duration::from_millis(100), given_up).await.unwrap_err();

    let refused = producer.append(batch(), AppendOptions::default()).await;

    assert!(matches!(refused, Err(ClientError::RunOver { run: 3 })), "{refused:?}");
}

#[tokio::test]
async fn an_owner_that_cannot_be_reached_is_named_with_its_partition() {
    let bootstrap = FakeNode::bind().await;
    let silent = FakeNode::bind().await;
    let config = DataClientConfig::new(vec![bootstrap.address.clone()]);
    let client = DataClient::new(DataClientConfig { deadline: Duration::from_secs(2), ..config });
    let owner = silent.address.clone();
    let _bootstrap = bootstrap.serve(move |_, _| Some(owned_by(&owner, 1)));

    let error = client.append("s", 3, batch(), AppendOptions::default()).await.unwrap_err();

    assert!(error.to_string().contains(&format!("s/3 at {}", silent.address)), "{error}");
}
