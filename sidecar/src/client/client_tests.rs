//! Nodes that answer what a test tells them to, over real sockets; and what the client makes of them.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::*;
use crate::wire::WIRE_VERSION;
use crate::wire::data::{ReadAnswer, Request, Response, head, split};
use crate::wire::frame::{DATA_FRAME_BYTES_MAX, read_frame, write_frame};
use crate::wire::hello::{HelloAnswer, Welcome};
use crate::wire::session::MetadataPoint;

/// How long a condition may take on a busy machine.
const PATIENCE: Duration = Duration::from_secs(30);

/// A node that listens. Until it serves, the system takes connections for it and nobody says hello.
struct FakeNode {
    address: String,
    listener: TcpListener,
}

impl FakeNode {
    async fn bind() -> FakeNode {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        FakeNode { address: listener.local_addr().unwrap().to_string(), listener }
    }

    /// Serves until the result is dropped. `answer` is told the number of the connection; `None` says nothing.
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
                connections.spawn(converse(stream, number, answer.clone()));
            }
        });
        serving
    }
}

async fn converse(
    mut stream: TcpStream,
    connection: u64,
    answer: Arc<impl Fn(u64, Request) -> Option<Response>>,
) {
    while let Ok(Some(frame)) = read_frame(&mut stream, DATA_FRAME_BYTES_MAX).await {
        let (number, request, _) = split::<Request>(frame).unwrap();
        let response = match request {
            Request::Hello(_) => {
                let (name, version) = ("n".to_owned(), WIRE_VERSION);
                let welcome = Welcome { cluster: 1, name, node: 1, incarnation: 1, version };
                Some(Response::Hello(HelloAnswer::Welcome(welcome)))
            }
            request => answer(connection, request),
        };
        if let Some(response) = response {
            write_frame(&mut stream, &[head(number, &response)]).await.unwrap();
        }
    }
}

/// A stream of 100 partitions, all with one owner, by the metadata as of `epoch`.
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
    Response::Read(ReadAnswer { batches: vec![], next_offset: 9, watermarks, metadata_age_ms: 0 })
}

fn client_of(nodes: &[&str]) -> DataClient {
    let nodes = nodes.iter().map(|node| (*node).to_owned()).collect();
    DataClient::new(DataClientConfig { deadline: PATIENCE, ..DataClientConfig::new(nodes) })
}

fn batch() -> RecordBatch {
    let mut batch = RecordBatch::builder(8);
    batch.push(b"record").unwrap();
    batch.finish()
}

#[tokio::test]
async fn an_owner_that_fell_silent_is_left_for_the_one_that_took_over() {
    let (old, new) = (FakeNode::bind().await, FakeNode::bind().await);
    let (old_address, new_address) = (old.address.clone(), new.address.clone());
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
        Request::Read(_) => Some(nothing_read()),
        _ => Some(appended(2)),
    });
    let options = AppendOptions::default();
    assert_eq!(client.append("s", 0, batch(), options).await.unwrap().base_offset, 1);

    is_silent.store(true, Ordering::Relaxed);
    let silent = Instant::now();
    let mut producer = ProducerClient::new(client.clone(), "s", 1);
    // All were sent to the old owner. What might be in the log twice is not sent again.
    let (known_again, reading, not_known) = tokio::join!(
        producer.append(batch(), options),
        client.read("s", 2, 0, 1, PATIENCE),
        client.append("s", 3, batch(), options),
    );

    assert_eq!(known_again.unwrap().base_offset, 2);
    assert_eq!(reading.unwrap().next_offset, 9);
    assert!(matches!(not_known, Err(ClientError::Unknown { .. })), "{not_known:?}");
    assert!(silent.elapsed() < PATIENCE / 2, "{:?}", silent.elapsed());
    assert_eq!(client.append("s", 0, batch(), options).await.unwrap().base_offset, 2);
}

/// Cut off from voters and copies alike, an owner learns of no successor, and goes on answering its readers.
#[tokio::test]
async fn a_reader_leaves_an_owner_that_is_out_of_touch() {
    let (old, new) = (FakeNode::bind().await, FakeNode::bind().await);
    let (old_address, new_address) = (old.address.clone(), new.address.clone());
    let client = client_of(&[&old_address, &new_address]);
    let is_replaced = Arc::new(AtomicBool::new(false));
    let (of_new, before) = (is_replaced.clone(), old_address.clone());
    let _old = old.serve(move |_, request| match (request, owned_by(&old_address, 1)) {
        // Its own word.
        (Request::Owners { .. }, Response::Owners(owners)) => {
            Some(Response::Owners(StreamOwners { at: MetadataPoint::default(), ..owners }))
        }
        _ => Some(Response::Read(ReadAnswer {
            batches: vec![],
            next_offset: 5,
            watermarks: Watermarks::default(),
            metadata_age_ms: 60_000,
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
        assert!(replaced.elapsed() < PATIENCE, "it stays with the old owner");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// The log may have forgotten its producer, and then asks.
#[tokio::test]
async fn a_first_batch_that_is_sent_again_is_no_first_try() {
    let (old, new) = (FakeNode::bind().await, FakeNode::bind().await);
    let (old_address, new_address) = (old.address.clone(), new.address.clone());
    let client = client_of(&[&old_address, &new_address]);
    let tries: Arc<Mutex<Vec<bool>>> = Arc::default();
    let (of_old, of_new) = (tries.clone(), tries.clone());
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
async fn an_address_that_says_nothing_holds_nobody_up() {
    let (dead, live) = (FakeNode::bind().await, FakeNode::bind().await);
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
async fn a_lease_that_ran_out_leads_to_the_next_owner() {
    let (old, new) = (FakeNode::bind().await, FakeNode::bind().await);
    let (old_address, new_address) = (old.address.clone(), new.address.clone());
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
async fn a_lease_that_ran_out_without_a_majority_is_waited_for_until_the_deadline() {
    let alone = FakeNode::bind().await;
    let address = alone.address.clone();
    let (client, deadline) = (client_of(&[&address]), Duration::from_secs(2));
    let config = DataClientConfig::new(vec![address.clone()]);
    let hasty = DataClient::new(DataClientConfig { deadline, ..config });
    let refusals = AtomicU64::new(0);
    let _alone = alone.serve(move |_, request| match request {
        // The node's own word: no majority stands behind it.
        Request::Owners { .. } => match owned_by(&address, 1) {
            Response::Owners(owners) => {
                Some(Response::Owners(StreamOwners { at: MetadataPoint::default(), ..owners }))
            }
            _ => None,
        },
        Request::Append(append)
            if append.partition.index == 0 && refusals.fetch_add(1, Ordering::Relaxed) >= 5 =>
        {
            Some(appended(5))
        }
        _ => Some(Response::Failed(DataError::LeaseExpired)),
    });
    let started = Instant::now();

    let refused = hasty.append("s", 1, batch(), AppendOptions::default()).await;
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
    let (client, asked) = (client_of(&[&address]), AtomicU64::new(0));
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
async fn reads_that_wait_are_spread_over_connections() {
    let node = FakeNode::bind().await;
    let address = node.address.clone();
    let client = client_of(&[&address]);
    let waiting: Arc<Mutex<HashMap<u64, usize>>> = Arc::default();
    let seen = waiting.clone();
    let _node = node.serve(move |connection, request| match request {
        Request::Owners { .. } => Some(owned_by(&address, 1)),
        Request::Read(_) => {
            *seen.lock().unwrap().entry(connection).or_default() += 1;
            None
        }
        _ => Some(Response::Failed(DataError::NotOwner)),
    });

    let mut reads = JoinSet::new();
    for partition in 0..100 {
        let client = client.clone();
        reads.spawn(async move { client.read("s", partition, 9, 1, PATIENCE).await.map(drop) });
    }
    let all_wait = async {
        while waiting.lock().unwrap().values().sum::<usize>() < 100 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(PATIENCE, all_wait).await.unwrap();

    assert!(waiting.lock().unwrap().values().all(|count| *count <= 48), "{waiting:?}");
}

#[tokio::test]
async fn a_producer_that_was_fenced_leaves_its_name_to_the_later_run() {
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
    let (client, next) = (client_of(&[&address]), client_of(&[&address]));
    let (is_deleted, to_the_new) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let (deleted, counted) = (is_deleted.clone(), to_the_new.clone());
    let _node = node.serve(move |_, request| match (deleted.load(Ordering::Relaxed), request) {
        (false, Request::Owners { .. }) => Some(owned_by(&address, 1)),
        (true, Request::Owners { .. }) => match owned_by(&address, 2) {
            Response::Owners(owners) => {
                Some(Response::Owners(StreamOwners { stream: 8, ..owners }))
            }
            _ => None,
        },
        (_, Request::Append(request)) if request.partition.stream == 8 => {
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
        let refused = client.read("s", 1, 71, 1, PATIENCE).await;
        assert!(matches!(refused, Err(ClientError::StreamReplaced { .. })), "{refused:?}");
    }
    assert_eq!(to_the_new.load(Ordering::Relaxed), 0);
    assert_eq!(next.append("s", 0, batch(), options).await.unwrap().base_offset, 0);
}

#[tokio::test]
async fn an_owner_that_was_just_named_is_asked_until_it_is_ready() {
    for is_gone in [false, true] {
        let (last, node) = (FakeNode::bind().await.address, FakeNode::bind().await);
        let address = node.address.clone();
        let client = client_of(&[&address]);
        let (questions, appends) = (Arc::new(AtomicU64::new(0)), AtomicU64::new(0));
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
        assert_eq!(questions.load(Ordering::Relaxed), 2, "who owns it was known");
    }
}

#[tokio::test]
async fn damage_that_other_copies_mend_is_waited_for_and_other_damage_told_at_once() {
    let node = FakeNode::bind().await;
    let address = node.address.clone();
    let config = DataClientConfig::new(vec![address.clone()]);
    let deadline = Duration::from_secs(2);
    let client = client_of(&[&address]);
    let hasty = DataClient::new(DataClientConfig { deadline, ..config });
    // One for each partition: a question that its caller has given up may still arrive.
    let asked: Arc<[AtomicU64; 3]> = Arc::default();
    let counted = asked.clone();
    let corrupt = |may_be_mended| {
        let reason = "a file".to_owned();
        Some(Response::Failed(DataError::Corrupt { reason, next_offset: 5, may_be_mended }))
    };
    let _node = node.serve(move |_, request| match request {
        Request::Owners { .. } => Some(owned_by(&address, 1)),
        Request::Read(read) => {
            let partition = read.partition.index;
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

    let refused = hasty.read("s", 1, 0, 1, Duration::ZERO).await;
    assert!(matches!(refused, Err(ClientError::Data(DataError::Corrupt { .. }))), "{refused:?}");
    assert!(asked[1].load(Ordering::Relaxed) > 1);
    let refused = client.read("s", 2, 0, 1, Duration::ZERO).await;
    assert!(matches!(refused, Err(ClientError::Data(DataError::Corrupt { .. }))), "{refused:?}");
    assert_eq!(asked[2].load(Ordering::Relaxed), 1);
}

// Whoever pipelines hands over more than fits, and looks at the answers later.
#[tokio::test]
async fn answered_appends_make_room_before_anybody_looks_at_them() {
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
        pending.push(tokio::time::timeout(PATIENCE / 6, submitted).await.unwrap().unwrap());
    }

    for pending in pending {
        assert_eq!(pending.acknowledged().await.unwrap().base_offset, 1);
    }
}

// The number after its own belongs to whoever goes on under its name.
#[tokio::test]
async fn a_named_producer_in_doubt_takes_no_run_by_itself() {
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
    let (told, silent) = (FakeNode::bind().await, FakeNode::bind().await);
    let config = DataClientConfig::new(vec![told.address.clone()]);
    let client = DataClient::new(DataClientConfig { deadline: Duration::from_secs(2), ..config });
    let owner = silent.address.clone();
    let _told = told.serve(move |_, _| Some(owned_by(&owner, 1)));

    let error = client.append("s", 3, batch(), AppendOptions::default()).await.unwrap_err();

    assert!(error.to_string().contains(&format!("s/3 at {}", silent.address)), "{error}");
}
