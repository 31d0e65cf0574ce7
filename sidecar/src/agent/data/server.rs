//! The data port: takes requests on a shard's own thread and runs them on the engine without a hop.
//!
//! Appends are handed over in the order in which they arrive on a connection; answers come as they are ready.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use palisade_engine::engine::{Append, Engine, Partition};
use palisade_engine::format::RecordBatch;
use palisade_engine::io::disk::Disk;
use palisade_engine::io::runtime::Runtime;
use palisade_engine::io::transport::{Connection, Listener, Transport, TransportError};
use palisade_engine::io::{Environment, ShardMain};
use palisade_engine::partition::{Read, Wait};
use palisade_engine::replica::{LinkError, is_hello};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};

use super::connections::{Admitted, DataConnections, Stage};
use super::convert::{append_failed, appended, options_of, read_answer, read_failed, watermarks};
use super::owner_lookup::OwnerLookups;
use crate::agent::assignments::apply::partition_id;
use crate::agent::assignments::state::Assignments;
use crate::agent::context::NodeContext;
use crate::agent::directory::rollback;
use crate::agent::load::LoadMeter;
use crate::agent::peers::PeerTable;
use crate::agent::session::quorum_view::QuorumView;
use crate::agent::session::state::SessionState;
use crate::rare_warning::RareWarning;
use crate::stop_flag::raised;
use crate::wire::data::{AppendRequest, DataError, ReadRequest, Request, Response, head, split};
use crate::wire::discovery::{FromClient, TOLD_NODES_MAX, ToClient};
use crate::wire::frame::HELLO_BYTES_MAX;
use crate::wire::hello::{HelloAnswer, HelloRefusal, Lane, Welcome};
use crate::wire::port::Port;
use crate::wire::session::PartitionKey;
use crate::wire::version::{NEWEST_VERSION, VERSION_10};
use crate::wire::{WireError, decode_as, encode_as};

/// Connections of other nodes' replicas. Clients, however many, take no place of theirs.
const LINKS_MAX: usize = 4_096;
/// Requests of one connection that have no answer yet; beyond them the connection is not read.
pub const REQUESTS_IN_FLIGHT_MAX: usize = 1_024;
/// Reads of one connection that have no answer yet; beyond them a read is refused as busy.
pub const READS_IN_FLIGHT_MAX: usize = 64;
/// The longest answer to one read, in bytes of batches, unless the first batch alone is longer.
pub const READ_BYTES_MAX: usize = 1 << 20;

/// The longest that a read waits for a record, whatever it asks for: nobody may wait for its answer any more.
const READ_WAIT_MAX: Duration = Duration::from_secs(30);

const HELLO_WAIT: Duration = Duration::from_secs(5);
/// How long to pause after the system refused to accept, for lack of file descriptors for example.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// A pause that is just long enough to let the ring submit and complete what is waiting.
const RING_TURN: Duration = Duration::from_micros(200);

/// Where the port listens, or why it does not.
type Started = oneshot::Sender<Result<std::net::SocketAddr, TransportError>>;

/// The components that the data port uses.
#[derive(Clone, Debug)]
pub(crate) struct DataService {
    pub(crate) context: Arc<NodeContext>,
    pub(crate) session: Arc<SessionState>,
    pub(crate) quorum: Arc<QuorumView>,
    pub(crate) assignments: Arc<Assignments>,
    pub(crate) peers: Arc<PeerTable>,
    pub(crate) connections: Arc<DataConnections>,
    pub(crate) load: Arc<LoadMeter>,
    pub(crate) lookups: OwnerLookups,
}

/// The data port of one node.
#[derive(Debug)]
pub(crate) struct DataPort {
    served: Arc<Served>,
    started: Started,
}

/// What every connection needs.
#[derive(Debug)]
struct Served {
    service: DataService,
    engine: Engine,
    /// Places for connections of other nodes' replicas.
    links: Arc<Semaphore>,
}

/// One connection with its limits.
struct Client<C> {
    served: Arc<Served>,

    connection: C,
    runtime: Rc<dyn Runtime>,
    requests: Arc<Semaphore>,
    reads: Arc<Semaphore>,
}

impl DataPort {
    pub(crate) fn new(service: DataService, engine: Engine, started: Started) -> DataPort {
        let links = Arc::new(Semaphore::new(LINKS_MAX));
        DataPort { served: Arc::new(Served { service, engine, links }), started }
    }
}

impl ShardMain for DataPort {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        let address = self.served.service.context.config().listen;
        let listener = match environment.transport.listen(address).await {
            Ok(listener) => listener,
            Err(error) => {
                // Whoever waits for the port learns it; if nobody does, the node is stopping.
                drop(self.started.send(Err(error)));
                return;
            }
        };
        if self.started.send(Ok(listener.local_address())).is_err() {
            return;
        }
        accept(self.served, listener, environment.runtime).await;
    }
}

async fn accept<L: Listener>(served: Arc<Served>, listener: L, runtime: Rc<dyn Runtime>) {
    let connections = &served.service.connections;
    let handshakes_max = connections.handshakes_max();
    let mut stopping = served.service.context.lifecycle().watch_stop();
    let not_accepted = RareWarning::default();
    for attempt in 1usize.. {
        // A full queue is accepted without a turn of the ring. Until that turn no hello is read,
        // and connections that gave way keep their descriptors.
        if attempt.is_multiple_of(handshakes_max / 2) {
            runtime.sleep(RING_TURN).await;
        }
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = raised(&mut stopping) => return,
        };
        let connection = match accepted {
            Ok(connection) => connection,
            Err(error) => {
                if not_accepted.is_due() {
                    tracing::warn!(%error, "the data port cannot accept connections");
                }
                // The usual cause is that something else in the process has used up the
                // descriptors.
                connections.evict_client();
                runtime.sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let client = Client {
            served: served.clone(),

            connection,
            runtime: runtime.clone(),
            requests: Arc::new(Semaphore::new(REQUESTS_IN_FLIGHT_MAX)),
            reads: Arc::new(Semaphore::new(READS_IN_FLIGHT_MAX)),
        };
        // Seated before the next accept, so that a burst of connections waits in the kernel's queue
        // and takes no descriptors.
        match connections.admit(Stage::Handshake, &client.requests, &*runtime).await {
            Some(stranger) => runtime.spawn(Box::pin(serve(Rc::new(client), stranger))),
            None => client.connection.close(),
        }
    }
}

async fn serve<C: Connection>(client: Rc<Client<C>>, stranger: Arc<Admitted>) {
    let peer = client.connection.peer();
    let mut stopping = client.served.service.context.lifecycle().watch_stop();
    // Kept until the last answer has gone out: a node that stops waits for that.
    let mut place = None;
    let outcome = tokio::select! {
        outcome = converse(&client, stranger, &mut place) => outcome,
        () = raised(&mut stopping) => {
            drain(&client).await;
            Ok(())
        }
    };
    if let Err(error) = outcome {
        tracing::debug!(%peer, %error, "a data connection ended");
    }
    client.connection.close();
    drop(place);
}

/// Waits until every request that was taken has its answer.
async fn drain<C>(client: &Client<C>) {
    let all = u32::try_from(REQUESTS_IN_FLIGHT_MAX).unwrap_or(u32::MAX);
    // Fails only if the semaphore is closed, which nobody does.
    drop(client.requests.acquire_many(all).await);
}

#[derive(Debug, thiserror::Error)]
enum ConnectionError {
    #[error(transparent)]
    Transport(#[from] TransportError),
    #[error(transparent)]
    Replica(#[from] LinkError),
    #[error(transparent)]
    Wire(#[from] WireError),
    #[error("refused: {0}")]
    Refused(HelloRefusal),
}

async fn converse<C: Connection>(
    client: &Rc<Client<C>>,
    stranger: Arc<Admitted>,
    place: &mut Option<Arc<Admitted>>,
) -> Result<(), ConnectionError> {
    let Some(first) = first_word(client, &stranger).await? else { return Ok(()) };
    if is_hello(&first) {
        drop(stranger);
        return serve_replica(client, first).await;
    }
    if first.first() == Some(&VERSION_10)
        && let Some(answer) = rollback::answer_peer(&client.served.service.context, &first)
    {
        return Ok(client.connection.send(vec![answer.into()]).await?);
    }
    let connections = &client.served.service.connections;
    *place = connections.admit(Stage::Client, &client.requests, &*client.runtime).await;
    drop(stranger);
    greet(client, first, place.is_some()).await?;
    let Some(guest) = place else { return Ok(()) };
    let watch_nodes = Notify::new();
    tokio::select! {
        outcome = take_requests(client, guest, &watch_nodes) => outcome,
        outcome = tell_nodes(client, &watch_nodes) => outcome,
        () = guest.evicted() => Ok(()),
    }
}

/// What the connection says first; `None`: nothing, for so long that somebody else gets its place.
async fn first_word<C: Connection>(
    client: &Client<C>,
    stranger: &Admitted,
) -> Result<Option<Bytes>, ConnectionError> {
    let first = tokio::select! {
        biased;
        frame = client.connection.receive_up_to(HELLO_BYTES_MAX) => frame,
        () = client.runtime.sleep(HELLO_WAIT) => return Ok(None),
        () = stranger.evicted() => return Ok(None),
    };
    if let Err(TransportError::FrameTooLarge { bytes, .. }) = &first
        && let Some(wanted) = wanted(*bytes)
    {
        // The connection has ended with that frame: who came finds out by itself.
        return Err(ConnectionError::Refused(HelloRefusal::OtherPort {
            reached: Port::Data,
            wanted,
        }));
    }
    Ok(first?)
}

async fn take_requests<C: Connection>(
    client: &Rc<Client<C>>,
    guest: &Admitted,
    watch_nodes: &Notify,
) -> Result<(), ConnectionError> {
    while let Some(frame) = client.connection.receive().await? {
        if frame.first() == Some(&VERSION_10) {
            let FromClient::WatchNodes = decode_as(VERSION_10, &frame)?;
            watch_nodes.notify_one();
            continue;
        }
        client.served.service.connections.touch(guest);
        let (number, request, payload) = split::<Request>(frame)?;
        let Ok(permit) = client.requests.clone().acquire_owned().await else { return Ok(()) };
        handle(client, number, request, payload, permit);
    }
    Ok(())
}

/// Once the client has `asked`, tells it where the other nodes are, and again after each change.
async fn tell_nodes<C: Connection>(
    client: &Client<C>,
    asked: &Notify,
) -> Result<(), ConnectionError> {
    asked.notified().await;
    let mut peers = client.served.service.peers.watch();
    let mut told = Vec::new();
    loop {
        let addresses: Vec<String> = {
            let peers = peers.borrow_and_update();
            // The newest nodes are the least likely to have been retired.
            peers.values().rev().take(TOLD_NODES_MAX).map(|peer| peer.address.clone()).collect()
        };
        if addresses != told {
            told.clone_from(&addresses);
            let message = encode_as(VERSION_10, &ToClient::Nodes(addresses));
            client.connection.send(vec![message.into()]).await?;
        }
        if peers.changed().await.is_err() {
            return Ok(());
        }
    }
}

/// The port that was wanted by somebody whose first word reads as such a length.
fn wanted(length: u64) -> Option<Port> {
    Port::wanted_by(u32::try_from(length).ok()?.to_le_bytes())
}

/// Another node's copies of partitions: the engine speaks with them by itself.
async fn serve_replica<C: Connection>(
    client: &Client<C>,
    hello: Bytes,
) -> Result<(), ConnectionError> {
    let Ok(_place) = client.served.links.try_acquire() else {
        return Err(ConnectionError::Refused(HelloRefusal::TooMany { connections: LINKS_MAX }));
    };
    let (port, runtime) = (client.served.engine.replica_port(), client.runtime.clone());
    Ok(port.serve(runtime, client.connection.clone(), hello).await?)
}

/// Checks the first message of a client and answers it. An error: the connection is over.
async fn greet<C: Connection>(
    client: &Client<C>,
    hello: Bytes,
    has_place: bool,
) -> Result<(), ConnectionError> {
    let identity = client.served.service.context.directory().identity();
    let membership = identity.membership;
    let (cluster, node) = membership.map_or((0, 0), |known| (known.cluster, known.node));
    let (number, checked) = match split::<Request>(hello) {
        Ok((number, Request::Hello(hello), _)) => (number, hello.check(cluster, &[Lane::Data])),
        Ok((number, ..)) => (number, Err(HelloRefusal::Lane { asked: Lane::Control })),
        // Of another release: it reads from the first byte of the answer which one this is.
        Err(WireError::Version { found, supported }) => {
            (0, Err(HelloRefusal::Version { yours: found, mine: supported }))
        }
        Err(error) => return Err(error.into()),
    };
    let is_full =
        HelloRefusal::TooMany { connections: client.served.service.connections.clients_max() };
    let checked = checked.and(if has_place { Ok(()) } else { Err(is_full) });
    let answer = match &checked {
        Ok(()) => HelloAnswer::Welcome(Welcome {
            cluster,
            name: identity.name,
            node,
            incarnation: identity.incarnation,
            version: NEWEST_VERSION,
        }),
        Err(refusal) => HelloAnswer::Refused(refusal.clone()),
    };
    client.connection.send(vec![head(number, &Response::Hello(answer))]).await?;
    checked.map_err(ConnectionError::Refused)
}

/// Starts one request. An append has its place in the log's order when this returns.
fn handle<C: Connection>(
    client: &Rc<Client<C>>,
    number: u64,
    request: Request,
    payload: Bytes,
    permit: OwnedSemaphorePermit,
) {
    let served = client.served.clone();
    match request {
        Request::Append(request) => {
            let started = start_append(&served, &request, payload);
            answer(client, number, permit, async move {
                match started {
                    Ok(append) => (append.await.map_or_else(append_failed, appended), Vec::new()),
                    Err(error) => (Response::Failed(error), Vec::new()),
                }
            });
        }
        Request::Read(request) => match client.reads.clone().try_acquire_owned() {
            // Until it is sent: whoever takes no answers is to pile up no more of them than that.
            Ok(slot) => {
                answer(client, number, (permit, slot), async move { read(&served, request).await })
            }
            Err(_full) => answer(client, number, permit, async {
                (Response::Failed(DataError::Busy { retry_after_ms: 10 }), Vec::new())
            }),
        },
        Request::Watermarks(key) => answer(client, number, permit, async move {
            let response = match find_to_read(&served, key) {
                Ok(partition) => Response::Watermarks(watermarks(partition.watermarks())),
                Err(error) => Response::Failed(error),
            };
            (response, Vec::new())
        }),
        Request::Owners { stream } => answer(client, number, permit, async move {
            let owners = served.service.lookups.ask(stream).await;
            (owners.map_or_else(Response::Failed, Response::Owners), Vec::new())
        }),
        Request::Hello(_) => answer(client, number, permit, async {
            let reason = "hello comes once".to_owned();
            (Response::Failed(DataError::Malformed { reason }), Vec::new())
        }),
    }
}

/// Sends what `work` comes to, once it has.
fn answer<C: Connection>(
    client: &Rc<Client<C>>,
    number: u64,
    places: impl Sized + 'static,
    work: impl Future<Output = (Response, Vec<Bytes>)> + 'static,
) {
    let connection = client.connection.clone();
    client.runtime.spawn(Box::pin(async move {
        let (response, payload) = work.await;
        let mut parts = Vec::with_capacity(1 + payload.len());
        parts.push(head(number, &response));
        parts.extend(payload);
        if let Err(error) = connection.send(parts).await {
            tracing::debug!(%error, "an answer was not sent");
            connection.close();
        }
        drop(places);
    }));
}

fn find(served: &Served, key: PartitionKey) -> Result<Partition, DataError> {
    served.engine.partition(&partition_id(key)).ok_or(DataError::NotOwner)
}

/// Finds a partition whose records may be told. While there is a metadata majority, a node that owns no epoch of it has
/// an old copy at best: who asks is sent to the owner. Without a majority any copy answers, and so does one whose node is the
/// owner and has no room to say so on disk.
fn find_to_read(served: &Served, key: PartitionKey) -> Result<Partition, DataError> {
    let partition = find(served, key)?;
    let is_old_copy =
        || served.service.context.lifecycle().has_failed() || served.service.quorum.is_held();
    match partition.epoch() {
        None if is_old_copy() && !served.service.assignments.is_disk_full(key) => {
            Err(DataError::NotOwner)
        }
        _ => Ok(partition),
    }
}

fn start_append(
    served: &Served,
    request: &AppendRequest,
    payload: Bytes,
) -> Result<Append, DataError> {
    let partition = find(served, request.partition)?;
    if partition.epoch().is_none() {
        if served.service.assignments.is_disk_full(request.partition) {
            let available_bytes = served.service.load.latest().disk_free_bytes;
            return Err(DataError::DiskFull { available_bytes });
        }
        // Its shard would say so only once it goes on.
        if served.engine.gate().stands_still(&partition.id()) {
            return Err(DataError::NotOwner);
        }
    }
    let batch = RecordBatch::from_payload(payload, request.records, request.payload_crc)
        .map_err(|error| DataError::Malformed { reason: error.to_string() })?;
    Ok(partition.append(batch, options_of(request)))
}

async fn read(served: &Served, request: ReadRequest) -> (Response, Vec<Bytes>) {
    let partition = match find_to_read(served, request.partition) {
        Ok(partition) => partition,
        Err(error) => return (Response::Failed(error), Vec::new()),
    };
    let bytes_max = usize::try_from(request.bytes_max).unwrap_or(usize::MAX).min(READ_BYTES_MAX);
    let wait = match request.wait_ms {
        0 => Wait::No,
        wait_ms => Wait::UpTo(Duration::from_millis(u64::from(wait_ms)).min(READ_WAIT_MAX)),
    };
    let from = palisade_engine::id::Offset(request.from);
    match partition.read(Read { bytes_max, wait, ..Read::from(from) }).await {
        Ok(answer) => {
            let metadata_age = served.service.session.metadata_age(served.service.context.now());
            let (response, payload) = read_answer(answer, metadata_age);
            let bytes: usize = payload.iter().map(Bytes::len).sum();
            served.service.connections.count_read(bytes);
            (response, payload)
        }
        Err(error) => {
            // Who elected itself without the metadata is named in no grant, and was one of several.
            let has_others =
                served.service.assignments.inbox().copies(request.partition) != Some(1);
            (Response::Failed(read_failed(error, has_others)), Vec::new())
        }
    }
}
