//! The connections of the admin server: bounded in number. Whoever keeps one open for nothing must take neither the
//! file descriptors that leases and the voters' own connections need, nor the place of somebody who asks.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use axum::body::Body;
use axum::extract::connect_info::Connected;
use axum::extract::{ConnectInfo, FromRequest as _, Request};
use axum::middleware::Next;
use axum::response::Response;
use axum::serve::{IncomingStream, Listener};
use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};

use tokio::time::{Instant, Sleep, sleep, timeout};

use super::server::problem;
use crate::net::connection_limit::{ConnectionLimit, Evictable, Slot};

/// Connections at a time.
pub(super) const VISITORS_MAX: usize = 256;
/// How long a whole request may take to arrive: the first one from the start of the connection, others from their first
/// byte.
pub(super) const REQUEST_WITHIN: Duration = Duration::from_secs(5);
/// How long an answer may take, longer than the longest deadline of a change, and how long the silence after it.
const SILENCE_MAX: Duration = Duration::from_secs(90);
/// For so long nobody has to give way: enough to say what one came for, and to take an answer.
const STAY_MIN: Duration = Duration::from_millis(250);
/// How long to wait for a place before somebody else has to give way.
const LEAVE_WITHIN: Duration = Duration::from_millis(50);

/// Accepts as many as there are places. When there is none, who has waited for no answer for longest gives way.
pub(super) struct Visitors {
    listener: TcpListener,
    limit: ConnectionLimit<Mutex<Progress>>,
    request_within: Duration,
}

/// One connection.
pub(super) struct Visitor {
    stream: TcpStream,
    visit: Visit,
    request_within: Duration,
    end: Pin<Box<Sleep>>,
    _place: Slot,
}

/// How far a connection is: known to itself, to its requests and to who looks for a place.
#[derive(Clone, Debug)]
pub(super) struct Visit(Arc<Mutex<Progress>>);

#[derive(Debug)]
struct Progress {
    stage: Stage,
    since: Instant,
    /// When the connection ends, unless another stage begins before.
    until: Instant,
    /// Has the connection look at `until` again.
    waker: Option<Waker>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// A request is arriving, or the first one is awaited.
    Asking,
    /// All of it is here, and it has no answer yet.
    Answering,
    /// The answer is made; another request may come.
    Idle,
}

impl Visitors {
    pub(super) fn new(listener: TcpListener, places: usize, request_within: Duration) -> Visitors {
        Visitors { listener, limit: ConnectionLimit::new(places), request_within }
    }

    async fn find_place(&self) -> Slot {
        loop {
            if let Some(place) = self.limit.try_acquire() {
                return place;
            }
            self.limit.evict(1);
            if let Ok(place) = timeout(LEAVE_WITHIN, self.limit.acquire()).await {
                return place;
            }
        }
    }
}

impl Listener for Visitors {
    type Io = Visitor;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Visitor, SocketAddr) {
        let (stream, address) = Listener::accept(&mut self.listener).await;
        let place = self.find_place().await;
        let visit = Visit::new(self.request_within);
        self.limit.track(&visit.0);
        let request_within = self.request_within;
        let end = Box::pin(sleep(request_within));
        (Visitor { stream, visit, request_within, end, _place: place }, address)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

impl Visit {
    fn new(request_within: Duration) -> Visit {
        let since = Instant::now();
        let until = since + request_within;
        Visit(Arc::new(Mutex::new(Progress { stage: Stage::Asking, since, until, waker: None })))
    }

    fn enter(&self, stage: Stage, within: Duration) {
        let mut progress = self.lock();
        progress.stage = stage;
        progress.since = Instant::now();
        progress.until = progress.since + within;
    }

    fn lock(&self) -> MutexGuard<'_, Progress> {
        lock(&self.0)
    }
}

impl Evictable for Mutex<Progress> {
    type Time = Instant;

    fn idle_since(&self) -> Option<Instant> {
        let (progress, now) = (lock(self), Instant::now());
        let is_closing = progress.until <= now;
        let is_idle = progress.stage != Stage::Answering && progress.since + STAY_MIN <= now;
        (is_idle && !is_closing).then_some(progress.since)
    }

    fn evict(&self) {
        let mut progress = lock(self);
        progress.until = Instant::now();
        if let Some(waker) = progress.waker.take() {
            waker.wake();
        }
    }
}

fn lock(progress: &Mutex<Progress>) -> MutexGuard<'_, Progress> {
    progress.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Connected<IncomingStream<'_, Visitors>> for Visit {
    fn connect_info(stream: IncomingStream<'_, Visitors>) -> Visit {
        stream.io().visit.clone()
    }
}

/// Has a request answered once all of it is here. From then on its connection gives way to nobody until there is an
/// answer.
pub(super) async fn take_whole(
    ConnectInfo(visit): ConnectInfo<Visit>,
    request: Request,
    next: Next,
) -> Response {
    let (parts, body) = request.into_parts();
    let arriving = Request::from_parts(parts.clone(), body);
    let body = match Bytes::from_request(arriving, &()).await {
        Ok(body) => body,
        Err(error) => return problem(error.status(), "too_large", &error.body_text()),
    };
    visit.enter(Stage::Answering, SILENCE_MAX);
    let response = next.run(Request::from_parts(parts, Body::from(body))).await;
    visit.enter(Stage::Idle, SILENCE_MAX);
    response
}

impl Visitor {
    /// Passes on what the socket says. While it says nothing, the connection may come to its end.
    fn unless_over<T>(
        &mut self,
        context: &mut Context<'_>,
        said: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if said.is_ready() {
            return said;
        }
        let until = {
            let mut progress = self.visit.lock();
            progress.waker = Some(context.waker().clone());
            progress.until
        };
        if self.end.deadline() != until {
            self.end.as_mut().reset(until);
        }
        ready!(self.end.as_mut().poll(context));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl AsyncRead for Visitor {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let visitor = self.get_mut();
        let filled_before = buffer.filled().len();
        let read = Pin::new(&mut visitor.stream).poll_read(context, buffer);
        let is_idle = visitor.visit.lock().stage == Stage::Idle;
        if is_idle && buffer.filled().len() > filled_before {
            visitor.visit.enter(Stage::Asking, visitor.request_within);
        }
        visitor.unless_over(context, read)
    }
}

// No vectored writes: `writev` to a closed connection raises SIGPIPE, which ends a host program
// that has not turned it off. Plain writes are sent with `MSG_NOSIGNAL`.
impl AsyncWrite for Visitor {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let visitor = self.get_mut();
        let written = Pin::new(&mut visitor.stream).poll_write(context, bytes);
        visitor.unless_over(context, written)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::middleware::from_fn;
    use axum::routing::get;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::sync::Barrier;

    use super::*;

    const PATIENCE: Duration = Duration::from_secs(30);
    const DAY: Duration = Duration::from_secs(86_400);

    /// Serves `/` at once, and `/slow` between two meetings.
    async fn serve(places: usize, request_within: Duration, meeting: Arc<Barrier>) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let visitors = Visitors::new(listener, places, request_within);
        let slow = move || async move {
            meeting.wait().await;
            meeting.wait().await;
            "late"
        };
        let router = Router::new().route("/", get(|| async { "here" })).route("/slow", get(slow));
        let router = router.layer(from_fn(take_whole));
        let service = router.into_make_service_with_connect_info::<Visit>();
        tokio::spawn(async move { axum::serve(visitors, service).await });
        address
    }

    async fn say(address: SocketAddr, text: &str) -> TcpStream {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(text.as_bytes()).await.unwrap();
        stream
    }

    async fn ask(address: SocketAddr, path: &str) -> TcpStream {
        say(address, &format!("GET {path} HTTP/1.1\r\nhost: v\r\nconnection: close\r\n\r\n")).await
    }

    async fn answer_on(mut stream: TcpStream) -> String {
        let mut answer = String::new();
        timeout(PATIENCE, stream.read_to_string(&mut answer)).await.unwrap().unwrap();
        answer
    }

    #[tokio::test]
    async fn who_asks_nothing_makes_room_for_who_does() {
        let address = serve(2, DAY, Arc::new(Barrier::new(2))).await;
        let answered = "GET / HTTP/1.1\r\nhost: v\r\n\r\n";
        let without_body = "POST / HTTP/1.1\r\nhost: v\r\ncontent-length: 9\r\n\r\n{";

        for text in ["", "G", "GET / HTTP/1.1\r\nhost: ", answered, without_body] {
            let _silent = [say(address, text).await, say(address, text).await];
            let answer = answer_on(ask(address, "/").await).await;
            assert!(answer.ends_with("here"), "{text:?}: {answer}");
        }
    }

    #[tokio::test]
    async fn who_waits_for_an_answer_gives_way_to_nobody() {
        let meeting = Arc::new(Barrier::new(2));
        let address = serve(1, DAY, meeting.clone()).await;
        let waiting = ask(address, "/slow").await;
        meeting.wait().await;

        let mut next = ask(address, "/").await;
        let early = timeout(2 * STAY_MIN, next.read(&mut [0])).await;
        meeting.wait().await;

        assert!(early.is_err(), "{early:?}");
        assert!(answer_on(waiting).await.ends_with("late"));
        assert!(answer_on(next).await.ends_with("here"));
    }

    #[tokio::test]
    async fn a_request_that_comes_byte_by_byte_is_not_waited_for() {
        let address = serve(1, Duration::from_millis(50), Arc::new(Barrier::new(2))).await;
        let mut stream = say(address, "G").await;

        let dripping = async {
            while timeout(Duration::from_millis(10), stream.read(&mut [0])).await.is_err() {
                if stream.write_all(b"G").await.is_err() {
                    return;
                }
            }
        };

        assert!(timeout(PATIENCE, dripping).await.is_ok());
    }
}
