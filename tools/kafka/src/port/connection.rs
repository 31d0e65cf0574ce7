//! One client connection: reads requests, and sends their responses in the same order.
//!
//! Produce requests are pipelined. Any other request runs alone, as all do in Kafka. A request that
//! cannot be decoded closes the connection, because its response has no known format.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use palisade_engine::ShardIndex;
use palisade_engine::io::ByteStream;
use palisade_engine::io::transport::{Connection, TransportError};
use palisade_sidecar::net::ConnectionSlot;
use palisade_sidecar::security::{AccessError, Action, Caller};
use tokio::sync::{Mutex, Semaphore, SemaphorePermit, mpsc};

use super::fetch::{FetchRequest, FetchResponse};
use super::fetch_session::FetchSession;
use super::login::{LoginError, SaslAuthenticateRequest, SaslHandshakeRequest};
use super::produce::{ProduceRequest, Writers};
use super::shard::{FetchedBytes, Shard};
use super::{Arrival, fetch, handshake};
use crate::api::{Peer, SERVED, api_versions};
use crate::cluster::listener::Listener;
use crate::consumer_session::ConsumerSession;
use crate::wire::{API_VERSIONS_KEY, DecodeError, Decoder, Header, Reply};

/// The largest request.
const REQUEST_BYTES_MAX: usize = 32 << 20;

/// A larger request counts against the shard's budget, once this much of it has arrived.
const SMALL_REQUEST_BYTES_MAX: usize = 4 << 10;

/// A larger request moves to a budget of its own, once this much of it has arrived. A few senders
/// that announce huge requests and then stall can thus not use up the budget of ordinary ones.
/// The move is a copy, so this leaves room for the headers around a client's usual 1 MiB of
/// records.
const ORDINARY_REQUEST_BYTES_MAX: u32 = 1088 << 10;

/// The most Produce requests in flight on one connection.
const IN_FLIGHT_MAX: u32 = 64;

/// How long the transfer of a large request or of a response may take.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a connection that is closing still sends responses.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection moves after this many requests in a row for the partitions of one other shard.
const MOVE_AFTER_REQUESTS: u32 = 8;

#[derive(Debug, thiserror::Error)]
pub(super) enum Closed {
    #[error("the connection has ended")]
    Ended,
    #[error(transparent)]
    Transport(#[from] TransportError),
    #[error(transparent)]
    Decode(#[from] DecodeError),
    #[error(transparent)]
    Login(#[from] LoginError),
    #[error("its user has been deleted, or has got another token")]
    Revoked,
    #[error("a request has {0} bytes; at most {REQUEST_BYTES_MAX} are allowed")]
    TooLarge(usize),
    #[error("version {version} of API {key} is not served")]
    Unsupported { key: i16, version: i16 },
    #[error("the client is too slow")]
    Timeout,
    /// Only this tells such a producer to look for the new leader.
    #[error("a Produce request without acknowledgements has failed")]
    ProduceFailed,
}

/// A response, with the budgets that it holds until it is sent.
struct Response<'a> {
    parts: Vec<Bytes>,
    _fetched: Option<FetchedBytes<'a>>,
    _turn: SemaphorePermit<'a>,
}

type Pending<'a> = LocalBoxFuture<'a, Result<Response<'a>, Closed>>;

/// Counts the requests that await their responses, which keep the connection from being evicted.
struct InFlight {
    slot: Arc<ConnectionSlot>,
    requests: Cell<usize>,
}

impl InFlight {
    fn begin(&self) {
        self.requests.update(|requests| requests + 1);
        self.slot.set_busy(true);
    }

    fn end(&self, answered: usize) {
        self.requests.update(|requests| requests - answered);
        self.slot.set_busy(self.requests.get() > 0);
    }
}

/// The state of a connection, which moves with it from shard to shard.
pub(super) struct Session {
    caller: Caller,
    listener: Arc<Listener>,
    writers: Writers,
    consumer: Arc<ConsumerSession>,
    fetches: Arc<Mutex<FetchSession>>,
    unread: Bytes,
    /// The shard that the last requests were for, and their number.
    streak: (ShardIndex, u32),
    slot: Arc<ConnectionSlot>,
}

impl Session {
    /// Authenticates the client of a new connection, and serves it.
    pub(super) async fn accept(
        shard: Rc<Shard>,
        listener: Arc<Listener>,
        connection: impl Connection,
        slot: ConnectionSlot,
    ) {
        let logging_in = handshake::authenticate(&shard, &listener, connection.clone(), &slot);
        let login = tokio::select! {
            biased;
            login = shard.until_stop(logging_in) => login,
            () = slot.evicted() => None,
        };
        match login.unwrap_or(Err(Closed::Ended)) {
            Ok((connection, caller, unread)) => {
                let writers = Writers::default();
                let streak = (ShardIndex(0), 0);
                let consumer = Arc::new(ConsumerSession::new());
                let session = Box::new(Session {
                    caller,
                    listener,
                    writers,
                    consumer,
                    fetches: Arc::default(),
                    unread,
                    streak,
                    slot: Arc::new(slot),
                });
                session.serve(shard, connection).await;
            }
            Err(closed) => close(&shard, &connection, closed),
        }
    }

    pub(super) async fn serve(mut self: Box<Self>, shard: Rc<Shard>, connection: impl Connection) {
        let closed = loop {
            if let Err(closed) = self.serve_here(&shard, &connection).await {
                break closed;
            }
            let (target, _) = std::mem::replace(&mut self.streak, (shard.index, 0));
            if let Some(detached) = connection.detach() {
                // If that shard has ended, this closes the socket.
                return drop(
                    shard.port.inboxes[target.0].send(Arrival::Connection(detached, self)),
                );
            }
        };
        close(&shard, &connection, closed);
    }

    /// Serves requests until the connection should move, and all of them are answered.
    async fn serve_here(
        &mut self,
        shard: &Shard,
        connection: &impl Connection,
    ) -> Result<(), Closed> {
        let turns = Semaphore::new(IN_FLIGHT_MAX as usize);
        let in_flight = InFlight { slot: self.slot.clone(), requests: Cell::new(0) };
        let (queue, queued) = mpsc::unbounded_channel();
        let mut sending = std::pin::pin!(send_in_order(shard, connection, &in_flight, queued));
        let receiving =
            shard.until_stop(self.receive(shard, connection, &turns, &in_flight, queue));
        let received = tokio::select! {
            biased;
            received = receiving => received.unwrap_or(Err(Closed::Ended)),
            Err(closed) = &mut sending => return Err(closed),
            () = in_flight.slot.evicted() => return Err(Closed::Ended),
        };
        match received {
            Ok(()) => sending.await,
            Err(_) => shard.within(DRAIN_TIMEOUT, sending).await.unwrap_or(Ok(())).and(received),
        }
    }

    async fn receive<'a>(
        &mut self,
        shard: &'a Shard,
        connection: &impl Connection,
        turns: &'a Semaphore,
        in_flight: &InFlight,
        queue: mpsc::UnboundedSender<Pending<'a>>,
    ) -> Result<(), Closed> {
        let mut stream = ByteStream::resume(connection.clone(), std::mem::take(&mut self.unread));
        while self.streak.0 == shard.index || self.streak.1 < MOVE_AFTER_REQUESTS {
            let mut turn = turns.acquire().await.or(Err(Closed::Ended))?;
            let (frame, budget) = read_frame(shard, &mut stream, &self.slot).await?;
            in_flight.begin();
            let (header, body) = Header::split(frame, SERVED)?;
            if !header.is::<ProduceRequest>() {
                turn.merge(turns.acquire_many(IN_FLIGHT_MAX - 1).await.or(Err(Closed::Ended))?);
            }
            let pending = self.start(shard, connection, (header, body), turn, budget).await?;
            queue.send(pending).or(Err(Closed::Ended))?;
        }
        self.unread = stream.read_exact(stream.buffered_bytes()).await?.unwrap_or_default();
        Ok(())
    }

    /// Starts a request. When this returns, the order of its appends is fixed.
    async fn start<'a>(
        &mut self,
        shard: &'a Shard,
        connection: &impl Connection,
        (header, mut body): (Header, Decoder),
        turn: SemaphorePermit<'a>,
        budget: Option<SemaphorePermit<'a>>,
    ) -> Result<Pending<'a>, Closed> {
        let cluster = &shard.port.cluster;
        let listener = self.listener.clone();
        let key = header.key;
        let version = header.version;
        let started = cluster.now();
        let respond = move |Reply { parts, first_error }, fetched| {
            drop(budget);
            cluster.metrics.count_response(key, first_error, cluster.now().saturating_sub(started));
            Ok(Response { parts, _fetched: fetched, _turn: turn })
        };
        if header.is::<ProduceRequest>() {
            let produce = self.writers.start(shard, &self.caller, body.read()?, version).await;
            self.note_shard(produce.only_shard());
            Ok(Box::pin(async move {
                let response =
                    produce.finish(shard, &listener).await.ok_or(Closed::ProduceFailed)?;
                respond(response.map(|it| header.respond(&it)).unwrap_or_default(), None)
            }))
        } else if header.is::<FetchRequest>() {
            let request = body.read()?;
            let mut session = self.fetches.clone().lock_owned().await;
            let begun = session.begin(cluster, &self.caller, &request, version);
            self.note_shard(session.only_shard());
            Ok(Box::pin(async move {
                if let Err(error_code) = begun {
                    let refusal = FetchResponse { error_code, ..Default::default() };
                    return respond(header.respond(&refusal), None);
                }
                let (response, fetched) =
                    fetch::fetch(shard, &mut session, &request, version, &listener).await;
                respond(header.respond(&response), Some(fetched))
            }))
        } else if key == API_VERSIONS_KEY {
            Ok(Box::pin(async move { respond(api_versions::answer(&header), None) }))
        } else if header.is::<SaslHandshakeRequest>() || header.is::<SaslAuthenticateRequest>() {
            Err(LoginError::OutOfOrder.into())
        } else if self.caller.check(Action::FindNodes) == Err(AccessError::BadCredentials) {
            // Metadata and several other responses describe the cluster to every user.
            Err(Closed::Revoked)
        } else if header.api.is_some() {
            let peer = Peer {
                address: connection.peer().ip(),
                permissions: self.caller.permissions(),
                listener,
                session: self.consumer.clone(),
            };
            let answering = shard.port.control.clone().answer(header, body, peer);
            Ok(Box::pin(async move { respond(answering.await.ok_or(Closed::Ended)??, None) }))
        } else {
            Err(Closed::Unsupported { key, version })
        }
    }

    fn note_shard(&mut self, shard: Option<ShardIndex>) {
        self.streak = match (shard, self.streak) {
            (Some(shard), (last, count)) if shard == last => (last, count.saturating_add(1)),
            (Some(shard), _) => (shard, 1),
            (None, (last, _)) => (last, 0),
        };
    }
}

fn close(shard: &Shard, connection: &impl Connection, closed: Closed) {
    if !matches!(closed, Closed::Ended | Closed::Transport(_) | Closed::Timeout) {
        shard.port.cluster.metrics.count_rejected_connection();
    }
    match closed {
        Closed::Ended => {}
        reason => tracing::info!(peer = %connection.peer(), %reason, "closed a connection"),
    }
    connection.close();
}

/// Returns the shard of some partitions, if they all have the same.
pub(super) fn only_shard(mut shards: impl Iterator<Item = ShardIndex>) -> Option<ShardIndex> {
    shards.next().filter(|first| shards.all(|shard| shard == *first))
}

async fn read_frame<'a>(
    shard: &'a Shard,
    stream: &mut ByteStream<impl Connection>,
    slot: &ConnectionSlot,
) -> Result<(Bytes, Option<SemaphorePermit<'a>>), Closed> {
    let length = stream.read_exact(size_of::<u32>()).await?.ok_or(Closed::Ended)?.get_u32();
    slot.touch();
    let bytes = length as usize;
    if bytes > REQUEST_BYTES_MAX {
        return Err(Closed::TooLarge(bytes));
    }
    if bytes <= SMALL_REQUEST_BYTES_MAX {
        return Ok((stream.read_exact(bytes).await?.ok_or(Closed::Ended)?, None));
    }
    let ordinary = length.min(ORDINARY_REQUEST_BYTES_MAX);
    let head_bytes = stream.buffered_bytes().clamp(SMALL_REQUEST_BYTES_MAX, ordinary as usize);
    let head = stream.read_exact(head_bytes).await?.ok_or(Closed::Ended)?;
    let budget = shard.request_budget.acquire_many(ordinary).await.ok();
    let head = read_on(shard, stream, head, ordinary as usize).await?;
    if length == ordinary {
        return Ok((head, budget));
    }
    let large_budget = shard.large_request_budget.acquire_many(length).await.ok();
    drop(budget);
    Ok((read_on(shard, stream, head, bytes).await?, large_budget))
}

/// Extends `head` to `bytes`. The rest goes from the socket straight into the new buffer.
async fn read_on(
    shard: &Shard,
    stream: &mut ByteStream<impl Connection>,
    head: Bytes,
    bytes: usize,
) -> Result<Bytes, Closed> {
    if head.len() == bytes {
        return Ok(head);
    }
    let mut frame = shard.request_buffers.take(bytes);
    let rest = stream.read_into(frame.split_off(head.len()));
    frame.copy_from_slice(&head);
    drop(head);
    frame.unsplit(shard.within(TRANSFER_TIMEOUT, rest).await.ok_or(Closed::Timeout)??);
    Ok(shard.request_buffers.share(frame))
}

/// Sends the responses in the order of their requests. Those that are ready share a write.
async fn send_in_order(
    shard: &Shard,
    connection: &impl Connection,
    in_flight: &InFlight,
    mut queued: mpsc::UnboundedReceiver<Pending<'_>>,
) -> Result<(), Closed> {
    let mut next = queued.recv().await;
    while let Some(first) = next.take() {
        let mut ready = vec![first.await?];
        while next.is_none()
            && let Ok(mut pending) = queued.try_recv()
        {
            match (&mut pending).now_or_never() {
                Some(response) => ready.push(response?),
                None => next = Some(pending),
            }
        }
        let mut parts: Vec<_> = ready.iter_mut().flat_map(|it| it.parts.drain(..)).collect();
        if ready.len() > 1 {
            parts = vec![parts.concat().into()];
        }
        let sending = connection.send_bytes(parts);
        shard.within(TRANSFER_TIMEOUT, sending).await.ok_or(Closed::Timeout)??;
        in_flight.end(ready.len());
        drop(ready);
        if next.is_none() {
            next = queued.recv().await;
        }
    }
    Ok(())
}
