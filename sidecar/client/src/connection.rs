//! One pipelined connection to a node. Requests are sent in order, and responses are matched to
//! them by request number.
//!
//! A node that is stalled, or whose machine has died, never closes its socket. The connection
//! therefore watches for silence while requests are in flight.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use palisade_sidecar_metadata::host::HashMap;
use palisade_sidecar_metadata::host::net::Socket;
use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::security::Credentials;
use palisade_sidecar_metadata::wire::data::{Request, Response, UNTRACKED, head, split};
use palisade_sidecar_metadata::wire::frame::{
    DATA_FRAME_BYTES_MAX, read_frame, within, write_frame,
};
use palisade_sidecar_metadata::wire::hello::{Hello, HelloAnswer};
use palisade_sidecar_metadata::wire::users::Login;
use palisade_sidecar_metadata::wire::{WireError, encode};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, BufWriter};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval};

use crate::activity::ActivityTracker;
use crate::error::ClientError;
use crate::frames::FrameReader;
use crate::node_list::NodeList;

const WRITE_BUFFER_BYTES: usize = 64 << 10;
const LARGE_ANSWER_BYTES_MIN: usize = 128 << 10;
/// In-flight bytes are counted in units of this size, so that the count fits a semaphore.
const UNIT_BYTES: usize = 1024;
/// The maximum number of reads and long polls on one connection. The node's own limit is slightly higher.
const READS_MAX: usize = 48;

/// After this much silence, the client sends a probe that the node answers at once.
const PROBE_AFTER: Duration = Duration::from_millis(500);
/// After this much silence the node is suspect, and another node may have taken over.
const SILENT_AFTER: Duration = Duration::from_secs(1);
/// After this much silence the connection is closed. The next request opens a new one.
const GIVE_UP_AFTER: Duration = Duration::from_secs(5);
/// The interval of probes on a connection that must stay open. A node closes a connection after
/// ten idle minutes.
const KEEP_ALIVE_EVERY: Duration = Duration::from_mins(4);

/// The in-flight limits of one connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) requests_max: usize,
    pub(crate) bytes_max: usize,
}

/// An open connection, shared by all its users. It closes when it is dropped.
#[derive(Debug)]
pub(crate) struct Connection {
    address: Arc<str>,
    shards: u32,
    /// The newest wire version of the node.
    version: u8,
    outgoing: mpsc::Sender<[Bytes; 2]>,
    table: Arc<RequestTable>,
    requests: Arc<Semaphore>,
    units: Arc<Semaphore>,
    units_max: u32,
    reads: Arc<Semaphore>,
    next_request: AtomicU64,
    _tasks: JoinSet<()>,
}

/// A response and its payload.
pub(crate) type Answer = (Response, Bytes);

/// A request that has been handed to the connection.
#[derive(Debug)]
pub(crate) struct Submitted {
    number: u64,
    answer: oneshot::Receiver<Answer>,
    address: Arc<str>,
    table: Arc<RequestTable>,
}

/// A request's waiter, and the permits that the request holds until it is answered or abandoned.
#[derive(Debug)]
struct PendingRequest {
    sender: oneshot::Sender<Answer>,
    permits: Option<Permits>,
    /// A read's slot. The node holds the slot even after the caller abandons the read.
    read: Option<OwnedSemaphorePermit>,
}

#[derive(Debug)]
struct Permits {
    _request: OwnedSemaphorePermit,
    _units: OwnedSemaphorePermit,
}

/// The requests in flight, or `None` once the connection is closed.
#[derive(Debug)]
pub(crate) struct RequestTable(Mutex<Option<InFlight>>);

#[derive(Debug)]
struct InFlight {
    /// The waiters, by request number.
    asked: HashMap<u64, PendingRequest>,
    /// The time of the node's last sign of life, or of the first request after an idle period.
    last_activity: Instant,
}

impl Connection {
    /// Connects to a shard of a node. If `listed` is set, subscribes to the node's updates of the
    /// address list.
    pub(crate) async fn open(
        (address, shard): (&str, u32),
        (hello, credentials): (Hello, &Credentials),
        limits: Limits,
        connect_timeout: Duration,
        listed: Option<NodeList>,
    ) -> Result<Connection, ClientError> {
        let in_flight = InFlight { asked: HashMap::default(), last_activity: Instant::now() };
        let table = Arc::new(RequestTable(Mutex::new(Some(in_flight))));
        let opening = async {
            let socket = Socket::connect_by_name(address).await?;
            let stream = Stream::connect(socket, credentials.tls()).await?;
            let (reader, writer) = stream.into_split();
            let mut reader = ActivityTracker::new(reader, table.clone());
            let writer = ActivityTracker::new(writer, table.clone());
            let mut writer = BufWriter::with_capacity(WRITE_BUFFER_BYTES, writer);
            let welcome = match handshake(&mut reader, &mut writer, hello, credentials).await? {
                HelloAnswer::Welcome(welcome) => welcome,
                HelloAnswer::Refused(refusal) => return Ok(Err(refusal)),
            };
            welcome.check_version()?;
            let shards = attach(&mut reader, &mut writer, shard).await?.max(1);
            if listed.is_some() {
                write_frame(&mut writer, &[head(UNTRACKED, &Request::WatchNodes)]).await?;
                writer.flush().await?;
            }
            Ok(Ok((reader, writer, shards, welcome.version)))
        };
        let (reader, writer, shards, version) = match within(connect_timeout, opening).await {
            Ok(Ok(opened)) => opened,
            Ok(Err(refusal)) => {
                return Err(ClientError::Refused { address: address.to_owned(), refusal });
            }
            Err(WireError::PeerTooOld) => return Err(WireError::PeerTooOld.into()),
            Err(last) => return Err(ClientError::Unreachable { last: Arc::new(last) }),
        };
        let units_max = u32::try_from(limits.bytes_max / UNIT_BYTES).unwrap_or(u32::MAX).max(1);
        // The extra slot is for the liveness probe.
        let (outgoing, queue) = mpsc::channel(limits.requests_max.max(1) + 1);
        let mut tasks = JoinSet::new();
        tasks.spawn(write_requests(writer, queue, table.clone()).boxed());
        if listed.is_some() {
            tasks.spawn(keep_alive(outgoing.clone()).boxed());
        }
        tasks.spawn(read_answers(FrameReader::new(reader), table.clone(), listed).boxed());
        tasks.spawn(watch_for_silence(outgoing.clone(), table.clone()).boxed());
        Ok(Connection {
            address: address.into(),
            shards,
            version,
            outgoing,
            table,
            requests: Arc::new(Semaphore::new(limits.requests_max.max(1))),
            units: Arc::new(Semaphore::new(units_max as usize)),
            units_max,
            reads: Arc::new(Semaphore::new(READS_MAX)),
            next_request: AtomicU64::new(UNTRACKED + 1),
            _tasks: tasks,
        })
    }

    /// Returns whether the connection is still usable.
    pub(crate) fn is_open(&self) -> bool {
        self.table.lock().is_some()
    }

    /// Returns the node's number of shards.
    pub(crate) fn shards(&self) -> u32 {
        self.shards
    }

    /// Returns whether the node's release has the request.
    pub(crate) fn supports(&self, request: &Request) -> bool {
        self.version >= request.needed_version()
    }

    /// Reserves a slot for a long poll, or returns `None` if all slots are taken.
    pub(crate) fn long_poll_slot(&self) -> Option<OwnedSemaphorePermit> {
        self.reads.clone().try_acquire_owned().ok()
    }

    /// Waits until the in-flight limits allow the request, then queues it. Requests are sent in the
    /// order in which these futures resolve. Returns `None` if the connection is closed, in which
    /// case nothing was sent.
    pub(crate) async fn submit(
        &self,
        request: &Request,
        payload: Bytes,
        long_poll_slot: Option<OwnedSemaphorePermit>,
    ) -> Option<Submitted> {
        let is_read = matches!(request, Request::Read { .. });
        // The node would refuse a read beyond its slots, and the retries would overload it.
        let read = match long_poll_slot {
            None if is_read => Some(self.reads.clone().acquire_owned().await.ok()?),
            slot => slot,
        };
        let units = u32::try_from(payload.len().div_ceil(UNIT_BYTES)).unwrap_or(u32::MAX);
        let units = units.clamp(1, self.units_max);
        let permits = Permits {
            _request: self.requests.clone().acquire_owned().await.ok()?,
            _units: self.units.clone().acquire_many_owned(units).await.ok()?,
        };
        let number = self.next_request.fetch_add(1, Ordering::Relaxed);
        let (sender, answer) = oneshot::channel();
        self.table
            .lock()
            .as_mut()?
            .add(number, PendingRequest { sender, permits: Some(permits), read });
        // From here on, dropping this future releases the permits.
        let address = self.address.clone();
        let table = self.table.clone();
        let submitted = Submitted { number, answer, address, table };
        // The queue may be full of abandoned requests, so this can wait.
        if self.outgoing.send([head(number, request), payload]).await.is_err() {
            self.table.end();
            return None;
        }
        Some(submitted)
    }
}

impl Drop for Submitted {
    fn drop(&mut self) {
        self.table.abandon(self.number);
    }
}

impl Submitted {
    /// Returns the address to which the request was sent.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Waits for the response. This is cancel safe.
    pub(crate) async fn answer(&mut self) -> Result<Answer, ClientError> {
        let answer = (&mut self.answer).await;
        answer.map_err(|_closed: oneshot::error::RecvError| self.unknown())
    }

    /// Returns the error for an abandoned request, whose outcome is unknown.
    pub(crate) fn unknown(&self) -> ClientError {
        ClientError::Unknown { address: self.address.to_string() }
    }

    /// Returns whether the node has stopped responding to all requests on this connection.
    pub(crate) fn is_node_silent(&self) -> bool {
        self.table.silence().is_none_or(|silence| silence >= SILENT_AFTER)
    }
}

impl InFlight {
    fn add(&mut self, number: u64, asked: PendingRequest) {
        if self.asked.is_empty() {
            self.last_activity = Instant::now();
        }
        self.asked.insert(number, asked);
    }
}

impl RequestTable {
    fn lock(&self) -> MutexGuard<'_, Option<InFlight>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns how long requests have been in flight without a sign of life, or `None` once the
    /// connection is closed.
    pub(crate) fn silence(&self) -> Option<Duration> {
        let in_flight = self.lock();
        let in_flight = in_flight.as_ref()?;
        Some(if in_flight.asked.is_empty() {
            Duration::ZERO
        } else {
            in_flight.last_activity.elapsed()
        })
    }

    /// Records a sign of life.
    pub(crate) fn record_activity(&self) {
        if let Some(in_flight) = self.lock().as_mut() {
            in_flight.last_activity = Instant::now();
        }
    }

    /// Removes and returns the waiter of a request.
    fn take(&self, number: u64) -> Option<oneshot::Sender<Answer>> {
        Some(self.lock().as_mut()?.asked.remove(&number)?.sender)
    }

    /// Releases a request whose caller no longer waits.
    fn abandon(&self, number: u64) {
        let mut in_flight = self.lock();
        let Some(asked) = in_flight.as_mut().map(|in_flight| &mut in_flight.asked) else { return };
        match asked.get_mut(&number) {
            Some(read) if read.read.is_some() => drop(read.permits.take()),
            _ => drop(asked.remove(&number)),
        }
    }

    /// Marks the connection as closed, which fails every request in flight.
    fn end(&self) {
        *self.lock() = None;
    }
}

async fn handshake(
    reader: &mut (impl AsyncRead + Unpin),
    writer: &mut (impl AsyncWrite + Unpin),
    hello: Hello,
    credentials: &Credentials,
) -> Result<HelloAnswer, WireError> {
    if let Some(token) = credentials.token() {
        let login = Login { token: token.expose().to_owned() };
        write_frame(writer, &[encode(&login).into()]).await?;
    }
    write_frame(writer, &[head(UNTRACKED, &Request::Hello(hello))]).await?;
    writer.flush().await?;
    let frame = read_frame(reader, DATA_FRAME_BYTES_MAX).await?.ok_or(WireError::Closed)?;
    match split::<Response>(frame)? {
        (_, Response::Hello(answer), _) => Ok(answer),
        _ => Err(WireError::Unexpected { expected: "an answer to hello" }),
    }
}

/// Moves the connection to a shard, and returns the node's number of shards.
async fn attach(
    reader: &mut (impl AsyncRead + Unpin),
    writer: &mut (impl AsyncWrite + Unpin),
    shard: u32,
) -> Result<u32, WireError> {
    write_frame(writer, &[head(UNTRACKED, &Request::Attach { shard })]).await?;
    writer.flush().await?;
    let frame = read_frame(reader, DATA_FRAME_BYTES_MAX).await?.ok_or(WireError::Closed)?;
    match split(frame)? {
        (_, Response::Attached { shards }, _) => Ok(shards),
        _ => Err(WireError::Unexpected { expected: "the number of shards" }),
    }
}

async fn write_requests(
    mut writer: impl AsyncWrite + Unpin,
    mut queue: mpsc::Receiver<[Bytes; 2]>,
    table: Arc<RequestTable>,
) {
    let outcome = async {
        while let Some(parts) = queue.recv().await {
            write_frame(&mut writer, &parts).await?;
            if queue.is_empty() {
                writer.flush().await?;
            }
        }
        Ok::<_, WireError>(())
    };
    if let Err(error) = outcome.await {
        tracing::debug!(%error, "a data connection ended while sending");
    }
    table.end();
}

async fn read_answers(
    mut frames: FrameReader<impl AsyncRead + Unpin>,
    table: Arc<RequestTable>,
    listed: Option<NodeList>,
) {
    let outcome = async {
        while let Some(frame) = frames.next().await? {
            let (number, response, payload) = split(frame)?;
            let is_large = payload.len() >= LARGE_ANSWER_BYTES_MIN;
            let response = match response {
                Response::Nodes(addresses) => {
                    listed.iter().for_each(|listed| listed.add_advertised(addresses.clone()));
                    continue;
                }
                Response::Rejected(error) => Response::Failed(error),
                response => response,
            };
            if let Some(sender) = table.take(number) {
                // The send fails if the caller has dropped its future, which is fine.
                drop(sender.send((response, payload)));
            }
            if is_large {
                // Let the caller verify the batches while they are in the CPU cache. If it then
                // drops them, the next frame reuses their buffer.
                tokio::task::yield_now().await;
            }
        }
        Ok::<_, WireError>(())
    };
    if let Err(error) = outcome.await {
        tracing::debug!(%error, "a data connection ended while receiving");
    }
    table.end();
}

/// Distinguishes a dead node from one that has nothing to send yet, as during a long poll.
async fn watch_for_silence(outgoing: mpsc::Sender<[Bytes; 2]>, table: Arc<RequestTable>) {
    let mut ticks = interval(PROBE_AFTER / 2);
    let mut is_probed = false;
    while let Some(silence) = table.silence() {
        if silence >= GIVE_UP_AFTER {
            tracing::debug!("closing a data connection: the node does not respond");
            table.end();
        } else if silence < PROBE_AFTER {
            is_probed = false;
        } else if !is_probed {
            // If the queue is full, the node is not reading the earlier requests either.
            is_probed = outgoing.try_send(probe()).is_ok();
        }
        ticks.tick().await;
    }
}

/// Keeps a connection open, so that an idle client still learns of new nodes.
async fn keep_alive(outgoing: mpsc::Sender<[Bytes; 2]>) {
    loop {
        tokio::time::sleep(KEEP_ALIVE_EVERY).await;
        if outgoing.send(probe()).await.is_err() {
            return;
        }
    }
}

fn probe() -> [Bytes; 2] {
    [head(UNTRACKED, &Request::Ping), Bytes::new()]
}

#[cfg(test)]
impl RequestTable {
    /// Returns a table with one request that has seen no sign of life for `silence`.
    pub(crate) fn silent_for(silence: Duration) -> Arc<RequestTable> {
        let slot = || Arc::new(Semaphore::new(1)).try_acquire_owned().expect("it is free");
        let permits = Some(Permits { _request: slot(), _units: slot() });
        let sender = oneshot::channel().0;
        let asked = HashMap::from_iter([(1, PendingRequest { sender, permits, read: None })]);
        let last_activity =
            Instant::now().checked_sub(silence).expect("the machine has been up for longer");
        Arc::new(RequestTable(Mutex::new(Some(InFlight { asked, last_activity }))))
    }
}
