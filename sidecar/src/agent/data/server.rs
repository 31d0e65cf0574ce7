//! The data port's server. It runs on a shard's thread, so requests reach that shard without a
//! thread hop.
//!
//! Appends are submitted in the order in which they arrive on a connection. Responses are sent as
//! they become ready.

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
use crate::wire::discovery::{ADVERTISED_NODES_MAX, FromClient, ToClient};
use crate::wire::frame::HELLO_BYTES_MAX;
use crate::wire::hello::{HelloAnswer, HelloRefusal, Lane, Welcome};
use crate::wire::port::Port;
use crate::wire::session::PartitionKey;
use crate::wire::version::{NEWEST_VERSION, VERSION_10};
use crate::wire::{WireError, decode_as, encode_as};

/// The most replication connections from other nodes. Clients do not count against this limit.
const LINKS_MAX: usize = 4_096;
/// The most requests in flight on one connection. At this limit the node stops reading from the
/// connection.
pub const REQUESTS_IN_FLIGHT_MAX: usize = 1_024;
/// The most reads in flight on one connection. Further reads are rejected as busy.
pub const READS_IN_FLIGHT_MAX: usize = 64;
/// The most batch bytes in one read response, unless the first batch alone is larger.
pub const READ_BYTES_MAX: usize = 1 << 20;

/// The longest time that a read waits for a record, whatever it requests. Its client may be gone.
const READ_WAIT_MAX: Duration = Duration::from_secs(30);

const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after `accept` fails, for example for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// A pause that is just long enough to let the ring submit and complete what is waiting.
const RING_TURN: Duration = Duration::from_micros(200);

/// Receives the bound address, or the error from binding.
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
    shared: Arc<Shared>,
    started: Started,
}

/// The state that all connections share.
#[derive(Debug)]
struct Shared {
    service: DataService,
    engine: Engine,
    /// The slots for replication connections from other nodes.
    links: Arc<Semaphore>,
}

/// One connection with its limits.
struct Client<C> {
    shared: Arc<Shared>,
    connection: C,
    runtime: Rc<dyn Runtime>,
    requests: Arc<Semaphore>,
    reads: Arc<Semaphore>,
}

impl DataPort {
    pub(crate) fn new(service: DataService, engine: Engine, started: Started) -> DataPort {
        let links = Arc::new(Semaphore::new(LINKS_MAX));
        DataPort { shared: Arc::new(Shared { service, engine, links }), started }
    }
}

impl ShardMain for DataPort {
    async fn run<D: Disk, T: Transport>(self, environment: Environment<D, T>) {
        let address = self.shared.service.context.config().listen;
        let listener = match environment.transport.listen(address).await {
            Ok(listener) => listener,
            Err(error) => {
                // If the receiver is gone, the node is stopping.
                drop(self.started.send(Err(error)));
                return;
            }
        };
        if self.started.send(Ok(listener.local_address())).is_err() {
            return;
        }
        accept(self.shared, listener, environment.runtime).await;
    }
}

async fn accept<L: Listener>(shared: Arc<Shared>, listener: L, runtime: Rc<dyn Runtime>) {
    let connections = &shared.service.connections;
    let handshakes_max = connections.handshakes_max();
    let mut stopping = shared.service.context.lifecycle().watch_stop();
    let not_accepted = RareWarning::default();
    for attempt in 1usize.. {
        // A full backlog is accepted without a turn of the ring. Until that turn, no hello is read
        // and evicted connections keep their file descriptors.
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
            shared: shared.clone(),
            connection,
            runtime: runtime.clone(),
            requests: Arc::new(Semaphore::new(REQUESTS_IN_FLIGHT_MAX)),
            reads: Arc::new(Semaphore::new(READS_IN_FLIGHT_MAX)),
        };
        // The connection gets its slot before the next `accept`. A burst of connections then waits
        // in the kernel's backlog, where it uses no file descriptors.
        match connections.admit(Stage::Handshake, &client.requests, &*runtime).await {
            Some(handshake) => runtime.spawn(Box::pin(serve(Rc::new(client), handshake))),
            None => client.connection.close(),
        }
    }
}

async fn serve<C: Connection>(client: Rc<Client<C>>, handshake: Arc<Admitted>) {
    let peer = client.connection.peer();
    let mut stopping = client.shared.service.context.lifecycle().watch_stop();
    // The slot is held until the last response is sent, because a stopping node waits for all
    // slots.
    let mut slot = None;
    let outcome = tokio::select! {
        outcome = serve_connection(&client, handshake, &mut slot) => outcome,
        () = raised(&mut stopping) => {
            drain(&client).await;
            Ok(())
        }
    };
    if let Err(error) = outcome {
        tracing::debug!(%peer, %error, "a data connection ended");
    }
    client.connection.close();
    drop(slot);
}

/// Waits until every request in flight has been answered.
async fn drain<C>(client: &Client<C>) {
    let all = u32::try_from(REQUESTS_IN_FLIGHT_MAX).unwrap_or(u32::MAX);
    // This fails only if the semaphore is closed, which never happens.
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

async fn serve_connection<C: Connection>(
    client: &Rc<Client<C>>,
    handshake: Arc<Admitted>,
    slot: &mut Option<Arc<Admitted>>,
) -> Result<(), ConnectionError> {
    let Some(first) = first_frame(client, &handshake).await? else { return Ok(()) };
    if is_hello(&first) {
        drop(handshake);
        return serve_replica(client, first).await;
    }
    if first.first() == Some(&VERSION_10)
        && let Some(answer) = rollback::answer_peer(&client.shared.service.context, &first)
    {
        return Ok(client.connection.send(vec![answer.into()]).await?);
    }
    let connections = &client.shared.service.connections;
    *slot = connections.admit(Stage::Client, &client.requests, &*client.runtime).await;
    drop(handshake);
    answer_hello(client, first, slot.is_some()).await?;
    let Some(admitted) = slot else { return Ok(()) };
    let watch_nodes = Notify::new();
    tokio::select! {
        outcome = receive_requests(client, admitted, &watch_nodes) => outcome,
        outcome = send_node_lists(client, &watch_nodes) => outcome,
        () = admitted.evicted() => Ok(()),
    }
}

/// Receives the connection's first frame. Returns `None` if the connection closes, times out or is
/// evicted first.
async fn first_frame<C: Connection>(
    client: &Client<C>,
    handshake: &Admitted,
) -> Result<Option<Bytes>, ConnectionError> {
    let first = tokio::select! {
        biased;
        frame = client.connection.receive_up_to(HELLO_BYTES_MAX) => frame,
        () = client.runtime.sleep(HELLO_TIMEOUT) => return Ok(None),
        () = handshake.evicted() => return Ok(None),
    };
    if let Err(TransportError::FrameTooLarge { bytes, .. }) = &first
        && let Some(wanted) = wanted_port(*bytes)
    {
        // The oversized frame has closed the connection, so the caller cannot be sent this refusal.
        return Err(ConnectionError::Refused(HelloRefusal::OtherPort {
            reached: Port::Data,
            wanted,
        }));
    }
    Ok(first?)
}

async fn receive_requests<C: Connection>(
    client: &Rc<Client<C>>,
    admitted: &Admitted,
    watch_nodes: &Notify,
) -> Result<(), ConnectionError> {
    while let Some(frame) = client.connection.receive().await? {
        if frame.first() == Some(&VERSION_10) {
            let FromClient::WatchNodes = decode_as(VERSION_10, &frame)?;
            watch_nodes.notify_one();
            continue;
        }
        client.shared.service.connections.touch(admitted);
        let (number, request, payload) = split::<Request>(frame)?;
        let Ok(permit) = client.requests.clone().acquire_owned().await else { return Ok(()) };
        handle(client, number, request, payload, permit);
    }
    Ok(())
}

/// Once the client has `asked`, sends it the addresses of the other nodes, and again after each
/// change.
async fn send_node_lists<C: Connection>(
    client: &Client<C>,
    asked: &Notify,
) -> Result<(), ConnectionError> {
    asked.notified().await;
    let mut peers = client.shared.service.peers.watch();
    let mut sent = Vec::new();
    loop {
        let addresses: Vec<String> = {
            let peers = peers.borrow_and_update();
            // The newest nodes are the least likely to have been retired.
            peers
                .values()
                .rev()
                .take(ADVERTISED_NODES_MAX)
                .map(|peer| peer.address.clone())
                .collect()
        };
        if addresses != sent {
            sent.clone_from(&addresses);
            let message = encode_as(VERSION_10, &ToClient::Nodes(addresses));
            client.connection.send(vec![message.into()]).await?;
        }
        if peers.changed().await.is_err() {
            return Ok(());
        }
    }
}

/// Recognises the first bytes of another port's protocol, which were parsed here as a frame length,
/// and returns that port.
fn wanted_port(length: u64) -> Option<Port> {
    Port::wanted_by(u32::try_from(length).ok()?.to_le_bytes())
}

/// Passes a replication connection to the engine.
async fn serve_replica<C: Connection>(
    client: &Client<C>,
    hello: Bytes,
) -> Result<(), ConnectionError> {
    let Ok(_slot) = client.shared.links.try_acquire() else {
        return Err(ConnectionError::Refused(HelloRefusal::TooMany { connections: LINKS_MAX }));
    };
    let (port, runtime) = (client.shared.engine.replica_port(), client.runtime.clone());
    Ok(port.serve(runtime, client.connection.clone(), hello).await?)
}

/// Validates a client's hello and answers it. After an error the connection must be closed.
async fn answer_hello<C: Connection>(
    client: &Client<C>,
    hello: Bytes,
    has_slot: bool,
) -> Result<(), ConnectionError> {
    let identity = client.shared.service.context.directory().identity();
    let membership = identity.membership;
    let (cluster, node) = membership.map_or((0, 0), |known| (known.cluster, known.node));
    let (number, checked) = match split::<Request>(hello) {
        Ok((number, Request::Hello(hello), _)) => (number, hello.check(cluster, &[Lane::Data])),
        Ok((number, ..)) => (number, Err(HelloRefusal::Lane { asked: Lane::Control })),
        // A client of another release learns this node's wire version from the first byte of the
        // response.
        Err(WireError::Version { found, supported }) => {
            (0, Err(HelloRefusal::Version { yours: found, mine: supported }))
        }
        Err(error) => return Err(error.into()),
    };
    let is_full =
        HelloRefusal::TooMany { connections: client.shared.service.connections.clients_max() };
    let checked = checked.and(if has_slot { Ok(()) } else { Err(is_full) });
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

/// Starts one request. When this returns, an append's position in the log order is fixed.
fn handle<C: Connection>(
    client: &Rc<Client<C>>,
    number: u64,
    request: Request,
    payload: Bytes,
    permit: OwnedSemaphorePermit,
) {
    let shared = client.shared.clone();
    match request {
        Request::Append(request) => {
            let started = start_append(&shared, &request, payload);
            answer(client, number, permit, async move {
                match started {
                    Ok(append) => (append.await.map_or_else(append_failed, appended), Vec::new()),
                    Err(error) => (Response::Failed(error), Vec::new()),
                }
            });
        }
        Request::Read(request) => match client.reads.clone().try_acquire_owned() {
            // The slot is held until the response is sent, which bounds the memory used for a
            // client that does not read its responses.
            Ok(slot) => {
                answer(client, number, (permit, slot), async move { read(&shared, request).await })
            }
            Err(_full) => answer(client, number, permit, async {
                (Response::Failed(DataError::Busy { retry_after_ms: 10 }), Vec::new())
            }),
        },
        Request::Watermarks(key) => answer(client, number, permit, async move {
            let response = match find_to_read(&shared, key) {
                Ok(partition) => Response::Watermarks(watermarks(partition.watermarks())),
                Err(error) => Response::Failed(error),
            };
            (response, Vec::new())
        }),
        Request::Owners { stream } => answer(client, number, permit, async move {
            let owners = shared.service.lookups.ask(stream).await;
            (owners.map_or_else(Response::Failed, Response::Owners), Vec::new())
        }),
        Request::Hello(_) => answer(client, number, permit, async {
            let reason = "a connection may send only one hello".to_owned();
            (Response::Failed(DataError::Malformed { reason }), Vec::new())
        }),
    }
}

/// Spawns a task that awaits `work` and sends the result.
fn answer<C: Connection>(
    client: &Rc<Client<C>>,
    number: u64,
    permits: impl Sized + 'static,
    work: impl Future<Output = (Response, Vec<Bytes>)> + 'static,
) {
    let connection = client.connection.clone();
    client.runtime.spawn(Box::pin(async move {
        let (response, payload) = work.await;
        let mut parts = Vec::with_capacity(1 + payload.len());
        parts.push(head(number, &response));
        parts.extend(payload);
        if let Err(error) = connection.send(parts).await {
            tracing::debug!(%error, "cannot send a response");
            connection.close();
        }
        drop(permits);
    }));
}

fn find(shared: &Shared, key: PartitionKey) -> Result<Partition, DataError> {
    shared.engine.partition(&partition_id(key)).ok_or(DataError::NotOwner)
}

/// Finds a partition that this node may read from.
///
/// While the metadata majority is held, a replica that does not own the partition may be stale, so
/// the client is redirected to the owner. Without a majority any replica serves reads. So does a
/// replica that was granted ownership but whose disk is too full to record that.
fn find_to_read(shared: &Shared, key: PartitionKey) -> Result<Partition, DataError> {
    let partition = find(shared, key)?;
    let may_be_stale =
        || shared.service.context.lifecycle().has_failed() || shared.service.quorum.is_held();
    match partition.epoch() {
        None if may_be_stale() && !shared.service.assignments.is_disk_full(key) => {
            Err(DataError::NotOwner)
        }
        _ => Ok(partition),
    }
}

fn start_append(
    shared: &Shared,
    request: &AppendRequest,
    payload: Bytes,
) -> Result<Append, DataError> {
    let partition = find(shared, request.partition)?;
    if partition.epoch().is_none() {
        if shared.service.assignments.is_disk_full(request.partition) {
            let available_bytes = shared.service.load.latest().disk_free_bytes;
            return Err(DataError::DiskFull { available_bytes });
        }
        // A stalled shard would return this error only after it resumes.
        if shared.engine.gate().stands_still(&partition.id()) {
            return Err(DataError::NotOwner);
        }
    }
    let batch = RecordBatch::from_payload(payload, request.records, request.payload_crc)
        .map_err(|error| DataError::Malformed { reason: error.to_string() })?;
    Ok(partition.append(batch, options_of(request)))
}

async fn read(shared: &Shared, request: ReadRequest) -> (Response, Vec<Bytes>) {
    let partition = match find_to_read(shared, request.partition) {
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
            let metadata_age = shared.service.session.metadata_age(shared.service.context.now());
            let (response, payload) = read_answer(answer, metadata_age);
            let bytes: usize = payload.iter().map(Bytes::len).sum();
            shared.service.connections.count_read(bytes);
            (response, payload)
        }
        Err(error) => {
            // A self-elected owner has no grant, and always has other replicas.
            let has_others =
                shared.service.assignments.inbox().replica_count(request.partition) != Some(1);
            (Response::Failed(read_failed(error, has_others)), Vec::new())
        }
    }
}
