//! The admin server's connections: their limit and their timeouts. Idle connections must neither
//! use up the file descriptors that leases and Raft need, nor lock out active clients.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::Body;
use axum::extract::connect_info::Connected;
use axum::extract::{ConnectInfo, FromRequest as _, Request};
use axum::middleware::Next;
use axum::response::Response;
use axum::serve::{IncomingStream, Listener};
use bytes::Bytes;
use futures_util::future::{Fuse, FusedFuture, FutureExt};
use palisade_sidecar_metadata::host::net;
use palisade_sidecar_metadata::net::connection_limit::{ConnectionLimit, ConnectionSlot};
use palisade_sidecar_metadata::net::refusals::log_refusal;
use palisade_sidecar_metadata::net::stream::Stream;
use palisade_sidecar_metadata::rare_warning::RareWarning;
use palisade_sidecar_metadata::security::{PeerIdentity, Tls};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

use crate::server::problem;
use crate::source::BoxFuture;

/// The most open connections.
pub(crate) const CONNECTIONS_MAX: usize = 256;
/// How long a complete request may take to arrive. The first request counts from the start of the
/// connection, and later ones from their first byte.
pub(crate) const REQUEST_WITHIN: Duration = Duration::from_secs(5);
/// The timeout for a response, which exceeds the longest deadline of a change. It is also the idle
/// timeout after a response.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// A listener with a connection limit.
pub(crate) struct LimitedListener {
    listener: net::Listener,
    tls: Option<Tls>,
    limit: ConnectionLimit,
    not_accepted: RareWarning,
    request_within: Duration,
}

/// One connection.
pub(crate) struct Connection {
    socket: Socket,
    state: ConnectionState,
    request_within: Duration,
    end: Pin<Box<Sleep>>,
    eviction: Fuse<BoxFuture<'static, ()>>,
}

/// The TLS handshake runs on the connection's task and within its deadline, so it delays no other.
enum Socket {
    Handshaking(BoxFuture<'static, io::Result<Stream>>),
    Open(Stream),
    Failed,
}

/// The progress of a connection, shared with its request handlers.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionState {
    pub(crate) address: SocketAddr,
    progress: Arc<Mutex<Progress>>,
    slot: Arc<ConnectionSlot>,
}

#[derive(Debug)]
struct Progress {
    peer: PeerIdentity,
    stage: Stage,
    /// When the connection times out, unless another stage begins first.
    until: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// A request is arriving, or the first one is awaited.
    Receiving,
    /// The request is complete and is being handled.
    Handling,
    /// The response has been produced, and another request may follow.
    Idle,
}

impl LimitedListener {
    pub(crate) fn new(
        listener: net::Listener,
        tls: Option<Tls>,
        limit: ConnectionLimit,
        request_within: Duration,
    ) -> LimitedListener {
        LimitedListener {
            listener,
            tls,
            limit,
            not_accepted: RareWarning::default(),
            request_within,
        }
    }
}

impl Listener for LimitedListener {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        let (stream, address, slot) = loop {
            match self.listener.accept().await {
                // A change can keep its connection busy for seconds, so a new one waits that long.
                Ok((stream, address)) => match self.limit.admit(self.request_within, sleep).await {
                    Some(slot) => break (stream, address, slot),
                    None => continue,
                },
                Err(error) if self.not_accepted.is_due() => {
                    tracing::warn!(%error, "the admin port cannot accept connections");
                }
                Err(_) => {}
            }
            sleep(ACCEPT_RETRY_DELAY).await;
        };
        let eviction = slot.evicted().boxed().fuse();
        let state = ConnectionState::new(address, slot, self.request_within);
        let request_within = self.request_within;
        let end = Box::pin(sleep(request_within));
        let tls = self.tls.clone();
        let socket = Socket::Handshaking(Box::pin(async move {
            let accepted = Stream::accept(stream, tls.as_ref()).await;
            accepted.inspect_err(|error| log_refusal(address, error))
        }));
        (Connection { socket, state, request_within, end, eviction }, address)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.address()
    }
}

impl ConnectionState {
    fn new(address: SocketAddr, slot: ConnectionSlot, request_within: Duration) -> ConnectionState {
        let until = Instant::now() + request_within;
        let progress = Progress { peer: PeerIdentity::Plaintext, stage: Stage::Receiving, until };
        ConnectionState { address, progress: Arc::new(Mutex::new(progress)), slot: Arc::new(slot) }
    }

    pub(crate) fn peer_identity(&self) -> PeerIdentity {
        self.lock().peer.clone()
    }

    fn enter(&self, stage: Stage, within: Duration) {
        let mut progress = self.lock();
        progress.stage = stage;
        progress.until = Instant::now() + within;
        self.slot.set_busy(stage == Stage::Handling);
    }

    fn lock(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Connected<IncomingStream<'_, LimitedListener>> for ConnectionState {
    fn connect_info(stream: IncomingStream<'_, LimitedListener>) -> ConnectionState {
        stream.io().state.clone()
    }
}

/// Middleware that buffers the whole request before it is handled. While the handler runs, the
/// connection cannot be evicted.
pub(crate) async fn buffer_request(
    ConnectInfo(state): ConnectInfo<ConnectionState>,
    request: Request,
    next: Next,
) -> Response {
    let (parts, body) = request.into_parts();
    let arriving = Request::from_parts(parts.clone(), body);
    let body = match Bytes::from_request(arriving, &()).await {
        Ok(body) => body,
        Err(error) => return problem(error.status(), "too_large", &error.body_text()),
    };
    state.enter(Stage::Handling, IDLE_TIMEOUT);
    let response = next.run(Request::from_parts(parts, Body::from(body))).await;
    state.enter(Stage::Idle, IDLE_TIMEOUT);
    response
}

impl Connection {
    /// Finishes the handshake, and then polls `operation`.
    fn poll_stream<T>(
        &mut self,
        context: &mut Context<'_>,
        operation: impl FnOnce(Pin<&mut Stream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if let Socket::Handshaking(handshake) = &mut self.socket {
            let accepted = ready!(handshake.as_mut().poll(context));
            self.socket = Socket::Failed;
            let stream = accepted?;
            self.state.lock().peer = stream.peer_identity();
            self.state.slot.touch();
            self.socket = Socket::Open(stream);
        }
        match &mut self.socket {
            Socket::Open(stream) => operation(Pin::new(stream), context),
            _ => Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
        }
    }

    /// Returns the socket's result if it is ready. Otherwise waits for the connection's deadline, or
    /// for its eviction.
    fn poll_deadline<T>(
        &mut self,
        context: &mut Context<'_>,
        result: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if result.is_ready() {
            return result;
        }
        if self.eviction.is_terminated() || self.eviction.poll_unpin(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        let until = self.state.lock().until;
        if self.end.deadline() != until {
            self.end.as_mut().reset(until);
        }
        ready!(self.end.as_mut().poll(context));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let connection = self.get_mut();
        let filled_before = buffer.filled().len();
        let read = connection.poll_stream(context, |it, context| it.poll_read(context, buffer));
        let is_idle = connection.state.lock().stage == Stage::Idle;
        if is_idle && buffer.filled().len() > filled_before {
            connection.state.enter(Stage::Receiving, connection.request_within);
        }
        connection.poll_deadline(context, read)
    }
}

// No vectored writes: `writev` to a closed connection raises SIGPIPE, which ends a host program
// that has not turned it off. Plain writes are sent with `MSG_NOSIGNAL`.
impl AsyncWrite for Connection {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let connection = self.get_mut();
        let written = connection.poll_stream(context, |it, context| it.poll_write(context, bytes));
        if written.is_ready() {
            // A client that is reading a long response is not idle.
            connection.state.slot.touch();
        }
        connection.poll_deadline(context, written)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let connection = self.get_mut();
        let flushed = connection.poll_stream(context, AsyncWrite::poll_flush);
        connection.poll_deadline(context, flushed)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let connection = self.get_mut();
        let closed = connection.poll_stream(context, AsyncWrite::poll_shutdown);
        connection.poll_deadline(context, closed)
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::middleware::from_fn;
    use axum::routing::get;
    use palisade_sidecar_metadata::net::ports::Ports;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;
    use tokio::sync::Barrier;
    use tokio::time::timeout;

    use super::*;

    const TEST_TIMEOUT: Duration = Duration::from_secs(30);
    const DAY: Duration = Duration::from_secs(86_400);

    /// Serves `/` at once, and `/slow` after two waits on the barrier.
    async fn serve(
        connections_max: usize,
        request_within: Duration,
        barrier: Arc<Barrier>,
    ) -> SocketAddr {
        let listener = net::Listener::bind(([127, 0, 0, 1], 0).into()).await.unwrap();
        let address = listener.address().unwrap();
        let limit = Ports::default().add_limit("admin", connections_max);
        let limited = LimitedListener::new(listener, None, limit, request_within);
        let slow = move || async move {
            barrier.wait().await;
            barrier.wait().await;
            "late"
        };
        let router = Router::new().route("/", get(|| async { "here" })).route("/slow", get(slow));
        let router = router.layer(from_fn(buffer_request));
        let service = router.into_make_service_with_connect_info::<ConnectionState>();
        tokio::spawn(async move { axum::serve(limited, service).await });
        address
    }

    async fn send(address: SocketAddr, text: &str) -> TcpStream {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(text.as_bytes()).await.unwrap();
        stream
    }

    async fn ask(address: SocketAddr, path: &str) -> TcpStream {
        send(address, &format!("GET {path} HTTP/1.1\r\nhost: v\r\nconnection: close\r\n\r\n")).await
    }

    async fn answer_on(mut stream: TcpStream) -> String {
        let mut answer = String::new();
        timeout(TEST_TIMEOUT, stream.read_to_string(&mut answer)).await.unwrap().unwrap();
        answer
    }

    #[tokio::test]
    async fn idle_connection_is_evicted_for_a_new_one() {
        let address = serve(2, DAY, Arc::new(Barrier::new(2))).await;
        let answered = "GET / HTTP/1.1\r\nhost: v\r\n\r\n";
        let without_body = "POST / HTTP/1.1\r\nhost: v\r\ncontent-length: 9\r\n\r\n{";

        for text in ["", "G", "GET / HTTP/1.1\r\nhost: ", answered, without_body] {
            let _silent = [send(address, text).await, send(address, text).await];
            let answer = answer_on(ask(address, "/").await).await;
            assert!(answer.ends_with("here"), "{text:?}: {answer}");
        }
    }

    #[tokio::test]
    async fn request_behind_many_silent_connections_is_answered_soon() {
        let address = serve(2, DAY, Arc::new(Barrier::new(2))).await;
        let mut silent = Vec::new();
        for _ in 0..400 {
            silent.push(send(address, "").await);
        }

        assert!(answer_on(ask(address, "/").await).await.ends_with("here"));
    }

    #[tokio::test]
    async fn connection_that_waits_for_a_response_is_not_evicted() {
        let barrier = Arc::new(Barrier::new(2));
        let address = serve(1, DAY, barrier.clone()).await;
        let waiting = ask(address, "/slow").await;
        barrier.wait().await;

        let mut next = ask(address, "/").await;
        let early = timeout(Duration::from_millis(500), next.read(&mut [0])).await;
        barrier.wait().await;

        assert!(early.is_err(), "{early:?}");
        assert!(answer_on(waiting).await.ends_with("late"));
        assert!(answer_on(next).await.ends_with("here"));
    }

    #[tokio::test]
    async fn request_that_arrives_byte_by_byte_times_out() {
        let address = serve(1, Duration::from_millis(50), Arc::new(Barrier::new(2))).await;
        let mut stream = send(address, "G").await;

        let dripping = async {
            while timeout(Duration::from_millis(10), stream.read(&mut [0])).await.is_err() {
                if stream.write_all(b"G").await.is_err() {
                    return;
                }
            }
        };

        assert!(timeout(TEST_TIMEOUT, dripping).await.is_ok());
    }
}
